"""Pushes requests to the user's phone with answer buttons, and turns taps into answers.

Pushing and answering run concurrently, so a slow push server does not delay a tap. A tap becomes an ordinary
`AnswerNeed` command: the answer channel checks again that the same request is pending, and a screen is read again
before any key is typed.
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
"""How long after startup a request pushed by the previous engine may still reappear."""
SETTLE_SECS = 1.5
"""In away mode, how long to wait for an on-screen dialog to get an answer channel, or to close once answered."""
REMOVE_RETRY_SECS = 10.0
WAY = "by a push button"
WORKS = "Your tap arrived. Buttons work."


class Do(Protocol):
    """A callable that runs an engine command and returns its result."""

    async def __call__(self, command: Command[T]) -> T:
        """Run the command."""


class Need(NamedTuple):
    """A pending request and the agent that made it."""

    asked: Request
    one: Agent


class Phone:
    """The service that pushes requests with buttons and handles taps. It restarts when the phone setup changes."""

    def __init__(self, core: Core, run_command: Do, pusher: Pusher, setup: switch.Switch) -> None:
        self._core, self._home, self._do, self._pusher, self._on = core, core.home, run_command, pusher, setup
        self._target, self._book = pusher.sender.target, Offers({})
        self._path = f"{paths.own_state(core.environ)}/buttons.json"
        self._changed, self._tapped = asyncio.Event(), asyncio.Event()
        self._taps: dict[str, str] = {}
        self._dialogs: dict[tuple[object, ...], float | Need] = {}
        """For each dialog without an answer channel: when it appeared, and later the request read from it."""
        self._missed: set[str] = set()
        """Needs that the previous engine pushed and this one has not seen yet."""
        self._began, self._retry_at, self._failures = core.home.clock.monotonic(), 0.0, 0
        self._remove_at = 0.0

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Push requests and listen for taps until the phone setup changes."""
        with suppress(FileNotFoundError, Damaged):
            saved = await self._core.run("desk", lambda: JsonFile(self._home.disk, self._path).read(dict))
            self._book = Offers(saved if saved.get("switch") == self._on.trial else {})
        self._missed = {offer.need for offer in self._book.all if not offer.used} | self._book.to_confirm()
        if not self._book.all:
            self._book.all.append(Offer("", f"sot-tui · {self._pusher.host}", 0.0, {self._on.trial: 0}))
        await self._save()
        call_soon: Callable[..., object] = asyncio.get_running_loop().call_soon_threadsafe
        listener = Listener(
            self._on.answers(self._target), partial(call_soon, self._heard), partial(call_soon, self._stands)
        )
        unsubscribe = self._core.listen(self._changed.set)
        jobs = (self._keep_pushing(mark_healthy), self._keep_answering(), self._pusher.switched.wait())
        tasks = [asyncio.create_task(job) for job in jobs]
        listener.start()
        try:
            for task in (await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0]:
                task.result()
        finally:
            listener.stop()
            unsubscribe()
            await give_up(*tasks)

    async def _save(self) -> None:
        fields = {**self._book.saved(), "switch": self._on.trial}
        await self._core.run("desk", partial(JsonFile(self._home.disk, self._path).write, fields))

    # Pending requests

    def _waiting(self) -> dict[str, Need]:
        fleet = self._core.fleet
        agents = rules.lines(fleet) if fleet.requests else ()
        needs = [Need(request, agent) for agent in agents for request in rules.requests_of(fleet, agent)]
        needs += [need for need in self._dialogs.values() if isinstance(need, Need)]
        for request in fleet.mail_of(fleet.operator).questions:
            needs.append(Need(request, fleet.agents.get(request.session, Agent(request.session))))
        waiting = {
            switch.digest((pending.id, pending.session, pending.lines, pending.options)): Need(pending, agent)
            for pending, agent in needs
        }
        is_early = self._home.clock.monotonic() < self._began + RETURN_SECS
        self._missed = self._missed - waiting.keys() if is_early else set()
        return waiting

    async def _read_screens(self) -> None:
        """Read each dialog that has no answer channel, once and only after a delay: reading may resize its terminal."""
        fleet, now = self._core.fleet, self._home.clock.monotonic()
        shown: dict[tuple[object, ...], Need] = {}
        for row in fleet.rows.values():
            agent = rules.line_of(fleet, rules.row_key(row.id))
            if agent and unhooked_needs.shows_dialog(fleet, agent) and not rules.requests_of(fleet, agent):
                verdict = rules.verdict(fleet, agent, self._home.clock.now())
                unread = Request(f"{verdict.since}", row.id, KEYS, 0.0, "", verdict.summary, (verdict.summary,), ())
                shown[row.id, verdict.since, verdict.summary, row.screen.says] = Need(unread, agent)
        self._dialogs = {key: self._dialogs.get(key, now) for key in shown}
        cutoff = now - (SETTLE_SECS if fleet.away and not self._missed else unhooked_needs.DIALOG_SECS)
        if due := [key for key, since in self._dialogs.items() if not isinstance(since, Need) and since <= cutoff]:
            by_session = {request.session: request for _, request in (await self._do(ReadScreens())).requests}
            for key in due:
                request, agent = shown[key]
                self._dialogs[key] = Need(by_session.get(request.session, request), agent)

    def _due_in(self, need: Need, tapped: bool) -> float | None:
        """Return the seconds until a need should be pushed, or None if it should not be."""
        (request, agent), fleet, now = need, self._core.fleet, self._home.clock.now()
        if rules.is_set_aside(fleet, agent):
            return None
        if request.door == MAIL:
            # A recent question from an offline agent is still pushed, but gets new buttons only once they work.
            is_recent = now - request.since < engine_pushes.LIFE_SECS and not (agent.host and tapped)
            return 0.0 if is_recent or rules.is_live(fleet, agent, now) else None
        return 0.0 if fleet.away or request.door == KEYS else max(0.0, request.since + unhooked_needs.DIALOG_SECS - now)

    # -- pushing -----------------------------------------------------------------------------------------------------

    async def _keep_pushing(self, mark_healthy: Callable[[], None]) -> None:
        while True:
            self._changed.clear()
            await self._read_screens()
            waiting, pushed = self._waiting(), self._book.pushed()
            tries, tapped = (
                Counter(offer.need for offer in self._book.all),
                {offer.need for offer in self._book.all if offer.used},
            )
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
            mark_healthy()
            # A dialog that has not been read yet may have been pushed already.
            has_unread_dialogs = not all(isinstance(dialog, Need) for dialog in self._dialogs.values())
            outdated = self._book.outdated(self._waiting().keys() | self._missed)
            if outdated and not (has_work or has_unread_dialogs) and self._home.clock.monotonic() >= self._remove_at:
                await self._remove(outdated[0])
                continue
            should_poll = has_work or outdated or self._missed or 0 in due.values()  # 0 means held by quiet hours
            await until(self._changed, 0.5 if has_unread_dialogs or any(due.values()) else 2 if should_poll else None)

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
        """Build a push's text and buttons from the current files and settings. Blocks on disk reads."""
        environ = self._core.environ
        user_allow_list = config.read(environ, self._home.disk).lines("phone_allow")
        assessment = risk.assess(need.asked, Project(need.one.root, environ), user_allow_list)
        return buttons.compose(need.asked, assessment, envelope, confirming=confirming)

    def _envelope(self, title: str, tag: int) -> Envelope:
        return Envelope(title, self._on.for_buttons(self._target), f"#{tag}" if tag else "")

    async def _push(self, key: str, need: Need) -> None:
        request, agent = need
        marks = await self._core.run("desk", MarksFile(self._home, self._core.environ).read)
        label = label_of(self._core.fleet, agent, marks)
        name = label._replace(name=label.name + (f" ({request.asker})" if request.asker else "")).heading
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
        self, about: str, notice: Notice, on_delivered: Callable[[], object], actions: str = "", sequence: str = ""
    ) -> None:
        async def send() -> None:
            if await self._pusher.send_now(about, notice, actions, sequence):
                self._failures = 0
                on_delivered()
                await self._save()
            else:
                self._retry_at = self._home.clock.monotonic() + engine_pushes.pause(self._failures) / 10
                self._failures += 1

        await _finished(send())

    # -- answering ---------------------------------------------------------------------------------------------------

    def _stands(self, error: str) -> None:
        message = f"push buttons cannot be heard ({error}); trying again" if error else "push buttons are heard again"
        self._core.tell(Happened(What.PUSH, message, not error))

    def _heard(self, message_id: str, code: str) -> None:
        if self._book.tapped(message_id, code):
            self._taps[message_id] = code
            self._tapped.set()

    async def _keep_answering(self) -> None:
        while True:
            await until(self._tapped, 0.2 if self._taps else None)
            self._tapped.clear()
            self._waiting()
            missed = self._missed  # fixed for the whole round, so that taps stay in order
            for message_id, code in list(self._taps.items()):
                offer = self._book.tapped(message_id, code)
                if offer is None or offer.need not in missed:
                    del self._taps[message_id]
                    if offer:
                        await _finished(self._answer(offer, message_id, offer.answers[switch.digest(code)]))

    async def _answer(self, offer: Offer, message_id: str, number: int) -> None:
        core = self._core
        if await core.run("desk", partial(switch.read, self._home, core.environ, self._target)) != self._on:
            return
        waiting = self._waiting()
        if not offer.need:
            offer.taps.append(message_id)
            self._book.settle(offer, WORKS)
        elif reason := self._book.take(offer, message_id, waiting, self._home.clock.now()):
            core.tell(Happened(What.ANSWER, f"{WAY}: {offer.title}: {reason}", good=False))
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
            self._dialogs = {key: dialog for key, dialog in self._dialogs.items() if dialog != need}
            self._book.settle(offer, "" if outcome.good else f"Too late or refused: {visible(outcome.sentence, 400)}")
        await self._save()
        self._changed.set()

    async def _still_offers(self, need: Need, offer: Offer, number: int) -> bool:
        """Return whether a new push would still have this button: a symlink or the allow-list may have changed."""
        compose = partial(self._compose, need, self._envelope(offer.title, offer.tag), confirming=offer.confirms)
        return number in (await self._core.run("desk", compose)).labels


async def keep(core: Core, run_command: Do, pusher: Pusher, mark_healthy: Callable[[], None]) -> None:
    """Run the phone button service until its setup changes. If it fails, plain pushes take over."""

    def on_healthy() -> None:
        pusher.buttons_fail = False
        mark_healthy()

    try:
        if pusher.switch:
            await Phone(core, run_command, pusher, pusher.switch).run(on_healthy)
    except Exception:
        pusher.buttons_fail = True
        raise


async def _finished(work: Coroutine[None, None, None]) -> None:
    """Await `work`, giving it a short grace period on shutdown so that its result is saved for the next engine."""
    task = asyncio.create_task(work)
    try:
        await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task}, timeout=LEAVE_SECS)
        await give_up(task)
        raise
