"""What the engine reports when a terminal is started or refused."""

from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.engine.client import CreateRow
from sot_tui.engine.terminals import starting
from sot_tui.engine.terminals.row import Row, TerminalPhase, TerminalRequestRefused
from sot_tui.spawn import start_defaults
from tests.support.state_scene import make_fleet, scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


ROW = Row("r", "r", "r", "/work/r", 0, "claude", phase=TerminalPhase.READY, run="1")


async def start(scene, result, *, root=None, planned_env=None, is_remembered=True):
    """Start a shell with a manager that gives `result`. Return the outcome, the number of attempts and the log."""
    attempts = []

    async def create_terminal(spec, _environ):
        attempts.append(spec)
        return result

    core = scene.make_core(make_fleet())
    rows = SimpleNamespace(list_rows=list, create_terminal=create_terminal)
    outcome = await starting.start_terminal(
        core, rows, CreateRow("", root or str(scene.user_home), "none", is_remembered=is_remembered), planned_env
    )
    return outcome, len(attempts), core.log


@pytest.mark.parametrize(("root", "attempts"), [("/missing", 0), (None, 1)])
async def test_refused_start_fails_and_is_not_retried(scene, root, attempts):
    outcome, made, _ = await start(scene, TerminalRequestRefused("too_many", "no"), root=root)
    assert (outcome.succeeded, made) == (False, attempts)


@pytest.mark.parametrize("planned_env", [None, {"A": "1"}])
async def test_start_succeeds_even_if_its_defaults_cannot_be_saved(scene, monkeypatch, planned_env):
    def fail(*_, **__):
        raise UnreadableError("defaults not saved")

    monkeypatch.setattr(start_defaults, "save_start_defaults", fail)
    outcome, _, log = await start(scene, ROW, planned_env=planned_env)
    assert outcome.succeeded
    assert ("defaults not saved" in log) == (not planned_env)


@pytest.mark.parametrize("is_remembered", [True, False])
async def test_start_changes_the_defaults_only_if_it_is_to_be_remembered(scene, monkeypatch, is_remembered):
    saves = []
    monkeypatch.setattr(start_defaults, "save_start_defaults", lambda *arguments, **_: saves.append(arguments))
    outcome, _, _ = await start(scene, ROW, is_remembered=is_remembered)
    assert outcome.succeeded
    assert bool(saves) == is_remembered
