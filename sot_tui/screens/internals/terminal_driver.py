"""Textual's Linux driver, changed so that nothing a terminal does can block, stop or crash the dashboard.

* Input that is not UTF-8 becomes U+FFFD, and a sequence that Textual's parser fails on is dropped.
* Writes never wait. While the terminal is not being read, frames are skipped; afterwards the screen is repainted.
* A frame holds only the cells that changed (`screens/output/`).
* SIGTSTP, SIGTTIN and SIGTTOU do not stop the process, because that would stop the engine and keep its locks held.
  In the background the dashboard leaves the terminal alone, and it takes it again after `fg`.
"""

from __future__ import annotations

import asyncio
import os
import re
import select
import selectors
import signal
import sys
import threading
import weakref
from codecs import getincrementaldecoder
from contextlib import suppress
from queue import Full
from typing import TYPE_CHECKING

from rich.color import ColorSystem
from textual import events
from textual._ansi_sequences import SYNC_END, SYNC_START
from textual._time import get_time
from textual._xterm_parser import XTermParser
from textual.drivers.linux_driver import LinuxDriver

from sot_tui.screens.output.escape_writer import RESET_STYLE
from sot_tui.screens.output.frame_encoder import FrameEncoder, has_background_colour_erase
from sot_tui.screens.terminal import key_values
from sot_tui.screens.terminal_tab import TerminalTabUpdater

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from textual.app import App
    from textual.message import Message

    from sot_tui.engine.client import KeyPress
    from sot_tui.screens.internals.compositor import ScreenUpdate

_READ_BYTES = 4096
"""Bytes per read. A large paste takes several reads."""
_IDLE_S = 0.1
"""Seconds after which a lone ESC counts as the Escape key and not as the start of a sequence."""
_ESCAPE_S = 0.02
"""The same timeout while keys go to an agent, which should get Escape at once. Terminals send sequences in one piece.
"""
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
_PASTE_START, _PASTE_END = "\x1b[200~", "\x1b[201~"
_SIDE_MARGINS_QUERY = "\x1b[?69$p"
_SIDE_MARGINS_REPLIES = frozenset({"\x1b[?69;1$y", "\x1b[?69;2$y"})
"""The replies of a terminal that supports left and right margins (DECLRMM): they are on, or off."""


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
        self._descriptor, self._encoding = descriptor, encoding
        self.flush = on_drained
        """The writer thread calls this whenever its queue is empty."""
        self._writing_since: float | None = None
        self._last_stall = (0.0, 0.0)

    def display_lag_seconds(self, at: float) -> float:
        """Return how many seconds the screen lagged behind the dashboard's output at the monotonic time `at`."""
        since, (stall_start, stall_end) = self._writing_since, self._last_stall
        if stall_start < at < stall_end + _STALL_S:
            return at - stall_start
        return 0.0 if since is None else max(0.0, at - since)

    def write(self, text: str) -> None:
        """Write the whole text, however long the terminal takes."""
        data = memoryview(text.encode(self._encoding, "backslashreplace"))
        start = self._writing_since = get_time()
        with suppress(OSError):
            while data and not _is_background_job(self._descriptor):
                try:
                    data = data[os.write(self._descriptor, data) :]
                except BlockingIOError:  # another program left the terminal non-blocking
                    select.select([], [self._descriptor], [])
        if (end := get_time()) - start > _STALL_S:
            self._last_stall = (start, end)
        self._writing_since = None


class _RemappedKeyEvent(events.Key):
    """A key event that also carries the key really pressed, for keys that Textual misreports.

    Textual reports Alt+Enter as Enter, for example. The real key is the one forwarded to an agent.
    """

    def __init__(self, named: events.Key, pressed: KeyPress) -> None:
        super().__init__(named.key, named.character)
        self.pressed = pressed


_RemappedKeyEvent.handler_name = events.Key.handler_name


def get_original_key_press(event: events.Key) -> KeyPress | None:
    """Return the key that the user physically pressed, which Textual may have reported as another key.

    Return None for a key that cannot be forwarded to an agent.
    """
    return (
        event.pressed if isinstance(event, _RemappedKeyEvent) else key_values.parse_key_name(event.key, event.character)
    )


