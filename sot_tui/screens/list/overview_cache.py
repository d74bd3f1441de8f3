"""Caches one machine's sorted agent list, until the agents change or enough time passes to alter the list."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet import overview
from sot_tui.fleet.values import LockState

if TYPE_CHECKING:
    from sot_tui.fleet.overview import Overview
    from sot_tui.fleet.user_marks import UserMarks
    from sot_tui.fleet.values import Fleet

AHEAD_SECS = 20
"""How far ahead the overview is computed. Time alone must not change an entry and change it back within this period."""
_FREE_LOCK = LockState()


class _CachedOverview(NamedTuple):
    """A cached overview (the sorted agent list), with its inputs and the time range in which it is valid."""

    fleet: Fleet
    marks: UserMarks
    seconds: range
    overview: Overview
    ahead_from: int
    """The earliest second at which computing ahead is worth trying."""


def _strip_fields_unused_by_overview(fleet: Fleet) -> Fleet:
    """Return a copy of the snapshot of all agents, without fast-changing fields that the agent list does not use."""
    return fleet._replace(registry=fleet.registry._replace(read_at=None), lock=_FREE_LOCK, git={}, revision=0, events=0)


class OverviewCache:
    def __init__(self, machine: str) -> None:
        self._machine = machine
        self._cached: _CachedOverview | None = None

    def get(self, fleet: Fleet, marks: UserMarks, now: float) -> Overview:
        last, second = self._cached, int(now)
        if (
            last
            and last.fleet is not fleet
            and _strip_fields_unused_by_overview(last.fleet) == _strip_fields_unused_by_overview(fleet)
        ):
            last = self._cached = last._replace(fleet=fleet)
        if last is None or last.fleet is not fleet or last.marks is not marks or second < last.seconds.start:
            ahead_from = second + 2  # a busy fleet has changed again by then
        elif second in last.seconds:
            return last.overview
        elif second < last.ahead_from:
            ahead_from = last.ahead_from
        elif (
            second == last.seconds.stop
            and overview.build_overview(fleet, marks, second + AHEAD_SECS, self._machine) == last.overview
        ):
            self._cached = last._replace(seconds=range(second, second + AHEAD_SECS))
            return last.overview
        else:
            ahead_from = second + AHEAD_SECS
        built = overview.build_overview(fleet, marks, now, self._machine)
        self._cached = _CachedOverview(fleet, marks, range(second, second + 1), built, ahead_from)
        return built
