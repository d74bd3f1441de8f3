"""A spawn reports what became of it and starts nothing twice, and mail is neither skipped nor answered unrecorded."""

import json
import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sessions.session import Session
from sot_tui.base import paths, runner
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.comm import frames, inbox, questions, registry, unread_cache
from sot_tui.comm.poll_pages import PollOutputPage
from sot_tui.session import (
    announced_mail,
    first_task,
    paged_poll,
    replying,
    rows,
    self_files,
    spawning,
    start_defaults,
    tmux_jump,
    user_check,
)
from sot_tui.session.handle_owners import AddressOwnerLookup
from sot_tui.wire import client as wire
from tests.support.fake_session import NOW
from tests.support.fake_system import JumpingClock
from tests.support.joined_session import JoinedSession
from tests.support.mailbox import TS

pytestmark = pytest.mark.guard

QUESTION = questions.AgentToAgentQuestion("0123abcd", "peer", "h", "Which port?", ())
ANSWER = questions.QuestionReply(questions.ANSWER, "8080")
LINKED_HOSTS = 'hub = "hub"\n[host.hub]\ndaemon = true\n[host.box-a]\nfrontend = true\n'


@pytest.fixture
def session(private_folder):
    session = JoinedSession(private_folder)
    session.enable_inbox_locks()
    session.home = session.home._replace(clock=JumpingClock(NOW))
    return session


class Daemon:
    """Answers requests from a table, in place of the socket."""

    def __init__(self, home):
        self.row = {"workspace_id": "new", "phase": "ready", "project_root": "/"}
        self.replies = {
            "version.query": {"daemon": {"host": "box-a"}},
            "workspace.list": {"workspaces": [self.row]},
            "workspace.create": {"workspace_id": "new"},
        }
        self.requests = []
        self.settings = rows.DaemonRequestSettings(home, f"unix:{home.path}/sock", wire.ClientIdentity("", "", ""), 1)

    def send_request(self, _clock, _endpoint, _caller, op, payload, _timeout):
        self.requests.append((op, payload))
        assert len(self.requests) < 20, "the client does not give up"
        return wire.DaemonResponse(self.replies.get(op, {}))


@pytest.fixture
def daemon(session, monkeypatch):
    daemon = Daemon(session.home)
    monkeypatch.setattr(wire, "send_request", daemon.send_request)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "")
    session.environ |= {"SOT_SPAWN_ENDPOINT": daemon.settings.endpoint, spawning.START_TIMEOUT_VARIABLE: "2"}
    return daemon


def spawn(session, **fields):
    request = spawning.SpawnRequest(str(session.cwd), name="new", **fields)
    return spawning.spawn_agent(session.home, session.environ, session.who_am_i(), request)


@pytest.mark.parametrize(
    ("row", "reason"),
    [
        ({"workspace_id": "other"}, "does not list it any more"),
        ({"phase": "ended_no_respawn"}, "will not become ready"),
        ({"phase": "starting"}, "not ready within 2s"),
    ],
)
def test_spawn_when_the_terminal_never_gets_ready_then_it_says_why_and_that_it_exists(session, daemon, row, reason):
    daemon.row.update(row)
    outcome = spawn(session)
    assert isinstance(outcome, spawning.TerminalCommandFailure)
    assert reason in outcome.message
    assert "was made" in outcome.message


def test_spawn_when_the_reply_is_unclear_then_the_request_is_not_repeated(session, daemon):
    daemon.replies["workspace.create"] = {}
    assert "is not known" in spawn(session).message
    assert [op for op, _ in daemon.requests].count("workspace.create") == 1


def test_task_when_the_reply_is_unclear_then_it_is_handed_back_and_retries_share_an_id(session, daemon):
    outcome = spawn(session, task="fix it")
    assert outcome.undelivered_task == "fix it"
    assert "may be queued all the same" in outcome.message
    daemon.replies["tui.do"] = {"outcome": {"good": True}}
    first_task.queue_task_as_prompt(daemon.settings, "new", "fix it")
    assert len({payload["fields"]["id"] for op, payload in daemon.requests if op == "tui.do"}) == 1


