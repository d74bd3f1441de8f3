"""A landing leaves no shared git hook pointing into a folder of ours."""

import pytest

pytestmark = [pytest.mark.guard, pytest.mark.usefixtures("forked_subprocesses")]

INSTALL = 'echo "exec $PWD/tool" >"$(git config core.hooksPath)/pre-push"'


@pytest.mark.parametrize("earlier", [{}, {"pre-push": "mine\n"}])
def test_hook_that_the_setup_points_into_the_scratch_copy_is_undone(project, earlier):
    hooks = project.work / ".git/own-hooks"
    hooks.mkdir()
    project.write(hooks, earlier)
    for key, value in (("core.hooksPath", str(hooks)), ("sot-tui.setup", INSTALL), ("sot-tui.check", "true")):
        project.git("config", key, value)
    project.agent("a")
    project.merge("a", "--yes")
    assert {path.name: path.read_text() for path in hooks.iterdir()} == earlier


def test_plan_says_that_a_hook_keeps_the_worktree(project):
    folder = project.agent("a")
    project.write(project.work / ".git/hooks", {"pre-push": f"exec {folder}/tool\n"})
    assert "needs it for the git hook pre-push" in project.merge("a", "--dry-run")
    assert "needs it for the git hook pre-push" in project.merge("a")
    assert folder.exists()
