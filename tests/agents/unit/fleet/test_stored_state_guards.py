"""State on disk that cannot be read is reported, and is neither taken for empty nor overwritten."""

import fcntl
import json
import shlex
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.config import load_config
from sot_tui.base.json_file import DamagedFileError
from sot_tui.comm import questions, registry
from sot_tui.fleet import former_names, from_registry, open_questions, queue_file, scan, snoozes, unopened_mail
from sot_tui.fleet.planned.conditions import AT, StartCondition
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.fleet.values import AgentStateWhenSnoozed, InboxSummary, MailCountStatus
from sot_tui.wire import endpoints
from tests.support.state_scene import StateScene

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


def read_states(scene, **entries):
    scene.write_registry(**entries)
    snapshot = registry.read_registry(scene.home)
    return scan.read_agent_states(scene.home, scene.environ, load_config(scene.environ), snapshot)


def write_state(scene, name, *lines):
    return scene.write(f"{paths.tui_state_folder(scene.environ)}/{name}", *lines)


def test_listing_when_state_files_are_damaged_then_each_is_named(scene):
    for name in ("prompts", "tasks", "checks", "reviewers"):
        write_state(scene, f"{name}.json", "{")
    assert {fault.duty for fault in read_states(scene).faults} == {"prompts", "planned tasks", "checks", "reviewers"}


def test_listing_when_no_daemon_runs_then_it_says_so_and_shows_no_check(scene, private_folder):
    scene.environ["XDG_STATE_HOME"] = str(private_folder)  # keeps the socket's path short
    scene.write(paths.capsule_socket_path(paths.row_folder(scene.environ, "r")))
    write_state(scene, "checks.json", {"checks": json.dumps({"records": [{"agent": "h"}]})})
    fleet = read_states(scene, h={"workspace_id": "r"})
    assert ([fault.duty for fault in fleet.faults], fleet.checks) == (["daemon"], {})


def test_listing_when_the_daemon_does_not_answer_then_it_says_so(scene, monkeypatch):
    monkeypatch.setattr(endpoints, "find_running_engine", lambda *_: f"unix:{scene.folder}/missing")
    assert [fault.duty for fault in read_states(scene).faults] == ["rows"]


def test_first_frame_when_the_machine_has_no_name_then_the_error_is_left_to_the_engine(scene):
    scene.write_registry()
    scene.processes.machine.name = ""
    assert from_registry.build_startup_agent_snapshot(scene.home, scene.environ, load_config(scene.environ)) is None
    assert scan.add_external_agents_to_startup_snapshot(scene.home, scene.environ, None) is None


def test_marks_when_damaged_then_they_are_reported_and_kept(scene):
    path, file = write_state(scene, "marks.json", "{"), UserPreferencesFile(scene.home, scene.environ)
    assert file.read().error
    assert file.update_preferences("h", {"name": "Mine"})
    assert path.read_text() == "{\n"


def test_marks_when_they_cannot_be_saved_then_that_is_said(scene):
    scene.write(paths.tui_state_folder(scene.environ))
    assert "could not be written" in UserPreferencesFile(scene.home, scene.environ).update_preferences("h", {})


def read_questions(scene, listed):
    mail = InboxSummary(MailCountStatus.COUNTED, 2, total=2)
    return open_questions.with_unanswered_mail_questions(scene.home, "me", mail, (), listed)


def test_questions_when_answered_or_from_an_unlisted_sender_then_only_open_ones_count(scene):
    scene.write_inbox("me", "[question 00000001] One?", "[question 00000002] Two?")
    scene.write(questions.reply_log_path(scene.home, "me"), "answer 00000001")
    assert [question.title for question in read_questions(scene, ()).questions] == ["Two?"]
    assert [read_questions(scene, listed).unseen_count for listed in ((), ("peer",))] == [1, 0]


def test_questions_when_the_replies_are_unreadable_then_the_count_is_not_trusted(scene):
    Path(questions.reply_log_path(scene.home, "me")).mkdir(parents=True)
    assert read_questions(scene, ()).trust is MailCountStatus.FAULT


def test_unopened_mail_when_a_line_is_for_somebody_else_then_it_is_not_recorded(scene):
    lines = [json.dumps({"from": "peer", "to": to, "msg": "hi"}).encode() for to in ("other", "me")]
    state = paths.tui_state_folder(scene.environ)
    unopened_mail.record_messages_as_unopened(scene.home, state, "me", SimpleNamespace(lines=lines, start=0))
    assert [message.line for message in unopened_mail.read_unopened_messages(scene.home, state)["me"]] == [2]


