"""Textual's Linux driver, changed so that nothing a terminal does can block, stop or crash the dashboard.

* Input that is not UTF-8 becomes U+FFFD, and a sequence that Textual's parser fails on is dropped.
* Writes never wait. While the terminal is not being read, frames are skipped; afterwards the screen is repainted.
* A frame holds only the cells that changed (`screens/output/`).
* SIGTSTP, SIGTTIN and SIGTTOU do not stop the process, because that would stop the engine and keep its locks held.
  In the background the dashboard leaves the terminal alone, and it takes it again after `fg`.
"""

import asyncio
import os
import select
import selectors
import signal
import sys
import threading
import weakref
from codecs import getincrementaldecoder
from collections.abc import Callable, Iterable
from contextlib import suppress
from queue import Full

from rich.color import ColorSystem
from textual import constants
from textual._ansi_sequences import SYNC_END, SYNC_START
from textual._time import get_time
from textual.drivers.linux_driver import LinuxDriver
lazy from textual.app import App
lazy from textual.message import Message

from sot_tui.screens.internals.key_parser import SIDE_MARGINS_QUERY, KeyParser, reinterpret_cursor_report_as_f3_key
from sot_tui.screens.internals.outer_colours import COLOURS_QUERY, OuterColours
from sot_tui.screens.output.escape_writer import RESET_STYLE
from sot_tui.screens.output.frame_encoder import FrameEncoder, has_background_colour_erase
from sot_tui.screens.terminal_tab import TerminalTabUpdater
from sot_tui.setup import raw_terminal
lazy from sot_tui.screens.internals.compositor import ScreenUpdate

_READ_BYTES = 4096
"""Bytes per read. A large paste takes several reads."""
_BEHIND_WRITES = 12
"""Frames are skipped while this many writes are queued; a frame is one write."""
_QUEUED_WRITES = 1024
"""Beyond this, even titles and alerts are dropped."""
_LAST_WRITE_S = 5.0
"""How long an exiting dashboard waits for its terminal to take the remaining output."""
_STALL_S = 0.5
"""A write that takes longer is a stall. Keys that arrive up to this long after one may have been pressed during it."""
_FOREGROUND_POLL_S = 0.25
"""Shells send no signal when they bring a running job to the foreground."""
_TMUX_REDRAW_S = 0.5
"""Time for tmux to redraw a pane that has switched screens. Until then it may drop a status report."""
MODIFIED_KEYS_ON = "\x1b[>4;1m"
"""xterm's modifyOtherKeys. Level 1 changes only the keys that have no code of their own, such as Shift+Enter."""
_MODIFIED_KEYS_OFF = "\x1b[>4m"
KITTY_KEYS_ON = "\x1b[<u\x1b[>29u"
"""Replaces Textual's request for kitty's protocol. Ours adds flag 4: each key's shifted character and its position."""
_STDOUT = 1
_STDERR = 2


def _is_background_job(descriptor: int) -> bool:
    try:
        return os.tcgetpgrp(descriptor) != os.getpgrp()
    except OSError:  # not our controlling terminal, or gone: job control does not apply
        return False


def _ignore_signal(*_: object) -> None:
    """A signal handler that does nothing. Unlike SIG_IGN, it is not inherited by a child process such as an editor."""


class UnbufferedTerminalWriter:
    """The file that Textual's writer thread writes to.

    It drops output if the terminal is closed or the dashboard is a background job. It is unbuffered and avoids
    `sys.stderr`, because a thread that is blocked in `sys.stderr` holds a lock that the interpreter needs to exit.
    """

    def __init__(self, descriptor: int, encoding: str, on_drained: Callable[[], None]) -> None:
        self._descriptor = descriptor
        self._encoding = encoding
        self.flush = on_drained
        """The writer thread calls this whenever its queue is empty."""
        self._writing_since: float | None = None
        self._last_stall = (0.0, 0.0)
        """The start and the end of the last slow write. They are one value because another thread reads them."""

    def display_lag_seconds(self, at: float) -> float:
        """Return how many seconds the screen lagged behind the dashboard's output at the monotonic time `at`."""
        since = self._writing_since
        stall_start, stall_end = self._last_stall
        if stall_start < at < stall_end + _STALL_S:
            return at - stall_start
        return 0.0 if since is None else max(0.0, at - since)

    def write(self, text: str) -> None:
        """Write the whole text, however long the terminal takes."""
        data = memoryview(text.encode(self._encoding, "backslashreplace"))
        start = get_time()
        self._writing_since = start
        with suppress(OSError):
            while data and not _is_background_job(self._descriptor):
                try:
                    written = os.write(self._descriptor, data)
                    data = data[written:]
                except BlockingIOError:  # another program left the terminal non-blocking
                    select.select([], [self._descriptor], [])
        end = get_time()
        if end - start > _STALL_S:
            self._last_stall = (start, end)
        self._writing_since = None


