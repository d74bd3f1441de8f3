"""Nothing of ours is left in a real terminal whose agent does not read it."""

import asyncio
import os
import signal
import sys

import pytest

from sot_tui.engine.terminals import typist
from sot_tui.engine.terminals.capsule.write_results import WriteRefused
from sot_tui.engine.terminals.editors import has_editor_open
from sot_tui.wake.intake import NOT_READING
from tests.prompts.unit.test_keyboard import forked_subprocesses, start_row_manager, terminal
from tests.support.polling import eventually

__all__ = ["forked_subprocesses", "start_row_manager", "terminal"]
pytestmark = pytest.mark.usefixtures("forked_subprocesses")

AGENT = """
import os, subprocess, sys, termios, tty
line_mode = termios.tcgetattr(0)
tty.setraw(0)
with open("pid", "w") as file:
    file.write(str(os.getpid()))
os.write(1, b"ready")
os.read(0, 1)
if sys.argv[1] == "lines":
    termios.tcsetattr(0, termios.TCSANOW, line_mode)
subprocess.run(["sh", "-c", "echo away; until [ -e closed ]; do sleep 0.1; done", "--wait"])
tty.setraw(0, termios.TCSANOW)
os.write(1, b"[%s]" % os.read(0, 99))
os.read(0, 1)
"""
"""Opens an editor at its first key, and afterwards prints what it finds in its terminal."""


async def open_editor(terminal, mode):
    await terminal.start(sys.executable, "-c", AGENT, mode, shows="ready")
    pid = int((terminal.folder / "pid").read_text())
    assert not has_editor_open(pid)
    await terminal.press(b"\x18")
    await terminal.wait_for_text("away")
    assert has_editor_open(pid)


async def begin_text(terminal):
    screens = terminal.rows.screens
    return await screens.get_typist(terminal.id).begin_text(b"notice", await screens.read_screen(terminal.id))


@pytest.mark.parametrize("mode", ["lines", "raw"])
async def test_agent_finds_nothing_of_ours_when_its_editor_closes(terminal, mode, monkeypatch):
    monkeypatch.setattr(typist, "READ_SECS", 3600)  # after a shortcut, only the short wait counts
    await open_editor(terminal, mode)
    await eventually(lambda: is_refused_as_not_reading(terminal))
    assert not (await terminal.rows.screens.read_screen(terminal.id)).queued
    await terminal.press(b"mine")
    (terminal.folder / "closed").touch()
    await terminal.wait_for_text("[mine]")


async def is_refused_as_not_reading(terminal):
    """Any other refusal is for a screen that was still being drawn."""
    refusal = await begin_text(terminal)
    assert isinstance(refusal, WriteRefused)
    return refusal.reason == NOT_READING


async def test_users_key_takes_the_place_of_our_unread_text(terminal, monkeypatch):
    async def has_unread_input():
        return (await terminal.rows.screens.read_screen(terminal.id)).queued

    monkeypatch.setattr(typist, "READ_AFTER_SHORTCUT_SECS", 600)
    await open_editor(terminal, "raw")
    typing = asyncio.create_task(eventually(lambda: is_refused_as_not_reading(terminal)))
    await eventually(has_unread_input)
    await terminal.press(b"mine")
    await typing
    (terminal.folder / "closed").touch()
    await terminal.wait_for_text("[mine]")


async def test_suspended_agent_does_not_count_as_reading(terminal):
    async def is_away():
        return not (await terminal.rows.screens.read_screen(terminal.id)).intake.is_reading

    await terminal.start(sys.executable, "-c", AGENT, "raw", shows="ready")
    assert not await is_away()
    os.kill(int((terminal.folder / "pid").read_text()), signal.SIGSTOP)
    await eventually(is_away)
