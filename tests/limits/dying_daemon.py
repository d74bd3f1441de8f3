"""A real daemon that kills itself at a race point."""

import json
import subprocess
import sys

from tests.support.polling import until

_PROGRAM = """
import importlib, json, os, signal, sys
from sot_tui import sotd
from sot_tui.base import race_points
fatal, waits = sys.argv[1:]
for module, name, secs in json.loads(waits):
    setattr(importlib.import_module(module), name, secs)
race_points.set_race_point_listener(lambda point: point == fatal and os.kill(os.getpid(), signal.SIGKILL))
sys.argv = ["sotd", "run"]
sotd.main()
"""


def start_dying_daemon(machine, fatal_point, shortened_waits):
    command = [sys.executable, "-c", _PROGRAM, fatal_point, json.dumps(shortened_waits)]
    machine.daemon = subprocess.Popen(command, stderr=subprocess.DEVNULL)
    until(lambda: machine.ask("ping"))
