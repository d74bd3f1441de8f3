"""A session never takes, releases or reads an address that belongs to another session, project or the user."""

import os
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import processes
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.base.program import NO_PROGRAMS_VARIABLE
from sot_tui.session import (
    handle_owners,
    join_isolation,
    joining,
    scratch,
    self_files,
    server_thread,
    start,
    terminal_join,
    terminal_self_files,
)
from tests.support.fake_session import FakeSession

pytestmark = pytest.mark.guard

CODEX = catalog.BUILT_IN["codex"]
SHARED_SERVER = ["codex", "app-server", CODEX.server_arguments.shared]


@pytest.fixture(autouse=True)
def others(monkeypatch):
    """The addresses that other running agents use. No real ancestor counts as an agent."""
    handles = set()
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter(()))
    monkeypatch.setattr(handle_links, "is_handle_used_by_other_agent", lambda _home, _env, handle: handle in handles)
    return handles


@pytest.fixture
def session(private_folder):
    session = FakeSession(private_folder).write_registry({})
    session.who_am_i()
    return session


def run_by_claude(session):
    session.environ |= {"CLAUDE_PID": str(session.home.procs.pid()), "CLAUDE_CODE_SESSION_ATTENDED": "1"}
    return session.home, session.environ, str(session.cwd)


def test_free_address_when_a_terminal_a_project_and_an_agent_hold_the_first_then_it_is_the_fourth(session, others):
    first, second, third, fourth = (f"alpha-term{number}-Box-A" for number in ("", 2, 3, 4))
    session.write_registry({first: session.entry(workspace_id="api"), second: session.entry(root="/other")})
    others.add(third)
    assert join_isolation.find_free_handle(session.home, session.environ, session.who_am_i()) == fourth


def test_agent_when_the_shared_address_is_another_agents_then_it_is_told_apart(session, others):
    session.assert_joins("h")
    home, environ, _ = run_by_claude(session)
    assert not join_isolation.is_using_other_agents_handle(home, environ, session.who_am_i())
    others.add("h")
    assert join_isolation.is_using_other_agents_handle(home, environ, session.who_am_i())


def test_address_when_another_project_joins_from_a_plain_terminal_then_the_first_keeps_it(session, private_folder):
    session.assert_joins("h")
    other = FakeSession(private_folder, "work/beta")
    with join_isolation.use_isolated_registration_environment(*run_by_claude(other)) as other.environ:
        other.assert_joins("b")
    assert session.who_am_i().name == "h"


def test_automatic_address_when_a_subagent_ends_or_another_agent_uses_it_then_it_stays(session, others):
    caller = run_by_claude(session)
    terminal_join.join_if_unregistered(*caller)
    (handle,) = session.agents()
    others.add(handle)
    terminal_join.release_auto_joined_address(*caller)
    others.clear()
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    session.assert_joins("chosen")
    terminal_join.release_auto_joined_address(*caller)
    assert set(session.agents()) == {handle, "chosen"}
    del session.environ["SOT_COMM_SELF_FILE"]
    terminal_join.release_auto_joined_address(*caller)
    assert set(session.agents()) == {"chosen"}


def test_automatic_join_when_the_session_is_headless_or_a_subagent_then_nothing_is_written(session):
    home, environ, cwd = run_by_claude(session)
    terminal_join.join_if_unregistered(home, {**environ, "CLAUDE_CODE_SESSION_ATTENDED": "0"}, cwd)
    assert terminal_join.join_if_unregistered(session.with_ancestors(["claude"], ["claude"]).home, environ, cwd) == ()
    assert not session.agents()


def test_path_line_when_a_folder_holds_shell_syntax_then_it_is_quoted(session):
    environ = {"CLAUDE_ENV_FILE": str(file := session.folder / "env"), "PATH": ""}
    terminal_join.add_commands_to_path(session.home._replace(path="/$(reboot)"), environ)
    assert file.read_text().startswith('export PATH="$PATH":\'/$(reboot)/bin')


def test_users_address_when_an_agent_joins_as_it_or_removes_it_then_it_is_refused(session):
    session.write_self_file("boss\n", Path(session.home.session_identity_files_folder, "operator-box.txt"))
    session.write_registry({"boss": None}).with_ancestors(["claude"])
    assert "a person's handle" in session.assert_join_refused("boss").notes[-1]
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "boss", session.environ)
    assert "boss" in session.agents()


