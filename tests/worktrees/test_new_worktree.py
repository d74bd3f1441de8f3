"""Where a new worktree starts, which hooks it gets, and what a failed creation leaves."""

import os

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import changes, new_worktree, repos, worktree_hooks, worktree_state, worktrees
from sot_tui.git.branches import start_point
from sot_tui.git.working_copy import disposable, setup_command
from sot_tui.git.worktree_journal import CREATION
from tests.merges.prepared import repo
from tests.worktrees.linked import fail_git, interrupt, list_unfinished, tree

__all__ = ["repo", "tree"]

A = "worktrees/shop-wt-a"
REFUSING_HOOK = "printf '#!/bin/sh\\nexit 1\\n' >$hook; chmod +x $hook"


def create(shop, base=""):
    return new_worktree.create_worktree(str(shop.top), "a", base)


@pytest.fixture
def cloned(shop):
    """A colleague has pushed to main and to a new branch v2. Neither has been fetched."""
    shop.add_origin()
    shop.sh("save theirs 1; git push -q; git switch -qc v2; save v2 1; git push -q origin v2", "team")
    return shop


@pytest.mark.parametrize(
    ("before", "requested", "start", "base", "warning"),
    [
        (":", "", "origin/main", "main", ""),
        ("git pull -q; save mine 1", "", "main", "main", ""),
        ("save mine 1", "", "main", "main", "main is 1 ahead of origin/main and 1 behind"),
        ("save mine 1", "origin/main", "origin/main", "main", ""),
        ("git remote set-head origin main", "origin/HEAD", "origin/main", "main", ""),
        ("git remote rename origin team", "", "team/main", "main", ""),
        (":", "origin/v2", "origin/v2", "v2", "created the local branch v2"),
        (":", "v2", "origin/v2", "v2", "created the local branch v2"),
        ("git config sot-tui.fetch false", "", "main", "main", ""),
        ("git fetch -q; mv ../origin ../away", "", "origin/main", "main", "could not fetch origin/main"),
    ],
)
def test_new_worktree_starts_from_the_fetched_base(cloned, before, requested, start, base, warning):
    local = cloned.sh(f"{before}; git rev-parse main")
    made = create(cloned, requested)
    assert (made.base, cloned.checkout(A).base) == (start, base)
    assert cloned.sh("git rev-parse wt/a main").split() == [cloned.sh(f"git rev-parse {start}"), local]
    assert [line[: len(warning)] for line in made.errors] == [warning] * bool(warning)
    cloned.sh("save a 1", A)
    snapshot = changes.read_git_snapshot(made.path)
    assert (snapshot.ahead, [file.path for file in snapshot.files]) == (1, ["a"])


@pytest.mark.parametrize("requested", ["origin/nope", "nope", "main~1", "--all", "origin/*"])
def test_missing_base_creates_nothing(cloned, requested):
    with pytest.raises(
        RefusedError, match=r"^there is no branch \S+ to start from; nothing was made. See `git branch -a`$"
    ):
        create(cloned, requested)
    assert not cloned.sh("git branch --list 'wt/*'")


@pytest.mark.guard
def test_start_name_that_is_not_a_branch_or_commit_is_refused(repo):
    repo.configure('remote "origin"', url=repo.main)
    for name in ("1" * 40, "missing", "origin/*"):
        with pytest.raises(start_point.NoBaseError):
            start_point.choose_start_point(str(repo.main), name)
    repo.git("branch", "right\u202eleft")
    assert sorted(start_point.list_base_choices(str(repo.main))[1]) == ["main", "wt/a", "wt/b"]


@pytest.mark.guard
def test_start_keeps_every_local_commit_and_names_doubts_if_the_remote_differs(repo):
    repo.configure('remote "origin"', url=repo.root / "gone")
    repo.git("update-ref", "refs/remotes/origin/main", "wt/a")
    start = start_point.choose_start_point(str(repo.main), "main")
    assert (start.commit, "could not fetch" in start.warnings[0]) == (repo.head(), True)
    repo.configure(fetch="false")
    repo.git("update-ref", "refs/heads/main", "wt/b")
    start = start_point.choose_start_point(str(repo.main), "main")
    assert (start.commit, start.warnings) == (
        repo.head("b"), ("main is 1 ahead of origin/main and 1 behind; starting from main",)
    )  # fmt: skip


