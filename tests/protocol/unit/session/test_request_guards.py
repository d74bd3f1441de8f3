"""Answers are sent once, only the user prompts a new agent, and an unclear reply is never taken for a success."""

import os
import socket
from contextlib import nullcontext
from pathlib import Path

import pytest

from sot_tui.agents.sessions.session import Session
from sot_tui.base import processes, runner
from sot_tui.base.errors import RefusedError
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.comm import frames, inbox, questions, unread_cache
from sot_tui.engine import hosting
from sot_tui.session import replying, rows, spawning, start_defaults, tmux_jump, user_check
from sot_tui.wire import client as wire, hook_to_engine, local_engine
from tests.support.fake_system import JumpingClock
from tests.support.joined_session import JoinedSession
from tests.support.mailbox import TS

pytestmark = pytest.mark.guard

QUESTION = questions.AgentToAgentQuestion("0123abcd", "peer", "h", "Which port?", ())
ANSWER = questions.QuestionReply(questions.ANSWER, "8080")


@pytest.fixture
def session(private_folder):
    session = JoinedSession(private_folder)
    session.enable_inbox_locks()
    session.home = session.home._replace(clock=JumpingClock(session.home.clock.now()))
    return session


def answer(session, reply=ANSWER):
    return replying.send_reply_to_mail_question(session.home, session.environ, "alpha", QUESTION, reply)


def read_inbox(session, handle):
    path = Path(session.home.inbox_path(handle))
    return path.read_text().splitlines() if path.exists() else []


@pytest.mark.parametrize(
    "lost", [lambda home: home.inbox_path("peer"), lambda home: questions.reply_log_path(home, "h")]
)
def test_question_when_only_one_record_of_its_answer_is_left_then_it_is_not_answered_again(session, lost):
    answer(session)
    os.unlink(lost(session.home))
    before = read_inbox(session, "peer")
    with pytest.raises(RefusedError, match="already answered"):
        answer(session)
    assert read_inbox(session, "peer") == before


def test_question_when_its_answer_is_blank_undeliverable_or_overtaken_then_it_stays_open(session):
    with pytest.raises(RefusedError, match="characters"):
        answer(session, ANSWER._replace(text=" "))
    session.write_registry({"peer": session.entry(last_seen="")})
    with pytest.raises(RefusedError, match="stays open"):
        answer(session)
    session.register()
    with Path(questions.reply_log_path(session.home, "h")).open() as other_answer:
        assert session.home.disk.try_lock(other_answer.fileno())
        session.home.clock.on_sleep = lambda _: session.home.clock.advance(replying.LOCK_SECS)
        with pytest.raises(RefusedError, match="still being sent"):
            answer(session)
    assert answer(session)


def test_question_when_a_third_party_answers_or_its_asker_is_a_path_then_it_does_not_count(session):
    inbox.append_lines(session.home, "peer", frames.encode_frame("third", "peer", "", ANSWER.format_body(QUESTION), TS))
    assert questions.find_reply(session.home, QUESTION) is None
    assert questions.parse_question(frames.encode_frame("peer", "h", "", QUESTION.body, TS), "h")
    assert not questions.parse_question(frames.encode_frame("../peer", "h", "", QUESTION.body, TS), "h")


def test_unread_count_when_a_large_inbox_is_replaced_then_it_is_counted_again(session):
    for recipient, unread in (("other", 0), ("h", 1)):
        line = frames.encode_frame("peer", recipient, "", "x" * (unread_cache.TAIL_BYTES + 9 * unread), TS)
        Path(session.home.inbox_path("h")).write_bytes(line)
        assert inbox.count_unread(session.home, "h").unread == unread


class Daemon(dict):
    """The reply to each op, and the requests that were sent."""

    def __init__(self, session):
        super().__init__(
            {
                "version.query": {"daemon": {"host": "box-a", "row_arguments": True}},
                "workspace.list": {"workspaces": [{"workspace_id": "new", "phase": "ready", "project_root": "/"}]},
                "workspace.create": {"workspace_id": "new", "warnings": ["\x1b[2J"]},
                "tui.do": {"outcome": {"good": True}},
            }
        )
        self.requests = {}
        self.settings = rows.DaemonRequestSettings(
            session.home, "unix:/nonexistent", wire.ClientIdentity("", "", ""), 1
        )

    def send_request(self, _clock, _endpoint, _caller, op, payload, _timeout):
        self.requests[op] = payload
        return wire.DaemonResponse(self.get(op, {}))


@pytest.fixture
def daemon(session, monkeypatch):
    daemon = Daemon(session)
    monkeypatch.setattr(wire, "send_request", daemon.send_request)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "it runs below claude")
    session.environ |= {"SOT_SPAWN_ENDPOINT": daemon.settings.endpoint, spawning.START_TIMEOUT_VARIABLE: "0"}
    return daemon


def spawn(session, **fields):
    request = spawning.SpawnRequest(str(session.cwd), **{"name": "new", **fields})
    return spawning.spawn_agent(session.home, session.environ, session.who_am_i(), request)


