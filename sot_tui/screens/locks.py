"""The locks screen. For the registry lock and each inbox lock, it shows the holder, the age and any waiters.

It also shows any proof that a holder has died, and says which details this machine cannot see. Locks are only
inspected, never acquired, so this screen blocks nobody. Only the registry lock can outlive its holder, so only it can
be cleared here. The kernel releases an inbox lock when its holder exits.
"""

from textual import on, work
from textual.containers import VerticalScroll
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.base.clock import format_age
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.engine.client import InspectAllLocks, RegistryAndInboxLockStates
from sot_tui.fleet import proc_locks
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.base_screen import MEDIUM_FROM, WIDE_FROM, BaseScreen
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan, fit_span
from sot_tui.screens.widgets.status_lines import KeyHintLine, StatusMessageLine
lazy from sot_tui.comm.lock_inspection import ReclaimMarker
lazy from sot_tui.screens.window_state import MachineState

_REGISTRY = "registry"
_MARKER = "marker"
_INBOX = "inbox"
_LABEL_CELLS = 10
_AGE_CELLS = 7
_PREFIX_CELLS = 4
"""The selection bar and the symbol, each with its space."""
_GAP_CELLS = 2
_RIGHT_MARGIN_CELLS = 1
_MIN_NAME_CELLS = 8
_MAX_DETAIL_LINES = 6
"""The maximum lines per detail field: enough for the longest advice on a narrow screen."""
_NO_TRACE = "Unknown; this lock keeps no record of that"


class LockListEntry(Record):
    """The columns and detail fields of one entry in the list of locks."""

    symbol: str
    symbol_style: str
    name: str
    holder: str
    age: str
    waiters: str
    detail: tuple[tuple[str, str], ...]
    """The (label, text) pairs for the pane below the list."""


