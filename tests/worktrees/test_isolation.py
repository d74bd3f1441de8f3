"""Commands in a worktree run its own code, on its own ports, and install into none of the user's environments."""

import base64
import fcntl
import json
import os
import socket
import sys
import zlib
from importlib.machinery import PathFinder
from types import SimpleNamespace

import pytest

from sot_tui.git.shell import variables
from sot_tui.git.working_copy import environment, isolation, ports, python_environments
from sot_tui.git.working_copy.python_startup import sitecustomize
from sot_tui.git.worktrees import Repository, Worktree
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
    main = tree.main
    own = tree.path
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


def test_venv_is_not_shared_if_it_is_broken_or_not_the_projects(tree, copy):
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


def test_main_checkout_is_asked_if_a_worktrees_envrc_is_not_allowed(tree, copy, monkeypatch):
    tree.write({".envrc": ""})
    for is_allowed, folder in ((False, tree.main), (True, tree.path)):
        monkeypatch.setattr(variables, "is_envrc_allowed", lambda *_, answer=is_allowed: answer)
        assert copy.read_shell({"SHELL": "/bin/sh", "PATH": "/bin"}, tree.path).environ["PWD"] == folder


def test_other_checkouts_include_neither_the_home_folder_nor_a_submodule(tmp_path, shop):
    repo = Repository(Worktree(os.environ["HOME"]), (Worktree(f"{tmp_path}/a"), Worktree(f"{tmp_path}/b")))
    assert environment.describe_working_copy(repo, f"{tmp_path}/a", "").others == (f"{tmp_path}/b",)
    shop.sh("mv .git ../module; echo 'gitdir: ../module' >.git")
    assert environment.find_working_copy(str(shop.top)) is None


def test_install_that_would_reach_the_users_environment_names_the_cause(tmp_path):
    top = tmp_path / "tree"
    copy = environment.WorkingCopy(str(top), "", ())
    own = make_venv(top / "env")
    users = make_venv(tmp_path / "env")
    assert isolation.find_shared_install(copy, f"{own}/bin/pip install x; npm ci", {}) == ""
    assert f"into your {users}" in isolation.find_shared_install(
        copy, "~/env/bin/pip install x", {"HOME": str(tmp_path)}
    )
    (top / "node_modules").symlink_to(tmp_path)
    assert "through a link" in isolation.find_shared_install(copy, "npm ci", {})


def test_check_that_would_run_another_checkouts_code_names_the_cause(tree, copy):
    def find(command):
        return isolation.find_foreign_code(copy, command, {"PATH": ""})

    main = tree.main
    enter = f"cd {tree.main}\n"
    tree.write({"Makefile": enter, "check.sh": enter, "check": f"#!/bin/sh\n{enter}"})
    for command in (f"pytest {main}/one", "make", "sh check.sh", "./check"):
        assert find(command).startswith(f"it would test {main}"), command
    site = tree.folder / ".venv/lib/python3/site-packages"
    write_files(site, {"shop.pth": f"{main}\n"})
    assert "drops PYTHONPATH" in find("PYTHONPATH=src pytest")
    scope = tree.folder / "node_modules/@shop"
    scope.mkdir(parents=True)
    (scope / "installed").symlink_to(f"{main}/node_modules/installed")
    assert find(f"pytest --data {main}/untracked") == ""
    tree.write({"go.work": f"use {main}/lib"})
    assert find("true").startswith("go.work names")
    (scope / "own").symlink_to(f"{main}/lib")
    assert find("true").startswith("node_modules/@shop/own is a link")


