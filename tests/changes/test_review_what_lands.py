"""The review shows what would land, and its comments and marks last exactly as long as they apply."""

import os
from pathlib import Path

import pytest

from sot_tui.base import json_values, paths
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import LoadDrafts, LoadReview, ReadDiff, ReadFileLinesForDiff, SaveReviewComment
from sot_tui.engine.service import Engine
from sot_tui.engine.window_state_store import open_window_store
from sot_tui.work import diff
from sot_tui.work.review.store import ReviewStore
from sot_tui.work.review.values import DiffRange, ReviewComment
from tests.changes.repos import CODE, commit, files_below, git, open_review, review_folder, wait_for_texts, worktree
from tests.support.screens.real_engine import HOST, joined_dashboard

OURS = CODE.replace("= 1\n", "= ours\n")
FIXED = CODE.replace("= 1\n", "= theirs\n").replace("= 40\n", "= fix()\n")


def changed_lines(found, path):
    return [row.sign + row.text for row in found.rows[path] if row.sign in {"+", "-"}]


@pytest.mark.parametrize(
    "steps",
    [["merge main", "checkout --ours .", "commit -am M"], ["rebase main", "checkout --theirs .", "commit -am R"]],
)
def test_last_look_when_a_resolution_drops_the_bases_fix_then_that_is_shown(repo, steps):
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


def test_last_look_when_the_base_is_merged_then_only_a_fix_that_was_left_out_is_shown(repo):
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
def test_last_look_when_a_conflict_has_no_markers_then_the_file_is_still_listed(repo, ours, theirs, keep, status):
    tree = worktree(repo, "a")
    for folder, script in ((tree, ours), (repo, theirs)):
        git(folder, "-c", f"alias.do=!{script}", "do")
        commit(folder)
    review_folder(tree)
    git(tree, "merge", "main", check=False)
    git(tree, "read-tree", "--reset", "-u", keep)
    git(tree, "commit", "-m", "Merge")
    ((path, found_status, note),) = [file[:3] for file in review_folder(tree).files]
    assert (path, found_status, note.endswith("had a conflict")) == ("cart.py", status, True)


def test_generated_files_when_named_or_declared_so_then_they_are_recognized(repo):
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


def test_hidden_characters_when_they_differ_then_they_look_different():
    lines = [b"\xfc", b"\xe4", "\ufffd".encode(), "ü".encode(), "\u200b".encode(), "\ufeff".encode(), "\u202e".encode()]
    shown = [diff.reveal_hidden_characters(diff.decode_file_content(line)) for line in lines]
    assert shown == ["<FC>", "<E4>", "\ufffd", "ü", "<U+200B>", "<U+FEFF>", "<U+202E>"]


def test_diff_when_its_text_is_too_long_then_the_small_files_are_still_shown(repo, monkeypatch):
    monkeypatch.setattr(diff, "MAX_PATCH_CHARS", 1000)
    commit(repo, big="x" * 1000 + "\n", small="y\n")
    rows = review_folder(repo).rows
    assert [row.text for row in rows["big.py"] + rows["small.py"]] == ["Too many lines to show here", "y"]


async def test_viewed_mark_when_the_file_changes_then_it_lapses(comm_home, repo):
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


async def test_search_when_typed_then_it_goes_through_the_matches_and_unfolds_files(comm_home, repo):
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
        await wait_for_texts(opened, "No matches")
        await opened.pilot.press("escape")
        await opened.until(lambda: opened.app.screen.focused is view and "No matches" not in opened.screen_text())


def leave_comments(folder):
    store = ReviewStore(os.environ, str(folder))
    store.save_comment(ReviewComment("1", "a.py", 1, 1, quote="+1", text="Sent before", draft=False, sent="prompt:1"))
    store.save_comment(ReviewComment("2", "a.py", 1, 1, quote="+1", text="Delete this file", draft=False))
    return store


async def test_comments_when_another_worktree_takes_the_path_then_the_unsent_ones_become_a_draft(comm_home, repo):
    store = leave_comments(tree := worktree(repo, "a"))
    git(repo, "worktree", "repair")
    commit(tree, a="1\n")
    assert store.count_unsent_comments() == 1
    git(repo, "worktree", "remove", str(tree))
    commit(worktree(repo, "a"), a="2\n")
    assert store.count_unsent_comments() == 0
    async with open_review(comm_home, tree, branch="a") as opened:
        await wait_for_texts(opened, "+ 2")
        assert not opened.app.screen.comments.by_id
        (draft,) = (await opened.engine.run_command(LoadDrafts())).drafts
        assert draft.text == "1 comment on your changes.\n\na.py:1\n> +1\nDelete this file"
        await opened.until(opened.app.window_state.drafts.list_unsent)


async def test_comments_when_the_worktree_is_removed_then_they_end_but_not_when_the_disk_is_missing(comm_home, repo):
    removed = leave_comments(worktree(repo, "a"))
    unmounted = leave_comments(worktree(repo, "b"))
    git(repo, "worktree", "remove", removed.folder)
    repo.rename(away := repo.with_name("away"))
    assert not unmounted.is_worktree_removed()
    away.rename(repo)
    async with joined_dashboard(comm_home, reads_git=True) as opened:
        await opened.until(opened.app.window_state.drafts.list_unsent)
        assert [draft.about for draft in opened.app.window_state.drafts.list_unsent()] == ["Comments on a"]
    assert (len(removed.load_comments().comments), len(unmounted.load_comments().comments)) == (0, 2)


async def test_comments_when_their_draft_cannot_be_saved_then_they_stay(comm_home, repo):
    store = leave_comments(worktree(repo, "a"))
    git(repo, "worktree", "remove", store.folder)
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": HOST}) as engine:
        engine.core.get(open_window_store).save_draft = lambda _: "No space left on device"
        assert "No space left" in (await engine.run_command(LoadReview(store.folder))).fault
    assert len(store.load_comments().comments) == 2


async def test_commands_when_their_input_is_bad_then_they_say_why_and_results_survive_json(comm_home, repo):
    (repo / os.fsdecode(b"\xff")).write_bytes(b"\xfc\n")
    async with Engine(CommHome(str(comm_home)), {**os.environ, "SOT_SELF_HOST": HOST}) as engine:
        result = await engine.run_command(ReadDiff(str(repo), DiffRange.SINCE_SEEN))
        assert json_values.decode_value(type(result), json_values.encode_value(result)) == result
        blob = result.diff.files[0].file.blobs[1]
        assert (await engine.run_command(ReadFileLinesForDiff(str(repo), blob))).lines == ("\udcfc",)
        assert "not the id" in (await engine.run_command(ReadFileLinesForDiff(str(repo), "--batch"))).fault
        assert (await engine.run_command(ReadDiff("relative"))).fault == "folder is gone"
        outcome = await engine.run_command(SaveReviewComment(str(repo), ReviewComment("../x", text="x")))
        assert (outcome.good, outcome.sentence) == (False, "a comment's id must be a number")
    assert not list(Path(paths.tui_state_folder(os.environ)).glob("reviews/**/*.json"))
