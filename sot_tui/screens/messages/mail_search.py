"""Screens that list messages from many inboxes: search, sent messages and threads.

Each runs one engine search over all inboxes, fetched in batches. Results appear as they arrive, and leaving the screen
cancels the search. The number of results is limited, and the title shows when the limit is reached. No cursor moves.
"""

from __future__ import annotations

import asyncio
from dataclasses import replace
from typing import TYPE_CHECKING

from textual import on, work
from textual.widgets import Input

from sot_tui.base.clock import seconds_of
from sot_tui.engine.client import Kind, Search
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.messages.letters import LettersScreen
from sot_tui.screens.messages.mail import MailScreen
from sot_tui.screens.widgets.field import Field
from sot_tui.screens.widgets.lines import Lines, Piece

if TYPE_CHECKING:
    from textual.widget import AwaitMount, Widget

    from sot_tui.engine.client import Letter
    from sot_tui.screens.desk import Desk

HITS_LIMIT = 2000
"""Maximum number of search results."""
AGAIN_SECS = 2.0
"""Minimum interval between automatic repeats of a search when the mail changes."""
COPIES_SECS = 60.0
"""Copies of one broadcast each have their own timestamp, and are filed within this many seconds."""
TYPING_SECS = 0.25
"""Delay between the last keystroke and the search."""


class FoundScreen(LettersScreen):
    """Base class for screens that list the results of one mail search."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._letters: dict[str, Letter] = {}
        self._state = ""
        """Search progress for the title; empty once the search is complete."""
        self._searching = False
        self._searched_at = 0.0
        self._searched_for: object = None

    # -- hooks for subclasses ------------------------------------------------------------------------------------------

    def command(self) -> Search | None:
        """Return the search to run, or None if there is nothing to search for."""
        raise NotImplementedError

    def order(self) -> list[str]:
        """Return the list keys, newest message first."""
        return sorted(self._letters, key=lambda key: _newest_first(self._letters[key]))

    # -- searching -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Set focus at once so that no typing is lost, and start the search after the first paint."""
        self.take_keys()
        self.call_after_refresh(self.begin)

    def take_keys(self) -> None:
        """Focus the widget that should receive the first keys. Does nothing by default."""

    def begin(self) -> None:
        self.say_title()
        self.search()

    def fleet_changed(self) -> None:
        """Repeat the search if any mail has changed."""
        self._search_again()

    def time_passed(self) -> None:
        """Refresh the message ages, and run a search that was postponed by the rate limit."""
        super().time_passed()
        self._search_again()

    def action_reload(self) -> None:
        self.search()

    def _search_again(self) -> None:
        changed = self.desk.fleet.mail is not self._searched_for
        if self.is_open and changed and not self._searching and self.desk.now() - self._searched_at >= AGAIN_SECS:
            self.search(fresh=False)

    @work(group="search", exclusive=True, exit_on_error=False)
    async def search(self, *, fresh: bool = True) -> None:
        """Run the search. With `fresh`, results appear as they arrive; otherwise the list is replaced at the end."""
        self._searching, self._searched_at, self._searched_for = True, self.desk.now(), self.desk.fleet.mail
        results: dict[str, Letter] = {}
        try:
            await self._search(results, fresh=fresh)
        finally:
            self._searching = False

    async def _search(self, results: dict[str, Letter], *, fresh: bool) -> None:
        command = self.command()
        self._state = "searching …" if command is not None and fresh else self._state
        if fresh:
            self._letters = results
            self._show_found()
        while command is not None:
            batch = await self.desk.client.do(command)
            results |= {_key(message): message for message in batch.letters}
            for note in batch.notes:
                self.desk.refuse(note)
            position = batch.next
            if position is None or len(results) >= HITS_LIMIT:
                self._state = "" if position is None else f"stopped at {HITS_LIMIT:,}; add words to narrow it down"
                break
            if fresh:
                self._state = f"{position.seen} of {position.seen + len(position.left)} inboxes …"
                self._show_found()
            command = replace(command, spot=position)
        self._letters = results
        self._show_found()

    def _show_found(self) -> None:
        if not self.is_open:
            return
        self.piece("index", Lines).show(self.order())
        self.say_title()
        self.show_letter()

    # -- display -------------------------------------------------------------------------------------------------------

    def letter_of(self, key: str) -> Letter | None:
        return self._letters.get(key)

    def opened(self, message: Letter) -> None:
        if _key(message) in self._letters:
            self._letters[_key(message)] = message

    def entitle(self, heading: str, details: str) -> None:
        """Set the title, followed by the details and the search progress."""
        parts = [piece for piece in (details, self._state) if piece]
        title = show.ours(" [b]$what[/]  [$faint]$told[/]", what=heading, told=" · ".join(parts))
        self.put("mail-title", title)

    def empty_words(self) -> str:
        return self._state or "Nothing found"


