# make verify, and one job for each part of the lanes outside and soak in tests/lanes.yaml.
# They run as root, which the tests that boot machines need.
name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  list:
    if: github.event_name != 'schedule' || !github.event.repository.fork
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v4
      - uses: ./.github/actions/setup
      - id: list
        shell: bash
        run: |
          list=$(for lane in outside soak; do tools/gotest -lane $lane -names | jq -R --arg lane $lane '{lane: $lane, parts: .}'; done |
            jq -cs '[{lane: "verify", parts: ""}] + .')
          echo "jobs=$list" >>"$GITHUB_OUTPUT"
  part:
    name: make ${{ matrix.lane }} ${{ matrix.parts }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        include: ${{ fromJSON(needs.list.outputs.jobs) }}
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
