"""The rules of worktrees: names, places, what git prints, and the table of what is never removed."""

from __future__ import annotations

import json
import os
from typing import TYPE_CHECKING

import pytest

from sot_tui.comm import registry
from sot_tui.work import worktrees
from sot_tui.work.worktrees import (
    UncommittedFileCounts,
    Worktree,
    WorktreeOrigin,
    WorktreeState,
    count_uncommitted_files,
    find_removal_blocker,
    is_valid_worktree_name,
    parse_worktree_list,
)

if TYPE_CHECKING:
    from pathlib import Path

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
def test_shortname_when_of_a_handles_letters_then_taken(name: str) -> None:
    assert is_valid_worktree_name(name)


@pytest.mark.parametrize(
    "name", ["", ".x", "-x", "_x", "a..b", "a.", "a.lock", "a/b", "a b", "ä", "a\n", "x" * 41, "@{", "a~1", "a:b"]
)
def test_shortname_when_it_could_name_no_branch_or_no_file_then_refused(name: str) -> None:
    assert not is_valid_worktree_name(name)


def test_worktree_when_named_then_lies_beside_its_repository_on_its_branch() -> None:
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
def test_shortname_when_place_or_branch_is_another_then_it_has_none(path: str, branch: str, name: str) -> None:
    assert worktrees.get_standard_worktree_name("/srv/My", Worktree(path, branch)) == name


def test_listing_when_read_then_says_of_each_what_git_said() -> None:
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


def test_status_when_counted_then_each_path_counts_once_and_an_old_name_never() -> None:
    text = b" M a\0R  new\0?? old\0!! built/\0?? b\0UU c\0A  d\0"
    assert count_uncommitted_files(text) == UncommittedFileCounts(changed=4, untracked=1, ignored=1)
    assert count_uncommitted_files(b"") == UncommittedFileCounts()


@pytest.mark.parametrize(
    "text", ["", "base=main\n", "start=1\n", "base=main\nstart=\n", "base=main\nstart=abc", "junk"]
)
def test_mark_when_torn_then_it_is_none(text: str) -> None:
    assert worktrees.parse_worktree_origin(text) is None


@pytest.mark.parametrize("mark", [WorktreeOrigin("main", "abc"), WorktreeOrigin("", "abc"), WorktreeOrigin("a=b", "1")])
def test_mark_when_written_then_is_read_as_it_was(mark: WorktreeOrigin) -> None:
    assert worktrees.parse_worktree_origin(worktrees.format_worktree_origin(mark)) == mark


def test_worktree_when_nothing_would_be_lost_then_it_may_go() -> None:
    assert find_removal_blocker(FREE, "/p/repo", named=False, ignored=False) == ""


@pytest.mark.parametrize(
    ("change", "why"),
    [
        ({"origin": None}, "it was not made by worktree-new"),
        ({"shortname": ""}, "it is not on the branch it was made with (wt/x)"),
        ({"tree": FREE.tree._replace(locked=True)}, "git has it locked"),
        ({"tree": FREE.tree._replace(missing=True)}, "its folder is gone; `git worktree prune` tidies that up"),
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
def test_worktree_when_something_could_be_lost_then_it_stays(change: dict[str, object], why: str, named: bool) -> None:
    assert find_removal_blocker(FREE._replace(**change), "/p/repo", named=named, ignored=False) == why  # type: ignore[arg-type]


def test_worktree_when_nothing_was_done_in_it_yet_then_it_goes_only_by_name() -> None:
    fresh = FREE._replace(tree=FREE.tree._replace(head="a" * 40))
    assert "it has no work yet" in find_removal_blocker(fresh, "/p/repo", named=False, ignored=False)
    assert find_removal_blocker(fresh, "/p/repo", named=True, ignored=False) == ""


def test_worktree_when_only_ignored_files_are_left_then_a_word_lets_them_go() -> None:
    assert (
        find_removal_blocker(
            FREE._replace(changes=UncommittedFileCounts(ignored=3)), "/p/repo", named=False, ignored=True
        )
        == ""
    )


@pytest.mark.parametrize("cwd", ["/p/worktrees/repo-wt-x", "/p/worktrees/repo-wt-x/deep/er"])
def test_worktree_when_this_session_stands_in_it_then_it_stays(cwd: str) -> None:
    assert find_removal_blocker(FREE, cwd, named=True, ignored=True) == "this command is running in it"
    assert find_removal_blocker(FREE, "/p/worktrees/repo-wt-xy", named=True, ignored=True) == ""


@pytest.mark.parametrize(("ahead", "merged"), [(None, None), (0, True), (1, False)])
def test_merged_when_git_did_not_say_then_it_is_not_known(ahead: int | None, merged: bool | None) -> None:
    assert FREE._replace(ahead=ahead).is_merged is merged


@pytest.mark.parametrize(
    ("names", "what"),
    [([], ""), (["HEAD", "index"], ""), (["HEAD", "MERGE_HEAD"], "a merge"), (["rebase-merge"], "a rebase")],
)
def test_busy_when_git_has_left_a_file_of_it_then_that_goes_on(names: list[str], what: str) -> None:
    assert worktrees.detect_git_operation_in_progress(names) == what


def test_joined_when_entries_name_folders_then_those_of_this_very_one(tmp_path: Path) -> None:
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
    return FREE._replace(tree=Worktree(f"/w/{name}", f"wt/{name}", "b" * 40), base=base)


def test_worktrees_when_one_is_the_base_of_another_then_the_upper_one_can_go_first() -> None:
    low, middle, top, other = on("low", "main"), on("middle", "wt/low"), on("top", "wt/middle"), on("other", "main")
    assert worktrees.sort_for_removal([low, middle, other, top]) == [top, middle, low, other]
    every = [low, middle, top, other]
    assert worktrees.find_reason_to_keep_base_worktree(low, every) == "/w/middle is based on it"
    assert [worktrees.find_reason_to_keep_base_worktree(one, every) for one in (top, other)] == ["", ""]


def test_worktrees_when_two_are_each_others_base_then_each_keeps_the_other() -> None:
    one, two, alone = on("one", "wt/two"), on("two", "wt/one"), on("alone", "wt/alone")
    assert worktrees.sort_for_removal([one, two]) == [one, two]
    assert worktrees.find_reason_to_keep_base_worktree(one, [one, two]) == "/w/two is based on it"
    assert worktrees.find_reason_to_keep_base_worktree(two, [one, two]) == "/w/one is based on it"
    assert worktrees.find_reason_to_keep_base_worktree(alone, [alone]) == ""
