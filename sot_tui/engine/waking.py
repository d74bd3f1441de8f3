"""Wakes rows that have unread mail, by typing a fixed line and Enter into their terminals.

Rows are checked every two seconds, and at once when mail arrives. The pure `wake.policy` and `wake.typist` decide what
may be typed, and when (WAK-01 to WAK-11). This module feeds them snapshots and carries out each step on the same screen
that it was decided on. Mail is counted under the shared inbox lock, and again just before typing; a busy inbox waits
for the next tick. Wake state is kept only in memory: after a restart, each row is checked once and gets at most an
Enter. This is the only code that types on its own initiative, and it never types any other key.
"""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import catalog, conversations, terminal_signs
from sot_tui.base import paths
from sot_tui.base.clock import seconds_of
from sot_tui.base.errors import Unreadable
from sot_tui.comm import inbox, registry
from sot_tui.comm.registry_text import Registry
from sot_tui.engine.client import Kind, Known
from sot_tui.engine.duties import give_up, until
from sot_tui.engine.rows import launch
from sot_tui.engine.rows.row import LATCHED, Phase, Refused
from sot_tui.fleet import wake_reasons
from sot_tui.fleet.values import Unwoken
from sot_tui.session import announced_mail as marks
from sot_tui.wake import policy, prompt
from sot_tui.wake.policy import UNSEEN, Due, RowFacts, Rung, Sight
from sot_tui.wake.prompt import WAKE_LINE
from sot_tui.wake.typist import Enter, Goal, Stop, Type, Typist, Wait

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.comm.home import Home
    from sot_tui.comm.inbox import Count
    from sot_tui.engine.client import Letter
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.rows.row import Row
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.rows.terminal_values import Snapshot
    from sot_tui.wake.policy import Stretch

TICK_SECS = 2.0
"""How often every row is checked (WAK-01)."""
LOOK_SECS = 0.1
"""The interval between screen reads during one wake attempt."""
AT_ONCE = 16
"""The most rows that are woken concurrently."""
FIRST_SECS = 10.0
"""How long the daemon's first check of a row may take, since output or a dialog can delay it."""
TOLD_SECS = 60.0
"""A reason for not waking a row is logged once it has lasted this long."""
_SETS_VIM = re.compile(rb'"editorMode"\s*:\s*"vim"|"vimMode"\s*:\s*true')
SETTINGS_LIMIT = 1 << 24
"""The most bytes read from an agent's settings file."""

BUSY = "its inbox is being written"
SEVERAL = "two agents claim this address"
NO_ENTRY = "its address is not in the registry"
NOT_READY = "its terminal is not ready"
READ_MEANWHILE = "its mail was read meanwhile"
OWED = "the line is typed, Enter is owed"
SPANS_KEPT = 200
"""How many wakes are remembered for each handle."""


class Span(NamedTuple):
    """The range of inbox lines that one wake was typed for."""

    first: int
    last: int


