# The steps of .ci/run, side by side.
name: CI
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}
jobs:
  lane:
    name: make ${{ matrix.targets }}
    runs-on: ubuntu-24.04
    timeout-minutes: 35
    strategy:
      fail-fast: false
      matrix:
        include:
          - {targets: demo test, deps: ""}
          - {targets: ci, deps: mongo redis etcd chromium npm systemd prometheus shellcheck pyflakes3 actionlint, as: sudo -E env "PATH=$PATH" REQUIRE=all} # some tests need root
    env:
      KEEP_LOGS: /tmp/logs
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the version counts commits
      - if: matrix.as
        run: sudo git config --system --add safe.directory '*'
      - uses: ./.github/actions/setup
        with:
          deps: ${{ matrix.deps }}
          cache: ${{ matrix.targets }}
      - run: mkdir "$KEEP_LOGS" && ${{ matrix.as }} make ${{ matrix.targets }}
      - if: always() && matrix.as
        run: sudo chown -R "$USER" /tmp/logs . ~/.cache ~/go
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            /tmp/logs
            **/testdata/fuzz
            **/testdata/rapid
