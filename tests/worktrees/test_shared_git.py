"""A worktree leaves the git hooks and settings of the main checkout as it found them."""

import os
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import removal, side_folders
from sot_tui.git.working_copy import approval, setup_command, shared_changes
from tests.worktrees.linked import LinkedWorktree, tree

__all__ = ["tree"]
pytestmark = pytest.mark.guard

HOOKS = 'hooks="$(git rev-parse --git-common-dir)/hooks"; mkdir -p "$hooks"; '
TOOL = "printf '#!/bin/sh\\ncat\\n' >tool.o; chmod +x tool.o; "
WRITE_HOOK = 'printf \'#!/bin/sh\\nexec "%s/tool.o"\\n\' "$PWD" >"$hooks/pre-commit"; chmod +x "$hooks/pre-commit"'
MOVE_ASIDE = 'if grep -qs mine "$hooks/pre-commit"; then mv "$hooks/pre-commit" "$hooks/pre-commit.legacy"; fi; '
INSTALLERS = {
    "hook": TOOL + HOOKS + WRITE_HOOK,
    "hook with a backup": TOOL + HOOKS + MOVE_ASIDE + WRITE_HOOK,
    "link": TOOL + HOOKS + 'ln -sf "$PWD/tool.o" "$hooks/pre-commit"',
    "hooks path": 'mkdir -p hooks.o; git config core.hooksPath "$PWD/hooks.o"',
    "filter": TOOL + 'git config filter.strip.clean "$PWD/tool.o"; git config filter.strip.required true',
    "one of several values": 'git config --add include.path "$PWD/settings.o"',
}
INSTALL_HOOK = INSTALLERS["hook with a backup"]


def install_users_own(tree):
    tree.shop.sh(HOOKS + r"""printf '#!/bin/sh\n# mine \377\n' >"$hooks/pre-commit"; chmod 750 "$hooks/pre-commit" """)
    tree.shop.sh("git config core.hooksPath .git/hooks; git config filter.strip.clean cat")
    tree.shop.sh("git config --add include.path one.inc; git config --add include.path two.inc")


def read_shared(tree):
    hooks = {path.name: (path.lstat().st_mode, path.read_bytes()) for path in tree.shop.top.glob(".git/hooks/*")}
    return hooks, sorted(tree.shop.sh("git config --local --list").splitlines())


def set_up(tree, command):
    return setup_command.run_setup(tree.path, command, lambda argv, env: subprocess.call(argv, cwd=tree.path, env=env))


def remove(tree, **terms):
    removal.remove(tree.home.clock, *tree.read_state(), removal.RemovalTerms(deletes_ignored=True, **terms))


def begin_setup(tree):
    running = ExitStack()
    running.enter_context(shared_changes.undoing_changes(tree.main, tree.path, print))
    return running


@pytest.mark.parametrize("installer", INSTALLERS)
def test_what_a_setup_replaces_is_put_back_even_if_it_fails(tree, capfd, installer):
    install_users_own(tree)
    before = read_shared(tree)
    assert set_up(tree, f"{INSTALLERS[installer]}; exit 3") == 3
    assert read_shared(tree) == before
    assert "That is undone" in capfd.readouterr().err


@pytest.mark.parametrize("installer", INSTALLERS)
def test_what_a_setup_adds_stays_until_its_worktree_is_removed(tree, capfd, installer):
    before = read_shared(tree)
    set_up(tree, INSTALLERS[installer])
    assert read_shared(tree) != before
    assert "until this worktree is removed" in capfd.readouterr().err
    remove(tree)
    assert read_shared(tree) == before


def test_what_a_setup_added_goes_when_its_deleted_worktree_is_discarded(tree):
    set_up(tree, INSTALL_HOOK)
    shutil.rmtree(tree.folder)
    assert "the git hook pre-commit" in shared_changes.describe_broken_parts(tree.main, tree.path)
    remove(tree, discards=True)
    assert shared_changes.describe_broken_parts(tree.main, tree.path) == ""
    tree.shop.sh("save mine 1")


