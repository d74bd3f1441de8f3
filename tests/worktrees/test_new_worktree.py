"""Where a new worktree starts, which hooks it gets, and what a failed creation leaves."""

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.work import changes, new_worktree
from sot_tui.work.branches import start_point
from sot_tui.work.working_copy import disposable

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
def test_worktree_when_created_then_it_starts_from_the_fetched_base(cloned, before, requested, start, base, warning):
    local = cloned.sh(f"{before}; git rev-parse main")
    made = create(cloned, requested)
    assert (made.base, cloned.checkout(A).base) == (start, base)
    assert cloned.sh("git rev-parse wt/a main").split() == [cloned.sh(f"git rev-parse {start}"), local]
    assert [line[: len(warning)] for line in made.errors] == [warning] * bool(warning)
    cloned.sh("save a 1", A)
    snapshot = changes.read_git_snapshot(made.path)
    assert (snapshot.ahead, [file.path for file in snapshot.files]) == (1, ["a"])


@pytest.mark.parametrize("requested", ["origin/nope", "nope", "main~1", "--all", "origin/*"])
def test_base_when_it_does_not_exist_then_nothing_is_made(cloned, requested):
    with pytest.raises(
        RefusedError, match=r"^there is no branch \S+ to start from; nothing was made. See `git branch -a`$"
    ):
        create(cloned, requested)
    assert not cloned.sh("git branch --list 'wt/*'")


def test_fetch_when_the_transport_hangs_then_it_is_given_up_and_could_not_have_prompted(cloned, monkeypatch):
    monkeypatch.setattr(start_point, "FETCH_TIMEOUT_S", 0.5)
    cloned.sh("git config remote.origin.uploadpack 'sleep 600 #'")
    assert "gave no answer" in create(cloned).errors[0]
    monkeypatch.setattr(start_point, "FETCH_TIMEOUT_S", 120)
    monkeypatch.setenv("GIT_ASKPASS", "ask")
    probe = "(exec </dev/tty) || echo $GIT_TERMINAL_PROMPT $SSH_ASKPASS_REQUIRE $GIT_ASKPASS >../seen #"
    cloned.sh(f"git config remote.origin.uploadpack '{probe}'")
    new_worktree.create_worktree(str(cloned.top), "b")
    assert (cloned.parent / "seen").read_text() == "0 never\n"


def test_creation_when_the_checkout_fails_then_nothing_is_left_and_the_name_is_free(shop):
    shop.sh("save .gitattributes 'one filter=lock'; git config filter.lock.clean cat")
    shop.sh("git config filter.lock.smudge false; git config filter.lock.required true")
    with pytest.raises(RefusedError, match="nothing was made"):
        create(shop)
    assert shop.sh("git branch --list 'wt/*'; git worktree list | sed 1d; ls .. .git/sot-tui-unfinished").split() == [
        "..:", "shop", ".git/sot-tui-unfinished:",
    ]  # fmt: skip
    shop.sh("git config filter.lock.smudge cat")
    assert not create(shop).errors


def test_creation_when_only_the_checkout_hook_fails_then_the_worktree_is_ours_with_a_warning(shop):
    shop.sh(f"mkdir .git/hooks; hook=.git/hooks/post-checkout; {REFUSING_HOOK}")
    assert "post-checkout hook failed" in create(shop).errors[0]
    assert (shop.top / ".git/worktrees/shop-wt-a/sot-tui-worktree").exists()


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
def test_hooks_when_their_folder_is_ignored_then_they_run_and_do_not_keep_the_worktree(shop, layout):
    shop.sh(f"{layout}; git config core.hooksPath $path")
    made = create(shop)
    assert shop.sh("git commit -q --allow-empty -m x 2>&1 || echo refused; git status --short", A) == "refused"
    ignored = shop.sh("git ls-files --others --ignored --exclude-standard", A).split()
    assert (made.errors, disposable.find_files_blocking_removal(made.path, ignored)) == ((), ())


@pytest.mark.parametrize("folder", ["untracked", "../shared", ".git/hooks"])
def test_hooks_when_they_cannot_be_brought_along_then_the_user_is_warned(shop, folder):
    shop.sh(f"mkdir {folder}; hook={folder}/pre-commit; {REFUSING_HOOK}; git config core.hooksPath {folder}")
    assert create(shop).errors == (f"these git hooks will not run there, because its {folder} lacks them: pre-commit",)
    assert not shop.sh("git status --short", A)
    shop.sh("git worktree add -q ../worktrees/by-hand")
    assert shop.checkout("worktrees/by-hand").notes == ("git hooks missing",)