class KeyParser(XTermParser):
    """Textual's input parser, changed to preserve the exact key pressed so that it can be forwarded to an agent."""

    exact = False
    side_margins_reported = False
    """Whether the terminal has replied that it supports left and right margins. Textual discards that reply."""
    _pasted: list[str] | None = None
    _recent = ""
    """The last characters that were fed, because a paste's bracket may be split between two reads."""

    def feed(self, data: str) -> Iterable[Message]:
        """Parse input, but hold back a paste until its end: Textual would turn an escape sequence in it into keys."""
        if not data:
            yield from super().feed(data)
        while data:
            bracket = _PASTE_START if self._pasted is None else _PASTE_END
            before, found, rest = (self._recent + data).partition(bracket)
            part, data = data[: len(data) - len(rest)], rest
            self._recent = "" if found else before[-len(bracket) :]
            if self._pasted is None:
                yield from super().feed(part)
                self._pasted = [] if found else None
                continue
            self._pasted.append(part)
            if found:
                text, self._pasted = "".join(self._pasted).removesuffix(bracket), None
                yield from super().feed(re.sub(r"\x1b\[[0-9;:]*m", "", text).replace("\x1b", "␛") + bracket)

    def _sequence_to_key_events(self, sequence: str, alt: bool = False) -> Iterable[events.Key]:
        self.side_margins_reported |= sequence in _SIDE_MARGINS_REPLIES
        named = super()._sequence_to_key_events(sequence, alt)
        key = key_values.parse_key_sequence("\x1b" * alt + sequence, complete=alt) if alt or len(sequence) > 1 else None
        if key is None:
            return named
        if not self.exact and len(sequence) == 2:  # else Textual waits for more, and may turn the ESC into `^`
            named = [*named] or super()._sequence_to_key_events(sequence[1], alt=True)
        event = None if self.exact else next(iter(named), None)
        if event is None:
            return [events.Key(key_values.format_textual_key_name(key), None)]
        return [event if get_original_key_press(event) == key else _RemappedKeyEvent(event, key)]

    def shorten_escape_timeout(self) -> None:
        """After an ESC byte, wait only briefly for the rest of a sequence, so that the Escape key is not delayed."""
        if self._timeout_time is not None:
            self._timeout_time = min(self._timeout_time, get_time() + _ESCAPE_S)

    @property
    def escape_sequence_timeout_seconds(self) -> float | None:
        """How many seconds to wait for the rest of an unfinished escape sequence; None if there is none."""
        if self._timeout_time is None:
            return None
        if not self.exact:
            return _IDLE_S
        return min(_IDLE_S, max(0.0, self._timeout_time - get_time()))


def _reinterpret_cursor_report_as_f3_key(message: Message) -> Message:
    """Return the F3 key press (such as Shift+F3) that Textual mistook for a cursor position report.

    A terminal sends the same bytes for both. Any other message is returned unchanged.
    """
    if isinstance(message, events.CursorPosition) and message.y == 0 and message.x > 0:
        key = key_values.parse_key_sequence(f"\x1b[1;{message.x + 1}R")
        if key is not None:
            return events.Key(key_values.format_textual_key_name(key), None)
    return message


