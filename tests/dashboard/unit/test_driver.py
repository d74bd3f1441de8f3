"""The terminal driver survives a slow terminal, a background job and broken input."""

import os
from queue import Queue
from types import SimpleNamespace

import pytest
from textual.events import Paste

from sot_tui.screens.internals import terminal_driver
from sot_tui.screens.internals.key_parser import KeyParser
from sot_tui.screens.internals.outer_colours import OuterColours
from sot_tui.screens.internals.terminal_driver import TerminalDriver, UnbufferedTerminalWriter
from tests.dashboard.unit.list_window import ignore

pytestmark = pytest.mark.guard


def test_escape_sequence_in_a_paste_produces_no_key():
    events = list(KeyParser(False).feed("\x1b[200~a\x1b[Ab\x1b[201~"))
    assert [(type(event), event.text) for event in events] == [(Paste, "a␛[Ab")]


@pytest.fixture
def terminal(monkeypatch):
    """Stand for a terminal on which a write first fails with EAGAIN, and takes two seconds to become possible."""

    def write(_, data):
        if not made.lags:
            raise BlockingIOError
        made.written += data
        return len(data)

    def wait(*_):
        made.now += 2
        made.lags.append(made.writer.display_lag_seconds(made.now))

    made = SimpleNamespace(
        now=100.0, lags=[], written=b"", group=1, writer=UnbufferedTerminalWriter(-1, "utf-8", ignore)
    )
    system = SimpleNamespace(write=write, tcgetpgrp=lambda _: made.group, getpgrp=lambda: 1, environ=os.environ)
    monkeypatch.setattr(terminal_driver, "os", system)
    monkeypatch.setattr(terminal_driver, "select", SimpleNamespace(select=wait))
    monkeypatch.setattr(terminal_driver, "get_time", lambda: made.now)
    return made


def test_output_to_a_stalled_terminal_arrives_whole_and_the_lag_is_known(terminal):
    terminal.writer.write("frame")
    assert (terminal.written, terminal.lags) == (b"frame", [2])
    assert [terminal.writer.display_lag_seconds(at) for at in (101, 110)] == [1, 0]


def test_background_job_leaves_the_terminal_alone(terminal):
    terminal.group = 2
    driver = object.__new__(TerminalDriver)
    driver.fileno = -1
    driver._key_thread = None
    driver.write = terminal.lags.append
    driver.tab = SimpleNamespace(restore_original_title_and_status=lambda: driver.write("title"))
    terminal.writer.write("frame")
    driver.stop_application_mode()
    assert (terminal.written, terminal.lags) == (b"", [])


def test_driver_skips_frames_while_it_is_behind_and_survives_input_that_breaks_the_parser():
    driver = object.__new__(TerminalDriver)
    queue = Queue()
    parser = KeyParser(False)
    driver._writer_thread = SimpleNamespace(_queue=queue)
    driver._skipped_frame = False
    driver._debug = False
    for _ in range(terminal_driver._BEHIND_WRITES):
        driver.write("old")
    driver.draw_frame(None)
    assert set(queue.queue) == {"old", ""}
    driver.outer_colours = OuterColours()
    assert driver._dispatch_parsed_input(parser, parser.feed("\x1b[1;1:1A")) is not parser
