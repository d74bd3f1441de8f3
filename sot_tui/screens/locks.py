"""The locks screen: the holder, age and waiters of the registry and inbox locks, and proof of a dead holder.

Locks are only inspected, never acquired, so this screen blocks nobody. It reports what cannot be seen from this
machine. Only the registry lock can outlive its holder, so only it can be recovered; the kernel releases an inbox lock
when its holder exits.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from textual import on, work
from textual.containers import VerticalScroll
from textual.content import Content

from sot_tui.base.clock import age_text
from sot_tui.engine.client import LookAtLocks
from sot_tui.fleet import proc_locks
from sot_tui.fleet.values import LockPhase
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import MEDIUM_FROM, WIDE_FROM, Place
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine, MessageLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.comm.lock_look import Marker
    from sot_tui.engine.client import Locks
    from sot_tui.fleet.proc_locks import Hold, Process
    from sot_tui.fleet.values import LockState
    from sot_tui.screens.desk import Desk

_REGISTRY, _MARKER, _INBOX = "registry", "marker", "inbox"
_LABEL_CELLS = 10
_AGE_CELLS = 7
_MOST_LINES = 6
"""The maximum lines per detail field: enough for the longest advice on a narrow screen."""
_NO_TRACE = "Unknown; this lock keeps no record of that"


class Row(NamedTuple):
    """The columns and detail fields of one entry in the list of locks."""

    shape: str
    part: str
    name: str
    holder: str
    age: str
    waits: str
    detail: tuple[tuple[str, str], ...]


class LocksScreen(Place[None]):
    """Lists every lock in the comm home, as of the last inspection."""

    WHERE = Where.LOCKS
    OFFERS = True
    AUTO_FOCUS = "#locks"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._locks: Locks | None = None
        self._rows: dict[str, Row] = {}

    def compose(self) -> ComposeResult:
        yield show.Words(id="locks-title")
        yield show.Words(id="locks-columns")
        yield Lines(self._paint, id="locks")
        yield show.Words(id="locks-note")
        with VerticalScroll(id="locks-detail"):
            yield show.Words(id="locks-detail-title")
            yield show.Words(id="locks-detail-body")
        yield MessageLine(self.desk)
        yield KeyLine(Where.LOCKS)

    # -- inspecting ----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._show()
        self._look()

    def on_resize(self) -> None:
        self._show()

    def fleet_changed(self) -> None:
        """Inspect again, because the registry lock may have changed."""
        if self.is_open:
            self._look()

    def time_passed(self) -> None:
        """Inspect again, because inbox locks produce no change events."""
        if self.is_open:
            self._look()

    def action_reload(self) -> None:
        self._look()

    @work(group="look", exclusive=True, exit_on_error=False)
    async def _look(self) -> None:
        locks = await self.desk.client.do(LookAtLocks())
        if self.is_open:
            self._locks = locks
            self._show()

    # -- showing -----------------------------------------------------------------------------------------------------

    def _show(self) -> None:
        fleet = self.desk.fleet
        title = show.ours(" [b]Locks[/]  [$faint]$home[/]", home=fleet.home)
        self.put("locks-title", title)
        self.put("locks-columns", Content.styled(self._heads(), "$faint"))
        locks = self._locks
        note = self.piece("locks-note", show.Words)
        if locks is None:
            note.say(Content.styled("  Checking …", "$faint"))
            return
        self._rows = _rows(locks, self.desk.now())
        lines = self.piece("locks", Lines)
        lines.show(tuple(self._rows))
        paragraphs = [show.hang("  ", line, self.size.width - 1, 2, _MOST_LINES) for line in _notes(locks)]
        note.say(Content("\n").join(paragraphs).stylize_before("$faint"))
        self._show_detail()
        self.show_keys()

    @on(Lines.Moved, "#locks")
    def _show_detail(self) -> None:
        selected = self.piece("locks", Lines).selected
        row = self._rows.get(selected) if selected is not None else None
        if row is None:
            return
        self.put("locks-detail-title", show.ruled(show.plain(row.name), self.size.width))
        room = self.size.width - 1
        paragraphs = [show.hang(f"  {label}", text, room, _LABEL_CELLS + 2, _MOST_LINES) for label, text in row.detail]
        self.put("locks-detail-body", Content("\n").join(paragraphs))

    def _cells(self) -> tuple[int, int, int]:
        """Return the widths of the name, holder and waiters columns. A width of 0 hides the column."""
        width = self.size.width
        if width < MEDIUM_FROM:
            return max(8, width - 4 - _AGE_CELLS - 1), 0, 0
        name = 30 if width >= WIDE_FROM else 22
        waits = 26 if width >= WIDE_FROM else 14
        return name, max(0, width - 4 - name - 2 - _AGE_CELLS - 2 - waits - 1), waits

    def _heads(self) -> str:
        name, holder, waits = self._cells()
        head = "    " + show.fit("LOCK", name)
        if holder:
            head += "  " + show.fit("HELD BY", holder)
        head += show.fit_right("FOR", _AGE_CELLS)
        return head + ("  " + show.fit("WAITING", waits) if waits else "")

    def _paint(self, key: str, width: int, is_selected: bool) -> tuple[Piece, ...]:
        row = self._rows.get(key)
        if row is None or not width:
            return ()
        name, holder, waits = self._cells()
        pieces = [
            Piece("▌ " if is_selected else "  ", "bar"),
            Piece(f"{row.shape} ", row.part),
            Piece(show.fit(show.plain(row.name), name), "strong" if row.part == "error" else ""),
        ]
        if holder:
            pieces.append(Piece("  " + show.fit(show.plain(row.holder), holder)))
        pieces.append(Piece(show.fit_right(row.age, _AGE_CELLS), "dim"))
        if waits:
            pieces.append(Piece("  " + show.fit(show.plain(row.waits), waits), "dim"))
        return tuple(pieces)

    # -- user actions --------------------------------------------------------------------------------------------------

    @on(Lines.Opened, "#locks")
    def _opened(self) -> None:
        if self.may("recover"):
            self.action_recover()

    def why_not(self, name: str) -> str:
        """Also refuse to recover an inbox lock: only the registry lock can be recovered."""
        if name == "recover" and (self.piece("locks", Lines).selected or _REGISTRY).startswith(_INBOX):
            return "An inbox lock needs no clearing: it is released when its holder ends"
        return super().why_not(name)

    def offers(self, name: str) -> bool:
        """Suggest recovery only if this machine can prove the holder dead. Otherwise the dialog says who can."""
        return super().offers(name) and (name != "recover" or self.desk.fleet.lock.dead)

    def signs(self) -> tuple[tuple[str, str], ...]:
        return (
            ("●", "The address book is not locked."),
            ("◐", "Locked for a moment, as for every write."),
            ("!", "The address book has been locked for too long."),
            ("└", "Somebody has started to clear a dead lock."),
        )


def _rows(locks: Locks, now: float) -> dict[str, Row]:
    """Return the list entries by key: the registry lock, its markers, and the inbox locks that are held."""
    rows = {_REGISTRY: _registry_row(locks.registry, now)}
    for number, marker in enumerate(locks.markers.chain):
        rows[f"{_MARKER} {number}"] = _marker_row(marker)
    for hold in locks.inboxes.held:
        rows[f"{_INBOX} {hold.handle}"] = _inbox_row(hold, locks.inboxes.seen_s(hold))
    return rows


def _registry_row(lock: LockState, now: float) -> Row:
    if lock.phase in {LockPhase.FREE, LockPhase.UNKNOWN}:
        free = lock.phase is LockPhase.FREE
        holder_text = "nobody" if free else lock.phase.value
        return Row(
            "●" if free else "·",
            "done" if free else "dim",
            "address book",
            holder_text,
            "",
            "",
            (("holder", holder_text),),
        )
    holder = lock.holder or lock.phase.value
    age = age_text(lock.held_s(now))
    detail = (
        ("holder", holder),
        ("proof", lock.verdict),
        ("next", "Press ^r to clear it" if lock.dead else lock.recovery),
        ("held for" if lock.grip == "held" else "unread for", age),
        ("waiting", _NO_TRACE),
        ("record", lock.record or "unreadable"),
    )
    part = "error" if lock.wedged else "working"
    return Row("!" if lock.wedged else "◐", part, "address book", holder, age, "unknown", detail)


def _marker_row(marker: Marker) -> Row:
    by = f"{marker.by.name} pid {marker.by.pid} start {marker.by.start}" if marker.by else "an unknown process"
    detail = (
        ("of", f"{marker.of.name} pid {marker.of.pid} start {marker.of.start}, which it found dead"),
        ("made by", by),
        ("proof", marker.verdict),
        ("file", marker.path),
    )
    return Row("└", "dim", "clearing marker", f"made by {by}", "", "", detail)


def _inbox_row(hold: Hold, seen_s: float) -> Row:
    holders = ", ".join(map(_who, hold.holders)) or "not shown"
    waits = ", ".join(map(_who, hold.waiters))
    detail = (
        ("holder", "; ".join(map(_whole, hold.holders)) or "not shown"),
        ("proof", proc_locks.verdict(hold)),
        ("next", proc_locks.next_step(hold)),
        ("waiting", "; ".join(map(_whole, hold.waiters)) or "nobody"),
        ("held for", f"at least {age_text(seen_s)}, since this window first saw it"),
    )
    return Row("◐", "working", f"inbox of {hold.handle}", holders, f"≥{age_text(seen_s)}", waits, detail)


def _who(process: Process) -> str:
    return f"{proc_locks.who(process)} {'(writing)' if process.writes else '(reading)'}"


def _whole(process: Process) -> str:
    start = f" start {process.start}" if process.start else ""
    return f"{proc_locks.who(process)}{start}, as a {'writer' if process.writes else 'reader'}"


def _notes(locks: Locks) -> list[str]:
    """Return the notes below the list: which locks are free, and what cannot be seen from here."""
    inboxes, others = locks.inboxes, locks.markers.others
    notes = []
    if inboxes.unknown:
        notes.append(f"Cannot tell who holds inbox locks: {inboxes.unknown}")
    elif not inboxes.held:
        notes.append("No inbox is locked" + (", as far as this machine can see" if inboxes.unseen else ""))
    if inboxes.unseen:
        notes.append(inboxes.unseen)
    if others is None:
        notes.append("Old clearing markers could not be counted")
    elif others:
        notes.append(f"{others} old clearing marker{'s' if others > 1 else ''} (harmless)")
    return notes
