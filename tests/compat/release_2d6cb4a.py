"""Release 2d6cb4a (0.5.0): a home folder as it left it. The files in `data/` never change.

The release's own daemon wrote the home during a night in the project `shop`, which ends with a power cut. The agents
were scripted (`task_agent.py`), and so were the trials of their sandboxes. The list `~/TODO.md` had eleven tasks:

* `login` and `tax` landed together, and that landing cleaned up `rounding`, which had changed nothing.
* `vat` and `refunds` went out as one pull request to `~/origin.git`, where it is still open.
* `coupons` is accepted, and `banner` is rejected. `broken` failed, and `prices` ended in a question.
* `stock` had passed, and was resumed by a message from `cart`.
* `ship` had passed. A further prompt is in its agent's log, but the daemon had not yet seen it arrive.

The check of a later task, `cart`, was running the set-up. `gifts` and `audit` begin in eight hours, in the sandbox of
Claude Code or Codex. The check logs each run in `~/checked`. While `~/hold` exists, `cart` and `stock` cannot finish.
"""

import shlex
import sys

import pytest

from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.support.suites import ROOT

PHASES = {
    "planned": ("gifts", "audit"),
    "checking": ("cart",),
    "needs_you": ("broken", "prices"),
    "accepted": ("coupons",),
    "rejected": ("banner",),
    "landing": ("vat", "refunds"),
}
"""The phases of the tasks whose agents were not cut off in a turn."""
_PACKED_AT = 1798700564


def install_task_agent(machine):
    code = f"import sys; sys.path.append({str(ROOT)!r}); from tests.compat.task_agent import main; main()"
    command = shlex.join([sys.executable, "-IS", "-c", code])
    machine.write(".local/bin/claude", f'#!/bin/sh\ntest -t 0 || exit 1\nexec {command} "$@"\n').chmod(0o700)
    machine.write("heard", "")


@pytest.fixture
def decided(machine, monkeypatch):
    """Return a machine with that release's home folder and scripted agents."""
    machine.ids = unpack_home("2d6cb4a", machine.folder, _PACKED_AT)
    move_into_home(machine, monkeypatch, {"codex": FAKE_PROGRAM})
    install_task_agent(machine)
    return machine
