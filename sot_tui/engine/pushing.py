"""Push notifications inside the engine: serves the hooks' socket, pushes engine events, and ends quiet hours.

A hook whose event is accepted relies on the daemon to deliver it (docs/reference/notifier.md), so the socket is opened
only if a sender is configured, and never beside a `notifyd`. `notify.engine_pushes` decides which engine events to
push. They are sent as finished notifications, never as frames, and each is recorded on disk before it is sent. All
pushes share one sender, so a topic's rate limit applies to all of them. Blocking work runs in threads.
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
"""How long shutdown waits for accepted pushes.

One attempt takes up to 5 s, and the next engine waits 10 s for the whole shutdown.
"""
TAKE_OVER_SECS = 1.0
"""How often to retry binding the hooks' socket while a `notifyd` has it."""
STANDS_SECS = 5.0
"""How often to check that the socket file has not been replaced."""
TICK_SECS = 5.0
"""The interval between rounds when nothing changes, needed because a held lock ages without any event."""
MOST_LINES = 2000
"""The most lines of the user's inbox that one scan reads."""
BOOK = "pushes.json"
"""The file in `tui/` that records which pushes were sent, keyed by the real path of the comm home."""
BOOK_BYTES = 1 << 22

_TOLD = ("notify handler failed", "notify frame rejected", "notify ack failed", "decision log append failed")
"""The hook server's messages that go to the engine's event log; the others belong to the decision log."""


