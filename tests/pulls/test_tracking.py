"""Finding and following pull requests, with the real gh and a local GitHub, and with a scripted gh."""

import errno
import json
import os
import shutil
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.git import checkout, checkout as checkouts, gh, runner
from sot_tui.git.pulls import cache, query, remotes, status_text, tracking
from sot_tui.git.pulls.cache import CachedRepositoryPullRequests, FolderPullRequestLink, PullRequestCacheContents
from sot_tui.git.pulls.tracking import PullRequestTracker
from sot_tui.git.pulls.values import APPROVED, DRAFT, MERGED, GitHubRepository, PullRequestStatus
from sot_tui.git.runner import GitResult
from tests.pulls.local_github import HOST, ServerPull, let_a_minute_pass
from tests.pulls.scripted_github import CHECKOUT, PROJECT, PULL, hub, node, tracker
from tests.support.polling import until

__all__ = ["hub", "tracker"]

BEGAN = int(time.time())
READY = PULL.replace(review=APPROVED, passed=1)


def tracker_at(seconds):
    return PullRequestTracker(SimpleNamespace(disk=Disk(), clock=SimpleNamespace(now=lambda: BEGAN + seconds)))


def describe(tree, after=0, timeout=100):
    """Return what `sot-tui changes` says about a worktree's pull request, some seconds into the test."""
    status = tracker_at(after).refresh_if_due(str(tree), checkout.find_checkout(str(tree)), timeout)
    return status_text.describe_pull_request_status(status, BEGAN + after, detailed=True)


def push(project, name):
    tree = project.agent(name)
    project.git("push", "-q", "origin", "HEAD", at=tree)
    return tree


def run(name, conclusion, started="1"):
    return {
        "name": name,
        "conclusion": conclusion,
        "status": "COMPLETED" if conclusion else "QUEUED",
        "startedAt": started,
    }


def parse(github, pull, items=100):
    # so that the server does not look for its branch
    pull.commits = ["abc"]
    pull.state = "CLOSED"
    return query._parse_pull_request(github._describe(pull, items, 1) | {"state": "OPEN"})[0]


@pytest.mark.parametrize(
    ("checks", "words"),
    [
        ([run("lint", "SUCCESS", "2"), run("lint", "FAILURE")], "PR #7 open, checks passed"),
        ([run("a", "CANCELLED"), run("b", "FAILURE")], "PR #7 open, checks failed: b"),
        ([run("a", "CANCELLED"), run("b", "SUCCESS")], "PR #7 open, checks cancelled"),
        ([run("a", "TIMED_OUT"), run("b", "FAILURE")], "PR #7 open, checks failed: b, a"),
        ([run("lint", "FAILURE")], "PR #7 open, checks failed: lint"),
        ([run("lint", None, None), run("lint", "SUCCESS")], "PR #7 open, checks running"),
        ([run("lint", "SKIPPED"), run("", "") | {"context": "ci", "state": "ERROR"}],
         "PR #7 open, checks failed: ci"),
        ([run("a", "SUCCESS"), run("b", "SUCCESS"), run("c", "FAILURE")],
         "PR #7 open, checks failed: a check after the first 100"),
    ],
)  # fmt: skip
def test_checks_are_summed_up_even_if_rerun_queued_or_beyond_the_page(github, checks, words):
    pull = parse(github, ServerPull(7, "acme", "work", checks={"abc": checks}), items=2)
    assert status_text.describe_pull_request(pull) == words
    assert pull.omitted == "Only 100 of its checks were read" * (len(checks) > 2)