def test_spawn_when_no_address_is_free_then_it_is_refused(session):
    owners = AddressOwnerLookup(session.home, session.environ, session.who_am_i().project)
    assert "nothing was spawned" in spawning.explain_unavailable_handle(
        registry.read_registry(session.home), owners, ""
    )


@pytest.mark.parametrize("case", ["shared", "other comm home", "linked"])
def test_remote_agent_when_it_uses_another_registry_then_it_is_not_listed_in_this_one(session, daemon, case):
    comm_home = "/other" if case == "other comm home" else session.home.path
    daemon.replies["tui.project"] = {"root": str(session.cwd), "repo": "alpha", "comm_home": comm_home}
    session.environ["SOT_HOSTS"] = str(hosts := session.folder / "hosts.toml")
    if case == "linked":
        hosts.write_text(LINKED_HOSTS)
    assert isinstance(spawn(session, endpoint="ssh:hub"), spawning.TerminalCommandSuccess)
    assert ("new" in session.agents()) == (case == "shared")


@pytest.mark.usefixtures("daemon")
def test_spawn_when_another_project_left_mail_at_the_address_then_it_warns_and_becomes_the_owner(session):
    self_files.record_owning_project(session.home, os.environ, "new", "/other")
    Path(session.home.inbox_path("new")).write_text("{}\n")
    assert "was held by /other" in " ".join(spawn(session).notes)
    assert self_files.read_owning_project(session.home, os.environ, "new") == str(session.cwd)


def test_start_defaults_when_a_shell_starts_or_arguments_are_damaged_then_neither_is_remembered(session):
    place = (session.home, session.environ, str(session.cwd))
    path = Path(paths.tui_state_folder(session.environ), "start-defaults.json")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"projects": {place[2]: {"agent": "codex", "arguments": {"codex": [1], "pi": ["-v"]}}}}))
    start_defaults.save_start_defaults(*place, catalog.SHELL.key, [])
    assert start_defaults.read_start_defaults(*place)[:2] == ("codex", {"pi": ("-v",)})


@pytest.mark.parametrize("later_offset", [0, 999], ids=["finished", "past the end"])
def test_long_message_when_its_saved_offset_no_longer_applies_then_it_is_shown_whole(session, later_offset):
    mail = (session.home, session.environ, "h", 0, [b"first second\n"])
    paged_poll.save_read_position(*mail, PollOutputPage(b"", 0, 6))
    assert b"first" not in paged_poll.build_next_poll_page(*mail, 1000).text
    paged_poll.save_read_position(*mail, PollOutputPage(b"", 0, later_offset))
    assert paged_poll.build_next_poll_page(*mail, 1000).text == b"first second\n"


@pytest.mark.parametrize(
    ("to", "size", "counts"),
    [("h", questions.MAX_TEXT_CHARS, True), ("h", questions.MAX_TEXT_CHARS + 1, False), ("other", 1, False)],
)
def test_question_when_it_is_too_long_or_for_someone_else_then_it_does_not_count(to, size, counts):
    line = frames.encode_frame("peer", to, "", QUESTION._replace(text="x" * size).body, TS)
    assert bool(questions.parse_question(line, "h")) == counts


def test_answer_when_the_reply_log_is_unusable_then_nothing_is_sent(session):
    os.makedirs(questions.reply_log_path(session.home, "h"))
    with pytest.raises(UnreadableError):
        questions.read_replied_question_ids(session.home, "h")
    with pytest.raises(RefusedError, match="could not be written"):
        replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, ANSWER)
    assert not os.path.exists(session.home.inbox_path("peer"))


