# Runs the gate every night; see docs/internals/gate.md. A job may take six hours and the gate takes
# longer, so each suite has a job of its own.
name: gate

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: gate

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false

      - id: list
        run: echo "suites=$(grep -o '^[a-z][^ ]*' scripts/gate/suites.txt | jq -Rnc '[inputs]')" >>"$GITHUB_OUTPUT"

  suite:
    name: ${{ matrix.suite }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    strategy:
      fail-fast: false
      max-parallel: 10
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    env:
      SUITE: ${{ matrix.suite }}
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          fetch-depth: 0 # upgrades begin with earlier commits
          persist-credentials: false

      - run: .github/in-debian make gate SUITES="$SUITE"

      - name: Show the log, and the row for the table
        if: ${{ !cancelled() }}
        run: |
          [ ! -e "bin/gate-logs/$SUITE.log" ] || cat "bin/gate-logs/$SUITE.log"
          grep -F "| $SUITE |" docs/internals/gate.md | sed 's/^/    /' >>"$GITHUB_STEP_SUMMARY"

  # The gate does not repeat a suite that has passed, but new vulnerabilities are found in old sources.
  vulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@d23441a48e516b6c34aea4fa41551a30e30af803 # v6.1.0
        with:
          persist-credentials: false

      - run: .github/in-debian make vulncheck
