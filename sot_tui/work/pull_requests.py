"""Pull requests and their checks: one question to `gh` for all worktrees of a repository.

Answers are kept in one file for all windows and commands, and so is the moment of the last question. That moment is
written before GitHub is asked, under a lock: whatever happens, the next question comes a minute later at the earliest.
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

    from sot_tui.comm.home import Home
    from sot_tui.work.checkout import Checkout

PAUSE_S, LIMITED_S, ASK_S, KEPT_S = 60, 900, 45, 7 * 86400
MOST = 500
"""The newest so many are asked for; gh fetches the pages."""
CROWDED_S = 86400
"""For so long, a repository with more than that is asked only for the person's own."""
_FIELDS = "number,url,state,isDraft,headRefName,headRefOid,statusCheckRollup,isCrossRepository,headRepositoryOwner"
_PASSED = {"SUCCESS", "NEUTRAL", "SKIPPED"}
_RUNNING = {"", "PENDING", "EXPECTED"}


class Pull(NamedTuple):
    """One pull request."""

    number: int
    url: str
    state: str
    """`open`, `draft`, `merged` or `closed`."""
    branch: str
    head: str
    passed: int
    running: int
    failed: tuple[str, ...]


class Answer(NamedTuple):
    """What is known of one repository."""

    asked: float = 0.0
    at: float = 0.0
    """When `pulls` were read; a question that fails leaves both as they were."""
    fault: str = ""
    pulls: tuple[Pull, ...] = ()
    crowded: float = 0.0
    """When everybody's pull requests were last too many to read."""

    def of(self, where: Checkout) -> Pull | None:
        """Return a checkout's pull request. Branch names are used again, so an ended one must be of this commit."""
        own = [one for one in self.pulls if one.branch == where.branch]
        found = [one for one in own if one.state in {"open", "draft"}] or [o for o in own if o.head == where.head]
        return found[0] if found else None


class Pulls:
    """The file of answers."""

    def __init__(self, home: Home, environ: Mapping[str, str]) -> None:
        self._clock, self._file = home.clock, JsonFile(home.disk, f"{paths.own_state(environ)}/pulls.json")

    def known(self) -> dict[str, Answer]:
        """Return the answers by the repository's git folder; a damaged file holds none."""
        return self._file.read_or(_parse_answers, {})

    def ask(self, where: Checkout, bound: float = ASK_S) -> dict[str, Answer]:
        """Ask about a repository unless it is too soon, and return all that is known."""
        if gh.installed():
            with suppress(OSError), self._file.locked(wait=False):  # somebody else is asking, or the disk is full
                self._ask(where, bound)
        return self.known()

    def _ask(self, where: Checkout, bound: float) -> None:
        now = self._clock.now()
        known = {key: one for key, one in self.known().items() if now - one.asked < KEPT_S}
        if too_soon(known, now):
            return
        answer = known.get(where.common, Answer())._replace(asked=now)
        self._write(known | {where.common: answer})
        own = ("--author", "@me") * (now - answer.crowded < CROWDED_S)
        ran = gh.run(
            where.top, "pr", "list", *own, "--state", "all", "--limit", str(MOST), "--json", _FIELDS, bound=bound
        )
        try:
            listed = jsonline.decode_object(b'{"all":%s}' % ran.out)["all"] if ran.ok else []
            gave_up = re.search(r"HTTP 50[24]", ran.why) or self._clock.now() - now >= ASK_S
            if not own and (len(listed) >= MOST or gave_up):
                answer = answer._replace(crowded=now)
            found = _parsed(listed if own else _without_strangers(listed, where.top))
            answer = answer._replace(at=now, fault="", pulls=found) if ran.ok else answer._replace(fault=ran.why)
        except (jsonline.NotStrict, TypeError, ValueError, KeyError, AttributeError):
            answer = answer._replace(fault="gh's answer could not be read")
        self._write(known | {where.common: answer})

    def _write(self, known: dict[str, Answer]) -> None:
        plain = {
            key: [*one[:3], [[*pr[:-1], [*pr.failed]] for pr in one.pulls], one.crowded] for key, one in known.items()
        }
        self._file.write(plain)


def _parse_answers(fields: dict[str, Any]) -> dict[str, Answer]:
    return {
        key: Answer(float(asked), float(at), str(fault), tuple(_kept(*one) for one in pulls), *map(float, more))
        for key, (asked, at, fault, pulls, *more) in fields.items()
    }


def too_soon(known: Mapping[str, Answer], now: float) -> bool:
    """Tell whether GitHub has to be left alone."""
    return any(abs(now - one.asked) < (LIMITED_S if one.fault == gh.LIMITED else PAUSE_S) for one in known.values())


def _kept(*said: Any) -> Pull:
    number, url, state, branch, head, passed, running, failed = said
    names = tuple(map(str, failed))
    return Pull(int(number), str(url), str(state), str(branch), str(head), int(passed), int(running), names)


def _without_strangers(listed: list[Any], top: str) -> list[Any]:
    """Leave out forks that are not among the remotes: anybody can have a branch of the same name."""
    owners = re.findall(r"([^/:\s]+)/[^/\s]+/? \(push\)", git.line(top, "remote", "-v").lower())
    return [
        one
        for one in listed
        if not one.get("isCrossRepository") or (one.get("headRepositoryOwner") or {}).get("login", "").lower() in owners
    ]


def _parsed(listed: list[Any]) -> tuple[Pull, ...]:
    found = []
    for one in listed:
        runs = sorted(one.get("statusCheckRollup") or (), key=_started)
        last = {  # a check that was run again counts once
            (run.get("workflowName"), run.get("name") or run.get("context") or at): (
                run.get("conclusion") or run.get("state") or ""
            )
            for at, run in enumerate(runs)
        }
        failed = [name for (_, name), end in last.items() if end not in _PASSED | _RUNNING]
        passed = sum(end in _PASSED for end in last.values())
        state = "draft" if one.get("isDraft") and one["state"] == "OPEN" else one["state"].lower()
        about = (one["number"], one.get("url", ""), state, one["headRefName"], one.get("headRefOid", ""))
        found.append(_kept(*about, passed, len(last) - passed - len(failed), failed))
    return tuple(found)


def _started(run: dict[str, Any]) -> tuple[bool, str]:
    """Sort what has not ended last: a queued run has no start yet."""
    return run.get("status", "COMPLETED") != "COMPLETED", run.get("startedAt") or ""
