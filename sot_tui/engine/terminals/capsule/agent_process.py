"""Runs an agent in a pseudo-terminal, with non-blocking reads and writes.

The calling process must be single-threaded and already in the project folder, because a forked child that fails to
change directory would keep running as a copy of its parent. The agent gets exactly the given environment, no file
descriptor except its terminal, and default signal handling (Python itself ignores SIGPIPE). Input that the agent does
not read is buffered up to a limit and refused beyond it.
"""

import fcntl
import os
import select
import signal
import stat
import struct
import sys
import termios
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
lazy import ctypes

from ptyprocess import PtyProcess

from sot_tui.base import processes
from sot_tui.base.process_backends import procfs
from sot_tui.base.records import Record
from sot_tui.engine.terminals.capsule.capsule_protocol import QUEUE_LIMIT

READ_BYTES = 1 << 16
"""Maximum bytes per `read`. A terminal returns about 4,000 bytes per system call."""
HANGUP_SECS = 0.0
TERM_SECS = 5.0
KILL_SECS = 10.0
"""Delays after a stop request at which a still running agent is sent SIGHUP, SIGTERM and SIGKILL."""
_STOP_SIGNALS = ((HANGUP_SECS, signal.SIGHUP), (TERM_SECS, signal.SIGTERM), (KILL_SECS, signal.SIGKILL))

_REPLIES_LIMIT = 1 << 12
"""Replies to terminal queries are dropped above this much pending input, so they cannot fill the input buffer."""
_KERNEL_BUFFER_BYTES = 4095
"""The most input that Linux hands out in one read."""
_IUTF8 = 0x4000
"""The termios flag IUTF8 (Linux and macOS): erase removes a whole character. Python's `termios` lacks it."""
_TIOCGPTPEER = 0x5441
"""The Linux ioctl that opens the other end of a pseudo-terminal (ioctl_tty(2)). Python's `termios` lacks it."""
_SET_CHILD_SUBREAPER = 36
"""The Linux prctl(2) option that makes orphaned descendants children of this process."""


class AgentExitStatus(Record):
    exit: int | None
    signal: int | None


def find_program(program: str, search_path: str) -> str | None:
    """Resolve a program to an executable file, against the current folder or the search path. None if not found."""
    if "/" in program:
        candidates = [os.path.abspath(program)]
    else:
        # Relative entries are skipped, because they would search the project's own files.
        candidates = [f"{folder}/{program}" for folder in search_path.split(":") if folder.startswith("/")]
    for path in candidates:
        with suppress(OSError, ValueError):
            if program and stat.S_ISREG(os.stat(path).st_mode) and os.access(path, os.X_OK):
                return path
    return None


