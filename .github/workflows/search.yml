name: Search
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
permissions:
  contents: read
jobs:
  search:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: .github/in-debian.sh 'tests/run.sh --long seeds fuzzing'
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: seeds-and-inputs
          path: |
            build/long/*.log
            build-fuzz/found
