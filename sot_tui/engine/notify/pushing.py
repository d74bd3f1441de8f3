"""Sends phone notifications for agents' hooks, for engine events and at the end of quiet hours.

Hooks hand their events to the engine over a socket, and then rely on it to send the push (docs/reference/notifier.md).
So that socket is opened only if sending is configured and no standalone notification daemon (`notifyd`) runs.

`notify.engine_pushes` decides which engine events to push. Each is saved to disk, then passed to the sender as a
finished notification. All pushes share one sender, and so one rate limit per notification topic. Blocking work runs in
threads.
"""

import asyncio
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from typing import Any

from msgspec.structs import astuple

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.json_file import JsonFile
from sot_tui.comm import cursor, inbox, inbox_pages, questions
from sot_tui.engine.checks.pushes import CheckPushes
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.service_supervisor import wait_for_event
from sot_tui.engine.terminals.environment import agent_accounts
from sot_tui.fleet import labels, opened_mail
from sot_tui.fleet.status import limit_notices
from sot_tui.fleet.user_marks import UserMarks, UserPreferencesFile
from sot_tui.fleet.values.mail import MailCountStatus
from sot_tui.hooks import hook_entries, settings as hook_settings
from sot_tui.notify import (
    decision_log,
    delivery,
    engine_pushes,
    event as events,
    listening_socket,
    quiet,
    running_senders,
    sender,
    server,
    settings,
    unhooked_needs,
)
from sot_tui.notify.decide import BLOCKED, PushNotification
from sot_tui.notify.phone import switch
from sot_tui.notify.phone.budget import PushRateLimiter
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.values.fleet import Fleet

DRAIN_SECS = 6.0
"""How long shutdown waits for accepted pushes.

One attempt takes up to 5 s, and the next engine waits 10 s for the whole shutdown.
"""
TAKE_OVER_SECS = 1.0
"""How often to retry binding the hooks' socket while a `notifyd` has it."""
SOCKET_CHECK_SECS = 5.0
"""How often to check that the socket file has not been replaced."""
TICK_SECS = 5.0
"""The interval between rounds when nothing changes, needed because a held lock ages without any event."""
MAX_INBOX_LINES = 2000
"""The most lines of the user's inbox that one scan reads."""
_IF_DAMAGED = "move it aside"
"""The advice in the error message about a damaged `RECORD_FILE`."""
RECORD_FILE = "pushes.json"
"""The file in `tui/` that records which pushes were sent, keyed by the real path of the comm home."""
RECORD_BYTES = 1 << 22
"""The size limit of `RECORD_FILE`."""

_LOGGED_ERRORS = ("notify handler failed", "notify frame rejected", "notify ack failed", "decision log append failed")
"""The hook server's messages that go to the engine's event log; the others belong to the decision log."""


