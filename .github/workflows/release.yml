# A version tag makes a draft release, and publishing that release pushes its image.
# The logic is in .ci/publish, and RELEASING.md has the owner's steps.
name: release

on:
  push:
    tags: ["v[0-9]*"]
  release:
    types: [published]

permissions: {}

jobs:
  # The only job that runs code from other modules, so it may write nothing.
  build:
    if: github.event_name == 'push'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false # nothing that another run has stored may enter a release
      - run: .ci/publish build "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          path: bin/publish
          if-no-files-found: error
          retention-days: 1

  draft:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write # the release
      id-token: write # the signature of the provenance
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: bin/publish
      - id: provenance
        uses: actions/attest-build-provenance@v3
        with:
          subject-checksums: bin/publish/SHA256SUMS
      - run: cp "$BUNDLE" bin/publish/provenance.sigstore.json
        env:
          BUNDLE: ${{ steps.provenance.outputs.bundle-path }}
      - run: .ci/publish draft "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}

  push:
    if: github.event_name == 'release'
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: read
      attestations: read
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: .ci/publish push "$GITHUB_REF_NAME"
        env:
          GH_TOKEN: ${{ github.token }}
