"""Old git, bare clones, and any login shell at the other end of ssh."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest
from hypothesis import given, strategies as st

from sot_tui.client import rpc
from sot_tui.client.endpoints import SshEndpoint
from sot_tui.git import worktrees
from tests.support.e2e.cli_sandbox import CliSandbox
from tests.support.isolation import SYSTEM_PATH
from tests.support.programs import require_program

OLD_GIT = f"""#!/bin/sh
case "$*" in
*"worktree list"*-z) echo "error: unknown switch z" >&2; exit 129 ;;
*"worktree list"*) {shutil.which("git")} "$@" | grep -v -e ^locked -e ^prunable ;;
*) exec {shutil.which("git")} "$@" ;;
esac
"""


def git(folder, words):
    command = ["git", "-c", "user.name=Ann", "-c", "user.email=ann@example.org", *words.split()]
    subprocess.run(command, cwd=folder, check=True, capture_output=True)


@pytest.mark.parametrize(
    ("clone", "old"), [("api", True), ("api/.bare", True), ("api/.git", False), ("api.git", False)]
)
def test_worktree_verbs_work_with_an_old_git_or_a_bare_clone(comm_home, tmp_path, clone, old):
    box = CliSandbox(comm_home.parent)
    cwd = tmp_path / clone.partition("/")[0]
    git(box.work, "init -b trunk")
    git(box.work, "commit --allow-empty -m a")
    git(tmp_path, f"clone {'--bare' * (clone != 'api')} {box.work} {clone}")
    if clone == "api/.bare":
        (cwd / ".git").write_text("gitdir: ./.bare\n")
    if old:
        (tmp_path / "git").write_text(OLD_GIT)
        (tmp_path / "git").chmod(0o755)
        box.env["PATH"] = f"{tmp_path}:{box.env['PATH']}"
    tree = tmp_path / "worktrees/api-wt-x"
    assert f"made {tree} on wt/x, from trunk" in box.run("worktree-new", "x", cwd=cwd)[1].decode()
    git(cwd, f"worktree lock {tree}")
    (found,) = json.loads(box.run("worktree-status", "--json", cwd=tree)[1])["worktrees"]
    assert (found["shortname"], found["locked"], found["merged"]) == ("x", True, True)
    git(cwd, f"worktree unlock {tree}")
    assert box.run("worktree-clean", "x", cwd=cwd)[0] == 0
    assert not tree.exists()


@given(st.lists(st.text('a /\nä"', max_size=8).map("/{}".format), max_size=3))
def test_any_paths_in_the_worktree_list_of_an_old_git_are_read_back(paths):
    listing = "".join(f"worktree {path}\nHEAD {'0' * 40}\ndetached\n\n" for path in paths).encode()
    assert [
        tree.path for tree in worktrees.parse_worktree_list(worktrees.convert_worktree_list_to_nul_format(listing))
    ] == paths


@pytest.mark.parametrize("shell", ["sh", "bash", "zsh", "fish", "tcsh"])
def test_bridge_command_finds_sotd_in_any_login_shell(shell):
    home = Path(os.environ["HOME"], "Ann B")
    sotd = home / ".local/bin/sotd"
    sotd.parent.mkdir(parents=True)
    sotd.write_text('#!/bin/sh\necho "$@"; cat\n')
    sotd.chmod(0o755)
    command = rpc.build_ssh_bridge_command(SshEndpoint("hub", "desk"), shared=())[-1]
    words = [require_program(shell), "-c", command]
    out = subprocess.check_output(words, env={"HOME": str(home), "PATH": SYSTEM_PATH}, input=b"hello")
    assert out == b"stdio-bridge --host desk\nhello"
