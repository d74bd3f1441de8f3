"""Decides when a plan's usage limit is news: once for all its agents, until it resets. No I/O."""

from collections.abc import Collection, Iterator
from typing import NamedTuple

from sot_tui.base.text import sanitize_line
from sot_tui.fleet import labels, usage
from sot_tui.fleet.evidence import SETTLE_SECS
from sot_tui.fleet.status.stopped_agents import group_usage_limited_agents_by_plan
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_LIMIT_SECS = 3600.0
"""How long a limit counts as new, and the assumed duration of a limit whose reset time is unknown."""


class UsageLimitNotice(NamedTuple):
    """A notice that agents have hit a usage limit. The caller stores `key` so that it is reported only once."""

    key: str
    first_agent: AgentView
    title: str
    message: str


def find_unreported_usage_limits(
    fleet: Fleet, now: float, reported_keys: Collection[str]
) -> Iterator[UsageLimitNotice]:
    """Yield a notice for each subscription plan that has hit its usage limit and has not been reported yet.

    A plan is reported once until its limit resets, even if more of its agents stop in the meantime.
    """
    for plan, stopped in group_usage_limited_agents_by_plan(fleet, now).items():
        agent = stopped[0]
        verdict = agent.status(now)
        since = verdict.since or 0.0
        prefix = f"limit:{plan.agent}:{plan.account!a}"
        # A key ends with the time at which its limit was expected to reset.
        split_keys = (key.rpartition(":") for key in reported_keys)
        ends = (end for name, _, end in split_keys if name == prefix and end.isdecimal())
        is_due = not plan.host and SETTLE_SECS <= now - since < _LIMIT_SECS
        # An agent can report its old limit again while it is continued, but no limit begins after its own reset.
        began = min(since, verdict.until or since)
        if is_due and all(float(end) < began for end in ends):
            end = max(verdict.until or since + _LIMIT_SECS, since + 60)
            names = labels.display_name(fleet, agent)
            if len(stopped) > 1:
                names += f" and {len(stopped) - 1} more"
            message = f"{names}: {usage.format_usage_limit_summary(verdict.until, verdict.summary, now)}"
            yield UsageLimitNotice(
                f"{prefix}:{end:.0f}",
                agent,
                f"{sanitize_line(plan.display_name, 64)} limit reached",
                sanitize_line(message, 300),
            )
