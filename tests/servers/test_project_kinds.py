"""Ordinary projects can be sent. What cannot be sent is refused with its cause, and leaves nothing there."""

import os
import shutil

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.client.machines.greetings import MARK_LINE, GreetingFilter
from sot_tui.command_types.copy_values import INCOMING_REFS
from sot_tui.git.copies import ProjectCopy
from sot_tui.servers import creating, lfs
from tests.servers.direct_server import server
from tests.support import git_3

__all__ = ["server"]

ADD_LFS_FILE = "git lfs track '*.png'; git add .gitattributes; save art/logo.png picture; save zebra"
POINTER = "version https://git-lfs"
GREETING = r"""sh -c 'printf "Welcome to atlas\n0000\nno line break"; exec sh -c "$0"' "$1" """


@pytest.fixture
def with_lfs(server):
    """Both sides have LFS in their global settings."""
    server.sh(f"git lfs install --skip-repo; HOME={server.machine.home} git lfs install --skip-repo; {ADD_LFS_FILE}")
    return server


def assert_refused(server, cause):
    with pytest.raises(RefusedError, match=cause):
        server.send()
    assert (list(server.machine.home.glob("shop*")), server.find_link()) == ([], None)


@pytest.mark.needs("git-lfs")
@pytest.mark.parametrize("has_git_lfs", [True, False])
def test_copy_and_its_worktrees_hold_lfs_pointers_and_keep_what_a_task_adds(with_lfs, has_git_lfs, monkeypatch):
    server = with_lfs
    if not has_git_lfs:
        monkeypatch.setattr(lfs.shutil, "which", lambda _: None)
        server.sh("git config --global filter.lfs.process 'missing-git-lfs filter-process'")
    server.send()
    assert server.has_arrived()
    task = server.machine.home / "task"
    server.sh(f"git worktree add -q {task}", at=server.copy)
    assert (task / "art/logo.png").read_text().startswith(POINTER)

    stored = server.sh("save new.png drawing; git show HEAD:new.png", at=task)
    server.sh(f"git worktree remove {task}", at=server.copy)
    if has_git_lfs:
        assert stored.startswith(POINTER)
        (content,) = server.copy.glob(".git/lfs/objects/*/*/*")
        stored = content.read_text()
    assert stored.strip() == "drawing"


@pytest.fixture
def failed_copy(with_lfs, monkeypatch):
    """A copy whose first checkout has failed, with the files that git had written before the first one in LFS."""
    with monkeypatch.context() as patch:
        patch.setattr(lfs, "keep_pointers", lambda _: None)
        with pytest.raises(RefusedError):
            with_lfs.send()
    assert (with_lfs.copy / "README").exists()
    return with_lfs


@pytest.mark.needs("git-lfs")
def test_copy_whose_first_checkout_has_failed_is_completed(failed_copy):
    failed_copy.sh("save README newer")
    failed_copy.send()
    assert failed_copy.has_arrived()


@pytest.mark.needs("git-lfs")
def test_edit_in_a_copy_whose_first_checkout_has_failed_stays(failed_copy):
    (failed_copy.copy / "README").write_text("edited there\n")
    with pytest.raises(RefusedError, match="README"):
        failed_copy.send()
    assert (failed_copy.copy / "README").read_text() == "edited there\n"


def make_partial_clone(server, other_machines, object_filter):
    """Make the project a partial clone whose remote is reached over ssh, like the server."""
    forge = other_machines.add("forge", listed=False)
    forge.set_login(PATH=os.environ["PATH"])  # the git that has made the project can read it
    server.sh("save src/rates 1; save src/rates 2")
    server.sh("git config uploadpack.allowFilter true; git config uploadpack.allowAnySHA1InWant true")
    shutil.move(server.project, forge.home / "shop")
    clone = f"git clone -q -c ssh.variant=simple --filter={object_filter} forge:shop"
    server.sh(clone, at=server.project.parent)
    return forge


@pytest.mark.parametrize("object_filter", ["blob:none", "tree:0"])
def test_partial_clone_downloads_its_history_from_its_own_remote(server, other_machines, object_filter):
    forge = make_partial_clone(server, other_machines, object_filter)
    assert "Downloads from origin" in dict(server.locate_copy().describe())["First"]
    server.send()
    assert server.has_arrived()

    server.sh("save src/rates 3; save src/rates 4", at=forge.home / "shop")
    server.sh("git pull -q")
    server.send()
    assert server.has_arrived()

    forge.disconnect()
    server.sh("save mine")
    server.send()
    assert server.has_arrived()