def test_recovery_commands_when_names_have_shell_signs_then_they_are_quoted(scene):
    home, old_home = scene.home._replace(path=f"{scene.folder}/a;b"), f"{scene.folder}/old home"
    scene.write(f"{paths.row_config_folder(scene.environ, 'a;b')}/r.toml", 'workspace_id = "r"')
    scene.write(f"{paths.row_folder(scene.environ, 'r')}/file")
    scene.write(f"{paths.row_config_folder(scene.environ, 'box')}/s.toml", f'project_root = "{old_home}/shop"')
    scene.write("shop/file")
    scene.write(paths.snoozed_agents_file_path(scene.environ), {f"{scene.folder}/gone": {}})
    rename, move, link = (
        command for _, command in former_names.find_data_under_old_host_or_path(home, scene.environ, "box")
    )
    assert rename == "export SOT_SELF_HOST='a;b'"
    assert shlex.split(move) == ["sotd", "moved", old_home]
    assert link.startswith(f"ln -sfn '{home.path}' ")


def test_snoozes_and_unopened_mail_when_saved_then_another_comm_homes_are_kept(scene):
    state, other = paths.tui_state_folder(scene.environ), scene.home._replace(path=f"{scene.folder}/other")
    for home in (other, scene.home):
        snoozes.write_snoozes(home, scene.environ, {"h": AgentStateWhenSnoozed()})
        unopened_mail.write_unopened_messages(home, state, {"me": [unopened_mail.UnopenedMessage(1, "m", "")]})
    assert snoozes.read_snoozes(other, scene.environ).by_handle
    assert unopened_mail.read_unopened_messages(other, state)


def test_queue_when_it_lacks_its_prompts_then_it_is_damaged_and_not_empty(scene):
    write_state(scene, "prompts.json", {"queues": {"row:r": {}}, "delivered": []})
    with pytest.raises(DamagedFileError):
        queue_file.read_queue_file(scene.home, scene.environ)


def test_marks_when_updated_then_they_are_saved(scene):
    UserPreferencesFile(scene.home, scene.environ).update_preferences("h", {"note": "Mine"})
    assert UserPreferencesFile(scene.home, scene.environ).read().get_agent_annotations("h").note == "Mine"


def test_states_when_read_without_an_engine_then_mailed_questions_count(scene):
    scene.write_inbox("operator-box", "[question 00000001] One?")
    assert read_states(scene, **{"operator-box": {}}).get_mail("operator-box").questions


def test_queue_when_a_prompt_waits_then_an_older_release_finds_it_paused(scene):
    prompt = queue_file.StoredPrompt("p", "go", skips_pause=True, when=StartCondition(AT, 1.0))
    stored = queue_file.QueueFileContents({"row:r": queue_file.StoredPromptQueue((prompt,))})
    queue_file.write_queue_file(scene.home, scene.environ, stored)
    older = json.loads(Path(queue_file.queue_file_path(scene.environ)).read_text())["queues"]["row:r"]
    assert older.get("hold") == queue_file.BY_USER
    assert not older["prompts"][0].get("skips_pause")
    assert queue_file.read_queue_file(scene.home, scene.environ) == stored


def test_unopened_mail_when_the_comm_home_has_moved_then_its_own_follows_and_no_others(scene):
    (old := scene.folder / "old").symlink_to(scene.home.path)
    other = {f"{scene.folder}/other": {"me": [9]}}
    path = write_state(scene, unopened_mail.FILE, {str(old): {"me": [1]}, scene.home.path: {"me": [2]}, **other})
    former_names.migrate_snoozes_and_unopened_mail(scene.home, scene.environ)
    assert json.loads(path.read_text()).items() >= {scene.home.path: {"me": [1, 2]}, **other}.items()


@pytest.mark.shorten(scan, COUNT_WAIT_SECS=0.01)
def test_inbox_when_it_is_being_written_then_it_is_busy_and_not_empty(scene):
    scene.write_inbox("h", "hi")
    with scene.write(scene.home.inbox_lock_path("h")).open() as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert scan.count_unread_mail(scene.home, "h").trust is MailCountStatus.BUSY


def test_first_frame_when_a_session_runs_in_our_terminal_then_it_is_left_to_the_engine(scene):
    scene.processes.add(499, "sot-capsule", "/state/workspaces/r")
    scene.processes.add(500, "claude", parent=499)
    scene.write(".claude/sessions/500.json", {"sessionId": "s"})
    assert scan.add_external_agents_to_startup_snapshot(scene.home, scene.environ, None) is None
