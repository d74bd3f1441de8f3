"""Wakes agents that have unread mail, by typing a fixed line and Enter into their terminals (rows).

Terminals are checked every two seconds, and at once when mail arrives. `wake.policy` and `wake.attempt` decide from a
screen snapshot what may be typed, and when (WAK-01 to WAK-11). This module types it only if the screen has not changed
since. Unread mail is counted under the shared inbox lock, and again just before typing; a locked inbox is retried at
the next check. Earlier wake-ups are remembered only in memory, so after a restart each terminal is checked once and
gets at most an Enter. No other code types without a request from the user, and this code types no other keys.
"""

from __future__ import annotations

import asyncio
import re
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import catalog, conversations, terminal_status
from sot_tui.base import paths
from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.comm import inbox, registry
from sot_tui.comm.registry_json import Registry
from sot_tui.engine.client import InboxMessage, MessageKind, YesNoUnknown
from sot_tui.engine.rows import launch
from sot_tui.engine.rows.row import FINAL_PHASES, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_next_poll
from sot_tui.fleet import wake_reasons
from sot_tui.fleet.values import MailNoticeFailure
from sot_tui.session import announced_mail as marks
from sot_tui.wake import policy, prompt
from sot_tui.wake.attempt import (
    EndWakeAttemptStep,
    PressEnterStep,
    TypeNewMailNoticeStep,
    WaitAndRecheckStep,
    WakeAttempt,
    WakeAttemptMode,
)
from sot_tui.wake.policy import (
    UNSEEN,
    AgentStateForWakeDecision,
    LastWakeRecord,
    ScheduledWakeAction,
    TerminalObservation,
)

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.agents.sessions.session import Session
    from sot_tui.comm.home import CommHome
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.engine.rows.terminal_values import TerminalSnapshot

TICK_SECS = 2.0
"""How often every row is checked (WAK-01)."""
SCREEN_POLL_SECS = 0.1
"""The interval between screen reads during one wake attempt."""
MAX_CONCURRENT = 16
"""The most rows that are woken concurrently."""
FIRST_CHECK_SECS = 10.0
"""How long the daemon's first check of a row may take, since output or a dialog can delay it."""
LOG_AFTER_SECS = 60.0
"""A reason for not waking a row is logged once it has lasted this long."""
_SETS_VIM = re.compile(rb'"editorMode"\s*:\s*"vim"|"vimMode"\s*:\s*true')
SETTINGS_LIMIT = 1 << 24
"""The most bytes read from an agent's settings file."""

BUSY = "its inbox is being written"
HANDLE_CONFLICT = "two agents claim this address"
NO_ENTRY = "its address is not in the registry"
NOT_READY = "its terminal is not ready"
READ_MEANWHILE = "its mail was read meanwhile"
ENTER_PENDING = "the line is typed, Enter is owed"
SPANS_KEPT = 200
"""How many wakes are remembered for each handle."""


class AnnouncedInboxRange(NamedTuple):
    """The first and last inbox line of the messages that an agent was woken up to read."""

    first: int
    last: int


