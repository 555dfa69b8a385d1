# This workflow has not run on a hosted runner yet. Its jobs only name stages of .ci/nightly.
name: nightly

on:
  schedule:
    - cron: "47 3 * * *"
  workflow_dispatch:
    inputs:
      seed:
        description: The seed of an earlier run, or 0 for a new one
        default: "0"

permissions:
  contents: read

jobs:
  seeds:
    name: ${{ matrix.stage }}
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The tests need Debian 12's packages, root and namespaces. An init process reaps their orphans.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        stage: [simulate, properties, fuzz, soak, edits, imports, parity, chaos, topologies]
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/nightly ${{ matrix.stage }}
        env:
          SEED: ${{ inputs.seed }}
      - if: failure()
        uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.stage }}
          path: |
            bin/nightly
            **/testdata/fuzz
            **/testdata/rapid
          retention-days: 30