class LocksScreen(BaseScreen[None]):
    """Lists the registry and inbox locks, as of the last inspection."""

    KEY_CONTEXT = KeyContext.LOCKS
    HIDES_UNAVAILABLE_KEYS = True
    AUTO_FOCUS = "#locks"

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(machine_state)
        self._locks: RegistryAndInboxLockStates | None = None
        self._rows: dict[str, LockListEntry] = {}

    def compose(self) -> ComposeResult:
        yield show.SanitizedTextWidget(id="locks-title")
        yield show.SanitizedTextWidget(id="locks-columns")
        yield LineList(self._paint_lock, id="locks")
        yield show.SanitizedTextWidget(id="locks-note")
        with VerticalScroll(id="locks-detail"):
            yield show.SanitizedTextWidget(id="locks-detail-title")
            yield show.SanitizedTextWidget(id="locks-detail-body")
        yield StatusMessageLine(self.machine_state)
        yield KeyHintLine(KeyContext.LOCKS)

    # -- inspecting ----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._show_locks()
        self._fetch_and_show_lock_states()

    def on_resize(self) -> None:
        self._show_locks()

    def refresh_from_agent_snapshot(self) -> None:
        """Read the locks again. Inbox locks produce no change events, so the clock calls this too."""
        if self.is_open:
            self._fetch_and_show_lock_states()

    refresh_on_clock_tick = refresh_from_agent_snapshot

    def action_reload(self) -> None:
        self._fetch_and_show_lock_states()

    @work(group="look", exclusive=True, exit_on_error=False)
    async def _fetch_and_show_lock_states(self) -> None:
        locks = await self.machine_state.client.run_command(InspectAllLocks())
        if self.is_open:
            self._locks = locks
            self._show_locks()

    # -- showing -----------------------------------------------------------------------------------------------------

    def _show_locks(self) -> None:
        fleet = self.machine_state.fleet
        title = show.fill_markup_template(" [b]Locks[/]  [$faint]$home[/]", home=fleet.home)
        self.set_widget_text("locks-title", title)
        self.set_widget_text("locks-columns", Content.styled(self._format_header(), "$faint"))
        locks = self._locks
        note = self.get_cached_child("locks-note", show.SanitizedTextWidget)
        if locks is None:
            note.set_content(Content.styled("  Checking …", "$faint"))
            return
        self._rows = _build_lock_list_entries(locks, self.machine_state.now())
        lines = self.get_cached_child("locks", LineList)
        lines.set_line_keys(tuple(self._rows))
        paragraphs = [
            show.format_with_hanging_indent("  ", line, self.size.width - 1, 2, _MAX_DETAIL_LINES)
            for line in _describe_free_and_unknown_locks(locks)
        ]
        note.set_content(Content("\n").join(paragraphs).stylize_before("$faint"))
        self._show_selected_lock_details()
        self.update_key_hint_line()

    @on(LineList.Moved, "#locks")
    def _show_selected_lock_details(self) -> None:
        selected = self.get_cached_child("locks", LineList).selected_key
        row = self._rows.get(selected) if selected is not None else None
        if row is None:
            return
        self.set_widget_text("locks-detail-title", show.render_titled_divider(show.sanitize(row.name), self.size.width))
        room = self.size.width - 1
        paragraphs = [
            show.format_with_hanging_indent(f"  {label}", text, room, _LABEL_CELLS + 2, _MAX_DETAIL_LINES)
            for label, text in row.detail
        ]
        self.set_widget_text("locks-detail-body", Content("\n").join(paragraphs))

    def _column_widths(self) -> tuple[int, int, int]:
        """Return the widths of the name, holder and waiters columns. A width of 0 hides the column."""
        width = self.size.width
        available = width - _PREFIX_CELLS - _AGE_CELLS - _RIGHT_MARGIN_CELLS
        if width < MEDIUM_FROM:
            return max(_MIN_NAME_CELLS, available), 0, 0
        name = 30 if width >= WIDE_FROM else 22
        waiters = 26 if width >= WIDE_FROM else 14
        holder = available - name - waiters - 2 * _GAP_CELLS
        return name, max(0, holder), waiters

    def _format_header(self) -> str:
        name, holder, waiters = self._column_widths()
        head = "    " + show.fit_to_width("LOCK", name)
        if holder:
            head += "  " + show.fit_to_width("HELD BY", holder)
        head += show.align_right("FOR", _AGE_CELLS)
        return head + ("  " + show.fit_to_width("WAITING", waiters) if waiters else "")

    def _paint_lock(self, key: str, width: int, is_selected: bool) -> tuple[StyledTextSpan, ...]:
        row = self._rows.get(key)
        if row is None or not width:
            return ()
        name, holder, waiters = self._column_widths()
        pieces = [
            StyledTextSpan("▌ " if is_selected else "  ", "bar"),
            StyledTextSpan(f"{row.symbol} ", row.symbol_style),
            fit_span(row.name, name, "strong" if row.symbol_style == "error" else ""),
        ]
        if holder:
            pieces.append(StyledTextSpan("  " + show.fit_to_width(show.sanitize(row.holder), holder)))
        pieces.append(StyledTextSpan(show.align_right(row.age, _AGE_CELLS), "dim"))
        if waiters:
            pieces.append(StyledTextSpan("  " + show.fit_to_width(show.sanitize(row.waiters), waiters), "dim"))
        return tuple(pieces)

    # -- user actions --------------------------------------------------------------------------------------------------

    @on(LineList.Opened, "#locks")
    def _open_clear_lock_dialog_if_allowed(self) -> None:
        if self.check_action_allowed("clear_lock"):
            self.action_clear_lock()

    def explain_why_action_unavailable(self, name: str) -> str:
        """Return why an action is not possible now, or "". Only the registry lock can be cleared, not an inbox lock."""
        if name == "clear_lock":
            selected = self.get_cached_child("locks", LineList).selected_key or _REGISTRY
            if selected.startswith(_INBOX):
                return "An inbox lock needs no clearing: it is released when its holder ends"
        return super().explain_why_action_unavailable(name)

    def should_show_key_hint(self, name: str) -> bool:
        """Return whether to show an action's key hint.

        "Clear lock" gets a hint only if this machine can prove that the lock's holder is dead. Its key works even
        without the hint, and then opens a dialog that says who can clear the lock.
        """
        return super().should_show_key_hint(name) and (name != "clear_lock" or self.machine_state.fleet.lock.dead)

    def get_symbol_legend(self) -> tuple[tuple[str, str], ...]:
        return (
            ("●", "The address book is not locked."),
            ("◐", "Locked for a moment, as for every write."),
            ("!", "The address book has been locked for too long."),
            ("└", "Somebody has started to clear a dead lock."),
        )


