"""A session never takes an address that belongs to another session, another project or the user."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.agents.sessions import handle_links
from sot_tui.base.disk import Disk
from sot_tui.base.errors import UnreadableError
from sot_tui.comm import registry
from sot_tui.identity import (
    handle_choice,
    handle_owners,
    handle_spelling,
    join_isolation,
    joining,
    row_claims,
    self_files,
    terminal_self_files,
)
from sot_tui.identity.handle_owners import AddressOwnerLookup
from tests.protocol.unit.identity.joining_session import others, run_by_claude, session
from tests.support.fake_session import NOW, FakeSession

__all__ = ["others", "session"]

pytestmark = pytest.mark.guard


OWN_SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


def test_fourth_address_is_chosen_if_a_terminal_a_project_and_an_agent_hold_the_others(session, others):
    first, second, third, fourth = (f"alpha-term{number}-Box-A" for number in ("", 2, 3, 4))
    session.write_registry({first: session.entry(workspace_id="api"), second: session.entry(root="/other")})
    others.add(third)
    assert join_isolation.find_free_handle(session.home, session.environ, session.who_am_i()) == fourth


def test_agent_detects_that_the_shared_address_belongs_to_another_agent(session, others):
    session.assert_joins("h")
    home, environ, _ = run_by_claude(session)
    assert not join_isolation.is_using_other_agents_handle(home, environ, session.who_am_i())
    others.add("h")
    assert join_isolation.is_using_other_agents_handle(home, environ, session.who_am_i())


def test_first_project_keeps_its_address_when_another_joins_from_a_plain_terminal(session, private_folder):
    session.assert_joins("h")
    other = FakeSession(private_folder, "work/beta")
    with join_isolation.use_isolated_registration_environment(*run_by_claude(other)) as other.environ:
        other.assert_joins("b")
    assert session.who_am_i().name == "h"


def test_agent_may_not_join_as_or_remove_the_users_address(session):
    session.write_self_file("boss\n", Path(session.home.session_identity_files_folder, "operator-box.txt"))
    session.write_registry({"boss": None}).with_ancestors(["claude"])
    assert "a person's handle" in session.assert_join_refused("boss").notes[-1]
    joining.remove_other_sessions_entry(session.home, session.who_am_i(), "boss", session.environ)
    assert "boss" in session.agents()


class CaseBlindDisk(Disk):
    def exists(self, path):
        return path.endswith("/INBOX") or super().exists(path)


def test_address_is_not_taken_if_the_disk_would_give_it_anothers_inbox(session):
    session.home = session.write_registry({"ALPHA-box-a": session.entry(root="/other")}).home.replace(
        disk=CaseBlindDisk()
    )
    assert "would share its inbox" in session.assert_join_refused("alpha-Box-A").notes[-1]
    assert session.assert_joins().handle == "alpha-work-Box-A"


@pytest.mark.parametrize("inbox", ["holds mail", "unreadable"])
def test_address_is_not_taken_if_another_project_left_mail_there(session, inbox):
    self_files.record_owning_project(session.home, session.environ, "alpha-Box-A", "/other")
    path = Path(session.home.inbox_path("alpha-Box-A"))
    path.write_text("{}\n")
    if inbox == "unreadable":
        assert handle_owners.is_inbox_non_empty(session.home.replace(path=str(path)), "h")
    else:
        assert session.assert_joins().handle == "alpha-work-Box-A"


def test_no_address_counts_as_free_if_the_registry_is_unreadable(session):
    caller = run_by_claude(session.registry("{"))
    assert not join_isolation.find_free_handle(session.home, session.environ, session.who_am_i())
    with join_isolation.use_isolated_registration_environment(*caller) as prepared:
        assert prepared == session.environ


def test_only_the_last_open_terminal_holds_an_address_that_several_joined_as(session, monkeypatch):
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


def test_successful_join_records_the_project_as_the_inboxs_owner(session):
    session.assert_joins("h")
    assert self_files.read_owning_project(session.home, session.environ, "h") == str(session.cwd)


def test_join_warns_if_it_names_an_address_in_use(session, others):
    session.write_registry({"theirs": session.entry(root="/other")})
    assert "@theirs was held by /other" in " ".join(session.assert_joins("theirs").notes)
    others.add("busy")
    assert "takes over the address" in " ".join(session.assert_joins("busy").notes)


@pytest.mark.parametrize(
    ("user", "is_kept"),
    [("agent", False), ("thread", False), ("other terminal", False), ("own terminal", True), ("reused pid", True)],
)
def test_join_gets_a_new_address_if_another_session_uses_the_old_one(session, others, monkeypatch, user, is_kept):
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


def test_nobody_may_take_an_address_if_the_users_address_file_is_unreadable(session):
    Path(session.home.session_identity_files_folder, "operator-box.txt").mkdir()
    with pytest.raises(UnreadableError, match="a person's handle"):
        session.join("boss")
    assert not session.agents()


def test_stored_address_is_skipped_if_another_project_takes_it_during_the_join(session):
    context = session.write_self_file(OWN_SELF_FILE).who_am_i()
    session.write_registry({"h": session.entry(root="/other")})
    owners = AddressOwnerLookup(session.home, session.environ, context.project)
    inputs = handle_choice.HandleChoiceInputs(registry.read_registry(session.home), owners, row_claims.NO_RULINGS, NOW)
    assert handle_choice.choose_handle(inputs, context, "").handle == "alpha-Box-A"


def test_stored_address_is_skipped_if_another_project_left_mail_there(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    Path(session.home.inbox_path("h")).write_text("{}\n")
    assert session.write_self_file(OWN_SELF_FILE).assert_joins().handle == "alpha-Box-A"


def test_stored_address_shares_no_inbox_if_the_disk_may_ignore_case(session, monkeypatch):
    session.write_self_file(OWN_SELF_FILE).write_registry({"H": session.entry(root="/other")})
    exists = session.home.disk.exists
    unreadable = Mock(side_effect=PermissionError)
    monkeypatch.setattr(session.home.disk, "exists", lambda path: (unreadable if "INBOX" in path else exists)(path))
    assert session.assert_joins().handle == "alpha-Box-A"


def test_default_address_is_skipped_if_another_projects_self_file_names_it(session):
    other = Path(session.home.session_identity_files_folder, "box-a__web.txt")
    session.write_self_file("alpha-Box-A\nrepo=alpha\nroot=/other\n", other)
    assert session.assert_joins().handle == "alpha-work-Box-A"


def test_typed_address_with_its_own_inbox_is_not_respelled(session):
    snapshot = registry.read_registry(session.write_registry({"Bob": None}).home)
    assert handle_spelling.resolve_handle_spelling(session.home, snapshot, "bob") == "Bob"
    Path(session.home.inbox_path("bob")).touch()
    assert handle_spelling.resolve_handle_spelling(session.home, snapshot, "bob") == "bob"


def test_owner_record_for_another_comm_home_does_not_count(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    assert self_files.read_owning_project(session.home, session.environ, "h") == "/other"
    assert not self_files.read_owning_project(session.home.replace(path=str(session.cwd)), session.environ, "h")
