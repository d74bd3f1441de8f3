"""The main loop of the process that hosts an agent's terminal (the capsule).

The loop runs from the agent's start until the agent has exited and the exit is recorded in `run.json`. If the disk is
full, it keeps serving clients and retries that write. Each iteration reads the agent's output (which has priority),
serves clients, and feeds a limited amount of output to the terminal emulator. None of these blocks the others. Stopping
an agent takes at most ten seconds.
"""

from __future__ import annotations

import os
import selectors
import signal
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.engine.rows.capsule_requests import CapsuleIdentity, CapsuleRequestHandler
from sot_tui.engine.rows.capsule_server import CapsuleServer
from sot_tui.engine.rows.foreground import ForegroundJobTracker
from sot_tui.engine.rows.resume.agent_watch import PermissionModeRecorder, SuspendedAgentResumer

if TYPE_CHECKING:
    import socket

    from sot_tui.base.clock import Clock
    from sot_tui.engine.rows.agent_process import AgentExitStatus, AgentProcess
    from sot_tui.engine.rows.emulation import QueuedEmulator
    from sot_tui.engine.rows.run_folder import AgentRunRecord, AsciicastRecorder, RunFolderWriter
    from sot_tui.wake.terminal import ScreenSnapshot

READY_SECS = 2.0
"""An agent counts as ready at its first output, or after this long without any."""
DRAIN_SECS = 0.2
"""After the agent exits, its output counts as complete once none has arrived for this long."""
DRAIN_LIMIT_SECS = 2.0
"""Upper limit on draining output after the exit, in case a leftover process keeps writing."""
RETRY_SECS = 1.0
"""Interval between attempts to write the exit record."""
_HUNG_UP_POLL_SECS = 0.5
"""Poll interval for a terminal that the running agent has closed, since it may reopen it."""
_ERROR_PAUSE_SECS = 0.1
"""Pause after an unexpected exception, so that a recurring one does not busy-loop."""
_ERROR_CHARS = 200
_FRAME_SECS = 1.0
"""An unfinished synchronized frame is shown after this long. Matches the emulator's own timeout."""


