"""A terminal that is gone: whoever writes to it goes on, and nobody waits for a thread that died of it."""

import os
import pty
import threading

import pytest
from textual.drivers._writer_thread import MAX_QUEUED_WRITES, WriterThread

from sot_tui.screens.internals.terminal_driver import UnbufferedTerminalWriter


@pytest.mark.parametrize("lines", [1, 3 * MAX_QUEUED_WRITES])
def test_writer_continues_after_the_terminal_is_gone(lines: int) -> None:
    """A dashboard whose window was closed once waited for ever, with the engine in it, and no signal ended it."""
    ours, theirs = pty.openpty()
    thread = WriterThread(UnbufferedTerminalWriter(theirs, "utf-8", lambda: None))
    thread.start()
    os.close(ours)

    def write_all() -> None:
        for _ in range(lines):
            thread.write("something\n")
        thread.stop()

    writer = threading.Thread(target=write_all, daemon=True)
    writer.start()
    writer.join(20)
    os.close(theirs)
    assert not writer.is_alive(), "it waits for a thread that is dead"
