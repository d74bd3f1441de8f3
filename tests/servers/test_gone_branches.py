"""The rules for a deleted branch and a lost copy, on a plain repository with a mock server."""

import os

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.client.machines import stored
from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.copy_values import INCOMING_REFS, ServerTask, Survey, SurveyQuestion
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.merges.pending.offers import Offer, OfferedTask
from sot_tui.git.outcomes.task_records import Outcome
from sot_tui.servers import gone_branches, links, outcomes, sending
from sot_tui.servers.fetching import FetchedOffer
from sot_tui.servers.links import Link
from sot_tui.spawn import start_defaults
from tests.planned.night import git

COPY = "/srv/shop"


class MockServer:
    """Answers every survey with `state`. Its commits are loose objects of the project itself."""

    name = "atlas"

    def __init__(self, project):
        self.home = get_current_comm_home()
        self.project = project
        task = ServerTask("t1", Outcome.OPEN, 1.0, "Tax", "tax", ("key",))
        self.state = Survey(COPY, home="box", project=project, tasks=(task,), open_targets=("feature",))
        self.pushed = []

    def survey(self, _question):
        return self.state

    def run(self, _command, **_fields):
        pass

    def push(self, _project, _copy, commit):
        self.pushed.append(commit)

    def fetch_offer(self, project, _copy, commit, _known):
        git(project, "update-ref", f"{INCOMING_REFS}/{commit}", commit)

    @property
    def link(self):
        return sending.require_link(self.project, self.name)

    def send(self, branch):
        sending.send_branch(self, self.link, sending.find_branch(self.project, branch))

    def commit_on(self, parent, subject):
        return git(self.project, "commit-tree", "-p", parent, "-m", subject, f"{parent}^{{tree}}").strip()

    def offer(self, target, old, new, commits=()):
        task = OfferedTask("/srv/worktrees/shop-wt-tax", "wt/tax", new, commits=commits)
        self.state = self.state.replace(offer=Offer(COPY, "box", target, old, new, 1.0, (task,)))

    def fetch(self, into=""):
        context = MergeContext(self.home, list, lambda _: None, lambda _: None, "the user")
        return FetchedOffer(context, self, self.link, into)


@pytest.fixture
def server(tmp_path):
    """The server has been sent `feature`, which is one commit ahead of `main`."""
    project = os.path.realpath(tmp_path / "shop")
    git(tmp_path, "init", "-qb", "main", project)
    git(project, "config", "user.name", "Test")
    git(project, "config", "user.email", "test@example.org")
    git(project, "commit", "-qm", "First", "--allow-empty")
    server = MockServer(project)
    git(project, "branch", "feature", server.commit_on("main", "Draft"))
    stored.save_machine(server.home, os.environ, stored.RemoteMachine("atlas", "atlas"))
    links.save_link(os.environ, Link(project, "atlas", COPY))
    server.send("feature")
    return server


def get_tip(server, branch):
    return git(server.project, "rev-parse", branch).strip()


def list_servers(server):
    return outcomes.list_servers_with_open_tasks(f"{server.project}/.git")


@pytest.mark.parametrize("into", ["main", "tonight", "feature"])
def test_offer_for_a_merged_and_deleted_branch_lands_where_the_user_says(server, into):
    old = get_tip(server, "feature")
    new = server.commit_on(old, "Tax")
    server.offer("feature", old, new)
    git(server.project, "merge", "-q", "feature")
    git(server.project, "branch", "-d", "feature")
    with pytest.raises(RefusedError, match="feature was deleted here"):
        server.fetch().land(new)
    assert not server.fetch(into).describe().blocker
    server.fetch(into).land(new)
    assert get_tip(server, into) == new


def test_offer_for_a_renamed_branch_lands_on_its_new_name(server):
    old = get_tip(server, "feature")
    new = server.commit_on(old, "Tax")
    server.offer("feature", old, new)
    git(server.project, "branch", "-m", "feature", "rates")
    assert not server.fetch().describe().blocker
    server.fetch().land(new)
    assert get_tip(server, "rates") == new


@pytest.mark.guard
def test_offer_for_a_deleted_unmerged_branch_cannot_move_main(server):
    old = get_tip(server, "feature")
    new = server.commit_on(old, "Tax")
    server.offer("feature", old, new)
    git(server.project, "branch", "-D", "feature")
    assert "withdraw this landing" in server.fetch("main").describe().blocker
    with pytest.raises(RefusedError, match="There is a branch main already"):
        server.fetch("main").land(new)


@pytest.mark.guard
@pytest.mark.parametrize("into", ["private", "tonight"])
def test_offer_for_a_deleted_branch_must_start_from_a_commit_that_was_sent(server, into):
    private = server.commit_on("feature", "Plans")
    git(server.project, "branch", "private", private)
    new = server.commit_on(private, "Tax")
    server.offer("feature", private, new)
    git(server.project, "branch", "-D", "feature")
    assert server.fetch(into).describe().is_outdated
    server.fetch_offer(server.project, COPY, new, private)
    with pytest.raises(RefusedError, match="nothing has landed"):
        server.fetch(into).land(new)
    assert private not in server.pushed


@pytest.mark.guard
def test_rename_of_an_earlier_branch_with_that_name_is_not_followed(server):
    git(server.project, "branch", "-m", "feature", "private")
    assert gone_branches.find_sent_branch(server.link, "feature").present_name == "private"
    git(server.project, "branch", "feature", server.commit_on("main", "Second draft"))
    server.send("feature")
    git(server.project, "branch", "-D", "feature")
    assert gone_branches.find_sent_branch(server.link, "feature").present_name is None


@pytest.mark.parametrize("owner", [(None, None), ("desk", "/src/shop")])
def test_lost_copy_frees_its_lines_and_is_not_proposed_again(server, owner):
    start_defaults.save_machine_choice(server.home, os.environ, server.project, "atlas")
    assert list_servers(server) == ["atlas"]
    home, project = owner
    server.state = server.state.replace(home=home, project=project)
    with pytest.raises(RefusedError, match="can be planned again"):
        sending.survey_copy(server, server.link, SurveyQuestion(COPY))
    assert list_servers(server) == []
    assert start_defaults.read_start_defaults(server.home, os.environ, server.project).machine == ""


@pytest.mark.guard
def test_unreadable_list_of_machines_frees_no_line(server):
    with open(stored.machines_file_path(os.environ), "w") as file:
        file.write("{")
    assert list_servers(server) == ["atlas"]
