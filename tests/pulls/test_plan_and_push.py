"""Planning the next step of a pull request, and pushing only what was planned, to the right place."""

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.git import gh, runner
from sot_tui.git.pulls import matching, plan as plans, push, remotes
from sot_tui.git.pulls.plan import PullRequestStep as Step
from sot_tui.git.pulls.remotes import GitRemote, RepositoryRemotes
from sot_tui.git.pulls.values import DRAFT, MERGED, GitHubRepository
from tests.pulls.scripted_github import FORCED, PROJECT, PULL, PUSH, UPDATE, hub, local_plan, node
from tests.worktrees.conftest import shop
from tests.worktrees.linked import fail_git

__all__ = ["hub", "shop"]
pytestmark = pytest.mark.guard


@pytest.fixture
def work(shop, monkeypatch):
    """Return a clone on `wt/a`, one commit ahead of main, whose origin counts as GitHub."""
    shop.sh(
        "git clone -q --bare --template= . ../origin; git remote add origin ../origin; git switch -qc wt/a; save a 1"
    )
    monkeypatch.setattr(remotes, "_parse_github_url", lambda *_: PROJECT)
    return shop


def make_plan(hub, work, into=""):
    return plans.plan_pull_request(hub.home, str(work.top), (), into)


def plan_push(work):
    checkout = work.checkout("shop")
    remote = GitRemote("origin", "../origin", ("../origin",), PROJECT, PROJECT)
    refs = push.list_remote_refs(checkout.top, "../origin")
    tips = push.TargetRepositoryBranchTips(refs["refs/heads/main"], set())
    return checkout, push.plan_push(checkout, remote, checkout.branch, refs, tips)


def test_plan_is_refused_if_the_checkout_is_not_ready(hub, work, monkeypatch):
    with pytest.raises(RefusedError, match="no base to merge into"):
        make_plan(hub, work, "wt/a")
    with pytest.raises(RefusedError, match="gone is not a branch of team/shop"):
        make_plan(hub, work, "gone")
    monkeypatch.setattr(push, "download_missing_commits", lambda *_: set())
    with pytest.raises(RefusedError, match="main could not be fetched"):
        make_plan(hub, work)
    work.sh("git branch -m master")
    with pytest.raises(RefusedError, match="master is a shared branch"):
        make_plan(hub, work, "main")
    monkeypatch.setattr(gh, "is_gh_installed", lambda: False)
    with pytest.raises(RefusedError, match="not installed"):
        make_plan(hub, work, "main")
    work.sh("git switch -q --detach")
    with pytest.raises(RefusedError, match="not on a branch"):
        make_plan(hub, work, "main")
    (work.top / ".git/BISECT_LOG").touch()
    with pytest.raises(RefusedError, match="bisection is under way"):
        make_plan(hub, work, "main")


def test_plan_runs_the_projects_check_before_the_push(hub, work, monkeypatch):
    monkeypatch.setattr(plans, "_plan_local_merge", lambda *_, **__: local_plan())
    work.sh("git config sot-tui.check true")
    assert make_plan(hub, work).checking
    work.sh("git reset -q --hard main")
    plan = make_plan(hub, work)
    assert (plan.blocker, plan.checking) == ("There is nothing to open a pull request for", None)


def test_plan_is_refused_if_github_disagrees_or_cannot_be_asked(hub, work):
    hub.nodes = [node(work.sh("git rev-parse HEAD"))]
    with pytest.raises(RefusedError, match="goes into main, not into v2"):
        make_plan(hub, work, "v2")
    hub.error = gh.OFFLINE
    with pytest.raises(RefusedError, match=gh.OFFLINE):
        make_plan(hub, work)


def test_plan_cleans_up_nothing_if_work_continues_after_the_merge(hub, work):
    hub.nodes = [node(work.sh("git rev-parse HEAD; git push -q origin main:v2"), state="MERGED")]
    assert make_plan(hub, work, "v2").step is Step.OPEN
    work.sh("save b 1")
    plan = make_plan(hub, work)
    assert plan.step is Step.OPEN
    assert "must be rebased" in plan.blocker


@pytest.mark.parametrize(("unmerged", "reverted"), [(("Work",), ()), ((), ("c2",)), ((), ())])
def test_clean_up_is_planned_only_if_the_base_holds_the_work(hub, monkeypatch, unmerged, reverted):
    removal = local_plan(commit_subjects=unmerged, commits=local_plan(reverted=reverted))
    monkeypatch.setattr(plans, "_plan_local_merge", lambda *_, **__: removal)
    monkeypatch.setattr(runner, "run_git", lambda _, command, *__, **___: commands.append(command))
    merged = UPDATE.replace(pull=PULL.replace(state=MERGED, merge_commit="c9"), project_remote="origin")
    commands = []
    plan = plans.plan_clean_up_after_merge(hub.home, merged, ())
    assert commands == ["fetch", "update-ref"]
    assert bool(plan.blocker) is (plan.removal is None) is bool(unmerged or reverted)