def test_hung_fetch_is_given_up_and_could_not_have_prompted(cloned, monkeypatch):
    monkeypatch.setattr(start_point, "FETCH_TIMEOUT_S", 0.5)
    cloned.sh("git config remote.origin.uploadpack 'sleep 600 #'")
    assert "gave no answer" in create(cloned).errors[0]
    monkeypatch.setattr(start_point, "FETCH_TIMEOUT_S", 120)
    monkeypatch.setenv("GIT_ASKPASS", "ask")
    probe = "(exec </dev/tty) || echo $GIT_TERMINAL_PROMPT $SSH_ASKPASS_REQUIRE $GIT_ASKPASS >../seen #"
    cloned.sh(f"git config remote.origin.uploadpack '{probe}'")
    new_worktree.create_worktree(str(cloned.top), "b")
    assert (cloned.parent / "seen").read_text() == "0 never\n"


def test_failed_checkout_leaves_nothing_and_the_name_is_free(shop):
    shop.sh("save .gitattributes 'one filter=lock'; git config filter.lock.clean cat")
    shop.sh("git config filter.lock.smudge false; git config filter.lock.required true")
    with pytest.raises(RefusedError, match="nothing was made"):
        create(shop)
    assert shop.sh("git branch --list 'wt/*'; git worktree list | sed 1d; ls .. .git/sot-tui-unfinished").split() == [
        "..:", "shop", ".git/sot-tui-unfinished:",
    ]  # fmt: skip
    shop.sh("git config filter.lock.smudge cat")
    assert not create(shop).errors


@pytest.mark.guard
def test_bad_or_taken_name_creates_nothing(tree):
    tree.sh(f"git branch wt/b; mkdir ../shop-wt-c; git branch -m other; rm -r {tree.path}")
    for name, reason in {"../x": "40 letters", "a": "still lists", "b": "branch wt/b already", "c": "there al"}.items():
        with pytest.raises(RefusedError, match=reason):
            new_worktree.create_worktree(tree.main, name)


@pytest.mark.guard
def test_creation_starts_afresh_after_an_earlier_one_was_killed(tree):
    interrupt(tree, CREATION)
    (tree.git_folder / "index").unlink()
    assert worktree_state.find_interrupted_operation(repos.find_repository(tree.main), tree.path) == CREATION
    assert new_worktree.create_worktree(tree.main, "a").errors == ()
    assert setup_command.is_pending(tree.path)
    assert (worktrees.list_created_worktrees(tree.main), list_unfinished(tree.main)) == ([tree.path], [])


@pytest.mark.parametrize("words", [("worktree", "add"), ("branch", "--no-track")])
@pytest.mark.guard
def test_creation_leaves_nothing_if_git_fails(shop, monkeypatch, words):
    fail_git(monkeypatch, *words)
    with pytest.raises(RefusedError, match="disk error; nothing was made"):
        new_worktree.create_worktree(str(shop.top), "a")
    assert (shop.sh("git branch --list wt/a"), list_unfinished(shop.top)) == ("", [])


@pytest.mark.guard
def test_worktree_stays_with_a_warning_if_the_checkout_hook_fails(shop):
    shop.sh("mkdir .git/hooks; printf '#!/bin/sh\\nexit 1' >.git/hooks/post-checkout; chmod +x .git/hooks/*")
    made = new_worktree.create_worktree(str(shop.top), "a")
    assert "post-checkout hook failed" in made.errors[0]
    assert os.path.exists(f"{made.path}/one")
    assert (shop.top / ".git/worktrees/shop-wt-a/sot-tui-worktree").exists()


