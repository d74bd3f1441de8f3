"""The files of one run of an agent, from start to exit: its record, terminal recording and last screen.

`drawer.voyage` holds the id of the terminal's current run, and each run is stored in `voyages/<uuid>/`
(docs/reference/socket.md). `run.json` is written durably, because a capsule exits only once the agent's
exit is recorded in that file. The recording is best effort and never blocks the agent. It contains output and resizes,
never input.

A run keeps at most the newest 16 MiB of its recording, and a terminal keeps five runs. Pruning removes only the files
that this module creates.
"""

import codecs
import json
import os
import re
import stat
from contextlib import suppress

from msgspec.structs import asdict

from sot_tui.base import config, json_file
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_values import decode_stored
from sot_tui.base.paths import make_folder
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.records import Record
from sot_tui.engine.terminals import last_screen
lazy from sot_tui.base.clock import Clock
lazy from sot_tui.base.disk import Disk
lazy from sot_tui.wake.terminal import ScreenSnapshot

RUN_LIMIT_BYTES = 16 << 20
RUNS_KEPT = 5
"""The number of runs kept per row, including the current one."""
RUN_ID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
"""A run id is a version 7 UUID, so folder names sort by age."""
PAUSE_SECS = 10.0
"""How long recording pauses after a write error."""
CLEAN_EXIT = "it exited with 0"
"""The `exit_description` of an agent that has quit without an error, and that we did not ask to."""

_SEGMENT_BYTES = RUN_LIMIT_BYTES // 2 - (1 << 19)
"""The size at which a recording file is rotated. The margin fits one fully escaped read of agent output."""
_CAST = "run.cast"
_PREVIOUS_CAST = "run.before.cast"
_RECORD = "run.json"
_LOCK = "writer.lock"
_REPORTED = "told"
SESSION_FILE = "session.json"
_POINTER = "drawer.voyage"
_TEMP_SUFFIX = ".draft"
_ATOMIC_FILES = (_RECORD, last_screen.FILE, _REPORTED, SESSION_FILE)
"""Files that are replaced atomically through a temp file."""
_OWN_FILES = frozenset({_CAST, _PREVIOUS_CAST, _LOCK, *_ATOMIC_FILES, *(name + _TEMP_SUFFIX for name in _ATOMIC_FILES)})
_RECORD_LIMIT = 1 << 20
_POINTER_LIMIT = 256
_LOCK_EX_NB = 2 | 4
"""LOCK_EX | LOCK_NB for flock(2), the same on Linux and macOS. Only `Disk` imports fcntl."""


class AgentRunRecord(Record):
    """What is stored in `run.json` about one run of an agent, from its start to its exit."""

    run: str
    argv: tuple[str, ...]
    """For display only: bytes that are not valid UTF-8 are lost."""
    root: str
    """The project folder."""
    began: float
    """Seconds since the epoch."""
    resumed: bool = False
    """Whether this run resumed an earlier run."""
    ended: float | None = None
    """The exit time. None while running, and permanently if the capsule was killed."""
    exit: int | None = None
    """The agent's exit status."""
    signal: int | None = None
    """The signal that killed the agent."""
    reason: str = ""
    """Why the agent was asked to stop; empty if it was not."""
    agent: int = 0
    """The agent's pid; 0 before it has started."""
    agent_start: str = UNREADABLE_FIELD
    """The agent's start time, in the format of `process_proof`."""
    boot: str = UNREADABLE_FIELD
    """The boot id, in the format of `process_proof`."""
    ended_after_key: bool = False
    """The agent exited within seconds of a key that the user pressed in its terminal."""

    @property
    def exit_description(self) -> str:
        """A description of how the agent run ended, for the user; empty while it runs."""
        if self.ended is None:
            return ""
        how = f"it was ended by signal {self.signal}" if self.signal else f"it exited with {self.exit}"
        if self.signal is None and self.exit is None:
            how = "it has ended"  # the capsule was killed, so the exit status is unknown
        return f"{how} ({self.reason})" if self.reason else how


def run_folder_path(row: str, run: str) -> str:
    return f"{row}/voyages/{run}"


def recording_file_path(row: str, run: str) -> str:
    """Return the path of the newest segment of an agent run's recording."""
    return f"{run_folder_path(row, run)}/{_CAST}"


def is_recording_enabled(disk: Disk) -> bool:
    """Return whether terminal output may be saved to disk. False if the setting could not be read or understood."""
    settings = config.load_config(os.environ, disk)
    return (
        settings.get_bool("recordings")
        and not settings.unreadable
        and not any("'recordings'" in warning for warning in settings.warnings)
    )


