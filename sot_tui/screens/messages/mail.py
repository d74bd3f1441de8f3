"""The inbox screen: all messages to one handle, with a reading pane.

The operator's own inbox is polled: the whole batch is listed, and then the cursor is written from the batch's own bytes
(docs/reference/protocol.md). Viewing any other inbox does not move its cursor, and the title says so. The list has an
entry for every inbox line from the start, but only the newest are loaded. Older ones load when they scroll into view,
so an inbox of 100,000 messages opens as fast as one of ten.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from textual import work

from sot_tui.engine.client import Kind, Listed, OpenMail, Page
from sot_tui.fleet.values import Stance
from sot_tui.screens import show
from sot_tui.screens.base_screen import MEDIUM_FROM
from sot_tui.screens.messages.letters import LettersScreen
from sot_tui.screens.widgets.lines import Lines, Numbered

if TYPE_CHECKING:
    from sot_tui.engine.client import Letter
    from sot_tui.screens.desk import Desk

AGAIN_SECS = 2.0
"""Delay before retrying a locked inbox; the same as the engine's tick."""
PAGE_LETTERS = 256
"""Messages loaded per request: a few screenfuls."""
KEPT_LETTERS = 20_000
"""Maximum messages kept in memory. Those far from the selection are dropped and reloaded on demand."""


