"""Wakes agents that have unread mail, by typing a fixed line and Enter into their terminals.

Terminals are checked every two seconds, and at once when mail arrives. `wake.policy` and `wake.attempt` decide from a
screen snapshot what may be typed, and when (WAK-01 to WAK-11). The terminal's typist does the typing.
Unread mail is counted under the shared inbox lock, and again just before typing; a locked inbox is retried at
the next check. Earlier wakes are remembered only in memory, so after a restart each terminal is checked once and
gets at most an Enter. No other code types without a request from the user, and this code types no other keys.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import AsyncExitStack

from sot_tui.agents.input_boxes import SHELL_MODE
from sot_tui.base.clock import parse_timestamp
from sot_tui.base.errors import UnreadableError
from sot_tui.base.records import Record
from sot_tui.comm import inbox, notice_claims, registry
from sot_tui.comm.registry_json import Registry
from sot_tui.engine.client import InboxMessage, MessageKind, YesNoUnknown
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_next_poll
from sot_tui.engine.terminals.capsule import keys
from sot_tui.engine.terminals.capsule.emulation import extract_input_modes
from sot_tui.engine.terminals.capsule.write_results import WriteRefused, WriteUnanswered, Written
from sot_tui.engine.terminals.observation import build_terminal_observation
from sot_tui.engine.terminals.row import FINAL_PHASES, Row, TerminalPhase, TerminalRequestRefused
from sot_tui.engine.wake.vim_settings import VimSettingsReader
from sot_tui.fleet import mail_notice_failures
from sot_tui.fleet.values.mail import MailNoticeFailure
from sot_tui.wake import policy, prompt
from sot_tui.wake.attempt import (
    EndWakeAttemptStep,
    PressEnterStep,
    TypeNoticeStep,
    WaitAndRecheckStep,
    WakeAttempt,
    WakeAttemptMode,
)
from sot_tui.wake.policy import UNSEEN, AgentStateForWakeDecision, LastWakeRecord, ScheduledWakeAction
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.engine.terminals.terminal_values import TerminalSnapshot

TICK_SECS = 2.0
"""How often every row is checked (WAK-01)."""
SCREEN_POLL_SECS = 0.1
"""The interval between screen reads during one wake attempt."""
ECHO_POLL_SECS = 0.02
"""The same between the line and its Enter, where every wait delays the mail."""
MAX_CONCURRENT = 16
"""The most rows that are woken concurrently."""
FIRST_CHECK_SECS = 10.0
"""How long the daemon's first check of a row may take, since output or a dialog can delay it."""
LOG_AFTER_SECS = 60.0
"""A reason for not waking a row is logged once it has lasted this long."""

BUSY = "its inbox is being written"
HANDLE_CONFLICT = "two agents claim this address"
NO_ENTRY = "its address is not in the registry"
NOT_READY = "its terminal is not ready"
READ_MEANWHILE = "its mail was read meanwhile"
ENTER_PENDING = "the line is typed, Enter is owed"
NOTICE_GONE = "the notice has left its input box, and may not have been sent"
TYPIST_BUSY = "a prompt or an answer is being typed"
SPANS_KEPT = 200
"""How many wakes are remembered for each handle."""
_LASTING_REASONS = prompt.DRAFT_REASONS | {SHELL_MODE, policy.VIM, prompt.TOO_NARROW}
"""What keeps the line from being typed until the user does something about it."""


class WokenInboxRange(Record):
    """The first and last inbox line of the messages that an agent was woken up to read."""

    first: int
    last: int