class WakeService:
    """The service that wakes this daemon's agents when they have unread mail."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        rows: RowManager,
        *,
        blocking: ThreadRunner,
        log: Callable[[str, bool], None],
        on_reasons: Callable[[Mapping[str, MailNoticeFailure]], None],
        get_notifiable: Callable[[], Mapping[str, Session]] = dict,
    ) -> None:
        """Set up the service without starting it.

        `blocking` runs disk work in threads, and `log` logs a line. `on_reasons` is called with the reason why each
        agent could not be woken. `get_notifiable` returns the sessions that have a second way to learn of new mail,
        besides typing. Before typing to such a session, this service marks its mail as announced, so that it is not
        notified twice.
        """
        self._get_notifiable = get_notifiable
        self._home, self._environ, self._rows = home, environ, rows
        self._blocking, self._log, self._on_reasons = blocking, log, on_reasons
        self._last_wakes: dict[str, LastWakeRecord] = {}
        self._spans: dict[str, list[AnnouncedInboxRange]] = {}
        self._idle_periods: dict[str, policy.ScreenStillnessTracker] = {}
        self._first_check_deadlines: dict[str, float] = {}
        """For each run, the deadline until which this daemon's first check is still pending."""
        self._vim: set[str] = set()
        """The runs whose screen has shown a vim mode."""
        self._reasons: dict[str, MailNoticeFailure] = {}
        self._empty: dict[str, tuple[object, ...]] = {}
        """File signatures of the mailboxes that had no unread mail. They are counted again only after they change."""
        self._logged: set[str] = set()
        self._last_saved: tuple[dict[str, MailNoticeFailure], float] = ({}, float("-inf"))
        self._settings: dict[str, tuple[object, bool]] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._slots = asyncio.Semaphore(MAX_CONCURRENT)

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def run(self, hint: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
        """Check the agents for unread mail until cancelled. `hint` is set when mail may have arrived."""
        try:
            while True:
                self.check_all_terminals_for_mail(
                    await self._blocking(self._read_mailbox_fingerprints, tuple(self._empty)) if self._empty else {}
                )
                await self._save_reasons_for_not_waking()
                mark_healthy()
                await wait_for_next_poll(TICK_SECS, hint)
                hint.clear()
        finally:
            await self.close()

    async def close(self) -> None:
        """Cancel the wake attempts in progress."""
        await cancel_and_wait(*self._tasks.values())

    def _read_mailbox_fingerprints(self, handles: tuple[str, ...]) -> dict[str, object]:
        return {handle: inbox.read_inbox_and_cursor_fingerprint(self._home, handle) for handle in handles}

    def check_all_terminals_for_mail(self, signatures: Mapping[str, object]) -> None:
        """Start a background check for unread mail for each agent, unless one is already running for it.

        `signatures` maps each address to a value that changes whenever its inbox does. An agent is normally skipped if
        it had no unread mail and that value is unchanged.
        """
        claimed: dict[str, list[Row]] = {}
        for row in self._rows.list_rows():
            handle = self._rows.addresses.get_mail_address(row)
            if handle and row.phase not in FINAL_PHASES:
                claimed.setdefault(handle, []).append(row)
        for stale_handle in self._reasons.keys() - claimed.keys():
            self._set_reason_for_not_waking(stale_handle, "")
        for handle, claimants in claimed.items():
            task = self._tasks.get(handle)
            if task is not None and not task.done():
                continue
            still_empty = handle in self._empty and signatures.get(handle) == self._empty[handle]
            if still_empty and handle not in self._last_wakes and not self._is_recently_discovered_agent(claimants[0]):
                self._set_reason_for_not_waking(handle, "")
            else:
                self._tasks[handle] = asyncio.create_task(
                    self._wake_agent_catching_errors(handle, claimants), name=f"sot-wake-{handle}"
                )
        for stale_handle in self._tasks.keys() - claimed.keys():
            if self._tasks[stale_handle].done():
                del self._tasks[stale_handle]
                self._empty.pop(stale_handle, None)

    def was_woken_for_message(self, message: InboxMessage) -> YesNoUnknown:
        """Return whether this daemon woke the recipient to read this message: yes, no or unknown.

        The answer is unknown for a message that an earlier daemon may have handled.
        """
        spans = self._spans.get(message.inbox, [])
        if any(span.first <= message.line <= span.last for span in spans):
            return YesNoUnknown.YES
        if len(spans) == SPANS_KEPT and message.line < spans[0].first:
            return YesNoUnknown.UNKNOWN
        is_waiting = message.kind is MessageKind.DIRECTED and not message.read and message.inbox in self._reasons
        return YesNoUnknown.NO if is_waiting else YesNoUnknown.UNKNOWN

    # -- one row -----------------------------------------------------------------------------------------------------

    async def _wake_agent_catching_errors(self, handle: str, claimants: list[Row]) -> None:
        try:
            await self._wake_agent_if_mail_unread(handle, claimants)
        except Exception as error:  # noqa: BLE001  (any error is reported, and costs this row only one tick)
            message = error.strerror if isinstance(error, OSError) else f"{type(error).__name__}: {error}"
            self._set_reason_for_not_waking(handle, f"its wake failed: {message}")

    def _is_recently_discovered_agent(self, row: Row) -> bool:
        return self._monotonic_now() < self._first_check_deadlines.setdefault(
            row.run, self._monotonic_now() + FIRST_CHECK_SECS
        )

    async def _wake_agent_if_mail_unread(self, handle: str, claimants: list[Row]) -> None:
        row = claimants[0]
        is_first = self._is_recently_discovered_agent(row)
        # Read the signature first, so that a line that arrives in between is counted at the next tick.
        signature = await self._blocking(inbox.read_inbox_and_cursor_fingerprint, self._home, handle)
        counted = await self._blocking(inbox.count_unread, self._home, handle)
        if not isinstance(counted, inbox.UnreadCount):
            self._set_reason_for_not_waking(
                handle, BUSY if isinstance(counted, inbox.InboxBusy) else f"its mail is not counted: {counted.why}"
            )
            return
        self._empty.pop(handle, None)
        if not counted.unread:
            self._empty[handle] = signature
        blocker = self._explain_why_agent_cannot_be_woken(claimants) if counted.unread else ""
        if (
            blocker
            or row.phase is not TerminalPhase.READY
            or len(claimants) > 1
            or not catalog.get_agent_definition(row.agent).woken
        ):
            self._set_reason_for_not_waking(handle, blocker)
            return
        session = self._find_session_to_notify_of_mail(handle, counted)
        if session and not await self._blocking(marks.has_mail_since_last_notice, self._home, session, counted):
            self._last_wakes[handle] = LastWakeRecord(
                counted.newest, self._monotonic_now()
            )  # already notified: only the reminder is left
        due = policy.choose_next_wake_action(
            counted.unread, counted.newest, self._last_wakes.get(handle), self._monotonic_now()
        )
        if due is ScheduledWakeAction.FORGET:
            self._last_wakes.pop(handle, None)
        if due in {ScheduledWakeAction.NOTHING, ScheduledWakeAction.FORGET} and not is_first:
            last_wake = self._last_wakes.get(handle)
            self._set_reason_for_not_waking(
                handle, ENTER_PENDING if counted.unread and last_wake is not None and last_wake.enter_pending else ""
            )
            return
        goal = WakeAttemptMode.WAKE if due is ScheduledWakeAction.WAKE else WakeAttemptMode.COMPLETE
        async with self._slots:
            reason = await self._attempt_wake(row, handle, counted, goal)
        if not reason:
            self._first_check_deadlines[row.run] = self._monotonic_now()
        self._set_reason_for_not_waking(handle, reason if counted.unread else "")

    def _find_session_to_notify_of_mail(self, handle: str, counted: inbox.UnreadCount) -> str:
        """Return the session id of an agent that has new mail and can be notified without typing.

        Returns "" if it has no mail that is new since it was last woken, or can only be woken through its terminal.
        """
        last_wake = self._last_wakes.get(handle)
        is_new = counted.unread and (
            last_wake is None or (counted.newest > last_wake.newest and not last_wake.enter_pending)
        )
        session = self._get_notifiable().get(handle) if is_new else None
        return session.id if session else ""

    def _explain_why_agent_cannot_be_woken(self, claimants: list[Row]) -> str:
        """Return why an agent with unread mail cannot be woken at all; empty if it can."""
        if len(claimants) > 1:
            return HANDLE_CONFLICT
        row = claimants[0]
        if not catalog.get_agent_definition(row.agent).woken:
            return policy.why_typing_is_forbidden(
                AgentStateForWakeDecision("shell" if row.agent == "none" else row.agent)
            )
        return "" if row.phase is TerminalPhase.READY else f"{NOT_READY} ({row.phase.value})"

    async def _attempt_wake(self, row: Row, handle: str, counted: inbox.UnreadCount, goal: WakeAttemptMode) -> str:
        """Try once to wake an agent: watch its screen, type the wake-up line, check it, and press Enter.

        Returns why the attempt stopped early, or "" if everything was sent.
        """
        facts = await self._blocking(self._read_wake_policy_inputs, row, handle)
        if isinstance(facts, str):
            return facts
        typist = WakeAttempt(goal, facts, self._monotonic_now(), self._idle_periods.get(handle, UNSEEN))
        while True:
            snapshot = await self._rows.screens.read_screen(row.id)
            if isinstance(snapshot, TerminalRequestRefused):
                return self._finish_wake_attempt(handle, typist, snapshot.sentence)
            if prompt.read_claude_input_box_state(snapshot.screen).vim:
                self._vim.add(row.run)
            match typist.choose_next_step(_build_terminal_observation(snapshot), self._monotonic_now()):
                case WaitAndRecheckStep():
                    await asyncio.sleep(SCREEN_POLL_SECS)
                case TypeNewMailNoticeStep():
                    if await self._type_wake_up_prompt(row, handle, typist, snapshot, counted) is None:
                        return READ_MEANWHILE
                case PressEnterStep():
                    await self._press_enter(row, handle, typist, snapshot, counted)
                case EndWakeAttemptStep(reason):
                    return self._finish_wake_attempt(handle, typist, reason)

    async def _type_wake_up_prompt(
        self, row: Row, handle: str, typist: WakeAttempt, snapshot: TerminalSnapshot, counted: inbox.UnreadCount
    ) -> AnnouncedInboxRange | None:
        """Type the wake-up line into an agent's terminal, if its mail is still unread.

        Returns the range of inbox lines that hold that mail, or None if nothing was typed.
        """
        recounted = await self._blocking(inbox.count_unread, self._home, handle)
        facts = await self._blocking(self._read_wake_policy_inputs, row, handle)
        if not isinstance(recounted, inbox.UnreadCount) or not recounted.unread or isinstance(facts, str):
            return None
        if policy.why_typing_is_forbidden(facts):
            return None
        session = self._find_session_to_notify_of_mail(handle, recounted)
        if session and not await self._blocking(marks.try_claim_unread_mail_notice, self._home, session, recounted):
            return None
        span = AnnouncedInboxRange(recounted.newest - recounted.unread + 1, max(recounted.newest, counted.newest))
        # Record the wake before typing, so that the line is never typed twice, whatever happens meanwhile.
        previous = self._last_wakes.get(handle)
        self._last_wakes[handle] = LastWakeRecord(span.last, self._monotonic_now(), enter_pending=True)
        error = await self._rows.screens.type_if_screen_unchanged(row.id, prompt.WAKE_LINE.encode(), snapshot)
        if error:
            typist.roll_back_unperformed_step()
            if session:
                await self._blocking(marks.forget_last_mail_notice, self._home, session)
            if previous is None:
                del self._last_wakes[handle]
            else:
                self._last_wakes[handle] = previous
        else:
            self._spans[handle] = [*self._spans.get(handle, ()), span][-SPANS_KEPT:]
        return span

    async def _press_enter(
        self, row: Row, handle: str, typist: WakeAttempt, snapshot: TerminalSnapshot, counted: inbox.UnreadCount
    ) -> None:
        error = await self._rows.screens.type_if_screen_unchanged(row.id, b"\r", snapshot)
        if error:
            typist.roll_back_unperformed_step()
            return
        now = self._monotonic_now()
        previous = self._last_wakes.get(handle)
        if previous is not None:
            self._last_wakes[handle] = previous._replace(enter_pending=False, not_before=now + policy.ENTER_AGAIN_SECS)
        elif counted.unread:
            self._last_wakes[handle] = LastWakeRecord(counted.newest, now, not_before=now + policy.ENTER_AGAIN_SECS)
        self._log(f"agent '{row.slug}': woke @{handle}, {counted.unread} unread", True)

    def _finish_wake_attempt(self, handle: str, typist: WakeAttempt, reason: str) -> str:
        """Save the state that an attempt to wake an agent has left, such as a typed line that still needs Enter.

        Return `reason` (why the attempt stopped) unchanged, for the caller to pass on.
        """
        self._idle_periods[handle] = typist.rest
        last_wake = self._last_wakes.get(handle)
        if last_wake is not None and typist.enter_pending and not last_wake.enter_pending:
            self._last_wakes[handle] = last_wake._replace(enter_pending=True)
        elif last_wake is not None and typist.found_free:
            # The line has left the input box, so no Enter is pending. The same mail is announced again only after ten
            # minutes.
            self._last_wakes[handle] = last_wake._replace(enter_pending=False)
        return reason

    # -- facts about a row ---------------------------------------------------------------------------------------------

    def _read_wake_policy_inputs(self, row: Row, handle: str) -> AgentStateForWakeDecision | str:
        """Read the registry data and settings that decide whether an agent may be woken, or return an error message."""
        contents = registry.read_registry(self._home)
        if not isinstance(contents, Registry):
            return "the registry could not be read"
        entry = contents.entry(handle)
        if entry is None:
            return NO_ENTRY
        now = self._home.clock.now()
        stop_at, status_at = parse_timestamp(entry.get("stop_at")), parse_timestamp(entry.get("status_at"))
        floor = entry.get("floor") and status_at is not None
        return AgentStateForWakeDecision(
            agent=row.agent,
            vim=row.run in self._vim or self._is_vim_configured(row),
            stop_age=None if stop_at is None else now - stop_at,
            floor_age=now - status_at if floor and status_at is not None else None,
            dialog=bool(entry.get("dialog") or entry.get("question")),
        )

    def _is_vim_configured(self, row: Row) -> bool:
        """Return whether any settings file that the agent reads enables vim mode."""
        home = self._environ.get("HOME", "")
        config_dir = launch.choose_account(catalog.DEFAULT, self._environ, row.account).get("CLAUDE_CONFIG_DIR", "")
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
            row_dir = conversations.read_stored_agent_config_folder(
                self._home, paths.row_folder(self._environ, row.id), row.agent
            )
        row_files = (f"{row_dir}/.claude.json", f"{row_dir}/settings.json", f"{row_dir}.json") if row_dir else ()
        return any(self._is_vim_enabled_in_file_cached(name) for name in (*files, *row_files))

    def _is_vim_enabled_in_file_cached(self, path: str) -> bool:
        disk = self._home.disk
        try:
            file_stat = disk.stat_following_links(path)
        except OSError:
            return False
        signature = (file_stat.st_mtime_ns, file_stat.st_size, file_stat.st_ino)
        cached = self._settings.get(path)
        if cached is None or cached[0] != signature:
            cached = self._settings[path] = (signature, self._is_vim_enabled_in_file(path))
        return cached[1]

    def _is_vim_enabled_in_file(self, path: str) -> bool:
        """Return whether a settings file enables vim mode.

        An unreadable file gives False. That is safe, because the screen is checked after typing and before Enter.
        """
        try:
            return _SETS_VIM.search(self._home.disk.read_with_size_limit(path, SETTINGS_LIMIT)) is not None
        except OSError:
            return False

    # -- reporting -----------------------------------------------------------------------------------------------------

    def _set_reason_for_not_waking(self, handle: str, reason: str) -> None:
        """Record why an agent is not woken; "" clears it. A reason that lasts a minute is logged once."""
        previous = self._reasons.get(handle)
        now = self._home.clock.now()
        if not reason:
            self._logged.discard(handle)
            if previous is not None:
                del self._reasons[handle]
                self._on_reasons(dict(self._reasons))
            return
        if previous is None or previous.reason != reason:
            self._reasons[handle] = MailNoticeFailure(reason, now)
            self._logged.discard(handle)
            self._on_reasons(dict(self._reasons))
        elif now - previous.since >= LOG_AFTER_SECS and handle not in self._logged:
            self._logged.add(handle)
            self._log(f"@{handle} has unread messages and could not be told for {LOG_AFTER_SECS:g} s: {reason}", False)

    async def _save_reasons_for_not_waking(self) -> None:
        """Save why agents with unread mail were not woken, so that commands can show it without the daemon."""
        now = self._monotonic_now()
        if self._reasons == self._last_saved[0] and now - self._last_saved[1] < wake_reasons.REWRITE_SECS:
            return
        self._last_saved = (dict(self._reasons), now)
        try:
            await self._blocking(
                wake_reasons.write_mail_notice_failures, self._home, self._environ, self._last_saved[0]
            )
        except UnreadableError as error:
            self._log(error.message, False)

    def _monotonic_now(self) -> float:
        return self._home.clock.monotonic()


def _build_terminal_observation(snapshot: TerminalSnapshot) -> TerminalObservation:
    return TerminalObservation(
        snapshot.screen,
        snapshot.lag,
        snapshot.synchronizing,
        snapshot.queued,
        snapshot.person_s,
        terminal_status.terminal_status_to_status_report(snapshot.signs),
    )
