"""The review shows what would land, and its comments and marks last exactly as long as they apply."""

import os
from pathlib import Path

import pytest
from msgspec.structs import astuple

from sot_tui.base import json_values, paths
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import LoadDrafts, LoadReview, ReadDiff, ReadFileLinesForDiff, SaveReviewComment
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.engine.service import Engine
from sot_tui.git import diff
from sot_tui.git.changes import GitSnapshot
from sot_tui.git.reviews import views
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import DiffRange, ReviewComment, ReviewedVersion
from sot_tui.git.status import ChangedFile
from tests.reviews.repos import CODE, commit, files_below, git, open_review, review_folder, wait_for_texts, worktree
from tests.support.screens.real_engine import HOST, joined_dashboard

OURS = CODE.replace("= 1\n", "= ours\n")
FIXED = CODE.replace("= 1\n", "= theirs\n").replace("= 40\n", "= fix()\n")


def changed_lines(found, path):
    return [row.sign + row.text for row in found.rows[path] if row.sign in {"+", "-"}]


@pytest.mark.parametrize(
    "steps",
    [["merge main", "checkout --ours .", "commit -am M"], ["rebase main", "checkout --theirs .", "commit -am R"]],
)
def test_diff_since_the_last_look_shows_that_a_resolution_dropped_a_fix_of_the_base(repo, steps):
    tree = worktree(repo, "a")
    commit(tree, cart=OURS)
    viewed = review_folder(tree).entries["cart.py"].fingerprint
    commit(repo, cart=FIXED, unrelated="x\n")
    for step in steps:
        git(tree, *step.split(), check=False)
    git(tree, "-c", "core.editor=true", "rebase", "--continue", check=False)
    assert (tree / "cart.py").read_text() == OURS
    before = files_below(repo / ".git")
    found = review_folder(tree)
    assert changed_lines(found, "cart.py") == [
        *("-<<<<<<< main", "-value_1 = theirs", "-=======", "->>>>>>> what you saw"),
        *("-value_40 = fix()", "+value_40 = 40"),
    ]
    assert [(file.path, file.note) for file in found.files] == [("cart.py", "had a conflict")]
    assert found.entries["cart.py"].fingerprint != viewed
    assert files_below(repo / ".git") == before
    assert not review_folder(tree).files


def test_diff_since_the_last_look_shows_only_a_dropped_fix_after_the_base_is_merged(repo):
    tree = worktree(repo, "a")
    commit(tree, cart=OURS)
    review_folder(tree)
    commit(repo, cart=CODE.replace("= 40\n", "= fix()\n"))
    git(tree, "merge", "main")
    assert not review_folder(tree).files
    commit(repo, guard="check()\n")
    git(tree, "merge", "-s", "ours", "main")
    assert changed_lines(review_folder(tree), "guard.py") == ["-check()"]


@pytest.mark.parametrize(
    ("ours", "theirs", "keep", "status"),
    [
        ("printf '\\0a' >cart.py", "printf '\\0b' >cart.py", "HEAD", "modified"),
        ("printf '\\0a' >cart.py", "printf '\\0b' >cart.py", "main", "modified"),
        ("echo x >>cart.py", "rm cart.py", "HEAD", "added"),
        ("rm cart.py", "echo x >>cart.py", "HEAD", "deleted"),
    ],
)
def test_diff_since_the_last_look_lists_a_conflicted_file_that_has_no_markers(repo, ours, theirs, keep, status):
    tree = worktree(repo, "a")
    for folder, script in ((tree, ours), (repo, theirs)):
        git(folder, "-c", f"alias.do=!{script}", "do")
        commit(folder)
    review_folder(tree)
    git(tree, "merge", "main", check=False)
    git(tree, "read-tree", "--reset", "-u", keep)
    git(tree, "commit", "-m", "Merge")
    ((path, found_status, note),) = [astuple(file)[:3] for file in review_folder(tree).files]
    assert (path, found_status, note.endswith("had a conflict")) == ("cart.py", status, True)


@pytest.mark.guard
def test_diff_with_unknown_files_or_an_unknown_blob_is_an_error_rather_than_empty():
    snapshot = GitSnapshot(0, ("git failed",))
    with pytest.raises(UnreadableError, match="git failed"):
        views.build_review_diff(None, snapshot, DiffRange.SINCE_BASE, ReviewedVersion())
    with pytest.raises(RefusedError, match="not the id"):
        ReviewDiffReader(os.environ, writes=False).read_blob_lines(snapshot.work_tree, "--output=x")


