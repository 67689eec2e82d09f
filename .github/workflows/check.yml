name: check

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  check:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    container:
      image: golang:1.26-bookworm # ./check installs its tools from Debian's packages.
      options: --init --cap-add NET_ADMIN --cap-add SYS_ADMIN --security-opt apparmor=unconfined # for network namespaces
    env:
      INSTALL_TOOLS: 1
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # ./check released compares with earlier commits.
      - uses: actions/setup-node@v4
        with:
          node-version: 22
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Quick checks
        run: ./check
      - name: Long checks
        if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
        run: ./check long
