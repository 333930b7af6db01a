name: Test
on: [push, pull_request]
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
      - run: .github/in-debian.sh 13 .ci/run
  lint:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      # The lints need the programs of Debian 12, so the job above skips five of them.
      - run: .github/in-debian.sh 12 'STRICT_TESTS=true STRICT_LINTS=true tests/run.sh lint tidy'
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
      - run: .github/in-debian.sh 13 'tests/run.sh --long ${{ matrix.part }}'
