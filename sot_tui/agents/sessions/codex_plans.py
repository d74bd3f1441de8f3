"""Finds the plans after which Codex asks "Implement this plan?".

That menu exists only in Codex's terminal: the server sends no request for it, and a No is not recorded anywhere.
"""

from __future__ import annotations

from sot_tui.agents import codex
from sot_tui.agents.doors.request_form import string_or_empty
from sot_tui.agents.sessions import tmux_panes
from sot_tui.agents.sessions.session import CachedFileReader, get_nested_value, iter_records_newest_first
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.base.disk import Disk


class ProposedPlan(NamedTuple):
    """A plan that Codex proposed at the end of a session's last turn."""

    session: str
    row: str
    since: float
    markdown: str


class CodexPendingPlanFinder:
    """Finds Codex plans that await approval. A log is only reread when it has changed."""

    def __init__(self, disk: Disk, environ: Mapping[str, str]) -> None:
        self._files, self._environ = CachedFileReader(disk), environ

    def find_plans_awaiting_approval(self, sessions: Iterable[Session]) -> list[ProposedPlan]:
        """Return the plans for which Codex may still be asking "Implement this plan?".

        The log does not show whether the user has declined. So for an agent in a sot-tui terminal, the caller must
        check that the question is still on the screen.
        """
        self._files.evict_files_unused_in_last_scan()
        plans = []
        for session in sessions:
            if session.agent != codex.TABLE.key or not session.finished or (session.maybe_left and not session.pid):
                continue
            (markdown,) = self._files.read_and_parse(session.transcript, parse_last_plan, end=True)
            if markdown and not self._is_plan_menu_closed(session):
                plans.append(ProposedPlan(session.id, session.row, session.finished, markdown))
        return plans

    def _is_plan_menu_closed(self, session: Session) -> bool:
        screen = (
            tmux_panes.capture_pane_text(session.tmux_socket, session.pane, self._environ)
            if session.tmux_socket
            else ""
        )
        return bool(screen) and codex.PLAN_QUESTION not in screen


def parse_last_plan(log: bytes) -> tuple[str]:
    """Return `(plan,)` for the plan proposed in the last turn of a Codex log, or `("",)` if that turn has none.

    The tuple keeps the result truthy. `CachedFileReader` would take a bare "" for a half-written file, and return the
    previous plan.
    """
    for record in iter_records_newest_first(log):
        payload = record.get("payload")
        if get_nested_value(payload, "type") == "task_started":
            break
        if (
            get_nested_value(payload, "type") == "item_completed"
            and get_nested_value(payload, "item", "type") == "Plan"
        ):
            return (string_or_empty(get_nested_value(payload, "item", "text")),)
    return ("",)