class PushService:
    """Sends the engine's push notifications. It is created only if a way to send them is configured.

    The engine runs `serve_hook_push_requests` and `send_pushes_for_engine_events` in the background. The result of each
    push is written to a log file that all engines on this machine read. If that fails, it goes to this engine's event
    log.

    The *record* holds the engine's queued and sent pushes, and is saved around each send so that none is repeated after
    a crash. The *gate* holds pushes back during quiet hours. The *budget* rations pushes while answering from the phone
    is on.
    """

    def __init__(  # noqa: PLR0913  (dependencies, and overrides for tests)
        self,
        home: CommHome,
        environ: Mapping[str, str],
        target: settings.PushTarget,
        *,
        what: str,
        fleet: Callable[[], Fleet],
        log_push: Callable[[str, bool], None],
        log_status: Callable[[str], None],
        tick_s: float | None = None,
        wedged_s: float = engine_pushes.WEDGED_SECS,
    ) -> None:
        """Set up the service without starting it.

        `what` is the kind of this process: "dashboard" or "daemon". `log_push` logs a line about one push notification,
        and `log_status` logs a line about the engine's state.
        """
        self._home = home
        self._environ = environ
        self._process_kind = what
        self._fleet = fleet
        self._log_push = log_push
        self._log_status = log_status
        self._tick_s = TICK_SECS if tick_s is None else tick_s
        self._wedged_s = wedged_s
        self.host = settings.short_host_name(home)
        self._state_dir = settings.notify_state_dir(environ)
        self._socket_path = settings.get_notify_socket_path(environ)
        self._gate = quiet.open_held_push_queue(home, environ, self._state_dir)
        self.sender = sender.PushSender.with_shared_rate_limit(home, self._state_dir, target, self.host)
        self.budget = PushRateLimiter(home, self._state_dir, self.sender)
        self._send = partial(self._gate.send_or_hold_push, self._send_notification)
        self.switch: switch.PhoneAnswerSettings | None = None
        """The settings for answering from the phone; None while that is off."""
        self.switched = asyncio.Event()
        """Set when answering from the phone was switched on or off."""
        self.buttons_fail = False
        """While the service that receives answers is failing, needs are pushed without buttons."""
        self._paused_until = 0.0
        """The end of the last rate-limit pause that was logged."""
        self._started = home.clock.now()
        self._server_thread = SingleThreadExecutor("notify")
        self._push_thread = SingleThreadExecutor("push")
        self._disk = SingleThreadExecutor("notify-disk")
        self._record: engine_pushes.PushQueueState | None = None
        """The queued and sent pushes; None until their file has been read."""
        self._scanned_inbox: object = None
        """The user's address and inbox summary when the inbox was last read."""
        self._check_pushes = CheckPushes(self.host, self._started)
        self._release_at = 0.0
        """When to look next whether the pushes held during quiet hours can be sent."""
        self._digest_failures = 0
        """How many attempts in a row have failed to send the held pushes. It determines the backoff."""
        self._stopped = False
        """Set at shutdown, after which the worker thread must not send or save anything more."""
        self._last_status = ""

    async def close(self, within: float) -> None:
        """Stop the worker threads, waiting up to `within` seconds for their work."""
        await asyncio.gather(
            *(executor.close(within) for executor in (self._server_thread, self._push_thread, self._disk))
        )

    # -- the hooks' socket -------------------------------------------------------------------------------------------

    async def serve_hook_push_requests(self, mark_healthy: Callable[[], None]) -> None:
        """Accept push requests from agents' hooks, unless a standalone notification daemon (`notifyd`) already does."""
        listening = await self._bind_hook_socket(mark_healthy)
        loop = asyncio.get_running_loop()

        def log_if_error(line: str) -> None:
            if any(message in line for message in _LOGGED_ERRORS):
                with suppress(RuntimeError):  # the loop is closed, so nobody would read the line
                    loop.call_soon_threadsafe(self._log_push, line, False)

        def ignore_dry_run_line(_line: str) -> None:
            """Discard a line that only a dry run would print."""

        setup = delivery.create_push_delivery_setup(
            self._home,
            self._environ,
            self._state_dir,
            self.host,
            self._send,
            say=ignore_dry_run_line,
            warn=log_if_error,
        )
        channel = setup.channel.replace(
            has_buttons=self._is_event_answerable_by_phone, is_checked=self._is_turn_checked
        )
        hook_server = server.NotifyServer(channel, log_if_error, cancel=setup.cancel, drain_secs=DRAIN_SECS)
        work = asyncio.ensure_future(self._server_thread.run(hook_server.serve, listening.listener))
        try:
            self._log_status_if_changed(f"the hooks' pushes are taken at {self._socket_path}")
            error = await self._wait_for_hook_server_exit(work, listening, mark_healthy)
        finally:
            hook_server.stop()
            await asyncio.wait({work}, timeout=DRAIN_SECS + 1)
            await self._disk.run(listening_socket.close_notify_socket, self._home, listening)
        raise UnreadableError(error or f"the socket {self._socket_path} was taken away")

    async def _wait_for_hook_server_exit(
        self, work: asyncio.Future[str], listening: listening_socket.NotifySocket, mark_healthy: Callable[[], None]
    ) -> str:
        """Wait until the hook server stops or its socket file is gone. Return the server's error, if any."""
        while not work.done():
            if not await self._disk.run(listening_socket.is_socket_file_unchanged, self._home, listening):
                return ""
            mark_healthy()
            await asyncio.wait({work}, timeout=SOCKET_CHECK_SECS)
        return work.result()

    async def _bind_hook_socket(self, mark_healthy: Callable[[], None]) -> listening_socket.NotifySocket:
        """Bind the socket for hooks' push requests. If another daemon has it, log that once and wait."""
        while True:
            # Pass no environment: a socket inherited from the service manager is for the control socket.
            bind = partial(listening_socket.open_notify_socket, self._home, {}, self._socket_path, self._process_kind)
            binding = asyncio.ensure_future(self._disk.run(bind))
            try:
                return await asyncio.shield(binding)
            except asyncio.CancelledError:
                # The engine is stopping, but the thread still finishes the bind. Nobody else could close that socket.
                with suppress(listening_socket.NotifySocketOpenError):
                    listening = await binding
                    await self._disk.run(listening_socket.close_notify_socket, self._home, listening)
                raise
            except listening_socket.NotifySocketInUse as taken:
                self._log_status_if_changed(
                    f"{taken.message}: this engine serves no hooks until it ends ({self._socket_path})"
                )
            mark_healthy()
            await asyncio.sleep(TAKE_OVER_SECS)

    def _is_turn_checked(self, event: events.NotifyEvent) -> bool:
        return event.session_id in unhooked_needs.list_checked_sessions(self._fleet())

    def _log_status_if_changed(self, message: str) -> None:
        if message != self._last_status:
            self._last_status = message
            self._log_status(message)

    # -- answers from the phone ----------------------------------------------------------------------------------------

    @property
    def _are_answer_buttons_enabled(self) -> bool:
        return bool(self.switch) and not self.buttons_fail

    def _is_event_answerable_by_phone(self, event: events.NotifyEvent) -> bool:
        return (
            self._are_answer_buttons_enabled
            and event.session_id in unhooked_needs.list_sessions_answerable_by_phone(self._fleet())
        )

    def _send_notification(self, notice: PushNotification) -> decision_log.PushSendResult:
        return self.budget.send_or_queue(notice) if self._are_answer_buttons_enabled else self.sender.send(notice)

    def is_in_quiet_hours(self) -> bool:
        """Return whether quiet hours currently delay pushes about agents waiting for the user. Reads the settings."""
        return self._gate.should_hold(BLOCKED)

    async def send_push_now(self, about: str, notice: PushNotification, actions: str, sequence: str = "") -> bool:
        """Send a push notification and return whether it was delivered. The caller must check the rate limit.

        Its buttons and body are not logged, because they may contain a command.
        """
        expected_switch = self.switch

        def send_and_log_push() -> bool:
            # The user may have turned phone answers off while this job waited for the thread.
            current_switch = switch.read_phone_answer_settings(self._home, self._environ, self.sender.target)
            if current_switch == expected_switch:
                sent = self.sender.send(notice, actions, sequence)
            else:
                sent = decision_log.PushSendResult(delivered=False)
            decision_log.log_engine_push_result(self._home, self._state_dir, about, notice.replace(body=""), sent)
            return sent.delivered

        return await self._push_thread.run(send_and_log_push)

    async def remove_notification(self, sequence: str) -> bool:
        """Remove a notification from the phone, if the rate limit allows. Return False if this should be retried."""
        return await self._push_thread.run(
            lambda: self.budget.try_use_push_allowance(need=False) and self.sender.remove_push_from_phones(sequence)
        )

    # -- engine events, and the end of quiet hours ---------------------------------------------------------------------

    async def send_pushes_for_engine_events(self, changed: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
        """Until cancelled, send phone notifications for new engine events, and a summary when quiet hours end.

        Checks at a regular interval, and at once when `changed` is set.
        """
        while True:
            changed.clear()
            current_switch = await self._push_thread.run(self._reload_push_topic)
            if current_switch != self.switch:
                self.switch = current_switch
                self.switched.set()
            warnings = await self._push_thread.run(self._load_push_queue_state)
            for warning in warnings:
                self._log_push(warning, False)
            await self._push_thread.run(self._queue_new_pushes, self._fleet())
            await self._send_due_pushes()
            if self._home.clock.monotonic() >= self._release_at:
                self._release_at = self._home.clock.monotonic() + quiet.RELEASE_SECS
                await self._send_push_shielded_from_cancel(self._send_quiet_hours_digest)
            await self._log_new_rate_limit_pause()
            mark_healthy()
            await wait_for_event(changed, self._tick_s)

    async def _send_due_pushes(self) -> None:
        while True:
            warning = await self._send_push_shielded_from_cancel(self._send_next_push)
            if warning is None:  # no push was due
                return
            if warning:
                self._log_push(warning, False)

    async def _log_new_rate_limit_pause(self) -> None:
        """Log a warning if the push server has refused us for sending too much, once for each pause."""
        pause = await self._push_thread.run(self.sender.current_rate_limit_pause)
        now = self._home.clock.now()
        if pause.refusals and pause.until != self._paused_until:
            self._paused_until = pause.until
            self._log_push(pause.format_warning(now), False)

    def _reload_push_topic(self) -> switch.PhoneAnswerSettings | None:
        """Start sending push notifications to the address (topic) that the user last saved in a dashboard.

        Return the settings for answering agents from the phone, or None if that feature is off.
        """
        if settings.read_saved_topic(self._home, self._environ):
            target = running_senders.resolve_engine_push_topic(self._home, self._environ, self._process_kind)
            if target:
                self.sender.switch_push_topic(self._home, self._state_dir, target)
        return switch.read_phone_answer_settings(self._home, self._environ, self.sender.target)

    async def _send_push_shielded_from_cancel(self, work: Callable[[], str | None]) -> str | None:
        """Send a push notification by running `work` in the worker thread, and return its result.

        On cancellation, wait up to `DRAIN_SECS` for `work`, so that the notification still gets one attempt at
        shutdown.
        """
        sending = asyncio.ensure_future(self._push_thread.run(work))
        try:
            return await asyncio.shield(sending)
        except asyncio.CancelledError:
            await asyncio.wait({sending}, timeout=DRAIN_SECS)
            if sending.done():
                sending.exception()  # retrieve it, so that asyncio does not warn
            self._stopped = True  # the push record now belongs to the next engine
            raise

    def _load_push_queue_state(self) -> list[str]:
        """Load the file of queued and sent pushes, once. Return warnings to log about interrupted pushes."""
        if self._record is not None:
            return []
        empty = engine_pushes.PushQueueState()
        home_path = self._home.disk.real_path(self._home.path)

        def decode_own_entry(by_home: Mapping[str, Any]) -> engine_pushes.PushQueueState:
            return engine_pushes.decode_push_queue_state(by_home[home_path]) if home_path in by_home else empty

        stored = self._open_push_queue_file().read_or_default_only_if_missing(decode_own_entry, empty, _IF_DAMAGED)
        self._record, lost = engine_pushes.drop_interrupted_pushes(stored)
        if not lost:
            return []
        return [f"{lost} of our own pushes were under way when the engine ended; none is sent twice"]

    def _queue_new_pushes(self, fleet: Fleet) -> None:
        """Queue pushes for new engine events. The queue is saved to disk before any of them is sent.

        The events are mail to the user, a stuck registry lock, waiting agents whose hooks send no push, usage limits
        and the results of checks.
        """
        record = self._require_push_queue_state()
        now = self._home.clock.now()
        handle = fleet.operator
        mail = fleet.get_mail(fleet.operator)
        is_mail_counted = bool(handle) and mail.count_status is MailCountStatus.COUNTED
        if is_mail_counted and (handle, mail) != self._scanned_inbox:
            record = self._add_mail_pushes(record, fleet, handle, mail.total, now)
        record = engine_pushes.queue_push_if_registry_lock_stuck(record, fleet.lock, self.host, now, self._wedged_s)
        # The user's marks are read only if a push needs them, and at most once in a round.
        read_marks = cache(UserPreferencesFile(self._home, self._environ).read)
        record = self._add_waiting_agent_pushes(record, fleet, now, read_marks)
        record = self._add_usage_limit_pushes(record, fleet, now)
        record = self._check_pushes.queue(record, fleet, now, read_marks)
        if record != self._record:
            self._save_push_queue_state(record)
        # This comes after the save, so that the inbox is scanned again if saving fails.
        if is_mail_counted:
            self._scanned_inbox = (handle, mail)

    def _add_mail_pushes(
        self, record: engine_pushes.PushQueueState, fleet: Fleet, handle: str, total: int, now: float
    ) -> engine_pushes.PushQueueState:
        """Return `record` with pushes for the new mail in the user's inbox, which has `total` lines."""

        def gets_push_with_buttons(scanned: engine_pushes.ScannedInboxLine) -> bool:
            # With buttons, a question gets a push of its own, from the service that receives the answers.
            return self._are_answer_buttons_enabled and bool(questions.parse_question(scanned.line, handle))

        new_lines, fingerprints = self._find_new_inbox_lines(record, handle, total)
        opened = opened_mail.read_marks(self._home, paths.tui_state_folder(self._environ)) if new_lines else ()
        unopened = (line for line in new_lines if opened_mail.OpenedMark(handle, *astuple(line.at)) not in opened)
        lines_to_push = [line for line in unopened if not gets_push_with_buttons(line)]
        find_program = partial(labels.find_program_at_address, fleet)
        return engine_pushes.queue_mail_pushes(
            record, handle, lines_to_push, fingerprints, self.host, now, find_program
        )

    def _add_waiting_agent_pushes(
        self, record: engine_pushes.PushQueueState, fleet: Fleet, now: float, read_marks: Callable[[], UserMarks]
    ) -> engine_pushes.PushQueueState:
        """Return `record` with pushes for the agents that need the user, and whose hooks send no push about it."""
        needs = unhooked_needs.build_pushes_for_waiting_agents(
            fleet,
            self.host,
            now,
            cache(self._is_event_pushed_by_agent_hooks),
            dialogs=not self._are_answer_buttons_enabled,
            read_marks=read_marks,
            started=self._started,
        )
        # A Codex dialog is known under two keys. Marking both keeps it from being pushed once under each.
        dialogs = list(unhooked_needs.iter_codex_dialog_dedup_keys(fleet, now))
        record = engine_pushes.record_pushed_dialogs(record, dialogs, has_buttons=self._are_answer_buttons_enabled)
        closed_dialogs = unhooked_needs.find_dedup_keys_of_closed_dialogs(fleet)
        record = engine_pushes.queue_pushes_for_waiting_agents(record, needs, closed_dialogs)
        # The dialogs that were just queued need their second key marked too.
        record = engine_pushes.record_pushed_dialogs(record, dialogs, has_buttons=self._are_answer_buttons_enabled)
        keys_by_login = unhooked_needs.group_dedup_keys_by_expired_login(fleet, now)
        return engine_pushes.record_shared_causes(record, keys_by_login)

    def _add_usage_limit_pushes(
        self, record: engine_pushes.PushQueueState, fleet: Fleet, now: float
    ) -> engine_pushes.PushQueueState:
        """Return `record` with a push for each usage limit that has not been reported yet."""
        for key, _, title, body in limit_notices.find_unreported_usage_limits(fleet, now, record.needs):
            push = engine_pushes.QueuedPush(key, engine_pushes.NEED, f"{title} · {self.host}", body, now)
            record = engine_pushes.queue_pushes_for_waiting_agents(record, [push], set())
        return record

    def _is_event_pushed_by_agent_hooks(self, event: str) -> bool:
        """Return whether Claude Code's hooks send a push for this event, in any account."""
        default_folder = catalog.DEFAULT.config_folder(self._environ)
        account_folders = dict(agent_accounts.list_accounts(self._environ)).values()
        for folder in {default_folder, *account_folders}:
            with suppress(RefusedError, UnreadableError):  # the agent cannot use such a file either
                read = hook_settings.read_settings(self._home, f"{folder}/{catalog.DEFAULT.hooks_file}")
                if hook_entries.has_push_notification_hook(read.settings, event):
                    return True
        return False

    def _find_new_inbox_lines(
        self, record: engine_pushes.PushQueueState, handle: str, total: int
    ) -> tuple[list[engine_pushes.ScannedInboxLine], list[engine_pushes.InboxLineFingerprint]]:
        """Return (inbox lines not yet checked for push notifications, fingerprints of all lines read).

        The fingerprints let the next call tell which lines are new. `total` is the inbox's line count, not counting a
        partly written line.
        """
        fingerprints = record.mail.get(handle, ())
        oldest_known_line = fingerprints[0].line if fingerprints else 0
        if handle not in record.mail:  # this inbox has never been scanned
            count = engine_pushes.MAX_MARKS
        elif oldest_known_line <= total:
            count = total - oldest_known_line + 1  # back to the oldest fingerprint, so that all can be compared
        else:  # the inbox has shrunk
            count = total
        lines = self._read_inbox_lines(handle, total, count)
        new_lines = engine_pushes.find_new_inbox_lines(fingerprints, lines)
        if new_lines is None:  # the inbox was truncated or replaced
            lines = self._read_inbox_lines(handle, total, total)
            new_lines = lines
        return new_lines, [line.at for line in lines]

    def _read_inbox_lines(self, handle: str, total: int, count: int) -> list[engine_pushes.ScannedInboxLine]:
        """Read the last `count` of an inbox's `total` lines, without marking them as read. Raises UnreadableError."""
        count = min(count, MAX_INBOX_LINES)
        if not total or count <= 0:
            return []
        peeked = inbox_pages.read_inbox_page_without_marking_read(self._home, handle, count, total + 1)
        if isinstance(peeked, inbox.InboxReadFailed):
            raise UnreadableError(f"the inbox of @{handle} could not be read: {peeked.why}")
        return [
            engine_pushes.ScannedInboxLine(
                engine_pushes.InboxLineFingerprint(line.number, cursor.compute_line_checksum(line.line)),
                line.line,
                line.read,
            )
            for line in peeked.lines
        ]

    def _send_next_push(self) -> str | None:
        """Send the next due push notification. Return None if none is due, "" on success, or else a warning to log."""
        record = self._require_push_queue_state()
        push = engine_pushes.find_next_due_push(record, self._home.clock.now())
        if push is None or self._stopped:
            return None
        # This is saved first, so that the next engine does not repeat a push that a crash interrupted.
        self._save_push_queue_state(engine_pushes.mark_push_as_sending(record, push))
        sent = self._send(push.as_push_notification)
        if sent.delivered or sent.postponed:
            updated = engine_pushes.remove_push(self._require_push_queue_state(), push)
        else:
            updated = engine_pushes.schedule_retry(self._require_push_queue_state(), push, self._home.clock.now())
        logged = decision_log.log_engine_push_result(
            self._home, self._state_dir, push.about, push.as_push_notification, sent, push.key
        )
        # Memory is updated even if the save below fails, so that a sent push is not sent again.
        self._record = updated
        if not self._stopped:
            self._save_push_queue_state(updated)
        reason = engine_pushes.REASONS[push.about] + sent.decision_log_suffix
        return "" if logged else f"{reason}: the decision log could not be written"

    def _send_quiet_hours_digest(self) -> None:
        """Send the held pushes as one summary, if quiet hours are over. A failed delivery is retried with backoff."""
        try:
            released = self._gate.send_digest(self.host, self.sender.send)
            if self.switch and not self._gate.is_in_quiet_hours():
                self.budget.send_digest(self.host)
        except OSError as error:
            raise UnreadableError(f"{self._gate.path} could not be read: {error.strerror}") from error
        if released is not None and not released.delivered:
            self._release_at = self._home.clock.monotonic() + engine_pushes.compute_retry_delay(self._digest_failures)
            self._digest_failures += 1
        else:
            self._digest_failures = 0

    # -- the push record -----------------------------------------------------------------------------------------------

    def _require_push_queue_state(self) -> engine_pushes.PushQueueState:
        if self._record is None:
            raise UnreadableError("the book of pushes is not read yet")
        return self._record

    def _open_push_queue_file(self) -> JsonFile:
        return JsonFile(self._home.disk, f"{paths.tui_state_folder(self._environ)}/{RECORD_FILE}", RECORD_BYTES)

    def _save_push_queue_state(self, record: engine_pushes.PushQueueState) -> None:
        """Save the list of queued and sent push notifications to disk, and then update the copy in memory.

        The file has one entry per mail folder. The entries of other mail folders are kept.
        """
        file = self._open_push_queue_file()
        by_home: dict[str, object] = file.read_or_default_only_if_missing(dict, {}, _IF_DAMAGED)
        by_home[self._home.disk.real_path(self._home.path)] = engine_pushes.encode_push_queue_state(record)
        file.write_or_raise_user_error(by_home)
        self._record = record
