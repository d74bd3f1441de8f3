"""Commands in a worktree run its own code, on its own ports, and install into none of the user's environments."""

import base64
import fcntl
import json
import os
import socket
import zlib

import pytest

from sot_tui.work import git
from sot_tui.work.shell import variables
from sot_tui.work.working_copy import environment, isolation, ports, python_environments
from sot_tui.work.working_copy.python_startup import sitecustomize
from sot_tui.work.worktrees import Worktree
from tests.worktrees.linked import tree, write_files

__all__ = ["tree"]
pytestmark = pytest.mark.guard


@pytest.fixture
def copy(tree):
    return environment.WorkingCopy(tree.path, str(tree.git_folder), (tree.main,), tree.main)


def make_venv(folder, python='mkdir -p "$5/bin" "$5/lib/python3/site-packages"; touch "$5/bin/python"'):
    write_files(folder, {"pyvenv.cfg": "", "bin/python": f"#!/bin/sh\n{python}\n", "bin/pip": "#!/usr/bin/python\n"})
    (folder / "bin/python").chmod(0o755)
    return str(folder)


def test_variables_that_lead_to_the_main_checkout_lead_to_the_worktree(tree, copy, monkeypatch):
    main, own = tree.main, tree.path
    tree.sh("touch a.py; git add a.py")
    monkeypatch.chdir(main)
    by_direnv = {"ROOT": main, "CLAUDE_CONFIG_DIR": main}
    record = zlib.compress(json.dumps(by_direnv, separators=",:").encode())
    result = copy.adapt_environment({
        **by_direnv, "DIRENV_DIR": f"-{main}", "BY_HAND": main, "GOWORK": f"{main}/go.work",
        "DIRENV_DIFF": base64.urlsafe_b64encode(record).decode(),
        "PATH": f"{main}/bin:/x/sot-tui-python-1/bin:relative:/bin", "CARGO_TARGET_DIR": "/shared",
    })  # fmt: skip
    assert result["PATH"] == f"{own}/.venv/bin:{own}/venv/bin:{own}/bin:relative:/bin"
    assert [result[name] for name in ("ROOT", "DIRENV_DIR", "GOWORK")] == [own, f"-{own}", f"{own}/go.work"]
    assert result["CLAUDE_CONFIG_DIR"] == result["BY_HAND"] == main
    assert result["PYTHONPATH"] == python_environments.STARTUP_FOLDER
    assert result[sitecustomize.CHECKOUTS_VARIABLE] == f"{own}\n{main}"
    assert "CARGO_TARGET_DIR" not in result


def test_users_venv_is_lent_only_through_an_overlay(tree, copy):
    venv = make_venv(tree.shop.parent / "venv")
    result = copy.adapt_environment({"VIRTUAL_ENV": venv, "PATH": f"{venv}/bin:/bin", "PIP_TARGET": f"{venv}/lib"})
    overlay = result["PATH"].partition(":")[0]
    assert overlay.startswith(f"{tree.git_folder}/")
    assert venv not in result["PATH"]
    assert not {"VIRTUAL_ENV", "PIP_TARGET"} & result.keys()
    with open(f"{overlay}/pip") as script:
        assert f"exec {overlay}/python {venv}/bin/pip" in script.read()


def test_venv_when_it_is_not_the_projects_or_is_broken_then_it_is_not_lent(tree, copy):
    parent = tree.shop.parent
    (parent / "other/.git").mkdir(parents=True)
    for environ in (
        {"VIRTUAL_ENV": make_venv(parent / "other/.venv")},
        {"VIRTUAL_ENV": make_venv(tree.folder / ".venv")},
        {"VIRTUAL_ENV": make_venv(parent / "broken", 'mkdir -p "$5/bin"; exit 1')},
        {"CONDA_PREFIX": make_venv(parent / "conda"), "CONDA_DEFAULT_ENV": "base"},
    ):
        assert copy.adapt_environment(environ | {"PATH": "/bin"})["PATH"] == "/bin"
    write_files(parent / "other/.venv", {"lib/python3/site-packages/shop.pth": tree.main})
    assert copy.adapt_environment({"VIRTUAL_ENV": f"{parent}/other/.venv"})["PATH"].startswith(str(tree.git_folder))


