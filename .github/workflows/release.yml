name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/test.yml

  long:
    uses: ./.github/workflows/long.yml

  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # As for the tests, so that the names and versions of Wine and the emulator do not depend on the runner.
    container:
      image: node:26-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v6
        with:
          persist-credentials: false
      - name: Read the version of the shipped Node
        id: shipped
        run: bash .ci/shipped-node >> "$GITHUB_OUTPUT"
      - uses: actions/setup-node@v6
        with:
          node-version: ${{ steps.shipped.outputs.version }}
          package-manager-cache: false
      - run: bash .ci/prepare-release
      - run: npm ci --ignore-scripts
      - run: npm run release -- --tag "$GITHUB_REF_NAME"
      # The compiled archive lacks the licence texts of the libraries in Bun, such as BoringSSL, c-ares and ICU.
      - name: Leave out the compiled archive
        working-directory: packages
        run: rm ./*-compiled-*.tar.gz && sed -i '/-compiled-/d' SHA256SUMS
      - uses: actions/upload-artifact@v7
        with:
          name: packages
          path: packages

  # A separate job, so that no dependency runs with permission to write.
  draft:
    needs: [test, long, build]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: packages
      - run: sha256sum --check SHA256SUMS
      - run: gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes 'See CHANGELOG.md.' ./*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
