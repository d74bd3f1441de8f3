"""A Claude Code session's transcript is found even if it is not stored under the session's working folder."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.agents import conversations
from sot_tui.agents.sessions.discovery import SessionScanner
from sot_tui.comm.home import CommHome


def write_session(cwd="/src/shop", status="idle", since=1):
    path = Path.home() / f".claude/sessions/{os.getpid()}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"sessionId": "cart", "cwd": cwd, "status": status, "statusUpdatedAt": since * 1000}))


def transcript_path(project):
    path = Path.home().resolve() / f".claude/projects/{project}/cart.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    return path


def write_transcript(project, answer="The cart works."):
    prompt = {"type": "user", "message": {"content": "Fix the cart"}}
    reply = {"type": "assistant", "message": {"content": [{"type": "text", "text": answer}], "stop_reason": "end_turn"}}
    path = transcript_path(project)
    path.write_text("".join(json.dumps({**record, "timestamp": 1000}) + "\n" for record in (prompt, reply)))
    return path


@pytest.fixture
def scan_session(comm_home):
    """Return a function that scans again and returns the only session."""
    scanner = SessionScanner(CommHome(str(comm_home)), os.environ)

    def scan():
        (session,) = scanner.scan_sessions()
        return session

    write_session()
    return scan


@pytest.fixture
def searches(monkeypatch):
    """Return a list that grows with each search of all projects."""
    calls = []
    find = conversations.find_transcript_files
    monkeypatch.setattr(conversations, "find_transcript_files", lambda *args: calls.append(args) or find(*args))
    return calls


def test_session_resumed_in_another_folder_has_its_transcript_title_and_answer(scan_session, searches):
    path = write_transcript("-src-removed-worktree")
    for since in range(1, 4):
        write_session(since=10**since)
        session = scan_session()
        assert (session.transcript, session.title, session.answer) == (str(path), "Fix the cart", "The cart works.")
    assert len(searches) == 1


def test_transcript_is_followed_if_moved_before_or_after_the_session_changes_folder(scan_session):
    path = write_transcript("-src-shop")
    assert scan_session().transcript == str(path)
    for project in ("-src-first", "-src-second"):
        path = path.rename(transcript_path(project))
        assert scan_session().transcript == str(path)
    write_session(cwd="/src/third")
    assert scan_session().transcript == str(path)
    path = path.rename(transcript_path("-src-third"))
    assert scan_session().transcript == str(path)


def test_projects_are_searched_for_a_missing_transcript_once_per_status_change(scan_session, searches):
    assert [scan_session().transcript for _ in range(5)] == [""] * 5
    assert len(searches) == 1
    path = write_transcript("-src-other")
    write_session(status="busy", since=20)
    assert scan_session().transcript == str(path)


def test_transcript_in_the_working_folder_wins_and_otherwise_the_newest(scan_session):
    for project, written in (("-a", 1), ("-b", 3), ("-c", 2)):
        os.utime(write_transcript(project, answer=project[1]), (written, written))
    transcript_path("-d").symlink_to("missing")
    assert scan_session().answer == "b"
    os.utime(write_transcript("-src-shop", answer="here"), (1, 1))
    assert scan_session().answer == "here"
