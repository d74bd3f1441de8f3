"""Finds the plans after which Codex asks "Implement this plan?".

That menu exists only in Codex's terminal: the server sends no request for it, and a No is not recorded anywhere.
"""

from __future__ import annotations

from sot_tui.agents.adapters.interface import ProposedPlan
from sot_tui.agents.doors.request_form import string_or_empty
from sot_tui.agents.sessions import tmux_panes
from sot_tui.agents.sessions.session import CachedFileReader, get_nested_value, iter_records_newest_first
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.sessions.session import Session


QUESTION = "Implement this plan?"


def find_pending_plan(files: CachedFileReader, session: Session, environ: Mapping[str, str]) -> ProposedPlan | None:
    """Return the plan that ended a session's last turn, unless its tmux pane shows that the menu has closed."""
    if not session.finished or (session.maybe_left and not session.pid):
        return None
    (markdown,) = files.read_and_parse(session.transcript, parse_last_plan, end=True)
    if not markdown:
        return None
    screen = session.tmux_socket and tmux_panes.capture_pane_text(session.tmux_socket, session.pane, environ)
    if screen and QUESTION not in screen:
        return None
    return ProposedPlan(session.id, session.row, session.finished, QUESTION, markdown)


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
