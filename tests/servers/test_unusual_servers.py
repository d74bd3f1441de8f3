"""A whole night with a project and a server that are not the simplest, and what `doctor` says of a server."""

import pytest

from tests.planned.night import git
from tests.servers.test_project_kinds import GREETING

pytestmark = pytest.mark.slow


@pytest.mark.stress
@pytest.mark.needs("git-lfs")
def test_night_of_an_lfs_project_lands_from_a_server_that_greets(pair):
    (pair.atlas.home / ".gitconfig").write_text('[filter "lfs"]\nprocess = git-lfs filter-process\nrequired = true\n')
    pair.atlas.set_login(GREETING)
    git(pair.project, "lfs", "install", "--local")
    pair.commit(".gitattributes", "*.png filter=lfs -text\n")
    pair.commit("logo.png", "picture\n")
    pair.finish_night("one")
    pair.commit("logo.png", "newer picture\n")
    assert "Landed 1 task from atlas on main" in pair.merge("--passed")
    assert (pair.project / "logo.png").read_text() == "newer picture\n"
    assert (pair.copy / "logo.png").read_text().startswith("version https://git-lfs")
    pair.commit("later")
    pair.write_list("two")
    assert "(1 new commit)" in pair.plan("--dry-run")
    assert pair.run("--on", "atlas", "--version") == pair.run("--version")
    assert "no project can be sent" not in pair.run("doctor", code=None)


def test_doctor_gives_the_cause_for_which_a_plan_is_refused(pair):
    (pair.atlas.home / ".gitconfig").write_text("[receive]\nmaxInputSize = 1\n")
    pair.write_list("one")
    assert "exceeds maximum allowed size" in pair.plan(code=1)
    assert not pair.copy.exists()

    old_git = pair.atlas.home / ".local/bin/git"
    old_git.write_text("#!/bin/sh\necho git version 2.25.1\n")
    old_git.chmod(0o755)
    cause = "atlas has git 2.25, and sending a project needs git 2.29 or newer"
    assert cause in pair.plan(code=1)
    assert cause in " ".join(pair.run("doctor", code=None).split())
    assert not pair.copy.exists()
