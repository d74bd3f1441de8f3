"""When a home is migrated, and what its steps make of each old form."""

import json
import os
import shutil
from pathlib import Path

import pytest

from sot_tui.base import machine_name, paths
from sot_tui.base.text import short_hash
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome
from sot_tui.engine.terminals.row import Row
from sot_tui.engine.terminals.store import TerminalRecordStore
from sot_tui.fleet import queue_file
from sot_tui.git import changes, side_folders
from sot_tui.git.confinement import marks
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.runner import read_git
from sot_tui.migrations.home import start
from sot_tui.migrations.home.steps import STEPS
from tests.support.e2e.cli_sandbox import CliSandbox

WAITING = {"id": "p", "text": "go", "when": {"kind": "at", "at": 1.0}}
OLD_QUEUES = {"queues": {"row:a": {"prompts": [WAITING], "hold": "user", "actual": {"prompts": [WAITING]}}}}
CONVERSATION = "11111111-1111-1111-1111-111111111111"


@pytest.fixture
def home(comm_home):
    return CommHome(str(comm_home))


@pytest.fixture
def box(comm_home):
    return CliSandbox(comm_home.parent)


def store(name, fields, environ=os.environ):
    path = Path(paths.tui_state_folder(environ), name)
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps(fields))
    return path


def load(name, environ=os.environ):
    return json.loads(Path(paths.tui_state_folder(environ), name).read_text())


def migrate(home):
    """Run the steps twice, as after the loss of machine.json. The second run must change nothing."""
    start.migrate_for_engine(home, os.environ)
    backups = Path(paths.daemon_state_folder(os.environ), "backups")
    shutil.rmtree(backups)
    os.unlink(machine_name.machine_name_file_path(os.environ))
    start.migrate_for_engine(home, os.environ)
    assert not backups.exists()


def test_format_is_that_of_the_last_step():
    assert max(STEPS) == start.FORMAT


def test_fresh_home_gets_the_number_and_no_backup(home):
    start.migrate_for_engine(home, os.environ)
    assert load("machine.json") == {"format": start.FORMAT}
    assert not Path(paths.daemon_state_folder(os.environ), "backups").exists()


@pytest.mark.guard
def test_only_a_users_command_migrates_and_only_while_no_engine_runs(home, box):
    store("machine.json", {"id": "1", "name": "first", "format": 1}, box.env)
    store("prompts.json", OLD_QUEUES, box.env)
    box.env["CLAUDECODE"] = "1"
    box.run("list")
    del box.env["CLAUDECODE"]
    box.run("hook", "prompt")
    lock = daemon_lock.try_acquire_daemon_lock(home, box.env)
    Path(paths.daemon_lock_path(box.env)).write_text(f"{os.getpid()}\n{home.path}\ndashboard\n0.8.0\n1\n")
    box.run("list")
    code, _, error = box.run("merge", "--accepted")
    daemon_lock.release_daemon_lock(home, lock)
    assert code == 1
    assert b"nothing is merged while an older sot-tui runs" in error
    assert load("prompts.json", box.env) == OLD_QUEUES

    box.run("list")
    assert load("prompts.json", box.env) != OLD_QUEUES
    assert load("machine.json", box.env) == {"id": "1", "name": "first", "format": start.FORMAT}


@pytest.mark.guard
def test_command_refuses_a_newer_home_but_messages_still_work(box):
    store("machine.json", {"format": start.FORMAT + 1}, box.env)
    code, _, error = box.run("away", "on")
    assert code == 1
    assert b"a newer sot-tui wrote it" in error
    assert os.listdir(paths.tui_state_folder(box.env)) == ["machine.json"]
    assert b"newer" not in box.run("poll")[2]


def test_queue_loses_its_pretended_pause_and_an_attempt_keeps_its_time(home):
    typed = {"prompts": [{"id": "q", "text": "go", "attempt": "keys:12.5"}]}
    store("prompts.json", {"queues": OLD_QUEUES["queues"] | {"row:b": typed}, "delivered": []})
    migrate(home)
    queues = queue_file.QUEUE_FILE.read(home.disk, os.environ).queues
    assert not queues["row:a"].hold
    assert queues["row:a"].prompts[0].when.kind == "at"
    assert (queues["row:b"].prompts[0].attempt, queues["row:b"].prompts[0].attempted_at) == ("keys", 12.5)


@pytest.mark.guard
def test_acceptance_of_an_unread_resolution_is_outdated(home):
    work = {"repository": "r", "checkout": "c", "branch": "b", "tree": "t"}
    read = {"accepted": "v", "version": "v", "work": work, "has_unread_resolution": False}
    store("decisions.json", {"decisions": {"read": read, "unread": read | {"has_unread_resolution": True}}})
    migrate(home)
    decisions = DECISION_FILE.load(home.disk, os.environ)
    assert not decisions["read"].is_acceptance_outdated
    assert decisions["unread"].is_acceptance_outdated
    assert decisions["unread"].work.tree is None


