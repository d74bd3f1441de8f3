"""The files that tie a session to its address, when they are damaged, shared or of an older kind."""

import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.base.process_proof import UNREADABLE_FIELD
from sot_tui.identity import join_isolation, self_files, session_identity, terminal_self_files
from tests.protocol.unit.identity.joining_session import others, run_by_claude, session

__all__ = ["others", "session"]

pytestmark = pytest.mark.guard


OWN_SELF_FILE = "h\nrepo=alpha\nroot={root}\n"


def test_damaged_self_file_is_reported(session):
    assert "is damaged" in session.write_self_file("h\nrepo=alpha\nro").who_am_i().notes[0]


def test_self_file_is_not_cleaned_up_if_its_process_cannot_be_read(session, monkeypatch):
    monkeypatch.setattr(session.home.procs, "read_process_start_time", {5: UNREADABLE_FIELD}.get)
    folder = Path(terminal_self_files.terminal_self_files_folder(session.environ, "box"))
    for name in ("5-77.txt", "6-77.txt"):
        session.write_self_file("h\n", folder / name)
    with terminal_self_files.hold_join_lock(session.home, session.environ, "box"), (folder / "lock").open() as other:
        assert not session.home.disk.try_lock(other.fileno())
    assert sorted(os.listdir(folder)) == ["5-77.txt", "lock"]


def test_missing_pinned_self_file_does_not_fall_back_to_the_shared_legacy_file(session):
    session.write_self_file(OWN_SELF_FILE, Path(session.home.session_identity_files_folder, "Box-A__nopane.txt"))
    assert session.who_am_i().name == "h"
    session.environ["SOT_COMM_SELF_FILE"] = str(session.folder / "chosen.txt")
    assert not session.who_am_i().name


def test_truncated_self_file_names_no_address(session):
    session.write_self_file("h\nrepo=alpha\nro")
    assert not session_identity.read_self_file_handle(session.home, str(session.self_file))
    assert session.who_am_i().self_file.damaged


def test_legacy_self_file_gains_no_claim_to_another_projects_address(session):
    self_files.record_owning_project(session.home, session.environ, "h", "/other")
    assert not session.in_row("api").write_self_file("h\nrepo=alpha\n").who_am_i().name
    assert session.self_file.read_text() == "h\nrepo=alpha\n"


def test_identity_is_unknown_if_the_private_self_files_cannot_be_listed(session, monkeypatch):
    os.makedirs(terminal_self_files.terminal_self_files_folder(session.environ, "box-a"))
    monkeypatch.setattr(session.home.disk, "listdir", Mock(side_effect=PermissionError(13, "Permission denied")))
    with pytest.raises(UnreadableError, match="identity is unknown"):
        session.who_am_i()


def test_saved_copy_is_ignored_once_the_shared_self_file_is_this_projects_again(session):
    saved = terminal_self_files.project_self_file_path(session.home, session.environ, "box-a", str(session.cwd))
    session.write_self_file("old\nrepo=alpha\nroot={root}\n", Path(saved)).write_self_file(OWN_SELF_FILE)
    assert session.who_am_i().name == "h"


def test_session_keeps_its_address_if_its_legacy_self_file_cannot_be_upgraded(session, monkeypatch):
    session.in_row("api").write_self_file("h\nrepo=alpha\n")
    monkeypatch.setattr(session.home.disk, "replace", Mock(side_effect=PermissionError(13, "Permission denied")))
    assert session.who_am_i().name == "h"


@pytest.mark.parametrize(("handle", "is_moved"), [("theirs", True), ("../theirs", False)])
def test_shared_self_file_is_moved_aside_if_another_agent_uses_its_valid_address(
    session, others, monkeypatch, handle, is_moved
):
    monkeypatch.setattr(os, "isatty", lambda _: False)
    others.add(handle)
    session.write_self_file(f"{handle}\nrepo=beta\nroot=/other\n")
    with join_isolation.use_isolated_registration_environment(session.home, session.environ, str(session.cwd)):
        assert session.self_file.exists() != is_moved


def test_agent_with_an_unreadable_start_time_has_no_file_for_a_later_process_to_inherit(session, monkeypatch):
    home, environ, _ = run_by_claude(session)
    monkeypatch.setattr(home.procs, "read_process_start_time", lambda _: UNREADABLE_FIELD)
    assert not terminal_self_files.agent_self_file_path(home, environ, "box-a")