@pytest.mark.guard
def test_change_whose_contents_were_not_read_cannot_be_marked_as_viewed():
    files = [
        ChangedFile("a", "M", blobs=("1", "2")),
        ChangedFile("a", "M"),
        ChangedFile("a", "M", "submodule", blobs=("1", "2")),
    ]
    assert [bool(views._fingerprint_file_change(file)) for file in files] == [True, False, False]


@pytest.mark.guard
def test_diff_since_seen_hides_nothing_if_that_version_is_doubtful_or_had_a_conflict(repo):
    def show(**changes):
        review = reader.build_diff(snapshot, DiffRange.SINCE_SEEN, seen.replace(**changes))
        return review.note, {entry.file.path: entry.generated for entry in review.files}

    tree = worktree(repo, "tax")
    reader = ReviewDiffReader(os.environ, writes=True)
    (tree / ".gitattributes").write_text("* linguist-generated\n")
    (tree / "data.py").write_text("\0mine")
    snapshot = reader.take_snapshot(str(tree))
    seen = ReviewedVersion(snapshot.tree, snapshot.fork, "tax")
    everything = {".gitattributes": "", "data.py": "generated"}
    assert show()[1] == {}
    assert show(branch="other") == show(tree="--cached") == show(fork="-x") == ("", everything)
    assert show(tree="1" * 40) == ("What you saw last is no longer stored. Showing all changes", everything)
    commit(repo, data="\0theirs", other="x\n")
    git(tree, "reset", "--hard", "main")
    snapshot = reader.take_snapshot(str(tree))
    note, files = snapshot and show()
    assert ("had a conflict" in note, files) == (True, {"data.py": ""})


def test_generated_files_are_recognized_by_name_or_declaration(repo):
    (repo / ".gitattributes").write_text(
        "api/** linguist-generated\nmine.lock -linguist-generated\n*.gen gitlab-generated=true\n"
        ".gitattributes linguist-generated\n"
    )
    (repo / "api").mkdir()
    for name in ("uv.lock", "api/go.sum", "api/client.py", "app.min.js", "mine.lock", "a.gen", "lock.py"):
        (repo / name).write_text(f"{name}\n")
    assert {path: entry.generated for path, entry in review_folder(repo).entries.items() if entry.generated} == {
        **dict.fromkeys(("uv.lock", "api/go.sum"), "lock file"),
        **dict.fromkeys(("api/client.py", "app.min.js", "a.gen"), "generated"),
    }


def test_different_hidden_characters_look_different():
    lines = [b"\xfc", b"\xe4", "\ufffd".encode(), "ü".encode(), "\u200b".encode(), "\ufeff".encode(), "\u202e".encode()]
    shown = [diff.reveal_hidden_characters(diff.decode_file_content(line)) for line in lines]
    assert shown == ["<FC>", "<E4>", "\ufffd", "ü", "<U+200B>", "<U+FEFF>", "<U+202E>"]


def test_small_files_are_still_shown_when_the_diff_text_is_too_long(repo, monkeypatch):
    monkeypatch.setattr(diff, "MAX_PATCH_CHARS", 1000)
    commit(repo, big="x" * 1000 + "\n", small="y\n")
    rows = review_folder(repo).rows
    assert [row.text for row in rows["big.py"] + rows["small.py"]] == ["Too many lines to show here", "y"]


async def test_viewed_mark_lapses_when_the_file_changes(comm_home, repo):
    (repo / "uv.lock").write_text("pinned\n")
    commit(repo, a="first\n", b="second\n")
    async with open_review(comm_home, repo) as opened:
        await wait_for_texts(opened, "+ first", "▸ uv.lock  new, lock file")
        assert "pinned" not in opened.screen_text()
        await opened.pilot.press("plus", "plus")
        await wait_for_texts(opened, "2 of 3 viewed", "▸ a.py  new, viewed", "✓ b.py")
        assert "first" not in opened.screen_text()
    (repo / "b.py").write_text("third\n")
    async with open_review(comm_home, repo) as opened:
        await opened.pilot.press("tab")
        await wait_for_texts(opened, "1 of 3 viewed", "✓ a.py", "+ third")
        await opened.pilot.press("g", "plus")
        await wait_for_texts(opened, "+ first")
        assert "of 3 viewed" not in opened.screen_text()


