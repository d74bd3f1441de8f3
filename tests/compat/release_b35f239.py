"""Release b35f239: its programs, and a home folder as it left it. The files in `data/` never change.

The home comes from real work with Claude Code, Codex and gh, in five worktrees of the project `shop`:

* `login` was merged by the queue, `tax` failed its check there, and `scrap` was discarded.
* `docs` (Codex) has a pull request with one handled comment and one new one.
* `coupons` has a base, arguments, a name, a review, two queued prompts and a draft. It was killed during a turn.

A second machine, atlas, has its home in `~/atlas` and runs one shell.
"""

import os
import signal
from contextlib import suppress

import pytest

from sot_tui.base import processes
from tests.compat.packed_home import move_into_home, unpack_home
from tests.compat.release_59f187a import FAKE_PROGRAM, OLD_ROOT

COUPONS, DOCS, TAX = (f"shop-wt-{name}-fixbox" for name in ("coupons", "docs", "tax"))
_PACKED_AT = 1798432070
_HASHED = [f"{OLD_ROOT}/home/{name}" for name in (".sot-comm", "src/worktrees/shop-wt-coupons", "src/shop/.git")]
FAKE_SSH = """#!/bin/bash
case " $* " in *" -G "* | *" -O "*) exit ;; *" ann@atlas.example "*) ;; *) exit 255 ;; esac
cd ~/atlas || exit 255
export HOME=$PWD XDG_RUNTIME_DIR=$XDG_RUNTIME_DIR/atlas SOT_SELF_HOST=atlas SOT_COMM_TEST_HOST=atlas
mkdir -pm 700 "$XDG_RUNTIME_DIR"
exec sh -c "${@: -1}"
"""


def unpack(root):
    return unpack_home("b35f239", root, _PACKED_AT, _HASHED)


def stop_atlas(machine):
    machine.write(".local/bin/ssh", "#!/bin/sh\nexit 255\n")  # or an open dashboard would start atlas again
    on_atlas = {"HOME": f"{machine.home}/atlas"}
    while pids := [p for p in processes.list_all_pids() if processes.read_selected_env_vars(p, ["HOME"]) == on_atlas]:
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)


@pytest.fixture
def shop(machine, monkeypatch):
    """Return a machine with that release's home folder, fake agents, a fake ssh, and a gh that is offline."""
    monkeypatch.setenv("GH_HOST", "github.localhost")
    machine.ids = unpack(machine.folder)
    programs = {"claude": FAKE_PROGRAM, "codex": FAKE_PROGRAM, "ssh": FAKE_SSH, "gh": "#!/bin/sh\nexit 1\n"}
    move_into_home(machine, monkeypatch, programs)
    yield machine
    stop_atlas(machine)
