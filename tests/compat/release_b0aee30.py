"""Release b0aee30 (0.3.0): a home folder as it left it. The files in `data/` never change.

The home comes from real work with Claude Code and Codex in the project `shop`, and ends with a power cut. The project
copies `.env`, and has an approved set-up, teardown and check, which runs after each turn. In its worktrees:

* `vat` was squashed and kept, and has one later commit. Its agent was working, and so filled the only place.
* `tax` used up its two tries and failed in the merge queue. Its hand-over to Codex had not finished.
* `login` was merged by the queue. `cart` was being checked there, and `ship` waited behind it.
* `coupons` passed with an uncommitted file. It has two findings by Codex, and three waiting prompts.
* `expiry` is stacked on that file, passed too, and was handed over to Codex.

Four tasks are planned: `refunds` in turn, `receipts` after it, `audit` in seven hours, `labels` once `ship` is merged.
The check logs each run in `~/checked`. It waits while `~/hold` exists, if the tree has the work of `cart`.
"""

import json
import shlex
import subprocess
import sys

import pytest

from tests.compat import scripted_claude
from tests.compat.packed_home import move_into_home, read_fleet_field, unpack_home
from tests.compat.release_59f187a import FAKE_PROGRAM
from tests.support.polling import until

COUPONS, EXPIRY, SHIP, TAX, VAT = (
    f"shop-wt-{name}-fixbox" for name in ("coupons-run", "let-expire-r", "ship", "tax-run-echo", "vat")
)
_PACKED_AT = 1798507430


def install_scripted_claude(machine):
    command = shlex.join([sys.executable, "-I", scripted_claude.__file__])
    program = FAKE_PROGRAM.replace('exec -a "${0##*/}" cat', f"exec {command}")
    machine.write(".local/bin/claude", program).chmod(0o700)
    machine.write("heard", "")


def read_prompts(machine, folder):
    """Return the prompts that the scripted agent in a folder has received."""
    heard = map(json.loads, (machine.home / "heard").read_text().splitlines())
    return [text.strip() for where, text in heard if where == folder]


def wait_for_merges(machine, **states):
    """Wait until the queue's entries for these worktrees have these states, and return all entries by name."""

    def read():
        merges = read_fleet_field(machine, "merges").values()
        return {merge["branch"].removeprefix("wt/").removesuffix("-run-echo"): merge for merge in merges}

    until(lambda: {name: merge["state"] for name, merge in read().items()}.items() >= states.items(), read)
    return read()


def git(folder, *args):
    return subprocess.check_output(["git", *args], cwd=folder, text=True).splitlines()


@pytest.fixture
def night(machine, monkeypatch):
    """Return a machine with that release's home folder and scripted agents. `~/hold` holds up its merge queue."""
    machine.ids = unpack_home("b0aee30", machine.folder, _PACKED_AT)
    move_into_home(machine, monkeypatch, {"codex": FAKE_PROGRAM})
    install_scripted_claude(machine)
    return machine
