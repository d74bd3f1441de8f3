"""Release d538620 (0.7.0): a home folder as it left it. The files in `data/` never change.

The release's own daemons wrote the home during a day that ends with a power cut. The agents were scripted
(`task_agent.py`). `sot-tui setup` had run for Claude Code, Codex, Gemini CLI and Copilot CLI. In the project `shop`:

* `login` has landed, `banner` is rejected, and `footer` has passed. `coupons` has been shown, and is not committed.
* `tax` was accepted, and has then resolved a conflict with `login`. That release kept it accepted.
* `~/night.md` ran on the server atlas, whose home is `~/atlas`. `stock` has landed here, and `ship` is on offer.
* Two agents share the main checkout, where `notes.txt` is left out of commits. The first has proposed a list.
  The second was switched to the model `opus`.

In the project `blog`, the merge of `feed` was being checked. While `~/hold` exists, that check cannot finish.
"""

import pytest

from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_2d6cb4a import install_task_agent
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.compat.release_b35f239 import FAKE_SSH, stop_atlas

PHASES = {"to_review": ("coupons", "footer", "tax"), "rejected": ("banner",)}
_PACKED_AT = 1799073687


def unpack(root):
    return unpack_home("d538620", root, _PACKED_AT)


@pytest.fixture
def whole_day(machine, monkeypatch):
    """Return a machine with that release's home folder, scripted agents and a fake ssh."""
    machine.ids = unpack(machine.folder)
    install_task_agent(machine)
    move_into_home(machine, monkeypatch, {"codex": FAKE_PROGRAM, "ssh": FAKE_SSH})
    yield machine
    stop_atlas(machine)
