"""A real agent's branch from opened to merged, with the real gh and a local GitHub; and that GitHub's schema."""

import json
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from sot_tui.git import gh
from sot_tui.git.pulls import query
from sot_tui.git.pulls.values import GitHubRepository
from tests.pulls.local_github import HOST, NAME, PROJECT, USER, git, github, job_log, let_a_minute_pass
from tests.support.machine import AgentInRow
from tests.support.polling import until
from tests.support.programs import require_program
from tests.system.live.fake_api import REPLY, ToolCall
from tests.system.live.received_prompts import prompts_received
from tests.worktrees.e2e.test_worktrees import PERSON

__all__ = ["github"]
pytestmark = [pytest.mark.live, pytest.mark.timeout(600)]
DEVELOPER_ENVIRONMENT = dict(os.environ)
"""As it is before a test redirects it. npm finds its registry and its cache by it."""
SCHEMA_PACKAGE = "@octokit/graphql-schema@16.0.0"
TASK = "Add coupons to the cart"


@pytest.fixture
def shop(set_up, github, machine, monkeypatch):
    """Return a clone of a fork. `set_up` comes first, because it removes gh's variables."""
    del set_up
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    git(machine.project, "checkout", "-qb", "main")
    (machine.project / "pull_request_template.md").write_text("## How was it tested?\n")
    git(machine.project, "add", ".")
    git(machine.project, "commit", "-qm", "Start")
    github.publish(machine.project, fork=True)
    git(machine.project, "config", "sot-tui.method", "pr")
    return machine.project


def commits(text, subject):
    return ToolCall("Bash", {"command": f"sh ../edit '{text}' '{subject}'"})


def test_pull_request_from_a_fork_to_the_clean_up(shop, github, machine, set_up, open_dashboard):
    def wait_for_commit(subject):
        until(lambda: git(tree, "log", "-1", "--format=%s") == subject, agent.text)
        agent.wait_for_state("done")

    def take_step(button, outcome):
        terminal.press("M")
        terminal.wait_for_text(button)
        terminal.press("C-s")
        terminal.wait_for_text(outcome)

    def send_feedback(need, quoted):
        let_a_minute_pass()
        agent.wait_for_state("idle", need, needs_you="feedback")
        terminal.wait_for_text("E feedback")
        sent = prompts_received(api)
        terminal.press("E")
        terminal.wait_for_text(quoted)
        assert prompts_received(api) == sent, "nothing is sent before the user says so"
        terminal.press("C-s")
        until(lambda: len(prompts_received(api)) > len(sent), terminal.text)
        return prompts_received(api)[-1]

    api = set_up("claude")
    tree = shop.parent / "worktrees/Api-wt-coupons"
    api.calls |= {
        TASK: commits("RATE = 1", "wip"),
        "AssertionError": commits("RATE = 2", "Fix the rate"),
        "Name the unit": commits("RATE_PERCENT = 2", "Name the unit"),
    }
    tree.parent.mkdir()
    (tree.parent / "edit").write_text('echo "$1" >cart.py; git add cart.py; git commit -qm "$2"\n')
    machine.write(".claude/settings.json", {"permissions": {"allow": ["Bash(sh ../edit:*)"]}})
    machine.write("../config/sot/tui.toml", 'on_leave = "never"\n')
    terminal = open_dashboard(120, 40)
    until(lambda: machine.ask("ping"))
    agent = AgentInRow(
        machine,
        machine.run_engine_command("create_row", label="", root=str(shop), agent="claude", worktree="coupons")["row"],
    )
    agent.wait_for_state("idle")
    until(lambda: agent.line()["session"], agent.text)
    assert machine.run_engine_command("send_prompt", to=f"row:{agent.id}", text=TASK)["good"]
    wait_for_commit("wip")
    terminal.wait_for_text("1 to review")
    terminal.press("g")
    assert not github.exchanges, "GitHub is not asked while there is no pull request"

    take_step("Yes, push and open", "Opened a pull request")
    (pull,) = github.pulls
    assert (pull.owner, pull.branch, pull.base) == (USER, "wt/coupons", "main")
    assert (pull.title, pull.body) == (agent.line()["title"], f"{REPLY}\n\n## How was it tested?")
    assert pull.title not in {"wip", "Coupons"}

    github.report_check(pull, "tests", "FAILURE", job_log("pytest", ["\x1b[31mAssertionError: 1 != 2\x1b[0m"]))
    prompt = send_feedback("PR #1: tests failed", "> AssertionError: 1 != 2")
    assert "> Run pytest\n> AssertionError: 1 != 2\n" in prompt
    assert "Syncing repository" not in prompt
    wait_for_commit("Fix the rate")
    take_step("Publishes 1 commit", "Pushed wt/coupons")

    github.report_check(pull, "tests", "SUCCESS")
    github.review(pull, "bob", "CHANGES_REQUESTED")
    thread = github.start_thread(pull, "bob", "cart.py", 1, "Name the unit")
    prompt = send_feedback("PR #1: changes requested, 1 new comment", "> @bob: Name the unit")
    assert "> cart.py:1\n> @bob: Name the unit" in prompt
    wait_for_commit("Name the unit")
    terminal.wait_for_text_gone("Pushed wt/coupons")
    take_step("Publishes 1 commit", "Pushed wt/coupons")

    thread["isResolved"] = True
    github.report_check(pull, "tests", "SUCCESS")
    github.review(pull, "bob", "APPROVED")
    let_a_minute_pass()
    terminal.wait_for_text("PR #1 ready to merge")
    tip = git(tree, "rev-parse", "HEAD")
    take_step("Yes, merge on GitHub", "Merged pull request #1 into main. Removed its worktree and branch")
    assert git(github.repository(), "show", "main:cart.py") == "RATE_PERCENT = 2"
    assert git(github.repository(), "rev-list", "--count", "main") == "2"
    assert (tree.exists(), git(shop, "branch"), len(github.pulls), agent.line()) == (False, "* main", 1, None)
    assert tip in git(shop, "rev-list", "--all")