class AgentRun:
    """The state of one run of an agent: its process, its emulated screen and its record on disk."""

    def __init__(
        self,
        clock: Clock,
        child: AgentProcess,
        emulation: QueuedEmulator,
        recording: AsciicastRecorder,
        run_writer: RunFolderWriter,
        record: AgentRunRecord,
        size: tuple[int, int],
    ) -> None:  # fmt: skip
        self.clock = clock
        self.child = child
        self.emulation = emulation
        self.recording = recording
        self.record = record
        self.foreground = ForegroundJobTracker(clock, child, record.argv)
        self.suspend_guard = SuspendedAgentResumer(child)
        self._modes = PermissionModeRecorder(run_writer.disk, run_writer.row)
        self.size = size
        """The terminal's columns and lines. The emulator resizes once it has processed the output up to that point."""
        self.sized_by = ""
        """The client that set the size."""
        self.write_error = ""
        """Why the exit record could not be written; empty if there was no error."""
        self.last_error = ""
        """The last unexpected exception in the capsule's own code."""
        self.inputs = 0
        """The number of inputs so far, excluding those typed to wake the agent."""
        self._typed_at: float | None = None
        self._emulator_errors = 0
        self._run_writer = run_writer
        self._started_at = clock.monotonic()
        self._is_ready = False
        self._stop_requested_at: float | None = None
        self._ended_at: float | None = None
        self._quiet_since = self._started_at
        self._hung_up = False
        self._reopen_poll_at: float | None = None
        self._next_signal_at: float | None = None
        self._is_drained = False
        self._is_screen_saved = False
        self._is_written = False
        self._write_at: float | None = None

    # -- state ---------------------------------------------------------------------------------------------------------

    @property
    def lifecycle_phase(self) -> str:
        """The agent's lifecycle state: "starting", "ready", "ending" or "ended"."""
        if self.child.exit_status is not None:
            return "ended"
        if self._stop_requested_at is not None:
            return "ending"
        if self._is_ready or self.clock.monotonic() - self._started_at >= READY_SECS:
            return "ready"
        return "starting"

    @property
    def is_exited_and_recorded(self) -> bool:
        """Whether the agent has exited, its output is complete, and its exit is recorded on disk."""
        return self._is_written and self._is_screen_saved

    @property
    def should_read_output(self) -> bool:
        return self.emulation.has_queue_space and not self._hung_up and not self._is_drained

    def get_screen_snapshot(self) -> ScreenSnapshot:
        """Return a snapshot of the terminal's screen.

        If the agent is midway through a redraw, return the one before it.
        """
        return self.emulation.get_screen_snapshot(self.clock.monotonic())

    def is_mid_frame(self) -> bool:
        """Return whether the agent is in the middle of a synchronized screen update."""
        return self.emulation.is_mid_frame(self.clock.monotonic())

    @property
    def seconds_since_user_input(self) -> float | None:
        """Seconds since the last user input, or None if there has been none."""
        return None if self._typed_at is None else self.clock.monotonic() - self._typed_at

    # -- input and control ---------------------------------------------------------------------------------------------

    def record_user_input(self) -> None:
        self.inputs += 1
        self.foreground.record_terminal_activity()
        self._typed_at = self.clock.monotonic()

    def is_unchanged_since_snapshot(self, revision: int, inputs: int) -> bool:
        """Return whether the terminal has had no output or input since a client took a screen snapshot.

        `revision` and `inputs` are that snapshot's screen revision and input count. Pending output is read first,
        because it may be the echo of a key that the user pressed.
        """
        if self.should_read_output:
            self.read_output()
        if self.emulation.has_queued_output:
            self.child.send_terminal_query_reply(self.emulation.process_queued_output_batch(self.clock.monotonic()))
        if (
            self.emulation.has_queued_output
            or self.is_mid_frame()
            or self.child.unread_input_byte_count
            or inputs != self.inputs
        ):
            return False
        return self.get_screen_snapshot().revision == revision

    def resize(self, columns: int, lines: int, client_name: str) -> None:
        self.sized_by = client_name
        if (columns, lines) == self.size or self._is_drained:
            return
        self.size = (columns, lines)
        self.child.resize(columns, lines)
        self.recording.record_resize(columns, lines)
        self.emulation.resize(columns, lines)

    def request_stop(self, reason: str) -> None:
        """Request that the agent stop. Signals escalate from SIGHUP to SIGKILL until it exits."""
        if self._stop_requested_at is None and self.child.exit_status is None:
            self.record = self.record._replace(reason=reason)
            self._stop_requested_at = self.clock.monotonic()
            self._next_signal_at = self._stop_requested_at

    # -- loop steps ----------------------------------------------------------------------------------------------------

    def read_output(self, *, unseen: bool = False) -> bool:
        """Read the agent's pending output, record it, and queue it for the terminal emulator.

        Return True if emulating the output was postponed. That happens only if nobody is viewing the terminal
        (`unseen`) and the output does nothing but draw on the screen.
        """
        data = self.child.read_available_output(once=unseen)
        now = self.clock.monotonic()
        if data is None:
            self._hung_up = True
            self._reopen_poll_at = now + _HUNG_UP_POLL_SECS if self.child.exit_status is None else None
        elif data:
            self._is_ready = True
            self._quiet_since = now
            is_deferred = unseen and self.emulation.try_to_defer_output(data, now)
            self.recording.record_output(data, later=is_deferred)
            self.foreground.record_terminal_activity()
            if is_deferred:
                return True
            self.emulation.enqueue_output(data)
        return False

    def feed_emulator_and_check_exit(self) -> None:
        """Do the work that is due: feed the emulator, send stop signals, and detect and record the agent's exit."""
        now = self.clock.monotonic()
        if self.emulation.has_queued_output:
            self.child.send_terminal_query_reply(self.emulation.process_queued_output_batch(now))
        if self.emulation.error_count != self._emulator_errors:
            self._emulator_errors = self.emulation.error_count
            self.child.request_redraw()
        is_poll_due = self.foreground.due is not None and now >= self.foreground.due
        self.foreground.update_foreground_status(self.emulation.take_title_and_status_reports())
        if is_poll_due:
            self._modes.record_from_screen(self.foreground.signs.program, self.get_screen_snapshot)
        self.suspend_guard.send_sigcont_if_due(now)
        if self._reopen_poll_at is not None and now >= self._reopen_poll_at and self.child.exit_status is None:
            self._hung_up, self._reopen_poll_at = False, None
            self.read_output()
        if self._stop_requested_at is not None and self._next_signal_at is not None and now >= self._next_signal_at:
            next_delay = self.child.send_due_stop_signals(now - self._stop_requested_at)
            self._next_signal_at = None if next_delay is None else self._stop_requested_at + next_delay
        ended = self.child.reap_children()
        if ended is not None:
            self._handle_exit(ended, now)

    def _handle_exit(self, ended: AgentExitStatus, now: float) -> None:
        """After the agent exits, write the exit record, drain the remaining output and save the last screen."""
        if self._ended_at is None:
            self._ended_at = self._quiet_since = self._write_at = now
            self._reopen_poll_at = None
            self.record = self.record._replace(ended=self.clock.now(), exit=ended.exit, signal=ended.signal)
        if not self._is_written and self._write_at is not None and now >= self._write_at:
            try:
                self._run_writer.write_record(self.record)
            except FileNotFoundError:
                # The run's folder was removed, so nothing would read the record.
                self._is_written, self._write_at = True, None
            except OSError as error:
                self.write_error = f"its end is not on disk yet: {error.strerror}"
                self._write_at = now + RETRY_SECS
            else:
                self._is_written, self._write_at, self.write_error = True, None, ""
        if not self.emulation.has_queue_space:
            self._quiet_since = now  # reading is paused, so silence proves nothing
        is_quiet = self._hung_up or now - self._quiet_since >= DRAIN_SECS or now - self._ended_at >= DRAIN_LIMIT_SECS
        if not self._is_drained and is_quiet:
            self._is_drained = True
            self.recording.close()
        if self._is_drained and not self.emulation.has_queued_output and not self._is_screen_saved:
            self._is_screen_saved = True
            with suppress(OSError):  # the saved screen is only for display; nothing depends on it
                self._run_writer.save_screen(self.get_screen_snapshot())

    def next_work_due_at(self) -> float | None:
        """Return when to call `feed_emulator_and_check_exit` next (monotonic time), or None if nothing is pending."""
        if self.emulation.has_queued_output:
            return self.clock.monotonic()
        deadlines = [
            self._next_signal_at,
            self._write_at,
            self._reopen_poll_at,
            self.foreground.due,
            self.suspend_guard.next_sigcont_time,
        ]
        if self._ended_at is not None and not self._is_drained:
            deadlines += [min(self._quiet_since + DRAIN_SECS, self._ended_at + DRAIN_LIMIT_SECS)]
        return min((deadline for deadline in deadlines if deadline is not None), default=None)


