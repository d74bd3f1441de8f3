"""`doctor` warns when away mode has lost its daemon."""

import json
import os
from pathlib import Path

from sot_tui.base import paths
from sot_tui.cli.commands import doctor


def test_doctor_warns_in_away_mode_if_no_daemon_runs(capfd):
    def away_levels():
        doctor.main(["--json"])
        return [item["level"] for item in json.loads(capfd.readouterr().out)["findings"] if item["what"] == "away"]

    assert away_levels() == []
    marker = Path(paths.away_marker_path(os.environ))
    marker.parent.mkdir(parents=True)
    marker.touch()
    assert away_levels() == ["warn"]
