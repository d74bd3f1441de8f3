"""The capsule's main loop, which serves one run of an agent until its exit is recorded on disk.

Reading the agent's output has priority. Each iteration reads output, serves clients and feeds a limited amount of
output to the terminal emulator; none of these blocks the others. The run is over when the agent has exited *and*
`run.json` records that. On a full disk the capsule keeps serving and retries the write. Stopping an agent takes at most
ten seconds.
"""

from __future__ import annotations

import os
import selectors
import signal
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.engine.rows.foreground import Foreground
from sot_tui.engine.rows.lane_answers import Answers, Place
from sot_tui.engine.rows.lane_server import LaneServer
from sot_tui.engine.rows.resume.agent_watch import ModeRecorder, SuspendGuard

if TYPE_CHECKING:
    import socket

    from sot_tui.base.clock import Clock
    from sot_tui.engine.rows.agent_process import Child, Ended
    from sot_tui.engine.rows.emulation import Emulation
    from sot_tui.engine.rows.run_folder import Record, Recording, Voyage
    from sot_tui.wake.terminal import Screen

READY_SECS = 2.0
"""An agent counts as ready at its first output, or after this long without any."""
DRAIN_SECS = 0.2
"""After the agent exits, its output counts as complete once none has arrived for this long."""
DRAIN_LIMIT_SECS = 2.0
"""Upper limit on draining output after the exit, in case a leftover process keeps writing."""
RETRY_SECS = 1.0
"""Interval between attempts to write the exit record."""
_HUNG_UP_LOOK_SECS = 0.5
"""Poll interval for a terminal that the running agent has closed, since it may reopen it."""
_FAULT_PAUSE_SECS = 0.1
"""Pause after an unexpected exception, so that a recurring one does not busy-loop."""
_FAULT_CHARS = 200
_FRAME_SECS = 1.0
"""An unfinished synchronized frame is shown after this long. Matches the emulator's own timeout."""