def test_envrc_of_a_worktree_when_not_allowed_then_the_main_checkout_is_asked(tree, copy, monkeypatch):
    tree.write({".envrc": ""})
    for is_allowed, folder in ((False, tree.main), (True, tree.path)):
        monkeypatch.setattr(variables, "is_envrc_allowed", lambda *_, answer=is_allowed: answer)
        assert copy.read_shell({"SHELL": "/bin/sh", "PATH": "/bin"}, tree.path).environ["PWD"] == folder


def test_other_checkouts_include_neither_the_home_folder_nor_a_submodule(tmp_path, shop):
    repo = git.Repository(Worktree(os.environ["HOME"]), (Worktree(f"{tmp_path}/a"), Worktree(f"{tmp_path}/b")))
    assert environment.describe_working_copy(repo, f"{tmp_path}/a", "").others == (f"{tmp_path}/b",)
    shop.sh("mv .git ../module; echo 'gitdir: ../module' >.git")
    assert environment.find_working_copy(str(shop.top)) is None


def test_install_when_it_would_reach_the_users_environment_then_the_cause_is_named(tmp_path):
    top = tmp_path / "tree"
    copy, own, users = environment.WorkingCopy(str(top), "", ()), make_venv(top / "env"), make_venv(tmp_path / "env")
    assert isolation.find_shared_install(copy, f"{own}/bin/pip install x; npm ci", {}) == ""
    assert f"into your {users}" in isolation.find_shared_install(
        copy, "~/env/bin/pip install x", {"HOME": str(tmp_path)}
    )
    (top / "node_modules").symlink_to(tmp_path)
    assert "through a link" in isolation.find_shared_install(copy, "npm ci", {})


def test_check_when_it_would_run_another_checkouts_code_then_the_cause_is_named(tree, copy):
    def find(command):
        return isolation.find_foreign_code(copy, command, {"PATH": ""})

    main, enter = tree.main, f"cd {tree.main}\n"
    tree.write({"Makefile": enter, "check.sh": enter, "check": f"#!/bin/sh\n{enter}"})
    for command in (f"pytest {main}/one", "make", "sh check.sh", "./check"):
        assert find(command).startswith(f"it would test {main}"), command
    site = tree.folder / ".venv/lib/python3/site-packages"
    write_files(site, {"shop.pth": f"{main}\n"})
    assert "drops PYTHONPATH" in find("PYTHONPATH=src pytest")
    (scope := tree.folder / "node_modules/@shop").mkdir(parents=True)
    (scope / "installed").symlink_to(f"{main}/node_modules/installed")
    assert find(f"pytest --data {main}/untracked") == ""
    tree.write({"go.work": f"use {main}/lib"})
    assert find("true").startswith("go.work names")
    (scope / "own").symlink_to(f"{main}/lib")
    assert find("true").startswith("node_modules/@shop/own is a link")


def test_ports_stay_with_their_worktree_until_it_is_gone(tmp_path, monkeypatch):
    def is_free_and_locked(_):
        with open(f"{os.environ['XDG_STATE_HOME']}/sot/tui/ports/lock", "rb") as lock, pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True

    monkeypatch.setattr(ports, "BLOCKS", range(20000, 20001))
    monkeypatch.setattr(ports, "_is_free", is_free_and_locked)
    (first := tmp_path / "a").mkdir()
    assert ports.reserve_ports(str(first)) == ports.reserve_ports(str(first)) == 20000
    with pytest.raises(OSError, match="ports in a row"):
        ports.reserve_ports(str(tmp_path))
    first.rmdir()
    assert ports.reserve_ports(str(tmp_path)) == 20000


def test_ports_when_one_is_in_use_then_its_block_is_not_given(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        monkeypatch.setattr(ports, "BLOCKS", range(port, port + 1))
        with pytest.raises(OSError, match="ports in a row"):
            ports.reserve_ports(str(tmp_path))
