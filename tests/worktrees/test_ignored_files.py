"""Which ignored files are copied into a worktree, and which may be deleted with it."""

import errno
import os
import shutil

import pytest

from sot_tui.git import ignored_files
from sot_tui.git.working_copy import disposable, python_environments
from sot_tui.git.working_copy.disposable import UntrackedFiles
from tests.worktrees.linked import tree, write_files

__all__ = ["tree"]
pytestmark = pytest.mark.guard


def find_blocking(tree, *names):
    return disposable.find_files_blocking_removal(tree.path, names)


def test_ignored_files_block_a_removal_unless_they_can_be_made_again(tree, monkeypatch):
    tree.configure(made="out gen/code")
    kept = ["data/a", "gen/a", "src/gen/code/a"]
    tree.write(dict.fromkeys([*kept, "node_modules/a", "src/out/a", "gen/code/a", *(f"many/{n}" for n in "1234")], ""))
    (tree.folder / "link").symlink_to("node_modules/../src/out")
    assert find_blocking(tree, "data/", "gen/", "src/", "node_modules/", "many/", "link") == (*kept, "many/", "link")

    def refuse(_):
        raise PermissionError

    monkeypatch.setattr(os, "listdir", refuse)
    assert find_blocking(tree, "data/") == ("data",)


def test_files_from_the_set_up_are_disposable_only_while_unchanged(tree):
    tree.write({".gitignore": "*.o\nbuild/\nstore/\n", "earlier.o": "", "earlier": ""})
    with disposable.record_new_files(tree.path):
        tree.write(
            dict.fromkeys(
                ("new.o", "edited.o", "build/a", "store/a", "env/pyvenv.cfg", "src/a", ".coverage", "a.pyc"), ""
            )
        )
    tree.write({"edited.o": "work", "build/later": "", "store/later": "", "src/later": ""})
    assert find_blocking(tree, "earlier.o", "new.o", "edited.o", "build/", "store/") == (
        "earlier.o", "edited.o", "store/later"
    )  # fmt: skip
    assert disposable.split_untracked_files(tree.path) == UntrackedFiles(
        ["earlier", "src/later"], [".coverage", "a.pyc", "src/a"]
    )


def test_hash_tells_a_link_from_its_target_and_opens_only_files(tmp_path):
    (tmp_path / "file").touch()
    (tmp_path / "link").symlink_to("file")
    assert len({disposable.hash_file(f"{tmp_path}/{name}") for name in ("file", "link", ".")}) == 3


def test_copy_takes_only_ignored_files_and_overwrites_or_follows_nothing(tree):
    outside = tree.shop.parent / "outside"
    outside.mkdir()
    names = ["new.o", "own.o", "out/a.o", "secret", "rules/.gitignore", "link.o"]
    write_files(tree.shop.top, dict.fromkeys(names[:-1], "main"))
    (tree.shop.top / "link.o").symlink_to("new.o")
    (tree.folder / "out").symlink_to(outside)
    tree.write({"own.o": "own"})
    assert ignored_files.copy_ignored_files(tree.main, tree.path, names) == ()
    assert [name for name in names if (tree.folder / name).exists()] == ["new.o", "own.o", "link.o"]
    assert (tree.folder / "link.o").is_symlink()
    assert find_blocking(tree, "new.o", "own.o", "link.o") == ("own.o",)


def test_copy_is_private_while_written_and_a_failure_leaves_no_part(tree, monkeypatch):
    write_files(tree.shop.top, {"a.o": "secret", "b.o": "secret"})
    modes = []

    def fill_disk(_source, copy, **_):
        modes.append(os.stat(copy).st_mode & 0o777)
        tree.write({"b.o": "the agent's"})
        raise OSError(errno.ENOSPC, "full")

    monkeypatch.setattr(shutil, "copy2", fill_disk)
    errors = ignored_files.copy_ignored_files(tree.main, tree.path, ["a.o", "b.o"])
    assert (errors, modes) == (("a.o was not copied: full", "b.o was not copied: File exists"), [0o600])
    assert not (tree.folder / "a.o").exists()
    assert (tree.folder / "b.o").read_text() == "the agent's"


def test_user_is_told_if_the_include_file_is_not_text(shop):
    for data in (b"caf\xe9.o\n", b"abc.o\0\n"):
        (shop.top / ignored_files.INCLUDE_FILE).write_bytes(data)
        (warning,) = ignored_files.copy_project_files(str(shop.top), str(shop.top))
        assert warning.startswith("the ignored files were not copied: .worktreeinclude")


def test_copied_venv_points_at_the_worktree_and_other_files_stay_as_they_are(tree, monkeypatch):
    monkeypatch.setattr(python_environments, "_MAX_SCRIPT_BYTES", 500)
    script = f"#!{tree.main}/env.o/bin/python\n"
    same = {"env.o/bin/binary": f"{script}\0", "env.o/bin/big": script * 50, "tools.o/bin/run": script}
    write_files(tree.shop.top, files := {"env.o/pyvenv.cfg": "", "env.o/bin/pip": script, **same})
    (tree.shop.top / "env.o/bin/link").symlink_to(tree.shop.top / "env.o/bin/pip")
    assert ignored_files.copy_ignored_files(tree.main, tree.path, [*files, "env.o/bin/link"]) == ()
    assert (tree.folder / "env.o/bin/pip").read_text() == f"#!{tree.path}/env.o/bin/python\n"
    assert (tree.shop.top / "env.o/bin/pip").read_text() == script
    assert {name: (tree.folder / name).read_text() for name in same} == same