@pytest.mark.guard
def test_marked_acceptance_becomes_a_decision_only_for_the_same_files(home, tmp_path):
    folder = str(tmp_path)
    read_git(folder, "init", "-q")
    read_git(folder, "-c", "user.name=Ann", "-c", "user.email=a@example.com", "commit", "--allow-empty", "-m", "one")
    accepted = short_hash(repr((read_git(folder, "rev-parse", "HEAD"), ())))
    for name in "ab":
        TerminalRecordStore(home, os.environ, "box").save(Row(name, name, name, folder, 1))
    store("tasks.json", {"tasks": [], "finished": [{"row": "a", "task": {"id": "task:tax"}}]})
    store("marks.json", {"marks": {"row:a": {"accepted": f"{accepted}+", "name": "Tax"}, "row:b": {"accepted": "x"}}})
    migrate(home)
    versions = {key: decision.accepted_version for key, decision in DECISION_FILE.load(home.disk, os.environ).items()}
    assert versions == {"task:tax": changes.read_git_snapshot(folder).require_version()}
    assert load("marks.json")["marks"]["row:a"] == {"name": "Tax"}


def test_tasks_get_their_ids_and_may_lack_what_they_merely_inherited(home):
    environment = {"names": ["TZ", "MINE", "OPENAI_API_KEY"], "set_by_hand": ["MINE"]}
    finished = {"row": "a", "task": {"id": "task:tax", "folder": "/tax"}, "environment": environment}
    store("tasks.json", {"tasks": [{"task": {"id": "task:vat"}, "environment": environment}], "finished": [finished]})
    store("checks.json", {"checks": json.dumps({"merged": [["row:a", {"folder": "/tax"}]]})})
    migrate(home)
    assert load("tasks.json")["finished"][0]["environment"]["optional"] == ["TZ"]
    assert load("tasks.json")["tasks"][0]["environment"] == environment
    assert json.loads(load("checks.json")["checks"])["merged"][0][1]["task_id"] == "task:tax"


def test_command_that_starts_an_agent_becomes_that_agent(home):
    terminals = TerminalRecordStore(home, os.environ, "box")
    terminals.save(Row("a", "a", "a", "/", 1, agent="none", command=("/opt/claude", "--model", "opus")))
    terminals.save(Row("b", "b", "b", "/", 1, agent="none", command=("claude", "-p", "hello")))
    migrate(home)
    (agent, batch), _ = terminals.load()
    assert agent == Row("a", "a", "a", "/", 1, agent="claude", program="/opt/claude", arguments=("--model", "opus"))
    assert batch.command == ("claude", "-p", "hello")


def test_terminal_of_the_first_release_gets_the_conversation_that_it_began(home):
    logs = Path(os.environ["HOME"], ".claude/projects/api")
    logs.mkdir(parents=True)
    (logs / f"{CONVERSATION}.jsonl").write_text('{"cwd":"/src/api","content":"/sot-session-start"}')
    (logs / f"{CONVERSATION.replace('1', '2')}.jsonl").write_text('{"cwd":"/src/api","content":"by claude -p"}')
    for name, root, created in (("own", "/src/api", 1), ("other", "/src/web", 1), ("later", "/src/api", 1 << 40)):
        TerminalRecordStore(home, os.environ, "box").save(Row(name, name, name, root, created, agent="claude"))
        Path(paths.row_folder(os.environ, name), "voyages").mkdir(parents=True)
    migrate(home)
    stored = Path(paths.daemon_state_folder(os.environ)).glob("workspaces/*/conversation.claude")
    assert {path.parent.name: path.read_text() for path in stored} == {"own": f"{CONVERSATION}\n"}


@pytest.mark.guard
def test_worktree_with_caches_is_marked_as_sandboxed(home, tmp_path):
    side_folders.create(side_folders.CACHES, str(tmp_path))
    migrate(home)
    assert marks.is_marked(str(tmp_path))


def test_old_cache_of_pull_requests_goes_and_offered_secrets_may_have_been_sent(home):
    old_cache = store("pulls.json", {})
    store("pull-requests.json", {"repositories": {"/a": {"pulls": [{"number": 1}, {"number": 2, "base": "main"}]}}})
    store("servers.json", {"links": [{"has_offered_secrets": True}, {"has_offered_secrets": False}]})
    migrate(home)
    assert not old_cache.exists()
    assert load("pull-requests.json")["repositories"]["/a"]["pulls"] == [{"number": 2, "base": "main"}]
    offered, unoffered = load("servers.json")["links"]
    assert offered["declined_secrets"] == {"files": [], "has_phone": False}
    assert "declined_secrets" not in unoffered
