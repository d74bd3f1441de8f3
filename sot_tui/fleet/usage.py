"""What is left, in words and as JSON. Pure. A figure has its age, and one whose window has reset is not known."""

from __future__ import annotations

import os
import time

from sot_tui.agents import catalog
from sot_tui.agents.sessions.usage import WEEK
from sot_tui.base.clock import age_text, stamp
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

    from sot_tui.agents.sessions.session import Session
    from sot_tui.agents.sessions.usage import Usage, Window
    from sot_tui.fleet.values import Fleet

HIGH = 80
"""Percent above which a figure matters."""
FRESH_SECS = 60
_HOURS_ALONE_SECS, _WEEKDAY_SECS = 12 * 3600, 6 * 86400


class Plan(NamedTuple):
    """Whose allowance an agent uses: those that share one meet its limit together."""

    agent: str
    account: str = ""
    """As in `Session`."""
    host: str = ""
    """Empty on this machine."""

    @property
    def name(self) -> str:
        """Return what a person calls it."""
        agent = catalog.SHIPPED[self.agent].name if self.agent in catalog.SHIPPED else self.agent
        return f"{agent} ({os.path.basename(self.account)})" if self.account else agent


def when(moment: float, now: float) -> str:
    """Return a local time, with as much of its date as it needs."""
    away, local = abs(moment - now), time.localtime(moment)
    near = away < _HOURS_ALONE_SECS or local[:3] == time.localtime(now)[:3]
    return time.strftime("%H:%M" if near else "%a %H:%M" if away < _WEEKDAY_SECS else "%b %d %H:%M", local)


def limit_summary(until: float, words: str, now: float) -> str:
    """Return what a limited line says; the agent's own words where the reset is not known."""
    if not until:
        return f"limited: {words}"
    return f"limited until {when(until, now)}" if now < until else f"can continue since {when(until, now)}"


def fullest(fleet: Fleet, now: float) -> dict[Plan, Window]:
    """Return each plan's window that runs out first, the fullest last. An idle session repeats old, lower figures."""
    told = [(Plan(one.agent, one.account), window) for one in fleet.sessions.values() for window in one.usage.windows]
    found = dict(sorted((pair for pair in told if pair[1].holds_at(now)), key=lambda pair: (pair[1].used, pair[1].at)))
    return dict(sorted(found.items(), key=lambda pair: pair[1].used))


def headlines(fleet: Fleet, now: float) -> tuple[list[str], bool]:
    """Return what the top bar may say, the longest first, and whether it matters."""
    plans = fullest(fleet, now)
    if not plans:
        return [], False
    plan, window = plans.popitem()
    age = f" ({age_text(now - window.at)} ago)" if now - window.at >= FRESH_SECS else ""
    words = f"{int(window.used)}% of your {f'{plan.name} ' if plans else ''}plan used{age}"
    high = window.used > HIGH
    return [words + _reset(window, now) * high, words, f"plan {int(window.used)}%{age}"], high


def full_context(session: Session | None, *, short: bool) -> str:
    """Return how full a session's context is, if that matters."""
    used = session.usage.context if session else None
    return f" {'' if short else 'context '}{int(used)}%" if used and used > HIGH else ""


def window_words(window: Window, now: float) -> str:
    """Return all that is known of a window."""
    if not window.holds_at(now):
        return "not known since its reset"
    return f"{int(window.used)}% used ({age_text(now - window.at)} ago){_reset(window, now)}"


def details(usage: Usage, now: float) -> Iterator[tuple[str, str]]:
    """Yield a label and a text for each figure; nothing for an agent that tells none."""
    if usage.at:
        used = "" if usage.context is None else f"{int(usage.context)}% used ({age_text(now - usage.at)} ago)"
        yield from (("model", usage.model or "not known"), ("context", used or "not known"))
        for window in usage.windows:
            label = {0: "plan", WEEK: "week"}.get(window.minutes, f"{window.minutes / 60:.3g} hours")
            yield label, window_words(window, now)
        if not usage.windows:
            yield "plan", "not known"


def as_object(usage: Usage, now: float) -> dict[str, Any] | None:
    """Return the figures as JSON has them."""
    windows = [
        {
            "minutes": one.minutes or None,
            "used_percent": one.used if one.holds_at(now) else None,
            "resets_at": stamp(one.resets) if one.resets else None,
            "age_s": max(0, int(now - one.at)),
        }
        for one in usage.windows
    ]
    said = {"model": usage.model or None, "context_percent": usage.context, "age_s": max(0, int(now - usage.at))}
    return {**said, "windows": windows} if usage.at else None


def _reset(window: Window, now: float) -> str:
    return f" · resets {when(window.resets, now)}" if window.resets else ""
