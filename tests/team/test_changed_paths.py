"""The files that a task has changed, as its fellow tasks see them in `sot-tui list`."""

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.git.branches.base_branch import write_worktree_origin
from sot_tui.git.changed_paths import list_changed_paths
from sot_tui.git.repos import find_git_folder
from sot_tui.git.runner import READ_TIMEOUT_S
from sot_tui.git.worktrees import WorktreeOrigin
from tests.planned.stand_ins import commit, git


def list_changes(folder):
    return list_changed_paths(str(folder), "main", READ_TIMEOUT_S)


@pytest.fixture(params=["sha1", "sha256"])
def shop(request, tmp_path):
    folder = tmp_path / "shop"
    git(tmp_path, "init", "-qb", "main", f"--object-format={request.param}", "shop")
    (folder / "link").symlink_to("same")
    commit(folder, dict.fromkeys(("edited", "removed", "same", "undone"), "1\n") | {".gitignore": "ignored\n"})
    git(folder, "worktree", "add", "-qb", "tax", "../tax")
    return folder


def test_every_kind_of_change_is_named_but_not_those_of_the_base(shop):
    tax = shop.with_name("tax")
    assert list_changes(tax) == []
    commit(shop, {"on main": "1\n"})
    commit(tax, {"committed": "1\n", "undone": "2\n"})
    for name, text in {"edited": "22\n", "same": "1\n", "undone": "1\n", "nöw\tone": "", "ignored": ""}.items():
        (tax / name).write_text(text)
    (tax / "removed").unlink()
    (tax / "link").unlink()
    (tax / "link").symlink_to("same")
    assert list_changes(tax) == ["committed", "edited", "nöw\tone", "removed"]


def test_work_of_the_task_below_and_files_outside_a_sparse_checkout_are_not_named(shop):
    commit(shop.with_name("tax"), {"tax/rates": "1\n"})
    git(shop, "worktree", "add", "-qb", "vat", "../vat", "tax")
    vat = shop.with_name("vat")
    write_worktree_origin(find_git_folder(str(vat)), WorktreeOrigin("tax", git(vat, "rev-parse", "HEAD")))
    commit(vat, {"vat": "1\n"})
    git(vat, "sparse-checkout", "set", "docs")
    assert list_changes(vat) == ["vat"]


def test_folder_that_is_no_checkout_is_not_taken_for_the_repository_above_it(shop):
    (shop / "gone").mkdir()
    with pytest.raises(UnreadableError):
        list_changes(shop / "gone")