class Pusher:
    """Sends the hosting engine's push notifications. It exists only if a sender is configured.

    Its services are `serve_hooks` and `push_engine_events`. The result of each push goes to the decision log, which
    every engine follows, or to the event log if the decision log cannot be written.
    """

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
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
        """`what` is `dashboard` or `daemon`. `log_push` logs a line about a push, and `log_status` about the engine."""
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
        """Set when answering from the phone was switched on or off."""
        self.buttons_fail = False
        """While the service that receives answers is failing, needs are pushed without buttons."""
        self._paused_until, self._started = 0.0, home.clock.now()
        self._listens, self._works, self._disk = Executor("notify"), Executor("push"), Executor("notify-disk")
        self._book: Book | None = None
        self._seen: object = None
        self._release_at = 0.0
        self._refused = 0
        self._over = False
        self._standing = ""

    async def close(self, within: float) -> None:
        """Stop the worker threads, waiting up to `within` seconds for their work."""
        await asyncio.gather(*(executor.close(within) for executor in (self._listens, self._works, self._disk)))

    # -- the hooks' socket -------------------------------------------------------------------------------------------

    async def serve(self, mark_healthy: Callable[[], None]) -> None:
        """Accept push requests from hooks, unless a `notifyd` already does."""
        listening = await self._listening(mark_healthy)
        loop = asyncio.get_running_loop()

        def log(line: str) -> None:
            if any(word in line for word in _TOLD):
                with suppress(RuntimeError):  # the loop is closed, so nobody would read the line
                    loop.call_soon_threadsafe(self._told, line, False)

        def discard(_line: str) -> None:
            """Discard a line that only a dry run would print."""

        served = delivery.served(self._home, self._environ, self._base, self.host, self._send, say=discard, warn=log)
        channel = served.channel._replace(has_buttons=self._has_buttons)
        serving = server.Server(channel, log, cancel=served.cancel, drain_secs=DRAIN_SECS)
        work = asyncio.ensure_future(self._listens.run(partial(serving.serve, listening.listener)))
        try:
            self._stand(f"the hooks' pushes are taken at {self._path}")
            error = await self._until_over(work, listening, mark_healthy)
        finally:
            serving.stop()
            await asyncio.wait({work}, timeout=DRAIN_SECS + 1)
            await self._disk.run(partial(server.close, self._home, listening))
        raise Unreadable(error or f"the socket {self._path} was taken away")

    async def _until_over(
        self, work: asyncio.Future[str], listening: Listening, mark_healthy: Callable[[], None]
    ) -> str:
        """Wait until the hook server stops or its socket file is gone. Return the server's error, if any."""
        while not work.done():
            if not await self._disk.run(partial(server.stands, self._home, listening)):
                return ""
            mark_healthy()
            await asyncio.wait({work}, timeout=STANDS_SECS)
        return work.result()

    async def _listening(self, mark_healthy: Callable[[], None]) -> Listening:
        """Bind the hooks' socket, waiting while another daemon has it. That daemon is logged once."""
        while True:
            # Pass no environment: a socket inherited from the service manager is for the control socket.
            bind = partial(server.listen, self._home, {}, self._path, self._what)
            binding = asyncio.ensure_future(self._disk.run(bind))
            try:
                return await asyncio.shield(binding)
            except asyncio.CancelledError:
                with suppress(server.CannotListen):  # the engine stopped during the bind, so close the socket here
                    await self._disk.run(partial(server.close, self._home, await binding))
                raise
            except server.Taken as taken:
                self._stand(f"{taken.sentence}: this engine serves no hooks until it ends ({self._path})")
            mark_healthy()
            await asyncio.sleep(TAKE_OVER_SECS)

    def _stand(self, message: str) -> None:
        if message != self._standing:
            self._standing = message
            self._stands(message)

    # -- answers from the phone ----------------------------------------------------------------------------------------

    @property
    def _with_buttons(self) -> bool:
        return bool(self.switch) and not self.buttons_fail

    def _has_buttons(self, event: events.Event) -> bool:
        return self._with_buttons and event.session_id in unhooked_needs.waiting_sessions(self._fleet())

    def _post(self, notice: Notice) -> decision_log.Sent:
        return self.budget.post(notice) if self._with_buttons else self.sender.send(notice)

    def is_quiet_for_needs(self) -> bool:
        """Return whether quiet hours currently delay pushes about needs. Reads the settings."""
        return self._gate.holds(BLOCKED)

    async def send_now(self, about: str, notice: Notice, actions: str, sequence: str = "") -> bool:
        """Send a push that the budget has already allowed.

        Its buttons and body, which may hold a command, are not logged.
        """
        expected_switch = self.switch

        def send() -> bool:
            is_on = expected_switch == switch.read(self._home, self._environ, self.sender.target)
            sent = self.sender.send(notice, actions, sequence) if is_on else decision_log.Sent(delivered=False)
            decision_log.append_own(self._home, self._base, about, notice._replace(body=""), sent)
            return sent.delivered

        return await self._works.run(send)

    async def remove(self, sequence: str) -> bool:
        """Remove a notification from the phone, if the budget allows. Return False if this should be retried."""
        return await self._works.run(lambda: self.budget.spend(need=False) and self.sender.remove(sequence))

    # -- engine events, and the end of quiet hours ---------------------------------------------------------------------

    async def push(self, changed: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
        """Push new fleet events, and the digest after quiet hours. Runs when `changed` is set, and on every tick."""
        while True:
            changed.clear()
            if (current_switch := await self._works.run(self._follow_topic)) != self.switch:
                self.switch = current_switch
                self.switched.set()
            for message in await self._works.run(self._open):
                self._told(message, False)
            await self._works.run(partial(self._take_in, self._fleet()))
            while (warning := await self._under_way(self._push_one)) is not None:
                if warning:
                    self._told(warning, False)
            if self._home.clock.monotonic() >= self._release_at:
                self._release_at = self._home.clock.monotonic() + quiet_queue.RELEASE_SECS
                await self._under_way(self._release)
            pause, now = await self._works.run(self.sender.pause), self._home.clock.now()
            if pause.refusals and pause.until != self._paused_until:
                self._paused_until = pause.until
                self._told(pause.sentence(now), False)
            mark_healthy()
            await until(changed, self._tick_s)

    def _follow_topic(self) -> switch.Switch | None:
        """Switch to a topic that was changed in a dashboard. Return its settings for phone answers, if they are on."""
        saved_topic = settings.kept_topic(self._home, self._environ)
        if saved_topic and (target := running_senders.engines_target(self._home, self._environ, self._what)):
            self.sender.turn_to(self._home, self._base, target)
        return switch.read(self._home, self._environ, self.sender.target)

    async def _under_way(self, work: Callable[[], str | None]) -> str | None:
        """Run a send in the worker thread. At shutdown, a push in progress still gets its first attempt."""
        sending = asyncio.ensure_future(self._works.run(work))
        try:
            return await asyncio.shield(sending)
        except asyncio.CancelledError:
            await asyncio.wait({sending}, timeout=DRAIN_SECS)
            if sending.done():
                sending.exception()  # retrieve it, so that asyncio does not warn
            self._over = True  # the push record now belongs to the next engine
            raise

    def _open(self) -> list[str]:
        """Load the push record on the first call. Return warnings to log about interrupted pushes."""
        if self._book is not None:
            return []
        stored = self._whole().get(self._key())
        try:
            self._book, lost = engine_pushes.cut_short(
                engine_pushes.decode(stored) if stored is not None else engine_pushes.Book()
            )
        except jsonline.NotStrict as error:
            raise Unreadable(f"{self._book_path()} cannot be used ({error.sentence}); move it aside") from error
        return [f"{lost} of our own pushes were under way when the engine ended; none is sent twice"] if lost else []

    def _take_in(self, fleet: Fleet) -> None:
        """Add pushes for new fleet events to the push record, which is saved before any of them is sent."""
        record, now = self._opened(), self._home.clock.now()
        handle, mail = fleet.operator, fleet.mail_of(fleet.operator)
        counted = bool(handle) and mail.trust is MailCount.COUNTED
        if counted and (handle, mail) != self._seen:
            new, marks = self._new_lines(record, handle, mail.total)
            new = [line for line in new if not (self._with_buttons and questions.question_in(line.line, handle))]
            record = engine_pushes.with_mail(record, handle, new, marks, self.host, now)
        record = engine_pushes.with_lock(record, fleet.lock, self.host, now, self._wedged_s)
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
        record = engine_pushes.with_dialogs(record, dialogs, has_buttons=self._with_buttons)
        record = engine_pushes.with_needs(record, needs, unhooked_needs.over(fleet))
        record = engine_pushes.with_dialogs(
            record, dialogs, has_buttons=self._with_buttons
        )  # again, for the needs just added
        for key, _, title, body in untold_changes.limits(fleet, now, record.needs):
            push = engine_pushes.Push(key, engine_pushes.NEED, f"{title} · {self.host}", body, now)
            record = engine_pushes.with_needs(record, [push], set())
        if record != self._book:
            self._keep(record)
        if counted:
            self._seen = (handle, mail)

    def _hooks_push(self, event: str) -> bool:
        """Return whether Claude Code's hooks send a push for this event, in any account."""
        for _, folder in launch.accounts(self._environ):
            with suppress(Refused, Unreadable):  # the agent cannot use such a file either
                read = hook_settings.read(self._home, f"{folder}/{catalog.DEFAULT.hooks_file}")
                if hook_entries.pushes_at(read.settings, event):
                    return True
        return False

    def _new_lines(self, record: Book, handle: str, total: int) -> tuple[list[Found], list[engine_pushes.Mark]]:
        """Return the inbox lines that no scan has seen, and the marks to remember. `total` counts complete lines."""
        seen = record.mail.get(handle, ())
        first = seen[0].line if seen else 0
        back = total - first + 1 if first <= total else total
        lines = self._lines(handle, total, back if handle in record.mail else engine_pushes.MARKS)
        new = engine_pushes.unseen(seen, lines)
        if new is None:  # the inbox was truncated or replaced
            lines = new = self._lines(handle, total, total)
        return new, [line.at for line in lines]

    def _lines(self, handle: str, total: int, newest: int) -> list[Found]:
        newest = min(newest, MOST_LINES)
        if not total or newest <= 0:
            return []
        peeked = inbox_pages.peek(self._home, handle, newest, total + 1)
        if isinstance(peeked, inbox.Failed):
            raise Unreadable(f"the inbox of @{handle} could not be read: {peeked.why}")
        return [
            engine_pushes.Found(engine_pushes.Mark(line.number, cursor.line_hash(line.line)), line.line, line.read)
            for line in peeked.lines
        ]

    def _push_one(self) -> str | None:
        """Send the next due push. Return None if none is due, else a warning to log, which is "" if all went well."""
        record = self._opened()
        push = engine_pushes.due(record, self._home.clock.now())
        if push is None or self._over:
            return None
        self._keep(engine_pushes.begun(record, push))
        if (sent := self._send(push.notice)).delivered or sent.postponed:
            after = engine_pushes.settled(self._opened(), push)
        else:
            after = engine_pushes.failed(self._opened(), push, self._home.clock.now())
        logged = decision_log.append_own(self._home, self._base, push.about, push.notice, sent, push.key)
        self._book = after  # even if saving fails, so that a sent push is not sent again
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

    # -- the push record -----------------------------------------------------------------------------------------------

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

    def _keep(self, record: Book) -> None:
        """Save this comm home's part of the push record, and use the new record once it is written."""
        path, by_home = self._book_path(), self._whole()
        by_home[self._key()] = engine_pushes.encode(record)
        JsonFile(self._home.disk, path).save(by_home)
        self._book = record
