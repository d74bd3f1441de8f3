"""Rows in a real terminal: one is started, answered, ended, run again and removed, by keys and by mouse."""

import os
import signal
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.support.e2e.terminal import KEYS_AND_MOUSE, Terminal
from tests.terminals.rows.real_rows import find_capsules_under

pytestmark = pytest.mark.e2e

ASKING = r"""#!/bin/sh
sot-tui join >/dev/null
sot-tui status dialog "Allow Bash?"
clear
stty -icanon -echo min 1
printf 'Allow Bash?\n\n  rm -r build\n\n❯ 1. Yes\n  2. No\n'
key=$(dd bs=1 count=1 2>/dev/null)
clear
sot-tui status resumed
sot-tui status working "chosen $key"
read x
"""


@pytest.fixture(autouse=True)
def ended_rows(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Have every row ended that a test starts, and none handed to a daemon."""
    monkeypatch.setenv("SOT_COMM_TEST_HOST", "box")
    settings = f"{os.environ['XDG_CONFIG_HOME']}/sot"
    os.makedirs(settings, exist_ok=True)
    with open(f"{settings}/tui.toml", "w", encoding="utf-8") as told:
        told.write('on_leave = "never"\n')
    yield
    for pid in find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/"):
        with suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


@KEYS_AND_MOUSE
def test_row_is_shown_as_started_answered_ended_restarted_and_removed(
    comm_home: Path, open_dashboard: Callable[[], Terminal], way: str
) -> None:
    folder = comm_home.parent / "src" / "Api"
    folder.mkdir(parents=True)
    program = folder / "asks"
    program.write_text(ASKING)
    program.chmod(0o755)
    terminal = open_dashboard()
    keys = way == "keys"

    terminal.wait_for_text("m messages")  # the keys for the selected line move the others
    terminal.press("n") if keys else terminal.click("n new agent")
    terminal.wait_for_text("^s start")
    terminal.press("BTab")
    terminal.type(f"{folder.parent}/A")
    terminal.wait_for_text(f"▌ {folder}")
    terminal.press("Tab") if keys else terminal.click_line(f"▌ {folder}", f"{folder}/")
    terminal.wait_for_text(f"{folder}/")
    terminal.wait_for_text_gone(f"▌ {folder}")
    terminal.press("Enter", "Tab", "Right", "Right", "Right", "Enter")
    terminal.type(str(program))
    terminal.wait_for_text(str(program))
    terminal.press("C-s") if keys else terminal.click("^s start")

    terminal.wait_for_text("▌◆ Api")
    terminal.answer("rm -r build", "2", mouse=not keys)
    terminal.wait_for_text("Api chosen 2")
    terminal.wait_for_text_gone("who needs you")

    terminal.press("x") if keys else terminal.click("x end")
    terminal.wait_for_text("End asks in Api?")
    terminal.press("Right", "Enter") if keys else terminal.click("Yes, end", beside="Cancel")
    terminal.wait_for_text("Ended by you")

    terminal.press("a") if keys else terminal.click("a run again")
    terminal.wait_for_text("Run asks in Api again?")
    terminal.wait_for_text(str(program))
    terminal.press("Enter") if keys else terminal.click("Yes, run", beside="Cancel")
    terminal.wait_for_text("◆ Api")

    terminal.press("x") if keys else end_of(terminal)
    terminal.wait_for_text("End asks in Api?")
    terminal.press("Left", "Enter") if keys else terminal.click("End and remove")
    terminal.wait_for_text("Removed asks in Api")
    terminal.wait_for_text("No agents yet")
    terminal.until(
        lambda: not find_capsules_under(f"{os.environ['XDG_STATE_HOME']}/sot/workspaces/"), "its capsule is gone"
    )


def end_of(terminal: Terminal) -> None:
    """Choose the end by the palette: the key line of a small window has no room for it."""
    terminal.press("C-p")
    terminal.until(lambda: terminal.has_text("Find an action"), "the palette")
    terminal.type("end (x)")
    terminal.until(lambda: terminal.has_text("End or remove this agent"), "the action")
    terminal.press("Enter")
