"""Notifies sessions of new mail through their channels, without typing.

If a session watches a signal file, the engine only touches that file, which makes the agent run its hook. The engine
repeats this with backoff until the hook has claimed the messages. For Codex, the engine claims the messages and sends
the notice itself. It undoes the claim if Codex does not accept the notice. A busy session is left to `turn_notices`.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import dataclass

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.channels import signal_files
from sot_tui.agents.definition import DAY_S
from sot_tui.agents.sessions.session import BY_SERVER, BY_SIGNAL_FILE, Session
from sot_tui.base import paths
from sot_tui.comm import inbox, notice_claims
from sot_tui.engine.client import EventTopic
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.engine.wake.admission import admit_mail
from sot_tui.engine.wake.turn_notices import TurnNotifier
from sot_tui.fleet import notice_policy
from sot_tui.fleet.lifecycle.status import explain_why_mail_must_wait
from sot_tui.fleet.roster import get_roster
lazy from sot_tui.agents.adapters.server import AgentServer
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.sessions.session_watch import SessionWatcher

PAUSE_SECS = 0.1
TICK_SECS = 1.0
"""The minimum interval between checks unless the mail changes, and the maximum while some of it is unread."""
FIRST_RETRY_SECS = 3.0
MAX_RETRY_SECS = 300.0


@dataclass(slots=True)
class _MailNoticeState:
    """One agent session's unread mail, and the attempts made to tell the session about it."""

    session: str
    in_turn: TurnNotifier
    total: int = -1
    count: inbox.UnreadCount | None = None
    idle_since: float | None = None
    """When the session was first seen idle with unclaimed mail."""
    tries: int = 0
    not_before: float = 0.0