def test_resolved_answered_or_bot_feedback_does_not_count(github):
    pull = ServerPull(7, "acme", "work")
    github.start_thread(pull, "bob", "a.py", 1, "Open")
    github.start_thread(pull, "ann", "a.py", 2, "The user's own note for the agent")
    github.start_thread(pull, "bob", "a.py", 3, "Resolved")["isResolved"] = True
    github.start_thread(pull, "bob", "a.py", 4, "Answered")["comments"].append(github.message("ann", "Done"))
    for author in ("bob", "ann", "coverage-bot"):
        github.comment(pull, author, "Hello")
    github.review(pull, "bob", "CHANGES_REQUESTED")
    github.review(pull, "bob", "COMMENTED")
    assert status_text.describe_new_feedback(parse(github, pull)) == "PR #7: changes requested, 3 new comments"
    github.review(pull, "bob", "APPROVED")
    assert status_text.describe_pull_request(parse(github, pull)) == "PR #7 ready to merge"
    github.review(pull, "eve", "CHANGES_REQUESTED")
    assert not parse(github, pull).is_ready_to_merge


def test_pull_request_is_not_the_agents_if_only_its_branch_name_matches(shop, github):
    tree = push(shop, "a")
    pull = github.open_pull("wt/a", author="bob")
    github.report_check(pull, "lint", "SUCCESS")
    assert describe(tree).startswith("PR #1 open, checks passed (")
    shop.git("commit", "--amend", "-qm", "Reworded", at=tree)
    assert describe(tree).startswith("PR #1 open, checks passed on another commit")
    shop.git("branch", "-qu", "origin/wt/a", at=tree)
    shop.git("branch", "-m", "renamed", at=tree)
    assert describe(tree).startswith("PR #1 open")
    shop.git("switch", "-qc", "wt/a", "main", at=tree)
    shop.save(tree, {"other": "work\n"})
    assert not describe(tree, 60)


def test_pull_request_of_a_stranger_with_the_same_commits_is_ignored(shop, github):
    tree = push(shop, "a")
    shop.git("clone", "-q", "--bare", str(github.repository()), str(github.repository("eve")))
    github.open_pull("wt/a", "eve")
    assert not describe(tree)
    for _ in range(query.MAX_PER_BRANCH):
        github.open_pull("wt/a", "eve")
    assert describe(tree, 60) == "Pull request not known: Only the latest 10 pull requests from wt/a were read"


def test_github_gets_one_request_a_minute_and_none_for_unpushed_work(shop, github):
    assert not describe(shop.agent("private"))
    assert not github.exchanges
    trees = [push(shop, name) for name in "ab"]
    for name in "ab":
        github.open_pull(f"wt/{name}")
    with ThreadPoolExecutor(4) as windows:
        list(windows.map(describe, trees * 2))
    describe(trees[0], 59)
    assert len(github.exchanges) == 1
    assert tracker_at(60).poll_repository(f"{shop.work}/.git", [checkout.find_checkout(str(tree)) for tree in trees])
    assert [describe(tree, 60)[:10] for tree in trees] == ["PR #1 open", "PR #2 open"]
    assert len(github.exchanges) == 2


def test_poll_asks_only_for_the_followed_pull_request_and_backs_off_when_few_points_are_left(shop, github):
    tree = push(shop, "a")
    github.open_pull("wt/a")
    describe(tree)
    now = 60
    for points, interval in ((900, 300), (100, 900), (5000, 60)):
        github.points_left = points
        assert tracker_at(now).poll_repository(f"{shop.work}/.git")
        assert "pullRequests(" not in github.exchanges[-1][0]["query"]
        assert describe(tree, now).startswith("PR #1 open (just now)")
        now += interval
        assert not tracker_at(now - 1).poll_repository(f"{shop.work}/.git")


def test_pull_request_in_the_merge_queue_shows_as_queued_and_is_not_offered(shop, github):
    tree = push(shop, "a")
    github.review(github.open_pull("wt/a", queued=True), "bob", "APPROVED")
    assert describe(tree).startswith("PR #1 queued")
    assert "is in GitHub's merge queue" in shop.merge("a", "--on-github", code=1)


