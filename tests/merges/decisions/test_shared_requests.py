"""A pull request's branch is shared, and a task has landed only if the target has its work."""

import pytest

from sot_tui.git.pulls.combined.links import add_target
from tests.merges.decisions.people import User, list_files, read_phases
from tests.pulls.local_github import git, github
from tests.support.sweeps import sweep

__all__ = ["github"]

CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Old\n"


@pytest.fixture
def sent(project, colleague):
    """Send the tasks a and b in one request."""
    for name in "ab":
        project.agent(name)
    project.merge("a", "@b", "--together")
    return colleague.branch


@sweep(how=["merge", "rebase"], in_gate=[("rebase",)])
def test_update_is_refused_for_a_resolution_by_hand_but_not_for_the_forges_update(project, colleague, sent, how):
    colleague.commit("main", {"news": "x\n"})
    colleague.update_branch(how)
    project.save(project.tree("a"), {"a": "corrected\n"})
    project.merge("a")
    assert git(colleague.remote, "show", f"{sent}:a") == "corrected"

    colleague.commit("main", {"news": "y\n"})
    colleague.update_branch(how, by_hand={"b": "joined by hand\n"})
    project.save(project.tree("a"), {"a": "corrected again\n"})
    assert f"Someone else has pushed to {sent} (changes to b)" in project.merge("a", code=1)
    assert git(colleague.remote, "show", f"{sent}:b") == "joined by hand"


@sweep(how=["merge", "squash", "rebase"], in_gate=[("squash",)])
def test_task_that_was_taken_out_returns_and_can_be_sent_again(project, colleague, how):
    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    project.git("push", "-q", "origin", "main")
    for name in "ab":
        project.agent(name, {name: "x\n", "CHANGELOG.md": f"{CHANGELOG}- Add {name}\n"})
    project.merge("a", "@b", "--together")
    colleague.take_out("b")
    colleague.merge_request(how)

    assert "1 task of it could not be found in origin/main" in project.merge("a", code=1)

    assert (project.tree("a").exists(), read_phases(project)["b"]) == (False, "needs_you")
    project.merge("b", "--together")
    assert git(colleague.remote, "show", f"{colleague.branch}:b") == "x"
    assert read_phases(project)["b"] == "landing"


@pytest.mark.stress
@pytest.mark.usefixtures("sent")
def test_tasks_have_landed_although_a_reviewer_added_a_line_and_main_changed_another_since(project, colleague):
    colleague.commit(colleague.branch, {"b": "b\n# a suggestion\n"})
    colleague.merge_request("squash")
    colleague.commit("main", {"a": "rewritten\n"})
    assert project.merge("a").count("Removed its worktree") == 2


@pytest.mark.usefixtures("sent")
def test_user_decides_about_the_tasks_of_a_branch_that_is_gone(project, colleague, machine):
    colleague.delete_branch()
    assert "is gone, and it is not known whether" in project.merge("a", code=1)
    machine.start()
    User(project, machine).accept("a")
    assert [read_phases(project)[name] for name in "ab"] == ["accepted", "needs_you"]


@pytest.mark.usefixtures("sent")
def test_remote_that_cannot_be_reached_does_not_end_a_request(project, colleague):
    colleague.remote.rename(colleague.remote.with_name("away"))
    project.merge("a", code=1)
    assert read_phases(project)["b"] == "landing"


def test_update_takes_out_a_rejected_task_and_sends_no_unaccepted_commit_of_another(project, user, colleague):
    for name in "abc":
        project.agent(name)
    user.accept("a", "b", "c")
    project.merge("a", "@b", "@c", "--together")
    user.reject("a")
    project.write(project.tree("b"), {"late": "x\n"})
    assert "Takes out Write a" in project.merge("a")
    assert list_files(project, f"origin/{colleague.branch}") == ["b", "c"]

    project.save(project.tree("b"), {"late": "x\n"})
    assert "has changed since you accepted it: late" in project.merge("c", code=1)
    user.reopen("b")
    assert "has new commits that you have not accepted" in project.merge("c", code=1)
    assert list_files(project, f"origin/{colleague.branch}") == ["b", "c"]


@pytest.mark.parametrize(
    ("printed", "shown"),
    [
        ("-/merge_requests/new?s=tasks/1", "-/merge_requests/new?s=tasks/1&merge_request%5Btarget_branch%5D=v/1%262"),
        ("pull-requests/new?source=tasks/1", "pull-requests/new?source=tasks/1&dest=v/1%262"),
        ("compare/main...tasks/1", "compare/v/1%262...tasks/1"),
        ("pull/new/tasks/1", "compare/v/1%262...tasks/1"),
        ("pulls/7", "pulls/7"),
    ],
)
def test_link_names_the_target(printed, shown):
    shop = "https://forge.example/acme/shop/"
    assert add_target(shop + printed, "v/1&2", is_from_fork=False) == shop + shown


# -- on GitHub ---------------------------------------------------------------------------------------------------------


@pytest.fixture
def clone(github, project, tmp_path):
    """Publish the project on the local GitHub, and return a colleague's clone."""
    github.publish(project.work)
    git(tmp_path, "clone", "-q", github.repository(), "clone")
    return tmp_path / "clone"


@sweep(how=["merge", "rebase"], in_gate=[("rebase",)])
def test_update_branch_on_github_blocks_no_push_to_a_tasks_own_request(github, project, clone, how):
    folder = project.agent("a")
    project.merge("a", "--pr")
    project.save(clone, {"news": "x\n"})
    git(clone, "fetch", "-q")
    git(clone, "switch", "-q", "wt/a")
    git(clone, how, "main")
    git(clone, "push", "-q", "--force", "origin", "main", "wt/a")
    assert "is up to date" in project.merge("a", "--pr")

    project.save(folder, {"a": "corrected\n"})
    project.merge("a", "--pr")

    assert (len(github.pulls), github.tip("wt/a")) == (1, project.tip("wt/a"))


@pytest.mark.parametrize("option", ["--pr", "--together"])
def test_githubs_word_removes_no_task_that_main_lacks(github, project, clone, option):
    folder = project.agent("a", {"a": "x\n", "b": "x\n"})
    project.merge("a", option)
    (pull,) = github.pulls
    git(clone, "fetch", "-q")
    git(clone, "switch", "-q", pull.branch)
    git(clone, "rm", "-q", "b")
    git(clone, "commit", "-qm", "Leave that out")
    git(clone, "push", "-q")
    github.squash(pull)

    project.merge("a", "--on-github", code=1)  # this asks GitHub at once
    assert "main does not" in project.merge("a", code=1)

    assert folder.exists()


@pytest.mark.usefixtures("clone")
def test_decisions_hold_for_a_push_to_github_and_for_a_merge_there(github, project, user):
    for name in "abc":
        project.agent(name)
    user.accept("a")
    project.save(project.tree("a"), {"late": "x\n"})
    assert "has changed since you accepted it: late" in project.merge("a", "--pr", code=1)
    project.merge("b", "@c", "--together")
    user.reject("c")
    assert "The pull request still has it" in project.merge("b", "--on-github", code=1)
    assert [pull.state for pull in github.pulls] == ["OPEN"]
