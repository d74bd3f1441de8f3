"""What a run leaves on disk: its record, its recording, and what is removed of older runs."""

import errno
import fcntl
import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base import config
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals import last_session, store
from sot_tui.engine.terminals.capsule import orphans, run_folder
from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, RunFolderWriter, TerminalAlreadyRunning
from sot_tui.engine.terminals.row import Row
from sot_tui.wake.terminal import TerminalEmulator
from tests.protocol.faults.disks import FailingDisk, record_steps
from tests.support.fake_system import JumpingClock

RUNS = [f"0190aaaa-0000-7000-8000-{number:012x}" for number in range(10)]
SAID = AgentRunRecord(RUNS[0], ("claude", "--continue"), "/srv/MyRepo", 100.5)
RUN = "0190aaaa-0000-7000-8000-000000000009"
ROW = Row("ws-1", "shop", "shop", "/shop", 1)
NO_PID = 5_000_001  # above any real pid


@pytest.fixture
def row(tmp_path: Path) -> str:
    folder = tmp_path / "ws-1"
    folder.mkdir()
    return str(folder)


def made(row: str, run: str, disk: Disk | None = None) -> RunFolderWriter:
    """Return a run that has begun and points to itself."""
    one = RunFolderWriter(disk or Disk(), row, run)
    assert one.open() is None
    one.write_record(SAID.replace(run=run))
    one.mark_as_current_run()
    return one


def events(path: Path) -> list[list[object]]:
    """Return a recording's events; its header is one too many to be one."""
    lines = path.read_text().splitlines()
    assert json.loads(lines[0])["version"] == 2
    return [json.loads(line) for line in lines[1:]]


def test_run_record_reads_back_whole(row: str) -> None:
    one = made(row, RUNS[0])
    assert run_folder.read_current_run_id(Disk(), row) == RUNS[0]
    assert run_folder.read_run_record(Disk(), row, RUNS[0]) == SAID
    ended = SAID.replace(ended=200.25, signal=9, reason="the row was destroyed")
    one.write_record(ended)
    assert run_folder.read_run_record(Disk(), row, RUNS[0]) == ended
    assert ended.exit_description == "it was ended by signal 9 (the row was destroyed)"
    assert SAID.replace(ended=1.0, exit=3).exit_description == "it exited with 3"
    assert not SAID.exit_description


def test_missing_record_is_absent_and_not_unreadable(row: str) -> None:
    assert run_folder.read_current_run_id(Disk(), row) == ""
    assert run_folder.read_run_record(Disk(), row, RUNS[0]) is None


@pytest.mark.parametrize(
    "text",
    [
        "",
        "{",
        "[]",
        "{}",
        '{"argv":[]}',
        '{"argv":["a"],"run":"x","root":"/","began":true}',
        '{"argv":["a"],"run":"x","root":"/","began":1,"ended":"now"}',
        '{"argv":["a"],"run":"x","root":"/","began":1,"agent":"7"}',
        '{"argv":["a"],"run":"x","root":"/","began":1,"boot":null}',
        '{"argv":[1],"run":"x","root":"/","began":1}',
        '{"argv":["a"],"run":"x","root":1,"began":1}',
    ],
)
def test_damaged_record_is_unreadable_and_not_absent(row: str, text: str) -> None:
    made(row, RUNS[0])
    Path(run_folder.run_folder_path(row, RUNS[0]), "run.json").write_text(text)
    with pytest.raises(UnreadableError):
        run_folder.read_run_record(Disk(), row, RUNS[0])


def test_pointer_that_names_no_run_is_unreadable(row: str) -> None:
    Path(row, "drawer.voyage").write_text("../../etc\n")
    with pytest.raises(UnreadableError):
        run_folder.read_current_run_id(Disk(), row)


def test_run_that_another_process_writes_is_busy(row: str) -> None:
    made(row, RUNS[0])
    assert RunFolderWriter(Disk(), row, RUNS[0]).open() == TerminalAlreadyRunning()


def write_run(folder, run=RUN, disk=None, **fields):
    writer = RunFolderWriter(disk or Disk(), str(folder), run, recorded=True)
    writer.open()
    writer.close()
    writer.write_record(AgentRunRecord(run, (), "/", 1.0, **fields))
    writer.mark_as_current_run()
    return writer


@pytest.mark.guard
def test_run_that_is_newer_or_has_files_of_others_is_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(run_folder, "RUNS_KEPT", 1)
    older, newer, writer = (write_run(tmp_path, f"{RUN[:-1]}{number}") for number in (1, 2, 9))
    record = tmp_path / f"voyages/{RUN[:-1]}2/run.json"
    record.write_text('{"format": 99}')
    with pytest.raises(OSError, match="newer"):
        newer.write_record(AgentRunRecord(RUN, (), "/", 1.0))
    other_user = os.geteuid() + 1
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: other_user)
        writer.prune_old_runs()
    assert run_folder.read_run_record(Disk(), older.row, f"{RUN[:-1]}1")
    writer.prune_old_runs()
    assert (json.loads(record.read_text()), len(os.listdir(tmp_path / "voyages"))) == ({"format": 99}, 2)
    notes = tmp_path / f"voyages/{RUN}/notes"
    notes.touch()
    writer.remove_unused_run_folder()
    assert notes.exists()


