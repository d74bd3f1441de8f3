"""The notifier inside the engine: it serves the hooks' socket, pushes the engine's own events, and ends quiet hours.

A hook whose event is accepted relies on the daemon to deliver it (docs/notifier.md), so nothing is listened
on unless a sender is configured, and never beside a `notifyd`. What the engine itself has to say is decided by
`notify.engine_pushes` and sent as a finished notification, never as a frame: the claim is on disk before the push
goes out. One sender serves all, so a topic that asked for patience gets it from each. What waits runs in a thread.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import cache, partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base import jsonline, paths
from sot_tui.base.errors import Refused, Unreadable
from sot_tui.base.json_file import Damaged, JsonFile
from sot_tui.comm import cursor, inbox, inbox_pages, questions
from sot_tui.engine.duties import until
from sot_tui.engine.executors import Executor
from sot_tui.engine.rows import launch
from sot_tui.fleet import untold_changes
from sot_tui.fleet.own_marks import MarksFile
from sot_tui.fleet.values import MailCount
from sot_tui.hooks import hook_entries, settings as hook_settings
from sot_tui.notify import (
    decision_log,
    delivery,
    engine_pushes,
    event as events,
    quiet_queue,
    running_senders,
    sender,
    server,
    settings,
    unhooked_needs,
)
from sot_tui.notify.decide import BLOCKED, Notice
from sot_tui.notify.phone import switch
from sot_tui.notify.phone.budget import Budget

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.comm.home import Home
    from sot_tui.fleet.values import Fleet
    from sot_tui.notify.engine_pushes import Book, Found
    from sot_tui.notify.server import Listening

DRAIN_SECS = 6.0
"""The end waits this long for what was accepted: one attempt of each push (5 s) is over by then, and who takes over
waits 10 s for all of the engine to end."""
TAKE_OVER_SECS = 1.0
"""Between two tries to serve the hooks while a `notifyd` does."""
STANDS_SECS = 5.0
"""Between two looks at whether the socket is still the one that was bound."""
TICK_SECS = 5.0
"""Between two rounds when nothing changes: a held lock grows old by itself."""
MOST_LINES = 2000
"""Lines of the person's inbox that one look goes back at most."""
BOOK = "pushes.json"
"""The book of what was told, in the folder of what the dashboard keeps; by the real path of a comm home."""
BOOK_BYTES = 1 << 22

_TOLD = ("notify handler failed", "notify frame rejected", "notify ack failed", "decision log append failed")
"""What of the server's narration is an event of the engine; the other lines are the decision log's."""


