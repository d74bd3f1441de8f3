"""`setup`, `hooks` and `info` change only what was agreed to, and report what is wrong or unknown."""

import json
import os
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from sot_tui.base import program
from sot_tui.base.errors import RefusedError
from sot_tui.cli.commands import hooks
from sot_tui.comm import mounts
from sot_tui.setup import probes
from tests.support.in_process_commands import run

__all__ = ["run"]

pytestmark = pytest.mark.guard


@pytest.fixture
def settings(monkeypatch):
    """Return the path of Claude Code's settings, on a machine where sot-tui is installed for good."""
    for module in (program, hooks):
        monkeypatch.setattr(module, "require_permanent_install", lambda _: None)
    folder = Path(os.environ["HOME"], ".claude")
    folder.mkdir()
    return folder / "settings.json"


def test_setup_changes_nothing_without_a_terminal_or_a_permanent_install(run, settings, monkeypatch):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    assert "add --yes" in run("setup")[2]
    monkeypatch.setattr(program, "require_permanent_install", Mock(side_effect=RefusedError("temporary")))
    assert run("setup", "--yes")[:2] == (1, "")
    assert not settings.exists()


def test_hooks_removes_only_the_named_part_and_fails_if_they_would_not_run(run, settings):
    assert (
        run("hooks", "install", "--usage")[0]
        == run("hooks", "uninstall", "--usage")[0]
        == run("hooks", "status")[0]
        == 0
    )
    settings.write_text(json.dumps(json.loads(settings.read_text()) | {"disableAllHooks": True}))
    assert run("hooks", "status")[0] == 1
    settings.write_text("{")
    code, out, _ = run("hooks", "status", "--json")
    assert (code, "fault" in json.loads(out)["agents"][0]) == (1, True)


def test_info_tells_unreadable_from_missing(run, monkeypatch):
    monkeypatch.setattr(probes, "stat_path", lambda *_: SimpleNamespace(error="denied", mode=None))
    monkeypatch.setattr(mounts, "read_lock_manager_record", Mock(side_effect=OSError(13, "denied")))
    facts = json.loads(run("info", "--json")[1])
    assert ({path["there"] for path in facts["paths"]}, facts["lock_manager"]["fault"]) == ({None}, "denied")
