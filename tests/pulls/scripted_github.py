"""An in-process stand-in for gh, and values for tests that call the pull request code directly."""

import json
import os
from types import SimpleNamespace

import pytest

from sot_tui.comm.home import CommHome
from sot_tui.git import gh
from sot_tui.git.checkout import Checkout
from sot_tui.git.project import ProjectSettings
from sot_tui.git.pulls import matching, remotes, tracking
from sot_tui.git.pulls.plan import PullRequestPlan, PullRequestStep
from sot_tui.git.pulls.push import CommitSummary, PushPlan
from sot_tui.git.pulls.values import GitHubRepository, PullRequest
from sot_tui.git.runner import GitResult
from sot_tui.git.worktrees import Worktree
from tests.support.fake_system import JumpingClock

PROJECT = GitHubRepository("github.com", "team", "shop")
CHECKOUT = Checkout("/none/a", "/none/a.git", "/none/.git", "wt/a", "c2", "main", ())
PULL = PullRequest(7, branch="wt/a", head="c2", base="main")
PUSH = PushPlan("origin", "url", "wt/a", "c2", "c1", (CommitSummary("c2", "New"),), (), (), may_replace=False)
FORCED = PUSH.replace(replaced=(CommitSummary("c1", "Old"),), may_replace=True)
UPDATE = PullRequestPlan("/none/a", CHECKOUT, "", PullRequestStep.UPDATE, PULL, "main", PROJECT, push=PUSH)
MERGE = UPDATE.replace(step=PullRequestStep.MERGE, merge_methods=("squash",))
BOB = {"login": "bob"}


def local_plan(**fields):
    """Return the parts of a local merge plan that a pull request plan uses."""
    defaults = {"keep_reason": "", "rows": (), "target": "main", "settings": ProjectSettings(check="make test")}
    fields = {
        **defaults,
        "commits": SimpleNamespace(fork="c1"),
        "common": "/none/.git",
        "source": Worktree("/none/a", "wt/a", "c2"),
        **fields,
    }
    methods = {"has_hook": lambda _: False, "_replace": lambda **changes: local_plan(**fields | changes)}
    return SimpleNamespace(**fields, **methods)


def node(head="c2", **fields):
    """Return a pull request as GitHub's GraphQL API describes it."""
    return {"number": 7, "state": "OPEN", "headRefName": "wt/a", "baseRefName": "main", "headRefOid": head, **fields}


def checks(*runs, more=False, state=""):
    rollup = {"state": state, "contexts": {"nodes": list(runs), "pageInfo": {"hasNextPage": more}}}
    return {"statusCheckRollup": {"nodes": [{"commit": {"statusCheckRollup": rollup}}]}}


class ScriptedGitHub:
    """Answers queries with `nodes`, and other commands with `output`. With an `error`, everything fails."""

    def __init__(self):
        self.home = CommHome(os.environ["SOT_COMM_HOME"], clock=JumpingClock())
        self.nodes = []
        self.output = b""
        self.error = ""
        self.queries = 0
        self.commands = []
        self.last_query = ()

    def run_gh(self, _folder, *args, **_):
        is_query = args[:2] == ("api", "graphql")
        self.queries += is_query
        self.last_query = args if is_query else self.last_query
        self.commands += [] if is_query else [args]
        if self.error:
            return GitResult(ok=False, out=b"", error=self.error)
        reply = {"data": {"viewer": {"login": "me"}, "repository": {"pullRequests": {"nodes": self.nodes}}}}
        return GitResult(ok=True, out=json.dumps(reply).encode() if is_query else self.output, error="")


@pytest.fixture
def hub(monkeypatch):
    scripted = ScriptedGitHub()
    monkeypatch.setattr(gh, "run_gh", scripted.run_gh)
    monkeypatch.setattr(gh, "is_gh_installed", lambda: True)
    return scripted


@pytest.fixture
def tracker(hub, monkeypatch):
    """Return a tracker for a pushed branch, to which the newest pull request belongs."""
    monkeypatch.setattr(remotes, "read_repository_remotes", lambda _: remotes.RepositoryRemotes((), PROJECT, "", {}))
    monkeypatch.setattr(remotes, "has_github_remote", lambda _: True)
    monkeypatch.setattr(matching, "find_pull_request", lambda _, pulls: next(iter(pulls), None))
    monkeypatch.setattr(matching, "list_possible_remote_branch_names", lambda _: ["wt/a"])
    monkeypatch.setattr(matching, "fingerprint_pushed_state_of_branch", lambda _: "pushed")
    return tracking.PullRequestTracker(hub.home)


def comments(*bodies, **fields):
    return {"nodes": [{"id": str(n), "author": BOB, "body": body, **fields} for n, body in enumerate(bodies)]}
