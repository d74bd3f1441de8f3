"""Reading the agents' states from disk without an engine. What cannot be read is reported."""

import fcntl
import json
from pathlib import Path

import pytest

from sot_tui.base import paths
from sot_tui.base.config import load_config
from sot_tui.base.json_values import encode_value
from sot_tui.client import endpoints
from sot_tui.comm import questions, registry
from sot_tui.fleet import from_registry, open_questions
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.reading import scan
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from tests.support.state_scene import scene

__all__ = ["scene"]

pytestmark = pytest.mark.guard


def read_states(scene, **entries):
    scene.write_registry(**entries)
    snapshot = registry.read_registry(scene.home)
    return scan.scan_fleet(scene.home, scene.environ, snapshot, is_brief=True)


def write_state(scene, name, *lines):
    return scene.write(f"{paths.tui_state_folder(scene.environ)}/{name}", *lines)


def test_listing_names_each_damaged_state_file(scene):
    for name in ("prompts", "tasks", "checks", "reviewers", "merges"):
        write_state(scene, f"{name}.json", "{")
    damaged = {"prompts", "planned tasks", "checks", "reviewers", "merges"}
    assert {fault.service for fault in read_states(scene).service_failures} == damaged


def test_listing_knows_of_a_merge_that_came_back_as_the_engine_does(scene):
    entry = MergeQueueEntry("m1", "h", "tax", "wt/tax", "main", state=MergeState.FAILED, has_fix_prompt=True)
    write_state(scene, "merges.json", {"merges": [json.dumps({"progress": encode_value(entry)})]})
    assert read_states(scene).merges == {"m1": entry}


def test_listing_says_that_no_daemon_runs_and_shows_no_check(scene, private_folder):
    scene.environ["XDG_STATE_HOME"] = str(private_folder)  # keeps the socket's path short
    scene.write(paths.capsule_socket_path(paths.row_folder(scene.environ, "r")))
    write_state(scene, "checks.json", {"checks": json.dumps({"records": [{"agent": "h"}]})})
    fleet = read_states(scene, h={"workspace_id": "r"})
    assert ([fault.service for fault in fleet.service_failures], fleet.checks) == (["daemon"], {})


def test_listing_says_that_the_daemon_does_not_answer(scene, monkeypatch):
    monkeypatch.setattr(endpoints, "find_running_engine", lambda *_: f"unix:{scene.folder}/missing")
    assert [fault.service for fault in read_states(scene).service_failures] == ["rows"]


def test_first_frame_leaves_a_missing_machine_name_for_the_engine_to_report(scene):
    scene.write_registry()
    scene.processes.machine.name = ""
    assert from_registry.build_startup_agent_snapshot(scene.home, scene.environ, load_config(scene.environ)) is None
    assert scan.add_external_agents_to_startup_snapshot(scene.home, scene.environ, None) is None


def read_questions(scene, listed):
    mail = InboxSummary(MailCountStatus.COUNTED, 2, total=2)
    return open_questions.complete_user_summary(scene.home, "me", mail, (), listed)


def test_only_open_questions_count_and_those_of_unlisted_senders_count_as_unseen(scene):
    scene.write_inbox("me", "[question 00000001] One?", "[question 00000002] Two?")
    scene.write(questions.reply_log_path(scene.home, "me"), "answer 00000001")
    assert [question.title for question in read_questions(scene, ()).questions] == ["Two?"]
    assert [read_questions(scene, listed).unseen_count for listed in ((), ("peer",))] == [1, 0]


def test_question_count_is_not_trusted_if_the_replies_are_unreadable(scene):
    Path(questions.reply_log_path(scene.home, "me")).mkdir(parents=True)
    assert read_questions(scene, ()).count_status is MailCountStatus.FAULT


def test_states_read_without_an_engine_include_mailed_questions(scene):
    scene.write_inbox("operator-box", "[question 00000001] One?")
    assert read_states(scene, **{"operator-box": {}}).get_mail("operator-box").questions


@pytest.mark.shorten(scan, COUNT_WAIT_SECS=0.01)
def test_inbox_that_is_being_written_is_busy_rather_than_empty(scene):
    scene.write_inbox("h", "hi")
    with scene.write(scene.home.inbox_lock_path("h")).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert scan.count_unread_mail(scene.home, "h").count_status is MailCountStatus.BUSY


def test_first_frame_leaves_a_session_in_our_terminal_to_the_engine(scene):
    scene.processes.add(499, "sot-capsule", "/state/workspaces/r")
    scene.processes.add(500, "claude", parent=499)
    scene.write(".claude/sessions/500.json", {"sessionId": "s"})
    assert scan.add_external_agents_to_startup_snapshot(scene.home, scene.environ, None) is None