def test_pull_request_is_shown_if_only_a_wrapper_of_gh_knows_the_repository(shop, github, monkeypatch):
    tree = push(shop, "a")
    github.report_check(github.open_pull("wt/a"), "lint", "FAILURE")
    shop.git("remote", "set-url", "origin", str(github.repository()))
    assert not describe(tree)
    assert not github.exchanges
    wrapper = tree.parent / "wrappers/gh"
    wrapper.parent.mkdir()
    wrapper.write_text(f'#!/bin/sh\nGH_REPO={HOST}/acme/shop exec {shutil.which("gh")} "$@"\n')
    wrapper.chmod(0o755)
    monkeypatch.setenv("PATH", str(wrapper.parent), prepend=os.pathsep)
    assert not describe(tree, 59)
    assert describe(tree, 60).startswith("PR #1 open, checks failed: lint")


def test_failure_of_gh_keeps_the_last_answer_with_its_age_and_one_line(shop, github, monkeypatch):
    def error_after(seconds, timeout=100):
        first, _, error = describe(tree, seconds, timeout).split(" · ")
        assert first == f"PR #1 open ({seconds // 60}m ago)"
        return error

    tree = push(shop, "a")
    github.open_pull("wt/a")
    describe(tree)
    github.http_failure = 401, {"message": "Bad credentials"}
    assert error_after(60) == "gh is not signed in (run: gh auth login)"
    github.http_failure = 200, {"data": {"repository": [1]}}
    assert error_after(120) == "gh's answer could not be read"
    with monkeypatch.context() as patch:
        patch.setenv("PATH", shop.write_program("gh", "exec sleep 1000"))
        assert error_after(180, 0.1) == "GitHub gave no answer within 0.1 s"
    config = Path(os.environ["GH_CONFIG_DIR"], "config.yml")
    config.write_text((working := config.read_text()).replace("/api", "/nothing"))
    assert error_after(240) == "GitHub cannot be reached"
    config.write_text(working)
    github.http_failure = (
        200,
        {"errors": [{"type": "RATE_LIMITED", "message": "API rate limit exceeded for user ID 1."}]},
    )
    assert error_after(300) == "GitHub's rate limit is used up"
    github.http_failure = None
    assert error_after(1199) == "GitHub's rate limit is used up"
    assert "(just now)" in describe(tree, 1200)


def test_missing_gh_prints_and_writes_nothing(shop, monkeypatch):
    tree = push(shop, "a")
    monkeypatch.setenv("PATH", shop.wrap_git("").partition(":")[0])
    assert not describe(tree)
    assert not list(Path(paths.tui_state_folder(os.environ)).glob("pull*"))


@pytest.mark.usefixtures("github")
def test_project_and_fork_are_told_apart_among_several_remotes(project):
    def choose():
        layout = remotes.read_repository_remotes(str(project.work))
        return layout.project.full_name, layout.choose_push_remote("work", "ann").pushes_to.full_name

    project.git("remote", "add", "deploy", "https://other.localhost/acme/site.git")
    with pytest.raises(remotes.RefusedError, match="None of the repository's remotes"):
        choose()
    project.git("remote", "add", "origin", f"https://token@{HOST}/acme/shop.git")
    assert choose() == ("acme/shop", "acme/shop")
    project.git("remote", "add", "mine", f"ssh://git@{HOST}:22/Ann/shop")
    assert choose() == ("acme/shop", "Ann/shop")
    project.git("config", "remote.pushDefault", "origin")
    project.git("config", "remote.origin.pushurl", f"git@{HOST}:team/shop.git")
    project.git("config", "remote.mine.gh-resolved", "parent/shop")
    assert choose() == ("parent/shop", "team/shop")
    project.git("config", "--add", "remote.origin.pushurl", f"git@{HOST}:mirror/shop.git")
    with pytest.raises(remotes.RefusedError, match="several addresses"):
        choose()


