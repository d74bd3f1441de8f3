"""Release 473d09c (0.6.0): a home folder as it left it. The files in `data/` never change.

The release's own daemon wrote the home during a night in the project `shop`, which ends with a power cut. The agents
were scripted (`task_agent.py`). Claude Code had passed its trial in the mode `edits and check`.

* `login` passed its check, and `broken` failed. `vat` went out as a pull request to `~/origin.git`.
* `coupons` is accepted, with work that is not committed.
* `banner` is rejected. `footer` followed it, and was then moved onto main.
* `stray` wrote a file in the main checkout instead of its worktree.
* `gifts` begins in eight hours, in the mode `edits and check`.

A second trial, in the mode `auto`, was in its turn. While `~/hold` exists, it cannot finish.
"""

import pytest

from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_2d6cb4a import install_task_agent

PHASES = {
    "planned": ("gifts",),
    "to_review": ("login", "footer"),
    "needs_you": ("broken", "stray"),  # the release had `stray` to review, although it gave no report
    "accepted": ("coupons",),
    "rejected": ("banner",),
    "landing": ("vat",),
}
_PACKED_AT = 1798859070


@pytest.fixture
def tried(machine, monkeypatch):
    """Return a machine with that release's home folder and scripted agents."""
    machine.ids = unpack_home("473d09c", machine.folder, _PACKED_AT)
    install_task_agent(machine)
    move_into_home(machine, monkeypatch, {})
    return machine