class SearchScreen(FoundScreen):
    """Keyword search over all inboxes."""

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._copies: dict[str, list[str]] = {}
        """The message keys behind each list entry. A broadcast has one per inbox."""

    AUTO_FOCUS = "#search-words"
    WHO_CELLS = 34

    def above(self) -> list[Widget]:
        field = Field(id="search-words", placeholder="words · from:name · to:name", compact=True, max_length=200)
        field.keys, field.ending = frozenset({"enter", "down"}), self._leave_field
        return [field]

    def _leave_field(self, _: str) -> bool:
        self.set_focus(self.piece("index", Lines))
        return True

    def take_keys(self) -> None:
        self.set_focus(self.piece("search-words", Field))

    def order(self) -> list[str]:
        """Return the list keys, newest first, with all copies of a broadcast merged into one entry."""
        me = self.desk.fleet.operator
        self._copies = {}
        newest: dict[object, tuple[str, float, set[str]]] = {}
        for key in super().order():
            message = self._letters[key]
            entry_key = key
            if message.kind is Kind.BROADCAST:
                identity, sent_at = (message.sender, message.chars, message.text), seconds_of(message.at) or 0.0
                if (
                    identity not in newest
                    or newest[identity][1] - sent_at > COPIES_SECS
                    or message.inbox in newest[identity][2]
                ):
                    newest[identity] = (f"all/{key}", sent_at, set())
                entry_key, _, inboxes = newest[identity]
                inboxes.add(message.inbox)
            self._copies.setdefault(entry_key, []).append(key)
        for copies in self._copies.values():
            copies.sort(key=lambda key: self._letters[key].inbox != me)  # prefer the user's own copy
        return list(self._copies)

    def letter_of(self, key: str) -> Letter | None:
        """Return the message for a list key. For a broadcast, return one of its copies."""
        copies = self._copies.get(key)
        return self._letters.get(copies[0]) if copies else None

    def _copies_of(self, message: Letter) -> int:
        key = _key(message)
        return next((len(copies) for copies in self._copies.values() if key in copies), 1)

    def typing(self) -> Where | None:
        """Use the text-entry keys while the search field has focus."""
        return Where.WORDS if isinstance(self.focused, Field) else super().typing()

    def action_typed(self, name: str) -> None:
        """Handle a click on a key hint while the search field has focus."""
        if name == "keep":
            self._leave_field(name)
        else:
            self.action_back()

    def command(self) -> Search | None:
        words = tuple(self.piece("search-words", Input).value.split())
        self.words = tuple(word for word in words if not word.startswith(("from:", "to:")))
        return Search(words) if words else None

    @on(Input.Changed, "#search-words")
    def _typed(self) -> None:
        self._wait()

    @work(group="typing", exclusive=True, exit_on_error=False)
    async def _wait(self) -> None:
        await asyncio.sleep(TYPING_SECS)
        self.search()

    def say_title(self) -> None:
        self.entitle("Search all inboxes", f"{len(self._copies):,} found" if self.words or self._letters else "")

    def who(self, message: Letter) -> str:
        """Return "sender → recipient"."""
        count = self._copies_of(message)
        if count > 1:
            return f"{super().who(message)} → all ({count} inboxes)"
        return f"{super().who(message)} → {self.called(message.inbox)}"

    def empty_words(self) -> str:
        if not self.piece("search-words", Input).value.strip():
            return "Type words to find in the text, sender, recipient or project of any message."
        return super().empty_words()

    def action_open_letter(self) -> None:
        """Open the inbox that contains the selected message, with that message selected."""
        message = self.letter()
        if message is not None:
            self.mark(message)
            self.app.push_screen(MailScreen(self.desk, message.inbox, at=message.line))

    def action_search(self) -> AwaitMount | None:
        self.take_keys()
        return None

    def action_back(self) -> None:
        self.dismiss()


class OwnedScreen(FoundScreen):
    """Base class for screens that search one handle's mail."""

    def __init__(self, desk: Desk, owner: str) -> None:
        super().__init__(desk)
        self._owner = owner

    def owner(self) -> str:
        return self._owner

    def command(self) -> Search:
        """Return a search for the messages that the handle has received or sent."""
        return Search(owner=self._owner)