def test_only_the_owner_may_open_the_files_of_a_run(row: str) -> None:
    one = made(row, RUNS[0])
    one.create_recorder(JumpingClock(), 80, 24).record_output(b"x")
    for folder, _, names in os.walk(row):
        if folder != row:
            assert os.stat(folder).st_mode & 0o777 == 0o700
        for name in names:
            assert os.stat(f"{folder}/{name}").st_mode & 0o777 == 0o600


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO])
def test_record_is_the_old_or_the_new_one_if_any_step_of_the_end_fails(tmp_path: Path, error: int) -> None:
    """Whatever step fails, the record says that the run goes on, or how it ended: nothing between."""

    def written(disk: Disk, name: str) -> tuple[str, AgentRunRecord]:
        row = str(tmp_path / name)
        os.mkdir(row)
        one = made(row, RUNS[0])
        one._disk = disk
        ended = SAID.replace(ended=5.0, exit=0)
        one.write_record(ended)
        return row, ended

    count = len(record_steps(lambda disk: written(disk, "counted")))
    for step in range(1, count + 1):
        row = str(tmp_path / f"ws-{step}")
        try:
            written(FailingDisk(step, error), f"ws-{step}")
        except OSError:
            found = run_folder.read_run_record(Disk(), row, RUNS[0])
            assert found is not None
            assert found.ended in {None, 5.0}
        assert not os.path.exists(f"{run_folder.run_folder_path(row, RUNS[0])}/run.json.draft") or step == count


# -- the recording ---------------------------------------------------------------------------------------------------


def test_recording_reads_back_with_its_times_and_sizes(row: str) -> None:
    clock = JumpingClock()
    one = made(row, RUNS[0]).create_recorder(clock, 80, 24)
    one.record_output("pr\x1b[2mompt ❯ ".encode(), later=True)
    assert not Path(run_folder.run_folder_path(row, RUNS[0]), "run.cast").exists()
    clock.advance(1.25)
    one.record_output("é".encode()[:1])
    one.record_output("é".encode()[1:] + b"\xff")
    one.record_resize(120, 40)
    one.close()
    path = Path(run_folder.run_folder_path(row, RUNS[0]), "run.cast")
    assert json.loads(path.read_text().splitlines()[0])["width"] == 80
    assert events(path) == [
        [0.0, "o", "pr\x1b[2mompt ❯ "],
        [1.25, "o", "é\ufffd"],
        [1.25, "r", "120x40"],
    ]
    assert path.read_bytes().isascii()


@pytest.mark.slow
def test_days_of_recording_keep_the_newest_output_within_the_bound(row: str) -> None:
    one = made(row, RUNS[0]).create_recorder(JumpingClock(), 80, 24)
    folder = Path(run_folder.run_folder_path(row, RUNS[0]))
    most = 0
    for number in range(600):
        one.record_output(b"%06d" % number + b"\xff" * 65530)
        most = max(most, sum(path.stat().st_size for path in folder.glob("*.cast")))
    assert run_folder.RUN_LIMIT_BYTES // 3 < most <= run_folder.RUN_LIMIT_BYTES
    before = events(folder / "run.before.cast")
    now = events(folder / "run.cast")
    numbers = [int(str(event[2])[:6]) for event in (*before, *now)]
    assert numbers == list(range(numbers[0], 600))


def test_recording_says_what_is_missing_after_the_disk_was_full(row: str) -> None:
    clock = JumpingClock()

    class Full(Disk):
        full = False

        def write(self, descriptor: int, data: bytes) -> None:
            if self.full:
                super().write(descriptor, data[: len(data) // 2])
                raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))
            super().write(descriptor, data)

    disk = Full()
    one = made(row, RUNS[0], disk).create_recorder(clock, 80, 24)
    one.record_output(b"before")
    disk.full = True
    one.record_output(b"lost")
    disk.full = False
    one.record_output(b"too soon")
    assert one.lost == 12
    clock.advance(run_folder.PAUSE_SECS)
    one.record_output(b"after")
    assert one.lost == 0
    said = [event[1:] for event in events(Path(run_folder.run_folder_path(row, RUNS[0]), "run.cast"))]
    assert said == [["o", "before"], ["m", "12 characters could not be recorded here"], ["o", "after"]]


def test_recording_begins_with_a_header_even_if_its_file_is_created_late(row: str) -> None:
    clock = JumpingClock()
    one = made(row, RUNS[0]).create_recorder(clock, 80, 24)
    folder = Path(run_folder.run_folder_path(row, RUNS[0]))
    (folder / "run.cast").mkdir()
    one.record_output(b"lost")
    (folder / "run.cast").rmdir()
    clock.advance(run_folder.PAUSE_SECS)
    one.record_output(b"kept")
    assert [event[1] for event in events(folder / "run.cast")] == ["m", "o"]