class Pusher:
    """The pushes of one engine that hosts; its duties are `serve` and `push`. Without a sender there is none.

    What came of a push is told by the decision log, which every engine follows; here, where that cannot be written.
    """

    def __init__(  # noqa: PLR0913  (what it looks at, and what a test sets)
        self,
        home: Home,
        environ: Mapping[str, str],
        target: settings.Target,
        *,
        what: str,
        fleet: Callable[[], Fleet],
        told: Callable[[str, bool], None],
        stands: Callable[[str], None],
        tick_s: float = TICK_SECS,
        wedged_s: float = engine_pushes.WEDGED_SECS,
    ) -> None:
        """`what` serves, a `dashboard` or a `daemon`; `told` makes a line about a push, `stands` about the engine."""
        self._home, self._environ, self._what = home, environ, what
        self._fleet, self._told, self._stands = fleet, told, stands
        self._tick_s, self._wedged_s = tick_s, wedged_s
        self.host, self._base = settings.host(home), settings.state_base(environ)
        self._path = settings.socket_path(environ)
        self._gate = quiet_queue.gate_of(home, environ, self._base)
        self.sender = sender.Sender.sharing(home, self._base, target, self.host)
        self.budget = Budget(home, self._base, self.sender)
        self._send = partial(self._gate.send, self._post)
        self.switch: switch.Switch | None = None
        self.switched = asyncio.Event()
        """Set when answers from away were switched on or off."""
        self.buttons_fail = False
        """While their duty fails, needs are pushed without buttons."""
        self._paused_until, self._started = 0.0, home.clock.now()
        self._listens, self._works, self._disk = Executor("notify"), Executor("push"), Executor("notify-disk")
        self._book: Book | None = None
        self._seen: object = None
        self._release_at = 0.0
        self._refused = 0
        self._over = False
        self._standing = ""

    async def close(self, within: float) -> None:
        """Let the threads go; what is under way in them has had its time."""
        await asyncio.gather(*(one.close(within) for one in (self._listens, self._works, self._disk)))

    # -- the hooks' socket -------------------------------------------------------------------------------------------

    async def serve(self, well: Callable[[], None]) -> None:
        """Serve the hooks while no `notifyd` does."""
        listening = await self._listening(well)
        loop = asyncio.get_running_loop()

        def log(line: str) -> None:
            if any(word in line for word in _TOLD):
                with suppress(RuntimeError):  # the loop has ended, and with it whoever would read it
                    loop.call_soon_threadsafe(self._told, line, False)

        def nothing(_line: str) -> None:
            """Say nothing: what a rehearsal prints, and a log that could not be written, is nobody's here."""

        served = delivery.served(self._home, self._environ, self._base, self.host, self._send, say=nothing, warn=log)
        channel = served.channel._replace(has_buttons=self._has_buttons)
        serving = server.Server(channel, log, cancel=served.cancel, drain_secs=DRAIN_SECS)
        work = asyncio.ensure_future(self._listens.run(partial(serving.serve, listening.listener)))
        try:
            self._stand(f"the hooks' pushes are taken at {self._path}")
            fault = await self._until_over(work, listening, well)
        finally:
            serving.stop()
            await asyncio.wait({work}, timeout=DRAIN_SECS + 1)
            await self._disk.run(partial(server.close, self._home, listening))
        raise Unreadable(fault or f"the socket {self._path} was taken away")

    async def _until_over(self, work: asyncio.Future[str], listening: Listening, well: Callable[[], None]) -> str:
        """Wait until it serves no more, or serves where nobody finds it; return why, if it says so."""
        while not work.done():
            if not await self._disk.run(partial(server.stands, self._home, listening)):
                return ""
            well()
            await asyncio.wait({work}, timeout=STANDS_SECS)
        return work.result()

    async def _listening(self, well: Callable[[], None]) -> Listening:
        """Return the socket, once no other daemon has it; who has it is said once."""
        while True:
            # Nothing is inherited: what the service manager passes on is for the control socket.
            bind = partial(server.listen, self._home, {}, self._path, self._what)
            binding = asyncio.ensure_future(self._disk.run(bind))
            try:
                return await asyncio.shield(binding)
            except asyncio.CancelledError:
                with suppress(server.CannotListen):  # the engine ends while it is bound: nobody would close it
                    await self._disk.run(partial(server.close, self._home, await binding))
                raise
            except server.Taken as taken:
                self._stand(f"{taken.sentence}: this engine serves no hooks until it ends ({self._path})")
            well()
            await asyncio.sleep(TAKE_OVER_SECS)

    def _stand(self, words: str) -> None:
        if words != self._standing:
            self._standing = words
            self._stands(words)

    # -- answers from away ---------------------------------------------------------------------------------------------

    @property
    def _with_buttons(self) -> bool:
        return bool(self.switch) and not self.buttons_fail

    def _has_buttons(self, event: events.Event) -> bool:
        return self._with_buttons and event.session_id in unhooked_needs.waiting_sessions(self._fleet())

    def _post(self, notice: Notice) -> decision_log.Sent:
        return self.budget.post(notice) if self._with_buttons else self.sender.send(notice)

    def is_quiet_for_needs(self) -> bool:
        """Tell whether quiet hours hold needs back now; it reads the settings."""
        return self._gate.holds(BLOCKED)

    async def send_now(self, about: str, notice: Notice, actions: str, sequence: str = "") -> bool:
        """Send a push that the budget has allowed. The log gets neither its buttons nor the command in its body."""
        agreed = self.switch

        def send() -> bool:
            is_on = agreed == switch.read(self._home, self._environ, self.sender.target)
            sent = self.sender.send(notice, actions, sequence) if is_on else decision_log.Sent(delivered=False)
            decision_log.append_own(self._home, self._base, about, notice._replace(body=""), sent)
            return sent.delivered

        return await self._works.run(send)

    async def remove(self, sequence: str) -> bool:
        """Take a push off the phone, if the budget has room. Return False if that is to be tried again."""
        return await self._works.run(lambda: self.budget.spend(need=False) and self.sender.remove(sequence))

    # -- our own events, and the end of quiet hours --------------------------------------------------------------------

    async def push(self, changed: asyncio.Event, well: Callable[[], None]) -> None:
        """Push what is new in the fleet, and the digest after quiet hours; `changed` says when to look."""
        while True:
            changed.clear()
            if (found := await self._works.run(self._follow_topic)) != self.switch:
                self.switch = found
                self.switched.set()
            for words in await self._works.run(self._open):
                self._told(words, False)
            await self._works.run(partial(self._take_in, self._fleet()))
            while (said := await self._under_way(self._push_one)) is not None:
                if said:
                    self._told(said, False)
            if self._home.clock.monotonic() >= self._release_at:
                self._release_at = self._home.clock.monotonic() + quiet_queue.RELEASE_SECS
                await self._under_way(self._release)
            pause, now = await self._works.run(self.sender.pause), self._home.clock.now()
            if pause.refusals and pause.until != self._paused_until:
                self._paused_until = pause.until
                self._told(pause.sentence(now), False)
            well()
            await until(changed, self._tick_s)

    def _follow_topic(self) -> switch.Switch | None:
        """Take up an address that was changed at a dashboard; return its switch for answers, if that is on."""
        kept = settings.kept_topic(self._home, self._environ)
        if kept and (found := running_senders.engines_target(self._home, self._environ, self._what)):
            self.sender.turn_to(self._home, self._base, found)
        return switch.read(self._home, self._environ, self.sender.target)

    async def _under_way(self, work: Callable[[], str | None]) -> str | None:
        """Send something; a push that is under way when the engine ends has its first attempt."""
        sending = asyncio.ensure_future(self._works.run(work))
        try:
            return await asyncio.shield(sending)
        except asyncio.CancelledError:
            await asyncio.wait({sending}, timeout=DRAIN_SECS)
            if sending.done():
                sending.exception()  # nobody is left to tell
            self._over = True  # the book is another engine's from now on
            raise

    def _open(self) -> list[str]:
        """Read the book, once; return what is to be said of it."""
        if self._book is not None:
            return []
        said = self._whole().get(self._key())
        try:
            self._book, lost = engine_pushes.cut_short(
                engine_pushes.decode(said) if said is not None else engine_pushes.Book()
            )
        except jsonline.NotStrict as error:
            raise Unreadable(f"{self._book_path()} cannot be used ({error.sentence}); move it aside") from error
        return [f"{lost} of our own pushes were under way when the engine ended; none is sent twice"] if lost else []

    def _take_in(self, fleet: Fleet) -> None:
        """Claim what is new: it is in the book before any of it is sent."""
        book, now = self._opened(), self._home.clock.now()
        handle, mail = fleet.operator, fleet.mail_of(fleet.operator)
        counted = bool(handle) and mail.trust is MailCount.COUNTED
        if counted and (handle, mail) != self._seen:
            new, marks = self._new_lines(book, handle, mail.total)
            new = [one for one in new if not (self._with_buttons and questions.question_in(one.line, handle))]
            book = engine_pushes.with_mail(book, handle, new, marks, self.host, now)
        book = engine_pushes.with_lock(book, fleet.lock, self.host, now, self._wedged_s)
        read_marks = cache(MarksFile(self._home, self._environ).read)
        needs = unhooked_needs.pushes(
            fleet,
            self.host,
            now,
            cache(self._hooks_push),
            dialogs=not self._with_buttons,
            read_marks=read_marks,
            started=self._started,
        )
        dialogs = list(unhooked_needs.server_dialogs(fleet, now))
        book = engine_pushes.with_dialogs(book, dialogs, has_buttons=self._with_buttons)
        book = engine_pushes.with_needs(book, needs, unhooked_needs.over(fleet))
        book = engine_pushes.with_dialogs(book, dialogs, has_buttons=self._with_buttons)  # those just claimed
        for key, _, title, words in untold_changes.limits(fleet, now, book.needs):
            push = engine_pushes.Push(key, engine_pushes.NEED, f"{title} · {self.host}", words, now)
            book = engine_pushes.with_needs(book, [push], set())
        if book != self._book:
            self._keep(book)
        if counted:
            self._seen = (handle, mail)

    def _hooks_push(self, event: str) -> bool:
        """Tell whether Claude Code's hooks push at an event, in any of its logins."""
        for _, folder in launch.accounts(self._environ):
            with suppress(Refused, Unreadable):  # the agent cannot use such a file either
                read = hook_settings.read(self._home, f"{folder}/{catalog.DEFAULT.hooks_file}")
                if hook_entries.pushes_at(read.settings, event):
                    return True
        return False

    def _new_lines(self, book: Book, handle: str, total: int) -> tuple[list[Found], list[engine_pushes.Mark]]:
        """Return the lines that no look has seen, and the marks to remember; `total` are whole and counted."""
        seen = book.mail.get(handle, ())
        first = seen[0].line if seen else 0
        back = total - first + 1 if first <= total else total
        found = self._lines(handle, total, back if handle in book.mail else engine_pushes.MARKS)
        new = engine_pushes.unseen(seen, found)
        if new is None:  # it was cut back, or is another one
            found = new = self._lines(handle, total, total)
        return new, [one.at for one in found]

    def _lines(self, handle: str, total: int, newest: int) -> list[Found]:
        newest = min(newest, MOST_LINES)
        if not total or newest <= 0:
            return []
        peeked = inbox_pages.peek(self._home, handle, newest, total + 1)
        if isinstance(peeked, inbox.Failed):
            raise Unreadable(f"the inbox of @{handle} could not be read: {peeked.why}")
        return [
            engine_pushes.Found(engine_pushes.Mark(one.number, cursor.line_hash(one.line)), one.line, one.read)
            for one in peeked.lines
        ]

    def _push_one(self) -> str | None:
        """Send the next push of our own, and return what is to be said of its record; None when none is due."""
        book = self._opened()
        push = engine_pushes.due(book, self._home.clock.now())
        if push is None or self._over:
            return None
        self._keep(engine_pushes.begun(book, push))
        if (sent := self._send(push.notice)).delivered or sent.postponed:
            after = engine_pushes.settled(self._opened(), push)
        else:
            after = engine_pushes.failed(self._opened(), push, self._home.clock.now())
        logged = decision_log.append_own(self._home, self._base, push.about, push.notice, sent, push.key)
        self._book = after  # in any case: what was sent is not sent again while the disk fails
        if not self._over:
            self._keep(after)
        reason = engine_pushes.REASONS[push.about] + sent.log_suffix
        return "" if logged else f"{reason}: the decision log could not be written"

    def _release(self) -> None:
        try:
            released = self._gate.release(self.host, self.sender.send)
            if self.switch and not self._gate.is_quiet():
                self.budget.release(self.host)
        except OSError as error:
            raise Unreadable(f"{self._gate.path} could not be read: {error.strerror}") from error
        if released is not None and not released.delivered:
            self._release_at = self._home.clock.monotonic() + engine_pushes.pause(self._refused)
        self._refused = self._refused + 1 if released is not None and not released.delivered else 0

    # -- the book ----------------------------------------------------------------------------------------------------

    def _opened(self) -> Book:
        if self._book is None:
            raise Unreadable("the book of pushes is not read yet")
        return self._book

    def _book_path(self) -> str:
        return f"{paths.own_state(self._environ)}/{BOOK}"

    def _key(self) -> str:
        return self._home.disk.real_path(self._home.path)

    def _whole(self) -> dict[str, object]:
        path = self._book_path()
        try:
            return JsonFile(self._home.disk, path, BOOK_BYTES).load(dict, {})
        except Unreadable as error:
            if isinstance(error.__cause__, Damaged):
                raise Unreadable(f"{path} cannot be used (it is damaged); move it aside") from error
            raise

    def _keep(self, book: Book) -> None:
        """Write the book, and go by it once it is written; a home's own part is all that changes."""
        path, whole = self._book_path(), self._whole()
        whole[self._key()] = engine_pushes.encode(book)
        JsonFile(self._home.disk, path).save(whole)
        self._book = book
