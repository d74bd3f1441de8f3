"""The bar at the top of every screen: agents that need the user, unread messages, drafts and plan usage."""

from __future__ import annotations

from collections import Counter
from itertools import takewhile
from operator import attrgetter
from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.base.git.check import CheckState
from sot_tui.fleet import overview, usage
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values import EngineRole, RegistryReadStatus
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.machines import outage
from sot_tui.screens.terminal import reserved_keys

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.window_state import WindowState

_NARROW_BELOW = 60
_NEED_WORDS = {
    AttentionReason.BLOCKED: "ask",
    AttentionReason.FEEDBACK: "with feedback",
    AttentionReason.DONE: "finished",
    AttentionReason.DEAF: "offline",
}
"""Every other need counts as "stopped"."""
_CHECK_WORDS = {CheckState.PASSED: "to review", CheckState.FAILED: "failed", CheckState.BASE_FAILS: "on a failing base"}


def _name_need(entry: overview.AgentListEntry) -> str:
    word = _NEED_WORDS.get(entry.why, "stopped") if entry.why else ""
    check = entry.check if entry.why is AttentionReason.DONE else None
    if check and check.held:
        return "ask" if check.turn_end.asks else "unfinished"
    return _CHECK_WORDS.get(check.state, word) if check else word


def _format_needs(agents: overview.AgentListSnapshot, width: int) -> tuple[str, str]:
    """Return a text such as "1 asks, 2 to review", and its style. Finished work alone is not highlighted."""
    needs = takewhile(attrgetter("why"), agents.entries.values())  # needs sort first, by urgency
    counts = Counter(_name_need(entry) for entry in needs if entry.why is not AttentionReason.MAIL)
    parts = ["1 asks" if (count, word) == (1, "ask") else f"{count} {word}" for word, count in counts.items()]
    if parts[1:] and len(", ".join(parts)) > width:
        parts[1:] = [f"{sum(list(counts.values())[1:])} more"]
    return ", ".join(parts), "b $state-blocked" if set(counts) <= {
        "finished",
        "to review",
    } else "b reverse $state-blocked"


class TopBar(show.ClickableButtonLine):
    """The bar at the top of every screen, with counts of waiting agents, unread messages and drafts.

    `has_list` is a callback that returns whether the agent list has focus. The list shows the key for the next waiting
    agent itself, so the bar then leaves that hint out.
    """

    DEFAULT_CSS = "TopBar { dock: top; height: 1; background: $panel; text-wrap: nowrap; text-overflow: clip; }"

    def __init__(self, window_state: WindowState, has_list: Callable[[], bool]) -> None:
        super().__init__(id="top")
        self._window_state, self._has_list = window_state, has_list

    def on_mount(self) -> None:
        self.update_text()

    on_resize = on_mount

    def update_text(self) -> None:
        window_state = self._window_state.local_machine_state
        fleet, needs, unsent = window_state.fleet, window_state.all_agents.needs, window_state.drafts.list_unsent()
        mail = sum(machine.unopened_message_count for machine in window_state.machines.values())
        if needs:
            headline, style = _format_needs(window_state.all_agents, self.app.size.width // 2)
        else:
            headline, style = outage.format_no_waiting_agents_text(window_state), "$faint"
        parts = [(headline, style, "app.show('needs')")]
        is_reading_machines = window_state.is_loading_machines and not needs
        if fleet.registry.reading is RegistryReadStatus.NOT_YET or is_reading_machines:
            parts = [] if window_state.outage else [("Loading …", "$faint", "")]
        elif fleet.registry.reading is RegistryReadStatus.UNREADABLE:
            parts = [*(parts if needs else []), ("Address book unreadable", "b $error", "")]
        if problems := outage.describe_machines_with_stale_data(window_state):
            text = ", ".join(problems)
            if problems[1:] and show.cell_width(text) > self.size.width // 2:
                text = f"{problems[0]}, and {len(problems) - 1} more"
            parts.append((show.sanitize(text), "b $error", "app.show('machines')"))
        if needs and window_state.keys.next_need_key and not self._has_list():
            label = "go" if self.size.width < _NARROW_BELOW else "goes there"
            parts.append(
                (
                    f"{reserved_keys.format_key(window_state.keys.next_waiting_agent_keys[0])} {label}",
                    "$state-blocked",
                    "app.next_waiting",
                )
            )
        if mail:
            parts.append((show.pluralize(mail, "message"), "b", "app.show('messages')"))
        if unsent:
            failed = any(draft.send_error for draft in unsent)
            text = f"{len(unsent)} not sent" if failed else show.pluralize(len(unsent), "draft")
            text += f" ({key_label_for('drafts')})" * (failed and self._has_list())  # elsewhere the key may be typed
            parts.append((text, "b $error" if failed else "$second", "app.show('unsent')"))
        if window_state.machines_not_shown:
            text = f"agents on {', '.join(window_state.machines_not_shown)} not shown ({key_label_for('machines')})"
            parts.append((show.sanitize(text), "$second", "app.show('machines')"))
        if fleet.stance is not EngineRole.HOST and not window_state.outage:
            parts.append(("Read-only", "$second", ""))
        free_width = self.size.width - sum(show.cell_width(text) + 3 for text, _, _ in parts) - 2
        choices, is_high = usage.format_top_bar_usage(fleet, window_state.now())
        if usage_text := next(
            (text for text in map(show.sanitize, choices) if show.cell_width(text) <= free_width), ""
        ):
            parts.append(
                (" " * (free_width - show.cell_width(usage_text)) + usage_text, "b" if is_high else "$faint", "")
            )
        self.set_buttons([(Content.styled(f" {text} ", style), action) for text, style, action in parts], gap=1)