class CapsuleLoop:
    """The terminal host process's event loop. One selector watches the terminal, the client sockets and signals."""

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
        reads = selectors.EVENT_READ if run.should_read_output else 0
        self._set_terminal_selector_events(reads | (selectors.EVENT_WRITE if run.child.pending_input else 0))
        for key, events in self._wait_for_events():
            key.data(events)
        if self._got_sigterm:
            run.request_stop("its terminal process was told to stop (SIGTERM)")
        run.feed_emulator_and_check_exit()
        if copy := run.emulation.take_clipboard_copy():
            self._server.broadcast_clipboard(copy)
        self._server.resume_accepting_and_serve_clients(run.clock.monotonic())
        self._server.broadcast_status(run.foreground.signs)
        if self._server.has_waiting_viewers:
            self._server.broadcast_screen_change(run.get_screen_snapshot().revision)

    def _wait_for_events(self) -> list[tuple[selectors.SelectorKey, int]]:
        """Wait for the terminal, a client or a signal.

        While nobody views the terminal, its output is read in batches, which is cheaper.
        """
        run, timeout = self._run, self._seconds_until_next_deadline()
        if not timeout or self._server.has_waiting_viewers:
            return self._selector.select(timeout)
        end = run.clock.monotonic() + timeout
        try:
            while (remaining := min(end, run.foreground.due or end) - run.clock.monotonic()) > 0:
                ready = self._selector.select(remaining)
                if len(ready) != 1 or ready[0][0].fd != run.child.fd or ready[0][1] != selectors.EVENT_READ:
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
