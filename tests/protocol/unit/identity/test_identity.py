"""Who a process is: its project, its self file, and the handle it may act as."""

import os
import stat
from collections.abc import Callable
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError, UnreadableError, UsageError
from sot_tui.comm import names
from sot_tui.identity import session_identity
from sot_tui.identity.session_identity import HandleOwnerKind, UserIdentityFileAndProject
from tests.support.fake_session import FakeSession

STALE = "2026-01-02T02:00:00Z"
"""A stamp over an hour before the time of a made-up session."""


@pytest.fixture
def session(comm_home: Path) -> FakeSession:
    return FakeSession(comm_home.parent)


# -- the project ------------------------------------------------------------------------------------------------------


def project(session: FakeSession, cwd: Path, said: Path | str = "") -> tuple[str, str]:
    found = session_identity.find_project(session.home, {"PWD": str(said)}, str(cwd))
    return found.root, found.repo


def git(folder: Path) -> Path:
    (folder / ".git").mkdir(parents=True)
    (folder / ".git" / "HEAD").write_text("ref: refs/heads/main\n")
    return folder


def test_project_in_a_work_tree_is_its_top_folder(session: FakeSession) -> None:
    top = git(session.folder / "repo")
    (top / "sub" / "deep").mkdir(parents=True)
    assert project(session, top / "sub" / "deep") == (str(top), "repo")


def test_project_in_an_added_worktree_is_found_by_its_git_file(session: FakeSession) -> None:
    top = session.folder / "repo-wt-x"
    (top / "sub").mkdir(parents=True)
    (top / ".git").write_text("gitdir: /elsewhere/.git/worktrees/x\n")
    assert project(session, top / "sub") == (str(top), "repo-wt-x")


@pytest.mark.parametrize(
    "make",
    [
        lambda path: path.mkdir(),
        lambda path: path.write_text("not what git writes\n"),
        lambda path: path.symlink_to("/nowhere"),
        os.mkfifo,
    ],
    ids=["empty folder", "other file", "dead link", "pipe"],
)
def test_git_entry_that_git_did_not_create_is_skipped(session: FakeSession, make: Callable[[Path], object]) -> None:
    top = git(session.folder / "repo")
    below = top / "sub"
    below.mkdir()
    make(below / ".git")
    assert project(session, below) == (str(top), "repo")


def test_project_outside_a_work_tree_is_the_folder_itself(session: FakeSession) -> None:
    assert project(session, session.cwd) == (str(session.cwd), "alpha")


def test_project_reached_by_a_link_takes_only_its_name_from_the_link(session: FakeSession) -> None:
    link = session.folder / "link"
    link.symlink_to(session.cwd)
    assert project(session, link, link) == (str(session.cwd), "link")
    assert project(session, link, f"{link}/") == (str(session.cwd), "link")
    assert project(session, link) == (str(session.cwd), "alpha")


@pytest.mark.parametrize("said", ["relative", "/", "/nowhere/at/all", "\n"])
def test_project_ignores_a_different_folder_claimed_by_the_shell(session: FakeSession, said: str) -> None:
    assert project(session, session.cwd, said) == (str(session.cwd), "alpha")


def test_project_path_that_is_not_utf8_gets_a_text_form(session: FakeSession) -> None:
    odd = os.fsdecode(os.fsencode(session.folder) + b"/odd\xff")
    os.mkdir(odd)
    found = session_identity.find_project(session.home, {}, odd)
    assert found.folder == odd
    assert (found.root, found.repo) == (f"{session.folder}/odd\ufffd", "odd\ufffd")


def test_project_in_the_root_folder_has_a_name(session: FakeSession) -> None:
    assert project(session, Path("/"))[0] == "/"
    assert session_identity.build_project_for_folder("/").repo == "/"


# -- the self file ----------------------------------------------------------------------------------------------------


