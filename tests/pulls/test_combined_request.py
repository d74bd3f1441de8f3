"""Several tasks as one pull request: on a local GitHub, on a real Gitea, and on a remote that is only git."""

import json
import re
import subprocess

import pytest

from sot_tui.git.pulls.combined import links, text
from sot_tui.git.pulls.description import PullRequestText
from sot_tui.git.pulls.values import CombinedTask
from tests.merges.queue_driver import read_merges, restart_after_kill, wait_for_batch
from tests.pulls.local_gitea import gitea
from tests.pulls.local_github import git, let_a_minute_pass
from tests.support.polling import until
from tests.support.sweeps import sweep

__all__ = ["gitea"]

CHANGELOG = "# Changelog\n\n## Unreleased\n\n- Faster search\n"
TWENTY = [f"t{number}" for number in range(20)]


def add_tasks(project, names):
    for name in names:
        project.agent(name, {name: f"{name}\n", "CHANGELOG.md": f"{CHANGELOG}- Add {name}\n"})


def count_checks(project, tmp_path):
    """Give the project a check that notes each tree, and return a function that lists those."""
    project.set_command("check", f"git rev-parse HEAD^{{tree}} >>{tmp_path}/checked")
    return lambda: (tmp_path / "checked").read_text().split()


def clone_for_colleague(project, tmp_path):
    clone = tmp_path / "colleague"
    git(tmp_path, "clone", "-q", git(project.work, "remote", "get-url", "origin"), clone)
    return clone


def send_through_queue(machine, names):
    until(lambda: machine.run_engine_command("plan_merges", agents=names[-1:])["previews"][0]["shown"])
    previews = machine.run_engine_command("plan_merges", agents=names, for_request=True)["previews"]
    requests = [{"shown": item["shown"], "choices": {"method": "pr", "removal_shown": True}} for item in previews]
    assert machine.run_engine_command("queue_merges", batch="night", requests=requests)["good"]
    until(lambda: all(merge["state"] not in {"waiting", "running"} for merge in read_merges(machine)), secs=300)
    (message,) = {merge["text"] for merge in wait_for_batch(machine, "night").values()}
    return message


def read_phases(project):
    listed = json.loads(project.run("list", "--json")[0])["agents"]
    return {agent["handle"]: agent["phase"] for agent in listed}


def list_task_branches(project):
    return project.git("branch", "--list", "wt/*", "--format=%(refname:short)").split()


def wait_until_cleaned_up(project, machine, names):
    until(lambda: not any(merge["request_branch"] for merge in read_merges(machine)), secs=300)
    assert {merge["text"] for merge in read_merges(machine)} == {
        "Merged into origin/main by its pull request. Removed its worktree and branch"
    }
    assert list_task_branches(project) == []
    assert len(project.git("for-each-ref", "refs/sot-tui/merged").splitlines()) == len(names)


@pytest.mark.timeout(900)
@sweep(count=[3, 20], in_gate=[(3,)])
def test_tasks_go_to_github_with_one_check_and_are_cleaned_up_after_its_squash(
    github, project, machine, tmp_path, count
):
    names = TWENTY[:count]
    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    github.publish(project.work)
    add_tasks(project, names)
    checked = count_checks(project, tmp_path)
    colleague = clone_for_colleague(project, tmp_path)
    project.save(colleague, {"CHANGELOG.md": f"{CHANGELOG}- Add invoices\n"})
    git(colleague, "push", "-q")
    main = project.tip("main")
    machine.start()

    assert send_through_queue(machine, names) == "Opened a pull request: http://github.localhost/acme/shop/pull/1"

    (pull,) = github.pulls
    assert checked() == [project.tip(f"{github.tip(pull.branch)}^{{tree}}")]
    assert project.tip(f"{github.tip(pull.branch)}~{count}") == github.tip("main")
    assert (pull.title.endswith(f", and {count - 1} more"), len(pull.body.splitlines())) == (True, count)
    assert project.tip("main") == main
    assert list(read_phases(project).values()).count("landing") == count

    github.squash(pull)
    let_a_minute_pass()
    wait_until_cleaned_up(project, machine, names)


