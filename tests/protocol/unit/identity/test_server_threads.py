"""A thread of Codex's shared server does not act as the terminal that started the server."""

import os
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.base import processes
from sot_tui.identity import server_thread, terminal_self_files
from tests.protocol.unit.identity.joining_session import others, session

__all__ = ["others", "session"]

pytestmark = pytest.mark.guard


CODEX = catalog.BUILT_IN["codex"]
SHARED_SERVER = ["codex", "app-server", CODEX.server_arguments.shared]
THREAD = "0199a213-81c0-7800-8aa1-bbab2a035a53"
OWN_SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


@pytest.fixture
def under_server(session, monkeypatch):
    """A session whose commands the shared server runs, which was started in a terminal that has joined."""
    monkeypatch.setattr(os, "getsid", lambda _: 4)  # the real one is 0 in a container whose terminal is outside it
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([5]))
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: SHARED_SERVER)
    monkeypatch.setattr(session.home.procs, "read_process_start_time", lambda _: "77")
    return session


@pytest.mark.parametrize(("thread", "has_file"), [("0199a213-81c0-7800-8aa1-bbab2a035a53", True), ("../../x", False)])
def test_thread_run_by_the_shared_server_inherits_no_address(under_server, thread, has_file):
    environ = under_server.environ | {CODEX.session_variable: thread, "SOT_WORKSPACE_ID": "api", "SOT_COMM_NAME": "h"}
    server_thread.prepare_subcommand_environment(under_server.home, environ, "join")
    assert not environ.keys() & {"SOT_WORKSPACE_ID", "SOT_COMM_NAME"}
    assert ("SOT_COMM_SELF_FILE" in environ) == has_file


def test_thread_does_not_use_the_address_of_the_servers_terminal(under_server):
    caller = (under_server.home, under_server.environ, "box", "/src/api")
    under_server.write_self_file("h\n", Path(terminal_self_files.terminal_self_file_path(*caller)))
    assert not terminal_self_files.find_private_self_file(*caller)


def test_thread_outside_a_shared_server_keeps_its_terminals_identity(session):
    environ = {**session.environ, CODEX.session_variable: THREAD, "SOT_WORKSPACE_ID": "api"}
    server_thread.prepare_subcommand_environment(session.home, environ, "poll")
    assert environ["SOT_WORKSPACE_ID"] == "api"


@pytest.mark.parametrize("is_taken", [True, False])
def test_thread_does_not_poll_a_shared_address_that_another_agent_has(session, others, monkeypatch, is_taken):
    session.write_self_file(OWN_SELF_FILE)
    others.add("h" if is_taken else "peer")
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([5]))
    server = ["codex", "app-server", CODEX.server_arguments.shared]
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: server)
    environ = {**session.environ, CODEX.session_variable: THREAD, "SOT_COMM_SELF_FILE": "/inherited.txt"}
    server_thread.prepare_subcommand_environment(session.home, environ, "poll")
    assert os.path.basename(environ.get("SOT_COMM_SELF_FILE", "")) == (f"{THREAD}.txt" if is_taken else "")
