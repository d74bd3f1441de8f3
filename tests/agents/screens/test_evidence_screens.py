"""What the screens make of the evidence: sessions of other terminals, long dialogs, any theme."""

import pytest
from textual.theme import BUILTIN_THEMES

from sot_tui.agents.report import StatusReport
from sot_tui.agents.sessions.session import Session
from sot_tui.engine.client import AnswerDialog, ReadDialogInEnlargedTerminal, TerminalDialogContent
from sot_tui.fleet.values.terminals import RowSnapshot
from sot_tui.screens.terminals import question
from tests.dashboard.screens.list.test_nav_row_pictures import no_second_try, select
from tests.support.screens.fleets import NOW, fleet, fleet_with_rows
from tests.support.screens.pictures import SIZES, assert_snapshot, open_fleet
from tests.support.screens.pilot import render_screen_lines

__all__ = ["no_second_try"]

TALL = TerminalDialogContent(
    ("Bash command", *(f"echo word{number}." for number in range(45)), "❯ 1. Yes", "  2. No"), ("1", "2")
)
WIDE = TerminalDialogContent(
    ("Bash command", *[" ".join(f"word{number}." for number in range(45))], "❯ No", "  Yes"),
    ("1", "2"),
    "",
    ("No", "Yes"),
)


def text(pilot):
    return "\n".join(strip.text for strip in render_screen_lines(pilot.app))


def asking(dialog):
    return lambda client: client.answers.update({ReadDialogInEnlargedTerminal: dialog})


@SIZES
@pytest.mark.parametrize("dialog", [TALL, WIDE], ids=["tall", "wide"])
async def test_repeated_number_key_answers_only_after_the_whole_dialog_was_visible(size, dialog, monkeypatch):
    monkeypatch.setattr(question, "READ_SECS", 0.0)
    async with open_fleet(size, fleet_with_rows(), prepare_client=asking(dialog)) as pilot:
        await select(pilot, "MyRepo-box")
        seen = ""
        client = pilot.app.machine_state.client
        for _ in range(6):
            if not client.commands_of_type(AnswerDialog):
                seen += text(pilot)
                await pilot.press("1")
                await pilot.pause()
        assert [(one.key, one.seen) for one in client.commands_of_type(AnswerDialog)] == [("1", dialog.lines)]
        assert [number for number in range(45) if f"word{number}." not in seen] == []


async def test_held_number_key_does_not_answer_a_long_dialog(monkeypatch, svg, txt):
    async with open_fleet((80, 24), fleet_with_rows(), prepare_client=asking(TALL)) as pilot:
        await select(pilot, "MyRepo-box")
        await pilot.press("1")
        await pilot.pause()
        monkeypatch.setattr(question, "READ_SECS", 3600.0)
        await pilot.press(*"11111")
        await pilot.pause()
        assert not pilot.app.machine_state.client.commands_of_type(AnswerDialog)
        assert_snapshot(pilot, svg, txt)


@SIZES
async def test_nav_with_sessions_of_other_terminals(size, svg, txt):
    def row(name, agent="claude", phase="ready", **more):
        return RowSnapshot(name, name, name, f"/src/{name}", agent, phase, since=NOW - 70, **more)

    asks = StatusReport("blocked", "permission prompt", "session file", NOW - 200)
    sessions = {
        "session:claude:1": Session("claude", "1", "/src/shop", "shop-4f", asks, 4242, terminal="pts/3", pane="%2"),
        "session:claude:2": Session("claude", "2", "/app", "app-01", asks, elsewhere=True),
    }
    rows = (
        row("api", report=StatusReport("error", "API Error: 529 overloaded", "report", NOW - 30)),
        row("docs", report=StatusReport("working", "Running the test suite", "report", NOW - 5)),
        row("infra", "codex", "ended_no_respawn", end_reason="it exited with 134", has_crashed=True),
        row("notes", "none", foreground_program="vim"),
    )
    async with open_fleet(
        size, fleet(registry_entries={}, mail={}, sessions=sessions, rows={one.id: one for one in rows}), "enter"
    ) as pilot:
        assert_snapshot(pilot, svg, txt)


ONE_OF_EACH_KIND = {(theme.dark, theme.ansi): name for name, theme in BUILTIN_THEMES.items()}


async def test_every_stylesheet_has_its_colours_in_every_textual_theme():
    async with open_fleet((50, 20), fleet()) as pilot:
        for theme in BUILTIN_THEMES:
            pilot.app.theme = theme
            await pilot.pause()
            assert "MyRepo" in text(pilot), theme


@pytest.mark.parametrize("theme", ONE_OF_EACH_KIND.values())
async def test_dashboard_opens_in_and_switches_to_a_theme_that_is_not_ours(theme):
    async with open_fleet((80, 24), fleet(), theme=theme) as pilot:
        for name in ("sot-light", theme):
            pilot.app.theme = name
            await pilot.pause()
        await pilot.press("question_mark", "escape")
        assert "1 asks, 1 finished" in text(pilot)