class Wakes:
    """The service that wakes this daemon's rows when they have unread mail."""

    def __init__(
        self,
        home: Home,
        environ: Mapping[str, str],
        rows: Rows,
        *,
        blocking: InThread,
        told: Callable[[str, bool], None],
        seen: Callable[[Mapping[str, Unwoken]], None],
        with_door: Callable[[], Mapping[str, Session]] = dict,
    ) -> None:
        """Set up the service without starting it.

        `blocking` runs disk work in threads, `log` logs a line, and `on_reasons` receives the reasons why rows are not
        woken. `get_notifiable` returns the sessions that can also be notified another way, for which a batch of mail
        must be claimed first.
        """
        self._with_door = with_door
        self._home, self._environ, self._rows = home, environ, rows
        self._blocking, self._told, self._seen = blocking, told, seen
        self._rung: dict[str, Rung] = {}
        self._spans: dict[str, list[Span]] = {}
        self._rest: dict[str, Stretch] = {}
        self._first: dict[str, float] = {}
        """For each run, the deadline until which this daemon's first check is still pending."""
        self._vim: set[str] = set()
        """The runs whose screen has shown a vim mode."""
        self._why: dict[str, Unwoken] = {}
        self._empty: dict[str, tuple[object, ...]] = {}
        """File signatures of the mailboxes that had no unread mail. They are counted again only after they change."""
        self._logged: set[str] = set()
        self._kept: tuple[dict[str, Unwoken], float] = ({}, float("-inf"))
        self._settings: dict[str, tuple[object, bool]] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._gate = asyncio.Semaphore(AT_ONCE)

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def run(self, hint: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
        """Check the rows until cancelled. `hint` is set when mail may have arrived."""
        try:
            while True:
                self.tick(await self._blocking(partial(self._stamps, tuple(self._empty))) if self._empty else {})
                await self._keep()
                mark_healthy()
                await until(hint, TICK_SECS)
                hint.clear()
        finally:
            await self.close()

    async def close(self) -> None:
        """Cancel the wake attempts in progress."""
        await give_up(*self._tasks.values())

    def _stamps(self, handles: tuple[str, ...]) -> dict[str, object]:
        return {handle: inbox.mailbox_stamp(self._home, handle) for handle in handles}

    def tick(self, signatures: Mapping[str, object]) -> None:
        """Start a check of each row that has none running, unless `signatures` show its mailbox is still empty."""
        claimed: dict[str, list[Row]] = {}
        for row in self._rows.listed():
            handle = self._rows.handle_of(row)
            if handle and row.phase not in LATCHED:
                claimed.setdefault(handle, []).append(row)
        for stale_handle in self._why.keys() - claimed.keys():
            self._say(stale_handle, "")
        for handle, claimants in claimed.items():
            task = self._tasks.get(handle)
            if task is not None and not task.done():
                continue
            still_empty = handle in self._empty and signatures.get(handle) == self._empty[handle]
            if still_empty and handle not in self._rung and not self._is_first(claimants[0]):
                self._say(handle, "")
            else:
                self._tasks[handle] = asyncio.create_task(self._guarded(handle, claimants), name=f"sot-wake-{handle}")
        for stale_handle in self._tasks.keys() - claimed.keys():
            if self._tasks[stale_handle].done():
                del self._tasks[stale_handle]
                self._empty.pop(stale_handle, None)

    def rung(self, message: Letter) -> Known:
        """Return whether a wake was typed for a message. Wakes by an earlier daemon are unknown."""
        spans = self._spans.get(message.inbox, [])
        if any(span.first <= message.line <= span.last for span in spans):
            return Known.YES
        if len(spans) == SPANS_KEPT and message.line < spans[0].first:
            return Known.UNKNOWN
        is_waiting = message.kind is Kind.DIRECTED and not message.read and message.inbox in self._why
        return Known.NO if is_waiting else Known.UNKNOWN

    # -- one row -----------------------------------------------------------------------------------------------------

    async def _guarded(self, handle: str, claimants: list[Row]) -> None:
        try:
            await self._row(handle, claimants)
        except Exception as error:  # noqa: BLE001  (any error is reported, and costs this row only one tick)
            message = error.strerror if isinstance(error, OSError) else f"{type(error).__name__}: {error}"
            self._say(handle, f"its wake failed: {message}")

    def _is_first(self, row: Row) -> bool:
        return self._mono() < self._first.setdefault(row.run, self._mono() + FIRST_SECS)

    async def _row(self, handle: str, claimants: list[Row]) -> None:
        row = claimants[0]
        is_first = self._is_first(row)
        # Read the signature first, so that a line that arrives in between is counted at the next tick.
        signature = await self._blocking(partial(inbox.mailbox_stamp, self._home, handle))
        counted = await self._blocking(partial(inbox.unread, self._home, handle))
        if not isinstance(counted, inbox.Count):
            self._say(handle, BUSY if isinstance(counted, inbox.Busy) else f"its mail is not counted: {counted.why}")
            return
        self._empty.pop(handle, None)
        if not counted.unread:
            self._empty[handle] = signature
        blocker = self._refused(claimants) if counted.unread else ""
        if blocker or row.phase is not Phase.READY or len(claimants) > 1 or not catalog.table_of(row.agent).woken:
            self._say(handle, blocker)
            return
        session = self._rivalled(handle, counted)
        if session and not await self._blocking(partial(marks.is_news, self._home, session, counted)):
            self._rung[handle] = Rung(counted.newest, self._mono())  # already notified: only the reminder is left
        due = policy.due(counted.unread, counted.newest, self._rung.get(handle), self._mono())
        if due is Due.FORGET:
            self._rung.pop(handle, None)
        if due in {Due.NOTHING, Due.FORGET} and not is_first:
            last_wake = self._rung.get(handle)
            self._say(handle, OWED if counted.unread and last_wake is not None and last_wake.owed else "")
            return
        goal = Goal.WAKE if due is Due.WAKE else Goal.COMPLETE
        async with self._gate:
            reason = await self._attempt(row, handle, counted, goal)
        if not reason:
            self._first[row.run] = self._mono()
        self._say(handle, reason if counted.unread else "")

    def _rivalled(self, handle: str, counted: Count) -> str:
        """Return the handle's session id if it has new mail that another channel could also announce; otherwise ""."""
        last_wake = self._rung.get(handle)
        is_new = counted.unread and (last_wake is None or (counted.newest > last_wake.newest and not last_wake.owed))
        session = self._with_door().get(handle) if is_new else None
        return session.id if session else ""

    def _refused(self, claimants: list[Row]) -> str:
        """Return why a handle with unread mail cannot be woken at all; empty if it can."""
        if len(claimants) > 1:
            return SEVERAL
        row = claimants[0]
        if not catalog.table_of(row.agent).woken:
            return policy.row_refused(RowFacts("shell" if row.agent == "none" else row.agent))
        return "" if row.phase is Phase.READY else f"{NOT_READY} ({row.phase.value})"

    async def _attempt(self, row: Row, handle: str, counted: Count, goal: Goal) -> str:
        """Run one wake attempt: watch the screen, type the line, check it, and press Enter.

        Return why the attempt stopped early, or "" if everything was sent.
        """
        facts = await self._blocking(partial(self._facts, row, handle))
        if isinstance(facts, str):
            return facts
        typist = Typist(goal, facts, self._mono(), self._rest.get(handle, UNSEEN))
        while True:
            snapshot = await self._rows.screen(row.id)
            if isinstance(snapshot, Refused):
                return self._after(handle, typist, snapshot.sentence)
            if prompt.read(snapshot.screen).vim:
                self._vim.add(row.run)
            match typist.step(_sight(snapshot), self._mono()):
                case Wait():
                    await asyncio.sleep(LOOK_SECS)
                case Type():
                    if await self._typed(row, handle, typist, snapshot, counted) is None:
                        return READ_MEANWHILE
                case Enter():
                    await self._entered(row, handle, typist, snapshot, counted)
                case Stop(reason):
                    return self._after(handle, typist, reason)

    async def _typed(self, row: Row, handle: str, typist: Typist, snapshot: Snapshot, counted: Count) -> Span | None:
        """Type the wake line if the mail is still unread. Return the inbox lines that it covers, or None if skipped."""
        recounted = await self._blocking(partial(inbox.unread, self._home, handle))
        facts = await self._blocking(partial(self._facts, row, handle))
        if not isinstance(recounted, inbox.Count) or not recounted.unread or isinstance(facts, str):
            return None
        if policy.row_refused(facts):
            return None
        session = self._rivalled(handle, recounted)
        if session and not await self._blocking(partial(marks.claim, self._home, session, recounted)):
            return None
        span = Span(recounted.newest - recounted.unread + 1, max(recounted.newest, counted.newest))
        # Record the wake before typing, so that the line is never typed twice, whatever happens meanwhile.
        previous = self._rung.get(handle)
        self._rung[handle] = Rung(span.last, self._mono(), owed=True)
        error = await self._rows.type_on(row.id, WAKE_LINE.encode(), snapshot)
        if error:
            typist.missed()
            if session:
                await self._blocking(partial(marks.take_back, self._home, session))
            if previous is None:
                del self._rung[handle]
            else:
                self._rung[handle] = previous
        else:
            self._spans[handle] = [*self._spans.get(handle, ()), span][-SPANS_KEPT:]
        return span

    async def _entered(self, row: Row, handle: str, typist: Typist, snapshot: Snapshot, counted: Count) -> None:
        error = await self._rows.type_on(row.id, b"\r", snapshot)
        if error:
            typist.missed()
            return
        now = self._mono()
        previous = self._rung.get(handle)
        if previous is not None:
            self._rung[handle] = previous._replace(owed=False, not_before=now + policy.ENTER_AGAIN_SECS)
        elif counted.unread:
            self._rung[handle] = Rung(counted.newest, now, not_before=now + policy.ENTER_AGAIN_SECS)
        self._told(f"agent '{row.slug}': woke @{handle}, {counted.unread} unread", True)

    def _after(self, handle: str, typist: Typist, reason: str) -> str:
        """Save the state that an attempt ended in, and return `reason` unchanged."""
        self._rest[handle] = typist.rest
        last_wake = self._rung.get(handle)
        if last_wake is not None and typist.owes_enter and not last_wake.owed:
            self._rung[handle] = last_wake._replace(owed=True)
        elif last_wake is not None and typist.found_free:
            # The line has left the input box, so no Enter is pending. The same mail is announced again only after ten
            # minutes.
            self._rung[handle] = last_wake._replace(owed=False)
        return reason

    # -- facts about a row ---------------------------------------------------------------------------------------------

    def _facts(self, row: Row, handle: str) -> RowFacts | str:
        """Return the row's facts from the registry and the agent's settings, or an error message."""
        contents = registry.read(self._home)
        if not isinstance(contents, Registry):
            return "the registry could not be read"
        entry = contents.entry(handle)
        if entry is None:
            return NO_ENTRY
        now = self._home.clock.now()
        stop_at, status_at = seconds_of(entry.get("stop_at")), seconds_of(entry.get("status_at"))
        floor = entry.get("floor") and status_at is not None
        return RowFacts(
            agent=row.agent,
            vim=row.run in self._vim or self._is_set_to_vim(row),
            stop_age=None if stop_at is None else now - stop_at,
            floor_age=now - status_at if floor and status_at is not None else None,
            dialog=bool(entry.get("dialog") or entry.get("question")),
        )

    def _is_set_to_vim(self, row: Row) -> bool:
        """Return whether any settings file that the row's agent reads enables vim mode."""
        home = self._environ.get("HOME", "")
        config_dir = launch.account_folder(self._environ, row.account) if row.account else ""
        config_dir = config_dir or self._environ.get("CLAUDE_CONFIG_DIR", "")
        settings_dir = config_dir or f"{home}/.claude"
        global_file = f"{config_dir or home}/.claude.json"
        project = f"{row.cwd}/.claude"
        files = (
            global_file,
            f"{settings_dir}/settings.json",
            f"{project}/settings.json",
            f"{project}/settings.local.json",
        )
        row_dir = ""  # the row's environment may name a different folder from the engine's
        with suppress(OSError):
            row_dir = conversations.folder_of_row(self._home, paths.row_folder(self._environ, row.id), row.agent)
        row_files = (f"{row_dir}/.claude.json", f"{row_dir}/settings.json", f"{row_dir}.json") if row_dir else ()
        return any(self._names_vim(name) for name in (*files, *row_files))

    def _names_vim(self, path: str) -> bool:
        disk = self._home.disk
        try:
            file_stat = disk.target_stat(path)
        except OSError:
            return False
        signature = (file_stat.st_mtime_ns, file_stat.st_size, file_stat.st_ino)
        cached = self._settings.get(path)
        if cached is None or cached[0] != signature:
            cached = self._settings[path] = (signature, self._says_vim(path))
        return cached[1]

    def _says_vim(self, path: str) -> bool:
        """Return whether a settings file enables vim mode.

        An unreadable file counts as no. The screen check between the line and Enter is then the safeguard.
        """
        try:
            return _SETS_VIM.search(self._home.disk.read_up_to(path, SETTINGS_LIMIT)) is not None
        except OSError:
            return False

    # -- reporting -----------------------------------------------------------------------------------------------------

    def _say(self, handle: str, reason: str) -> None:
        """Record why a handle is not woken; "" clears it. A reason that lasts a minute is logged once."""
        previous = self._why.get(handle)
        now = self._home.clock.now()
        if not reason:
            self._logged.discard(handle)
            if previous is not None:
                del self._why[handle]
                self._seen(dict(self._why))
            return
        if previous is None or previous.reason != reason:
            self._why[handle] = Unwoken(reason, now)
            self._logged.discard(handle)
            self._seen(dict(self._why))
        elif now - previous.since >= TOLD_SECS and handle not in self._logged:
            self._logged.add(handle)
            self._told(f"@{handle} has unread mail and was not woken for {TOLD_SECS:g} s: {reason}", False)

    async def _keep(self) -> None:
        """Save the reasons for not waking rows to disk, for commands that run without this daemon."""
        now = self._mono()
        if self._why == self._kept[0] and now - self._kept[1] < wake_reasons.KEEP_SECS:
            return
        self._kept = (dict(self._why), now)
        try:
            await self._blocking(partial(wake_reasons.write, self._home, self._environ, self._kept[0]))
        except Unreadable as error:
            self._told(error.sentence, False)

    def _mono(self) -> float:
        return self._home.clock.monotonic()


def _sight(snapshot: Snapshot) -> Sight:
    return Sight(
        snapshot.screen,
        snapshot.lag,
        snapshot.synchronizing,
        snapshot.queued,
        snapshot.person_s,
        terminal_signs.meaning(snapshot.signs),
    )
