name: Random nights

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:
    inputs:
      seeds:
        description: Seeds to repeat, in place of new ones
        default: ""

permissions:
  contents: read

jobs:
  nights:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - name: Install Python's venv module and tmux
        run: sudo apt-get update -qq && sudo apt-get install -qq --yes python3-venv tmux
      - name: Play a hundred new nights
        # As root, because a night whose disk fills up mounts a small file system.
        env:
          NIGHT_SEEDS: ${{ inputs.seeds }}
        run: |
          sudo chown -R root: .
          sudo env "PATH=$PATH" "NIGHT_SEEDS=$NIGHT_SEEDS" NIGHTS=100 make torture PART=nights
      - name: Pack the folders of the nights that failed
        if: failure()
        run: sudo tar --create --gzip --file "$RUNNER_TEMP/failed-nights.tar.gz" /tmp/night-*
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: failed-nights
          path: ${{ runner.temp }}/failed-nights.tar.gz