def test_plan_pushes_another_name_if_an_earlier_task_had_the_same_one(hub, work):
    work.sh("git switch -qc old main; save old 1; git push -q origin old:wt/a old:fix; git switch -q wt/a")
    assert make_plan(hub, work).push.branch == "wt/a-2"
    work.sh("git branch -m fix")
    assert "has other commits on fix" in make_plan(hub, work).blocker


@pytest.mark.parametrize(
    ("pull", "pushing", "step", "blocker"),
    [
        ({}, None, Step.MERGE, ""),
        ({}, PUSH, Step.UPDATE, ""),
        ({}, FORCED, Step.FORCE_UPDATE, ""),
        ({}, FORCED.replace(may_replace=False), Step.FORCE_UPDATE, "the push is not forced"),
        ({"by_someone_else": True}, FORCED, Step.FORCE_UPDATE, "the push is not forced"),
        ({"queued": True}, PUSH, Step.MERGE, "merge queue"),
        ({"head": "c1"}, None, Step.MERGE, "not registered the last push"),
        ({"merge_state": "dirty"}, None, Step.MERGE, "conflicts with"),
        ({"merge_state": "behind"}, None, Step.MERGE, "must be up to date"),
        ({"merge_state": "blocked"}, None, Step.MERGE, "does not allow auto-merge"),
        ({"auto_merge": True}, None, Step.MERGE, "Auto-merge is on"),
        ({"state": DRAFT}, None, Step.MARK_READY, ""),
    ],
)
def test_next_step_of_an_open_pull_request(monkeypatch, pull, pushing, step, blocker):
    monkeypatch.setattr(push, "list_commits_in_range", lambda *_: pushing.new_commits if pushing else ())
    pull = PULL.replace(**pull)
    pushing_or_pushed = pushing or PUSH.replace(remote_tip="c2")
    plan = plans._plan_for_open_pull_request(
        UPDATE.replace(pull=pull), pull, pushing_or_pushed, "", allows_auto_merge=False
    )
    assert (plan.step, bool(plan.blocker)) == (step, bool(blocker))
    assert blocker in plan.blocker


@pytest.mark.parametrize(
    "script",
    [
        'git push -q origin "$(git commit-tree -p HEAD -m "Write 1 to a" HEAD^{tree})":refs/heads/wt/a',
        'git merge -q "$(git commit-tree -p HEAD -m Theirs HEAD^{tree})"; git push -q origin wt/a; git reset -q HEAD~',
    ],
    ids=["never on this branch", "pulled and dropped"],
)
def test_force_push_that_would_lose_a_colleagues_commit_is_not_allowed(work, script):
    work.sh(f'export GIT_AUTHOR_DATE="$(git log -1 --format=%ad)"; {script}')
    checkout, plan = plan_push(work)
    assert (len(plan.replaced), plan.may_replace) == (1, False)
    assert not push.is_name_of_other_work(checkout, plan, work.sh("git rev-parse main"))


def test_push_sends_the_planned_commit_alone_and_only_onto_the_planned_tip(work):
    work.sh("git push -q origin wt/a; git commit -q --amend -m Amended; git config push.followTags true")
    checkout, plan = plan_push(work)
    assert plan.may_replace
    work.sh("git tag -am Private private; save later 1; git push -qf origin main:wt/a")
    with pytest.raises(push.PushRefusedError, match="stale info"):
        push.execute_push(checkout, plan)
    work.sh(f"git push -q origin {plan.remote_tip}:wt/a")
    push.execute_push(checkout, plan)
    assert work.sh("git rev-parse wt/a; git tag", at="origin") == plan.head
    assert work.sh("git rev-parse --abbrev-ref @{upstream}") == "origin/wt/a"


def test_push_to_an_unreadable_or_unreachable_remote_is_refused_without_showing_the_token(work, monkeypatch):
    checkout = work.checkout("shop")
    remote = GitRemote("origin", "url", ("url",), PROJECT, PROJECT)
    fail_git(monkeypatch, "--")
    with pytest.raises(RefusedError, match=r"^https://host/a cannot be read"):
        push.list_remote_refs(checkout.top, "https://me:token@host/a")
    with pytest.raises(RefusedError, match="could not be fetched"):
        push.plan_push(checkout, remote, "wt/a", {"refs/heads/wt/a": "1" * 40}, ("", set()))

    def time_out(*_, **__):
        raise TimeoutError

    monkeypatch.setattr(push, "run_program", time_out)
    with pytest.raises(RefusedError, match="did not finish"):
        push.execute_push(checkout, PUSH)


