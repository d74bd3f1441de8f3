"""An address and its mail stay with their owner, also when a join, a leave or a read goes wrong."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.base import processes
from sot_tui.base.errors import UnreadableError
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.comm import registry
from sot_tui.session import (
    handle_choice,
    handle_spelling,
    identity,
    join_isolation,
    joining,
    row_claims,
    scratch,
    self_files,
    server_thread,
    start,
    terminal_join,
    terminal_self_files,
    user_check,
)
from sot_tui.session.handle_owners import AddressOwnerLookup
from tests.support.fake_session import NOW, FakeSession
from tests.support.fake_system import JumpingClock

pytestmark = pytest.mark.guard

CODEX = catalog.BUILT_IN["codex"]
THREAD = "0199a213-81c0-7800-8aa1-bbab2a035a53"
OWN_SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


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


def lock_registry(session, monkeypatch):
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    os.mkdir(session.home.registry_lock_path)


def test_stored_address_when_another_project_takes_it_during_the_join_then_it_is_skipped(session):
    context = session.write_self_file(OWN_SELF_FILE).who_am_i()
    session.write_registry({"h": session.entry(root="/other")})
    owners = AddressOwnerLookup(session.home, session.environ, context.project)
    inputs = handle_choice.HandleChoiceInputs(registry.read_registry(session.home), owners, row_claims.NO_RULINGS, NOW)
    assert handle_choice.choose_handle(inputs, context, "").handle == "alpha-Box-A"


def test_stored_address_when_another_project_left_mail_there_then_it_is_skipped(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    Path(session.home.inbox_path("h")).write_text("{}\n")
    assert session.write_self_file(OWN_SELF_FILE).assert_joins().handle == "alpha-Box-A"


def test_stored_address_when_the_disk_may_ignore_case_then_it_shares_no_inbox(session, monkeypatch):
    session.write_self_file(OWN_SELF_FILE).write_registry({"H": session.entry(root="/other")})
    exists = session.home.disk.exists
    unreadable = Mock(side_effect=PermissionError)
    monkeypatch.setattr(session.home.disk, "exists", lambda path: (unreadable if "INBOX" in path else exists)(path))
    assert session.assert_joins().handle == "alpha-Box-A"


def test_default_address_when_another_projects_self_file_names_it_then_it_is_skipped(session):
    other = Path(session.home.session_identity_files_folder, "box-a__web.txt")
    session.write_self_file("alpha-Box-A\nrepo=alpha\nroot=/other\n", other)
    assert session.assert_joins().handle == "alpha-work-Box-A"


def test_join_when_it_names_an_address_in_use_then_it_warns(session, others):
    session.write_registry({"theirs": session.entry(root="/other")})
    assert "@theirs was held by /other" in " ".join(session.assert_joins("theirs").notes)
    others.add("busy")
    assert "takes over the address" in " ".join(session.assert_joins("busy").notes)


def test_typed_address_when_it_has_its_own_inbox_then_it_is_not_respelled(session):
    snapshot = registry.read_registry(session.write_registry({"Bob": None}).home)
    assert handle_spelling.resolve_handle_spelling(session.home, snapshot, "bob") == "Bob"
    Path(session.home.inbox_path("bob")).touch()
    assert handle_spelling.resolve_handle_spelling(session.home, snapshot, "bob") == "bob"


def test_send_when_a_subagent_tries_then_it_is_told_not_to_join(session):
    context = session.with_ancestors(["claude"], ["claude"]).who_am_i()
    assert "do not retry or join" in identity.explain_why_cannot_send(context)


def test_pinned_self_file_when_it_is_missing_then_the_shared_legacy_file_is_not_used(session):
    session.write_self_file(OWN_SELF_FILE, Path(session.home.session_identity_files_folder, "Box-A__nopane.txt"))
    assert session.who_am_i().name == "h"
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    assert not session.who_am_i().name


def test_self_file_when_it_is_cut_short_then_it_names_no_address(session):
    session.write_self_file("h\nrepo=alpha\nro")
    assert not identity.read_self_file_handle(session.home, str(session.self_file))
    assert session.who_am_i().self_file.damaged


def test_legacy_self_file_when_another_project_owns_its_address_then_it_gains_no_claim(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    assert not session.in_row("api").write_self_file("h\nrepo=alpha\n").who_am_i().name
    assert session.self_file.read_text() == "h\nrepo=alpha\n"


def test_owner_record_when_it_is_for_another_comm_home_then_it_does_not_count(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    assert self_files.read_owning_project(session.home, session.environ, "h") == "/other"
    assert not self_files.read_owning_project(session.home._replace(path=str(session.cwd)), session.environ, "h")


def test_identity_when_the_private_self_files_cannot_be_listed_then_it_is_unknown(session, monkeypatch):
    os.makedirs(terminal_self_files.terminal_self_files_folder(session.environ, "box-a"))
    monkeypatch.setattr(session.home.disk, "listdir", Mock(side_effect=PermissionError(13, "Permission denied")))
    with pytest.raises(UnreadableError, match="identity is unknown"):
        session.who_am_i()


@pytest.mark.parametrize(
    ("user", "is_kept"),
    [("agent", False), ("thread", False), ("other terminal", False), ("own terminal", True), ("reused pid", True)],
)
def test_join_when_another_session_uses_the_address_then_it_gets_a_new_one(session, others, monkeypatch, user, is_kept):
    session.assert_joins("h")
    home, environ, cwd = run_by_claude(session)
    starts = {5: "50", 6: "60", home.procs.pid(): "77"}
    monkeypatch.setattr(home.procs, "read_process_start_time", starts.get)
    monkeypatch.setattr(os, "getsid", lambda _: 5)
    if user == "agent":
        others.add("h")
    elif user == "thread":
        monkeypatch.setattr(handle_links, "is_handle_used_by_other_codex_thread", lambda *args: args[2] == "h")
    else:
        with terminal_self_files.hold_join_lock(home, environ, "box-a"):
            terminal_self_files.record_address_joined_by_terminal(home, environ, "box-a", "h")
    if user != "own terminal":
        monkeypatch.setattr(os, "getsid", lambda _: 6)
    if user == "reused pid":
        starts[5] = "99"
    with join_isolation.use_isolated_registration_environment(home, environ, cwd) as prepared:
        assert prepared.get("SOT_COMM_NAME") == (None if is_kept else "alpha-term-Box-A")


@pytest.mark.parametrize("case", ["pinned", "subagent"])
def test_join_when_the_session_is_pinned_or_a_subagent_then_it_gets_no_other_identity(session, others, case):
    if case == "pinned":
        session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    others.add(session.assert_joins().handle)
    if case == "subagent":
        session.with_ancestors(["claude"], ["claude"])
    with join_isolation.use_isolated_registration_environment(*run_by_claude(session)) as prepared:
        assert prepared == session.environ


def test_automatic_join_when_the_user_pinned_a_self_file_then_nothing_is_registered(session):
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    terminal_join.join_if_unregistered(*run_by_claude(session))
    assert not session.agents()


def test_join_when_the_registry_is_locked_then_it_is_retried_under_the_same_name(session, monkeypatch):
    lock_registry(session.in_row("api"), monkeypatch)
    session.assert_join_refused("h")
    os.rmdir(session.home.registry_lock_path)
    start.retry_pending_registration(session.home, session.environ, str(session.cwd), "api")
    assert list(session.agents()) == ["h"]


def test_start_hook_when_it_is_killed_while_it_joins_then_the_join_stays_pending(session, monkeypatch):
    context = session.in_row("api").who_am_i()
    monkeypatch.setattr(registry, "update_registry", Mock(side_effect=SystemExit))
    with pytest.raises(SystemExit):
        start.join_and_build_instructions(session.home, context, session.environ, str(session.cwd), "startup")
    assert scratch.file_exists(session.home, scratch.pending_join_marker_name("api"))


def test_leave_when_the_registry_is_locked_then_it_fails_and_keeps_the_identity(session, monkeypatch):
    session.write_self_file(OWN_SELF_FILE).write_registry({"h": None, "peer": None})
    lock_registry(session, monkeypatch)
    assert isinstance(joining.unregister_session(session.home, session.who_am_i()), joining.LeaveFailure)
    removal = joining.remove_other_sessions_entry(session.home, session.who_am_i(), "peer", session.environ)
    assert isinstance(removal, joining.LeaveFailure)
    assert session.who_am_i().name == "h"


def test_entry_when_another_session_removes_it_then_its_inbox_keeps_its_owner(session):
    session.write_registry({"peer": session.entry(root="/other")})
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "peer", session.environ)
    assert not session.agents()
    assert self_files.read_owning_project(session.home, session.environ, "peer") == "/other"


def test_thread_when_no_shared_server_runs_it_then_it_keeps_its_terminals_identity(session):
    environ = {**session.environ, CODEX.session_variable: THREAD, "SOT_WORKSPACE_ID": "api"}
    server_thread.prepare_subcommand_environment(session.home, environ, "poll")
    assert environ["SOT_WORKSPACE_ID"] == "api"


@pytest.mark.parametrize("is_taken", [True, False])
def test_thread_when_another_agent_has_the_shared_address_then_it_does_not_poll_it(
    session, others, monkeypatch, is_taken
):
    session.write_self_file(OWN_SELF_FILE)
    others.add("h" if is_taken else "peer")
    monkeypatch.setattr(processes, "iter_ancestors", lambda _: iter([5]))
    server = ["codex", "app-server", CODEX.server_arguments.shared]
    monkeypatch.setattr(processes, "read_arguments_or_process_name", lambda _: server)
    environ = {**session.environ, CODEX.session_variable: THREAD, "SOT_COMM_SELF_FILE": "/inherited.txt"}
    server_thread.prepare_subcommand_environment(session.home, environ, "poll")
    assert os.path.basename(environ.get("SOT_COMM_SELF_FILE", "")) == (f"{THREAD}.txt" if is_taken else "")


def test_caller_when_an_agents_package_runs_it_under_another_name_then_it_is_not_the_user(session):
    session.with_ancestors(["bun", f"/lib/node_modules/{CODEX.package}/main.js"])
    reason = user_check.explain_why_caller_is_not_user(session.home, session.environ, session.home.procs.pid())
    assert reason == f"it runs below {CODEX.name}, an agent"


def test_shared_self_file_when_it_is_this_projects_again_then_a_saved_copy_is_ignored(session):
    saved = terminal_self_files.project_self_file_path(session.home, session.environ, "box-a", str(session.cwd))
    session.write_self_file("old\nrepo=alpha\nroot={root}\n", Path(saved)).write_self_file(OWN_SELF_FILE)
    assert session.who_am_i().name == "h"


def test_legacy_self_file_when_it_cannot_be_upgraded_then_the_session_keeps_its_address(session, monkeypatch):
    session.in_row("api").write_self_file("h\nrepo=alpha\n")
    monkeypatch.setattr(session.home.disk, "replace", Mock(side_effect=PermissionError(13, "Permission denied")))
    assert session.who_am_i().name == "h"


def test_address_when_the_registry_is_unreadable_then_none_counts_as_free(session):
    caller = run_by_claude(session.registry("{"))
    assert not join_isolation.find_free_handle(session.home, session.environ, session.who_am_i())
    with join_isolation.use_isolated_registration_environment(*caller) as prepared:
        assert prepared == session.environ


@pytest.mark.parametrize(("handle", "is_moved"), [("theirs", True), ("../theirs", False)])
def test_shared_self_file_when_another_agent_uses_its_valid_address_then_it_is_moved_aside(
    session, others, monkeypatch, handle, is_moved
):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    others.add(handle)
    session.write_self_file(f"{handle}\nrepo=beta\nroot=/other\n")
    with join_isolation.use_isolated_registration_environment(session.home, session.environ, str(session.cwd)):
        assert session.self_file.exists() != is_moved


def test_address_when_terminals_join_as_it_in_turn_then_only_the_last_open_one_holds_it(session, monkeypatch):
    starts = {5: "50", 6: "60"}
    monkeypatch.setattr(session.home.procs, "read_process_start_time", starts.get)
    monkeypatch.setattr(os, "isatty", lambda _: True)
    for terminal in (5, 6):
        monkeypatch.setattr(os, "getsid", Mock(return_value=terminal))
        with join_isolation.use_isolated_registration_environment(
            session.home, session.environ, str(session.cwd), "h"
        ) as prepared:
            joining.register_session(session.home, prepared, str(session.cwd), joining.JoinRequest("h"))
    monkeypatch.setattr(os, "getsid", lambda _: 5)
    assert terminal_self_files.is_joined_in_other_terminal(session.home, session.environ, "box-a", "h")
    del starts[6]
    assert not terminal_self_files.is_joined_in_other_terminal(session.home, session.environ, "box-a", "h")


def test_agent_when_its_start_time_is_unreadable_then_it_has_no_file_that_a_later_process_could_inherit(
    session, monkeypatch
):
    home, environ, _ = run_by_claude(session)
    monkeypatch.setattr(home.procs, "read_process_start_time", lambda _: UNREADABLE_FIELD)
    assert not terminal_self_files.agent_self_file_path(home, environ, "box-a")


def test_address_when_an_agent_joins_then_it_is_linked_to_that_agent(session, monkeypatch):
    monkeypatch.setattr(handle_links, "find_ancestor_agent", lambda _: (5, catalog.DEFAULT.session_variable))
    monkeypatch.setattr(session.home.procs, "read_process_start_time", lambda _: "77")
    session.environ[catalog.DEFAULT.session_variable] = THREAD
    session.assert_joins("h")
    assert handle_links.is_handle_used_by_this_session(session.home, session.environ, "h")


@pytest.mark.parametrize("action", ["join", "leave"])
def test_pending_join_when_the_session_joins_or_leaves_then_it_is_dropped(session, action):
    scratch.write_file(session.in_row("api").home, marker := scratch.pending_join_marker_name("api"), "h")
    if action == "join":
        session.assert_joins("h")
    else:
        joining.unregister_session(session.home, session.who_am_i())
    assert not scratch.file_exists(session.home, marker)


@pytest.mark.parametrize(("is_locked", "seconds", "attempts"), [(True, 0, 5), (True, 10, 2), (False, 0, 1)])
def test_start_hook_when_a_join_fails_then_it_retries_only_a_lock_and_only_in_time(
    session, monkeypatch, is_locked, seconds, attempts
):
    def fail(*_args):
        home.clock.advance(seconds)
        return registry.RegistryWriteFailed("FAILED", is_locked)

    home = session.in_row("api").home._replace(clock=JumpingClock())
    monkeypatch.setattr(registry, "update_registry", update := Mock(side_effect=fail))
    start.join_and_build_instructions(home, session.who_am_i(), session.environ, str(session.cwd), "startup")
    assert update.call_count == attempts


def test_leave_when_the_self_file_cannot_be_removed_then_that_is_said(session, monkeypatch):
    session.assert_joins("h")
    monkeypatch.setattr(identity, "remove_self_file", Mock(side_effect=PermissionError(13, "Permission denied")))
    assert "stays: Permission denied" in joining.unregister_session(session.home, session.who_am_i()).message


def test_entry_when_its_name_is_a_path_then_its_removal_writes_no_file_there(session):
    session.write_registry({"../stray": None})
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "../stray", session.environ)
    assert not list(session.folder.rglob("stray*"))
