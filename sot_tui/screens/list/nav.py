"""The nav, the first screen: one line per handle, and in one glance who needs the person.

It shows what `fleet.state` answers and decides nothing itself. A click on a line means that a person viewed it, so it
clears `done`; moving by keys clears nothing. An unreadable registry shows the contract's sentence above the last good
lines, dimmed and with their age, and is never shown as an empty fleet.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import on, work
from textual.containers import Horizontal, Vertical
from textual.content import Content

from sot_tui.base.clock import age_text
from sot_tui.comm.home import PROTOCOL_VERSION
from sot_tui.comm.names import is_handle
from sot_tui.engine.client import (
    ClearDone,
    EndRow,
    Leave,
    OpenMail,
    Outcome,
    ResumeLine,
    ResumeRow,
    SetAside,
)
from sot_tui.fleet import explanation, filters, state as rules
from sot_tui.fleet.state import UNLISTED
from sot_tui.fleet.values import Agent, Reading, Stance, State
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.list import handles, nav_words
from sot_tui.screens.list.answering import Answering
from sot_tui.screens.place import MEDIUM_FROM, WIDE_FROM
from sot_tui.screens.widgets.bars import KeyLine, LockBanner, MessageLine
from sot_tui.screens.widgets.filter import FilterLine
from sot_tui.screens.widgets.lines import Lines, Piece

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult
    from textual.widget import AwaitMount

    from sot_tui.engine.client import Letter
    from sot_tui.fleet.values import Fleet, RowSeen
    from sot_tui.screens.desk import Desk

_ASKING_PART = 0.55
"""The part of the screen that the detail takes at most while a dialog is shown in it, as its style sheet has it."""
_HEADER_GAPS = 8
_LAST_LETTERS = 2


class NavScreen(Answering):
    """The first screen."""

    WHERE = Where.NAV
    OFFERS = True
    AUTO_FOCUS = "#fleet"

    def __init__(self, desk: Desk) -> None:
        super().__init__(desk)
        self._columns = handles.columns(desk.fleet, 80)
        self._columns_for: tuple[object, ...] = ()
        self._last: tuple[str, tuple[Letter, ...]] = ("", ())
        self._looked_for: tuple[object, ...] = ()
        self._row = ("", "")
        """The row of the selected line; when a session joins in it, the selection goes along to the handle."""
        self._settled = False
        """Whether the selection is the person's own."""
        self._unsent: list[bool] = []
        """What the header last told of as not sent: for each, whether it was refused."""

    def compose(self) -> ComposeResult:
        """Lay out the header, the banners, the list, the detail, and the two lines at the foot."""
        with Horizontal(id="header"):
            yield show.Words(id="brand")
            yield show.Words(id="counts")
            yield show.Clickable(self.action_unsent, id="unsent")
            yield show.Clickable(self.action_your_mail, id="yours")
            yield show.Clickable(self.action_locks, id="lock")
        with Vertical(id="banners"):
            yield show.Words(id="stance-banner", classes="banner")
            yield show.Words(id="registry-banner", classes="banner")
            yield LockBanner(self.desk)
            yield show.Words(id="version-banner", classes="banner")
        yield FilterLine("fleet", id="filter")
        yield show.Words(id="columns")
        yield Lines(self._paint, id="fleet")
        yield show.Words(id="empty")
        with Vertical(id="detail"):
            yield show.Words(id="detail-title")
            yield show.Words(id="detail-body")
        yield MessageLine(self.desk)
        yield KeyLine(Where.NAV)

    # -- showing -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Show the fleet there is."""
        self.fleet_changed()

    def on_resize(self) -> None:
        """Lay the columns out anew."""
        self.fleet_changed()

    def fleet_changed(self) -> None:
        """Show the newest fleet, by difference."""
        if not self.is_open:
            return
        self.time_passed()
        self._look_for_last_letters()

    def said(self) -> None:
        """Show what was said last; it may be that a message is not sent."""
        super().said()
        if self.is_open and self._unsent != self._not_sent():
            self._show_header(self.desk.fleet, self.desk.now())

    def on_screen_resume(self) -> None:
        """Show what is so after another screen was open."""
        self.time_passed()

    @on(FilterLine.Changed)
    def time_passed(self) -> None:
        """Show what is so at this moment: ages, doubts, and who has gone stale since."""
        if not self.is_open:
            return
        fleet, now = self.desk.fleet, self.desk.now()
        columns_for = (fleet.agents, tuple(fleet.rows), fleet.sessions, self.size.width)
        if columns_for != self._columns_for:
            self._columns_for = columns_for
            self._columns = handles.columns(fleet, self.size.width)
        self._show_header(fleet, now)
        self._show_banners(fleet, now)
        self._show_lines(fleet, now)
        self._look_for_dialog()
        self._show_detail(fleet, now)

    def _show_header(self, fleet: Fleet, now: float) -> None:
        width = self.size.width
        found = rules.counts(fleet, now)
        brand = f" sot  {fleet.host}" if width >= WIDE_FROM else " sot" if width >= MEDIUM_FROM else ""
        yours = Content.styled(f"mail {found.mail}", "b $accent" if found.mail else "$foreground 60%")
        lock = handles.lock_words(fleet, now, short=width < WIDE_FROM)
        self.put("brand", show.ours("[b]$name[/]", name=brand))
        self.put("yours", yours)
        self.put("lock", lock)
        unsent = self._unsent_words(short=width < MEDIUM_FROM)
        self.piece("unsent", show.Words).display = bool(unsent.cell_length)
        self.put("unsent", unsent)
        taken = yours.cell_length + lock.cell_length + (unsent.cell_length + 2 if unsent.cell_length else 0)
        room = width - show.width(brand) - taken - _HEADER_GAPS
        if fleet.registry.reading is Reading.NOT_YET:
            told = Content.styled("reading the registry …", "$foreground 60%")
        else:
            told = handles.counts_words(found, room)
        if fleet.registry.reading is Reading.UNREADABLE and fleet.registry.read_at is None:
            told = Content.styled("who needs you is not known", "$foreground 60%")
        elif fleet.registry.reading is Reading.UNREADABLE:
            told = Content.styled(told.plain, "$foreground 45%")  # of the last good picture, as all below it
        self.put("counts", told)

    def _unsent_words(self, *, short: bool) -> Content:
        """Return how many messages are not sent; nothing when all are."""
        unsent = self._unsent = self._not_sent()
        if not unsent:
            return Content("")
        words = f"{show.FAILED} {len(unsent)}" if short else f"not sent {len(unsent)}"
        return Content.styled(words, "b $error" if any(unsent) else "$foreground 70%")

    def _not_sent(self) -> list[bool]:
        return [bool(draft.refused) for draft in self.desk.drafts.unsent()]

    def _show_banners(self, fleet: Fleet, now: float) -> None:
        stance_banner = self.piece("stance-banner", show.Words)
        stance_banner.display = fleet.stance is not Stance.HOST or fleet.away
        if fleet.stance is Stance.HOST and fleet.away:
            stance_banner.say(show.ours("[b]away[/] · press [b]A[/] when you are back"))
        elif stance_banner.display:
            stance_banner.say(show.ours("[b]$stance[/] · $why", stance=fleet.stance.value, why=fleet.stance_why))
        registry = fleet.registry
        unreadable = registry.reading is Reading.UNREADABLE
        banner = self.piece("registry-banner", show.Words)
        banner.display = unreadable
        if unreadable:
            of = f"shown: the last good picture, {age_text(now - registry.read_at)} old" if registry.read_at else ""
            lines = [UNLISTED, nav_words.way_out(fleet), of]
            banner.say(Content("\n").join([show.words(line) for line in lines if line]))
        self.piece("lock-banner", LockBanner).tell()
        version = registry.version
        version_banner = self.piece("version-banner", show.Words)
        version_banner.display = not unreadable and version is not None and version != PROTOCOL_VERSION
        if version_banner.display:
            version_banner.say(
                show.words(
                    f"the registry is of protocol version {version}, this dashboard speaks {PROTOCOL_VERSION}: "
                    "update the older of the two before you trust what is shown"
                )
            )

    def _show_lines(self, fleet: Fleet, now: float) -> None:
        lines = self.piece("fleet", Lines)
        empty = self.piece("empty", show.Words)
        nobody = not [one for one in rules.lines(fleet) if one.handle != fleet.operator]
        everyone = rules.order(fleet, now)
        order = filters.filtered(fleet, everyone, self._filter.text, now)
        self._go_along(fleet, lines, order)
        self._say_filter(fleet, everyone, order, now)
        if not self._settled and order:
            # Rows, sessions and counts of mail may still bring somebody to the top, and nobody has chosen a line.
            lines.select(order[0])
            self._settled = order[0] != fleet.operator and fleet.mail.keys() >= fleet.agents.keys()
        hides_all = not order and not nobody
        lines.set_class(nobody or hides_all, "few")
        empty.display = nobody or hides_all
        if nobody:
            empty.say(nav_words.nobody(fleet, self.size.width))
        elif hides_all:
            empty.say(nav_words.FITS_NOBODY)
        heads = self.piece("columns", show.Words)
        heads.display = not nobody
        heads.say(Content.styled(handles.heads(self._columns), "$foreground 50%"))

    def _go_along(self, fleet: Fleet, lines: Lines, order: tuple[str, ...]) -> None:
        """Show the lines; where a session has joined in the selected row, its handle is selected now."""
        selected = lines.selected
        lines.show(order)
        if selected is not None and selected not in order:
            key, row = self._row
            now = rules.line_of(fleet, selected)
            if now is None and row and key == selected:
                now = rules.line_of(fleet, rules.row_key(row))
            if now is not None:
                lines.select(now.handle)
        self._keep_row(fleet)

    def _keep_row(self, fleet: Fleet) -> None:
        one = self._one(fleet)
        self._row = (one.handle, self._row_id(fleet, one)) if one is not None else ("", "")

    def _show_detail(self, fleet: Fleet, now: float) -> None:
        one = self._one(fleet)
        self.piece("detail", Vertical).set_class(bool(self._dialog_of(fleet, one).lines), "asking")
        title = self.piece("detail-title", show.Words)
        if one is None:
            title.say(Content(""))
            self.put("detail-body", Content(""))
            return
        handle = show.plain(f"row {one.label}" if one.label and one.workspace_id else rules.called(one))
        title.say(show.ruled(handle, self.size.width))
        width = self.size.width
        said = rules.derive(fleet, one, now).summary
        reasons = [*([("says", said)] if said else []), *explanation.explain(fleet, one, now)]
        dialog = self._dialog_of(fleet, one)
        if dialog.lines:
            if self._asked[1] and (session := rules.session_of(fleet, one)):
                title.say(show.ruled(show.plain(f"{handle} · {session.agent} in {session.folder}"), width))
            room = int(self.size.height * _ASKING_PART) - 1
            body, self._fits = nav_words.asking(reasons, dialog, width, room, by_keys=self._asked[1] is None)
        elif width < MEDIUM_FROM:
            body = nav_words.narrow(reasons, width)
        else:
            whose, letters = self._last
            body = nav_words.detail(reasons, letters if whose == one.handle else (), now, width)
        self.put("detail-body", body)

    def _paint(self, handle: str, width: int, chosen: bool) -> tuple[Piece, ...]:
        del width  # the columns have it
        answered = self.desk.answered_at(handle)
        return handles.line(self.desk.fleet, handle, self._columns, self.desk.now(), chosen=chosen, answered=answered)

    # -- the filter --------------------------------------------------------------------------------------------------

    @property
    def _filter(self) -> FilterLine:
        return self.piece("filter", FilterLine)

    def _say_filter(self, fleet: Fleet, everyone: tuple[str, ...], order: tuple[str, ...], now: float) -> None:
        if self._filter.display:
            hidden = self._hidden_needs(fleet, order, now)
            told = f"{len(order)} of {len(everyone)}" + (f", {hidden} in need hidden" if hidden else "") + " · esc: all"
            if self.size.width < MEDIUM_FROM:
                told = f"{len(order)}/{len(everyone)}" + (
                    f" {show.SHAPES[State.BLOCKED]} {hidden} hidden" if hidden else ""
                )
            wrong = filters.no_fields(self._filter.text)
            if wrong:
                told, hidden = wrong if self.size.width >= MEDIUM_FROM else wrong.partition(";")[0], 1
            self._filter.say(Content.styled(told, "b $state-blocked" if hidden else "$foreground 70%"))

    def _hidden_needs(self, fleet: Fleet, order: tuple[str, ...], now: float) -> int:
        needed = {wanted.handle for wanted in rules.needs_you(fleet, now) if wanted.handle}
        return len(needed - set(order))

    def action_filter(self) -> None:
        """Take the words of a filter."""
        self._settled = True
        self._filter.open()
        self.time_passed()

    def action_back(self) -> None:
        """Show every handle again."""
        if self._filter.display:
            self._filter.clear()

    def go_to(self, handle: str) -> None:
        """Select a handle, or a row by its key, whatever the filter says."""
        lines = self.piece("fleet", Lines)
        if handle not in lines.keys and rules.line_of(self.desk.fleet, handle) is not None:
            self.action_back()
            self.time_passed()
        self._settled = True
        lines.select(handle)
        lines.repaint()
        lines.focus()

    def shows_handles(self) -> bool:
        """Tell that the handles are what this screen shows."""
        return True

    # -- what is open beside it ----------------------------------------------------------------------------------------

    @property
    def shown(self) -> Sequence[str]:
        """Return the handles that are shown, in their order."""
        return self.piece("fleet", Lines).keys

    def follow(self, handle: str) -> None:
        """Select the handle that another place has turned to."""
        self._settled = True
        self.piece("fleet", Lines).select(handle)

    def viewed(self, handle: str, *, asked: bool = True) -> None:
        """Clear the `done` of a handle that a person has viewed; one who asked for it is told why it cannot be."""
        fleet, one = self.desk.fleet, rules.line_of(self.desk.fleet, handle)
        if one is None or not rules.has_done(fleet, one, self.desk.now()):
            return
        if asked or (fleet.stance is Stance.HOST and rules.is_here(fleet, one)):
            self._clear(handle)

    # -- what a person does ------------------------------------------------------------------------------------------

    def why_not(self, name: str) -> str:
        """Return why an action can do nothing now."""
        why = super().why_not(name)
        if why:
            return why
        fleet, one = self.desk.fleet, self._one(self.desk.fleet)
        if name == "next_need":
            return self._why_no_need()
        if name not in _ABOUT_ONE:
            return ""
        if name == "answer" and one is not None:
            return self._why_no_answer(fleet, one)
        return "no handle is selected" if one is None else self._why_not_this(name, fleet, one)

    def offers(self, name: str) -> bool:
        """Tell whether the key line shows an action: Enter where it types; else another key says what it opens."""
        return super().offers(name) and (name != "open" or self._types_on_enter())

    def _types_on_enter(self) -> bool:
        fleet, one = self.desk.fleet, self._one(self.desk.fleet)
        row = rules.row_of(fleet, one) if one is not None else None
        return row is not None and not rules.end_of(row) and fleet.stance is Stance.HOST

    def _why_not_this(self, name: str, fleet: Fleet, one: Agent) -> str:
        you = one.handle == fleet.operator
        outside = nav_words.outside(fleet, one)
        if outside and (name == "look" or (one.label and name in _ABOUT_ROW)):
            return outside
        if outside and one.label and name in _ABOUT_MAIL:
            return f"{rules.named(one)} has not joined, so it gets no mail; have it run sot-tui join"
        if name in _ABOUT_ROW:
            return self._why_not_this_row(name, fleet, one)
        if one.label and name in _ABOUT_MAIL:
            return f"no session has joined in row '{one.label}', so it has no handle and no mail"
        if name == "reply" and you:
            return "this is you: choose another handle, or press c to write to anybody"
        if name == "clear_done" and not rules.has_done(fleet, one, self.desk.now()):
            return f"{rules.named(one)} has no done to clear"
        if name == "aside" and not rules.is_set_aside(fleet, one) and rules.need(fleet, one, self.desk.now()) is None:
            return f"{rules.named(one)} does not need you, so there is nothing to set aside"
        if name == "copy" and not is_handle(one.handle):
            return "what stands there is no handle, so it is not copied"
        return ""

    def _why_not_this_row(self, name: str, fleet: Fleet, one: Agent) -> str:
        row = rules.row_of(fleet, one)
        if name == "end" and row is None:
            if one.handle == fleet.operator:
                return "this is you: your handle is stale when no dashboard is open"
            live = rules.is_live(fleet, one, self.desk.now())
            return f"@{one.handle} is live: its own session gives it back (sot-tui leave)" if live else ""
        if row is None:
            if name == "look" and rules.is_row_elsewhere(fleet, one):
                return ""
            return f"{rules.named(one)} has no row on this box"
        if name == "run_again" and not rules.end_of(row):
            return f"row '{row.label}' is not over (phase: {row.phase})"
        return ""

    def _why_no_need(self) -> str:
        fleet, now = self.desk.fleet, self.desk.now()
        needed = [wanted.handle for wanted in rules.needs_you(fleet, now) if wanted.handle]
        shown = self.piece("fleet", Lines).keys
        if not needed:
            return "nobody needs you"
        return "" if any(handle in shown for handle in needed) else f"the filter hides the {len(needed)} who need you"

    def on_key(self) -> None:
        """From the first key on, the selection is the person's own."""
        self._settled = True

    @on(Lines.Clicked, "#fleet")
    def _viewed(self, event: Lines.Clicked) -> None:
        """A click is "a person viewed this line"."""
        self._settled = True
        self.viewed(event.key)

    @on(Lines.Opened, "#fleet")
    def _open_clicked(self, event: Lines.Opened) -> None:
        self._view(event.key)

    @on(Lines.Moved, "#fleet")
    def _selection_moved(self) -> None:
        self._keep_row(self.desk.fleet)
        self._look_for_dialog()
        self._show_detail(self.desk.fleet, self.desk.now())
        self._look_for_last_letters()

    def action_open(self) -> None:
        """Open the terminal of the selected row; where no row runs here, the mail."""
        self._view(self._chosen().handle)

    def action_look(self) -> None:
        """Look at the terminal of the selected row, and type nothing."""
        self._view(self._chosen().handle, types=False)

    def _view(self, key: str, *, types: bool = True) -> None:

        fleet = self.desk.fleet
        one = rules.line_of(fleet, key)
        if one is not None and rules.is_row_elsewhere(fleet, one):
            self.visit("remote row", key)
            return
        if one is None or rules.row_of(fleet, one) is None:
            self.desk.say(Outcome(good=True, sentence=nav_words.outside(fleet, one) if one else ""))
            if one is not None and not one.label:
                self._open(key)
            return
        self.viewed(key, asked=False)  # who opens it has viewed it
        self.visit("row", key, types=types)

    def action_open_mail(self) -> None:
        """Open the mail of the selected handle."""
        self._open(self._chosen().handle)

    def action_clear_done(self) -> None:
        """Clear the `done` of the selected handle."""
        self._clear(self._chosen().handle)

    def action_reply(self) -> AwaitMount:
        """Write to the selected handle."""
        one = self._chosen()
        if self._is_blocked(one) and (asked := rules.verdict(self.desk.fleet, one, self.desk.now()).summary):
            return self.visit("answer", one.handle, asked)
        return self.visit("write to", one.handle)

    def action_your_mail(self) -> None:
        """Open the operator's own mail."""
        if self.desk.fleet.operator:
            self._open(self.desk.fleet.operator)
        else:
            self.desk.refuse("you have no handle here yet, so no mail")

    def action_next_need(self) -> None:
        """Select the next handle that needs the person, from the selected one on."""
        lines = self.piece("fleet", Lines)
        found = rules.needs_you(self.desk.fleet, self.desk.now())
        needed = [wanted.handle for wanted in found if wanted.handle in lines.keys]
        at = needed.index(lines.selected) + 1 if lines.selected in needed else 0
        lines.select(needed[at % len(needed)])
        lines.repaint()

    def action_aside(self) -> None:
        """Set the need of the selected handle aside until it changes, or take that back."""
        one = self._chosen()
        self._set_aside(one.handle, aside=not rules.is_set_aside(self.desk.fleet, one))

    @work(group="aside", exit_on_error=False)
    async def _set_aside(self, handle: str, *, aside: bool) -> None:
        self.desk.say(await self.desk.client.do(SetAside(handle, aside)))

    def action_locks(self) -> None:
        """Look at every lock."""
        self.visit("locks")

    def action_events(self) -> None:
        """Read what the engine did."""
        self.visit("events")

    def action_copy(self) -> None:
        """Copy the selected handle."""
        handle = self._chosen().handle
        self.app.copy_to_clipboard(handle)
        self.desk.say(Outcome(good=True, sentence=show.copied(handle)))

    def action_new(self) -> None:
        """Start a row."""
        self._ask_for_row()

    @work(group="new", exit_on_error=False)
    async def _ask_for_row(self) -> None:

        row = await self.ask("new row")
        made = rules.line_of(self.desk.fleet, rules.row_key(row)) if row else None
        if made is not None:
            self.go_to(made.handle)

    def action_end(self) -> None:
        """End the selected row, or remove one that has ended, or a stale handle's entry, after a question."""
        one = self._chosen()
        row = rules.row_of(self.desk.fleet, one)
        if row is None:
            self._ask_to_remove(one)
        else:
            self._ask_to_end(one, row)

    @work(group="leave", exit_on_error=False)
    async def _ask_to_end(self, one: Agent, row: RowSeen) -> None:

        fleet, over = self.desk.fleet, bool(rules.end_of(row))
        lines = nav_words.ended(one, row, fleet.mail_of(one.handle).unread, rules.derive(fleet, one, self.desk.now()))
        verbs = ("Remove",) if over else ("End, keep it", "End, remove")
        what = "Remove" if over else "End"
        said = await self.ask("confirm", f"{what} row '{row.label}'?", lines, *verbs)
        if said:
            self.desk.say(await self.desk.client.do(EndRow(row.id, remove=over or said == 2)))

    def action_run_again(self) -> None:
        """Run the selected row again, after a look at the command."""
        row = rules.row_of(self.desk.fleet, self._chosen())
        if row is not None:
            self._ask_to_run(row)

    @work(group="leave", exit_on_error=False)
    async def _ask_to_run(self, row: RowSeen) -> None:

        line = await self.desk.client.do(ResumeLine(row.id))
        if line.fault:
            self.desk.refuse(f"row '{row.label}': {line.fault}")
            return
        lines = (("runs", line.text), ("in", row.root), ("was", rules.end_of(row) or row.phase))
        if await self.ask("confirm", f"Run row '{row.label}' again?", lines, "Run", ends_nothing=True):
            self.desk.say(await self.desk.client.do(ResumeRow(row.id)))

    @work(group="leave", exit_on_error=False)
    async def _ask_to_remove(self, one: Agent) -> None:

        unread = self.desk.fleet.mail_of(one.handle).unread
        mail = f"its inbox with {unread} unread message{'' if unread == 1 else 's'}" if unread else "its inbox"
        lines = (
            ("goes", "its entry in the registry, with its state and summary"),
            ("stays", f"{mail}, its cursor and its files"),
            ("back", "it is listed again when its session joins again"),
        )
        if await self.ask("confirm", f"Remove @{one.handle} here?", lines, "Remove"):
            self.desk.say(await self.desk.client.do(Leave(one.handle)))

    def _open(self, handle: str) -> None:

        self.viewed(handle, asked=False)  # who opens it has viewed it
        self.visit("mail", handle)

    @work(group="clear", exit_on_error=False)
    async def _clear(self, handle: str) -> None:
        self.desk.say(await self.desk.client.do(ClearDone(handle)))

    def _look_for_last_letters(self) -> None:
        """Read the last letters of the selected handle when it, or its mail, is another than before."""
        one = self._one(self.desk.fleet)
        if one is None or one.label or self.size.width < MEDIUM_FROM:
            return
        wanted = (one.handle, self.desk.fleet.mail_of(one.handle))
        if wanted != self._looked_for:
            self._looked_for = wanted
            self._read_last_letters(one.handle)

    @work(group="last", exclusive=True, exit_on_error=False)
    async def _read_last_letters(self, handle: str) -> None:
        page = await self.desk.client.do(OpenMail(handle, newest=_LAST_LETTERS))
        self._last = (handle, tuple(reversed(page.letters)))
        self._show_detail(self.desk.fleet, self.desk.now())


_ABOUT_ROW = frozenset({"end", "run_again", "answer", "look"})
"""The actions on the selected line's row."""
_ABOUT_MAIL = frozenset({"open_mail", "reply", "copy"})
"""The actions on its handle as an address."""
_ABOUT_ONE = frozenset({"open", "clear_done", "aside"}) | _ABOUT_ROW | _ABOUT_MAIL
"""The actions on the selected line."""
