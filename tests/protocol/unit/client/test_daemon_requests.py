"""Requests to the daemon: only the user prompts a new agent, and an unclear reply is no success."""

import pytest

from sot_tui.base import processes
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.client import hook_to_engine, local_engine, rpc, terminal_requests
from sot_tui.engine.daemon import hosting
from sot_tui.identity import user_check
from sot_tui.spawn import spawning, start_defaults
from tests.protocol.unit.mailing_session import session

__all__ = ["session"]

pytestmark = pytest.mark.guard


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
        self.settings = terminal_requests.DaemonRequestSettings(
            session.home, "unix:/nonexistent", rpc.ClientIdentity("", "", ""), 1
        )

    def send_request(self, _clock, _endpoint, _caller, op, payload, _timeout):
        self.requests[op] = payload
        return rpc.DaemonResponse(self.get(op, {}))


@pytest.fixture
def daemon(session, monkeypatch):
    daemon = Daemon(session)
    monkeypatch.setattr(rpc, "send_request", daemon.send_request)
    monkeypatch.setattr(user_check, "explain_why_caller_is_not_user", lambda *_: "it runs below claude")
    session.environ |= {"SOT_SPAWN_ENDPOINT": daemon.settings.endpoint, spawning.START_TIMEOUT_VARIABLE: "0"}
    return daemon


def spawn(session, **fields):
    request = spawning.SpawnRequest(str(session.cwd), **{"name": "new", **fields})
    return spawning.spawn_agent(session.home, session.environ, session.who_am_i(), request)


def test_spawn_run_by_an_agent_gives_no_prompt_and_gets_no_remembered_arguments(session, daemon):
    start_defaults.save_start_defaults(session.home, session.environ, str(session.cwd), "claude", ["--model=opus"])
    assert "could be a prompt" in spawn(session, arguments=("delete it",)).message
    outcome = spawn(session, task="delete it")
    assert "tui.do" not in daemon.requests
    assert "arguments" not in daemon.requests["workspace.create"]
    assert "warning: ␛[2J" in outcome.notes
    assert outcome.undelivered_task == "delete it", "the new agent never joined, so it cannot get mail"


@pytest.mark.usefixtures("daemon")
def test_task_is_handed_back_if_the_agent_that_gives_it_has_no_address(session):
    session.self_file.unlink()
    assert "no address to send mail from" in spawn(session, task="delete it").message


def test_spawn_starts_nothing_if_another_terminal_has_the_address(session, daemon):
    daemon["workspace.list"]["workspaces"][0]["agent_name"] = "new"
    assert spawning.HANDLE_TAKEN_SUFFIX in spawn(session).message
    assert "workspace.create" not in daemon.requests


def test_reply_that_does_not_confirm_the_request_is_not_a_success(daemon):
    with pytest.raises(terminal_requests.TerminalRequestFailure, match="neither ok"):
        terminal_requests.type_line_into_terminal(daemon.settings, "new", "make", "test")
    daemon["tui.do"] = {"outcome": {"good": False, "sentence": "it has ended"}}
    with pytest.raises(terminal_requests.TerminalRequestFailure, match="it has ended"):
        terminal_requests.run_engine_command(daemon.settings, "send_prompt")
    daemon["tui.project"] = {"root": "relative", "repo": "api"}
    assert terminal_requests.query_project_for_folder(daemon.settings, "~") is None


def test_request_from_a_command_that_left_the_sandbox_starts_no_ssh(session, monkeypatch):
    monkeypatch.setenv(NO_PROGRAMS_VARIABLE, "1")
    monkeypatch.setattr(rpc, "_SshTransport", None)
    assert rpc.send_request(session.home.clock, "ssh:atlas", rpc.ClientIdentity("", "", ""), "ping", {}, 1).unsent


def test_outcome_of_a_removal_is_unknown_if_the_reply_names_no_terminal(daemon):
    with pytest.raises(terminal_requests.TerminalRequestFailure) as failure:
        terminal_requests.destroy_terminal(daemon.settings, "new")
    assert failure.value.outcome_unknown


def test_command_fails_with_the_code_of_the_engines_refusal(session, daemon):
    daemon["tui.needs"] = {"error": "only a person may do this", "code": local_engine.NOT_A_PERSON}
    client = local_engine.LocalEngineClient(session.home, session.environ)
    client.endpoint = daemon.settings.endpoint
    with pytest.raises(local_engine.EngineRefusal, match="only a person"):
        client.send_request("tui.needs")


def test_escape_in_another_daemons_version_is_shown_as_a_symbol(session, daemon):
    daemon["version.query"] = {"daemon": {"app_version": "\x1b[2J"}}
    assert "␛[2J" in hosting._describe_other_daemon(session.home, session.environ, "/nonexistent")


def test_environment_of_a_hook_in_our_terminal_cannot_choose_the_engine(monkeypatch):
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: [5])
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: ["sot-capsule", "/s/sot/workspaces/api"])
    assert hook_to_engine.find_engine_environ_for_process(6, {"XDG_STATE_HOME": "/own"}) == {"XDG_STATE_HOME": "/s/"}
