"""Release f219219 (0.8.0): a home folder as it left it. The files in `data/` never change.

The release's own daemons wrote the home during a night in the project `shop`, which ends with a power cut. The agents
were scripted (`task_agent.py`), as was the trial of the sandbox. `sot-tui setup` had run, and the divider was moved.

* `login` has landed, `banner` is rejected, `footer` has passed, `broken` failed, and `prices` ended in a question.
* `coupons` is accepted. Its set-up added the git hook `post-commit`. The user quit `search` during its turn.
* `stock` was being checked. `cart` was working, and `labels` follows it.
* `vat` has passed in the sandbox. `gifts` begins there in eight hours, and so does `audit`, without one.
* The agent in the main checkout has written to the user and to `cart`. Neither has read that.
* `~/night.md` runs on the server atlas, whose home is `~/atlas`. It has no sandbox, and `.env` was declined for it.
  `ship` is on offer, `returns` was working, and `wrap` waits for the only place.

While a machine's `~/hold` exists, `cart`, `returns` and the check of `stock` cannot finish.
"""

import pytest

from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_2d6cb4a import install_task_agent
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.compat.release_b35f239 import FAKE_SSH, stop_atlas

PHASES = {
    "planned": ("labels", "gifts", "audit"),
    "working": ("cart",),
    "checking": ("stock",),
    "needs_you": ("broken", "prices", "search"),
    "to_review": ("footer", "vat"),
    "accepted": ("coupons",),
    "rejected": ("banner",),
}
_PACKED_AT = 1799417219


@pytest.fixture
def midnight(machine, monkeypatch):
    """Return a machine with that release's home folder, scripted agents and a fake ssh."""
    machine.ids = unpack_home("f219219", machine.folder, _PACKED_AT)
    install_task_agent(machine)
    move_into_home(machine, monkeypatch, {"codex": FAKE_PROGRAM, "gemini": FAKE_PROGRAM, "ssh": FAKE_SSH})
    yield machine
    stop_atlas(machine)