class WakeService:
    """The service that wakes this daemon's agents when they have unread mail.

    Each address gets at most one task at a time. The task counts the unread mail, asks `wake.policy` whether a wake is
    due, and runs a `WakeAttempt` against the terminal's screen. A wake has two steps, the line and then Enter, and a
    dialog or the user can interrupt it in between. So the service remembers for each address which mail it woke
    the agent for, whether Enter is still owed, and why the last attempt stopped.

    A *holder* is a terminal that has not ended and uses the address. An address with several is never woken.
    """

    def __init__(  # noqa: PLR0913  (the callbacks keep it apart from the engine's core)
        self,
        home: CommHome,
        environ: Mapping[str, str],
        rows: RowManager,
        *,
        blocking: ThreadRunner,
        log: Callable[[str, bool], None],
        on_reasons: Callable[[Mapping[str, MailNoticeFailure]], None],
        get_sessions_with_channel: Callable[[], Mapping[str, Session]] = dict,
        explain_hold: Callable[[str], str] = lambda _: "",
        on_woken: Callable[[str], None] = lambda _: None,
    ) -> None:
        """Set up the service without starting it.

        `blocking` runs disk work in threads, and `log` logs a line. `on_reasons` is called with the reason why each
        agent could not be woken. `get_sessions_with_channel` returns the sessions whose mail must be claimed before
        typing. `explain_hold` says why mail may not start a turn of the agent at an address. `on_woken` gets the id of
        a terminal in which the line is about to be sent.
        """
        self._get_sessions_with_channel = get_sessions_with_channel
        self._explain_hold = explain_hold
        self._on_woken = on_woken
        self._home = home
        self._environ = environ
        self._rows = rows
        self._blocking = blocking
        self._log = log
        self._on_reasons = on_reasons
        self._last_wakes: dict[str, LastWakeRecord] = {}
        self._row_ids: dict[str, str] = {}
        """For each address, the terminal that had it at the last check."""
        self._spans: dict[str, list[WokenInboxRange]] = {}
        """For each address, the inbox lines that its recent wakes were for."""
        self._idle_periods: dict[str, policy.ScreenStillnessTracker] = {}
        """For each address, how long its screen has been still. This carries over from one attempt to the next."""
        self._first_check_deadlines: dict[str, float] = {}
        """For each run, the deadline until which this daemon's first check is still pending."""
        self._runs_in_vim_mode: set[str] = set()
        """The runs whose screen has shown a vim mode."""
        self._reasons: dict[str, MailNoticeFailure] = {}
        """For each address with unread mail, why it has not been woken."""
        self._empty_mailboxes: dict[str, tuple[object, ...]] = {}
        """The fingerprints of the mailboxes that had no unread mail. They are counted again only after they change."""
        self._logged: set[str] = set()
        """The addresses whose current reason has already been logged."""
        self._saved_reasons: dict[str, MailNoticeFailure] = {}
        """The reasons that were last written to disk."""
        self._reasons_saved_at = float("-inf")
        self._vim_settings = VimSettingsReader(home, environ)
        self._tasks: dict[str, asyncio.Task[None]] = {}
        self._slots = asyncio.Semaphore(MAX_CONCURRENT)

    # -- lifecycle -----------------------------------------------------------------------------------------------------

    async def run(self, hint: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
        """Check the agents for unread mail until cancelled. `hint` is set when mail may have arrived."""
        try:
            while True:
                fingerprints = {}
                if self._empty_mailboxes:
                    fingerprints = await self._blocking(self._read_mailbox_fingerprints, tuple(self._empty_mailboxes))
                self.check_all_terminals_for_mail(fingerprints)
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

    def check_all_terminals_for_mail(self, fingerprints: Mapping[str, object]) -> None:
        """Start a background check for unread mail for each agent, unless one is already running for it.

        `fingerprints` maps each address to a value that changes whenever its inbox does. An agent is normally skipped
        if it had no unread mail and that value is unchanged.
        """
        rows_by_handle: dict[str, list[Row]] = {}
        for row in self._rows.list_rows():
            handle = self._rows.addresses.get_mail_address(row)
            if handle and row.phase not in FINAL_PHASES:
                rows_by_handle.setdefault(handle, []).append(row)
        for stale_handle in self._reasons.keys() - rows_by_handle.keys():
            self._set_reason_for_not_waking(stale_handle, "")
        for handle, holders in rows_by_handle.items():
            task = self._tasks.get(handle)
            if task is not None and not task.done():
                continue
            is_still_empty = (
                handle in self._empty_mailboxes and fingerprints.get(handle) == self._empty_mailboxes[handle]
            )
            # An earlier wake may still owe its Enter, and only a check can complete or forget it.
            has_nothing_to_do = is_still_empty and handle not in self._last_wakes
            if has_nothing_to_do and not self._is_first_check_pending(holders[0]):
                self._set_reason_for_not_waking(handle, "")
            else:
                self._tasks[handle] = asyncio.create_task(
                    self._wake_agent_catching_errors(handle, holders), name=f"sot-wake-{handle}"
                )
        for stale_handle in self._tasks.keys() - rows_by_handle.keys():
            if self._tasks[stale_handle].done():
                del self._tasks[stale_handle]
                self._empty_mailboxes.pop(stale_handle, None)

    def was_woken_for_message(self, message: InboxMessage) -> YesNoUnknown:
        """Return whether this daemon woke the recipient to read this message: yes, no or unknown.

        The answer is unknown for a message that an earlier daemon may have handled.
        """
        spans = self._spans.get(message.inbox, [])
        if any(span.first <= message.line <= span.last for span in spans):
            return YesNoUnknown.YES
        # The wake for an older message may have been forgotten.
        if len(spans) == SPANS_KEPT and message.line < spans[0].first:
            return YesNoUnknown.UNKNOWN
        is_waiting = message.kind is MessageKind.DIRECTED and not message.read and message.inbox in self._reasons
        return YesNoUnknown.NO if is_waiting else YesNoUnknown.UNKNOWN

    async def is_blocked_in_users_absence(self, handle: str) -> bool:
        """Return whether only the user can make way for the line, and they are known not to be in that terminal."""
        failure = self._reasons.get(handle)
        if failure is None or failure.reason not in _LASTING_REASONS or handle not in self._row_ids:
            return False
        snapshot = await self._rows.screens.read_screen(self._row_ids[handle])
        if isinstance(snapshot, TerminalRequestRefused):
            return False
        # Keys also come through the control socket, which reports no focus.
        is_typing = snapshot.person_s is not None and snapshot.person_s < policy.USER_TYPING_SECS
        return not snapshot.has_focus and not is_typing

    # -- one row -----------------------------------------------------------------------------------------------------

    async def _wake_agent_catching_errors(self, handle: str, holders: list[Row]) -> None:
        try:
            await self._wake_agent_if_mail_unread(handle, holders)
        except Exception as error:  # noqa: BLE001  (any error is reported, and costs this row only one tick)
            message = error.strerror if isinstance(error, OSError) else f"{type(error).__name__}: {error}"
            self._set_reason_for_not_waking(handle, f"its wake failed: {message}")

    def _is_first_check_pending(self, row: Row) -> bool:
        """Return whether this daemon's first check of the terminal is still due. The first call starts its deadline."""
        deadline = self._first_check_deadlines.setdefault(row.run, self._monotonic_now() + FIRST_CHECK_SECS)
        return self._monotonic_now() < deadline

    async def _wake_agent_if_mail_unread(self, handle: str, holders: list[Row]) -> None:
        """Check one address, make one attempt to wake its agent if that is due, and record why it was not woken."""
        row = holders[0]
        if self._row_ids.get(handle, row.id) != row.id:  # a new agent knows nothing of its predecessor's notice
            self._last_wakes.pop(handle, None)
        self._row_ids[handle] = row.id
        is_first_check = self._is_first_check_pending(row)
        counted = await self._count_unread_mail(handle)
        if counted is None:
            return
        blocker = ""
        if counted.unread:
            blocker = self._explain_hold(handle) or self._explain_why_agent_cannot_be_woken(holders)
        # An agent without unread mail has no `blocker` to report, but its terminal may be off limits all the same.
        if blocker or self._explain_why_agent_cannot_be_woken(holders):
            self._set_reason_for_not_waking(handle, blocker)
            return
        session_id = self._find_session_to_notify_of_mail(handle, counted)
        if session_id:
            is_unclaimed = await self._blocking(notice_claims.has_unclaimed_mail, self._home, session_id, counted)
            if not is_unclaimed:
                # The session has been notified in another way. Count that as a wake, so that only the reminder is left.
                self._last_wakes[handle] = LastWakeRecord(counted.newest, self._monotonic_now())
        due = policy.choose_next_wake_action(
            counted.unread, counted.newest, self._last_wakes.get(handle), self._monotonic_now()
        )
        if due is ScheduledWakeAction.FORGET:
            self._last_wakes.pop(handle, None)
        is_nothing_due = due in {ScheduledWakeAction.NOTHING, ScheduledWakeAction.FORGET}
        # A new daemon looks once even if nothing is due: the last one may have typed the line but no Enter.
        if is_nothing_due and not is_first_check:
            reason = _explain_unsent_notice(self._last_wakes.get(handle)) if counted.unread else ""
            self._set_reason_for_not_waking(handle, reason)
            return
        goal = WakeAttemptMode.WAKE if due is ScheduledWakeAction.WAKE else WakeAttemptMode.COMPLETE
        async with self._slots:
            reason = await self._attempt_wake(row, handle, counted, goal)
        if not reason:
            self._first_check_deadlines[row.run] = self._monotonic_now()  # the first check is no longer pending
        if is_nothing_due:  # the agent was told, whatever has held up this look
            reason = _explain_unsent_notice(self._last_wakes.get(handle))
        self._set_reason_for_not_waking(handle, reason if counted.unread else "")

    async def _count_unread_mail(self, handle: str) -> inbox.UnreadCount | None:
        """Count an address's unread mail and remember if there is none. On failure, record why and return None."""
        # Read the fingerprint first, so that a line that arrives in between is counted at the next tick.
        fingerprint = await self._blocking(inbox.read_inbox_and_cursor_fingerprint, self._home, handle)
        counted = await self._blocking(inbox.count_unread, self._home, handle)
        if not isinstance(counted, inbox.UnreadCount):
            reason = BUSY if isinstance(counted, inbox.InboxBusy) else f"its mail is not counted: {counted.why}"
            self._set_reason_for_not_waking(handle, reason)
            return None
        self._empty_mailboxes.pop(handle, None)
        if not counted.unread:
            self._empty_mailboxes[handle] = fingerprint
        return counted

    def _find_session_to_notify_of_mail(self, handle: str, counted: inbox.UnreadCount) -> str:
        """Return the session id of an agent that has new mail and can be notified without typing.

        Returns "" if it has no mail that is new since it was last woken, or can only be woken through its terminal.
        """
        last_wake = self._last_wakes.get(handle)
        if not counted.unread:
            return ""
        if last_wake is not None:
            has_newer_mail = counted.newest > last_wake.newest
            if not has_newer_mail or last_wake.enter_pending:
                return ""
        session = self._get_sessions_with_channel().get(handle)
        return session.id if session else ""

    def _explain_why_agent_cannot_be_woken(self, holders: list[Row]) -> str:
        """Return why an agent with unread mail cannot be woken at all; empty if it can."""
        if len(holders) > 1:
            return HANDLE_CONFLICT
        row = holders[0]
        if reason := policy.why_typing_is_forbidden(AgentStateForWakeDecision(self._rows.get_definition(row.agent))):
            return reason
        return "" if row.phase is TerminalPhase.READY else f"{NOT_READY} ({row.phase.value})"

    async def _attempt_wake(self, row: Row, handle: str, counted: inbox.UnreadCount, goal: WakeAttemptMode) -> str:
        """Try once to wake an agent: watch its screen, type the notice, check it, and press Enter.

        Returns why the attempt stopped early, or "" if everything was sent.
        """
        facts = await self._blocking(self._read_wake_policy_inputs, row, handle)
        if isinstance(facts, str):
            return facts
        attempt = WakeAttempt(goal, facts, self._monotonic_now(), self._idle_periods.get(handle, UNSEEN))
        async with AsyncExitStack() as turn:
            reason = await self._follow_steps(row, handle, counted, attempt, turn)
        return self._finish_wake_attempt(handle, attempt, reason)

    async def _follow_steps(
        self, row: Row, handle: str, counted: inbox.UnreadCount, attempt: WakeAttempt, turn: AsyncExitStack
    ) -> str:
        """Perform an attempt's steps. The typist's turn is taken at the first key, so watching delays no prompt."""
        definition = self._rows.get_definition(row.agent)
        typist = self._rows.screens.get_typist(row.id)
        has_turn = False
        while True:
            snapshot = await self._rows.screens.read_screen(row.id)
            if isinstance(snapshot, TerminalRequestRefused):
                return snapshot.message
            if not has_turn and typist.turn.locked():
                return TYPIST_BUSY
            if snapshot.signs.at_prompt and not definition.has_protocol_screen:  # a shell's mark may look alike
                return NOT_READY
            if prompt.read_input_box_state(snapshot.screen, definition).vim:
                self._runs_in_vim_mode.add(row.run)
            step = attempt.choose_next_step(build_terminal_observation(snapshot, definition), self._monotonic_now())
            if not has_turn and isinstance(step, TypeNoticeStep | PressEnterStep):
                await turn.enter_async_context(typist.turn)
                has_turn = True
            match step:
                case WaitAndRecheckStep():
                    await asyncio.sleep(ECHO_POLL_SECS if attempt.enter_pending else SCREEN_POLL_SECS)
                case TypeNoticeStep():
                    if reason := await self._type_notice(row, handle, attempt, snapshot, counted):
                        attempt.roll_back_unperformed_step()
                        return reason
                case PressEnterStep():
                    await self._press_enter(row, handle, attempt, snapshot, counted)
                case EndWakeAttemptStep(reason):
                    return reason

    async def _type_notice(
        self, row: Row, handle: str, attempt: WakeAttempt, snapshot: TerminalSnapshot, counted: inbox.UnreadCount
    ) -> str:
        """Type the notice into an agent's terminal. Return why the attempt must end instead, or "".

        Watching the screen took time, so the mail is counted and the policy is asked once more. If the screen has
        changed since `snapshot`, nothing is typed and the step is rolled back, so that the attempt looks again.
        """
        typist = self._rows.screens.get_typist(row.id)
        if reason := typist.explain_wait(snapshot):
            return reason
        recounted = await self._blocking(inbox.count_unread, self._home, handle)
        facts = await self._blocking(self._read_wake_policy_inputs, row, handle)
        if not isinstance(recounted, inbox.UnreadCount) or not recounted.unread:
            return READ_MEANWHILE
        if isinstance(facts, str):  # an error message: the agent's registry entry could not be read
            return facts
        if reason := policy.why_typing_is_forbidden(facts) or self._explain_hold(handle):
            return reason
        session_id = self._find_session_to_notify_of_mail(handle, recounted)
        if session_id:
            # The session's hooks may be about to notify it of the same mail.
            has_claimed = await self._blocking(notice_claims.try_claim, self._home, session_id, recounted)
            if not has_claimed:
                return READ_MEANWHILE
        first_unread = recounted.newest - recounted.unread + 1
        span = WokenInboxRange(first=first_unread, last=max(recounted.newest, counted.newest))
        # Record the wake before typing, so that the line is never typed twice, whatever happens meanwhile.
        previous = self._last_wakes.get(handle)
        self._last_wakes[handle] = LastWakeRecord(span.last, self._monotonic_now(), enter_pending=True)
        line = prompt.WAKE_LINE.encode()
        if not facts.definition.has_protocol_screen:  # in a paste, no letter can be taken for a shortcut
            line = keys.encode_paste(prompt.WAKE_LINE, extract_input_modes(snapshot.screen))
        match await typist.begin_text(line, snapshot):
            case Written() | WriteUnanswered():
                self._spans[handle] = [*self._spans.get(handle, ()), span][-SPANS_KEPT:]
            case WriteRefused():
                attempt.roll_back_unperformed_step()
                if session_id:
                    await self._blocking(notice_claims.release_claim, self._home, session_id)
                if previous is None:
                    del self._last_wakes[handle]
                else:
                    self._last_wakes[handle] = previous
        return ""

    async def _press_enter(
        self, row: Row, handle: str, attempt: WakeAttempt, snapshot: TerminalSnapshot, counted: inbox.UnreadCount
    ) -> None:
        """Submit the typed line if the screen is unchanged, and record the wake. Otherwise the attempt looks again."""
        self._on_woken(row.id)
        match await self._rows.screens.get_typist(row.id).write(b"\r", snapshot):
            case Written() | WriteUnanswered():
                self._record_wake(row, handle, counted)
            case WriteRefused():
                attempt.roll_back_unperformed_step()
                await asyncio.sleep(SCREEN_POLL_SECS)

    def _record_wake(self, row: Row, handle: str, counted: inbox.UnreadCount) -> None:
        now = self._monotonic_now()
        previous = self._last_wakes.get(handle)
        if previous is not None:
            self._last_wakes[handle] = previous.replace(enter_pending=False, not_before=now + policy.ENTER_AGAIN_SECS)
        elif counted.unread:
            self._last_wakes[handle] = LastWakeRecord(counted.newest, now, not_before=now + policy.ENTER_AGAIN_SECS)
        self._log(f"agent '{row.slug}': woke @{handle}, {counted.unread} unread", True)

    def _finish_wake_attempt(self, handle: str, attempt: WakeAttempt, reason: str) -> str:
        """Save the state that an attempt to wake an agent has left, such as a typed line that still needs Enter.

        Return `reason` (why the attempt stopped) unchanged, for the caller to pass on.
        """
        self._idle_periods[handle] = attempt.rest
        last_wake = self._last_wakes.get(handle)
        if last_wake is None:
            return reason
        if attempt.enter_pending and not last_wake.enter_pending:
            self._last_wakes[handle] = last_wake.replace(enter_pending=True)
        elif attempt.found_free and last_wake.enter_pending:
            # The line has left the input box, so no Enter is pending. A reminder follows only after ten minutes.
            had_enter = bool(last_wake.not_before)
            is_lost = not had_enter or attempt.user_typed_at >= last_wake.at
            self._last_wakes[handle] = last_wake.replace(enter_pending=False, is_lost=is_lost)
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
        stop_at = parse_timestamp(entry.get("stop_at"))
        status_at = parse_timestamp(entry.get("status_at"))
        # The protocol's `floor` field is set while a turn runs.
        turn_started_at = status_at if entry.get("floor") else None
        definition = self._rows.get_definition(row.agent)
        is_vim_configured = definition.has_protocol_screen and self._vim_settings.is_vim_configured(row)
        return AgentStateForWakeDecision(
            definition=definition,
            vim=row.run in self._runs_in_vim_mode or is_vim_configured,
            stop_age=None if stop_at is None else now - stop_at,
            floor_age=None if turn_started_at is None else now - turn_started_at,
            dialog=bool(entry.get("dialog") or entry.get("question")),
        )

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
        is_file_recent = now - self._reasons_saved_at < mail_notice_failures.REWRITE_SECS
        if is_file_recent and self._reasons == self._saved_reasons:
            return
        self._saved_reasons = dict(self._reasons)
        self._reasons_saved_at = now
        try:
            await self._blocking(
                mail_notice_failures.write_mail_notice_failures, self._home, self._environ, self._saved_reasons
            )
        except UnreadableError as error:
            self._log(error.message, False)

    def _monotonic_now(self) -> float:
        return self._home.clock.monotonic()


def _explain_unsent_notice(last_wake: LastWakeRecord | None) -> str:
    if last_wake is None:
        return ""
    if last_wake.enter_pending:
        return ENTER_PENDING
    return NOTICE_GONE if last_wake.is_lost else ""