def test_missing_self_file_gives_no_handle_and_the_home_is_created(session: FakeSession) -> None:
    here = session.who_am_i()
    assert (here.name, here.notes, here.self_file.present) == ("", (), False)
    assert here.self_file.path == str(session.self_file)
    assert stat.S_IMODE(os.stat(session.home.path).st_mode) == 0o700
    assert sorted(os.listdir(session.home.path)) == ["inbox", "read", "registry.json", "self"]


def test_handle_of_a_self_file_that_names_this_project_is_used(session: FakeSession) -> None:
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry({"h": None})
    assert session.who_am_i().name == "h"


@pytest.mark.parametrize("handle", ["../x", "..", ".", "a b", "x" * 65, "a\x1b[2J", "h\r"])
def test_invalid_handle_in_a_self_file_is_discarded_and_named(session: FakeSession, handle: str) -> None:
    session.write_self_file(f"{handle}\nrepo=alpha\nroot={{root}}\n").write_registry({})
    here = session.who_am_i()
    assert here.name == ""
    assert "names no valid handle" in here.notes[0]


def test_first_line_of_a_self_file_wins_over_a_later_one(session: FakeSession) -> None:
    session.write_self_file("h\nrepo=alpha\nroot={root}\nroot=/elsewhere\nrepo=x\n").write_registry({"h": None})
    assert session.who_am_i().name == "h"


@pytest.mark.parametrize("kind", ["folder", "pipe", "link to itself"])
def test_unreadable_self_file_is_not_treated_as_missing(session: FakeSession, kind: str) -> None:
    session.self_file.parent.mkdir(parents=True)
    if kind == "folder":
        session.self_file.mkdir()
    elif kind == "pipe":
        os.mkfifo(session.self_file)
    else:
        session.self_file.symlink_to(session.self_file)
    with pytest.raises(UnreadableError, match="could not be read, so this session's identity is unknown"):
        session.who_am_i()


def test_older_self_file_named_by_the_raw_host_is_read_if_it_names_this_project(
    session: FakeSession,
) -> None:
    """REG-23: the raw host name serves only to derive handles and to find a valid legacy slot."""
    older = Path(session.home.session_identity_files_folder) / "Box-A__nopane.txt"
    session.write_self_file("h\nrepo=alpha\nroot={root}\n", older).write_registry({"h": None})
    here = session.who_am_i()
    assert (here.name, here.self_file.path, here.self_file.legacy_path) == ("h", str(session.self_file), str(older))
    session.write_self_file("h\nrepo=alpha\nroot=/elsewhere\n", older)
    assert (session.who_am_i().name, session.who_am_i().notes) == ("", ())
    session.write_self_file("h\nrepo=alpha\n", older)
    assert session.who_am_i().name == ""


def test_join_moves_a_self_file_that_was_read_from_an_older_slot(session: FakeSession) -> None:
    older = Path(session.home.session_identity_files_folder) / "Box-A__nopane.txt"
    session.write_self_file("h\nrepo=alpha\nroot={root}\n", older).write_registry({"h": None})
    assert session.assert_joins().handle == "h"
    assert session.self_file.exists()
    assert not older.exists()


@pytest.mark.parametrize("row", ["a/b", "..", "a b", "\n"])
def test_invalid_row_id_in_the_variable_is_a_usage_error(session: FakeSession, row: str) -> None:
    session.environ["SOT_WORKSPACE_ID"] = row
    with pytest.raises(UsageError, match="SOT_WORKSPACE_ID"):
        session.who_am_i()
    assert not Path(session.home.path).exists()


@pytest.mark.parametrize(
    ("file", "row"),
    [
        ("mine.txt", ""),
        ("box-a__nopane.txt", ""),
        ("box-a__ws-1.txt", "ws-1"),
        ("other__ws-1.txt", "ws-1"),
        ("box-a__ws-a__b-1.txt", "ws-a__b-1"),
        ("box-a__ws-1", ""),
    ],
)
def test_name_of_a_pinned_self_file_alone_decides_the_row(session: FakeSession, file: str, row: str) -> None:
    """ROW-02, ROW-09, HLD-02: a private self file overrides an exported row id, leaving the process without a row."""
    session.in_row(row or "ws-9").environ["SOT_COMM_SELF_FILE"] = str(session.folder / file)
    here = session.who_am_i()
    assert (here.row, here.refusal) == (row, None)


