"""The rules of worktrees: names, places, what git prints, and the table of what is never removed."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.comm import registry
from sot_tui.git import worktrees
from sot_tui.git.worktrees import (
    UncommittedFileCounts,
    Worktree,
    WorktreeOrigin,
    WorktreeState,
    count_uncommitted_files,
    find_removal_blocker,
    is_valid_worktree_name,
    parse_worktree_list,
)

FREE = WorktreeState(
    Worktree("/p/worktrees/repo-wt-x", "wt/x", "b" * 40),
    "x",
    WorktreeOrigin("main", "a" * 40),
    "main",
    UncommittedFileCounts(),
    0,
    2,
    "",
    (),
    (),
)
"""A worktree of which nothing would be lost."""


@pytest.mark.parametrize("name", ["rotation", "a", "v2.1", "A_b-c", "x" * 40])
def test_shortname_made_of_a_handles_letters_is_accepted(name: str) -> None:
    assert is_valid_worktree_name(name)


@pytest.mark.parametrize(
    "name", ["", ".x", "-x", "_x", "a..b", "a.", "a.lock", "a/b", "a b", "ä", "a\n", "x" * 41, "@{", "a~1", "a:b"]
)
def test_shortname_that_cannot_name_a_branch_or_a_file_is_refused(name: str) -> None:
    assert not is_valid_worktree_name(name)


def test_named_worktree_is_beside_its_repository_on_its_branch() -> None:
    """NAM-08: the worktree goes in `worktrees/` beside the repository, and its branch name starts with `wt/`."""
    assert worktrees.worktree_path("/srv/MyAnalysis", "rotation") == "/srv/worktrees/MyAnalysis-wt-rotation"
    assert worktrees.branch_name_for_worktree("rotation") == "wt/rotation"


@pytest.mark.parametrize(
    ("path", "branch", "name"),
    [
        ("/srv/worktrees/My-wt-x", "wt/x", "x"),
        ("/srv/worktrees/My-wt-x", "wt/y", ""),
        ("/srv/worktrees/My-wt-x", "x", ""),
        ("/srv/worktrees/My-wt-x", "", ""),
        ("/srv/My-wt-x", "wt/x", ""),
    ],
)
def test_worktree_in_another_place_or_on_another_branch_has_no_shortname(path: str, branch: str, name: str) -> None:
    assert worktrees.get_standard_worktree_name("/srv/My", Worktree(path, branch)) == name


def test_listing_gives_what_git_said_about_each_worktree() -> None:
    listing = (
        b"worktree /p/r\0HEAD 1\0branch refs/heads/main\0\0"
        b"worktree /p/w a\n\xff\0HEAD 2\0detached\0locked\0\0"
        b"worktree /p/gone\0HEAD 3\0branch refs/heads/wt/g\0prunable gitdir file points to non-existent location\0\0"
        b"worktree /p/bare\0bare\0\0"
    )
    assert parse_worktree_list(listing) == [
        Worktree("/p/r", "main", "1"),
        Worktree(os.fsdecode(b"/p/w a\n\xff"), "", "2", locked=True),
        Worktree("/p/gone", "wt/g", "3", missing=True),
        Worktree("/p/bare", bare=True),
    ]
    assert parse_worktree_list(b"") == []


def test_status_counts_each_path_once_and_never_an_old_name() -> None:
    text = b" M a\0R  new\0?? old\0!! built/\0?? b\0UU c\0A  d\0"
    assert count_uncommitted_files(text) == UncommittedFileCounts(changed=4, untracked=1, ignored=1)
    assert count_uncommitted_files(b"") == UncommittedFileCounts()


@pytest.mark.parametrize(
    "text", ["", "base=main\n", "start=1\n", "base=main\nstart=\n", "base=main\nstart=abc", "junk"]
)
def test_torn_mark_counts_as_none(text: str) -> None:
    assert worktrees.parse_worktree_origin(text) is None


@pytest.mark.parametrize("mark", [WorktreeOrigin("main", "abc"), WorktreeOrigin("", "abc"), WorktreeOrigin("a=b", "1")])
def test_mark_survives_a_round_trip(mark: WorktreeOrigin) -> None:
    assert worktrees.parse_worktree_origin(worktrees.format_worktree_origin(mark)) == mark


def test_worktree_may_be_removed_if_nothing_would_be_lost() -> None:
    assert find_removal_blocker(FREE, "/p/repo", named=False, ignored=False) == ""


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"origin": None}, "it was not made by worktree-new"),
        ({"shortname": ""}, "it is not on the branch it was made with (wt/x)"),
        ({"tree": FREE.tree.replace(locked=True)}, "git has it locked"),
        ({"tree": FREE.tree.replace(missing=True)}, "its folder is gone; `git worktree prune` tidies that up"),
        ({"error": "no answer"}, "its status could not be read: no answer"),
        ({"changes": None}, "its status could not be read: git did not say"),
        ({"ahead": None}, "its status could not be read: git did not say"),
        ({"live": ("h",)}, "@h is running there"),
        ({"operation": "a rebase"}, "a rebase is in progress there"),
        ({"changes": UncommittedFileCounts(changed=1)}, "1 file is not committed"),
        ({"changes": UncommittedFileCounts(untracked=2)}, "2 files are not committed"),
        ({"ahead": 1}, "1 commit is not in main"),
        ({"ahead": 2}, "2 commits are not in main"),
        ({"changes": UncommittedFileCounts(ignored=1)}, "1 ignored path would be deleted; --ignored allows that"),
    ],
)
@pytest.mark.parametrize("named", [True, False])
def test_worktree_stays_if_something_could_be_lost(change: dict[str, object], why: str, named: bool) -> None:
    assert find_removal_blocker(FREE.replace(**change), "/p/repo", named=named, ignored=False) == why  # type: ignore[arg-type]


def test_unused_worktree_is_removed_only_by_name() -> None:
    fresh = FREE.replace(tree=FREE.tree.replace(head="a" * 40))
    assert "it has no work yet" in find_removal_blocker(fresh, "/p/repo", named=False, ignored=False)
    assert find_removal_blocker(fresh, "/p/repo", named=True, ignored=False) == ""


def test_option_allows_removing_a_worktree_with_only_ignored_files_left() -> None:
    assert (
        find_removal_blocker(
            FREE.replace(changes=UncommittedFileCounts(ignored=3)), "/p/repo", named=False, ignored=True
        )
        == ""
    )


@pytest.mark.parametrize("cwd", ["/p/worktrees/repo-wt-x", "/p/worktrees/repo-wt-x/deep/er"])
def test_worktree_stays_if_this_session_is_in_it(cwd: str) -> None:
    assert find_removal_blocker(FREE, cwd, named=True, ignored=True) == "this command is running in it"
    assert find_removal_blocker(FREE, "/p/worktrees/repo-wt-xy", named=True, ignored=True) == ""


@pytest.mark.guard
def test_worktree_stays_if_its_work_was_reverted_or_we_are_in_it_through_a_link(tmp_path):
    state = WorktreeState(
        Worktree(str(tmp_path), "wt/a", "c2"), "a", WorktreeOrigin("main", "c1"), "main",
        UncommittedFileCounts(), 0, 0, "", (), (), reverted=1,
    )  # fmt: skip
    assert state.is_merged is False
    assert "was reverted" in worktrees.find_removal_blocker(state, "/", named=False, ignored=False)
    link = Path(os.environ["HOME"], "link")
    link.symlink_to(tmp_path)
    assert "running in it" in worktrees.find_removal_blocker(state, str(link), named=True, ignored=False)


@pytest.mark.parametrize(("ahead", "merged"), [(None, None), (0, True), (1, False)])
def test_merged_state_is_unknown_if_git_did_not_say(ahead: int | None, merged: bool | None) -> None:
    assert FREE.replace(ahead=ahead).is_merged is merged


@pytest.mark.parametrize(
    ("names", "what"),
    [([], ""), (["HEAD", "index"], ""), (["HEAD", "MERGE_HEAD"], "a merge"), (["rebase-merge"], "a rebase")],
)
def test_git_operation_in_progress_is_detected_by_its_files(names: list[str], what: str) -> None:
    assert worktrees.detect_git_operation_in_progress(names) == what


def test_only_entries_that_name_this_exact_folder_count_as_joined(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(tmp_path)
    entries = {
        "a": {"root": str(tmp_path)},
        "b": {"root": f"{tmp_path}/x"},
        "c": {},
        "d": [],
        "e": {"root": str(tmp_path)},
    }
    book = registry.parse_registry(json.dumps({"agents": entries}).encode())
    assert book is not None
    assert worktrees.list_handles_registered_in_folder(book, str(tmp_path)) == ("a", "e")
    assert worktrees.list_handles_registered_in_folder(book, str(tmp_path / "link")) == ("a", "e")


def on(name: str, base: str) -> WorktreeState:
    """Return a worktree on the branch `wt/name`, with another one's for its base, or `main`."""
    return FREE.replace(tree=Worktree(f"/w/{name}", f"wt/{name}", "b" * 40), base=base)


def test_stacked_worktree_can_be_removed_before_its_base() -> None:
    low = on("low", "main")
    middle = on("middle", "wt/low")
    top = on("top", "wt/middle")
    other = on("other", "main")
    assert worktrees.sort_for_removal([low, middle, other, top]) == [top, middle, low, other]
    every = [low, middle, top, other]
    assert worktrees.find_reason_to_keep_base_worktree(low, every) == "/w/middle is based on it"
    assert [worktrees.find_reason_to_keep_base_worktree(one, every) for one in (top, other)] == ["", ""]


def test_two_worktrees_that_are_each_others_base_keep_each_other() -> None:
    one = on("one", "wt/two")
    two = on("two", "wt/one")
    alone = on("alone", "wt/alone")
    assert worktrees.sort_for_removal([one, two]) == [one, two]
    assert worktrees.find_reason_to_keep_base_worktree(one, [one, two]) == "/w/two is based on it"
    assert worktrees.find_reason_to_keep_base_worktree(two, [one, two]) == "/w/one is based on it"
    assert worktrees.find_reason_to_keep_base_worktree(alone, [alone]) == ""