def test_pull_request_belongs_to_a_branch_only_if_they_share_a_commit(work):
    base, first = work.sh("git rev-parse main HEAD; save b 1; git branch -qu main").split()
    checkout = work.checkout("shop")
    assert matching.list_possible_remote_branch_names(checkout) == ["wt/a"]
    assert matching.find_pull_request(checkout, [PULL.replace(head=first)])
    others = [PULL.replace(head=base), PULL.replace(head=first, branch="b"), PULL.replace(head="", state=MERGED)]
    assert matching.find_pull_request(checkout, others) is None
    empty = checkout.replace(head=base)
    assert matching.find_pull_request(empty, [PULL.replace(head=base, branch="b")]) is None


def remote(name, owner, *urls):
    address = GitHubRepository("github.com", owner, "shop") if owner else None
    return GitRemote(name, "url", urls or ("url",), address, address)


@pytest.mark.parametrize(
    ("known", "settings", "owner", "reason"),
    [
        ([remote("origin", "team"), remote("private", "")], {"remote.pushdefault": "private"}, "", "not on GitHub"),
        ([remote("a", "x"), remote("b", "y")], {}, "", "not clear"),
        ([remote("origin", "team")], {}, "someone", "not clear"),
        ([remote("origin", "team", "one", "two")], {}, "", "several addresses"),
    ],
)
def test_uncertain_push_remote_is_not_guessed(known, settings, owner, reason):
    with pytest.raises(RefusedError, match=reason):
        RepositoryRemotes(tuple(known), PROJECT, "url", settings).choose_push_remote("wt/a", "me", owner)


def test_host_counts_as_github_only_if_gh_is_signed_in_there(hub, shop, monkeypatch):
    monkeypatch.delenv("GH_HOST", raising=False)
    shop.sh("git remote add origin https://git.invalid/team/shop")
    with pytest.raises(remotes.NotOnGitHubError):
        remotes.read_repository_remotes(str(shop.top))
    hub.output = b"me\n"
    assert remotes.read_repository_remotes(str(shop.top)).project.host == "git.invalid"


def test_command_in_a_prompt_quotes_the_base_that_github_names(hub, work):
    head = work.sh("git push -q origin wt/a 'main:a;b'; git rev-parse HEAD")
    hub.nodes = [node(head, baseRefName="a;b", mergeStateStatus="DIRTY")]
    assert "`git fetch origin 'a;b'`" in make_plan(hub, work).fix_prompt


def test_shallow_clone_downloads_only_the_branch_that_it_needs(work):
    work.sh("git branch other main; git clone -q --template= --depth 1 -b main file://$PWD ../shallow")
    tips = work.sh("git switch -q other; save b 1; git rev-parse wt/a other").split()
    refs = dict(zip(("refs/heads/wt/a", "refs/heads/other"), tips, strict=True))
    assert push.download_missing_commits(f"{work.parent}/shallow", str(work.top), refs, ["refs/heads/wt/a"]) == {
        tips[0]
    }


def test_commit_that_main_has_dropped_is_not_published_and_a_rebase_replaces_it_only_with_a_lease(hub, work):
    work.sh("git switch -q main; save keys live; git worktree add -q -b wt/b ../b")
    work.sh("save tax 1; git push -q origin wt/b", at="b")
    hub.nodes = [node(work.sh("git rev-parse wt/b"), headRefName="wt/b")]
    work.sh("git reset -q --hard HEAD~")

    def plan():
        return plans.plan_pull_request(hub.home, str(work.parent / "b"), ())

    blocked = plan()
    assert "built on 1 commit that main no longer has: Write live to keys" in blocked.blocker
    command = blocked.blocker.split("`")[1]
    assert command in blocked.fix_prompt
    work.sh(command, at="b")
    rebased = plan()
    assert (rebased.step, rebased.blocker) == (Step.FORCE_UPDATE, "")
    assert [commit.subject for commit in rebased.commits] == ["Write 1 to tax"]


def test_follower_does_not_publish_a_dropped_commit_that_its_predecessor_still_has(hub, work):
    work.sh("git switch -q main; save keys live; git worktree add -q -b wt/b ../b main")
    work.sh("save tax 1; git worktree add -q -b wt/c ../c wt/b", at="b")
    work.sh("save fees 1", at="c")
    work.sh("git reset -q --hard HEAD~")
    plan = plans.plan_pull_request(hub.home, str(work.parent / "c"), (), "main")
    assert "would publish" in plan.blocker