def test_daemon_makes_a_failed_check_a_need_and_stops_polling_after_the_merge(shop, github, machine):
    def line():
        return machine.ask("tui.fleet")["agents"][0]

    tree = push(shop, "a")
    shop.register_agent("a")
    pull = github.open_pull("wt/a")
    describe(tree)
    machine.start()
    github.report_check(pull, "lint", "FAILURE")
    let_a_minute_pass()
    until(lambda: line()["needs_you"] == "feedback", line)
    (need,) = json.loads(machine.run("needs", "--json"))["needs"]
    assert (need["kind"], need["title"]) == ("feedback", "PR #1: lint failed")
    (listed,) = machine.list_json()["agents"]
    assert (listed["needs_you"], listed["git"]["pull_request"]["new_feedback"]) == ("feedback", 1)
    shop.register_agent("a", state="working")
    until(lambda: line()["needs_you"] is None, line)

    shop.register_agent("a")
    github.squash(pull)
    let_a_minute_pass()
    until(lambda: line()["summary"] == "PR #1 merged", line)
    asked = len(github.exchanges)
    let_a_minute_pass()
    with tracker_at(0).cache.edit_under_lock() as contents:  # the daemon shows this after it has decided whether to ask
        for key, cached in contents.repositories.items():
            contents.repositories[key] = cached.replace(pulls=(cached.pulls[0].replace(state="closed"),))
    until(lambda: not line()["summary"], line)
    assert "closed" in machine.list_json()["agents"][0]["git"]["pull_request"]["state"]
    assert len(github.exchanges) == asked


@pytest.mark.parametrize(
    "change",
    [{"state": DRAFT}, {"review": ""}, {"failed": ("a",)}, {"running": 1}, {"cancelled": 1}, {"queued": True},
     {"merge_state": "dirty"}, {"merge_state": "blocked"}, {"merge_state": "behind"}],
)  # fmt: skip
@pytest.mark.guard
def test_pull_request_is_not_ready_while_anything_is_open(change):
    assert READY.is_ready_to_merge
    assert not READY.replace(**change).is_ready_to_merge


@pytest.mark.guard
def test_status_says_if_it_is_old_unknown_or_for_another_commit():
    describe = status_text.describe_pull_request_status
    moved = PullRequestStatus(READY, "c3")
    assert describe(moved, 120) == "PR #7 open, approved, checks passed on another commit (2m ago)"
    assert describe(PullRequestStatus(error="offline"), 0, detailed=True) == "Pull request not known: offline"
    assert status_text.format_pull_request_badge(moved) == "#7"
    assert status_text.format_pull_request_badge(PullRequestStatus(READY, "c2", error="offline")) == "#7?"
    assert status_text.serialize_pull_request_status(moved)["ready"] is False
    failed = PullRequestStatus(PULL.replace(failed=("lint",)), "c2")
    statuses = (failed, failed.replace(error="offline"), failed.replace(local_head="c3"))
    assert list(map(status_text.has_current_failed_checks, statuses)) == [True, False, False]


@pytest.mark.guard
def test_partial_or_malformed_reply_does_not_count_as_complete(monkeypatch):
    data = {"repository": {"pullRequests": {"pageInfo": {"hasNextPage": True}}}}
    result = GitResult(ok=False, out=json.dumps({"data": data, "errors": [{"type": "FORBIDDEN"}]}).encode(), error="no")
    monkeypatch.setattr(gh, "run_gh", lambda *_, **__: result)
    with pytest.raises(RefusedError, match="no"):
        query.fetch_pull_requests(PROJECT, ["wt/a"])
    result = result.replace(ok=True)
    assert "Only the latest" in query.fetch_pull_requests(PROJECT, ["wt/a"]).omitted
    result = result.replace(out=b"<html>")
    for ask in (lambda: query.fetch_pull_requests(PROJECT, []), lambda: query.list_open_pull_requests("/", "a", 1)):
        with pytest.raises(RefusedError, match=query.UNREADABLE):
            ask()


@pytest.mark.guard
def test_result_says_if_gh_is_missing_slow_or_signed_out(monkeypatch):
    outcomes = [(4, b"", b""), TimeoutError(), PermissionError(13, "denied")]

    def run(*_, **__):
        outcome = outcomes.pop(0)
        if isinstance(outcome, Exception):
            raise outcome
        return outcome

    monkeypatch.setattr(gh, "run_program", run)
    monkeypatch.setattr(gh, "is_gh_installed", iter([False, True, True, True]).__next__)
    assert [gh.run_gh("/").error for _ in range(4)] == [
        gh.MISSING, gh.SIGNED_OUT, "GitHub gave no answer within 20 s", "gh could not be run: denied"
    ]  # fmt: skip


