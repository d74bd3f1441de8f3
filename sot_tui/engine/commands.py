"""What a person asks of the engine, at whichever window: each command becomes one call of what rules it.

What it changed is looked at at once, and the event log has a line of it. Where this engine only looks, whatever would
write is refused with the reason.
"""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, NamedTuple, TypeVar, cast

from sot_tui.agents.sessions import seen_turns
from sot_tui.base import paths
from sot_tui.base.errors import Refused
from sot_tui.comm import registry
from sot_tui.engine import event_log, operator
from sot_tui.engine.asks.command import AboutRows
from sot_tui.engine.asks.prompts import AboutPrompts
from sot_tui.engine.client import (
    AnswerNeed,
    Broadcast,
    ChangeAccount,
    ClearDone,
    Command,
    ContinueLimited,
    CreateRow,
    DropDraft,
    EndRow,
    Events,
    KeepDraft,
    Known,
    LayOut,
    Leave,
    Listed,
    ListFolders,
    LoadDrafts,
    LookAtLock,
    LookAtLocks,
    LookElsewhere,
    MarkOpened,
    OpenMail,
    Outcome,
    PauseQueue,
    ReadDialog,
    ReadEvents,
    ReadLetter,
    Recover,
    RestWrites,
    ResumeLine,
    RowDone,
    Search,
    Send,
    SendPrompt,
    SetAside,
    SetAway,
    TakeUp,
    What,
)
from sot_tui.engine.doors import away
from sot_tui.engine.hosting import refusal
from sot_tui.engine.mail import search
from sot_tui.engine.next_fleet import AsideIs, Happened, LockLooked, SessionsAre
from sot_tui.engine.remote_rows import Elsewhere
from sot_tui.fleet import set_aside, state as rules
from sot_tui.fleet.values import Fleet, MailCount, Stance
from sot_tui.session import announced_mail, scratch

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.client import Page
    from sot_tui.engine.core import Core
    from sot_tui.engine.desk_store import DeskStore
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.limits.continuing import Limits
    from sot_tui.engine.mail.mailroom import Mailroom
    from sot_tui.engine.prompts.dispatcher import Dispatcher
    from sot_tui.engine.prompts.first_task import FirstTasks
    from sot_tui.engine.registry_observer import Observer
    from sot_tui.engine.row_commands import RowCommands
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.waking import Wakes

T = TypeVar("T")

_CHANGES_NOTHING = (
    DropDraft,
    KeepDraft,
    LayOut,
    ListFolders,
    LoadDrafts,
    OpenMail,
    ReadDialog,
    ReadEvents,
    ReadLetter,
    ResumeLine,
    Search,
    SetAside,
    TakeUp,
)
"""Commands after which nobody needs to look at the comm home."""


class Running(NamedTuple):
    """What of an engine is there only while its duties run."""

    rows: Callable[[], Rows | None]
    wakes: Callable[[], Wakes | None]
    requests: Requests
    prompts: Callable[[], Dispatcher]
    forget_turn: Callable[[str], None]
    """Counts a row's turn as over, where the user has ended it on purpose."""