class ChannelNoticeService:
    """The background service that notifies sessions of unread mail."""

    def __init__(
        self,
        core: EngineCore,
        sessions: SessionWatcher,
        blocking: ThreadRunner,
        is_wake_blocked: Callable[[str], Awaitable[bool]],
    ) -> None:
        """`is_wake_blocked` says whether the line cannot be typed to an address, and its user is elsewhere."""
        self._core = core
        self._home = core.home
        self._sessions = sessions
        self._blocking = blocking
        self._is_wake_blocked = is_wake_blocked
        self._batches: dict[str, _MailNoticeState] = {}
        self._tasks: dict[str, asyncio.Task[None]] = {}

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Run until cancelled. Each session has its own task, so a slow one does not delay the others."""
        core = self._core
        changed = asyncio.Event()
        mail_changed = asyncio.Event()
        checked_mail = core.fleet.mail

        def note_change() -> None:
            changed.set()
            if core.fleet.mail != checked_mail:
                mail_changed.set()

        unsubscribe = core.subscribe_to_changes(note_change)
        try:
            await self._sessions.rescan_and_wait()
            sweep_at = 0.0
            while True:
                if self._home.clock.now() >= sweep_at:
                    sweep_at = self._home.clock.now() + DAY_S
                    await self._remove_files_of_ended_sessions()
                changed.clear()
                mail_changed.clear()
                checked_mail = core.fleet.mail
                for handle in [handle for handle, task in self._tasks.items() if task.done()]:
                    self._tasks.pop(handle).result()  # raises a task's error, so that the service reports it
                notifiable = notice_policy.find_sessions_with_channel(core.fleet)
                due = {handle: session for handle, session in notifiable.items() if core.fleet.get_mail(handle).unread}
                self._drop_batches_except(due)
                for handle in due.keys() - self._tasks.keys():
                    self._tasks[handle] = asyncio.create_task(
                        self._notify_session_of_mail_if_due(handle, due[handle]), name="sot-notice"
                    )
                mark_healthy()
                # The pause limits the cost of a fleet that keeps changing. New mail does not wait for its end.
                await wait_for_event(mail_changed, PAUSE_SECS)
                await wait_for_event(changed, TICK_SECS if due else None)
        finally:
            unsubscribe()
            await cancel_and_wait(*self._tasks.values())
            for batch in self._batches.values():  # the next engine would not know that these claims must expire
                batch.in_turn.release_claim()

    def _drop_batches_except(self, due: Mapping[str, Session]) -> None:
        for handle, batch in list(self._batches.items()):
            if handle in due and due[handle].id == batch.session:
                continue
            del self._batches[handle]
            if self._core.fleet.get_mail(handle).unread:  # its session is out of sight, and may come back
                batch.in_turn.release_claim()

    async def _remove_files_of_ended_sessions(self) -> None:
        environ = self._core.environ
        running = {session.id for session in self._core.fleet.sessions.values()}
        for folder in (signal_files.get_signal_folder(environ), paths.usage_data_folder(environ)):
            await self._blocking(signal_files.remove_ended_session_files, self._home, environ, running, folder)

    async def _notify_session_of_mail_if_due(self, handle: str, session: Session) -> None:
        """Send one notice if the session is idle, has unclaimed mail, and its backoff has passed.

        An agent that is woken by typing gets this notice only as a fallback. While the user is in its terminal, they
        first get time to finish their draft.
        """
        fleet = self._core.fleet
        batch = self._batches.setdefault(handle, _MailNoticeState(session.id, TurnNotifier(self._home, session.id)))
        try:
            await self._notify_within_turn(handle, session, batch)
        except OSError as error:
            message = f"@{handle}: not told of its mail within its turn: {error.strerror or error}"
            self._core.log_event(EventTopic.WAKE, message, succeeded=False)
        count = await self._blocking(
            self._count_unread_if_notice_is_due, handle, session, batch, fleet.get_mail(handle).total
        )
        if count is None or handle not in fleet.registry_entries:
            batch.idle_since = None
            batch.tries = 0
            batch.not_before = 0.0
            return
        now = self._home.clock.monotonic()
        batch.idle_since = batch.idle_since or now
        is_typed = notice_policy.is_notified_by_typing(get_roster(fleet).at_address(handle))
        if admit_mail(self._core, handle) or now < batch.not_before:
            return
        may_still_be_typed = is_typed and now - batch.idle_since < notice_policy.FALLBACK_AFTER_SECS
        if may_still_be_typed and not await self._is_wake_blocked(handle):
            return
        if session.channel != BY_SIGNAL_FILE:  # no hook checks again, and the last scan may be seconds old
            await self._sessions.rescan_and_wait()
            if session not in self._core.fleet.sessions.values():
                return
        batch.not_before = now + min(MAX_RETRY_SECS, FIRST_RETRY_SECS * 2 ** min(batch.tries, 9))
        batch.tries += 1
        try:
            description = await self._send_mail_notice(handle, session, count)
            succeeded = True
        except OSError as error:
            description = f"not told of its mail by its {session.channel}: {error.strerror or error}"
            succeeded = False
        if description and batch.tries == 1:
            self._core.log_event(EventTopic.WAKE, f"@{handle}: {description}, {count.unread} unread", succeeded)

    async def _notify_within_turn(self, handle: str, session: Session, batch: _MailNoticeState) -> None:
        """Release the claim of a turn that is over, and add a notice to the running turn if one is due."""
        in_server_thread = self._sessions.run_in_server_thread
        notifier = batch.in_turn
        if notifier.has_claim:
            await in_server_thread(lambda: notifier.release_claim_if_turn_ended(self._find_server(session), session))
        fleet = self._core.fleet
        if not notice_policy.can_notice_join_turn(session):
            return
        if explain_why_mail_must_wait(fleet, get_roster(fleet).at_address(handle), self._home.clock.now()):
            return
        count = await self._blocking(self._count_unclaimed, handle, session, batch, fleet.get_mail(handle).total)
        if count is None:
            return
        was_added = await in_server_thread(lambda: notifier.notify(self._find_server(session), session, count))
        if was_added:
            self._core.log_event(EventTopic.WAKE, f"@{handle}: told it within its turn, {count.unread} unread")

    def _count_unread_if_notice_is_due(
        self, handle: str, session: Session, batch: _MailNoticeState, total: int
    ) -> inbox.UnreadCount | None:
        """Return a session's unread count if it is idle and has mail that it was not notified of, otherwise None."""
        signal_file = signal_files.get_signal_file(self._home, self._core.environ, session.id)
        if not notice_policy.can_notice_start_turn(session, in_turn=signal_file.has_flag_file(signal_files.TURN)):
            return None
        return self._count_unclaimed(handle, session, batch, total)

    def _count_unclaimed(
        self, handle: str, session: Session, batch: _MailNoticeState, total: int
    ) -> inbox.UnreadCount | None:
        if (
            batch.total == total
            and batch.count
            and not notice_claims.has_unclaimed_mail(self._home, session.id, batch.count)
        ):
            return None  # avoid recounting the same unread mail every second
        count = inbox.count_unread(self._home, handle)
        if not isinstance(count, inbox.UnreadCount):
            return None
        # The earlier mail has been claimed, so this is new mail and the backoff starts again.
        if batch.count and not notice_claims.has_unclaimed_mail(self._home, session.id, batch.count):
            batch.tries = 0
            batch.not_before = 0.0
        batch.total = total
        batch.count = count
        return count if notice_claims.has_unclaimed_mail(self._home, session.id, count) else None

    async def _send_mail_notice(self, handle: str, session: Session, count: inbox.UnreadCount) -> str:
        """Tell an agent session that it has new mail, and return a description for the log. Raises OSError."""
        if session.channel == BY_SIGNAL_FILE:
            await self._blocking(
                signal_files.get_signal_file(self._home, self._core.environ, session.id).notify_session
            )
            return "told it through its hook"
        by_server = session.channel == BY_SERVER
        agent = get_roster(self._core.fleet).at_address(handle)
        if not (by_server or session.transcript) and agent.row:
            return await self._send_notice_as_prompt(agent.id, session, count)

        def queue_notice() -> str:
            if not notice_claims.try_claim(self._home, session.id, count):
                return ""
            try:
                if by_server:
                    is_accepted = self._queue_via_server(session)
                else:
                    is_accepted = get_adapter(session.agent).queue_message(session, notice_claims.NOTICE)
                if not is_accepted:
                    raise ConnectionError("Codex did not take the notice")
            except TimeoutError:  # the notice may still arrive, so the claim stays
                return "queued a notice that Codex has not confirmed yet"
            except OSError:
                notice_claims.release_claim(self._home, session.id)
                raise
            return "told it by its server" if by_server else "told it by codex queue"

        run_in_thread = self._sessions.run_in_server_thread if by_server else self._blocking
        return await run_in_thread(queue_notice)

    async def _send_notice_as_prompt(self, agent_id: str, session: Session, count: inbox.UnreadCount) -> str:
        """Codex's own queue takes nothing before the first turn has created the log. Raises OSError."""
        if not await self._blocking(notice_claims.try_claim, self._home, session.id, count):
            return ""
        result = await self._core.get(PromptDispatcher).send_prompt(agent_id, notice_claims.NOTICE, "")
        if not result.succeeded:
            await self._blocking(notice_claims.release_claim, self._home, session.id)
            raise ConnectionError(result.message)
        return "told it by a prompt"

    def _queue_via_server(self, session: Session) -> bool:
        server = self._find_server(session)
        return server is not None and server.queue_message(session.id, notice_claims.NOTICE)

    def _find_server(self, session: Session) -> AgentServer | None:
        return next((server for server in self._sessions.list_servers() if server.has_thread(session.id)), None)