@pytest.mark.parametrize("object_filter", ["blob:none", "tree:0"])
def test_partial_clone_that_cannot_reach_its_remote_is_refused(server, other_machines, object_filter):
    make_partial_clone(server, other_machines, object_filter).disconnect()
    assert_refused(server, "partial clone .* cannot be downloaded from origin: .*No route to host")


def convert_to_other_format(server):
    other = "sha1" if server.sh("git rev-parse --show-object-format") == "sha256" else "sha256"
    server.sh(f"rm -rf .git; git init -qb main --object-format={other}; save README")


def test_empty_copy_in_the_wrong_hash_format_is_replaced(server, monkeypatch):
    with monkeypatch.context() as patch:
        patch.setattr(server, "push", lambda *_: None)
        with pytest.raises(RefusedError):
            server.send()
    convert_to_other_format(server)
    server.send()
    assert server.has_arrived()


def test_project_that_has_changed_its_hash_format_gets_a_new_copy(server):
    server.send()
    old = server.find_branch().commit
    convert_to_other_format(server)
    server.send()
    assert server.sh("git rev-parse main", at=server.copy) == old
    assert server.sh("git rev-parse main", at=server.find_link().copy) == server.find_branch().commit


def test_copy_can_be_read_by_an_older_git_than_the_one_that_creates_it(tmp_path, monkeypatch):
    git_3.use_or_skip(monkeypatch)
    creating.create_copy(str(tmp_path / "copy"), ProjectCopy("home", "/src/shop"), "sha1")
    assert "extensions" not in (tmp_path / "copy/.git/config").read_text()


def test_commits_travel_both_ways_past_a_greeting(server):
    server.machine.set_login(GREETING)
    server.send()
    offered = server.sh("save one; git rev-parse HEAD", at=server.copy)
    server.sh(f"git update-ref refs/sot-tui/offered/{offered} HEAD", at=server.copy)
    server.fetch_offer(str(server.project), str(server.copy), offered, server.find_branch().commit)
    assert server.sh(f"git show {INCOMING_REFS}/{offered}:one") == "text"


def test_greeting_is_dropped_wherever_the_output_is_split():
    output = b"Welcome" + MARK_LINE + b"answer" + MARK_LINE
    for at in range(len(output)):
        greeting_filter = GreetingFilter()
        assert greeting_filter.feed(output[:at]) + greeting_filter.feed(output[at:]) == b"answer" + MARK_LINE


@pytest.mark.parametrize(
    ("script", "cause"),
    [
        ("exit 127", "atlas has no git on the PATH"),
        ("echo 'git version 2.25.1'", r"atlas has git 2\.25, and sending a project needs git 2\.29"),
        ("echo 'no developer tools' >&2; exit 1", "git does not run on atlas: no developer tools"),
        ('echo Welcome; exec {git} "$@"', "atlas answers `git --version` with “Welcome”"),
        ('[ "$1" != receive-pack ] || echo Welcome; exec {git} "$@"', "prints in atlas's shell start-up files"),
    ],
)
def test_server_whose_git_cannot_work_is_refused(server, script, cause):
    server.put_program("git", script.format(git=shutil.which("git")))
    assert_refused(server, cause)


def test_first_transfer_that_fails_leaves_no_copy(server):
    (server.machine.home / ".gitconfig").write_text("[receive]\nmaxInputSize = 1\n")
    assert_refused(server, "exceeds maximum allowed size")


@pytest.mark.parametrize("script", ["touch notes", "save notes; git rm -q notes", "touch a; git add a; rm a"])
def test_copy_that_holds_anything_is_not_discarded(server, script):
    copy = ProjectCopy("home", "/src/shop")
    creating.create_copy(str(server.copy), copy, "sha1")
    assert not creating.discard_empty_copy(str(server.copy), copy.replace(project="/src/other"))
    server.sh(script, at=server.copy)
    assert not creating.discard_empty_copy(str(server.copy), copy)
    assert os.path.isdir(server.copy / ".git")