def test_relative_path_of_a_pinned_self_file_is_under_the_working_folder(session: FakeSession) -> None:
    session.environ["SOT_COMM_SELF_FILE"] = "mine.txt"
    assert session.who_am_i().self_file.path == f"{session.cwd}/mine.txt"


def test_written_self_file_is_private_and_leaves_no_temp_file(session: FakeSession) -> None:
    session.who_am_i()
    session_identity.write_self_file(
        session.home, str(session.self_file), "h", session_identity.build_project_for_folder("/p/alpha")
    )
    assert session.self_file.read_text() == "h\nrepo=alpha\nroot=/p/alpha\n"
    assert stat.S_IMODE(session.self_file.stat().st_mode) == 0o600
    assert os.listdir(session.home.session_identity_files_folder) == [session.self_file.name]


def test_temp_file_left_by_a_dead_process_does_not_block_the_self_file(
    session: FakeSession,
) -> None:
    session.who_am_i()
    taken = session.home.procs.next_temp_file_number() + 1
    left = Path(f"{session.self_file}.tmp.{session.home.procs.pid()}.{taken}")
    left.write_text("x")
    session_identity.write_self_file(
        session.home, str(session.self_file), "h", session_identity.build_project_for_folder("/p/alpha")
    )
    assert session.self_file.read_text().startswith("h\n")
    assert not left.exists()


@pytest.mark.parametrize("step", ["write", "flush", "rename"])
def test_only_the_old_self_file_remains_if_a_write_step_fails(session: FakeSession, step: str) -> None:
    class Failing(Disk):
        def __getattribute__(self, name: str) -> object:
            if name == step:
                raise OSError(28, "No space left on device")
            return super().__getattribute__(name)

    session.write_self_file("old\n").who_am_i()
    home = session.home.replace(disk=Failing())
    with pytest.raises(OSError, match="No space left"):
        session_identity.write_self_file(
            home, str(session.self_file), "h", session_identity.build_project_for_folder("/p/alpha")
        )
    assert session.self_file.read_text() == "old\n"
    assert os.listdir(session.home.session_identity_files_folder) == [session.self_file.name]


# -- the handle and the rows ------------------------------------------------------------------------------------------


def test_handle_binding_is_owner_other_unbound_or_unreadable(session: FakeSession) -> None:
    session.write_registry(
        {"h": session.entry(workspace_id="ws-1"), "free": None, "odd": session.entry(workspace_id=7), "x": 3}
    )
    book = session.write_self_file("x\nrepo=alpha\nroot={root}\n").who_am_i().registry_snapshot
    assert session_identity.classify_handle_ownership(book, "h", "ws-1") == (HandleOwnerKind.OWNER, "ws-1")
    assert session_identity.classify_handle_ownership(book, "h", "ws-2") == (HandleOwnerKind.OTHER, "ws-1")
    assert session_identity.classify_handle_ownership(book, "h", "") == (HandleOwnerKind.OTHER, "ws-1")
    for handle in ("free", "odd", "x", "nobody"):
        assert session_identity.classify_handle_ownership(book, handle, "") == (HandleOwnerKind.UNBOUND, "")
    unread = session.registry("broken").who_am_i().registry_snapshot
    assert session_identity.classify_handle_ownership(unread, "h", "ws-1") == (HandleOwnerKind.UNREADABLE, "")


def test_handle_held_by_its_own_row_is_kept(session: FakeSession) -> None:
    session.in_row("ws-1").write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry(
        {"h": session.entry(workspace_id="ws-1")}
    )
    here = session.who_am_i()
    assert (here.name, here.row, here.notes) == ("h", "ws-1", ())


