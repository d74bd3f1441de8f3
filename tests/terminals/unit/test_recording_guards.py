"""`record` and `screen` overwrite nothing, read only what they should, and print no control character."""

import json
from pathlib import Path

import pytest

from sot_tui.engine import record_verb, screen_verb
from sot_tui.engine.record_verb import RecordingFailed

pytestmark = pytest.mark.guard

FIELDS = ("dialog", "dialog_line", "state", "evidence", "prompt", "reason", "wake")


def test_recording_when_its_file_exists_then_no_program_runs_and_the_file_stays(tmp_path):
    (file := tmp_path / "a.cast").write_text("mine")
    with pytest.raises(RecordingFailed, match="there already"):
        record_verb.main([str(file), "--", "true"])
    with pytest.raises(RecordingFailed, match="could not be written"):
        record_verb.write_recording(str(file), 80, 24, [])
    assert file.read_text() == "mine"


@pytest.mark.parametrize(
    ("row", "run", "reason"),
    [("../api", "1", "no agent"), ("api", "", "never run"), ("api", "1", "recordings are off")],
)
def test_recording_when_the_agent_has_none_then_the_refusal_says_why(comm_home, monkeypatch, row, run, reason):
    comm_home.mkdir()
    (comm_home / "registry.json").write_text(
        json.dumps({"protocol_version": 1, "agents": {"api": {"workspace_id": row}}})
    )
    monkeypatch.setattr(record_verb.run_folder, "read_current_run_id", lambda *_: run)
    monkeypatch.setattr(record_verb.run_folder, "is_recording_enabled", lambda _: False)
    with pytest.raises(RecordingFailed, match=reason):
        record_verb.main(["@api", f"{comm_home}/a.cast"])


def test_replay_prints_no_control_character_and_refuses_a_huge_file(tmp_path, monkeypatch, capsys):
    file = str(tmp_path / "a.cast")
    record_verb.write_recording(file, 20, 4, [(0.1, "o", "a")])
    assert Path(file).stat().st_mode & 0o077 == 0
    monkeypatch.setattr(screen_verb, "read_screen_lines", lambda _: ["a\u202eb"])
    monkeypatch.setattr(screen_verb.replay, "snapshot_as_json", lambda _: dict.fromkeys(FIELDS, "a\x1b[2J"))
    assert screen_verb.main([file]) == 0
    assert not {"\x1b", "\u202e"} & set(capsys.readouterr().out)
    monkeypatch.setattr(screen_verb, "_FILE_LIMIT", Path(file).stat().st_size - 1)
    with pytest.raises(screen_verb.InvalidRecording, match="too large"):
        screen_verb.main([file])
