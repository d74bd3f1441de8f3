"""Formats plan and context usage as text and JSON. No I/O.

Each figure is shown with its age. A figure whose rate-limit window has since reset is unknown.
"""

import os
import time
from collections.abc import Iterator
from typing import Any

from sot_tui.agents import catalog
from sot_tui.agents.sessions.usage import WEEK, RateLimitWindow, SessionUsage
from sot_tui.base.clock import format_age, format_timestamp
from sot_tui.base.records import Record
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.values.fleet import Fleet

HIGH_PERCENT = 80
"""The percentage above which usage is highlighted."""
FRESH_SECS = 60
_HOURS_ALONE_SECS = 12 * 3600
_WEEKDAY_SECS = 6 * 86400


class UsagePlan(Record):
    """A subscription plan. Agents that share a plan reach its usage limit together."""

    agent: str
    account: str = ""
    """As in `Session`."""
    host: str = ""
    """Empty on this machine."""

    @property
    def display_name(self) -> str:
        """The display name: the agent's name, plus the account if there is one."""
        agent = catalog.BUILT_IN[self.agent].name if self.agent in catalog.BUILT_IN else self.agent
        return f"{agent} ({os.path.basename(self.account)})" if self.account else agent


def format_local_time(timestamp: float, now: float) -> str:
    """Format a local time, adding the weekday or date only if it is not close to now."""
    distance = abs(timestamp - now)
    local = time.localtime(timestamp)
    is_today = local[:3] == time.localtime(now)[:3]
    if distance < _HOURS_ALONE_SECS or is_today:
        return time.strftime("%H:%M", local)
    return time.strftime("%a %H:%M" if distance < _WEEKDAY_SECS else "%b %d %H:%M", local)


def format_usage_limit_summary(until: float, text: str, now: float) -> str:
    """Return the summary for an agent stopped by a usage limit. Uses the agent's text if the reset time is unknown."""
    if not until:
        return f"limited: {text}"
    return (
        f"limited until {format_local_time(until, now)}"
        if now < until
        else f"can continue since {format_local_time(until, now)}"
    )


def find_highest_usage_window_per_plan(fleet: Fleet, now: float) -> dict[UsagePlan, RateLimitWindow]:
    """Return, for each subscription plan, the rate limit that is closest to being used up.

    The least used plan comes first. The highest figure among a plan's sessions is taken, because idle sessions keep
    reporting old, lower ones.
    """
    windows = [
        (UsagePlan(session.agent, session.account), window)
        for session in fleet.sessions.values()
        for window in session.usage.windows
        if window.has_not_reset_yet(now)
    ]
    windows.sort(key=lambda pair: (pair[1].used, pair[1].at))
    by_plan = dict(windows)  # of a plan's windows, the last and highest remains
    return dict(sorted(by_plan.items(), key=lambda pair: pair[1].used))


def format_top_bar_usage(fleet: Fleet, now: float) -> tuple[list[str], bool]:
    """Return the top bar's text about subscription usage, and whether that usage is high.

    The text comes in several lengths, longest first, so that the caller can pick one that fits.
    """
    plans = find_highest_usage_window_per_plan(fleet, now)
    if not plans:
        return [], False
    plan, window = plans.popitem()
    age = f" ({format_age(now - window.at)} ago)" if now - window.at >= FRESH_SECS else ""
    has_others = plans or any(session.agent != plan.agent for session in fleet.sessions.values())
    plan_name = f"{plan.display_name} " if has_others else ""
    text = f"{int(window.used)}% of your {plan_name}plan used{age}"
    is_high = window.used > HIGH_PERCENT
    reset_time = _format_reset_time(window, now) if is_high else ""
    return [text + reset_time, text, f"plan {int(window.used)}%{age}"], is_high


def format_context_usage_if_high(session: Session | None, *, short: bool) -> str:
    """Format a session's context usage if it is high, otherwise return ""."""
    used = session.usage.context if session else None
    if not (used and used > HIGH_PERCENT):
        return ""
    return f" {int(used)}%" if short else f" context {int(used)}%"


def format_rate_limit_usage(window: RateLimitWindow, now: float) -> str:
    """Format a rate-limit window's usage, the figure's age and the reset time."""
    if not window.has_not_reset_yet(now):
        return "not known since its reset"
    return f"{int(window.used)}% used ({format_age(now - window.at)} ago){_format_reset_time(window, now)}"


def describe_usage(usage: SessionUsage, now: float) -> Iterator[tuple[str, str]]:
    """Yield (label, text) pairs for a session's model, context usage and each rate limit.

    Yields nothing if the agent has not reported its usage.
    """
    if usage.at:
        used = "" if usage.context is None else f"{int(usage.context)}% used ({format_age(now - usage.at)} ago)"
        yield "model", usage.model or "not known"
        yield "context", used or "not known"
        for window in usage.windows:
            label = {0: "plan", WEEK: "week"}.get(window.minutes, f"{window.minutes / 60:.3g} hours")
            yield label, format_rate_limit_usage(window, now)
        if not usage.windows:
            yield "plan", "usage limits not reported"


def serialize_usage(usage: SessionUsage, now: float) -> dict[str, Any] | None:
    windows = [
        {
            "minutes": window.minutes or None,
            "used_percent": window.used if window.has_not_reset_yet(now) else None,
            "resets_at": format_timestamp(window.resets) if window.resets else None,
            "age_s": max(0, int(now - window.at)),
        }
        for window in usage.windows
    ]
    fields = {"model": usage.model or None, "context_percent": usage.context, "age_s": max(0, int(now - usage.at))}
    return {**fields, "windows": windows} if usage.at else None


def _format_reset_time(window: RateLimitWindow, now: float) -> str:
    return f" · resets {format_local_time(window.resets, now)}" if window.resets else ""
