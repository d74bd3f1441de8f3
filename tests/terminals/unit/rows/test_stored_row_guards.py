"""A row's files are never guessed at, overwritten in a newer format, or removed with somebody else's."""

import json
import os
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import config, paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.engine.rows import capsule_protocol, orphans, run_folder, store
from sot_tui.engine.rows.row import Row
from sot_tui.engine.rows.run_folder import AgentRunRecord, RunFolderWriter
from sot_tui.wake.terminal import TerminalEmulator
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard

RUN = "0190aaaa-0000-7000-8000-000000000009"
ROW = Row("ws-1", "shop", "shop", "/shop", 1)
NO_PID = 5_000_001  # above any real pid


class FlushRecordingDisk(Disk):
    def __init__(self):
        self.flushed = []

    def flush_folder(self, path):
        self.flushed.append(os.path.basename(path))


def write_run(folder, run=RUN, disk=None, **fields):
    writer = RunFolderWriter(disk or Disk(), str(folder), run, recorded=True)
    writer.open()
    writer.close()
    writer.write_record(AgentRunRecord(run, (), "/", 1.0, **fields))
    writer.mark_as_current_run()
    return writer


def test_rows_and_runs_when_saved_or_removed_then_their_folder_is_flushed(tmp_path):
    disk = FlushRecordingDisk()
    write_run(tmp_path / "row", disk=disk).save_screen(TerminalEmulator(2, 1).snapshot(0))
    rows = store.TerminalRecordStore(CommHome("/nowhere", disk), {"HOME": str(tmp_path)}, "box")
    rows.save(ROW)
    rows.remove(ROW)
    assert disk.flushed == ["voyages", RUN, "row", RUN, "workspaces-box", "workspaces-box"]


def test_row_file_when_newer_or_hidden_then_it_is_not_loaded_and_odd_addresses_are_dropped(tmp_path):
    environ = {"HOME": str(tmp_path)}
    rows, folder = (
        store.TerminalRecordStore(CommHome("/nowhere"), environ, "box"),
        Path(paths.row_config_folder(environ, "box")),
    )
    folder.parent.mkdir(parents=True)
    folder.touch()
    assert "could not be read" in rows.load()[1][0]
    folder.unlink()
    rows.save(Row("ws-1", "shop", "shop", "/shop", 1, agent_name="../a", agent_handle="../b"))
    (folder / ".shop.toml").touch()
    assert rows.load() == ([ROW], [])
    (folder / "shop.toml").write_text(store.format_terminal_record(ROW).replace("format = 1", "format = 99"))
    assert (rows.load()[0], "newer" in rows.load()[1][0]) == ([], True)


@pytest.mark.parametrize("text", ["", "[", "recording = false"])
def test_recording_when_the_setting_is_not_understood_then_it_is_off(text):
    (path := Path(config.load_config(os.environ, Disk()).path)).parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    assert run_folder.is_recording_enabled(Disk()) == (not text)


def test_current_run_when_its_file_is_unreadable_then_it_is_not_taken_for_none(tmp_path):
    (tmp_path / "drawer.voyage").mkdir()
    with pytest.raises(UnreadableError):
        run_folder.read_current_run_id(Disk(), str(tmp_path))


def test_run_when_it_is_newer_or_has_others_files_then_it_is_kept(tmp_path, monkeypatch):
    monkeypatch.setattr(run_folder, "RUNS_KEPT", 1)
    older, newer, writer = (write_run(tmp_path, f"{RUN[:-1]}{number}") for number in (1, 2, 9))
    (record := tmp_path / f"voyages/{RUN[:-1]}2/run.json").write_text('{"format": 99}')
    with pytest.raises(OSError, match="newer"):
        newer.write_record(AgentRunRecord(RUN, (), "/", 1.0))
    other_user = os.geteuid() + 1
    with monkeypatch.context() as patch:
        patch.setattr(os, "geteuid", lambda: other_user)
        writer.prune_old_runs()
    assert run_folder.read_run_record(Disk(), older.row, f"{RUN[:-1]}1")
    writer.prune_old_runs()
    assert (json.loads(record.read_text()), len(os.listdir(tmp_path / "voyages"))) == ({"format": 99}, 2)
    (notes := tmp_path / f"voyages/{RUN}/notes").touch()
    writer.remove_unused_run_folder()
    assert notes.exists()


@pytest.mark.parametrize(
    ("ended", "statuses", "error", "is_signalled"),
    [(2.0, [], "", False), (None, [], "does not end", True), (None, [None], "cannot be told", False)],
)
def test_orphan_when_it_has_ended_or_lives_on_then_its_record_is_not_changed(
    tmp_path, monkeypatch, ended, statuses, error, is_signalled
):
    signals, statuses = [], iter(statuses)
    monkeypatch.setattr(os, "killpg", lambda *args: signals.append(args))
    procs = SimpleNamespace(boot_id=lambda: "b", read_process_start_time=lambda _: "1")
    procs.read_process_status = lambda _: next(statuses, "running")
    write_run(tmp_path, agent=NO_PID, agent_start="1", boot="b", ended=ended)
    result = orphans.stop_orphan_and_record_exit(Disk(), JumpingClock(), procs, str(tmp_path), "stopped")
    assert (error in result, bool(result), bool(signals)) == (True, bool(error), is_signalled)
    assert run_folder.read_run_record(Disk(), str(tmp_path), RUN).ended == ended
    if ended:
        assert (orphans.stop_orphaned_agent(Disk(), JumpingClock(), procs, str(tmp_path)), signals) == ("", [])


@pytest.mark.parametrize(
    "changes",
    [
        {"rows": {str(number): [[0, "x"]] for number in range(501)}},
        {"rows": {"0": [[0, [1]]]}},
        {"looks": [[1, "", 0, "", 0]]},
        {"links": {"0": 1}},
    ],
)
def test_screen_when_too_large_or_mistyped_then_it_is_malformed(changes):
    message = {"looks": [["", "", 0, "", 0]], "rows": {"0": [[0, "x"]]}}
    assert capsule_protocol.decode_rows(message, 1)
    with pytest.raises(capsule_protocol.MalformedCapsuleMessage):
        capsule_protocol.decode_rows(message | changes, 1)