@pytest.fixture
def python(tmp_path, monkeypatch):
    """Return the `sys` of an interpreter that starts in the worktree `own`, beside the checkout `main`."""
    top = tmp_path.resolve()
    for name in ("own/both.py", "main/both.py", "main/deleted.py", "main/.venv/site-packages/library.py"):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).touch()
    made = SimpleNamespace(top=top, argv=["pytest"], path=[], modules={}, prefix="/usr", exit=sys.exit)
    made.meta_path = [SimpleNamespace(find_spec=lambda name, _: PathFinder.find_spec(name, made.path))]
    monkeypatch.setattr(sitecustomize, "sys", made)
    monkeypatch.setenv(sitecustomize.CHECKOUTS_VARIABLE, f"{top}/own\n{top}/main")
    monkeypatch.chdir(top / "own")
    return made


def locate(python, name, folder):
    python.path = [f"{python.top}/{folder}"]
    return os.path.relpath(python.meta_path[0].find_spec(name, None).origin, python.top)


def install_from_main(python, site):
    (python.top / site).mkdir(parents=True, exist_ok=True)
    (python.top / site / "shop.pth").write_text(f"{python.top}/main\n")


def test_import_loads_the_worktree_instead_of_another_checkout(python):
    python.path = [f"{python.top}/main"]
    mapping = {"both": f"{python.top}/main/both"}
    python.modules["__editable___shop_finder"] = SimpleNamespace(MAPPING=mapping)
    sitecustomize._redirect_imports()
    assert (python.path, mapping) == ([f"{python.top}/own"], {"both": f"{python.top}/own/both"})
    assert locate(python, "both", "main") == "own/both.py"
    with pytest.raises(ModuleNotFoundError):
        locate(python, "deleted", "main")
    site = "main/.venv/site-packages"
    (python.top / "own/library.py").touch()
    assert locate(python, "library", site) == f"{site}/library.py"
    install_from_main(python, site)
    assert locate(python, "library", site) == "own/library.py"


@pytest.mark.parametrize(("program", "folder"), [("/bin/sot-tui", "own"), ("pytest", "main")])
def test_import_is_left_alone_in_our_own_hook_or_in_the_other_checkout(python, program, folder):
    python.argv = [program]
    os.chdir(python.top / folder)
    sitecustomize._redirect_imports()
    assert locate(python, "both", "main") == "main/both.py"


@pytest.mark.parametrize(
    ("prefix", "has_install", "is_refused"),
    [("main/.venv", False, True), ("shared", True, True), ("shared", False, False), ("own/.venv", True, False)],
)
def test_pip_install_is_refused_if_the_environment_serves_another_checkout(python, prefix, has_install, is_refused):
    sitecustomize._redirect_imports()
    python.argv = ["pip", "install", "."]
    python.prefix = f"{python.top}/{prefix}"
    python.path = [f"{python.prefix}/site-packages"]
    refusals = []
    python.exit = refusals.append
    if has_install:
        install_from_main(python, f"{prefix}/site-packages")
    python.meta_path[0].find_spec("pip", None)
    assert bool(refusals) is is_refused


def test_ports_stay_with_their_worktree_until_it_is_gone(tmp_path, monkeypatch):
    def is_free_and_locked(_):
        with open(f"{os.environ['XDG_STATE_HOME']}/sot/tui/ports/lock", "rb") as lock, pytest.raises(BlockingIOError):
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True

    monkeypatch.setattr(ports, "BLOCKS", range(20000, 20001))
    monkeypatch.setattr(ports, "_is_free", is_free_and_locked)
    first = tmp_path / "a"
    first.mkdir()
    assert ports.reserve_ports(str(first)) == ports.reserve_ports(str(first)) == 20000
    with pytest.raises(OSError, match="ports in a row"):
        ports.reserve_ports(str(tmp_path))
    first.rmdir()
    assert ports.reserve_ports(str(tmp_path)) == 20000


def test_port_block_is_not_assigned_if_one_of_its_ports_is_in_use(tmp_path, monkeypatch):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        monkeypatch.setattr(ports, "BLOCKS", range(port, port + 1))
        with pytest.raises(OSError, match="ports in a row"):
            ports.reserve_ports(str(tmp_path))
