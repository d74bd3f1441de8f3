"""The bar at the top of every screen: agents that need the user, unread messages, drafts and plan usage."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.content import Content

from sot_tui.fleet import glance, usage
from sot_tui.fleet.values import Reading, Stance
from sot_tui.screens import show
from sot_tui.screens.terminal import own_keys

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.screens.desk import Desk


class TopBar(show.Buttons):
    """The top bar. `has_list` returns whether the agent list has focus, whose key hints already show the "next" key."""

    DEFAULT_CSS = "TopBar { dock: top; height: 1; background: $panel; text-wrap: nowrap; text-overflow: clip; }"

    def __init__(self, desk: Desk, has_list: Callable[[], bool]) -> None:
        super().__init__(id="top")
        self._desk, self._has_list = desk, has_list

    def on_mount(self) -> None:
        self.tell()

    on_resize = on_mount

    def tell(self) -> None:
        desk, fleet = self._desk, self._desk.fleet
        needs, mail, unsent = desk.glance.needs, fleet.mail_of(fleet.operator).for_person, desk.drafts.unsent()
        parts = [(glance.needs_words(needs), "b reverse $state-blocked" if needs else "$faint", "app.show('needs')")]
        if fleet.registry.reading is Reading.NOT_YET:
            parts = [("Loading …", "$faint", "")]
        elif fleet.registry.reading is Reading.UNREADABLE:
            parts = [*(parts if needs else []), ("Address book unreadable", "b $error", "")]
        if needs and desk.keys.next_need_key and not self._has_list():
            parts.append((f"{own_keys.spoken(desk.keys.next_need_key)} next", "$state-blocked", "app.next_need"))
        if mail:
            parts.append((show.counted(mail, "message"), "b", "app.show('messages')"))
        if unsent:
            failed = any(draft.refused for draft in unsent)
            text = f"{len(unsent)} not sent" if failed else show.counted(len(unsent), "draft")
            parts.append((text, "b $error" if failed else "$second", "app.show('unsent')"))
        if fleet.stance is not Stance.HOST:
            parts.append(("Read-only", "$second", ""))
        free_width = self.size.width - sum(show.width(text) + 3 for text, _, _ in parts) - 2
        choices, is_high = usage.headlines(fleet, desk.now())
        if usage_text := next((text for text in map(show.plain, choices) if show.width(text) <= free_width), ""):
            parts.append((" " * (free_width - show.width(usage_text)) + usage_text, "b" if is_high else "$faint", ""))
        self.offer([(Content.styled(f" {text} ", style), action) for text, style, action in parts], gap=1)
