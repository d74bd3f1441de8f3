"""sot-tui: a terminal dashboard for running many coding agents."""

import sys

# An installer checks the version, but `git pull` in a clone leaves its environment on the old Python.
if sys.version_info < (3, 15):
    sys.exit("sot-tui needs Python 3.15 or newer. In a clone, run `make env` to replace its environment.")
