"""Away mode, seen turns and snoozes are saved as reported, and for the right agent."""

import errno
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import REPORT, StatusReport
from sot_tui.comm import registry
from sot_tui.engine.answers import away, commands
from sot_tui.engine.client import CommandOutcome, MarkTurnSeen, SnoozeWaitingAgent
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.terminals.remote_screens import RemoteScreenClient
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.values.attention import AgentStateWhenSnoozed
from tests.answers.request_scene import SESSION, core, returning, show_terminals
from tests.support.screens.fleets import NOW, agents, entry
from tests.support.screens.scenes import Scene

__all__ = ["core"]

pytestmark = pytest.mark.guard


FINISHED = SESSION.replace(report=StatusReport("idle", "", "session file", NOW - 9), finished=NOW - 9, unseen=True)


def fail_with_full_disk(*_):
    raise OSError(errno.ENOSPC, "No space left")


async def test_away_mode_survives_a_restart(core):
    for is_away in (True, False):
        assert (await away.set_away_mode(core, away=is_away)).succeeded
        assert core.fleet.is_away is is_away
        await away.load_away_mode(core)
        assert core.fleet.is_away is is_away


async def test_away_mode_stays_off_if_it_cannot_be_saved(core, tmp_path):
    (tmp_path / "state").touch()
    assert not (await away.set_away_mode(core, away=True)).succeeded
    assert not core.fleet.is_away


@pytest.fixture
def seen_rows(core):
    """Return the terminals that are told that their turn was seen."""
    seen = []

    async def mark_turn_seen(row):
        seen.append(row)

    core.provide(TerminalServices, SimpleNamespace(rows=SimpleNamespace(mark_turn_seen=mark_turn_seen)))
    return seen


async def mark_seen(core, key):
    return await CommandContext(core).run_command(MarkTurnSeen(key))


@pytest.mark.usefixtures("seen_rows")
async def test_marking_a_turn_seen_is_saved_and_leaves_others_unseen(core, monkeypatch):
    core.update_fleet(sessions={"session:claude:s1": FINISHED, "session:claude:s2": FINISHED.replace(id="s2", pid=7)})
    assert (await mark_seen(core, "session:claude:s1")).succeeded
    monkeypatch.setattr(commands.seen_turns, "mark_last_turns_seen", fail_with_full_disk)
    assert not (await mark_seen(core, "session:claude:s2")).succeeded
    assert [session.unseen for session in core.fleet.sessions.values()] == [False, True]


@pytest.mark.usefixtures("seen_rows")
async def test_marking_a_remote_turn_seen_is_answered_by_its_machine(core):
    offline = CommandOutcome.failure("laptop is offline")
    core.provide(RemoteScreenClient, SimpleNamespace(mark_turn_seen=returning(offline)))
    core.update_fleet(registry_entries=agents({"paper-laptop": entry(host="laptop", state="done", done=True)}))
    assert await mark_seen(core, "paper-laptop") == offline


async def test_marking_a_registered_turn_seen_tells_its_terminal_unless_the_write_fails(core, seen_rows):
    show_terminals(core, Scene({"api": "+ Done"}))
    core.update_fleet(rows={"api": core.fleet.rows["api"].replace(report=StatusReport("done"))})
    assert (await mark_seen(core, "api-box")).succeeded
    assert seen_rows == ["api"]
    core.run_registry_write = returning(registry.RegistryWriteFailed("the lock is held"))
    assert not (await mark_seen(core, "api-box")).succeeded


async def test_new_snooze_keeps_the_snooze_of_an_agent_whose_mail_is_not_counted_yet(core):
    show_terminals(core, Scene({"api": "? make", "web": "o"}))
    core.update_fleet(mail={}, snoozes=dict.fromkeys(("web-box", "gone-box"), AgentStateWhenSnoozed("idle", unread=2)))
    assert (await CommandContext(core).run_command(SnoozeWaitingAgent("api-box", True))).succeeded
    assert core.fleet.snoozes.keys() == {"api-box", "web-box"}


async def test_marking_a_turn_seen_tells_the_terminal_that_alone_reported_it(core, seen_rows):
    row = Scene({"api": "o"}).fleet.rows["api"].replace(handle="", report=StatusReport("done", "", REPORT, NOW))
    core.update_fleet(rows={"api": row})
    assert (await mark_seen(core, "row:api")).message == "marked api as seen"
    assert seen_rows == ["api"]