@pytest.mark.timeout(900)
def test_twenty_tasks_reach_a_protected_main_on_gitea_while_a_colleague_works(gitea, project, machine, tmp_path):
    def colleague_adds(name, content):
        git(colleague, "fetch", "-q")
        git(colleague, "switch", "-qc", f"add-{name}", "origin/main")
        project.save(colleague, {name: content})
        git(colleague, "push", "-q", "origin", "HEAD")
        gitea.open_and_squash(f"add-{name}", f"Add {name}")

    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    gitea.publish(project.work)
    add_tasks(project, TWENTY)
    direct = subprocess.run(["git", "push", "origin", "wt/t0:main"], cwd=project.work, capture_output=True, check=False)
    assert b"protected" in direct.stderr
    checked = count_checks(project, tmp_path)
    colleague = clone_for_colleague(project, tmp_path)
    colleague_adds("CHANGELOG.md", f"{CHANGELOG}- Add invoices\n")
    machine.start()

    message = send_through_queue(machine, TWENTY)

    branch, address = re.match(r"Pushed (\S+) to origin\. Open its pull request at (\S+)", message).groups()
    assert address.startswith(f"{gitea.address}/ann/shop/")
    assert checked() == [project.tip(f"origin/{branch}^{{tree}}")]
    title, _, body = (project.work / ".git/sot-tui/pull-request.md").read_text().partition("\n\n")
    assert len(body.splitlines()) == 20
    colleague_adds("later", "x\n")
    gitea.open_and_squash(branch, title, body)
    restart_after_kill(machine)  # a new engine looks at once, and not only after a minute
    wait_until_cleaned_up(project, machine, TWENTY)
    assert project.git("show", "origin/main:CHANGELOG.md").count("- Add ") == 21


def test_correction_updates_the_same_request_and_a_closed_one_lets_its_tasks_go(shop, github):
    for name in ("a", "b"):
        shop.agent(name)
    shop.write(shop.tree("b"), {"private": "x\n"})
    shop.merge("a", "@b", "--together")
    (pull,) = github.pulls
    shop.write(shop.tree("a"), {"a": "corrected\n"})

    assert "Updated the pull request" in shop.merge("a", "--commit")

    assert github.pulls == [pull]
    pushed = github.tip(pull.branch)
    assert shop.git("show", f"{pushed}:a") == "corrected\n"
    assert shop.git("diff", "--name-only", "main", pushed).split() == ["a", "b"]
    assert shop.tip(f"{pushed}~2") == github.tip("main")
    assert pull.comments[0]["body"] == "New or changed:\n\n- Write a"

    theirs = github.commit_to(pull.branch, "Apply a suggestion")
    assert "Someone else has pushed" in shop.merge("a", code=1)
    assert github.tip(pull.branch) == theirs

    pull.state = "CLOSED"
    assert "which is no longer open" in shop.merge("a", "--on-github", code=1)
    assert "was closed. Its tasks can be landed again" in shop.merge("a", code=1)
    assert "landing" not in read_phases(shop).values()
    assert list_task_branches(shop) == ["wt/a", "wt/b"]


def test_combined_request_from_a_fork_can_be_merged_on_github(github, project):
    github.publish(project.work, fork=True)
    for name in ("a", "b"):
        project.agent(name)
    project.merge("a", "@b", "--together", "--message", "Monday's fixes")
    (pull,) = github.pulls
    assert (pull.owner, pull.title) == ("ann", "Monday's fixes")

    assert "Asked GitHub to merge" in project.merge("b", "--on-github")
    assert "has been merged into upstream/main" in project.merge("b")
    assert list_task_branches(project) == []