def read_current_run_id(disk: Disk, row: str) -> str:
    """Return the id of an agent terminal's current run, or "" if it has never run. Raises UnreadableError."""
    path = f"{row}/{_POINTER}"
    try:
        text = disk.read_with_size_limit(path, _POINTER_LIMIT).decode("ascii", "replace").strip()
    except FileNotFoundError:
        return ""
    except OSError as error:
        raise UnreadableError(f"{path} could not be read: {error.strerror}") from error
    if not RUN_ID.fullmatch(text):
        raise UnreadableError(f"{path} names no run")
    return text


def read_run_record(disk: Disk, row: str, run: str) -> AgentRunRecord | None:
    """Return an agent run's parsed `run.json`, or None if it has none. Raises UnreadableError."""
    file = json_file.JsonFile(disk, f"{run_folder_path(row, run)}/{_RECORD}", _RECORD_LIMIT)
    return file.read_or_default_only_if_missing(lambda fields: decode_stored(AgentRunRecord, fields), None)


def mark_agent_exit_reported(disk: Disk, row: str, ended: AgentRunRecord) -> bool:
    """Record on disk that an agent's exit has been reported. Return False if that was already recorded.

    Each engine finds the ended agents again at startup, and uses this to avoid repeating the report. If the record
    cannot be written, the exit is reported again rather than lost.
    """
    path = f"{run_folder_path(row, ended.run)}/{_REPORTED}"
    content = f"{ended.ended}\n"
    with suppress(OSError):
        if disk.read_with_size_limit(path, _POINTER_LIMIT) == content.encode():
            return False
    with suppress(OSError):
        _write_atomically(disk, path, content)
    return True


class TerminalAlreadyRunning(Record):
    """The result of trying to lock an agent run's folder when another process already holds the lock."""


class RunFolderWriter:
    """Writes the record, recording and last screen of one run of an agent, while holding the lock on their folder."""

    def __init__(self, disk: Disk, row: str, run: str, *, recorded: bool | None = None) -> None:
        self.disk = disk
        self.row = row
        self._run = run
        self._lock = -1
        self._is_recorded = is_recording_enabled(disk) if recorded is None else recorded

    def open(self) -> TerminalAlreadyRunning | None:
        """Create and lock the folder for this run of the agent. Raises OSError.

        Return `TerminalAlreadyRunning` if another process holds the lock, else None.
        """
        path = run_folder_path(self.row, self._run)
        make_folder(self.disk, path)
        self._lock = self.disk.open(f"{path}/{_LOCK}", os.O_RDWR | os.O_CREAT)
        try:
            self.disk.lock(self._lock, _LOCK_EX_NB)
        except BlockingIOError:
            self.close()
            return TerminalAlreadyRunning()
        self.disk.flush_folder(os.path.dirname(path))
        return None

    def close(self) -> None:
        """Release the lock on the run's folder. A capsule keeps that lock until it exits."""
        if self._lock >= 0:
            self.disk.close(self._lock)
            self._lock = -1

    def write_record(self, run_record: AgentRunRecord) -> None:
        """Write `run.json`, the record of the agent's start and exit, and flush it to disk. Raises OSError."""
        path = run_folder_path(self.row, self._run)
        json_file.JsonFile(self.disk, f"{path}/{_RECORD}").raise_if_newer_format()
        _write_atomically(
            self.disk, f"{path}/{_RECORD}", json.dumps(json_file.add_format_version(asdict(run_record))) + "\n"
        )
        self.disk.flush_folder(path)

    def save_screen(self, screen: ScreenSnapshot) -> None:
        """Write the last screen durably, unless it is too large or recordings are off. Raises OSError."""
        text = last_screen.serialize_screen(screen) if self._is_recorded else ""
        if text:
            path = run_folder_path(self.row, self._run)
            _write_atomically(self.disk, f"{path}/{last_screen.FILE}", text)
            self.disk.flush_folder(path)

    def mark_as_current_run(self) -> None:
        """Record on disk that this run (one start of the agent) is its terminal's latest. Raises OSError."""
        _write_atomically(self.disk, f"{self.row}/{_POINTER}", self._run + "\n")
        self.disk.flush_folder(self.row)

    def remove_unused_run_folder(self) -> None:
        """Remove the folder of an agent run whose agent never started."""
        with suppress(OSError):
            self._remove_run_files(run_folder_path(self.row, self._run))

    def create_recorder(self, clock: Clock, columns: int, lines: int) -> AsciicastRecorder:
        """Create the recorder for the agent's output. It discards everything if recordings are off."""
        return AsciicastRecorder(
            self.disk, clock, run_folder_path(self.row, self._run) if self._is_recorded else "", columns, lines
        )

    def prune_old_runs(self) -> None:
        """Remove the folders of all but the agent's newest `RUNS_KEPT` runs. A failed removal is retried next time."""
        with suppress(OSError):
            runs = sorted(filter(RUN_ID.fullmatch, self.disk.listdir(f"{self.row}/voyages")), reverse=True)
            for run in [run for run in runs if run != self._run][RUNS_KEPT - 1 :]:
                with suppress(OSError):
                    self._remove_run(run_folder_path(self.row, run))

    def _remove_run(self, path: str) -> None:
        """Remove an agent run's folder, unless it is locked or contains files that this module did not create."""
        disk = self.disk
        info = disk.stat(path)
        if not stat.S_ISDIR(info.st_mode) or info.st_uid != os.geteuid():
            return
        names = set(disk.listdir(path))
        if not names <= _OWN_FILES or any(not stat.S_ISREG(disk.stat(f"{path}/{name}").st_mode) for name in names):
            return
        json_file.JsonFile(disk, f"{path}/{_RECORD}").raise_if_newer_format()
        # A folder without a lock file was not created here, or is left over from an interrupted removal.
        lock = disk.open(f"{path}/{_LOCK}", os.O_RDWR) if _LOCK in names else -1
        try:
            if lock >= 0:
                disk.lock(lock, _LOCK_EX_NB)
            self._remove_run_files(path)
        finally:
            if lock >= 0:
                disk.close(lock)

    def _remove_run_files(self, path: str) -> None:
        for name in sorted(self.disk.listdir(path), key=_LOCK.__eq__):  # lock file last, so it looks held until then
            if name in _OWN_FILES:
                self.disk.unlink(f"{path}/{name}")
        self.disk.rmdir(path)