async def test_search_steps_through_the_matches_and_unfolds_files(comm_home, repo):
    (repo / "uv.lock").write_bytes(b"M\xfcller needle\n")
    commit(repo, a="x\n" * 100 + "a Needle\n", needle="y\n")
    async with open_review(comm_home, repo, (50, 20)) as opened:
        view = opened.app.screen.diff
        await opened.pilot.press("slash", *"needle")
        await wait_for_texts(opened, "1 of 3", "a Needle")
        assert view.get_path_and_line_at_cursor() == ("a.py", 101)
        await opened.pilot.press("down", "enter", "]")
        await wait_for_texts(opened, "3 of 3", "M<FC>ller needle")
        await opened.pilot.press("]", "[", "[")
        await wait_for_texts(opened, "2 of 3")
        assert view.get_path_and_line_at_cursor()[0] == "needle.py"
        await opened.pilot.press("slash", *"Needle")
        await wait_for_texts(opened, "1 of 1")
        await opened.pilot.press("left_square_bracket")
        await wait_for_texts(opened, "None in the diff")
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen.focused is view and "None in the diff" not in opened.screen_text())


def leave_comments(folder):
    store = ReviewStore(os.environ, str(folder))
    store.save_comment(ReviewComment("1", "a.py", 1, 1, quote="+1", text="Sent before", draft=False, sent="prompt:1"))
    store.save_comment(ReviewComment("2", "a.py", 1, 1, quote="+1", text="Delete this file", draft=False))
    return store


async def test_unsent_comments_become_a_draft_when_another_worktree_takes_the_path(comm_home, repo):
    tree = worktree(repo, "a")
    store = leave_comments(tree)
    git(repo, "worktree", "repair")
    commit(tree, a="1\n")
    assert store.count_unsent_comments() == 1
    git(repo, "worktree", "remove", str(tree))
    commit(worktree(repo, "a"), a="2\n")
    assert store.count_unsent_comments() == 0
    async with open_review(comm_home, tree, branch="a") as opened:
        await wait_for_texts(opened, "+ 2")
        assert not opened.app.screen.open_task.comments.by_id
        (draft,) = (await opened.engine.run_command(LoadDrafts())).drafts
        assert draft.text == "1 comment on your changes.\n\na.py:1\n> +1\nDelete this file"
        await opened.until(opened.app.dashboard.drafts.list_unsent)


async def test_comments_end_with_a_removed_worktree_but_not_with_a_missing_disk(comm_home, repo):
    removed = leave_comments(worktree(repo, "a"))
    unmounted = leave_comments(worktree(repo, "b"))
    git(repo, "worktree", "remove", removed.folder)
    repo.rename(away := repo.with_name("away"))
    assert not unmounted.is_worktree_removed()
    away.rename(repo)
    async with joined_dashboard(comm_home, reads_git=True) as opened:
        await opened.until(opened.app.dashboard.drafts.list_unsent)
        assert [draft.about for draft in opened.app.dashboard.drafts.list_unsent()] == ["Comments on a"]
    assert (len(removed.load_comments().comments), len(unmounted.load_comments().comments)) == (0, 2)


async def test_comments_stay_if_their_draft_cannot_be_saved(comm_home, repo):
    store = leave_comments(worktree(repo, "a"))
    git(repo, "worktree", "remove", store.folder)
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": HOST}) as engine:
        engine.core.get(open_user_store).save_draft = lambda _: "No space left on device"
        assert "No space left" in (await engine.run_command(LoadReview(store.folder))).error
    assert len(store.load_comments().comments) == 2


async def test_commands_explain_bad_input_and_their_results_survive_json(comm_home, repo):
    (repo / os.fsdecode(b"\xff")).write_bytes(b"\xfc\n")
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": HOST}) as engine:
        result = await engine.run_command(ReadDiff(str(repo), DiffRange.SINCE_SEEN))
        assert json_values.decode_value(type(result), json_values.encode_value(result)) == result
        blob = result.diff.files[0].file.blobs[1]
        assert (await engine.run_command(ReadFileLinesForDiff(str(repo), blob))).lines == ("\udcfc",)
        assert "not the id" in (await engine.run_command(ReadFileLinesForDiff(str(repo), "--batch"))).error
        assert (await engine.run_command(ReadDiff("relative"))).error == "folder is gone"
        outcome = await engine.run_command(SaveReviewComment(str(repo), ReviewComment("../x", text="x")))
        assert (outcome.succeeded, outcome.message) == (False, "a comment's id must be a number")
    assert not list(Path(paths.tui_state_folder(os.environ)).glob("reviews/**/*.json"))