def test_handle_is_kept_unverified_if_the_registry_is_unreadable(session: FakeSession) -> None:
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").registry("")
    here = session.who_am_i()
    assert here.name == "h"
    assert "is unverified; nothing was sent" in (session_identity.explain_why_cannot_send(here) or "")


def test_refused_process_creates_nothing(session: FakeSession) -> None:
    here = session.with_ancestors(["codex"], ["bash"], ["claude"]).who_am_i()
    assert here.refusal
    assert not Path(session.home.path).exists()


def test_identity_stated_by_the_program_overrides_the_variables(session: FakeSession) -> None:
    session.environ.update(SOT_COMM_SELF_FILE="/nowhere/box-a__ws-1.txt", SOT_WORKSPACE_ID="ws-1")
    pin = UserIdentityFileAndProject(
        f"{session.home.session_identity_files_folder}/operator-my__box.txt",
        session_identity.build_project_for_folder(session.home.path),
    )
    outcome = session.assert_joins("operator-box-a", pin=pin)
    assert outcome.handle == "operator-box-a"
    assert session.agents()["operator-box-a"]["workspace_id"] == ""
    assert session.agents()["operator-box-a"]["root"] == session.home.path
    assert session.who_am_i(pin).name == "operator-box-a"


def test_home_that_cannot_be_created_is_reported_in_one_sentence(session: FakeSession) -> None:
    Path(session.home.path).write_text("a file")
    with pytest.raises(UnreadableError, match=r"the comm home .* cannot be used: Not a directory"):
        session.who_am_i()
    assert Path(session.home.path).read_text() == "a file"


def test_missing_working_folder_is_refused(session: FakeSession, monkeypatch: pytest.MonkeyPatch) -> None:
    gone = session.folder / "gone"
    gone.mkdir()
    monkeypatch.chdir(gone)
    gone.rmdir()
    with pytest.raises(RefusedError, match="the working folder is gone"):
        session_identity.get_working_folder()


# -- joining ----------------------------------------------------------------------------------------------------------


def test_first_join_creates_the_entry_self_file_and_inbox(session: FakeSession) -> None:
    outcome = session.assert_joins()
    assert (outcome.handle, outcome.others, outcome.notes) == ("alpha-Box-A", (), ())
    assert session.agents() == {"alpha-Box-A": session.entry()}
    assert session.self_file.read_text() == f"alpha-Box-A\nrepo=alpha\nroot={session.cwd}\n"
    assert Path(outcome.inbox).read_bytes() == b""
    assert stat.S_IMODE(Path(outcome.inbox).stat().st_mode) == 0o600


def test_join_keeps_the_lines_of_an_existing_inbox(session: FakeSession) -> None:
    session.who_am_i()
    Path(session.home.inbox_path("alpha-Box-A")).write_text("{}\n")
    assert Path(session.assert_joins().inbox).read_text() == "{}\n"


def test_join_steps_past_a_self_file_handle_that_another_project_now_has(
    session: FakeSession,
) -> None:
    session.write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry(
        {"h": session.entry(root="/elsewhere", last_seen=STALE)}
    )
    outcome = session.assert_joins()
    assert outcome.handle == "alpha-Box-A"
    assert not outcome.skipped_live_handle
    assert outcome.notes == ("comm: '@h' is already held by /elsewhere — joining as '@alpha-Box-A' instead",)


def test_join_takes_the_third_tier_and_names_the_first_if_two_are_taken(session: FakeSession) -> None:
    other = session.entry(root="/elsewhere {x}", last_seen=STALE)
    session.write_registry({"alpha-Box-A": other, "alpha-work-Box-A": other})
    outcome = session.assert_joins()
    third = names.derive_handle(str(session.cwd), "Box-A", 3)
    assert outcome.handle == third
    assert outcome.notes == (
        f"comm: '@alpha-Box-A' is already held by /elsewhere {{x}} — joining as '@{third}' instead",
    )


