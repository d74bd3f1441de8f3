"""For any history, the commits that reach the remote are exactly those that the plan listed."""

import re
import shutil
from itertools import count

import pytest
from hypothesis import HealthCheck, Phase, example, given, settings, strategies as st

from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.pulls import steps, wording
from sot_tui.git.pulls.plan import PUSHING_STEPS, plan_pull_request
from tests.pulls.local_github import PROJECT, USER, git
from tests.support.examples import few_or_many

pytestmark = pytest.mark.disk

EVENTS = (
    "commit", "amend", "reset", "private commit on main", "rebase", "merge main", "merge a side branch", "tag",
    "replace a parent", "project moves", "pull", "push by hand", "push under another name", "remote branch deleted",
    "other branch deleted", "other branch moves", "colleague pushes",
)  # fmt: skip
PUSH_SETTINGS = {
    "push.followTags": "true",
    "push.default": "matching",
    "remote.origin.push": "refs/heads/*:refs/heads/*",
}


class History:
    """A clone with one worktree, to which things happen locally and on the server."""

    def __init__(self, folder, github, fork):
        self.github = github
        self.owner = USER if fork else PROJECT
        self.names = count()
        self.main = folder / "main"
        self.tree = folder / "tree"
        self.project_remote = "upstream" if fork else "origin"
        self.colleagues_commits = set()
        git(folder, "init", "-q", "--template=", "-b", "main", self.main)
        self.commit(self.main)
        github.publish(self.main, fork=fork)
        for key, value in PUSH_SETTINGS.items():
            git(self.main, "config", key, value)
        git(self.main, "worktree", "add", "-q", "-b", "work", self.tree)
        self.commit(self.tree)

    def commit(self, folder, *options):
        git(folder, "commit", "-q", "--allow-empty", "-m", f"Change {next(self.names)}", *options)

    def apply(self, event):  # noqa: C901  (one case for each event)
        github = self.github
        tree = self.tree
        name = f"n{next(self.names)}"
        branch = "other" if event.startswith("other") else "work"
        match event:
            case "commit" | "amend":
                self.commit(tree, *["--amend"] * (event == "amend"))
            case "reset":
                git(tree, "reset", "-q", "main")
                self.commit(tree)
            case "private commit on main":
                self.commit(self.main)
            case "rebase":
                git(tree, "--no-replace-objects", "rebase", "-q", "--keep-empty", "main")
            case "merge main" | "merge a side branch":
                side = git(tree, "commit-tree", "-p", "main", "-m", name, "main^{tree}")
                git(tree, "merge", "-q", "--no-edit", "main" if event == "merge main" else side)
            case "tag":
                git(tree, "tag", "-am", name, name)
            case "replace a parent":
                self.commit(tree)
                self.commit(tree)
                git(tree, "replace", "-f", "--graft", "HEAD", "main")
            case "project moves":
                github.commit_to("main", name)
            case "pull":
                git(self.main, "pull", "-q", "--no-rebase", "--no-edit", self.project_remote, "main")
            case "push by hand" | "push under another name":
                git(
                    tree,
                    "push",
                    "-qf",
                    "--no-follow-tags",
                    "origin",
                    "HEAD:" + ("work" if "hand" in event else "other"),
                )
            case "remote branch deleted" | "other branch deleted":
                git(github.repository(self.owner), "update-ref", "-d", f"refs/heads/{branch}")
            case _ if github.tip(branch, self.owner):
                self.colleagues_commits.add(github.commit_to(branch, name, self.owner))

    def commits_on(self, owner):
        return set(git(self.github.repository(owner), "rev-list", "--branches", "--tags").split())

    def other_refs(self):
        return re.sub(
            r"(?m)^.*refs/(heads/work|pull/.*)$\n?", "", git(self.github.repository(self.owner), "show-ref")
        ).split()


@few_or_many(3, 300)
def test_remote_gets_exactly_the_listed_commits_for_any_history(examples, github, project, tmp_path):
    del project  # it gives git an identity
    context = MergeContext(get_current_comm_home(), list, print, len)
    runs = count()
    outcomes = set()

    @settings(max_examples=examples, deadline=None, derandomize=True, phases=[Phase.explicit, Phase.generate],
              suppress_health_check=list(HealthCheck))  # fmt: skip
    @given(st.booleans(), st.lists(st.sampled_from(EVENTS), max_size=8), st.none() | st.sampled_from(EVENTS))
    @example(True, ["project moves", "pull", "private commit on main", "merge main", "tag"], None)
    @example(False, ["push under another name", "other branch deleted", "replace a parent"], None)
    @example(False, ["push under another name", "other branch moves", "commit"], None)
    @example(False, ["push by hand", "amend"], None)
    @example(False, ["push by hand", "amend"], "colleague pushes")
    @example(False, ["push under another name", "commit"], "other branch deleted")
    def check(fork, events, after_planning):
        github.pulls.clear()
        for owner in (PROJECT, USER):
            shutil.rmtree(github.repository(owner), ignore_errors=True)
        folder = tmp_path / str(next(runs))
        folder.mkdir()
        history = History(folder, github, fork)
        for event in events:
            history.apply(event)
        plan = plan_pull_request(context.home, str(history.tree), [])
        shown = wording.list_pull_request_plan_details(plan)
        published = "".join(f"{label}|{text}\n" for label, text in shown).partition("Publishes|")[2]
        listed = re.findall(r"\|(\w{10}) ", re.split(r"\n(?=\w)", published)[0])
        copied = sum(int(text.split()[0]) for label, text in shown if label == "Copies")
        if after_planning:
            history.apply(after_planning)
        before = history.commits_on(history.owner)
        public = history.commits_on(PROJECT)
        refs = history.other_refs()
        result = steps.execute_pull_request_plan(context, plan, steps.PullRequestOptions("Title", allow_force=True))
        after = history.commits_on(history.owner)
        assert history.other_refs() == refs
        if not result.ok:
            assert after == before
            assert after_planning or plan.blocker, result
        else:
            assert plan.step in PUSHING_STEPS
            assert {commit[:10] for commit in after - before - public} == set(listed)
            assert len((after - before) & public) == copied
            assert before - after <= {commit.id for commit in plan.push.replaced}
            assert after >= before & history.colleagues_commits
        outcomes.add((result.ok, wording.needs_force_push(plan)))

    check()
    assert len(outcomes) == 4
