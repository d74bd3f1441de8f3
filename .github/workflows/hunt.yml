name: Hunt

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_call:
  workflow_dispatch:
    inputs:
      seeds:
        description: Seeds of nights to repeat, in place of new ones
        default: ""

permissions:
  contents: read

jobs:
  hunt:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        part: [tests, live, nights]
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # the compatibility tests run earlier releases
          persist-credentials: false
      - uses: ./.github/actions/prepare
      - name: Install the programs that the tests need
        run: sudo env "PATH=$PATH" .ci/install /opt/programs
      - name: Hunt
        env:
          NIGHT_SEEDS: ${{ inputs.seeds }}
        run: >
          sudo env "PATH=$PATH:/opt/programs/extra/bin" "PYTHON=$PYTHON" CI=true "NIGHT_SEEDS=$NIGHT_SEEDS" NIGHTS=100
          make hunt PART=${{ matrix.part }}
      - name: Pack the folders of the nights that failed
        if: failure() && matrix.part == 'nights'
        run: sudo tar --create --gzip --file "$RUNNER_TEMP/failed-nights.tar.gz" /tmp/night-*
      - uses: actions/upload-artifact@v4
        if: failure() && matrix.part == 'nights'
        with:
          name: failed-nights
          path: ${{ runner.temp }}/failed-nights.tar.gz
