name: Release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yml
  release:
    needs: test
    permissions:
      contents: write
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with: {persist-credentials: false}
      - run: .github/in-debian.sh debian:13 'apt-get -qq install debootstrap; packaging/release.sh'
      - run: gh release create "$GITHUB_REF_NAME" --notes 'See CHANGELOG.md.' build/release/*.tar* build/release/SHA256SUMS
        env:
          GH_TOKEN: ${{ github.token }}
