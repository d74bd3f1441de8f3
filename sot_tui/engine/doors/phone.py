"""Answers from away: push each request with its buttons, and turn a tap into the answer that the list would give.

Pushing and answering run side by side, so a slow server holds up no tap. A tap is an `AnswerNeed` like any other: its
door checks once more that this very request waits, and a screen is read again before a key is typed.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple, Protocol, TypeVar

from sot_tui.base import config, paths
from sot_tui.base.json_file import Damaged, JsonFile
from sot_tui.base.text import visible
from sot_tui.engine.client import AnswerNeed, Command, ReadScreens, What
from sot_tui.engine.core import LEAVE_SECS
from sot_tui.engine.duties import give_up, until
from sot_tui.engine.next_fleet import Happened
from sot_tui.fleet import state as rules
from sot_tui.fleet.labels import label_of
from sot_tui.fleet.needs import KEYS
from sot_tui.fleet.own_marks import MarksFile
from sot_tui.fleet.values import MAIL, Agent, Request
from sot_tui.notify import engine_pushes, unhooked_needs
from sot_tui.notify.decide import BLOCKED, INFO, WARNING, Notice
from sot_tui.notify.phone import buttons, risk, switch
from sot_tui.notify.phone.envelope import Envelope
from sot_tui.notify.phone.listener import Listener
from sot_tui.notify.phone.offers import CHANGED, Offer, Offers
from sot_tui.notify.phone.project_paths import Project

if TYPE_CHECKING:
    from collections.abc import Callable, Coroutine

    from sot_tui.engine.core import Core
    from sot_tui.engine.pushing import Pusher

T = TypeVar("T")

RETURN_SECS = 20.0
"""Seconds after a start in which a request that the last engine pushed may still come back."""
SETTLE_SECS = 1.5
"""While the person is away, a dialog on a screen waits this long for a door to open, or to go after its answer."""
REMOVE_RETRY_SECS = 10.0
WAY = "by a push button"
WORKS = "Your tap arrived. Buttons work."


class Do(Protocol):
    """The engine's way to carry out a command."""

    async def __call__(self, command: Command[T]) -> T:
        """Return its outcome."""


class Need(NamedTuple):
    """A request, and who asks."""

    asked: Request
    one: Agent


