"""Fetches pull requests and their checks, with one `gh` request for all worktrees of a repository.

Results are cached in one file that all windows and commands share, along with the time of the last request. That time
is written under a lock before GitHub is contacted, so whatever happens, requests are at least a minute apart.
"""

from __future__ import annotations

import re
from contextlib import suppress

from sot_tui.base import jsonline, paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.work import gh, git

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import CommHome
    from sot_tui.work.checkout import Checkout

MIN_INTERVAL_S, RATE_LIMITED_INTERVAL_S, TIMEOUT_S, CACHE_EXPIRY_S = 60, 900, 45, 7 * 86400
MAX_PULL_REQUESTS = 500
"""How many of the newest pull requests are fetched. gh handles the paging."""
OWN_ONLY_S = 86400
"""For this long after a repository hit that limit, only the user's own pull requests are fetched."""
_FIELDS = "number,url,state,isDraft,headRefName,headRefOid,statusCheckRollup,isCrossRepository,headRepositoryOwner"
_PASSED = {"SUCCESS", "NEUTRAL", "SKIPPED"}
_RUNNING = {"", "PENDING", "EXPECTED"}


class PullRequest(NamedTuple):
    """A GitHub pull request and the results of its checks."""

    number: int
    url: str
    state: str
    """`open`, `draft`, `merged` or `closed`."""
    branch: str
    head: str
    passed: int
    running: int
    failed: tuple[str, ...]


class RepoPullRequests(NamedTuple):
    """The cached pull requests of one repository."""

    requested_at: float = 0.0
    fetched_at: float = 0.0
    """When `pulls` was fetched. A failed request changes neither field."""
    error: str = ""
    pulls: tuple[PullRequest, ...] = ()
    overflowed_at: float = 0.0
    """When the repository last had too many pull requests to fetch them all."""

    def find_for_checkout(self, checkout: Checkout) -> PullRequest | None:
        """Return a checkout's pull request. Branch names get reused, so one that is not open must match its commit."""
        on_branch = [pull for pull in self.pulls if pull.branch == checkout.branch]
        matches = [pull for pull in on_branch if pull.state in {"open", "draft"}] or [
            pull for pull in on_branch if pull.head == checkout.head
        ]
        return matches[0] if matches else None


class PullRequestCache:
    """The file that caches pull requests for all repositories."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self._clock, self._file = home.clock, JsonFile(home.disk, f"{paths.tui_state_folder(environ)}/pulls.json")

    def read(self) -> dict[str, RepoPullRequests]:
        """Return the cached pull requests by the repository's git folder. A damaged file counts as empty."""
        return self._file.read_or(_parse_cache, {})

    def refresh(self, checkout: Checkout, timeout: float = TIMEOUT_S) -> dict[str, RepoPullRequests]:
        """Fetch a repository's pull requests unless the last request was too recent, and return the whole cache."""
        if gh.is_installed():
            with suppress(OSError), self._file.locked(wait=False):  # another process is fetching, or the disk is full
                self._fetch_from_github(checkout, timeout)
        return self.read()

    def _fetch_from_github(self, checkout: Checkout, timeout: float) -> None:
        now = self._clock.now()
        cache = {key: entry for key, entry in self.read().items() if now - entry.requested_at < CACHE_EXPIRY_S}
        if is_throttled(cache, now):
            return
        cached = cache.get(checkout.common, RepoPullRequests())._replace(requested_at=now)
        self._write(cache | {checkout.common: cached})
        author_filter = ("--author", "@me") * (now - cached.overflowed_at < OWN_ONLY_S)
        result = gh.run(
            checkout.top,
            "pr",
            "list",
            *author_filter,
            "--state",
            "all",
            "--limit",
            str(MAX_PULL_REQUESTS),
            "--json",
            _FIELDS,
            timeout=timeout,
        )
        try:
            listed = jsonline.decode_object(b'{"all":%s}' % result.out)["all"] if result.ok else []
            timed_out = re.search(r"HTTP 50[24]", result.error) or self._clock.now() - now >= TIMEOUT_S
            if not author_filter and (len(listed) >= MAX_PULL_REQUESTS or timed_out):
                cached = cached._replace(overflowed_at=now)
            pulls = _parse_pull_requests(listed if author_filter else _drop_unrelated_forks(listed, checkout.top))
            cached = (
                cached._replace(fetched_at=now, error="", pulls=pulls)
                if result.ok
                else cached._replace(error=result.error)
            )
        except (jsonline.StrictJsonError, TypeError, ValueError, KeyError, AttributeError):
            cached = cached._replace(error="gh's answer could not be read")
        self._write(cache | {checkout.common: cached})

    def _write(self, cache: dict[str, RepoPullRequests]) -> None:
        plain = {
            key: [*entry[:3], [[*pr[:-1], [*pr.failed]] for pr in entry.pulls], entry.overflowed_at]
            for key, entry in cache.items()
        }
        self._file.write(plain)


def _parse_cache(fields: dict[str, Any]) -> dict[str, RepoPullRequests]:
    return {
        key: RepoPullRequests(
            float(asked),
            float(at),
            str(error),
            tuple(_build_pull_request(*values) for values in pulls),
            *map(float, optional),
        )
        for key, (asked, at, error, pulls, *optional) in fields.items()
    }


def is_throttled(cache: Mapping[str, RepoPullRequests], now: float) -> bool:
    """Return whether the last request to GitHub was too recent to send another."""
    return any(
        abs(now - entry.requested_at) < (RATE_LIMITED_INTERVAL_S if entry.error == gh.RATE_LIMITED else MIN_INTERVAL_S)
        for entry in cache.values()
    )


def _build_pull_request(*values: Any) -> PullRequest:
    number, url, state, branch, head, passed, running, failed = values
    names = tuple(map(str, failed))
    return PullRequest(int(number), str(url), str(state), str(branch), str(head), int(passed), int(running), names)


def _drop_unrelated_forks(listed: list[Any], top: str) -> list[Any]:
    """Drop pull requests from forks that are not among the remotes, since anyone can use the same branch name."""
    owners = re.findall(r"([^/:\s]+)/[^/\s]+/? \(push\)", git.output_or_empty(top, "remote", "-v").lower())
    return [
        pull
        for pull in listed
        if not pull.get("isCrossRepository")
        or (pull.get("headRepositoryOwner") or {}).get("login", "").lower() in owners
    ]


def _parse_pull_requests(listed: list[Any]) -> tuple[PullRequest, ...]:
    pulls = []
    for pull in listed:
        runs = sorted(pull.get("statusCheckRollup") or (), key=_check_run_sort_key)
        conclusions = {  # a check that was rerun counts once
            (run.get("workflowName"), run.get("name") or run.get("context") or index): (
                run.get("conclusion") or run.get("state") or ""
            )
            for index, run in enumerate(runs)
        }
        failed = [name for (_, name), conclusion in conclusions.items() if conclusion not in _PASSED | _RUNNING]
        passed = sum(conclusion in _PASSED for conclusion in conclusions.values())
        state = "draft" if pull.get("isDraft") and pull["state"] == "OPEN" else pull["state"].lower()
        details = (pull["number"], pull.get("url", ""), state, pull["headRefName"], pull.get("headRefOid", ""))
        pulls.append(_build_pull_request(*details, passed, len(conclusions) - passed - len(failed), failed))
    return tuple(pulls)


def _check_run_sort_key(run: dict[str, Any]) -> tuple[bool, str]:
    """Return a sort key for check runs. Unfinished runs go last, because a queued run has no start time."""
    return run.get("status", "COMPLETED") != "COMPLETED", run.get("startedAt") or ""
