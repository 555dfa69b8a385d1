# This workflow has not run on a hosted runner yet. Its jobs only name stages of .ci/run.
name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *" # the full run
  workflow_dispatch: # the same, on request

permissions:
  contents: read

jobs:
  stages:
    name: ${{ matrix.scope }} ${{ matrix.stages }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests need Debian 12's packages, root and namespaces. An init process reaps their orphans.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    strategy:
      fail-fast: false
      matrix:
        stages:
          - quick heavy
          - lint simulations
          - peers precompile race nocgo
          - peers precompile realtime proxy
          - peers prebuild labs
          - peers prebuild alone
          - peers packaging portable
        scope:
          - ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && 'full' || 'gate' }}
        exclude:
          - {scope: gate, stages: peers packaging portable}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the last release is built from the history
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run ${{ matrix.scope == 'full' && 'full' || '' }} ${{ matrix.stages }}
