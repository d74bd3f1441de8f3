"""Release 049137a (0.4.0): a home folder as it left it. The files in `data/` never change.

The home comes from a night with Claude Code in the project `shop`, and ends with a power cut. Claude Code's own
instructions were left out of its logs. The list `~/TODO.md` had nine tasks, whose agents have all been stopped:

* `login` and `tax` were accepted, and landed together.
* `coupons` passed with an uncommitted file, and is accepted. `ship` passed, and nobody has read it.
* `vat` passed, but breaks one of the base's tests. `prune` passed by deleting a test. `broken` failed.
* `prices` ended in a question. `rounding` changed nothing.

`slow` was stopped at its time limit, and `stock` was working. The list `~/winter.md` is planned, with a limit of three
hours: `gifts` and `audit` begin in eight hours, and `wrap` follows `gifts`.
The check logs each run in `~/checked`. It waits while `~/hold` exists, if the tree has `cart.txt`.
"""

import json

import pytest

from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.compat.release_b0aee30 import install_scripted_claude

BROKEN, COUPONS, PRICES, PRUNE, ROUNDING, SHIP, SLOW, STOCK, VAT = (
    f"shop-wt-{name}-fixbox"
    for name in ("broken", "coupons", "prices", "prune", "rounding", "ship", "slow-run-sh", "stock-run-sh", "vat")
)
_PACKED_AT = 1798577620


@pytest.fixture
def morning(machine, monkeypatch):
    """Return a machine with that release's home folder and scripted agents."""
    machine.ids = unpack_home("049137a", machine.folder, _PACKED_AT)
    move_into_home(machine, monkeypatch, {"codex": FAKE_PROGRAM})
    install_scripted_claude(machine)
    tasks = json.loads((machine.home / ".local/state/sot/tui/tasks.json").read_text())["tasks"]
    for name in tasks[0]["environment"]["names"]:  # the user's shell exported them, and a task is held without them
        monkeypatch.setenv(name, "1")
    return machine
