# The third lane. It runs as root, which the tests that boot machines need.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  part:
    name: make ${{ matrix.lane }} ${{ matrix.parts }}
    if: github.event_name != 'schedule' || !github.event.repository.fork
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        include:
          - {lane: outside, parts: ""}
          - {lane: soak, parts: histories}
          - {lane: soak, parts: fuzz}
          - {lane: soak, parts: whole-race}
          - {lane: soak, parts: tests long-chaos machines} # "tests" is the folder of the tests with the tag soak
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the upgrades build earlier versions
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq debian-archive-keyring # the machines are Debian
      - uses: ./.github/actions/setup
        with:
          deps: all
      - env:
          LANE: ${{ matrix.lane }}
          PARTS: ${{ matrix.parts }}
        run: |
          sudo git config --global --add safe.directory '*'
          mkdir /tmp/logs
          sudo env "PATH=$PATH" REQUIRE=all KEEP_LOGS=/tmp/logs make "$LANE" PARTS="$PARTS"
      - if: failure()
        run: sudo chown -R "$USER" /tmp/logs .
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: logs-${{ strategy.job-index }}
          path: |
            /tmp/logs
            **/testdata/fuzz
            **/testdata/rapid