def test_changes_that_do_not_point_into_the_worktree_stay(tree):
    install_users_own(tree)
    set_up(tree, HOOKS + 'echo "$PWD-2/tool" >>"$hooks/pre-commit"; git config --add safe.directory "$PWD"')
    after = read_shared(tree)
    assert b"-2/tool" in after[0]["pre-commit"][1]
    remove(tree)
    assert read_shared(tree) == after


@pytest.mark.parametrize("discards", [False, True])
@pytest.mark.parametrize("installer", ["hook", "link", "hooks path", "filter"])
def test_what_the_agent_installs_keeps_the_worktree(tree, installer, discards):
    tree.sh(INSTALLERS[installer])
    before = read_shared(tree)
    with pytest.raises(RefusedError, match=r"main checkout needs it for the git (hook pre-commit|setting)"):
        remove(tree, discards=discards)
    assert read_shared(tree) == before
    tree.shop.sh("rm -f .git/hooks/pre-commit; " + INSTALLERS[installer])  # as the message advises
    remove(tree, discards=discards)


def test_added_hook_that_the_user_has_edited_is_kept_with_its_worktree(tree):
    set_up(tree, INSTALL_HOOK)
    tree.shop.sh("echo '# mine' >>.git/hooks/pre-commit")
    with pytest.raises(RefusedError, match="pre-commit"):
        remove(tree)
    assert "# mine" in tree.shop.sh("cat .git/hooks/pre-commit")


def test_edit_during_a_setup_is_not_lost(tree):
    install_users_own(tree)
    with begin_setup(tree):
        tree.sh(INSTALL_HOOK)
        tree.shop.sh("echo '# edited' >>.git/hooks/pre-commit")
    assert tree.shop.sh(f"grep -rl edited {side_folders.get_path(side_folders.SHARED_GIT, tree.main + '/.git')}")


@pytest.mark.parametrize("has_hook", [False, True])
@pytest.mark.parametrize("order", ["aaabbb", "ababab", "aabbab", "aababb", "aabbba", "abbaab"])
def test_setups_that_overlap_do_not_take_each_others_hook_for_the_users(tree, order, has_hook):
    """Each letter is the next step of that worktree's set-up: it begins, installs the hook, and ends."""
    if has_hook:
        install_users_own(tree)
    before = read_shared(tree)
    trees = {"a": tree, "b": LinkedWorktree(tree.shop, "b")}

    def take_steps(worktree):
        with begin_setup(worktree):
            yield
            worktree.sh(INSTALL_HOOK)
            yield
        yield

    steps = {name: take_steps(worktree) for name, worktree in trees.items()}
    for name in order:
        next(steps[name])
    for worktree in trees.values():
        remove(worktree)
    assert read_shared(tree) == before


def stop_setup_after_installing(tree, signal_number):
    command = f"{INSTALL_HOOK}; echo installed; exec cat"
    tree.sh(f"touch {tree.git_folder / setup_command.PENDING_FILE}")
    subprocess.run(["git", "config", "sot-tui.setup", command], cwd=tree.main, check=True)
    approval.approve(f"{tree.main}/.git", command)
    before = read_shared(tree)
    argv = [sys.executable, "-m", setup_command.__name__, tree.path]
    with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True) as process:
        assert b"installed" in process.stdout.readline()
        os.killpg(process.pid, signal_number)
        process.wait()
    return before


def test_setup_whose_terminal_is_closed_is_undone(tree):
    install_users_own(tree)
    assert stop_setup_after_installing(tree, signal.SIGHUP) == read_shared(tree)


def test_killed_setup_keeps_its_worktree_until_the_next_one_puts_the_hook_back(tree):
    install_users_own(tree)
    before = stop_setup_after_installing(tree, signal.SIGKILL)
    assert "pre-commit" in shared_changes.find_reason_to_keep(tree.main, tree.path)
    set_up(tree, INSTALL_HOOK)
    assert read_shared(tree) == before


def test_setup_still_runs_if_nothing_can_be_recorded(tree, capfd):
    folder = side_folders.create(side_folders.SHARED_GIT, f"{tree.main}/.git")
    os.mkdir(f"{folder}/record.json.lock")
    assert set_up(tree, INSTALL_HOOK) == 0
    assert "cannot be undone" in capfd.readouterr().err
    with pytest.raises(RefusedError, match="pre-commit"):
        remove(tree)
