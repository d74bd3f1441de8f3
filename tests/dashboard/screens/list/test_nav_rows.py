"""Rows in the nav: ended, removed, run again and answered, by keys and by clicks, on real rows and on made ones."""

import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from sot_tui.engine.client import (
    AnswerDialog,
    CreateRow,
    GetResumeCommand,
    ReadDialogInEnlargedTerminal,
    ResumeCommandLine,
    ResumeRow,
    StopAgentTerminal,
    TerminalDialogContent,
)
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs.confirm import ConfirmDialog
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.show import SanitizedTextWidget
from sot_tui.screens.terminals import live, question
from tests.dashboard.input_ways import WAYS, by_keys_in_gate
from tests.dashboard.screens.list.test_nav_row_pictures import select
from tests.support.screens.fleets import FakeClient, fleet_with_rows
from tests.support.screens.real_engine import OpenDashboard, joined_dashboard
from tests.support.screens.scenes import click_words, open_scene, press
from tests.terminals.rows.real_rows import find_capsules_under

ROOMY = (120, 40)
SHELL = ("/bin/sh", "-c", "echo up; read x")
ASKING = r"""
sot-tui join
sot-tui status dialog "Allow Bash?"
clear
stty -icanon -echo min 1
printf 'Allow Bash?\n\n  rm -r build\n\n❯ 1. Yes\n  2. No\n'
key=$(dd bs=1 count=1 2>/dev/null)
clear
echo "chosen $key"
sot-tui status resumed
read x
"""