def _build_lock_list_entries(locks: RegistryAndInboxLockStates, now: float) -> dict[str, LockListEntry]:
    """Return the entries of the locks screen, by list key.

    They are the registry lock, the marker files left by attempts to clear it, and each inbox lock that is held.
    """
    rows = {_REGISTRY: _build_registry_lock_entry(locks.registry, now)}
    for number, marker in enumerate(locks.markers.chain):
        rows[f"{_MARKER} {number}"] = _build_lock_marker_file_entry(marker)
    for hold in locks.inboxes.held:
        rows[f"{_INBOX} {hold.handle}"] = _build_inbox_lock_entry(hold, locks.inboxes.seconds_with_same_holders(hold))
    return rows


def _build_registry_lock_entry(lock: RegistryLockState, now: float) -> LockListEntry:
    """Describe the registry lock. Only a lock that is neither free nor unknown has an age, a proof and a next step."""
    if lock.phase in {RegistryLockPhase.FREE, RegistryLockPhase.UNKNOWN}:
        free = lock.phase is RegistryLockPhase.FREE
        holder_text = "nobody" if free else lock.phase.description
        return LockListEntry(
            symbol="●" if free else "·",
            symbol_style="done" if free else "dim",
            name="address book",
            holder=holder_text,
            age="",
            waiters="",
            detail=(("holder", holder_text),),
        )
    holder = lock.holder or lock.phase.description
    age = format_age(lock.held_seconds(now))
    detail = (
        ("holder", holder),
        ("proof", lock.verdict),
        (
            "next",
            f"Press {key_label_for('clear_lock', KeyContext.LOCKS)} to clear it" if lock.dead else lock.recovery,
        ),
        ("held for" if lock.status_label == "held" else "unread for", age),
        ("waiting", _NO_TRACE),
        ("contents", lock.record or "unreadable"),
    )
    return LockListEntry(
        symbol="!" if lock.is_stuck else "◐",
        symbol_style="error" if lock.is_stuck else "working",
        name="address book",
        holder=holder,
        age=age,
        waiters="unknown",
        detail=detail,
    )


def _build_lock_marker_file_entry(marker: ReclaimMarker) -> LockListEntry:
    by = f"{marker.by.name} pid {marker.by.pid} start {marker.by.start}" if marker.by else "an unknown process"
    detail = (
        ("of", f"{marker.of.name} pid {marker.of.pid} start {marker.of.start}, which it found dead"),
        ("made by", by),
        ("proof", marker.verdict),
        ("file", marker.path),
    )
    return LockListEntry(
        symbol="└",
        symbol_style="dim",
        name="clearing marker",
        holder=f"made by {by}",
        age="",
        waiters="",
        detail=detail,
    )


def _build_inbox_lock_entry(hold: proc_locks.InboxLockHolders, seen_s: float) -> LockListEntry:
    holders = ", ".join(map(_format_process_for_list, hold.holders)) or "not shown"
    waiters = ", ".join(map(_format_process_for_list, hold.waiters))
    detail = (
        ("holder", "; ".join(map(_format_process_for_details_pane, hold.holders)) or "not shown"),
        ("proof", proc_locks.describe_lock_holders(hold)),
        ("next", proc_locks.suggest_fix_for_stuck_lock(hold)),
        ("waiting", "; ".join(map(_format_process_for_details_pane, hold.waiters)) or "nobody"),
        ("held for", f"at least {format_age(seen_s)}, since this window first saw it"),
    )
    return LockListEntry(
        symbol="◐",
        symbol_style="working",
        name=f"inbox of {hold.handle}",
        holder=holders,
        age=f"≥{format_age(seen_s)}",
        waiters=waiters,
        detail=detail,
    )


def _format_process_for_list(process: proc_locks.ProcessUsingInboxLock) -> str:
    return f"{proc_locks.describe_process(process)} {'(writing)' if process.writes else '(reading)'}"


def _format_process_for_details_pane(process: proc_locks.ProcessUsingInboxLock) -> str:
    start = f" start {process.start}" if process.start else ""
    return f"{proc_locks.describe_process(process)}{start}, as a {'writer' if process.writes else 'reader'}"


def _describe_free_and_unknown_locks(locks: RegistryAndInboxLockStates) -> list[str]:
    """Return the notes shown below the list of locks, such as "No inbox is locked" or why a lock cannot be checked."""
    inboxes = locks.inboxes
    others = locks.markers.others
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
        notes.append(f"{pluralize(others, 'old clearing marker')} (harmless)")
    return notes
