"""Recordings that are made here: scrubbed without moving a column, whole, and never over a file that is there."""

import json
import os
import sys
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.cli import dispatch
from sot_tui.cli.commands.recordings import record, screen
from sot_tui.cli.commands.recordings.record import RecordingFailed
from sot_tui.comm.home import CommHome, ensure_comm_home

FIELDS = ("dialog", "dialog_line", "state", "evidence", "prompt", "reason", "wake")


def test_scrub_replaces_a_name_split_across_events_and_keeps_every_length() -> None:
    events = [(0.0, "o", "in /srv/wol"), (0.1, "i", "x"), (0.2, "o", "fram/api, WOLFRAM"), (0.3, "m", "wolfram")]
    after = record.anonymise_recording(events, ["wolfram", "ab"])
    assert [data for _, _, data in after] == ["in /srv/dem", "x", "osam/api, demosam", "wolfram"]
    assert [len(data) for _, _, data in after] == [len(data) for _, _, data in events]


@pytest.mark.parametrize("secret", ["someone@example.org", "sk-ant-0123456789abcdef", "ghp_0123456789abcdef"])
def test_scrub_replaces_a_secret_anywhere(secret: str) -> None:
    ((_, _, after),) = record.anonymise_recording([(0.0, "o", f"key {secret} there")], [])
    assert secret not in after
    assert len(after) == len(f"key {secret} there")


def test_output_of_a_recorded_program_can_be_replayed(tmp_path: Path) -> None:
    file = tmp_path / "one.cast"
    program = [sys.executable, "-I", "-S", "-c", "print('h\\u00e9llo from acme')"]
    assert dispatch.main(["record", str(file), "--scrub", "acme", "--", *program]) == 0
    columns, lines, events = screen.read_recording(str(file))
    assert (columns, lines) == (80, 24)
    assert events[-1][1:] == ("m", "end")
    assert "".join(data for _, kind, data in events if kind == "o") == "héllo from demo\r\n"
    assert dispatch.main(["screen", str(file)]) == 0


def test_recording_taken_from_a_row_is_scrubbed(
    comm_home: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    ensure_comm_home(CommHome(str(comm_home)))
    entry = {"host": "box", "workspace_id": "ws-api-1"}
    (comm_home / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": {"api-box": entry}}))
    run = "01920000-0000-7000-8000-000000000000"
    monkeypatch.setenv("USER", "wolfram")

    row = paths.row_folder(os.environ, "ws-api-1")
    os.makedirs(f"{row}/voyages/{run}")
    with open(f"{row}/drawer.voyage", "w", encoding="utf-8") as pointer:
        pointer.write(run + "\n")
    with open(f"{row}/voyages/{run}/run.cast", "w", encoding="utf-8") as cast:
        cast.write('{"version": 2, "width": 40, "height": 10}\n[0.1, "o", "\\u001b[2J\\u001b[Hhello wolfram"]\n')
    file = tmp_path / "row.cast"
    assert dispatch.main(["record", "@api-box", str(file)]) == 0
    columns, lines, events = screen.read_recording(str(file))
    assert (columns, lines, events[0]) == (40, 10, (0.1, "o", "\x1b[2J\x1b[Hhello demosam"))
    assert dispatch.main(["record", "@api-box", str(file)]) == 1


@pytest.mark.usefixtures("comm_home")
@pytest.mark.parametrize(
    ("words", "code"),
    [([], 2), (["@h"], 2), (["x.cast"], 2), (["x.cast", "--what", "--", "true"], 2), (["@nobody", "x.cast"], 1)],
)
def test_record_writes_nothing_if_misused_or_there_is_nothing_to_record(
    words: list[str], code: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    assert dispatch.main(["record", *words]) == code
    assert not (tmp_path / "x.cast").exists()


@pytest.mark.guard
def test_no_program_runs_and_the_file_stays_if_the_recording_already_exists(tmp_path):
    file = tmp_path / "a.cast"
    file.write_text("mine")
    with pytest.raises(RecordingFailed, match="there already"):
        record.main([str(file), "--", "true"])
    with pytest.raises(RecordingFailed, match="could not be written"):
        record.write_recording(str(file), 80, 24, [])
    assert file.read_text() == "mine"


@pytest.mark.guard
@pytest.mark.parametrize(
    ("row", "run", "reason"),
    [("../api", "1", "no agent"), ("api", "", "never run"), ("api", "1", "recordings are off")],
)
def test_refusal_says_why_an_agent_has_no_recording(comm_home, monkeypatch, row, run, reason):
    comm_home.mkdir()
    (comm_home / "registry.json").write_text(
        json.dumps({"protocol_version": 1, "agents": {"api": {"workspace_id": row}}})
    )
    monkeypatch.setattr(record.run_folder, "read_current_run_id", lambda *_: run)
    monkeypatch.setattr(record.run_folder, "is_recording_enabled", lambda _: False)
    with pytest.raises(RecordingFailed, match=reason):
        record.main(["@api", f"{comm_home}/a.cast"])


@pytest.mark.guard
def test_replay_prints_no_control_character_and_refuses_a_huge_file(tmp_path, monkeypatch, capsys):
    file = str(tmp_path / "a.cast")
    record.write_recording(file, 20, 4, [(0.1, "o", "a")])
    assert Path(file).stat().st_mode & 0o077 == 0
    monkeypatch.setattr(screen, "read_screen_lines", lambda _: ["a\u202eb"])
    monkeypatch.setattr(screen.replay, "snapshot_as_json", lambda _: dict.fromkeys(FIELDS, "a\x1b[2J"))
    assert screen.main([file]) == 0
    assert not {"\x1b", "\u202e"} & set(capsys.readouterr().out)
    monkeypatch.setattr(screen, "_FILE_LIMIT", Path(file).stat().st_size - 1)
    with pytest.raises(screen.InvalidRecording, match="too large"):
        screen.main([file])