@pytest.fixture
def forge(project, tmp_path):
    """Give the project a remote that is only git, and return a colleague's clone of it."""
    project.save(project.work, {"CHANGELOG.md": CHANGELOG})
    git(tmp_path, "clone", "-q", "--bare", project.work, "origin.git")
    git(project.work, "remote", "add", "origin", tmp_path / "origin.git")
    git(project.work, "fetch", "-q")
    return clone_for_colleague(project, tmp_path)


def list_request_branches(forge):
    git(forge, "fetch", "-q")
    return git(forge, "for-each-ref", "--format=%(refname:short)", "refs/remotes/origin/tasks").split()


@sweep(how=["merge", "squash", "rebase"], in_gate=[("squash",)])
def test_git_alone_tells_that_a_request_has_landed_and_newer_work_stays(project, forge, how):
    add_tasks(project, ["a", "b"])
    project.merge("a", "@b", "--together")
    (branch,) = list_request_branches(forge)
    project.save(project.tree("b"), {"more": "x\n"})
    project.save(forge, {"theirs": "x\n"})
    if how == "rebase":
        git(forge, "cherry-pick", f"main..{branch}")
    else:
        git(forge, "merge", "--no-commit", "--squash" if how == "squash" else "--no-ff", branch)
        git(forge, "commit", "-qm", "Land it")
    git(forge, "push", "-q")

    output = project.merge("a")

    assert "wt/b: Merged into origin/main by its pull request. Its folder stays: wt/b has changed" in output
    assert list_task_branches(project) == ["wt/b"]
    assert "Adds 1 commit, 1 file" in project.merge("b", "--dry-run")


def test_request_for_each_task_warns_of_their_conflicts_and_can_be_withdrawn(project, forge):
    add_tasks(project, ["a", "b"])
    project.git("config", "sot-tui.method", "pr")
    main = project.tip("main")

    assert "2 tasks conflict with each other in CHANGELOG.md" in project.merge("a", "@b")

    assert (len(list_request_branches(forge)), project.tip("main")) == (2, main)
    assert "different pull requests" in project.merge("a", "@b", code=1)
    assert "was withdrawn" in project.merge("a", "--undo")
    assert {name for name, phase in read_phases(project).items() if phase == "landing"} == {"b"}
    assert len(list_request_branches(forge)) == 2


def test_only_what_passed_and_was_shown_is_pushed(project, forge):
    project.save(project.work, {"diary": "x\n"})
    project.agent("a", {"same": "a\n"})
    project.agent("b", {"same": "b\n"})
    project.agent("c", {"bad": "x\n"})
    project.git("config", "sot-tui.check", "test ! -e bad")
    project.write(project.work, {"same": "the main checkout is no obstacle\n"})
    assert "unpushed commits of main: Write diary" in project.merge("a", "--pr", "--dry-run")
    assert list_request_branches(forge) == []

    output = project.merge("a", "@b", "@c", "--together", code=1)

    assert "wt/b conflicts with wt/a in same. To send both, open its changes and let it build on that" in output
    (branch,) = list_request_branches(forge)
    assert git(forge, "diff", "--name-only", "main", branch).split() == ["diary", "same"]
    project.save(forge, {"theirs": "x\n"})
    git(forge, "push", "-q")
    assert "have diverged" in project.merge("b", "--pr", code=1)
    assert list_request_branches(forge) == [branch]


def test_description_lists_the_tasks_above_the_template():
    tasks = [CombinedTask(name, name, name, "", name.capitalize()) for name in ("coupons", "tax")]
    assert text.describe_tasks(tasks, "## Tested?") == PullRequestText(
        "Coupons, and 1 more", "- Coupons\n- Tax\n\n## Tested?"
    )


def test_address_for_the_request_is_preferred_to_others_that_the_forge_prints():
    output = [
        "pre-push: see https://example.org/hooks",
        "remote: 3 vulnerabilities: https://example.org/security",
        "remote: To create a merge request for x, visit:",
        "remote:   https://example.org/merge_requests/new?source=x",
    ]
    assert links.find_request_address(output) == "https://example.org/merge_requests/new?source=x"
    assert links.find_request_address(output[:1]) == ""