def test_answer_when_it_is_sent_then_its_record_is_flushed(session, monkeypatch):
    flushed = []
    monkeypatch.setattr(session.home.disk, "flush", lambda descriptor: flushed.append(os.fstat(descriptor).st_ino))
    replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, ANSWER)
    assert os.stat(questions.reply_log_path(session.home, "h")).st_ino in flushed


def test_jump_when_the_socket_has_control_characters_or_tmux_fails_then_it_is_refused(monkeypatch, private_folder):
    target = Session("claude", "s", pane="%1", tmux_socket=f"{private_folder}/tmux")
    assert tmux_jump.has_pane(target)
    assert not tmux_jump.has_pane(target._replace(tmux_socket=f"{private_folder}/\x1b[2J"))
    failure = runner.run_program(["sh", "-c", "echo no client >&2; exit 1"], 60)
    monkeypatch.setattr(runner, "run_program", lambda *_: failure)
    with pytest.raises(tmux_jump.TmuxError, match="no client"):
        tmux_jump.switch_client(target)


@pytest.mark.parametrize("error", [TimeoutError, FileNotFoundError])
def test_jump_when_tmux_hangs_or_is_missing_then_that_is_reported(monkeypatch, error):
    monkeypatch.setattr(runner, "run_program", Mock(side_effect=error))
    with pytest.raises(tmux_jump.TmuxError, match="not answer" if error is TimeoutError else "not be started"):
        tmux_jump.switch_client(Session("claude", "s"))


def test_task_when_a_shell_is_spawned_then_it_is_not_typed(session, daemon):
    assert isinstance(spawn(session, agent=catalog.SHELL.key, task="make clean"), spawning.TerminalCommandSuccess)
    assert "tui.do" not in dict(daemon.requests)


def test_spawn_when_the_folders_agent_has_ended_then_its_address_is_reused(session, daemon):
    ended = {"workspace_id": "old", "phase": "terminal", "project_root": str(session.cwd), "agent_name": "new"}
    daemon.replies["workspace.list"]["workspaces"].append(ended)
    session.write_registry({"new": session.entry(workspace_id="old")})
    assert isinstance(spawn(session), spawning.TerminalCommandSuccess)


def test_spawn_when_the_remembered_arguments_are_unreadable_then_nothing_starts(session, daemon):
    Path(paths.tui_state_folder(session.environ), "start-defaults.json").mkdir(parents=True)
    assert "nothing was spawned" in spawn(session).message
    assert not daemon.requests


def test_reserved_address_when_it_would_share_an_inbox_then_it_is_not_registered(session, monkeypatch):
    monkeypatch.setattr(session.home.disk, "exists", lambda path: path.endswith("/INBOX") or os.path.exists(path))
    plan = spawning.SpawnPlan(session.who_am_i().project, "box-a", "alpha", "PEER")
    spawning.preregister_agent_address(session.home, plan, "new", "claude")
    assert "PEER" not in session.agents()


@pytest.mark.parametrize("cursor", ["3", "2030-01-01T00:00:00Z"])
def test_unread_count_when_new_lines_change_what_the_cursor_means_then_it_is_counted_again(session, cursor):
    line = frames.encode_frame("peer", "h", "", "x" * unread_cache.TAIL_BYTES, TS)
    Path(session.home.cursor_path("h")).write_text(cursor)
    inbox.append_lines(session.home, "h", line)
    inbox.count_unread(session.home, "h")
    inbox.append_lines(session.home, "h", line * 2)
    assert inbox.count_unread(session.home, "h").unread == 0


def test_mail_notice_when_the_session_gets_a_new_id_then_it_is_not_repeated(session):
    count = inbox.UnreadCount(1, total=1, newest=1)
    assert announced_mail.try_claim_unread_mail_notice(session.home, "old", count)
    announced_mail.copy_last_notice_record(session.home, "old", "new")
    assert not announced_mail.try_claim_unread_mail_notice(session.home, "new", count)