class Run:
    """The state of one run of an agent: its process, its emulated screen and its record on disk."""

    def __init__(
        self,
        clock: Clock,
        child: Child,
        emulation: Emulation,
        recording: Recording,
        run_writer: Voyage,
        record: Record,
        size: tuple[int, int],
    ) -> None:  # fmt: skip
        self.clock = clock
        self.child = child
        self.emulation = emulation
        self.recording = recording
        self.record = record
        self.foreground = Foreground(clock, child, record.argv)
        self.suspend_guard = SuspendGuard(child)
        self._modes = ModeRecorder(run_writer.disk, run_writer.row)
        self.size = size
        """The terminal's columns and lines. The emulator resizes once it has processed the output up to that point."""
        self.sized_by = ""
        """The client that set the size."""
        self.unwritten = ""
        """Why the exit record could not be written; empty if there was no error."""
        self.fault = ""
        """The last unexpected exception in the capsule's own code."""
        self.inputs = 0
        """The number of inputs so far, excluding those typed to wake the agent."""
        self._typed_at: float | None = None
        self._faults = 0
        self._voyage = run_writer
        self._began = clock.monotonic()
        self._is_ready = False
        self._asked_at: float | None = None
        self._ended_at: float | None = None
        self._quiet_since = self._began
        self._hung_up = False
        self._look_at: float | None = None
        self._press_at: float | None = None
        self._is_drained = False
        self._is_pictured = False
        self._is_written = False
        self._write_at: float | None = None

    # -- state ---------------------------------------------------------------------------------------------------------

    @property
    def phase(self) -> str:
        """The run's phase as the capsule protocol names it."""
        if self.child.ended is not None:
            return "ended"
        if self._asked_at is not None:
            return "ending"
        if self._is_ready or self.clock.monotonic() - self._began >= READY_SECS:
            return "ready"
        return "starting"

    @property
    def is_over(self) -> bool:
        """Whether the agent has exited, its output is complete, and its exit is recorded on disk."""
        return self._is_written and self._is_pictured

    @property
    def wants_output(self) -> bool:
        return self.emulation.has_room and not self._hung_up and not self._is_drained

    def screen(self) -> Screen:
        """Return the last complete screen."""
        return self.emulation.screen(self.clock.monotonic())

    def synchronizing(self) -> bool:
        """Return whether the agent is in the middle of a synchronized screen update."""
        return self.emulation.synchronizing(self.clock.monotonic())

    @property
    def person_s(self) -> float | None:
        """Seconds since the last user input, or None if there has been none."""
        return None if self._typed_at is None else self.clock.monotonic() - self._typed_at

    # -- input and control ---------------------------------------------------------------------------------------------

    def typed_into(self) -> None:
        self.inputs += 1
        self.foreground.stirred()
        self._typed_at = self.clock.monotonic()

    def is_as_seen(self, revision: int, inputs: int) -> bool:
        """Return whether there has been no output or input since a client's snapshot.

        Pending output is read first, because it may be the echo of a key that the user pressed.
        """
        if self.wants_output:
            self.pump()
        if self.emulation.waits:
            self.child.answer(self.emulation.feed(self.clock.monotonic()))
        if self.emulation.waits or self.synchronizing() or self.child.unread or inputs != self.inputs:
            return False
        return self.screen().revision == revision

    def resize(self, columns: int, lines: int, client_name: str) -> None:
        self.sized_by = client_name
        if (columns, lines) == self.size or self._is_drained:
            return
        self.size = (columns, lines)
        self.child.resize(columns, lines)
        self.recording.resized(columns, lines)
        self.emulation.resize(columns, lines)

    def end(self, reason: str) -> None:
        """Request that the agent stop. Signals escalate from SIGHUP to SIGKILL until it exits."""
        if self._asked_at is None and self.child.ended is None:
            self.record = self.record._replace(reason=reason)
            self._asked_at = self.clock.monotonic()
            self._press_at = self._asked_at

    # -- loop steps ----------------------------------------------------------------------------------------------------

    def pump(self, *, unseen: bool = False) -> bool:
        """Read the agent's output. Return whether emulating it was deferred, which `unseen` (no viewers) allows."""
        data = self.child.read(once=unseen)
        now = self.clock.monotonic()
        if data is None:
            self._hung_up = True
            self._look_at = now + _HUNG_UP_LOOK_SECS if self.child.ended is None else None
        elif data:
            self._is_ready = True
            self._quiet_since = now
            is_deferred = unseen and self.emulation.put_off(data, now)
            self.recording.output(data, later=is_deferred)
            self.foreground.stirred()
            if is_deferred:
                return True
            self.emulation.take(data)
        return False

    def turn(self) -> None:
        """Do the work that is due: feed the emulator, send stop signals, and detect and record the agent's exit."""
        now = self.clock.monotonic()
        if self.emulation.waits:
            self.child.answer(self.emulation.feed(now))
        if self.emulation.faults != self._faults:
            self._faults = self.emulation.faults
            self.child.ask_to_redraw()
        is_poll_due = self.foreground.due is not None and now >= self.foreground.due
        self.foreground.turn(self.emulation.told())
        if is_poll_due:
            self._modes.look(self.foreground.signs.program, self.screen)
        self.suspend_guard.turn(now)
        if self._look_at is not None and now >= self._look_at and self.child.ended is None:
            self._hung_up, self._look_at = False, None
            self.pump()
        if self._asked_at is not None and self._press_at is not None and now >= self._press_at:
            next_delay = self.child.press_to_end(now - self._asked_at)
            self._press_at = None if next_delay is None else self._asked_at + next_delay
        ended = self.child.reap()
        if ended is not None:
            self._wind_up(ended, now)

    def _wind_up(self, ended: Ended, now: float) -> None:
        """After the agent exits, write the exit record, drain the remaining output and save the last screen."""
        if self._ended_at is None:
            self._ended_at = self._quiet_since = self._write_at = now
            self._look_at = None
            self.record = self.record._replace(ended=self.clock.now(), exit=ended.exit, signal=ended.signal)
        if not self._is_written and self._write_at is not None and now >= self._write_at:
            try:
                self._voyage.write(self.record)
            except FileNotFoundError:
                # The run's folder was removed, so nothing would read the record.
                self._is_written, self._write_at = True, None
            except OSError as error:
                self.unwritten = f"its end is not on disk yet: {error.strerror}"
                self._write_at = now + RETRY_SECS
            else:
                self._is_written, self._write_at, self.unwritten = True, None, ""
        if not self.emulation.has_room:
            self._quiet_since = now  # reading is paused, so silence proves nothing
        is_quiet = self._hung_up or now - self._quiet_since >= DRAIN_SECS or now - self._ended_at >= DRAIN_LIMIT_SECS
        if not self._is_drained and is_quiet:
            self._is_drained = True
            self.recording.close()
        if self._is_drained and not self.emulation.waits and not self._is_pictured:
            self._is_pictured = True
            with suppress(OSError):  # the saved screen is only for display; nothing depends on it
                self._voyage.keep_screen(self.screen())

    def due(self) -> float | None:
        """Return the monotonic time at which `tick` next has work, or None if only an event can create work."""
        if self.emulation.waits:
            return self.clock.monotonic()
        deadlines = [self._press_at, self._write_at, self._look_at, self.foreground.due, self.suspend_guard.due]
        if self._ended_at is not None and not self._is_drained:
            deadlines += [min(self._quiet_since + DRAIN_SECS, self._ended_at + DRAIN_LIMIT_SECS)]
        return min((deadline for deadline in deadlines if deadline is not None), default=None)


