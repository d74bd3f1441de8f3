"""A machine for `doctor` to examine, and an account to set up."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import config
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.setup import other_terminals
from sot_tui.setup.doctor.finding import DoctorCheckInputs, FindingLevel
from tests.support.fake_system import JumpingClock
from tests.terminals.rows.fake_capsules import BreakableDisk


@pytest.fixture
def subject(tmp_path):
    home = CommHome(str(tmp_path / "comm"), BreakableDisk(), JumpingClock())
    ensure_comm_home(home)
    return DoctorCheckInputs(home, config.load_config(os.environ, home.disk), "box", "")


def problems(findings):
    return "\n".join(f"{one.what}: {one.fact} ({one.step})" for one in findings if one.level is not FindingLevel.OK)


def write(path, text=""):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(text)


class Account:
    """A home with Claude Code's config folder."""

    def __init__(self, folder):
        self.home = CommHome(str(folder / "comm"))
        self.environ = {"HOME": str(folder), "PATH": os.environ["PATH"]}
        self.settings = folder / ".claude/settings.json"
        self.bin = folder / "comm/bin"
        self.settings.parent.mkdir()

    def plan(self, **options):
        return other_terminals.plan_setup(self.home, self.environ, **options)

    def apply(self, plan=None, **options):
        return other_terminals.apply_setup_plan(self.home, self.environ, plan or self.plan(**options))

    def only(self, *parts):
        plan = self.plan()
        return plan.replace(changes=(plan.changes[0]._replace(parts=parts),), scripts="")

    def read(self):
        return json.loads(self.settings.read_text())


@pytest.fixture
def account(tmp_path):
    return Account(tmp_path)