@pytest.mark.parametrize("root", ["/elsewhere", ""])
def test_join_that_steps_past_a_live_handle_warns_how_to_take_it_back(session: FakeSession, root: str) -> None:
    """A live handle that only looks like another project's may be this session's own, and its mail would go there."""
    session.write_registry({"alpha-Box-A": session.entry(root=root)})
    outcome = session.assert_joins()
    assert outcome.handle == "alpha-work-Box-A"
    assert outcome.skipped_live_handle
    assert outcome.notes[1] == (
        "comm-join.sh: WARNING — @alpha-Box-A is live, so what is sent to it does not come here. If it was this "
        "session's own and nobody else's, take it back: comm-leave.sh --name alpha-work-Box-A, then comm-join.sh "
        "--name alpha-Box-A"
    )


def test_join_that_steps_past_a_rows_handle_gives_no_stranding_warning(session: FakeSession) -> None:
    """HLD-12: a join that skips a row's handle prints one note and no warnings."""
    session.write_registry(
        {"alpha-Box-A": session.entry(workspace_id="ws-1"), "alpha-work-Box-A": session.entry(root="/x")}
    )
    outcome = session.assert_joins()
    assert not outcome.skipped_live_handle
    assert len(outcome.notes) == 1


def test_join_fails_and_takes_nothing_if_every_tier_is_taken(session: FakeSession) -> None:
    tiers = [names.derive_handle(str(session.cwd), "Box-A", tier) for tier in (1, 2, 3)]
    session.write_registry({tier: session.entry(root="/elsewhere") for tier in tiers})
    assert "give one with --name" in session.assert_join_refused().notes[-1]
    assert not session.self_file.exists()


def test_joining_row_takes_its_handle_back_from_another_row(session: FakeSession) -> None:
    """REG-04: a row gets its handle back after a respawn, or after losing it to a newer row."""
    session.in_row("ws-2").write_self_file("h\nrepo=alpha\nroot={root}\n").write_registry(
        {"h": session.entry(workspace_id="ws-1")}
    )
    assert session.who_am_i().name == ""
    outcome = session.assert_joins()
    assert outcome.handle == "h"
    assert session.agents()["h"]["workspace_id"] == "ws-2"


@pytest.mark.parametrize("name", ["a b", "..", "x" * 65, "é", "a/b", "a\nb"])
def test_join_with_an_invalid_handle_is_a_usage_error_and_writes_nothing(session: FakeSession, name: str) -> None:
    outcome = session.assert_join_refused(name)
    assert outcome.code == 2
    assert "not a handle: " in outcome.notes[-1]
    assert not session.self_file.exists()


def test_join_is_refused_if_the_project_path_has_a_line_break(comm_home: Path) -> None:
    session = FakeSession(comm_home.parent, "work/alpha\nroot=/elsewhere")
    outcome = session.assert_join_refused()
    assert "holds a line break" in outcome.notes[-1]
    assert session.agents() == {}


def test_join_says_what_was_done_if_the_self_file_cannot_be_written(session: FakeSession) -> None:
    session.environ["SOT_COMM_SELF_FILE"] = "/nowhere/at/all.txt"
    outcome = session.join()
    assert outcome.notes[-1].startswith("FAILED: @alpha-Box-A stands in the registry, but its inbox or self file")


def test_join_warns_loudly_if_the_registry_names_no_version(session: FakeSession) -> None:
    session.registry('{"agents":{}}')
    assert session.assert_joins().notes == (
        "WARNING: registry protocol vnull != client v1 — run ShipTools.update_comm() on all machines",
    )


# -- self files of older forms ----------------------------------------------------------------------------------------


