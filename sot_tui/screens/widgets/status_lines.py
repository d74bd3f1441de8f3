"""The two lines at the foot of a screen: what was said last, and which keys work here."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.content import Content
from textual.screen import Screen

from sot_tui.fleet.values import Stance
from sot_tui.screens import actions, show

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.screens.desk import Desk


CLEARED_SECS = 10.0
"""Seconds for which the line says who has cleared a dead lock."""


class MessageLine(show.Words):
    """The outcome of the last action, else what is wrong with a duty of the engine, else nothing."""

    DEFAULT_CSS = """
    MessageLine { height: auto; max-height: 3; padding: 0 1; color: $foreground; }
    MessageLine.bad { color: $error; text-style: bold; }
    """

    def __init__(self, desk: Desk) -> None:
        super().__init__(id="message")
        self._desk = desk

    def on_mount(self) -> None:
        """Say what there is to say."""
        self.tell()

    def tell(self) -> None:
        """Show the newest outcome, or that there is none."""
        standing = self._desk.standing(in_list=getattr(self.screen, "where", None) is actions.Where.NAV)
        self.set_class(standing is not None and not standing.good, "bad")
        self.say(show.words(standing.sentence) if standing is not None else Content(" "))


class LockBanner(show.Words):
    """One calm line while the registry lock is held too long; a click opens the dialog."""

    DEFAULT_CSS = "LockBanner { text-wrap: nowrap; text-overflow: ellipsis; }"

    def __init__(self, desk: Desk) -> None:
        super().__init__(id="lock-banner", classes="banner")
        self._desk = desk

    def on_mount(self) -> None:
        """Say it at once where there is something to say."""
        self.tell()

    def tell(self) -> None:
        """Say what waits, that nothing is lost, and the key; or be away."""
        lock, cleared = self._desk.fleet.lock, self._desk.fleet.lock_cleared
        self.display = lock.wedged or (cleared is not None and 0 <= self._desk.now() - cleared.at < CLEARED_SECS)
        if lock.wedged:
            long, short = self._waiting()
        elif cleared is not None:
            long = show.words(f"The lock was cleared by {cleared.by}. Nothing was lost.")
            short = show.words(f"Lock cleared by {cleared.by}")
        else:
            return
        self.say(long if long.cell_length <= self._room else short)

    on_resize = on_mount

    @property
    def _room(self) -> int:
        return self.app.size.width - self.gutter.width

    def _waiting(self) -> tuple[Content, Content]:
        """Return the line for a wide window and for a narrow one; a machine's name is cut before the key is."""
        fleet = self._desk.fleet
        lock, host = fleet.lock, show.plain(fleet.lock.holder.partition(" pid ")[0])
        key = show.ours("[b]^r[/] $does", does="clears it" if lock.dead and fleet.stance is Stance.HOST else "details")
        what = "a dead process's lock" if lock.dead else f"a lock held on {host}" if host else "a lock"
        short = "Lock delays updates" if lock.dead or not host else f"Locked on {host}"
        end = Content(". Nothing lost. ") + key
        return (
            show.words(f"Status updates wait for {what}. Nothing is lost. ") + key,
            Content(show.fit(short, self._room - end.cell_length).rstrip()) + end,
        )

    async def on_click(self) -> None:
        """Look at the lock, to recover it."""
        await self.screen.run_action("act('recover')")


class KeyLine(show.Buttons):
    """The keys that work here, as many as fit; each can be clicked."""

    DEFAULT_CSS = "KeyLine { height: 1; padding: 0 1; background: $panel; text-wrap: nowrap; text-overflow: ellipsis; }"

    def __init__(self, where: actions.Where) -> None:
        super().__init__(id="keys")
        self._shown = labelled(where)
        self._lead: list[tuple[Content, str]] = []

    def show(self, wanted: Iterable[actions.Action], lead: Iterable[tuple[Content, str]] = ()) -> None:
        """Show the keys of these actions, behind words that lead, each with what a click on them does."""
        now = list(wanted), list(lead)
        if now != (self._shown, self._lead):
            self._shown, self._lead = now
            self.on_resize()

    def on_resize(self) -> None:
        """Show what fits."""
        parts = list(self._lead)
        # Before the first layout, so that the first frame has its keys.
        width = self.content_size.width or (self.app.size.width - self.gutter.width) * isinstance(self.parent, Screen)
        for action in self._fitting(width - sum(words.cell_length for words, _ in parts)):
            parts += [(key_words(actions.shown_key(action), action.label), actions.call_from_anywhere(action)), GAP]
        self.offer(parts[:-1])

    on_mount = on_resize

    def _fitting(self, room: int) -> list[actions.Action]:
        """Return what fits, in the table's order; what leads out of here is kept before anything else."""
        left = room + _GAP
        kept: set[int] = set()
        for at in sorted(range(len(self._shown)), key=lambda at: _rank(self._shown[at])):
            action = self._shown[at]
            needed = show.width(f"{actions.shown_key(action)} {action.label}") + _GAP
            if needed > left:
                break  # what is wanted less is not shown in the place of what is wanted more
            left -= needed
            kept.add(at)
        return [action for at, action in enumerate(self._shown) if at in kept]


def _rank(action: actions.Action) -> int:
    """Return how soon an action is left out: the help and the end last, and the way back before them."""
    is_general = action.where is actions.Where.EVERYWHERE or (action.where, action.name) == (
        actions.Where.QUEUE,
        "keys",
    )
    return 0 if is_general else 1 if action.name == "back" else 2


_GAP = 2


GAP = (Content(" " * _GAP), "")


def key_words(key: str, label: str) -> Content:
    """Return a key with what it does."""
    return Content.assemble((key, "b"), (f" {label}", "$second"))


def labelled(where: actions.Where) -> list[actions.Action]:
    """Return what the key line of a place may show."""
    everywhere = () if where in actions.DIALOGS | actions.TYPING else actions.of(actions.Where.EVERYWHERE)
    return [action for action in (*actions.of(where), *everywhere) if action.label]