def test_requests_and_replies_match_the_published_schema(shop, github, tmp_path):
    require_program("npm")
    git(shop, "commit", "--allow-empty", "-qm", "Work")
    git(shop, "push", "-q", "origin", "HEAD:work")
    repository = GitHubRepository(HOST, PROJECT, NAME)

    def run_gh(*args):
        result = gh.run_gh(str(shop), "pr", *args, f"--repo={repository.gh_repo_option_value}")
        assert result.ok, result.error

    run_gh("create", "--base=main", f"--head={USER}:work", "--title=Work", "--body=", "--draft")
    (pull,) = github.pulls
    github.report_check(pull, "tests", "FAILURE")
    github.report_check(pull, "lint", None)
    github.review(pull, "bob", "CHANGES_REQUESTED", "No")
    github.start_thread(pull, "bob", "cart.py", 1, "Why?")
    github.comment(pull, "coverage-bot", "Down")
    run_gh("ready", "1")
    pull.merge_state = "BLOCKED"
    run_gh("merge", "1", "--squash", "--auto", f"--match-head-commit={pull.commits[-1]}")
    query.fetch_pull_requests(repository, ["work"], with_text=True)
    pull.merge_state = "CLEAN"
    run_gh("merge", "1", "--squash", f"--match-head-commit={pull.commits[-1]}")
    query.fetch_pull_requests(repository, ["work", "other"], [1])

    install = ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", tmp_path, SCHEMA_PACKAGE]
    subprocess.run(install, env=DEVELOPER_ENVIRONMENT, check=True)
    script = shutil.copy(Path(__file__).with_name("check_schema.mjs"), tmp_path)
    exchanges = [exchange for exchange in github.exchanges if "__type(" not in exchange[0]["query"]]
    checked = subprocess.run(["node", script], input=json.dumps(exchanges), capture_output=True, text=True, check=False)
    assert checked.stdout + checked.stderr == f"{len(exchanges)} checked\n"
    assert {"PullRequestList", "PullRequestCreate", "PullRequestMerge", "PullRequestAutoMerge"} <= set(
        github.operations()
    )
