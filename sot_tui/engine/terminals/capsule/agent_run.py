"""One run of an agent inside the capsule.

If the disk is full, the write of the exit record is retried. Stopping an agent takes at most ten seconds.
"""

from contextlib import suppress

from sot_tui.engine.terminals.capsule.foreground import ForegroundJobTracker
from sot_tui.engine.terminals.capsule.input_watch import InputWatch
from sot_tui.engine.terminals.capsule.shell_modes import ShellModeKeeper
from sot_tui.engine.terminals.resume.agent_watch import AgentSettingsRecorder, SuspendedAgentResumer
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.engine.terminals.capsule.agent_process import AgentExitStatus, AgentProcess
lazy from sot_tui.engine.terminals.capsule.emulation import QueuedEmulator
lazy from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, AsciicastRecorder, RunFolderWriter
lazy from sot_tui.wake.terminal import ScreenSnapshot

READY_SECS = 2.0
"""An agent counts as ready at its first output, or after this long without any."""
DRAIN_SECS = 0.2
"""After the agent exits, its output counts as complete once none has arrived for this long."""
DRAIN_LIMIT_SECS = 2.0
"""Upper limit on draining output after the exit, in case a leftover process keeps writing."""
RETRY_SECS = 1.0
"""Interval between attempts to write the exit record."""
_QUIT_SECS = 5.0
"""How long an agent may take to exit after the key that tells it to."""
_HUNG_UP_POLL_SECS = 0.5
"""Poll interval for a terminal that the running agent has closed, since it may reopen it."""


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
        self.input_watch = InputWatch(clock, child)
        self.suspend_guard = SuspendedAgentResumer(child)
        self._shell_modes = ShellModeKeeper(clock, child, emulation)
        self._settings = AgentSettingsRecorder(run_writer.disk, run_writer.row)
        self.size = size
        """The terminal's columns and lines. The emulator resizes once it has processed the output up to that point."""
        self.sized_by = ""
        """The client that set the size."""
        self.write_error = ""
        """Why the exit record could not be written; empty if there was no error."""
        self.last_error = ""
        """The last unexpected exception in the capsule's own code."""
        self.inputs = 0
        """The number of inputs so far, excluding the typist's."""
        self._typed_at: float | None = None
        self._emulator_errors = 0
        self._run_writer = run_writer
        self._started_at = clock.monotonic()
        self._is_ready = False
        self._stop_requested_at: float | None = None
        self._ended_at: float | None = None
        self._quiet_since = self._started_at
        self._resized_at = self._started_at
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

    @property
    def seconds_without_output(self) -> float:
        """For how long nothing has happened that could change the screen, which a resize does too."""
        return self.clock.monotonic() - max(self._quiet_since, self._resized_at)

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
            # Unread keys will change the screen as soon as the agent takes them.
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
        if self.should_read_output:
            self.read_output()  # it was written for the old size
        self.input_watch.record_resize()
        self._resized_at = self.clock.monotonic()
        self.size = (columns, lines)
        self.child.resize(columns, lines)
        self.recording.record_resize(columns, lines)
        self.emulation.resize(columns, lines)

    def request_stop(self, reason: str) -> None:
        """Request that the agent stop. Signals escalate from SIGHUP to SIGKILL until it exits."""
        if self._stop_requested_at is None and self.child.exit_status is None:
            self.record = self.record.replace(reason=reason)
            self._stop_requested_at = self.clock.monotonic()
            self._next_signal_at = self._stop_requested_at

    # -- loop steps ----------------------------------------------------------------------------------------------------

    def read_output(self, *, unseen: bool = False) -> bool:
        """Read the agent's pending output, record it, and queue it for the terminal emulator.

        Return True if emulating the output was postponed. That happens only if nobody is viewing the terminal
        (`unseen`) and the output does nothing but draw on the screen.
        """
        data = self.child.read_available_output(once=unseen)
        if data is not None:
            data = self._shell_modes.follow_foreground(data)
        now = self.clock.monotonic()
        if data is None:
            self._hung_up = True
            self._reopen_poll_at = now + _HUNG_UP_POLL_SECS if self.child.exit_status is None else None
        elif data:
            self._is_ready = True
            self._quiet_since = now
            self.input_watch.record_output()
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
        is_poll_due = self.foreground.due is not None and now >= self.foreground.due
        if is_poll_due and self._is_ready and self.should_read_output:
            self.read_output()  # this also notices a job that starts or ends in silence
        if self.emulation.has_queued_output:
            self.child.send_terminal_query_reply(self.emulation.process_queued_output_batch(now))
        # The emulator was replaced after an error, and has lost the screen.
        if self.emulation.error_count != self._emulator_errors:
            self._emulator_errors = self.emulation.error_count
            self.child.request_redraw()
        self.foreground.update_foreground_status(self.emulation.take_title_and_status_reports())
        if is_poll_due:
            self._settings.record_from_screen(self.foreground.signs.program, self.get_screen_snapshot)
        self.suspend_guard.send_sigcont_if_due(now)
        if self._reopen_poll_at is not None and now >= self._reopen_poll_at and self.child.exit_status is None:
            self._hung_up = False
            self._reopen_poll_at = None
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
            self._ended_at = now
            self._quiet_since = now
            self._write_at = now
            self._reopen_poll_at = None
            ended_after_key = self._typed_at is not None and now - self._typed_at < _QUIT_SECS
            self.record = self.record.replace(
                ended=self.clock.now(), exit=ended.exit, signal=ended.signal, ended_after_key=ended_after_key
            )
        if not self._is_written and self._write_at is not None and now >= self._write_at:
            try:
                self._run_writer.write_record(self.record)
            except FileNotFoundError:
                # The run's folder was removed, so nothing would read the record.
                self._is_written = True
                self._write_at = None
            except OSError as error:
                self.write_error = f"its end is not on disk yet: {error.strerror}"
                self._write_at = now + RETRY_SECS
            else:
                self._is_written = True
                self._write_at = None
                self.write_error = ""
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
            deadlines.append(min(self._quiet_since + DRAIN_SECS, self._ended_at + DRAIN_LIMIT_SECS))
        return min((deadline for deadline in deadlines if deadline is not None), default=None)