class _SelectableStopEvent(threading.Event):
    """An event that stops the input thread. Setting it also writes to a pipe, which wakes the thread from `select`."""

    def __init__(self) -> None:
        super().__init__()
        self.readable, self._writable = ends = os.pipe()
        for end in ends:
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
        self._drawn_screen = 0
        """The `id` of the Textual screen in the last frame."""
        self._skipped_frame = False
        self._foreground_poll: asyncio.TimerHandle | None = None
        self._loop = asyncio.get_running_loop()
        self.exit_event = self._stop = _SelectableStopEvent()
        self.exact = False
        """Whether keys currently go to an agent's terminal."""

    def start_application_mode(self) -> None:
        """Take over the terminal or, in a background job, wait until it is in the foreground."""
        self._encoder.forget_screen_contents()
        if _is_background_job(self.fileno):
            self._poll_for_foreground()
        else:
            super().start_application_mode()  # type: ignore[no-untyped-call]
            if self._writer_thread is not None:
                self._writer_thread._queue.maxsize = _QUEUED_WRITES
            self.tab.take_over_title_and_status()
        for number in (signal.SIGTTIN, signal.SIGTTOU):  # Textual resets them at every start
            signal.signal(number, _ignore_signal)

    def resume_application_mode(self) -> None:
        """Take the terminal back after an editor or SIGSTOP."""
        super().resume_application_mode()
        self._loop.call_later(_TMUX_REDRAW_S, self.tab.resend_status_in_tmux)

    def stop_application_mode(self) -> None:
        """Restore the terminal's settings. In a background job the shell owns the terminal, so only stop reading."""
        if not _is_background_job(self.fileno):
            self.tab.restore_original_title_and_status()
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
        if not (self._auto_restart and self._app.is_running):
            return  # an editor has the terminal, or the app has ended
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
            self.write(_SIDE_MARGINS_QUERY)

    def draw_frame(self, update: ScreenUpdate) -> None:
        """Write the cells that a screen update changes, unless too much earlier output is still queued."""
        if self._should_skip_frame():
            return
        app = self._app
        if self._drawn_screen != id(app.screen):  # so that opening any dialog repairs what another program drew here
            self._drawn_screen = id(app.screen)
            self._encoder.forget_screen_contents()
        cursor = app.screen.outer_size.clamp_offset(app.cursor_position)
        color_system = app.console._color_system or ColorSystem.TRUECOLOR
        if frame := self._encoder.encode_frame(update, cursor, color_system):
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
            self.write("")  # so that the writer reports an empty queue even if it has just caught up
        return self._skipped_frame

    def _on_drained(self) -> None:
        if self._skipped_frame:
            with suppress(RuntimeError):  # the loop is closed
                self._loop.call_soon_threadsafe(self._repaint)

    def _repaint(self) -> None:
        self._skipped_frame = False
        self._app.refresh(layout=True)

    def _run_input_thread(self) -> None:
        try:
            self.run_input_thread()
        except Exception as error:  # noqa: BLE001  (Textual would print it, and it would miss the crash log)
            self._app.call_later(self._app._handle_exception, error)

    def run_input_thread(self) -> None:
        """Parse terminal input into Textual messages until the app exits."""
        signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTTIN})  # a read from the background fails instead
        parser = KeyParser(self._debug)
        decode = getincrementaldecoder("utf-8")("replace").decode
        with selectors.SelectSelector() as selector:
            selector.register(self.fileno, selectors.EVENT_READ)
            selector.register(self._stop.readable, selectors.EVENT_READ)
            while not self.exit_event.is_set():
                ready = [key.fd for key, _ in selector.select(parser.escape_sequence_timeout_seconds)]
                if self._stop.readable in ready:
                    os.read(self._stop.readable, _READ_BYTES)
                elif ready and _is_background_job(self.fileno):
                    self.exit_event.wait(_FOREGROUND_POLL_S)  # the input is the shell's
                elif ready and select.select([self.fileno], [], [], 0)[0]:  # the shell may have just read it: `fg`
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
                    if text := decode(data):
                        parser = self._dispatch_parsed_input(parser, parser.feed(text))
                        self._encoder.has_side_margins |= parser.side_margins_reported
                        if parser.exact and text[-1] == "\x1b":
                            parser.shorten_escape_timeout()
                parser = self._dispatch_parsed_input(parser, parser.tick())

    def _dispatch_parsed_input(self, parser: KeyParser, messages: Iterable[Message]) -> KeyParser:
        """Send parsed input messages to the app. Return `parser`, or a new parser if it raised an exception.

        The parser raises on a key code beyond Unicode, or on a key with the event type that some terminals append.
        """
        iterator = iter(messages)
        while True:
            try:
                message = next(iterator, None)
            except Exception:  # noqa: BLE001  (third-party parser on arbitrary bytes: any error means they were not a key)
                return KeyParser(self._debug)
            if message is None:
                return parser
            self.process_message(_reinterpret_cursor_report_as_f3_key(message) if parser.exact else message)

    def write(self, data: str) -> None:
        """Queue output without waiting. It is dropped while an external editor has the terminal."""
        if self._writer_thread is not None:
            with suppress(Full):
                self._writer_thread._queue.put_nowait(data)

    def close(self) -> None:
        """Flush the queued output. When the app is quitting, give up after a timeout, in case the terminal hangs."""
        thread, self._writer_thread = self._writer_thread, None
        if thread is None:
            return
        thread._queue.maxsize = 0
        thread._queue.put(None)
        thread.join(None if self._app.is_running else _LAST_WRITE_S)
        if thread.is_alive():  # so that the parting message cannot block either
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), 1)
                os.dup2(nowhere.fileno(), 2)