class Loop:
    """The capsule's event loop. One selector watches the terminal, the client sockets and signals."""

    def __init__(self, run: Run, listener: socket.socket, identity: Place) -> None:
        self._run = run
        self._selector = selectors.DefaultSelector()
        self._server = LaneServer(self._selector, listener, Answers(run, identity).answer, run.clock.monotonic)
        self._terminal_events = 0
        self._told_to_end = False
        self._wake, wakeup_writer = os.pipe()
        for descriptor in (self._wake, wakeup_writer):
            os.set_blocking(descriptor, False)
        self._selector.register(self._wake, selectors.EVENT_READ, self._woken)
        signal.set_wakeup_fd(wakeup_writer, warn_on_full_buffer=False)
        signal.signal(signal.SIGCHLD, lambda *_: None)  # the wakeup byte interrupts select; every tick reaps
        signal.signal(signal.SIGTERM, self._hear)

    def go(self) -> None:
        """Serve until the run is over, then send clients the `ended` event."""
        run = self._run
        run.turn()  # the agent may have exited before the SIGCHLD handler was installed
        while not run.is_over:
            try:
                self._turn()
            except Exception as error:  # noqa: BLE001  (top level: a bug in the capsule must not stop the agent)
                run.fault = f"{type(error).__name__}: {error}"[:_FAULT_CHARS]
                run.clock.sleep(_FAULT_PAUSE_SECS)
        self._watch_terminal(0)
        run.child.close()
        ended = run.record
        self._server.farewell({"event": "ended", "exit": ended.exit, "signal": ended.signal, "reason": ended.reason})

    def _turn(self) -> None:
        run = self._run
        reads = selectors.EVENT_READ if run.wants_output else 0
        self._watch_terminal(reads | (selectors.EVENT_WRITE if run.child.waiting else 0))
        for key, events in self._events():
            key.data(events)
        if self._told_to_end:
            run.end("its capsule was told to stop (SIGTERM)")
        run.turn()
        if copy := run.emulation.take_copy():
            self._server.tell_copied(copy)
        self._server.turn(run.clock.monotonic())
        self._server.tell_signs(run.foreground.signs)
        if self._server.wanted:
            self._server.tell_changed(run.screen().revision)

    def _events(self) -> list[tuple[selectors.SelectorKey, int]]:
        """Wait for events. Output that nobody is watching is batched instead, which is cheaper (decision 0054)."""
        run, timeout = self._run, self._timeout()
        if not timeout or self._server.wanted:
            return self._selector.select(timeout)
        end = run.clock.monotonic() + timeout
        try:
            while (remaining := min(end, run.foreground.due or end) - run.clock.monotonic()) > 0:
                ready = self._selector.select(remaining)
                if len(ready) != 1 or ready[0][0].fd != run.child.fd or ready[0][1] != selectors.EVENT_READ:
                    return ready
                if not run.pump(unseen=True):
                    break
            return []
        finally:
            run.emulation.catch_up()
            run.recording.flush()

    def _timeout(self) -> float | None:
        if self._server.busy:
            return 0.0
        deadlines = [self._run.due(), self._server.due()]
        now = self._run.clock.monotonic()
        if self._server.wanted and self._run.synchronizing():
            deadlines.append(now + _FRAME_SECS)
        due = min((deadline for deadline in deadlines if deadline is not None), default=None)
        return None if due is None else max(0.0, due - now)

    def _watch_terminal(self, events: int) -> None:
        run = self._run
        if events == self._terminal_events:
            return
        if not self._terminal_events:
            self._selector.register(run.child.fd, events, self._on_terminal)
        elif not events:
            self._selector.unregister(run.child.fd)
        else:
            self._selector.modify(run.child.fd, events, self._on_terminal)
        self._terminal_events = events

    def _on_terminal(self, events: int) -> None:
        if events & selectors.EVENT_READ:
            self._run.pump()
        if events & selectors.EVENT_WRITE:
            self._run.child.flush()

    def _woken(self, _events: int) -> None:
        with suppress(BlockingIOError):
            os.read(self._wake, 4096)

    def _hear(self, *_: object) -> None:
        self._told_to_end = True