@pytest.mark.guard
@pytest.mark.parametrize("text", ["", "[", "recording = false"])
def test_recording_is_off_if_the_setting_is_not_understood(text):
    path = Path(config.load_config(os.environ, Disk()).path)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    assert run_folder.is_recording_enabled(Disk()) == (not text)


# -- older runs --------------------------------------------------------------------------------------------------------


def kept(row: str) -> list[str]:
    """Return the runs that are there."""
    return sorted(os.listdir(f"{row}/voyages"))


def closed(one: RunFolderWriter) -> RunFolderWriter:
    """Let a run's lock go, as the end of its process does."""
    os.close(one._lock)
    return one


def test_prune_keeps_the_newest_five_runs(row: str) -> None:
    for run in RUNS[:7]:
        closed(made(row, run)).create_recorder(JumpingClock(), 80, 24).record_output(b"x")
    last_session.write(Disk(), row, RUNS[0], Session("claude", "s"))
    made(row, RUNS[7]).prune_old_runs()
    assert kept(row) == RUNS[3:8]


def test_prune_keeps_the_current_run_whatever_the_order_of_the_names(row: str) -> None:
    for run in RUNS[1:8]:
        closed(made(row, run))
    made(row, RUNS[0]).prune_old_runs()
    assert kept(row) == [RUNS[0], *RUNS[4:8]]


def test_prune_leaves_a_folder_that_is_not_ours_alone(row: str, tmp_path: Path) -> None:
    for run in RUNS[:7]:
        closed(made(row, run))
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    (elsewhere / "run.json").write_text("precious")
    Path(run_folder.run_folder_path(row, RUNS[0]), "notes.txt").write_text("a person's")
    os.unlink(f"{run_folder.run_folder_path(row, RUNS[1])}/run.json")
    os.symlink(elsewhere / "run.json", f"{run_folder.run_folder_path(row, RUNS[1])}/run.json")
    lock = os.open(f"{run_folder.run_folder_path(row, RUNS[2])}/writer.lock", os.O_RDWR)
    fcntl.flock(lock, fcntl.LOCK_EX)
    os.symlink(elsewhere, run_folder.run_folder_path(row, "0180aaaa-0000-7000-8000-000000000000"))
    Path(row, "voyages", "notes").mkdir()
    made(row, RUNS[7]).prune_old_runs()
    os.close(lock)
    assert kept(row) == ["0180aaaa-0000-7000-8000-000000000000", *RUNS[:8], "notes"]
    assert (elsewhere / "run.json").read_text() == "precious"
    assert sorted(os.listdir(run_folder.run_folder_path(row, RUNS[0]))) == ["notes.txt", "run.json", "writer.lock"]


class FlushRecordingDisk(Disk):
    def __init__(self):
        self.flushed = []

    def flush_folder(self, path):
        self.flushed.append(os.path.basename(path))


@pytest.mark.guard
def test_saving_or_removing_rows_and_runs_flushes_their_folder(tmp_path):
    disk = FlushRecordingDisk()
    write_run(tmp_path / "row", disk=disk).save_screen(TerminalEmulator(2, 1).snapshot(0))
    rows = store.TerminalRecordStore(CommHome("/nowhere", disk), {"HOME": str(tmp_path)}, "box")
    rows.save(ROW)
    rows.remove(ROW)
    assert disk.flushed == ["voyages", RUN, "row", RUN, "workspaces-box", "workspaces-box"]


@pytest.mark.guard
def test_unreadable_current_run_is_not_treated_as_missing(tmp_path):
    (tmp_path / "drawer.voyage").mkdir()
    with pytest.raises(UnreadableError):
        run_folder.read_current_run_id(Disk(), str(tmp_path))


@pytest.mark.guard
@pytest.mark.parametrize(
    ("ended", "statuses", "error", "is_signalled"),
    [(2.0, [], "", False), (None, [], "does not end", True), (None, [None], "cannot be told", False)],
)
def test_record_of_an_orphan_is_unchanged_if_it_has_already_ended_or_lives_on(
    tmp_path, monkeypatch, ended, statuses, error, is_signalled
):
    signals = []
    statuses = iter(statuses)
    monkeypatch.setattr(os, "killpg", lambda *args: signals.append(args))
    procs = SimpleNamespace(boot_id=lambda: "b", read_process_start_time=lambda _: "1")
    procs.read_process_status = lambda _: next(statuses, "running")
    write_run(tmp_path, agent=NO_PID, agent_start="1", boot="b", ended=ended)
    result = orphans.stop_orphan_and_record_exit(Disk(), JumpingClock(), procs, str(tmp_path), "stopped")
    assert (error in result, bool(result), bool(signals)) == (True, bool(error), is_signalled)
    assert run_folder.read_run_record(Disk(), str(tmp_path), RUN).ended == ended
    if ended:
        assert (orphans.stop_orphaned_agent(Disk(), JumpingClock(), procs, str(tmp_path)), signals) == ("", [])
