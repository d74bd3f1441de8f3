"""Joining and leaving, also automatically, and when the registry is locked or a step fails."""

import os
from unittest.mock import Mock

import pytest

from sot_tui.agents import catalog
from sot_tui.agents.sessions import handle_links
from sot_tui.comm import registry, scratch
from sot_tui.identity import join_isolation, joining, self_files, session_identity, start, terminal_join, user_check
from tests.protocol.unit.identity.joining_session import others, run_by_claude, session
from tests.support.fake_system import JumpingClock

__all__ = ["others", "session"]

pytestmark = pytest.mark.guard


CODEX = catalog.BUILT_IN["codex"]
THREAD = "0199a213-81c0-7800-8aa1-bbab2a035a53"
OWN_SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


def test_automatic_address_stays_if_a_subagent_ends_or_another_agent_uses_it(session, others):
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


def test_automatic_join_writes_nothing_for_a_headless_session_or_a_subagent(session):
    home, environ, cwd = run_by_claude(session)
    terminal_join.join_if_unregistered(home, {**environ, "CLAUDE_CODE_SESSION_ATTENDED": "0"}, cwd)
    assert terminal_join.join_if_unregistered(session.with_ancestors(["claude"], ["claude"]).home, environ, cwd) == ()
    assert not session.agents()


def test_automatic_join_registers_nothing_if_the_user_pinned_a_self_file(session):
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    terminal_join.join_if_unregistered(*run_by_claude(session))
    assert not session.agents()


def test_path_line_quotes_a_folder_with_shell_syntax(session):
    environ = {"CLAUDE_ENV_FILE": str(file := session.folder / "env"), "PATH": ""}
    terminal_join.add_commands_to_path(session.home.replace(path="/$(reboot)"), environ)
    assert file.read_text().startswith('export PATH="$PATH":\'/$(reboot)/bin')


def test_pending_join_is_not_repeated_if_it_is_another_terminals_or_already_done(session):
    caller = (session.in_row("api").home, session.environ, str(session.cwd))
    start.retry_pending_registration(*caller, "web")
    assert not session.agents()
    session.assert_joins("h")
    session.write_registry({"h": session.entry(workspace_id="api", question="Which port?")})
    scratch.write_file(session.home, scratch.pending_join_marker_name("api"), "h")
    start.retry_pending_registration(*caller, "api")
    assert session.agents()["h"]["question"] == "Which port?"


def lock_registry(session, monkeypatch):
    monkeypatch.setenv("SOT_LOCK_WAIT_SECS", "0")
    os.mkdir(session.home.registry_lock_path)


def test_subagent_that_tries_to_send_is_told_not_to_join(session):
    context = session.with_ancestors(["claude"], ["claude"]).who_am_i()
    assert "do not retry or join" in session_identity.explain_why_cannot_send(context)


@pytest.mark.parametrize("case", ["pinned", "subagent"])
def test_pinned_session_or_subagent_gets_no_other_identity_by_joining(session, others, case):
    if case == "pinned":
        session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    others.add(session.assert_joins().handle)
    if case == "subagent":
        session.with_ancestors(["claude"], ["claude"])
    with join_isolation.use_isolated_registration_environment(*run_by_claude(session)) as prepared:
        assert prepared == session.environ


def test_join_is_retried_under_the_same_name_if_the_registry_is_locked(session, monkeypatch):
    lock_registry(session.in_row("api"), monkeypatch)
    session.assert_join_refused("h")
    os.rmdir(session.home.registry_lock_path)
    start.retry_pending_registration(session.home, session.environ, str(session.cwd), "api")
    assert list(session.agents()) == ["h"]


def test_join_stays_pending_if_the_start_hook_is_killed_while_joining(session, monkeypatch):
    context = session.in_row("api").who_am_i()
    monkeypatch.setattr(registry, "update_registry", Mock(side_effect=SystemExit))
    with pytest.raises(SystemExit):
        start.join_at_start(session.home, context, session.environ, str(session.cwd), "startup")
    assert scratch.file_exists(session.home, scratch.pending_join_marker_name("api"))


def test_leave_fails_and_keeps_the_identity_if_the_registry_is_locked(session, monkeypatch):
    session.write_self_file(OWN_SELF_FILE).write_registry({"h": None, "peer": None})
    lock_registry(session, monkeypatch)
    assert isinstance(joining.unregister_session(session.home, session.who_am_i()), joining.LeaveFailure)
    removal = joining.remove_other_sessions_entry(session.home, session.who_am_i(), "peer", session.environ)
    assert isinstance(removal, joining.LeaveFailure)
    assert session.who_am_i().name == "h"


def test_inbox_keeps_its_owner_when_another_session_removes_the_entry(session):
    session.write_registry({"peer": session.entry(root="/other")})
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "peer", session.environ)
    assert not session.agents()
    assert self_files.read_owning_project(session.home, session.environ, "peer") == "/other"


def test_caller_run_by_an_agents_package_under_another_name_is_not_the_user(session):
    session.with_ancestors(["bun", f"/lib/node_modules/{CODEX.package}/main.js"])
    reason = user_check.explain_why_caller_is_not_user(session.home, session.environ, session.home.procs.pid())
    assert reason == f"it runs below {CODEX.name}, an agent"


def test_address_is_linked_to_the_agent_that_joins(session, monkeypatch):
    monkeypatch.setattr(handle_links, "find_ancestor_agent", lambda _: (5, catalog.DEFAULT.session_variable))
    monkeypatch.setattr(session.home.procs, "read_process_start_time", lambda _: "77")
    session.environ[catalog.DEFAULT.session_variable] = THREAD
    session.assert_joins("h")
    assert handle_links.is_handle_used_by_this_session(session.home, session.environ, "h")


@pytest.mark.parametrize("action", ["join", "leave"])
def test_pending_join_is_dropped_when_the_session_joins_or_leaves(session, action):
    scratch.write_file(session.in_row("api").home, marker := scratch.pending_join_marker_name("api"), "h")
    if action == "join":
        session.assert_joins("h")
    else:
        joining.unregister_session(session.home, session.who_am_i())
    assert not scratch.file_exists(session.home, marker)


@pytest.mark.parametrize(("is_locked", "seconds", "attempts"), [(True, 0, 5), (True, 10, 2), (False, 0, 1)])
def test_start_hook_retries_a_join_only_for_a_lock_and_only_within_its_deadline(
    session, monkeypatch, is_locked, seconds, attempts
):
    def fail(*_args):
        home.clock.advance(seconds)
        return registry.RegistryWriteFailed("FAILED", is_locked)

    home = session.in_row("api").home.replace(clock=JumpingClock())
    monkeypatch.setattr(registry, "update_registry", update := Mock(side_effect=fail))
    start.join_at_start(home, session.who_am_i(), session.environ, str(session.cwd), "startup")
    assert update.call_count == attempts


def test_leave_reports_a_self_file_that_cannot_be_removed(session, monkeypatch):
    session.assert_joins("h")
    monkeypatch.setattr(
        session_identity, "remove_self_file", Mock(side_effect=PermissionError(13, "Permission denied"))
    )
    assert "stays: Permission denied" in joining.unregister_session(session.home, session.who_am_i()).message


def test_removing_an_entry_whose_name_is_a_path_writes_no_file_there(session):
    session.write_registry({"../stray": None})
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "../stray", session.environ)
    assert not list(session.folder.rglob("stray*"))
