"""Files that change in the main checkout while a task works are named, even if the turn's times are missing."""

import os
import time

import pytest

from sot_tui.git.checks.stray_files import list_main_checkout_changes, remember_main_checkout
from tests.planned.stand_ins import git, make_repository


@pytest.fixture
def main(tmp_path):
    folder = make_repository(tmp_path / "shop")
    git(folder, "worktree", "add", "-q", tmp_path / "task")
    (folder / "mine").write_text("from before the task")
    remember_main_checkout(str(tmp_path / "task"))
    return folder


def check(main, began, ended):
    return list_main_checkout_changes(str(main.parent / "task"), f"{main}/.git", began, ended)


def write(path, at):
    path.write_text("changed")
    os.utime(path, (at, at))


@pytest.mark.parametrize("clock_step", [0, -600, 600])
def test_edit_is_named_without_the_turns_start(main, clock_step):
    write(main / "cart.py", time.time() + clock_step)
    assert check(main, 0.0, time.time()) == ("cart.py",)


def test_edit_stays_named_through_later_turns_until_it_is_undone(main):
    now = time.time()
    write(main / "cart.py", now)
    check(main, now - 1, now)
    write(main / "between-the-turns", now + 100)
    assert check(main, now + 200, now + 201) == ("cart.py",)
    git(main, "checkout", "cart.py")
    write(main / "before-a-second-check", now)
    assert check(main, now + 200, now + 201) == ()