@pytest.fixture(autouse=True)
def ended_rows(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Have every row ended that a test starts."""
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")
    yield
    for pid in find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/"):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


async def started(opened: OpenDashboard, comm_home: Path, command: tuple[str, ...] = SHELL) -> str:
    folder = comm_home.parent / "src" / "Api"
    folder.mkdir(parents=True)
    await opened.until(lambda: opened.engine.rows is not None)
    done = await opened.engine.run_command(CreateRow("", str(folder), "none", command=command))
    assert done.succeeded, done
    await opened.until(lambda: opened.fleet.rows[done.row].phase == "ready")
    await opened.until(lambda: any(one.workspace_id == done.row for one in get_roster(opened.fleet)))
    return done.row


async def ask(opened: OpenDashboard, way: str, key: str, label: str) -> None:
    await (opened.pilot.press(key) if way == "keys" else opened.click_key(label))
    await opened.until(lambda: isinstance(opened.app.screen, ConfirmDialog), "the question")


def asked(app: SotApp) -> str:
    return " ".join(str(words.content) for words in app.screen.query(SanitizedTextWidget))


@by_keys_in_gate
async def test_terminal_is_ended_run_again_and_removed_after_a_confirmation_each_time(
    comm_home: Path, way: str
) -> None:
    async with joined_dashboard(comm_home, (200, 40)) as opened:
        row = await started(opened, comm_home)
        key = make_terminal_agent_id(row)
        opened.nav.select(key)
        await opened.pilot.pause()
        await ask(opened, way, "x", "end")
        said = asked(opened.app)
        assert "End sh in Api?" in said
        for words in (
            "Stops sh and all it started",
            f"its files stay in {comm_home.parent}/src/Api",
            "Its terminal output is deleted",
        ):
            assert words in " ".join(said.split())
        await opened.pilot.press("enter")
        await opened.until(lambda: opened.app.screen is opened.nav)
        assert opened.fleet.rows[row].phase == "ready", "cancel has the focus"
        await ask(opened, way, "x", "end")
        await (opened.pilot.press("right", "enter") if way == "keys" else opened.pilot.click("#confirm-yes"))
        await opened.until(lambda: opened.fleet.rows[row].phase == "ended_no_respawn", "its end")
        await opened.until(lambda: "Ended by you" in opened.line_of(key))
        await ask(opened, way, "a", "run again")
        assert "/bin/sh -c 'echo up; read x'" in asked(opened.app)
        await (opened.pilot.press("enter") if way == "keys" else opened.pilot.click("#confirm-yes"))
        await opened.until(lambda: opened.fleet.rows[row].phase == "ready", "it runs again")
        await ask(opened, way, "x", "end")
        await (opened.pilot.press("left", "enter") if way == "keys" else opened.pilot.click("#confirm-other"))
        await opened.until(lambda: not opened.fleet.rows and key not in opened.lines.line_keys, "it is removed")
        await opened.until(lambda: opened.widget_text("#message") == "Removed sh in Api")


@pytest.mark.stress
@pytest.mark.parametrize("way", WAYS)
async def test_terminal_continues_after_its_dialog_is_answered_from_the_list(comm_home, way, monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0)
    async with joined_dashboard(comm_home, ROOMY) as opened:
        row = await started(opened, comm_home, ("/bin/sh", "-c", ASKING))
        await opened.until(lambda: "Api-box" in opened.fleet.registry_entries, "the join")
        opened.nav.select("Api-box")
        await opened.until(lambda: "1 2 answer" in opened.widget_text("#keys"), "the dialog")
        assert "rm -r build" in opened.screen_text()
        await (opened.pilot.press("2") if way == "keys" else click_words(opened, "2 answer"))
        said = "Answered “No” in sh in Api: Allow Bash?"
        await opened.until(lambda: opened.widget_text("#message") == said, "the answer")
        await opened.until(lambda: opened.fleet.registry_entries["Api-box"].state is not State.BLOCKED, "it goes on")
        await opened.until(lambda: "rm -r build" not in opened.nav.pane.view.visible_text)
        assert opened.engine.rows is not None
        shown = await opened.engine.rows.screens.read_screen(row)
        assert "chosen 2" in "".join(cell.data for cell in shown.screen.rows[0])  # type: ignore[union-attr]
        log = comm_home.parent / "state/sot/tui/events.log"
        logged = said.replace("sh in ", "")
        await opened.until(lambda: f" row in the first dashboard: {logged}\n" in log.read_text(), "the log")


# -- on a made fleet --------------------------------------------------------------------------------------------------


REFUSALS = [
    ("Notes-box", "1", "Notes-box is not asking anything"),
    ("row:ws-notes-41", "1", "shell in Notes is not asking anything"),
    ("Notes-box", "a", "Notes-box was started outside this dashboard"),
    ("MyRepo-box", "a", "Claude Code in MyRepo is still running"),
    ("row:ws-notes-41", "r", "shell in Notes is not an agent, so it cannot get messages or prompts"),
    ("row:ws-notes-41", "y", "shell in Notes has no address"),
    ("row:ws-notes-41", "d", "shell in Notes has no finished work to mark as seen"),
    ("row:ws-notes-41", "z", "There is nothing to snooze"),
    ("Notes-box", "x", "End it in its own terminal. Notes-box was started outside this dashboard"),
    ("operator-box", "x", "Select an agent first"),
]


async def test_action_says_why_it_cannot_apply_to_a_line():
    client = FakeClient(fleet_with_rows().replace(mail={}))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        for key, pressed, words in REFUSALS:
            app.dashboard.last_outcome = None
            app.nav.select(key)
            await pilot.press(pressed)
            assert (app.dashboard.last_outcome.message, app.screen) == (words, app.nav)
        assert not client.commands_of_type(AnswerDialog)


async def test_nothing_is_typed_and_the_reason_is_given_if_no_dialog_could_be_read(monkeypatch):
    monkeypatch.setattr(live, "RETRY_COUNT", 0)
    client = FakeClient(fleet_with_rows())
    client.answers[ReadDialogInEnlargedTerminal] = TerminalDialogContent(error="its screen shows no dialog")
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await select(pilot, "MyRepo-box")
        await pilot.press("1")
        assert app.dashboard.last_outcome is not None
        assert app.dashboard.last_outcome.message == "Claude Code in MyRepo: its screen shows no dialog"
        assert not client.commands_of_type(AnswerDialog)


async def test_key_waits_until_a_replacement_dialog_can_be_read(monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 3600)
    async with open_scene({"a": "? make", "b": "? make"}) as one:
        await press(one, "j")
        one.engine.put("b", "? git push")
        await one.until(lambda: "git push" in one.nav.pane.view.visible_text)
        await press(one, "1")
        assert "only just appeared" in one.widget_text("#message")
        monkeypatch.setattr(question, "READ_SECS", 0)
        await press(one, "1")
        (answer,) = one.engine.commands_of_type(AnswerDialog)
        assert "git push" in "".join(answer.seen)


async def test_ending_a_finished_run_only_removes_it() -> None:
    client = FakeClient(fleet_with_rows())
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await select(pilot, "row:ws-paper-52")
        await pilot.press("x")
        assert not app.screen.query("#confirm-other")
        await pilot.press("right", "enter")
        assert client.commands_of_type(StopAgentTerminal) == [StopAgentTerminal("ws-paper-52", remove=True)]


async def test_run_again_reports_a_missing_command_and_asks_nothing() -> None:
    client = FakeClient(fleet_with_rows())
    client.answers[GetResumeCommand] = ResumeCommandLine("", "codex not found (searched: /bin)")
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        await select(pilot, "row:ws-paper-52")
        await pilot.press("a")
        assert app.dashboard.last_outcome is not None
        assert app.dashboard.last_outcome.message == "Codex in Paper: codex not found (searched: /bin)"
        assert isinstance(app.screen, AgentListScreen)
        assert not client.commands_of_type(ResumeRow)