def _write_atomically(disk: Disk, path: str, text: str) -> None:
    disk.replace(path + _TEMP_SUFFIX, path, text.encode("utf-8", "replace"))


class AsciicastRecorder:
    """Records the newest 8 to 16 MiB of an agent's output in asciicast version 2 format.

    A full file is rotated and replaces the previous one; each file has its own header. After a write error, recording
    pauses for ten seconds, and a marker then records how much was lost. With an empty path nothing is recorded.
    """

    def __init__(self, disk: Disk, clock: Clock, path: str, columns: int, lines: int) -> None:
        self._disk = disk
        self._clock = clock
        self._path = path
        self._columns = columns
        self._lines = lines
        self._decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        self._descriptor = -1
        self._length = 0
        self._began = 0.0
        self._resume_at = 0.0
        self._buffer: list[tuple[float, str, str]] = []
        self.lost = 0
        """Characters that could not be recorded since the last successful write."""

    def record_output(self, data: bytes, *, later: bool = False) -> None:
        """Write the agent's output to the recording. With `later`, buffer it until the next `flush`.

        An incomplete UTF-8 character is held until its remaining bytes arrive.
        """
        text = self._decode(data)
        if text:
            self._buffer.append((self._clock.monotonic(), "o", text))
        if not later:
            self.flush()

    def record_resize(self, columns: int, lines: int) -> None:
        self._columns = columns
        self._lines = lines
        self._buffer.append((self._clock.monotonic(), "r", f"{columns}x{lines}"))
        self.flush()

    def close(self) -> None:
        if self._descriptor >= 0:
            with suppress(OSError):
                self._disk.close(self._descriptor)
            self._descriptor = -1

    def flush(self) -> None:
        """Write the buffered events in one system call."""
        events = self._buffer
        self._buffer = []
        if not self._path or not events:
            return
        now, _, _ = events[0]
        if now < self._resume_at:
            self.lost += sum(len(text) for _, _, text in events)
            return
        try:
            if not 0 < self._length < _SEGMENT_BYTES:  # there is no file yet, or it is full
                self._start_recording_file(now)
            if self.lost:
                self._write_events([(now, "m", f"{self.lost} characters could not be recorded here")])
                self.lost = 0
            self._write_events(events)
        except OSError:
            self.lost += sum(len(text) for _, _, text in events)
            self._resume_at = now + PAUSE_SECS
            if self._descriptor >= 0:
                with suppress(OSError):  # a partial line then remains, which readers skip
                    self._disk.truncate(self._descriptor, self._length)

    def _start_recording_file(self, now: float) -> None:
        path = f"{self._path}/{_CAST}"
        if self._length:
            self._disk.rename(path, f"{self._path}/{_PREVIOUS_CAST}")
            self._length = 0
        self.close()
        self._descriptor = self._disk.open(path, os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_TRUNC)
        self._began = now
        header = {"version": 2, "width": self._columns, "height": self._lines, "timestamp": int(self._clock.now())}
        self._append_text(json.dumps(header) + "\n")

    def _write_events(self, events: list[tuple[float, str, str]]) -> None:
        # Escape to ASCII, so that viewing the file cannot send control sequences to a terminal.
        self._append_text(
            "".join(f'[{at - self._began:.3f}, "{kind}", {json.dumps(text)}]\n' for at, kind, text in events)
        )

    def _append_text(self, line: str) -> None:
        data = line.encode()
        self._disk.write(self._descriptor, data)
        self._length += len(data)