def test_older_self_file_is_upgraded_and_says_so_if_the_registry_has_this_root(session: FakeSession) -> None:
    session.write_self_file("h\nrepo=alpha\n").write_registry({"h": None})
    here = session.who_am_i()
    assert (here.name, here.self_file.root) == ("h", str(session.cwd))
    assert here.notes[-1].startswith("comm-context: self-healed legacy self-file for 'h' ")
    assert session.self_file.read_text() == f"h\nrepo=alpha\nroot={session.cwd}\n"
    assert session.who_am_i().notes == ()


@pytest.mark.parametrize(
    ("claim", "root", "why"),
    [
        ("h\nrepo=alpha\n", "/elsewhere", "the registry's own root for it ('/elsewhere') doesn't match"),
        ("h\nrepo=beta\n", None, "was claimed for repo 'beta' but this is 'alpha'"),
        ("h\n", "", "is the ancient one-line format"),
        ("h\nrepo=alpha\n", "", "is in the SHARED nopane slot"),
    ],
)
def test_older_self_file_is_discarded_if_nothing_else_shows_its_owner(
    session: FakeSession, claim: str, root: str | None, why: str
) -> None:
    session.write_self_file(claim).write_registry({"h": session.entry(**({} if root is None else {"root": root}))})
    here = session.who_am_i()
    assert (here.name, why in here.notes[-1]) == ("", True)
    assert session.self_file.read_text() == claim


def test_older_self_file_is_discarded_if_the_registry_is_unreadable(session: FakeSession) -> None:
    session.write_self_file("h\nrepo=alpha\n").registry("no registry")
    here = session.who_am_i()
    assert (here.name, "could not read/parse the sot-comm registry" in here.notes[-1]) == ("", True)


def test_repo_of_the_sessions_own_older_self_file_is_trusted(session: FakeSession) -> None:
    session.in_row("ws-1").write_self_file("h\nrepo=alpha\n").write_registry(
        {"h": session.entry(root="", workspace_id="ws-1")}
    )
    assert session.who_am_i().name == "h"
    assert session.self_file.read_text() == f"h\nrepo=alpha\nroot={session.cwd}\n"


def test_older_self_file_is_trusted_and_left_unchanged_if_the_root_has_a_line_break(
    comm_home: Path,
) -> None:
    """A root of two lines would be another root when it is read again."""
    session = FakeSession(comm_home.parent, "wo\nrk/alpha")
    session.write_self_file("h\nrepo=alpha\n").write_registry({"h": None})
    here = session.who_am_i()
    assert (here.name, here.notes) == ("h", ())
    assert session.self_file.read_text() == "h\nrepo=alpha\n"


@pytest.mark.parametrize(
    ("handle", "repo", "root", "another"),
    [
        ("", "beta", "/b", False),
        ("h", "alpha", "/a", False),
        ("h", "beta", "/a", False),
        ("h", "alpha", "/b", True),
        ("h", "alpha", "", False),
        ("h", "beta", "", True),
        ("h", "", "", False),
    ],
)
def test_owner_of_a_slot_is_decided_by_its_root_or_else_by_its_repo(
    handle: str, repo: str, root: str, *, another: bool
) -> None:
    slot = session_identity.SelfFile(
        "/s", "", shared=False, pinned=False, present=True, handle=handle, repo=repo, root=root
    )
    assert slot.belongs_to_other_project(session_identity.Project("/a", "/a", "alpha")) is another


@pytest.mark.parametrize("named", [True, False])
def test_unreadable_self_file_gives_the_system_error_and_any_file_that_it_names(
    session: FakeSession, *, named: bool
) -> None:
    class Broken(Disk):
        def open(self, path: str, flags: int) -> int:
            if path == str(session.self_file):
                raise OSError(5, "Input/output error", path) if named else OSError(5, "Input/output error")
            return super().open(path, flags)

    session.home = session.home.replace(disk=Broken())
    with pytest.raises(UnreadableError) as caught:
        session.who_am_i()
    assert str(caught.value).endswith(f": Input/output error{f' ({session.self_file})' if named else ''}")