class SentScreen(OwnedScreen):
    """Lists the messages that a handle has sent, and whether each was read."""

    def command(self) -> Search:
        return Search(sender=self._owner)

    def say_title(self) -> None:
        unread = sum(not message.read for message in self._letters.values())
        count = len(self._letters)
        about = f"{count:,} message{'' if count == 1 else 's'} · {unread:,} not read yet"
        self.entitle(f"Sent by {self.called(self._owner)}", about)

    def who(self, message: Letter) -> str:
        """Return the recipient."""
        return f"→ {message.inbox}{' (all)' if message.kind is Kind.BROADCAST else ''}"

    def signs(self) -> tuple[tuple[str, str], ...]:
        return ((show.UNREAD, "Not read yet."), (show.READ, "Read."))

    def action_sent(self) -> None:
        self.dismiss()


class ThreadsScreen(OwnedScreen):
    """Lists everyone a handle has exchanged messages with, most recent first."""

    def __init__(self, desk: Desk, owner: str) -> None:
        super().__init__(desk, owner)
        self._threads: dict[str, list[str]] = {}
        """The message keys for each peer, newest first."""

    def order(self) -> list[str]:
        """Group the messages by peer, and return the peers."""
        self._threads = {}
        for key in super().order():
            self._threads.setdefault(peer_of(self._letters[key], self._owner), []).append(key)
        return list(self._threads)

    def letter_of(self, key: str) -> Letter | None:
        """Return the newest message exchanged with a peer."""
        thread = self._threads.get(key)
        return self._letters.get(thread[0]) if thread else None

    def pieces(self, message: Letter, width: int) -> tuple[Piece, ...]:
        """Return the spans of a thread's list entry: unread symbol, peer, message count and latest message."""
        peer = peer_of(message, self._owner)
        thread = [self._letters[key] for key in self._threads.get(peer, ())]
        new = sum(item.inbox == self._owner and not item.opened for item in thread)
        _, name_span, text, *rest = super().pieces(message, width - 5)
        return (
            Piece(show.fit(show.NEW if new else "", 2), "count"),
            Piece(show.fit(show.plain(peer), show.width(name_span.text)), "strong" if new else ""),
            Piece(show.fit_right(f"{len(thread):,}", 5), "count" if new else "dim"),
            text,
            *rest,
        )

    def signs(self) -> tuple[tuple[str, str], ...]:
        return ((show.NEW, "It has unread messages."), ("a number", "How many messages were sent and received."))

    def say_title(self) -> None:
        count = len(self._threads)
        self.entitle(f"Threads with {self.called(self._owner)}", show.counted(count, "thread"))

    def action_open_letter(self) -> None:
        peer = self.piece("index", Lines).selected
        if peer is None:
            return
        messages = [self._letters[key] for key in self._threads[peer]]
        self.app.push_screen(ThreadScreen(self.desk, self._owner, peer, messages))

    def action_threads(self) -> None:
        self.dismiss()


class ThreadScreen(OwnedScreen):
    """Lists the messages exchanged with one peer, newest last."""

    def __init__(self, desk: Desk, owner: str, peer: str, messages: list[Letter]) -> None:
        super().__init__(desk, owner)
        self._peer = peer
        self._letters = {_key(message): message for message in messages}

    def begin(self) -> None:
        """Show the messages passed to the constructor, without searching again."""
        self._searched_at, self._searched_for = self.desk.now(), self.desk.fleet.mail
        self._show_found()
        index = self.piece("index", Lines)
        if index.keys:
            index.select(index.keys[-1])
            index.repaint()

    def order(self) -> list[str]:
        """Return the keys of the messages exchanged with the peer, newest last."""
        with_peer = [key for key in super().order() if peer_of(self._letters[key], self._owner) == self._peer]
        return with_peer[::-1]

    def say_title(self) -> None:
        count = len(self.piece("index", Lines).keys)
        self.entitle(
            f"Between {self.called(self._owner)} and {self.called(self._peer)}",
            f"{count:,} message{'' if count == 1 else 's'}",
        )

    def who(self, message: Letter) -> str:
        """Return the sender of a received message, or "→ peer" for a sent one."""
        return message.sender if message.inbox == self._owner else f"→ {self._peer}"

    def action_threads(self) -> None:
        self.dismiss()


def peer_of(message: Letter, owner: str) -> str:
    """Return the other party of a message, from `owner`'s point of view."""
    if message.inbox != owner:
        return message.inbox
    return message.sender or "no sender"


def _key(message: Letter) -> str:
    return f"{message.inbox}/{message.line}/{message.mark}"


def _newest_first(message: Letter) -> tuple[float, str, int]:
    return (-(seconds_of(message.at) or 0.0), message.inbox, -message.line)