class AgentProcess:
    """An agent process and the master end of its pseudo-terminal."""

    def __init__(self, argv: Sequence[str], environ: Mapping[str, str], columns: int, lines: int) -> None:
        """Start the process. Raises OSError if the program cannot be run."""
        _become_subreaper()
        self._process = PtyProcess.spawn(
            list(argv), env=dict(environ), preexec_fn=_reset_terminal_and_signals, dimensions=(lines, columns)
        )
        self.pid = self._process.pid
        if processes.has_procfs():
            with suppress(OSError):
                procfs.set_own_process_name(f"{processes.SUBREAPER_NAME_PREFIX}{self.pid}")
        self._device_name = ""
        self.fd = self._process.fd
        self.exit_status: AgentExitStatus | None = None
        self.pending_input = bytearray()
        """Input that has not been written to the terminal yet."""
        self._signals = list(_STOP_SIGNALS)
        self._last_input = b""
        self._raw_mode_job: int | None = None
        """The last foreground job that was given input while it read single keys."""
        os.set_blocking(self.fd, False)

    def read_available_output(self, *, once: bool = False) -> bytes | None:
        """Return the available output: b"" if there is none now, None if no process has the terminal open."""
        chunks: list[bytes] = []
        remaining = READ_BYTES
        try:
            while remaining > 0:
                chunk = os.read(self.fd, remaining)
                if not chunk:  # systems without EIO report end of file instead
                    return b"".join(chunks) or None
                chunks.append(chunk)
                remaining = 0 if once else remaining - len(chunk)
        except BlockingIOError:
            pass
        except OSError:  # EIO on Linux; return the data read so far, and the next read fails again
            return b"".join(chunks) or None
        return b"".join(chunks)

    @property
    def unread_input_byte_count(self) -> int:
        """The number of input bytes that the agent has not read, including the kernel's buffer where measurable.

        The kernel buffer matters because it accepts a few thousand bytes even when the agent hangs.
        """
        count_bytes = bytes(4)
        if self.exit_status is None:
            with suppress(OSError), self._agent_side_of_pty() as peer_fd:
                # The kernel passes input on in the background. A poll makes it finish, so that the count is complete.
                poller = select.poll()
                poller.register(peer_fd, select.POLLIN)
                poller.poll(0)
                count_bytes = fcntl.ioctl(peer_fd, termios.FIONREAD, count_bytes)
        return len(self.pending_input) + int.from_bytes(count_bytes, sys.byteorder)

    def is_reading_terminal(self) -> bool:
        """Return False if the foreground job is suspended, or has gone back from single keys to whole lines.

        Agents do the latter while an editor is open. The kernel then keeps typed text, but does not count it as unread.
        """
        try:
            job = os.tcgetpgrp(self.fd)
            has_left_raw_mode = job == self._raw_mode_job and not self._is_in_raw_mode()
        except OSError, ValueError, termios.error:
            return False
        return not has_left_raw_mode and not processes.is_stopped_by_signal(job)

    def _is_in_raw_mode(self) -> bool:
        local_flags = termios.tcgetattr(self.fd)[3]
        return not local_flags & termios.ICANON

    def take_back_input(self, data: bytes) -> bool:
        """Remove `data` from the terminal if it is the last input, and all of it is unread. Return whether it was.

        It must fit into one read, because the agent could read between two.
        """
        if data != self._last_input or self.pending_input or len(data) > _KERNEL_BUFFER_BYTES:
            return False
        if self.unread_input_byte_count != len(data):
            return False
        try:
            with self._agent_side_of_pty() as peer_fd:
                unread = os.read(peer_fd, len(data))
        except OSError:
            return False
        if len(unread) < len(data):  # the agent has just begun to read, so it must get the rest
            self.queue_input(unread)
            return False
        return True

    @contextmanager
    def _agent_side_of_pty(self) -> Iterator[int]:
        peer_fd = self._open_agent_side_of_pty()
        try:
            yield peer_fd
        finally:
            os.close(peer_fd)

    def _open_agent_side_of_pty(self) -> int:
        """Open the agent's end of the terminal and return the descriptor. Raises OSError."""
        flags = os.O_RDONLY | os.O_NOCTTY | os.O_NONBLOCK
        if processes.has_procfs():
            return fcntl.ioctl(self.fd, _TIOCGPTPEER, flags)
        self._device_name = self._device_name or processes.read_controlling_terminal(self.pid)
        if not self._device_name:
            raise FileNotFoundError("the agent has no terminal")
        return os.open(f"/dev/{self._device_name}", flags)

    def queue_input(self, data: bytes) -> bool:
        """Queue all of the input, or none if the buffer is full or the agent has exited. Return True if queued."""
        if self.exit_status is not None or len(self.pending_input) + len(data) > QUEUE_LIMIT:
            return False
        with suppress(OSError, ValueError, termios.error):
            if self._is_in_raw_mode():
                self._raw_mode_job = os.tcgetpgrp(self.fd)
        if data:
            self._last_input = data
        self.pending_input += data
        self.flush_input()
        return True

    def send_terminal_query_reply(self, data: bytes) -> None:
        """Answer a query that the agent sent to its terminal, such as for the cursor position.

        The answer is dropped if the agent already has too much unread input.
        """
        if data and len(self.pending_input) < _REPLIES_LIMIT:
            self.queue_input(data)

    def flush_input(self) -> None:
        try:
            while self.pending_input:
                del self.pending_input[: os.write(self.fd, self.pending_input)]
        except BlockingIOError:
            return
        except OSError:
            self.pending_input.clear()  # no process is left to read it

    def resize(self, columns: int, lines: int) -> None:
        """Resize the terminal. The kernel sends SIGWINCH to the programs in it."""
        with suppress(OSError):  # the terminal is gone; the exit is detected elsewhere
            window_size = struct.pack("HHHH", lines, columns, 0, 0)  # the last two are the size in pixels
            fcntl.ioctl(self.fd, termios.TIOCSWINSZ, window_size)

    def request_redraw(self) -> None:
        """Send SIGWINCH to the foreground process group, which makes it redraw the whole screen."""
        with suppress(OSError):
            os.killpg(os.tcgetpgrp(self.fd), signal.SIGWINCH)

    def reap_children(self) -> AgentExitStatus | None:
        """Reap all exited children, including adopted ones. Return the agent's exit status, or None while it runs."""
        try:
            while True:
                pid, status = os.waitpid(-1, os.WNOHANG)
                if not pid:  # the remaining children are still running
                    break
                if pid == self.pid and self.exit_status is None:
                    code = os.waitstatus_to_exitcode(status)
                    self.exit_status = (
                        AgentExitStatus(exit=None, signal=-code)
                        if code < 0
                        else AgentExitStatus(exit=code, signal=None)
                    )
        except ChildProcessError:  # no children are left, so the agent is gone and its status is unknown
            if self.exit_status is None:
                self.exit_status = AgentExitStatus(exit=None, signal=None)
        if self.exit_status is not None:
            self.pending_input.clear()
        return self.exit_status

    def send_due_stop_signals(self, elapsed: float) -> float | None:
        """Send the agent each stop signal whose time has come, `elapsed` seconds after the stop was requested.

        Return the time of the next signal, in seconds after the stop request, or None if no signal follows.
        """
        while self._signals and self.exit_status is None:
            due_after, signum = self._signals[0]
            if elapsed < due_after:
                return due_after
            del self._signals[0]
            # Only the agent's process group. A shell's jobs are signalled by the shell, and by the kernel when the
            # terminal closes.
            with suppress(ProcessLookupError, PermissionError):
                os.killpg(self.pid, signum)
                # A stopped process acts on the signal only once it continues.
                os.killpg(self.pid, signal.SIGCONT)
        return None

    def close(self) -> None:
        """Close the terminal, which hangs up on any process still running in it."""
        with suppress(OSError):
            self._process.fileobj.close()
        self._process.closed = True  # PtyProcess.close() would block, and signal processes that we must not stop


def _become_subreaper() -> None:
    """Become a child subreaper, so that the agent's daemonized descendants stay below this process.

    Otherwise they could pass for processes that the user started. macOS has no subreapers, and relies
    on `processes.may_be_orphan_of_agent_terminal` instead.
    """
    if sys.platform == "linux":
        with suppress(ImportError, OSError, AttributeError):
            ctypes.CDLL(None).prctl(_SET_CHILD_SUBREAPER, *map(ctypes.c_ulong, (1, 0, 0, 0)))


def _reset_terminal_and_signals() -> None:
    """Before exec, set the terminal to UTF-8, restore default signal handlers and unblock all signals."""
    with suppress(termios.error):
        modes = termios.tcgetattr(0)
        modes[0] |= _IUTF8
        termios.tcsetattr(0, termios.TCSANOW, modes)
    for signum in signal.valid_signals():
        if signum not in {signal.SIGKILL, signal.SIGSTOP}:
            with suppress(OSError, ValueError):
                signal.signal(signum, signal.SIG_DFL)
    signal.pthread_sigmask(signal.SIG_SETMASK, ())