def test_spawn_when_an_agent_runs_it_then_it_gives_no_prompt_and_gets_no_remembered_arguments(session, daemon):
    start_defaults.save_start_defaults(session.home, session.environ, str(session.cwd), "claude", ["--model=opus"])
    assert "could be a prompt" in spawn(session, arguments=("delete it",)).message
    outcome = spawn(session, task="delete it")
    assert "tui.do" not in daemon.requests
    assert "arguments" not in daemon.requests["workspace.create"]
    assert "warning: ␛[2J" in outcome.notes
    assert outcome.undelivered_task == "delete it", "the new agent never joined, so it cannot get mail"


@pytest.mark.usefixtures("daemon")
def test_task_when_the_agent_that_gives_it_has_no_address_then_it_is_handed_back(session):
    session.self_file.unlink()
    assert "no address to send mail from" in spawn(session, task="delete it").message


def test_spawn_when_another_terminal_has_the_address_then_nothing_starts(session, daemon):
    daemon["workspace.list"]["workspaces"][0]["agent_name"] = "new"
    assert spawning.HANDLE_TAKEN_SUFFIX in spawn(session).message
    assert "workspace.create" not in daemon.requests


def test_reply_when_it_does_not_confirm_the_request_then_that_is_no_success(daemon):
    with pytest.raises(rows.TerminalRequestFailure, match="neither ok"):
        rows.type_line_into_terminal(daemon.settings, "new", "make", "test")
    daemon["tui.do"] = {"outcome": {"good": False, "sentence": "it has ended"}}
    with pytest.raises(rows.TerminalRequestFailure, match="it has ended"):
        rows.run_engine_command(daemon.settings, "send_prompt")
    daemon["tui.project"] = {"root": "relative", "repo": "api"}
    assert rows.query_project_for_folder(daemon.settings, "~") is None


def test_request_when_its_command_left_the_sandbox_then_it_starts_no_ssh(session, monkeypatch):
    monkeypatch.setenv(NO_PROGRAMS_VARIABLE, "1")
    monkeypatch.setattr(wire, "_SshTransport", None)
    assert wire.send_request(session.home.clock, "ssh:atlas", wire.ClientIdentity("", "", ""), "ping", {}, 1).unsent


@pytest.mark.parametrize(
    ("fields", "uid_offset", "error"),
    [
        ({}, 0, ""),
        ({"pane": "-a"}, 0, "not known"),
        ({"tmux_socket": os.devnull}, 0, "not yours"),
        ({}, 1, "not yours"),
        ({"pid": 6}, 0, "not in that tmux pane"),
    ],
)
def test_jump_when_the_pane_is_not_provably_the_sessions_then_it_is_not_selected(
    private_folder, monkeypatch, fields, uid_offset, error
):
    commands, path = [], str(private_folder / "tmux")
    session = Session("claude", "s", pid=5, pane="%1", tmux_socket=path)._replace(**fields)

    def run_tmux(command, _timeout):
        commands.extend(command)
        return runner.ProgramResult(0, f"{session.pane} 5 /dev/pts/9".encode(), b"")

    with socket.socket(socket.AF_UNIX) as server:
        server.bind(path)
    uid = os.stat(session.tmux_socket).st_uid + uid_offset
    monkeypatch.setattr(os, "getuid", lambda: uid)
    monkeypatch.setattr(runner, "run_program", run_tmux)
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: ())
    with pytest.raises(tmux_jump.TmuxError, match=error) if error else nullcontext():
        tmux_jump.select_pane(session)
    assert ("select-pane" in commands) == (not error)


def test_removal_when_the_reply_names_no_terminal_then_its_outcome_is_unknown(daemon):
    with pytest.raises(rows.TerminalRequestFailure) as failure:
        rows.destroy_terminal(daemon.settings, "new")
    assert failure.value.outcome_unknown


def test_engine_when_it_refuses_then_the_command_fails_with_its_code(session, daemon):
    daemon["tui.needs"] = {"error": "only a person may do this", "code": local_engine.NOT_A_PERSON}
    client = local_engine.LocalEngineClient(session.home, session.environ)
    client.endpoint = daemon.settings.endpoint
    with pytest.raises(local_engine.EngineRefusal, match="only a person"):
        client.send_request("tui.needs")


def test_other_daemon_when_its_version_holds_an_escape_then_that_is_shown_as_a_symbol(session, daemon):
    daemon["version.query"] = {"daemon": {"app_version": "\x1b[2J"}}
    assert "␛[2J" in hosting._describe_other_daemon(session.home, session.environ, "/nonexistent")


def test_hook_when_it_runs_in_our_terminal_then_its_environment_cannot_choose_the_engine(monkeypatch):
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: [5])
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: ["sot-capsule", "/s/sot/workspaces/api"])
    assert hook_to_engine.find_engine_environ_for_process(6, {"XDG_STATE_HOME": "/own"}) == {"XDG_STATE_HOME": "/s/"}