class Commands:
    """Carries out the commands of one engine; `row_work` runs what the rows do on the disk."""

    def __init__(
        self, core: Core, observer: Observer, mailroom: Mailroom, store: DeskStore, running: Running, row_work: InThread
    ) -> None:
        self._core, self._home, self._environ = core, core.home, core.environ
        self._observer, self._mailroom, self._store = observer, mailroom, store
        self._running, self._row_work = running, row_work
        self._far = Elsewhere(core.home, core.environ)
        self._row_commands: RowCommands | None = None
        self._limits: Limits | None = None
        self._first_tasks: FirstTasks | None = None

    def close(self) -> None:
        """Let the threads go that ask other boxes."""
        self._far.close()
        if self._first_tasks:
            self._first_tasks.close()

    async def do(self, command: Command[T]) -> T:
        """Carry out a command and return its outcome; what it changed is looked at at once."""
        try:
            outcome = None
            if self._core.fleet.stance is not Stance.HOST:
                outcome = refusal(command, self._core.fleet.stance_why)
            if outcome is None and isinstance(command, AboutPrompts):
                outcome = await self._about_prompts(command)
            if outcome is None:
                outcome = await self._carried_out(command)
            for said in event_log.of_command(command, outcome):
                self._core.tell(Happened(*said))
            return cast("T", outcome)
        finally:
            if not isinstance(command, _CHANGES_NOTHING):
                self._core.look_hint.set()

    async def _carried_out(self, command: object) -> object:
        if isinstance(command, Send | Broadcast | Leave) or (isinstance(command, OpenMail) and command.poll):
            async with self._core.joining:
                pass
        match command:
            case LookElsewhere(handle, viewed):
                return await self._far.look(self._core.fleet, handle, viewed=viewed)
            case ClearDone(handle) if rules.clears_elsewhere(self._core.fleet, handle):
                return await self._far.clear_done(self._core.fleet, handle)
            case ClearDone(key):
                return await self._mark_seen(key)
            case AnswerNeed():
                try:
                    at_door = await self._running.requests.answer(command)
                    return at_door or await self._answer_by_mail(command) or await self._rowed(command)
                except Refused as refused:
                    return Outcome(good=False, sentence=refused.sentence)
            case ContinueLimited() | ChangeAccount():
                from sot_tui.engine.limits.continuing import Limits  # noqa: PLC0415  (only a limit needs it)

                self._limits = self._limits or Limits(self._core, self._running.prompts(), self._row_work)
                return await self._limits.carry_out(command, self._running.rows())
            case SetAway():
                return await away.say(self._core, away=command.away)
            case AboutRows():
                return await self._after_row_command(command, await self._rowed(command))
            case _:
                return await self._done(command)

    async def _about_prompts(self, command: AboutPrompts) -> object:
        if not (isinstance(command, SendPrompt) and command.first_task):
            return await self._running.prompts().carry_out(command)
        from sot_tui.engine.prompts.first_task import FirstTasks  # noqa: PLC0415  (behind the first frame)

        self._first_tasks = self._first_tasks or FirstTasks(self._core, self.do, self._running.prompts())
        return await self._first_tasks.give(command)

    async def _after_row_command(self, command: object, outcome: object) -> object:
        """Queue a new agent's first task; a turn that the user has ended on purpose needs them no more."""
        match command, outcome:
            case (EndRow(row=row), Outcome(good=True)) | (CreateRow(), RowDone(good=True, row=row)):
                self._running.forget_turn(row)
        if isinstance(command, CreateRow) and isinstance(outcome, RowDone) and outcome.good:
            key = rules.row_key(outcome.row)
            if command.instead_of and key in self._core.fleet.queues:  # they were written for another conversation
                await self.do(PauseQueue(key))
            if command.task.strip():
                await self.do(SendPrompt(key, command.task, first_task=True))
        return outcome

    async def _answer_by_mail(self, given: AnswerNeed) -> Outcome | None:
        from sot_tui.engine.doors import mail_door  # noqa: PLC0415  (behind the first frame)

        return await mail_door.answer(self._core, self._mailroom, given)

    async def _mark_seen(self, key: str) -> Outcome:
        """Clear a finished turn wherever it is kept: our marks, a row's terminal, the registry."""
        fleet, rows = self._core.fleet, self._running.rows()
        one = rules.line_of(fleet, key)
        row, session = (rules.row_of(fleet, one), rules.session_of(fleet, one)) if one else (None, None)
        is_in_registry = one is None or one.done or not rules.has_done(fleet, one, self._home.clock.now())
        if session and session.unseen:
            try:
                await self._core.run("sessions", lambda: seen_turns.mark(self._home, self._environ, [session]))
            except OSError as error:
                if not is_in_registry:
                    return Outcome(good=False, sentence=f"it could not be marked as seen: {error.strerror}")
            fleet, seen = self._core.fleet, (session.id, session.finished)
            sessions = {
                line: other._replace(unseen=False) if (other.id, other.finished) == seen else other
                for line, other in fleet.sessions.items()
            }
            self._core.tell(SessionsAre(sessions, fleet.links))
        if one is None or is_in_registry:
            return await self._core.written("our own write (clear done)", lambda: self._clear_done(key))
        if rows and row:
            await rows.viewed(row.id)
        return Outcome(good=True, sentence=f"marked {row.label if row else rules.called(one)} as seen")

    async def _done(self, command: object) -> object:
        match command:
            case LookAtLock():
                self._core.tell(await self._core.run("look", self._observer.lock))
                return self._core.fleet.lock
            case LookAtLocks():
                found = await self._core.run("look", self._observer.locks)
                self._core.tell(LockLooked(found.registry, self._home.clock.monotonic()))
                return replace(found, registry=self._core.fleet.lock)
            case ReadEvents(after):
                file = paths.events_log(self._environ) if self._core.fleet.stance is Stance.HOST else ""
                return Events(self._core.journal.after(after), file)
            case Leave(handle):
                return await self._core.written("our own write (leave)", lambda: self._left(handle))
            case SetAside(handle, aside):
                return await self._set_aside(handle, aside=aside)
            case RestWrites(rest):
                self._core.rest(rest=rest)
                return Outcome(good=True)
            case Recover(record):
                return await self._core.run("registry", lambda: self._observer.recover(record))
            case _:
                return await self._mailed(command)

    async def _rowed(self, command: object) -> object:
        """Carry out what concerns a row of this box."""
        if self._row_commands is None:
            from sot_tui.engine.row_commands import RowCommands  # noqa: PLC0415  (behind the first handles on the screen)

            def noted(words: str) -> None:
                self._core.tell(Happened(What.ROW, words, good=False))

            self._row_commands = RowCommands(self._home, self._environ, self._row_work, noted)
        return await self._row_commands.carry_out(command, self._running.rows(), self._core.fleet)

    async def _mailed(self, command: object) -> object:
        """Carry out what concerns mail."""
        match command:
            case Send(to, text):
                from sot_tui.engine.doors import mail_door  # noqa: PLC0415  (behind the first frame)

                if answer := mail_door.answer_in(self._core.fleet, command):
                    return await self.do(answer)
                return await self._core.run("send", lambda: self._mailroom.send(to, text))
            case Broadcast():
                return await self._core.run("send", lambda: self._mailroom.broadcast(command))
            case OpenMail():
                # A cursor moves only where the person's mail is polled: at the one dashboard that hosts.
                asked = command if self._core.fleet.stance is Stance.HOST else replace(command, poll=False)
                page = await self._core.run("inbox", lambda: self._mailroom.opened(asked))
                return await self._told_in(self._rung_in(page))
            case ReadLetter(letter):
                return await self._core.run("inbox", lambda: self._mailroom.body(letter))
            case Search():
                return await self._core.run("search", lambda: search.look(self._home, self._store, command))
            case Listed(batch):
                return await self._core.run("inbox", lambda: self._mailroom.listed(batch))
            case _:
                return await self._core.run("desk", lambda: self._kept(command))

    def _kept(self, command: object) -> object:
        """Carry out what concerns the person's own things, under the state root."""
        match command:
            case MarkOpened(letter):
                return _told(self._store.mark_opened(letter))
            case LoadDrafts():
                return self._store.drafts()
            case KeepDraft(draft):
                return _told(self._store.keep(draft))
            case DropDraft(slot):
                return _told(self._store.drop(slot))
            case LayOut(_, letter) if letter is not None:
                return self._mailroom.sheet(letter)
            case LayOut(text):
                return self._store.lay_out(text.encode("utf-8", "replace"))
            case TakeUp(sheet):
                return self._store.take_up(sheet)
            case _:
                raise TypeError(f"no such command: {command!r}")

    def _left(self, handle: str) -> Outcome:
        person = self._mailroom.person
        if person is None:
            return Outcome(good=False, sentence="you are not joined; nothing was removed")
        return operator.remove_stale(self._home, self._environ, person, handle)

    async def _set_aside(self, handle: str, *, aside: bool) -> Outcome:
        fleet = self._core.fleet
        one = rules.line_of(fleet, handle)
        if one is None or (aside and rules.need(fleet, one, self._home.clock.now()) is None):
            return Outcome(good=False, sentence=f"@{handle} does not need you")
        # Marks that something has changed since are of no use to anybody.
        kept = {name: mark for name, mark in fleet.aside.items() if _still_counts(fleet, name)}
        if aside:
            kept[handle] = rules.aside_of(fleet, one)
        else:
            kept.pop(handle, None)
        fault = await self._core.run("desk", lambda: set_aside.write(self._home, self._environ, kept))
        if fault:
            return Outcome(good=False, sentence=f"{rules.named(one)} was not set aside: {fault}")
        self._core.tell(AsideIs(kept))
        words = (
            f"set {rules.named(one)} aside until something changes" if aside else f"{rules.named(one)} needs you again"
        )
        return Outcome(good=True, sentence=words)

    def _clear_done(self, handle: str) -> Outcome:
        written = registry.clear_done(self._home, handle, self._core.fleet.host)
        if isinstance(written, registry.NotWritten):
            return Outcome(good=False, sentence=written.sentence)
        return Outcome(good=True, sentence=f"marked @{handle} as seen" if written is not None else "")

    async def _told_in(self, page: Page) -> Page:
        """Return a page whose messages also count as told where a door or a hook did that."""
        one = self._core.fleet.agents.get(page.handle)
        if one is None or (session := rules.session_of(self._core.fleet, one)) is None:
            return page
        said = await self._core.run("inbox", lambda: scratch.read(self._home, announced_mail.mark_of(session.id))[:18])
        last = int(said) if said.isdecimal() and int(said) <= page.total else 0
        known = (
            replace(it, rung=Known.YES) if it.line <= last and not it.read and it.to else it for it in page.letters
        )
        return replace(page, letters=tuple(known))

    def _rung_in(self, page: Page) -> Page:
        """Return a page whose messages say whether a wake was typed for them, where that is known."""
        wakes = self._running.wakes()
        if wakes is None:
            return page
        return replace(page, letters=tuple(replace(one, rung=wakes.rung(one)) for one in page.letters))


def _still_counts(fleet: Fleet, handle: str) -> bool:
    """Tell whether a handle's mark is still of what it says; while its mail is not counted, that is not known."""
    one = rules.line_of(fleet, handle)
    if one is None:
        return False
    return rules.is_set_aside(fleet, one) or (not one.label and fleet.mail_of(handle).trust is not MailCount.COUNTED)


def _told(fault: str) -> Outcome:
    return Outcome(not fault, fault)
