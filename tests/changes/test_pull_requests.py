"""GitHub, by a stand-in for `gh`."""

import os
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.work import changes, pull_requests, summary
from tests.changes.repos import git, pull

PASSED = {"name": "lint", "status": "COMPLETED", "conclusion": "SUCCESS", "startedAt": "2"}
FAILED = PASSED | {"conclusion": "FAILURE", "startedAt": "1"}


@pytest.fixture
def ask(tmp_path):
    began = int(time.time())

    def asked(after=0, branch="work", common="shop", bound=100):
        home = SimpleNamespace(disk=Disk(), clock=SimpleNamespace(now=lambda: began + after))
        where = changes.NO_CHECKOUT._replace(top=str(tmp_path), common=common, branch=branch, head="abc")
        answer = pull_requests.PullRequestCache(home, os.environ).refresh(where, bound).get(common)
        return summary.describe_pull_request(
            changes.GitSnapshot(0, work_tree=where), answer, began + after, detailed=True
        )

    return asked


@pytest.mark.parametrize(
    ("head", "state", "checks", "words"),
    [
        ("abc", "OPEN", [PASSED, FAILED], "PR #7 open, checks passed"),
        ("abc", "OPEN", [FAILED], "PR #7 open, checks failed: lint"),
        ("abc", "OPEN", [{"name": "lint", "status": "QUEUED"}, PASSED], "PR #7 open, checks running"),
        ("abc", "OPEN", [PASSED, {"context": "ci", "state": "ERROR"}], "PR #7 open, checks failed: ci"),
        ("old", "OPEN", [PASSED], "PR #7 open, checks passed on another commit"),
        ("abc", "MERGED", [], "PR #7 merged"),
        ("old", "MERGED", [], ""),
    ],
)
def test_pull_request_when_listed_then_its_checks_are_summed_up(gh, ask, head, state, checks, words):
    gh.lists([pull(7, "work", head, state, checks)])
    assert ask().partition(" (")[0] == words


def test_github_when_many_ask_about_many_pages_then_it_is_asked_once_a_minute(gh, ask):
    gh.lists([pull(number, f"b{number}", "abc") for number in range(450)])
    with ThreadPoolExecutor(8) as windows:
        list(windows.map(ask, range(30)))
    assert "PR #449" in ask(59, "b449")
    assert not ask(59, "b1", "another repository")
    assert len(gh.calls) == 1
    assert ask(90, "b1", "another repository")


@pytest.mark.parametrize(
    ("script", "words"),
    [
        ("exit 4", "not signed in"),
        ("echo error connecting to example.com >&2; exit 1", "cannot be reached"),
        ("echo GraphQL: API rate limit exceeded >&2; exit 1", "rate limit"),
        ("sleep 1000", "no answer"),
        ("echo '<html>'", "could not be read"),
        ("echo '[1]'", "could not be read"),
    ],
)
def test_gh_when_it_fails_then_the_last_answer_stays_with_its_age(gh, ask, script, words):
    gh.lists([pull(7, "work", "abc")])
    ask()
    gh.does(script)
    said = ask(120, bound=0.1 if "sleep" in script else 100)
    assert said.startswith("PR #7 open (2m ago)")
    assert words in said
    gh.lists([])
    assert words in ask(179)
    assert bool(ask(180)) == (words == "rate limit")


def test_gh_when_it_is_missing_then_nothing_is_said_or_written(ask, monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    assert not ask()
    assert not os.path.exists(paths.tui_state_folder(os.environ))


def test_pull_request_when_another_account_opened_it_then_it_is_found_unless_from_a_strangers_fork(gh, ask, tmp_path):
    def fork(owner):
        return pull(8, owner, "abc") | {"isCrossRepository": True, "headRepositoryOwner": {"login": owner}}

    git(tmp_path, "init")
    git(tmp_path, "remote", "add", "fork", "git@example.com:me/shop.git")
    gh.lists([pull(7, "bot", "abc"), fork("Me"), fork("stranger")])
    assert [bool(ask(0, branch)) for branch in ("bot", "Me", "stranger")] == [True, True, False]
    gh.lists([fork("stranger")] * pull_requests.MAX_PULL_REQUESTS)
    for after in (60, 120, 60 + pull_requests.OWN_ONLY_S):
        ask(after)
    assert ["@me" in call for call in gh.calls] == [False, False, True, False]
