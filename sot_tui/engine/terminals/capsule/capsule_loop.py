"""The main loop of the capsule.

The loop runs from the agent's start until the agent has exited and the exit is recorded in `run.json`. Each iteration
reads the agent's output (which has priority), serves clients, and feeds a limited amount of output to the terminal
emulator. None of these blocks the others.
"""

import os
import selectors
import signal
from contextlib import suppress
lazy import socket

from sot_tui.engine.terminals.capsule.capsule_requests import CapsuleIdentity, CapsuleRequestHandler
from sot_tui.engine.terminals.capsule.capsule_server import CapsuleServer
lazy from sot_tui.engine.terminals.capsule.agent_run import AgentRun

_ERROR_PAUSE_SECS = 0.1
"""Pause after an unexpected exception, so that a recurring one does not busy-loop."""
_ERROR_CHARS = 200
_FRAME_SECS = 1.0
"""An unfinished synchronized frame is shown after this long. Matches the emulator's own timeout."""


class CapsuleLoop:
    """The capsule's event loop. One selector watches the terminal, the client sockets and signals."""

    def __init__(self, run: AgentRun, listener: socket.socket, identity: CapsuleIdentity) -> None:
        self._run = run
        self._selector = selectors.DefaultSelector()
        self._server = CapsuleServer(
            self._selector, listener, CapsuleRequestHandler(run, identity).handle_line, run.clock.monotonic
        )
        self._terminal_events = 0
        self._got_sigterm = False
        self._wakeup_reader, wakeup_writer = os.pipe()
        for descriptor in (self._wakeup_reader, wakeup_writer):
            os.set_blocking(descriptor, False)
        self._selector.register(self._wakeup_reader, selectors.EVENT_READ, self._drain_wakeup_pipe)
        signal.set_wakeup_fd(wakeup_writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)  # the wakeup byte interrupts select; every tick reaps
        signal.signal(signal.SIGTERM, self._on_sigterm)

    def serve_until_exit(self) -> None:
        """Serve until the agent run is over, then send clients the `ended` event."""
        run = self._run
        run.feed_emulator_and_check_exit()  # the agent may have exited before the SIGCHLD handler was installed
        while not run.is_exited_and_recorded:
            try:
                self._wait_and_handle_events()
            except Exception as error:  # noqa: BLE001  (top level: a bug in the capsule must not stop the agent)
                run.last_error = f"{type(error).__name__}: {error}"[:_ERROR_CHARS]
                run.clock.sleep(_ERROR_PAUSE_SECS)
        self._set_terminal_selector_events(0)
        run.child.close()
        ended = run.record
        self._server.shut_down({"event": "ended", "exit": ended.exit, "signal": ended.signal, "reason": ended.reason})

    def _wait_and_handle_events(self) -> None:
        run = self._run
        terminal_events = 0
        if run.should_read_output:
            terminal_events |= selectors.EVENT_READ
        if run.child.pending_input:
            terminal_events |= selectors.EVENT_WRITE
        self._set_terminal_selector_events(terminal_events)
        for key, events in self._wait_for_events():
            key.data(events)
        if self._got_sigterm:
            run.request_stop("its terminal process was told to stop (SIGTERM)")
        run.feed_emulator_and_check_exit()
        copied = run.emulation.take_clipboard_copy()
        if copied:
            self._server.broadcast_clipboard(copied)
        self._server.resume_accepting_and_serve_clients(run.clock.monotonic())
        self._server.broadcast_status(run.foreground.signs)
        if self._server.has_waiting_viewers:
            self._server.broadcast_screen_change(run.get_screen_snapshot().revision)

    def _wait_for_events(self) -> list[tuple[selectors.SelectorKey, int]]:
        """Wait for the terminal, a client or a signal.

        While nobody views the terminal, its output is read in batches, which is cheaper.
        """
        run = self._run
        timeout = self._seconds_until_next_deadline()
        if not timeout or self._server.has_waiting_viewers:
            return self._selector.select(timeout)
        end = run.clock.monotonic() + timeout
        try:
            while True:
                remaining = min(end, run.foreground.due or end) - run.clock.monotonic()
                if remaining <= 0:
                    break
                ready = self._selector.select(remaining)
                # Anything other than the terminal's output needs a full pass of the main loop.
                if len(ready) != 1:
                    return ready
                key, events = ready[0]
                if key.fd != run.child.fd or events != selectors.EVENT_READ:
                    return ready
                if not run.read_output(unseen=True):
                    break
            return []
        finally:
            run.emulation.feed_deferred_output()
            run.recording.flush()

    def _seconds_until_next_deadline(self) -> float | None:
        if self._server.has_pending_requests:
            return 0.0
        deadlines = [self._run.next_work_due_at(), self._server.next_work_due_at()]
        now = self._run.clock.monotonic()
        if self._server.has_waiting_viewers and self._run.is_mid_frame():
            deadlines.append(now + _FRAME_SECS)
        due = min((deadline for deadline in deadlines if deadline is not None), default=None)
        return None if due is None else max(0.0, due - now)

    def _set_terminal_selector_events(self, events: int) -> None:
        run = self._run
        if events == self._terminal_events:
            return
        if not self._terminal_events:
            self._selector.register(run.child.fd, events, self._on_terminal_ready)
        elif not events:
            self._selector.unregister(run.child.fd)
        else:
            self._selector.modify(run.child.fd, events, self._on_terminal_ready)
        self._terminal_events = events

    def _on_terminal_ready(self, events: int) -> None:
        if events & selectors.EVENT_READ:
            self._run.read_output()
        if events & selectors.EVENT_WRITE:
            self._run.child.flush_input()

    def _drain_wakeup_pipe(self, _events: int) -> None:
        with suppress(BlockingIOError):
            os.read(self._wakeup_reader, 4096)

    def _on_sigterm(self, *_: object) -> None:
        self._got_sigterm = True
