"""sot-tui: a terminal dashboard for running many coding agents."""

import os
import sys

# An installer checks the version, but `git pull` in a clone leaves its environment on the old Python.
if sys.version_info < (3, 15):
    sys.exit("sot-tui needs Python 3.15 or newer. In a clone, run `make env` to replace its environment.")

# Our commands run with the variables of the user's project, whose `json.py` or `types.py` must not stand in for
# Python's. This comes before any other import. The variable itself stays, for the agents and checks that we start.
if os.path.basename(sys.argv[0]) in {"sot-tui", "sotd", "-m"} and os.environ.get("PYTHONPATH"):
    _project_folders = {os.path.abspath(folder) for folder in os.environ["PYTHONPATH"].split(os.pathsep)}
    sys.path.sort(key=lambda folder: folder in _project_folders)
