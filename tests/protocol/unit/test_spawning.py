"""A spawn reports what became of it, and starts nothing twice."""

import json
import os
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.client import rpc, terminal_requests
from sot_tui.comm import registry
from sot_tui.identity import self_files, user_check
from sot_tui.identity.handle_owners import AddressOwnerLookup
from sot_tui.spawn import first_task, spawning, start_defaults
from tests.protocol.unit.mailing_session import session

__all__ = ["session"]

pytestmark = pytest.mark.guard


LINKED_HOSTS = 'hub = "hub"\n[host.hub]\ndaemon = true\n[host.box-a]\nfrontend = true\n'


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
        self.settings = terminal_requests.DaemonRequestSettings(
            home, f"unix:{home.path}/sock", rpc.ClientIdentity("", "", ""), 1
        )

    def send_request(self, _clock, _endpoint, _caller, op, payload, _timeout):
        self.requests.append((op, payload))
        assert len(self.requests) < 20, "the client does not give up"
        return rpc.DaemonResponse(self.replies.get(op, {}))


@pytest.fixture
def daemon(session, monkeypatch):
    daemon = Daemon(session.home)
    monkeypatch.setattr(rpc, "send_request", daemon.send_request)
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
def test_spawn_says_why_a_terminal_never_got_ready_and_that_it_exists(session, daemon, row, reason):
    daemon.row.update(row)
    outcome = spawn(session)
    assert isinstance(outcome, spawning.TerminalCommandFailure)
    assert reason in outcome.message
    assert "was made" in outcome.message


def test_spawn_does_not_repeat_its_request_after_an_unclear_reply(session, daemon):
    daemon.replies["workspace.create"] = {}
    assert "is not known" in spawn(session).message
    assert [op for op, _ in daemon.requests].count("workspace.create") == 1


def test_task_is_handed_back_after_an_unclear_reply_and_retries_share_an_id(session, daemon):
    outcome = spawn(session, task="fix it")
    assert outcome.undelivered_task == "fix it"
    assert "may be queued all the same" in outcome.message
    daemon.replies["tui.do"] = {"outcome": {"good": True}}
    first_task.queue_task_as_prompt(daemon.settings, "new", "fix it")
    assert len({payload["fields"]["id"] for op, payload in daemon.requests if op == "tui.do"}) == 1


def test_spawn_is_refused_if_no_address_is_free(session):
    owners = AddressOwnerLookup(session.home, session.environ, session.who_am_i().project)
    assert "nothing was spawned" in spawning.explain_unavailable_handle(
        registry.read_registry(session.home), owners, ""
    )


@pytest.mark.parametrize("case", ["shared", "other comm home", "linked"])
def test_remote_agent_that_uses_another_registry_is_not_listed_in_this_one(session, daemon, case):
    comm_home = "/other" if case == "other comm home" else session.home.path
    daemon.replies["tui.project"] = {"root": str(session.cwd), "repo": "alpha", "comm_home": comm_home}
    hosts = session.folder / "hosts.toml"
    session.environ["SOT_HOSTS"] = str(hosts)
    if case == "linked":
        hosts.write_text(LINKED_HOSTS)
    assert isinstance(spawn(session, endpoint="ssh:hub"), spawning.TerminalCommandSuccess)
    assert ("new" in session.agents()) == (case == "shared")


@pytest.mark.usefixtures("daemon")
def test_spawn_takes_over_an_address_where_another_project_left_mail(session):
    self_files.record_owning_project(session.home, os.environ, "new", "/other")
    Path(session.home.inbox_path("new")).write_text("{}\n")
    assert isinstance(spawn(session), spawning.TerminalCommandSuccess)
    assert self_files.read_owning_project(session.home, os.environ, "new") == str(session.cwd)


def test_start_defaults_remember_neither_a_shell_nor_damaged_arguments(session):
    place = (session.home, session.environ, str(session.cwd))
    path = Path(paths.tui_state_folder(session.environ), "start-defaults.json")
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps({"projects": {place[2]: {"agent": "codex", "arguments": {"codex": [1], "pi": ["-v"]}}}}))
    start_defaults.save_start_defaults(*place, catalog.SHELL.key, [])
    assert astuple(start_defaults.read_start_defaults(*place))[:2] == ("codex", {"pi": ("-v",)})


def test_task_is_not_typed_into_a_spawned_shell(session, daemon):
    assert isinstance(spawn(session, agent=catalog.SHELL.key, task="make clean"), spawning.TerminalCommandSuccess)
    assert "tui.do" not in dict(daemon.requests)


def test_spawn_reuses_the_address_of_the_folders_ended_agent(session, daemon):
    ended = {"workspace_id": "old", "phase": "terminal", "project_root": str(session.cwd), "agent_name": "new"}
    daemon.replies["workspace.list"]["workspaces"].append(ended)
    session.write_registry({"new": session.entry(workspace_id="old")})
    assert isinstance(spawn(session), spawning.TerminalCommandSuccess)


def test_spawn_starts_nothing_if_the_remembered_arguments_are_unreadable(session, daemon):
    Path(paths.tui_state_folder(session.environ), "start-defaults.json").mkdir(parents=True)
    assert "nothing was spawned" in spawn(session).message
    assert not daemon.requests


def test_reserved_address_that_would_share_an_inbox_is_not_registered(session, monkeypatch):
    monkeypatch.setattr(session.home.disk, "exists", lambda path: path.endswith("/INBOX") or os.path.exists(path))
    plan = spawning.SpawnPlan(session.who_am_i().project, "box-a", "alpha", "PEER")
    spawning.preregister_agent_address(session.home, plan, "new", "claude")
    assert "PEER" not in session.agents()