class MailScreen(LettersScreen):
    """Lists the messages in one handle's inbox, newest last."""

    def __init__(self, desk: Desk, handle: str, *, at: int = 0) -> None:
        super().__init__(desk)
        self.handle = handle
        self._at = at
        """The line to select initially, or 0 to choose one from the unread messages."""
        self._looked = False
        self._page = Page(handle)
        self._letters: dict[int, Letter] = {}
        self._missing: set[int] = set()
        self._fetching = False
        self._gone: set[int] = set()
        """Lines that were requested but not returned. They are requested again after the next reload."""
        self._listed_up_to = 0
        self._read_for: object = None

    @property
    def own(self) -> bool:
        return self.handle == self.desk.fleet.operator

    @property
    def _polls(self) -> bool:
        """Whether reading this inbox advances its cursor."""
        return self.own and self.desk.fleet.stance is Stance.HOST

    def owner(self) -> str:
        return self.handle

    def signs(self) -> tuple[tuple[str, str], ...]:
        """Return the symbols for this inbox: new or opened in the user's own, read or unread in an agent's."""
        yours, others = super().signs()[:2], super().signs()[2:]
        return yours if self.own else others

    def why_not(self, name: str) -> str:
        if name == "next_need":
            return "" if self._new_for_you() else "You have no unread messages here"
        return "" if name == "pane_left" else super().why_not(name)

    def action_pane_left(self) -> None:
        """Move from the reading pane to the list, or from the list back to the agents."""
        if self.piece("index", Lines).has_focus:
            self.dismiss()
        else:
            super().action_pane_left()

    # -- loading -------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self.say_title()
        self.watch(self.piece("index", Lines), "scroll_y", self.say_title, init=False)
        # Wait for layout: the list needs its size before it can scroll to the end.
        self.call_after_refresh(self._read)

    def fleet_changed(self) -> None:
        """Reload the inbox when its message counts change."""
        if self.is_open and self._read_for not in {None, self.desk.fleet.mail_of(self.handle)}:
            self._read()

    def action_reload(self) -> None:
        self._read()

    @work(group="read", exclusive=True, exit_on_error=False)
    async def _read(self) -> None:
        self._read_for = self.desk.fleet.mail_of(self.handle)
        page = await self.desk.client.do(OpenMail(self.handle, PAGE_LETTERS, self._polls))
        if page.busy:
            # A locked inbox is retried, never skipped. The list and the cursor stay as they are.
            self.desk.refuse(" ".join(page.notes) or "The inbox is busy; trying again in a moment")
            self.set_timer(AGAIN_SECS, self._read)
            return
        if page.fault and self._page.total:
            self.desk.refuse(page.fault)  # keep the current list: unreadable does not mean empty
            return
        self._show_page(page)
        for note in page.notes:
            self.desk.refuse(note)
        if page.batch:
            self.call_after_refresh(self._listed, page)

    @work(group="listed", exit_on_error=False)
    async def _listed(self, page: Page) -> None:
        """Advance the inbox cursor past a batch. Call this only once the whole batch is in the list."""
        outcome = await self.desk.client.do(Listed(page.batch))
        self.desk.say(outcome)
        if outcome.good and page.handle == self.handle:
            self._listed_up_to = page.total
            self.show_letter()

    # -- message list --------------------------------------------------------------------------------------------------

    def _show_page(self, page: Page) -> None:
        if not self.is_open:
            return
        self._gone.clear()
        cached = self._letters
        if page.total < self._page.total or any(
            message.line in cached and cached[message.line].mark != message.mark for message in page.letters
        ):
            cached.clear()  # the inbox was truncated or replaced
            self._listed_up_to = 0
        self._page, self._looked = page, True
        self._hold(page)
        index = self.piece("index", Lines)
        index.show(Numbered(page.total), first=str(self._first_to_select(page)))
        self.say_title()
        self.show_letter()

    def _first_to_select(self, page: Page) -> int:
        if self._at:
            return min(self._at, page.total)
        new = [message for message in page.letters if not (message.opened if self.own else message.read)]
        if len(new) == len(page.letters) < page.total:
            return page.total  # the whole page is new, so the first new message may be earlier: start at the end
        unopened = self._new_for_you()
        if unopened:
            return unopened[0]  # direct messages take priority over broadcasts
        return new[0].line if new else page.total

    def _new_for_you(self) -> list[int]:
        """Return the line numbers of the known direct messages to the user that are not opened yet."""
        if not self.own:
            return []
        cached = self._letters
        listed = {line for line in self._page.waiting if line not in cached}
        held = {line for line, message in cached.items() if message.kind is Kind.DIRECTED and not message.opened}
        return sorted(listed | held)

    def _out_of_sight(self) -> str:
        """Describe how many unopened messages are above and below the visible lines, or return "" if none are."""
        index = self.piece("index", Lines)
        top = index.scroll_offset.y
        lines = self._new_for_you() if self._looked else []
        above = sum(line <= top for line in lines)
        below = sum(line > top + index.size.height for line in lines)
        parts = [f"{above} unread above"] if above else []
        parts += [f"{below} {'' if parts else 'unread '}below"] if below else []
        return ", ".join(parts)

    def action_next_need(self) -> None:
        """Select the user's next unopened message, wrapping around at the end."""
        index, lines = self.piece("index", Lines), self._new_for_you()
        current = int(index.selected or 0)
        index.select(str(next((line for line in lines if line > current), lines[0])))
        self.out_of_letter()
        index.repaint()
        self.say_title()

    def _hold(self, page: Page) -> None:
        self._letters |= {message.line: message for message in page.letters}
        if len(self._letters) > KEPT_LETTERS:
            selected = int(self.piece("index", Lines).selected or 0)
            near = sorted(self._letters, key=lambda line: abs(line - selected))[: KEPT_LETTERS // 2]
            self._letters = {line: self._letters[line] for line in near}

    def letter_of(self, key: str) -> Letter | None:
        """Return the message for a list key. If it is not loaded, schedule loading it and return None."""
        line = int(key)
        message = self._letters.get(line)
        if message is None and line not in self._gone:
            if not self._missing:
                self.call_later(self._fetch)
            self._missing.add(line)
        return message

    @work(group="older", exit_on_error=False)
    async def _fetch(self) -> None:
        """Load the missing visible messages, one page at a time, newest first."""
        if self._fetching or not self.is_open:
            return
        await self._fetch_in_sight()

    async def _fetch_in_sight(self) -> None:
        index = self.piece("index", Lines)
        top = index.scroll_offset.y
        # After fast scrolling, most of the requested lines are no longer visible.
        self._missing.intersection_update(range(top + 1, top + index.size.height + 1))
        if not self._missing:
            return
        self._fetching = True
        try:
            last = max(self._missing)
            before = min(self._page.total, last + PAGE_LETTERS // 4) + 1
            page = await self.desk.client.do(OpenMail(self.handle, PAGE_LETTERS, before=before))
        finally:
            self._fetching = False
        if not self.is_open or page.handle != self.handle:
            return
        self._hold(page)
        if page.fault:
            self.desk.refuse(page.fault)
        if last not in self._letters:
            self._gone.add(last)
        self._missing.clear()
        index.repaint()  # painting requests any lines that are still missing
        self.show_letter()

    # -- display -------------------------------------------------------------------------------------------------------

    def say_title(self) -> None:
        count = show.counted(self._page.total, "message")
        state = "unreadable" if self._page.fault else "" if self._looked else "loading …"
        unread_note = "" if self._polls else "they stay unread"
        if self.own:
            heading, details = "Your inbox" if state else f"{count} in your inbox", [state, unread_note]
        elif self.size.width < MEDIUM_FROM:
            heading, details = f"Messages to {self.handle}", [state or unread_note]
        else:
            heading, details = f"Messages to {self.handle}", [state or count, f"{unread_note} for the agent"]
        title = show.ours(" [b]$what[/]  [$faint]$told[/]", what=heading, told=" · ".join(filter(None, details)))
        offscreen = self._out_of_sight()
        if offscreen:
            badge = show.ours(" [b $accent]● $away[/]  [$faint]space[/]", away=offscreen)
            title = badge if title.cell_length + badge.cell_length > self.size.width else title.append(badge)
        self.put("mail-title", title)

    def empty_words(self) -> str:
        if self._page.total and self.piece("index", Lines).selected is not None:
            return "Loading …"
        if self._page.fault:
            return f"{self._page.fault} · Press R to try again, or run sot-tui doctor"
        return "No messages" if self._looked else ""

    def opened(self, message: Letter) -> None:
        cached = self._letters.get(message.line)
        if message.inbox == self.handle and cached is not None and cached.mark == message.mark:
            self._letters[message.line] = message
            self.say_title()

    def letter(self) -> Letter | None:
        """Return the selected message, marked as read if this screen has advanced the cursor past it."""
        message = super().letter()
        if message is not None and not message.read and self.own and message.line <= self._listed_up_to:
            return replace(message, read=True)
        return message
