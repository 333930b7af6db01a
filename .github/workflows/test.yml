name: Test
on:
  push:
    branches: ['**'] # For a tag, release.yml calls this workflow.
  pull_request:
  workflow_call:
permissions:
  contents: read
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      # A strict run fails if a test lacks the user namespace that it needs.
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .github/in-debian.sh debian:forky .ci/run
  arm64:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: sudo sysctl kernel.apparmor_restrict_unprivileged_userns=0
      - run: .github/in-debian.sh debian:forky 'STRICT_TESTS=true tests/run.sh'
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      # The lints need the programs of Debian 12, so the job "test" skips some of them.
      - run: |
          .github/in-debian.sh debian:12 'apt-get -qq install clang-22
            CC=clang-22 STRICT_TESTS=true STRICT_LINTS=true tests/run.sh lint tidy'
  sanitizers:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix: {part: [asan, tsan]}
    steps:
      - uses: actions/checkout@v5
        with: {fetch-depth: 0, persist-credentials: false}
      # The sanitizers need fixed address ranges, which more randomisation can occupy.
      - run: sudo sysctl vm.mmap_rnd_bits=28
      - run: .github/in-debian.sh gcc:16-trixie 'tests/run.sh --long ${{ matrix.part }}'