class Phone:
    """The duty, for as long as one switch is on."""

    def __init__(self, core: Core, do: Do, pusher: Pusher, on: switch.Switch) -> None:
        self._core, self._home, self._do, self._pusher, self._on = core, core.home, do, pusher, on
        self._target, self._book = pusher.sender.target, Offers({})
        self._path = f"{paths.own_state(core.environ)}/buttons.json"
        self._changed, self._tapped = asyncio.Event(), asyncio.Event()
        self._taps: dict[str, str] = {}
        self._dialogs: dict[tuple[object, ...], float | Need] = {}
        """For each dialog without a door: since when it stands, and later what was read of it."""
        self._missed: set[str] = set()
        """The needs that the last engine pushed and this one has not seen yet."""
        self._began, self._retry_at, self._failures = core.home.clock.monotonic(), 0.0, 0
        self._remove_at = 0.0

    async def run(self, well: Callable[[], None]) -> None:
        """Push and listen until the switch changes."""
        with suppress(FileNotFoundError, Damaged):
            saved = await self._core.run("desk", lambda: JsonFile(self._home.disk, self._path).read(dict))
            self._book = Offers(saved if saved.get("switch") == self._on.trial else {})
        self._missed = {one.need for one in self._book.all if not one.used} | self._book.to_confirm()
        if not self._book.all:
            self._book.all.append(Offer("", f"sot-tui · {self._pusher.host}", 0.0, {self._on.trial: 0}))
        await self._save()
        soon: Callable[..., object] = asyncio.get_running_loop().call_soon_threadsafe
        listener = Listener(self._on.answers(self._target), partial(soon, self._heard), partial(soon, self._stands))
        unheard = self._core.listen(self._changed.set)
        jobs = (self._keep_pushing(well), self._keep_answering(), self._pusher.switched.wait())
        tasks = [asyncio.create_task(job) for job in jobs]
        listener.start()
        try:
            for task in (await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0]:
                task.result()
        finally:
            listener.stop()
            unheard()
            await give_up(*tasks)

    async def _save(self) -> None:
        fields = {**self._book.saved(), "switch": self._on.trial}
        await self._core.run("desk", partial(JsonFile(self._home.disk, self._path).write, fields))

    # -- what waits --------------------------------------------------------------------------------------------------

    def _waiting(self) -> dict[str, Need]:
        fleet = self._core.fleet
        lines = rules.lines(fleet) if fleet.requests else ()
        found = [Need(asked, one) for one in lines for asked in rules.requests_of(fleet, one)]
        found += [need for need in self._dialogs.values() if isinstance(need, Need)]
        for asked in fleet.mail_of(fleet.operator).questions:
            found.append(Need(asked, fleet.agents.get(asked.session, Agent(asked.session))))
        waiting = {switch.digest((it.id, it.session, it.lines, it.options)): Need(it, one) for it, one in found}
        is_early = self._home.clock.monotonic() < self._began + RETURN_SECS
        self._missed = self._missed - waiting.keys() if is_early else set()
        return waiting

    async def _read_screens(self) -> None:
        """Read each dialog without a door once, when it has stood for a while: reading may resize its terminal."""
        fleet, now = self._core.fleet, self._home.clock.monotonic()
        shown: dict[tuple[object, ...], Need] = {}
        for row in fleet.rows.values():
            one = rules.line_of(fleet, rules.row_key(row.id))
            if one and unhooked_needs.shows_dialog(fleet, one) and not rules.requests_of(fleet, one):
                found = rules.verdict(fleet, one, self._home.clock.now())
                unread = Request(f"{found.since}", row.id, KEYS, 0.0, "", found.summary, (found.summary,), ())
                shown[row.id, found.since, found.summary, row.screen.says] = Need(unread, one)
        self._dialogs = {key: self._dialogs.get(key, now) for key in shown}
        stood = now - (SETTLE_SECS if fleet.away and not self._missed else unhooked_needs.DIALOG_SECS)
        if due := [key for key, since in self._dialogs.items() if not isinstance(since, Need) and since <= stood]:
            read = {asked.session: asked for _, asked in (await self._do(ReadScreens())).requests}
            for key in due:
                asked, one = shown[key]
                self._dialogs[key] = Need(read.get(asked.session, asked), one)

    def _due_in(self, need: Need, tapped: bool) -> float | None:
        """Return the seconds until a need is pushed; None if it is not."""
        (asked, one), fleet, now = need, self._core.fleet, self._home.clock.now()
        if rules.is_set_aside(fleet, one):
            return None
        if asked.door == MAIL:
            # An offline asker's question is still news, but gets no new buttons until they would work.
            is_news = now - asked.since < engine_pushes.LIFE_SECS and not (one.host and tapped)
            return 0.0 if is_news or rules.is_live(fleet, one, now) else None
        return 0.0 if fleet.away or asked.door == KEYS else max(0.0, asked.since + unhooked_needs.DIALOG_SECS - now)

    # -- pushing -----------------------------------------------------------------------------------------------------

    async def _keep_pushing(self, well: Callable[[], None]) -> None:
        while True:
            self._changed.clear()
            await self._read_screens()
            waiting, pushed = self._waiting(), self._book.pushed()
            tries, tapped = Counter(it.need for it in self._book.all), {it.need for it in self._book.all if it.used}
            due = {key: self._due_in(need, key in tapped) for key, need in waiting.items() if key not in pushed}
            # The user has just asked for a confirming push, so neither quiet hours nor a snooze hold it back.
            confirming = next((key for key in self._book.to_confirm() if key in due), "")
            # The least tried goes first, so that a push which the server refuses holds up no other.
            first = min((key for key, seconds in due.items() if seconds == 0), key=tries.__getitem__, default="")
            if first:
                first = "" if await self._core.run("desk", self._pusher.is_quiet_for_needs) else first
            first = confirming or first
            has_work = bool(first or self._book.notes)
            budget, may_try = self._pusher.budget, self._home.clock.monotonic() >= self._retry_at
            if has_work and may_try and await self._core.run("desk", partial(budget.spend, need=True)):
                self._book.prune(waiting)
                await (self._push_note() if self._book.notes else self._push(first, waiting[first]))
                continue
            budget.needs_wait = has_work
            well()
            # A dialog that is not read yet may be one that was pushed already.
            settles = not all(isinstance(one, Need) for one in self._dialogs.values())
            outdated = self._book.outdated(self._waiting().keys() | self._missed)
            if outdated and not (has_work or settles) and self._home.clock.monotonic() >= self._remove_at:
                await self._remove(outdated[0])
                continue
            polls = has_work or outdated or self._missed or 0 in due.values()  # the last: held by quiet hours
            await until(self._changed, 0.5 if settles or any(due.values()) else 2 if polls else None)

    async def _remove(self, offer: Offer) -> None:
        if offer.stands:
            offer.stands = False  # if its request comes back, it is pushed again
            await self._save()
        if await self._pusher.remove(offer.sequence):
            offer.sequence = ""
            await self._save()
        else:
            self._remove_at = self._home.clock.monotonic() + REMOVE_RETRY_SECS

    def _compose(self, need: Need, envelope: Envelope, *, confirming: bool) -> buttons.Content:
        """Return the text and buttons of a push, by the files and settings as they are now. Blocks."""
        environ = self._core.environ
        own_list = config.read(environ, self._home.disk).lines("phone_allow")
        assessment = risk.assess(need.asked, Project(need.one.root, environ), own_list)
        return buttons.compose(need.asked, assessment, envelope, confirming=confirming)

    def _envelope(self, title: str, tag: int) -> Envelope:
        return Envelope(title, self._on.for_buttons(self._target), f"#{tag}" if tag else "")

    async def _push(self, key: str, need: Need) -> None:
        asked, one = need
        marks = await self._core.run("desk", MarksFile(self._home, self._core.environ).read)
        label = label_of(self._core.fleet, one, marks)
        name = label._replace(name=label.name + (f" ({asked.asker})" if asked.asker else "")).heading
        title = f"{visible(name, 64)} · {self._pusher.host}"
        tag, confirming = (
            self._book.next_tag(key, self._waiting().keys() | self._missed),
            key in self._book.to_confirm(),
        )
        envelope = self._envelope(title, tag)
        body, labels = await self._core.run("desk", partial(self._compose, need, envelope, confirming=confirming))
        offer, codes = self._book.add(key, title, labels, self._home.clock.now())
        offer.tag, offer.confirms = tag, confirming
        await self._save()
        notice, actions = (
            Notice(envelope.heading, body, BLOCKED),
            envelope.header(zip(labels.values(), codes, strict=True)),
        )
        await self._send(
            engine_pushes.ASKED, notice, partial(self._book.mark_delivered, offer), actions, offer.sequence
        )

    async def _push_note(self) -> None:
        notes = self._book.notes
        notice = Notice(*notes[0], INFO if WORKS in notes[0] else WARNING)
        await self._send(engine_pushes.TAPPED, notice, lambda: notes.pop(0))

    async def _send(
        self, about: str, notice: Notice, delivered: Callable[[], object], actions: str = "", sequence: str = ""
    ) -> None:
        async def send() -> None:
            if await self._pusher.send_now(about, notice, actions, sequence):
                self._failures = 0
                delivered()
                await self._save()
            else:
                self._retry_at = self._home.clock.monotonic() + engine_pushes.pause(self._failures) / 10
                self._failures += 1

        await _finished(send())

    # -- answering ---------------------------------------------------------------------------------------------------

    def _stands(self, fault: str) -> None:
        words = f"push buttons cannot be heard ({fault}); trying again" if fault else "push buttons are heard again"
        self._core.tell(Happened(What.PUSH, words, not fault))

    def _heard(self, message: str, code: str) -> None:
        if self._book.tapped(message, code):
            self._taps[message] = code
            self._tapped.set()

    async def _keep_answering(self) -> None:
        while True:
            await until(self._tapped, 0.2 if self._taps else None)
            self._tapped.clear()
            self._waiting()
            missed = self._missed  # the same for the whole round, so that no tap overtakes an earlier one
            for message, code in list(self._taps.items()):
                offer = self._book.tapped(message, code)
                if offer is None or offer.need not in missed:
                    del self._taps[message]
                    if offer:
                        await _finished(self._answer(offer, message, offer.answers[switch.digest(code)]))

    async def _answer(self, offer: Offer, message: str, number: int) -> None:
        core = self._core
        if await core.run("desk", partial(switch.read, self._home, core.environ, self._target)) != self._on:
            return
        waiting = self._waiting()
        if not offer.need:
            offer.taps.append(message)
            self._book.settle(offer, WORKS)
        elif why := self._book.take(offer, message, waiting, self._home.clock.now()):
            core.tell(Happened(What.ANSWER, f"{WAY}: {offer.title}: {why}", good=False))
        elif not await self._still_offers(waiting[offer.need], offer, number):
            self._book.settle(offer, CHANGED)
            core.tell(Happened(What.ANSWER, f"{WAY}: {offer.title}: {CHANGED}", good=False))
        elif number < 0:
            offer.awaits_confirmation = True
            self._book.settle(offer, "")
        else:
            await self._save()
            need = waiting[offer.need]
            outcome = await self._do(AnswerNeed(need.asked.id, (number,)))
            self._dialogs = {key: one for key, one in self._dialogs.items() if one != need}
            self._book.settle(offer, "" if outcome.good else f"Too late or refused: {visible(outcome.sentence, 400)}")
        await self._save()
        self._changed.set()

    async def _still_offers(self, need: Need, offer: Offer, number: int) -> bool:
        """Tell whether a push made now would have this button: a link or the user's list may have changed."""
        compose = partial(self._compose, need, self._envelope(offer.title, offer.tag), confirming=offer.confirms)
        return number in (await self._core.run("desk", compose)).labels


async def keep(core: Core, do: Do, pusher: Pusher, well: Callable[[], None]) -> None:
    """Do the duty until the switch changes, and let the plain pushes take over if it fails."""

    def works() -> None:
        pusher.buttons_fail = False
        well()

    try:
        if pusher.switch:
            await Phone(core, do, pusher, pusher.switch).run(works)
    except Exception:
        pusher.buttons_fail = True
        raise


async def _finished(work: Coroutine[None, None, None]) -> None:
    """Do something that the engine's end waits a moment for, so that the next engine need not guess how it went."""
    task = asyncio.create_task(work)
    try:
        await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task}, timeout=LEAVE_SECS)
        await give_up(task)
        raise