@pytest.mark.guard
def test_stacking_creates_nothing_if_the_checked_work_is_gone(shop):
    with pytest.raises(RefusedError):
        new_worktree.create_worktree(str(shop.top), "a", "gone", stack_on=shop.sh("git rev-parse HEAD"))


@pytest.mark.guard
def test_creation_succeeds_with_warnings_if_its_marks_cannot_be_written(shop, monkeypatch):
    monkeypatch.setattr(worktrees, "ORIGIN_FILE", "missing/origin")
    monkeypatch.setattr(setup_command, "PENDING_FILE", "missing/pending")
    warnings = new_worktree.create_worktree(str(shop.top), "a").errors
    assert warnings == ("its set-up will not run by itself", new_worktree.ORIGIN_NOT_RECORDED)


@pytest.mark.guard
def test_both_errors_are_reported_if_the_rollback_of_a_creation_fails_too(shop, monkeypatch):
    fail_git(monkeypatch, "worktree", "add", before=lambda: shop.sh("save a 1; git branch -f wt/a"))
    with pytest.raises(RefusedError, match=r"disk error; .* other commits"):
        new_worktree.create_worktree(str(shop.top), "a")


@pytest.mark.parametrize(
    "layout",
    [
        f"mkdir -p .husky/_; echo '*' >.husky/_/.gitignore; hook=.husky/_/pre-commit; {REFUSING_HOOK}; path=.husky/_",
        (
            "mkdir -p .husky/_; echo '*' >.husky/_/.gitignore; echo 'exit 1' >.husky/_/husky.sh; path=.husky;"
            "echo '. .husky/_/husky.sh' >.husky/pre-commit; chmod +x .husky/pre-commit; git add -A; git commit -qm H"
        ),
        f"mkdir hooks.o; hook=hooks.o/pre-commit; {REFUSING_HOOK}; path=./hooks.o/",
    ],
    ids=["husky 9", "husky 8", "an ignored folder"],
)
def test_hooks_in_an_ignored_folder_run_and_do_not_keep_the_worktree(shop, layout):
    shop.sh(f"{layout}; git config core.hooksPath $path")
    made = create(shop)
    assert shop.sh("git commit -q --allow-empty -m x 2>&1 || echo refused; git status --short", A) == "refused"
    ignored = shop.sh("git ls-files --others --ignored --exclude-standard", A).split()
    assert (made.errors, disposable.find_files_blocking_removal(made.path, ignored)) == ((), ())


@pytest.mark.parametrize("folder", ["untracked", "../shared", ".git/hooks"])
def test_user_is_warned_if_the_hooks_cannot_be_brought_along(shop, folder):
    shop.sh(f"mkdir {folder}; hook={folder}/pre-commit; {REFUSING_HOOK}; git config core.hooksPath {folder}")
    assert create(shop).errors == (f"these git hooks will not run there, because its {folder} lacks them: pre-commit",)
    assert not shop.sh("git status --short", A)
    shop.sh("git worktree add -q ../worktrees/by-hand")
    assert shop.checkout("worktrees/by-hand").notes == ("git hooks missing",)


@pytest.mark.guard
def test_hooks_that_cannot_be_copied_give_a_warning_and_nothing_else_is_copied(tree, monkeypatch):
    tree.shop.sh("git config core.hooksPath .; touch pre-commit secret.o; chmod +x pre-commit")
    (warning,) = worktree_hooks.copy_ignored_git_hooks_to_worktree(tree.main, tree.path)
    assert warning.endswith("lacks them: pre-commit")
    assert worktree_hooks.is_worktree_missing_hooks(tree.main, tree.path)
    assert not (tree.folder / "secret.o").exists()
    tree.shop.sh("git config core.hooksPath hooks")
    fail_git(monkeypatch, "ls-files")
    assert "were not copied" in worktree_hooks.copy_ignored_git_hooks_to_worktree(tree.main, tree.path)[0]
    tree.shop.sh("git config core.hooksPath /hooks")
    assert worktree_hooks.copy_ignored_git_hooks_to_worktree(tree.main, tree.path) == ()