def test_pending_join_when_it_is_another_terminals_or_already_done_then_it_is_not_repeated(session):
    caller = (session.in_row("api").home, session.environ, str(session.cwd))
    start.retry_pending_registration(*caller, "web")
    assert not session.agents()
    session.assert_joins("h")
    session.write_registry({"h": session.entry(workspace_id="api", question="Which port?")})
    scratch.write_file(session.home, scratch.pending_join_marker_name("api"), "h")
    start.retry_pending_registration(*caller, "api")
    assert session.agents()["h"]["question"] == "Which port?"


def test_self_file_when_it_is_damaged_then_that_is_said(session):
    assert "is damaged" in session.write_self_file("h\nrepo=alpha\nro").who_am_i().notes[0]


class CaseBlindDisk(Disk):
    def exists(self, path):
        return path.endswith("/INBOX") or super().exists(path)


def test_address_when_the_disk_would_give_it_another_addresss_inbox_then_it_is_not_taken(session):
    session.home = session.write_registry({"ALPHA-box-a": session.entry(root="/other")}).home._replace(
        disk=CaseBlindDisk()
    )
    assert "would share its inbox" in session.assert_join_refused("alpha-Box-A").notes[-1]
    assert session.assert_joins().handle == "alpha-work-Box-A"


@pytest.mark.parametrize("inbox", ["holds mail", "unreadable"])
def test_address_when_another_project_left_mail_there_then_it_is_not_taken(session, inbox):
    self_files.record_owning_project(session.home, session.environ, "alpha-Box-A", "/other")
    path = Path(session.home.inbox_path("alpha-Box-A"))
    path.write_text("{}\n")
    if inbox == "unreadable":
        assert handle_owners.is_inbox_non_empty(session.home._replace(path=str(path)), "h")
    else:
        assert session.assert_joins().handle == "alpha-work-Box-A"


def test_join_when_it_succeeds_then_the_project_is_recorded_as_the_inboxs_owner(session):
    session.assert_joins("h")
    assert self_files.read_owning_project(session.home, session.environ, "h") == str(session.cwd)


def test_self_file_when_its_process_cannot_be_read_then_it_is_not_cleaned_up(session, monkeypatch):
    monkeypatch.setattr(session.home.procs, "read_process_start_time", {5: UNREADABLE_FIELD}.get)
    folder = Path(terminal_self_files.terminal_self_files_folder(session.environ, "box"))
    for name in ("5-77.txt", "6-77.txt"):
        session.write_self_file("h\n", folder / name)
    with terminal_self_files.hold_join_lock(session.home, session.environ, "box"), (folder / "lock").open() as other:
        assert not session.home.disk.try_lock(other.fileno())
    assert sorted(os.listdir(folder)) == ["5-77.txt", "lock"]


@pytest.fixture
def under_server(session, monkeypatch):
    """A session whose commands the shared server runs, which was started in a terminal that has joined."""
    monkeypatch.setattr(os, "getsid", lambda _: 4)  # the real one is 0 in a container whose terminal is outside it
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([5]))
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: SHARED_SERVER)
    monkeypatch.setattr(session.home.procs, "read_process_start_time", lambda _: "77")
    return session


@pytest.mark.parametrize(("thread", "has_file"), [("0199a213-81c0-7800-8aa1-bbab2a035a53", True), ("../../x", False)])
def test_thread_when_the_shared_server_runs_it_then_it_inherits_no_address(under_server, thread, has_file):
    environ = under_server.environ | {CODEX.session_variable: thread, "SOT_WORKSPACE_ID": "api", "SOT_COMM_NAME": "h"}
    under_server.write_self_file("", Path(CODEX.config_folder(environ), CODEX.sandbox_rules))
    server_thread.prepare_subcommand_environment(under_server.home, environ, "join")
    assert not environ.keys() & {"SOT_WORKSPACE_ID", "SOT_COMM_NAME"}
    assert ("SOT_COMM_SELF_FILE" in environ) == has_file
    assert environ[NO_PROGRAMS_VARIABLE]


def test_thread_when_the_servers_terminal_has_joined_then_it_does_not_use_that_address(under_server):
    caller = (under_server.home, under_server.environ, "box", "/src/api")
    under_server.write_self_file("h\n", Path(terminal_self_files.terminal_self_file_path(*caller)))
    assert not terminal_self_files.find_private_self_file(*caller)


def test_users_address_when_its_file_is_unreadable_then_nobody_may_take_an_address(session):
    Path(session.home.session_identity_files_folder, "operator-box.txt").mkdir()
    with pytest.raises(UnreadableError, match="a person's handle"):
        session.join("boss")
    assert not session.agents()