class _SelectableStopEvent(threading.Event):
    """An event that stops the input thread. Setting it also writes to a pipe, which wakes the thread from `select`."""

    def __init__(self) -> None:
        super().__init__()
        self.readable, self._writable = os.pipe()
        for end in (self.readable, self._writable):
            weakref.finalize(self, os.close, end)

    def set(self) -> None:
        super().set()
        os.write(self._writable, b".")


class TerminalDriver(LinuxDriver):
    """A terminal driver that tolerates any input bytes, and a terminal that is blocked or gone."""

    def __init__(
        self, app: App[object], *, debug: bool = False, mouse: bool = True, size: tuple[int, int] | None = None
    ) -> None:
        super().__init__(app, debug=debug, mouse=mouse, size=size)
        # Textual draws on stderr, which the user may have redirected to a file.
        stream = self._file if self._file is not None and self._file.isatty() else sys.__stdout__
        assert stream is not None  # noqa: S101  (`cli` has checked that it is a terminal)
        self.output = UnbufferedTerminalWriter(stream.fileno(), stream.encoding, self._on_drained)
        self._file = self.output  # type: ignore[assignment]  # the writer thread needs no more of a file
        self._encoder = FrameEncoder(erases_in_colour=has_background_colour_erase(os.environ))
        self.tab = TerminalTabUpdater(self.write, os.environ)
        self.outer_colours = OuterColours(os.environ.get("COLORFGBG", ""))
        self._drawn_screen_id = 0
        """The `id` of the Textual screen in the last frame."""
        self._skipped_frame = False
        self._asked_for_modified_keys = False
        self._foreground_poll: asyncio.TimerHandle | None = None
        self._loop = asyncio.get_running_loop()
        self._stop = _SelectableStopEvent()
        self.exit_event = self._stop  # replaces Textual's plain event
        self.exact = False
        """Whether keys currently go to an agent's terminal."""
        self.started_at = 0.0
        """When the dashboard last took the terminal, also from an editor."""
        self.flags_before_raw_mode: list[int] = []
        """Set by `keep_raw_mode_on_exit`."""

    @property
    def has_terminal(self) -> bool:
        """Whether the dashboard is in the foreground, no editor has the terminal, and the terminal takes output."""
        is_stalled = self.output.display_lag_seconds(get_time()) > _STALL_S
        return self._writer_thread is not None and not _is_background_job(self.fileno) and not is_stalled

    def keep_raw_mode_on_exit(self) -> None:
        """Leave the terminal's attributes to the next build (`setup/raw_terminal.py`)."""
        if self.attrs_before is not None:
            self.flags_before_raw_mode = self.attrs_before[:4]
            self.attrs_before = None

    def start_application_mode(self) -> None:
        """Take over the terminal or, in a background job, wait until it is in the foreground."""
        self._encoder.forget_screen_contents()
        self._asked_for_modified_keys = False
        if _is_background_job(self.fileno):
            self._poll_for_foreground()
        else:
            inherited_flags = raw_terminal.take_flags()
            super().start_application_mode()  # type: ignore[no-untyped-call]
            self.started_at = get_time()
            if inherited_flags and self.attrs_before is not None:
                self.attrs_before[:4] = inherited_flags
            if self._writer_thread is not None:
                self._writer_thread._queue.maxsize = _QUEUED_WRITES
            if not constants.DISABLE_KITTY_KEY:
                self.write(KITTY_KEYS_ON)
            self.tab.take_over_title_and_status()
        for number in (signal.SIGTTIN, signal.SIGTTOU):  # Textual resets them at every start
            signal.signal(number, _ignore_signal)

    def _enable_mouse_support(self) -> None:
        """Also ask for modified keys in xterm's way, because tmux and xterm ignore kitty's protocol.

        Textual calls this both before and after it asks for that protocol. Our request goes first, so that it cannot
        replace kitty's in a terminal that knows both.
        """
        super()._enable_mouse_support()
        if not self._asked_for_modified_keys and not constants.DISABLE_KITTY_KEY:
            self._asked_for_modified_keys = True
            self.write(MODIFIED_KEYS_ON)

    def resume_application_mode(self) -> None:
        """Take the terminal back after an editor or SIGSTOP."""
        super().resume_application_mode()
        self._loop.call_later(_TMUX_REDRAW_S, self.tab.resend_status_in_tmux)

    def stop_application_mode(self) -> None:
        """Restore the terminal's settings. In a background job the shell owns the terminal, so only stop reading."""
        if not _is_background_job(self.fileno):
            self.tab.restore_original_title_and_status()
            if self._asked_for_modified_keys:
                self.write(_MODIFIED_KEYS_OFF)
            self.write(RESET_STYLE)
            super().stop_application_mode()
        elif self._key_thread is not None:
            self.exit_event.set()
            self._key_thread.join()

    def disable_input(self) -> None:
        """Stop reading keys, and discard unread input. In a background job, do nothing: the input is the shell's."""
        if not _is_background_job(self.fileno):
            super().disable_input()

    def _sigtstp_application(self, *_: object) -> None:
        """Ignore SIGTSTP and keep running."""

    def _sigcont_application(self, *_: object) -> None:
        """Set the terminal up again after SIGSTOP.

        The work is left to the event loop, because a signal handler can interrupt any code.
        """
        with suppress(RuntimeError):  # the loop is closed
            self._loop.call_soon_threadsafe(self._restore_terminal_after_resume)

    def _restore_terminal_after_resume(self) -> None:
        editor_has_terminal = not self._auto_restart
        if editor_has_terminal or not self._app.is_running:
            return
        if _is_background_job(self.fileno):
            self._poll_for_foreground()
        else:
            self.suspend_application_mode()
            self.resume_application_mode()
            self._repaint()

    def _poll_for_foreground(self) -> None:
        if self._foreground_poll is not None:
            self._foreground_poll.cancel()
        self._foreground_poll = self._loop.call_later(_FOREGROUND_POLL_S, self._restore_terminal_after_resume)

    def _request_terminal_sync_mode_support(self) -> None:
        """Ask the terminal whether it supports synchronized output, and left and right margins.

        Apple's Terminal is not asked: it supports neither, and would print part of the query.
        """
        super()._request_terminal_sync_mode_support()
        if self.input_tty and os.environ.get("TERM_PROGRAM") != "Apple_Terminal":
            self.write(SIDE_MARGINS_QUERY)

    def ask_for_colours(self) -> None:
        """Ask the terminal for its default colours. If it replies, they appear in `outer_colours`."""
        if self.input_tty:
            self.outer_colours.was_asked = True
            self.write(COLOURS_QUERY)

    def draw_frame(self, update: ScreenUpdate) -> None:
        """Write the cells that a screen update changes, unless too much earlier output is still queued."""
        if self._should_skip_frame():
            return
        app = self._app
        if self._drawn_screen_id != id(app.screen):
            # Another program may have written to the terminal. Sending every cell after a change of screen lets the
            # user repair that by opening any dialog.
            self._drawn_screen_id = id(app.screen)
            self._encoder.forget_screen_contents()
        cursor = app.screen.outer_size.clamp_offset(app.cursor_position)
        color_system = app.console._color_system or ColorSystem.TRUECOLOR
        frame = self._encoder.encode_frame(update, cursor, color_system)
        if frame:
            self.write(f"{SYNC_START}{frame}{SYNC_END}" if app._sync_available else frame)

    def redraw_every_cell(self) -> None:
        """Send the whole screen again, because the terminal may no longer show what was sent."""
        self._encoder.forget_screen_contents()
        self._app.refresh()

    def _should_skip_frame(self) -> bool:
        """Return whether to drop a frame because too much output is still waiting to be written.

        Once the terminal has caught up, the whole screen is repainted.
        """
        if self._writer_thread is None:
            return True
        queue = self._writer_thread._queue
        if not self._skipped_frame and queue.qsize() >= _BEHIND_WRITES:
            self._skipped_frame = True
            # The writer may have emptied its queue just before the flag was set, and then nothing would repaint.
            # One more write makes it call `_on_drained` again.
            self.write("")
        return self._skipped_frame

    def _on_drained(self) -> None:
        if self._skipped_frame:
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._repaint)

    def _repaint(self) -> None:
        self._skipped_frame = False
        self._app.refresh(layout=True)

    def _run_input_thread(self) -> None:
        """Run the input thread, and pass a crash to the app."""
        try:
            self.run_input_thread()
        except Exception as error:  # noqa: BLE001  (Textual would only print the error, and not log the crash)
            self._app.call_later(self._app._handle_exception, error)

    def run_input_thread(self) -> None:
        """Parse terminal input into Textual messages until the app exits."""
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTIN})  # a read from the background fails instead
        parser = KeyParser(self._debug, self.outer_colours)
        decode = getincrementaldecoder("utf-8")("replace").decode
        with selectors.SelectSelector() as selector:
            selector.register(self.fileno, selectors.EVENT_READ)
            selector.register(self._stop.readable, selectors.EVENT_READ)
            while not self.exit_event.is_set():
                selected = selector.select(parser.escape_sequence_timeout_seconds)
                ready = [key.fd for key, _ in selected]
                if self._stop.readable in ready:
                    os.read(self._stop.readable, _READ_BYTES)
                elif ready and _is_background_job(self.fileno):
                    self.exit_event.wait(_FOREGROUND_POLL_S)  # the input is the shell's
                elif ready and self._is_input_still_waiting():
                    parser.exact = self.exact
                    try:
                        data = os.read(self.fileno, _READ_BYTES)
                    except BlockingIOError:
                        continue
                    except OSError:
                        data = b""
                    if not data:
                        return  # the terminal is gone and the app will end, or SIGCONT will start a new thread
                    # An incomplete UTF-8 character decodes to "", which the parser would take as end of input.
                    text = decode(data)
                    if text:
                        parser = self._feed_parser(parser, text)
                parser = self._dispatch_parsed_input(parser, parser.tick())

    def _is_input_still_waiting(self) -> bool:
        """Check again before a read, which could block: the input may have been an `fg` that the shell has read."""
        readable, _, _ = select.select([self.fileno], [], [], 0)
        return bool(readable)

    def _feed_parser(self, parser: KeyParser, text: str) -> KeyParser:
        """Parse input and send its messages to the app. Return the parser to use from now on."""
        parser = self._dispatch_parsed_input(parser, parser.feed(text))
        if parser.side_margins_reported:
            self._encoder.has_side_margins = True
        if parser.exact and text.endswith("\x1b"):
            parser.shorten_escape_timeout()
        return parser

    def _dispatch_parsed_input(self, parser: KeyParser, messages: Iterable[Message]) -> KeyParser:
        """Send parsed input messages to the app. Return `parser`, or a new parser if it raised an exception.

        Textual's parser raises on some sequences, such as an arrow key with the event type that terminals can append.
        """
        iterator = iter(messages)
        while True:
            try:
                message = next(iterator, None)
            except Exception:  # noqa: BLE001  (third-party parser on arbitrary bytes: any error means they were not a key)
                return KeyParser(self._debug, self.outer_colours)
            if message is None:
                return parser
            if parser.exact:
                message = reinterpret_cursor_report_as_f3_key(message)
            self.process_message(message)

    def write(self, data: str) -> None:
        """Queue output without waiting. It is dropped while an external editor has the terminal."""
        if self._writer_thread is not None:
            with suppress(Full):
                self._writer_thread._queue.put_nowait(data)

    def close(self) -> None:
        """Flush the queued output. When the app is quitting, give up after a timeout, in case the terminal hangs."""
        thread = self._writer_thread
        self._writer_thread = None
        if thread is None:
            return
        thread._queue.maxsize = 0  # no limit, so that the next line cannot block
        thread._queue.put(None)  # tells the thread to end
        timeout = None if self._app.is_running else _LAST_WRITE_S
        thread.join(timeout)
        if thread.is_alive():
            # The terminal takes no output. The message that is printed on exit would block too, so discard it.
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), _STDOUT)
                os.dup2(nowhere.fileno(), _STDERR)