@pytest.mark.parametrize("is_on_github", [True, False])
@pytest.mark.guard
def test_polling_asks_once_a_minute(tracker, hub, monkeypatch, is_on_github):
    monkeypatch.setattr(remotes, "has_github_remote", lambda _: is_on_github)
    for seconds, count in ((0, 1), (59, 1), (1, 2)):
        hub.home.clock.advance(seconds)
        tracker.refresh_if_due("/", CHECKOUT)
        assert hub.queries + len(hub.commands) == count


@pytest.mark.guard
def test_failed_request_is_shown_and_a_used_up_limit_is_respected(tracker, hub):
    hub.error = gh.RATE_LIMITED
    assert tracker.refresh_now("/", CHECKOUT).error == gh.RATE_LIMITED
    tracker.refresh_if_due("/", CHECKOUT)
    assert tracker.cache.read().get_pull_request_status_by_folder()["/"].error == gh.RATE_LIMITED
    hub.home.clock.advance(tracking.RATE_LIMITED_INTERVAL_S - 1)
    assert not tracker.poll_repository(CHECKOUT.common)


@pytest.mark.guard
def test_cache_takes_no_strangers_pull_request_and_never_reopens_a_merged_one(tracker, hub):
    layout = remotes.read_repository_remotes("")
    hub.nodes = [node(isCrossRepository=True, headRepositoryOwner={"login": "stranger"})]
    assert tracker.fetch_pull_request(CHECKOUT, layout)[0] is None
    for state in ("MERGED", "OPEN"):
        hub.nodes = [node(state=state)]
        assert tracker.fetch_pull_request(CHECKOUT, layout)[0].state == MERGED
    assert tracker.find_cached_pull_request(CHECKOUT.replace(head="c3")).pull is None
    hub.nodes = []
    tracker.fetch_pull_request(CHECKOUT, layout.replace(project=GitHubRepository("github.com", "other", "shop")))
    assert tracker.find_cached_pull_request(CHECKOUT).pull is None
    assert "number: 7" not in str(hub.last_query)


@pytest.mark.guard
def test_cache_forgets_old_repositories_and_removed_folders(tracker, hub):
    with tracker.cache.edit_under_lock() as contents:
        contents.repositories["old"] = CachedRepositoryPullRequests(polled_at=hub.home.clock.now() - cache.EXPIRY_S)
        contents.links["/none"] = FolderPullRequestLink("old", 7)
    assert tracker.cache.read() == PullRequestCacheContents({}, {})


@pytest.mark.parametrize(("state", "commit", "count"), [("MERGED", "c9", 1), ("OPEN", "c9", 0), ("MERGED", "../x", 0)])
@pytest.mark.guard
def test_branch_is_recorded_as_merged_only_for_a_real_merge(tracker, hub, monkeypatch, state, commit, count):
    written = []
    monkeypatch.setattr(checkouts, "find_checkout", lambda _: CHECKOUT)
    monkeypatch.setattr(runner, "run_git", lambda *args: written.append(args))
    hub.nodes = [node(state=state, mergeCommit={"oid": commit})]
    tracking.record_merged_pull_requests(hub.home, [CHECKOUT.top])
    assert (tracker.find_cached_pull_request(CHECKOUT).pull.number, len(written)) == (7, count)


def test_stored_requests_are_not_replaced_while_their_file_cannot_be_read(monkeypatch):
    stored = tracker_at(0).cache
    with stored.edit_under_lock() as contents:
        contents.repositories["/first/.git"] = CachedRepositoryPullRequests()

    def fail_to_read(*_):
        raise OSError(errno.EIO, "Input/output error")

    with monkeypatch.context() as patches:
        patches.setattr(Disk, "read_with_size_limit", fail_to_read)
        with pytest.raises(OSError, match="Input/output error"), stored.edit_under_lock() as contents:
            contents.repositories["/second/.git"] = CachedRepositoryPullRequests()
    assert list(stored.read().repositories) == ["/first/.git"]
