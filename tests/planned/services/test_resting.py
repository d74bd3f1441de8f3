"""When the agent of a finished task is put to rest, and the commands that it has left are ended."""

from types import SimpleNamespace

import pytest

from sot_tui.agents.report import WORKING, BackgroundTask
from sot_tui.engine.planned import resting
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.terminals.row import TerminalRequestRefused
from sot_tui.engine.terminals.terminal_values import TerminalSnapshot
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.values.mail import InboxSummary
from sot_tui.wake.terminal import TerminalEmulator
from tests.planned.stand_ins import (
    AGENT,
    CHECKING,
    EXITED,
    FAILS,
    FINISHED,
    NOW,
    ROW,
    UNCHECKED,
    engine,
    make_queue,
    make_task,
)

__all__ = ["engine"]
pytestmark = [pytest.mark.guard, pytest.mark.shorten(resting, POLL_SECS=0)]

SCREEN = TerminalSnapshot(None, "ready", 0, False)
SERVER = BackgroundTask("1", WORKING, "npm start", FINISHED, command=True, port=80)
TASK = StoredTask(make_task(time_limit_secs=120), RUNNING, row=ROW)


@pytest.fixture
async def finished(engine, monkeypatch):
    """A finished task. Return the commands that it has left. Another task keeps the service polling."""

    def end_commands(*_):
        engine.terminals.calls += [f"end {command}" for command in commands]
        return [commands.pop() for _ in commands[:]]

    commands = []
    monkeypatch.setattr(resting.leftovers, "end_detached_commands", end_commands)
    engine.show()
    engine.terminals.screen = SCREEN
    await engine.plan(TASK.replace(variables=(("PATH", "/bin"),)), StoredTask(make_task("b")), removed=[TASK.task.id])
    return commands


def make_typed_screen(draft):
    """Return Claude Code's input box, in a terminal that got a key ten minutes ago."""
    terminal = TerminalEmulator(40, 6)
    rule = "─" * 40
    terminal.feed(f"\x1b[?2004h{rule}\r\n❯\u00a0{draft}\x1b7\r\n{rule}\x1b8".encode(), 0)
    return SCREEN.replace(screen=terminal.snapshot(0), inputs=1, person_s=600)


async def rest(engine, rounds=2):
    await engine.core.run_rounds(resting.FinishedAgentStopper(engine.core), rounds, resting.GRACE_SECS)
    return engine.terminals.calls


@pytest.mark.usefixtures("finished")
async def test_finished_agent_is_put_to_rest_after_a_grace_and_not_again_at_once(engine):
    assert await rest(engine, 1) == []
    assert await rest(engine, 4) == ["rest"]


@pytest.mark.usefixtures("finished")
@pytest.mark.parametrize(
    "changes",
    [
        {"report": {"parts": (SERVER,)}},
        {"mail": {AGENT: InboxSummary(unread=1)}},
        {"check": FAILS},
        {"check": {"turn_ended_at": FINISHED - 3600}},
        {"row": {"agent": "opencode"}, "session": None},
    ],
    ids=[
        "server",
        "mail that cannot wake it",
        "failed",
        "resumed for a turn that changed nothing",
        "no readable session",
    ],
)
async def test_finished_agent_is_stopped_whatever_it_has_left(engine, changes):
    engine.show(**changes)
    assert await rest(engine) == ["rest"]


@pytest.mark.usefixtures("finished")
@pytest.mark.parametrize(
    "changes",
    [
        {"row": {"phase": "ending"}},
        {"session": {"transcript": ""}},
        {"row": {"agent": "mine"}, "session": None},
        {"check": CHECKING},
        {"check": UNCHECKED},
        {"row": {"started_at": FINISHED + 1}},
        {"state": ""},
        {"queue": make_queue(pause_reason="by you")},
        {"session": {"wakes_at": NOW + 600}},
        {"report": {"parts": (BackgroundTask("2", WORKING, "a sub-agent", FINISHED),)}},
        {"hand_overs": {ROW: "codex"}},
    ],
    ids=repr,
)
async def test_agent_keeps_running_if_something_could_be_lost(engine, changes):
    engine.show(**changes)
    assert await rest(engine) == []


@pytest.mark.parametrize("sign", ["entered", "typed", "unreadable", "new turn"])
async def test_finished_agent_that_may_be_in_use_keeps_running_with_its_commands(engine, finished, sign):
    screens = {"typed": make_typed_screen("a draft"), "unreadable": TerminalRequestRefused("gone", "no answer")}
    engine.terminals.screen = screens.get(sign, SCREEN)
    finished.append("sleep 600")
    if sign == "entered":
        await engine.core.get(TaskStore).mark_entered(ROW)
    elif sign == "new turn":
        engine.terminals.on_read = lambda: engine.show(state=WORKING)
    assert await rest(engine) == []


@pytest.mark.usefixtures("finished")
async def test_keys_that_answered_a_dialog_do_not_keep_a_finished_agent_running(engine):
    engine.terminals.screen = make_typed_screen("")
    assert await rest(engine) == ["rest"]


@pytest.mark.parametrize("row", [EXITED, {"started_at": FINISHED + 1}], ids=["gone", "resumed"])
async def test_commands_are_ended_once_after_the_terminal_of_a_finished_task_was_killed(engine, finished, row):
    engine.show(row=row)
    stopper = resting.FinishedAgentStopper(engine.core)
    for command in ("sleep 600", "a later one"):
        finished.append(command)
        await engine.core.run_rounds(stopper, 3, resting.RETRY_SECS)
    assert engine.terminals.calls == ["end sleep 600"]


async def test_commands_are_ended_even_if_their_agent_cannot_be_resumed(engine, finished):
    engine.show(session={"transcript": ""})
    finished.append("sleep 600")
    assert await rest(engine) == ["end sleep 600"]


@pytest.mark.usefixtures("finished")
async def test_variables_of_a_finished_task_are_forgotten_when_its_terminal_is_removed(engine):
    engine.show(rows={})
    await rest(engine, 1)
    assert [(stored.row, stored.variables) for stored in engine.on_disk.finished] == [("", ())]


@pytest.mark.usefixtures("finished")
async def test_agent_is_not_stopped_for_a_command_that_has_ended_since_the_last_look(engine):
    async def find_it_ended():
        engine.show(check=CHECKING)

    engine.show(report={"parts": (SERVER.replace(port=0, since=0.0),)})
    engine.core.provide(resting.create_session_watcher, SimpleNamespace(rescan_and_wait=find_it_ended))
    assert await rest(engine) == []
