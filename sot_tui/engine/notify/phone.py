"""Pushes agents' requests to the user's phone with answer buttons, and turns taps into answers.

Pushing and answering run concurrently, so a slow push server does not delay a tap. A tap becomes an ordinary
`AnswerAgentRequest` command, with the same checks: the request must still be pending, and an on-screen dialog is read
again before any key is typed.
"""

import asyncio
from collections import Counter
from collections.abc import Callable, Coroutine
from contextlib import suppress
from functools import partial

from sot_tui.base import config, paths
from sot_tui.base.json_file import DamagedFileError, JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.text import sanitize_line
from sot_tui.engine.answers.open_requests import EngineCommandRunner, OpenRequests, PendingRequestWithAgent
from sot_tui.engine.client import EventTopic
from sot_tui.engine.core import SHUTDOWN_SECS, EngineCore
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.service_supervisor import cancel_and_wait, wait_for_event
from sot_tui.fleet.labels import build_agent_label
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import is_snoozed
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.fleet.values.requests import KEYS, MAIL
from sot_tui.notify import engine_pushes, unhooked_needs
from sot_tui.notify.decide import BLOCKED, INFO, WARNING, PushNotification
from sot_tui.notify.phone import buttons, risk, switch
from sot_tui.notify.phone.button_registry import CHANGED, PushedButtonRegistry, PushWithButtonsRecord, StoredButtons
from sot_tui.notify.phone.buttons import PushTitleAndReplyTopic
from sot_tui.notify.phone.listener import PhoneTapListener
from sot_tui.notify.phone.project_paths import ProjectPathChecker
lazy from sot_tui.engine.notify.pushing import PushService

REAPPEAR_SECS = 20.0
"""How long after startup a request pushed by the previous engine may still reappear."""
SETTLE_SECS = 1.5
"""In away mode, how long to wait for an on-screen dialog to get an answer channel, or to close once answered."""
REMOVE_RETRY_SECS = 10.0
LOG_PREFIX = "by a push button"
TEST_TAP_MESSAGE = "Your tap arrived. Buttons work."


class PhoneButtonService:
    """Sends agents' requests to the user's phone as notifications with answer buttons, and handles the taps.

    The service restarts when the phone settings change.
    """

    def __init__(
        self, core: EngineCore, run_command: EngineCommandRunner, pusher: PushService, setup: switch.PhoneAnswerSettings
    ) -> None:
        self._core = core
        self._home = core.home
        self._pusher = pusher
        self._setup = setup
        self._target = pusher.sender.target
        self._buttons = PushedButtonRegistry(StoredButtons())
        self._file = JsonFile(core.home.disk, f"{paths.tui_state_folder(core.environ)}/buttons.json")
        self._changed = asyncio.Event()
        self._tapped = asyncio.Event()
        self._taps: dict[str, str] = {}
        self._requests = OpenRequests(core, run_command)
        self._missed: set[str] = set()
        """Needs that the previous engine pushed and this one has not seen yet."""
        self._started_at = core.home.clock.monotonic()
        self._retry_at = 0.0
        self._failures = 0
        self._remove_at = 0.0

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        """Send agents' requests to the phone and handle button taps, until the phone settings change."""
        with suppress(FileNotFoundError, DamagedFileError):
            saved = await self._core.run_in_thread("storage", partial(self._file.read, stored_as(StoredButtons)))
            # Buttons from before the phone answers were last set up are dropped.
            self._buttons = PushedButtonRegistry(saved if saved.switch == self._setup.trial else StoredButtons())
        untapped = {push.need for push in self._buttons.all if not push.used}
        self._missed = untapped | self._buttons.get_requests_awaiting_confirmation()
        # The first record stands for the test push, whose button belongs to no request.
        if not self._buttons.all:
            self._buttons.all.append(
                PushWithButtonsRecord("", f"sot-tui · {self._pusher.host}", 0.0, {self._setup.trial: 0})
            )
        await self._save_offered_buttons()
        call_soon: Callable[..., object] = asyncio.get_running_loop().call_soon_threadsafe
        listener = PhoneTapListener(
            self._setup.build_ntfy_topic_for_answers(self._target),
            partial(call_soon, self._queue_button_tap),
            partial(call_soon, self._log_tap_listener_status),
        )
        unsubscribe = self._core.subscribe_to_changes(self._changed.set)
        jobs = (self._push_requests_forever(mark_healthy), self._process_phone_taps(), self._pusher.switched.wait())
        tasks = [asyncio.create_task(job) for job in jobs]
        listener.start()
        try:
            finished, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            for task in finished:
                task.result()
        finally:
            listener.stop()
            unsubscribe()
            await cancel_and_wait(*tasks)

    async def _save_offered_buttons(self) -> None:
        fields = encode_value(self._buttons.to_stored(self._setup.trial))
        await self._core.run_in_thread("storage", partial(self._file.write, fields, stored_as(StoredButtons)))

    # Pending requests

    def _collect_pending_requests(self) -> dict[str, PendingRequestWithAgent]:
        """Return the open requests, keyed by a hash of their content. Also drops those that are back from `_missed`."""
        waiting = {
            switch.hash_secret((need.request.id, need.request.session, need.request.lines, need.request.options)): need
            for need in self._requests.list_all()
        }
        is_early = self._home.clock.monotonic() < self._started_at + REAPPEAR_SECS
        self._missed = self._missed - waiting.keys() if is_early else set()
        return waiting

    def _seconds_until_push(self, need: PendingRequestWithAgent, tapped: bool) -> float | None:
        """Return the seconds until an agent's request should be pushed to the phone, or None if it should not be."""
        fleet = self._core.fleet
        now = self._home.clock.now()
        request = need.request
        agent = get_roster(fleet).refresh(need.agent)
        if is_snoozed(agent):
            return None
        if request.channel == MAIL:
            # A recent question from an offline agent is still pushed, but gets new buttons only once they work.
            is_recent = now - request.since < engine_pushes.MAX_AGE_SECS and not (agent.host and tapped)
            return 0.0 if is_recent or agent.is_live(now) else None
        if fleet.is_away or request.channel == KEYS:
            return 0.0
        return max(0.0, request.since + unhooked_needs.DIALOG_DELAY_SECS - now)

    # -- pushing -----------------------------------------------------------------------------------------------------

    async def _push_requests_forever(self, mark_healthy: Callable[[], None]) -> None:
        """Keep the phone in step with the open requests, doing one thing in each round.

        The result of a tap goes first, then a confirming push, then a request that is due. Outdated notifications are
        removed only when there is nothing to send.
        """
        while True:
            self._changed.clear()
            await self._requests.refresh(
                SETTLE_SECS if self._core.fleet.is_away and not self._missed else unhooked_needs.DIALOG_DELAY_SECS
            )
            waiting = self._collect_pending_requests()
            pushed = self._buttons.get_already_pushed_request_keys()
            tries = Counter(push.need for push in self._buttons.all)
            tapped = {push.need for push in self._buttons.all if push.used}
            due = {
                key: self._seconds_until_push(need, key in tapped) for key, need in waiting.items() if key not in pushed
            }
            # The user has just asked for a confirming push, so neither quiet hours nor a snooze hold it back.
            confirming = next((key for key in self._buttons.get_requests_awaiting_confirmation() if key in due), "")
            # The least tried goes first, so that a push which the server refuses holds up no other.
            first = min((key for key, seconds in due.items() if seconds == 0), key=tries.__getitem__, default="")
            if first:
                is_quiet = await self._core.run_in_thread("storage", self._pusher.is_in_quiet_hours)
                if is_quiet:
                    first = ""
            first = confirming or first
            has_work = bool(first or self._buttons.notes)
            budget = self._pusher.budget
            may_try = self._home.clock.monotonic() >= self._retry_at
            if (
                has_work
                and may_try
                and await self._core.run_in_thread("storage", partial(budget.try_use_push_allowance, need=True))
            ):
                self._buttons.forget_oldest_pushes(waiting)
                if self._buttons.notes:
                    await self._push_result_of_button_tap()
                else:
                    await self._push_request_to_phone(first, waiting[first])
                continue
            budget.needs_wait = has_work
            mark_healthy()
            # A request that has not been read yet may have been pushed already.
            is_incomplete = self._requests.is_incomplete
            outdated = self._buttons.list_pushes_to_remove_from_phone(
                self._collect_pending_requests().keys() | self._missed
            )
            if outdated and not (has_work or is_incomplete) and self._home.clock.monotonic() >= self._remove_at:
                await self._remove_phone_notification(outdated[0])
                continue
            should_poll = has_work or outdated or self._missed or 0 in due.values()  # 0 means held by quiet hours
            timeout: float | None = 2 if should_poll else None
            if is_incomplete or any(due.values()):
                timeout = 0.5
            await wait_for_event(self._changed, timeout)

    async def _remove_phone_notification(self, push: PushWithButtonsRecord) -> None:
        if push.stands:
            push.stands = False  # if its request comes back, it is pushed again
            await self._save_offered_buttons()
        if await self._pusher.remove_notification(push.sequence):
            push.sequence = ""
            await self._save_offered_buttons()
        else:
            self._remove_at = self._home.clock.monotonic() + REMOVE_RETRY_SECS

    def _build_push_content(
        self, need: PendingRequestWithAgent, envelope: PushTitleAndReplyTopic, *, confirming: bool
    ) -> buttons.PushContent:
        """Build a phone notification's text and buttons. Blocks, because it reads files and settings from disk."""
        environ = self._core.environ
        user_allow_list = config.load_config(environ, self._home.disk).get_setting_as_lines("phone_allow")
        assessment = risk.assess_risk(need.request, ProjectPathChecker(need.agent.root, environ), user_allow_list)
        return buttons.build_push_content(need.request, assessment, envelope, confirming=confirming)

    def _build_push_title_and_reply_topic(self, title: str, tag: int) -> PushTitleAndReplyTopic:
        return PushTitleAndReplyTopic(
            title, self._setup.build_ntfy_topic_for_push_buttons(self._target), f"#{tag}" if tag else ""
        )

    async def _push_request_to_phone(self, key: str, need: PendingRequestWithAgent) -> None:
        request, agent = need
        marks = await self._core.run_in_thread("storage", UserPreferencesFile(self._home, self._core.environ).read)
        label = build_agent_label(self._core.fleet, agent, marks)
        if request.asker:
            label = label.replace(name=f"{label.name} ({request.asker})")
        name = label.as_sender if request.channel == MAIL else label.name_and_title
        title = f"{sanitize_line(name, 64)} · {self._pusher.host}"
        tag = self._buttons.choose_push_reference_number(key, self._collect_pending_requests().keys() | self._missed)
        confirming = key in self._buttons.get_requests_awaiting_confirmation()
        envelope = self._build_push_title_and_reply_topic(title, tag)
        body, labels = await self._core.run_in_thread(
            "storage", partial(self._build_push_content, need, envelope, confirming=confirming)
        )
        push, codes = self._buttons.register_push_and_button_codes(key, title, labels, self._home.clock.now())
        push.tag = tag
        push.confirms = confirming
        await self._save_offered_buttons()
        notice = PushNotification(envelope.numbered_title, body, BLOCKED)
        actions = envelope.build_ntfy_actions_header(zip(labels.values(), codes, strict=True))
        await self._send_push(
            engine_pushes.ASKED, notice, partial(self._buttons.mark_delivered, push), actions, push.sequence
        )

    async def _push_result_of_button_tap(self) -> None:
        notes = self._buttons.notes
        notice = PushNotification(*notes[0], INFO if TEST_TAP_MESSAGE in notes[0] else WARNING)
        await self._send_push(engine_pushes.TAPPED, notice, lambda: notes.pop(0))

    async def _send_push(
        self,
        about: str,
        notice: PushNotification,
        on_delivered: Callable[[], object],
        actions: str = "",
        sequence: str = "",
    ) -> None:
        async def send_push_or_schedule_retry() -> None:
            if await self._pusher.send_push_now(about, notice, actions, sequence):
                self._failures = 0
                on_delivered()
                await self._save_offered_buttons()
            else:
                self._retry_at = self._home.clock.monotonic() + engine_pushes.compute_retry_delay(self._failures) / 10
                self._failures += 1

        await _await_with_grace_period_on_cancel(send_push_or_schedule_retry())

    # -- answering ---------------------------------------------------------------------------------------------------

    def _log_tap_listener_status(self, error: str) -> None:
        message = f"push buttons cannot be heard ({error}); trying again" if error else "push buttons are heard again"
        self._core.apply_event(LogOnlyEvent(EventTopic.PUSH, message, not error))

    def _queue_button_tap(self, message_id: str, code: str) -> None:
        if self._buttons.find_push_for_button_tap(message_id, code):
            self._taps[message_id] = code
            self._tapped.set()

    async def _process_phone_taps(self) -> None:
        while True:
            await wait_for_event(self._tapped, 0.2 if self._taps else None)
            self._tapped.clear()
            self._collect_pending_requests()
            missed = self._missed  # fixed for the whole round, so that taps stay in order
            for message_id, code in list(self._taps.items()):
                push = self._buttons.find_push_for_button_tap(message_id, code)
                # A tap for a request that may still reappear after a restart is kept for a later round.
                if push is None or push.need not in missed:
                    del self._taps[message_id]
                    if push:
                        await _await_with_grace_period_on_cancel(
                            self._handle_button_tap(push, message_id, push.answers[switch.hash_secret(code)])
                        )

    async def _handle_button_tap(self, push: PushWithButtonsRecord, message_id: str, number: int) -> None:
        """Answer with option `number`, if the tap is valid and its request is still what the push showed.

        A push without a request is the test push.
        """
        core = self._core
        read_settings = partial(switch.read_phone_answer_settings, self._home, core.environ, self._target)
        if await core.run_in_thread("storage", read_settings) != self._setup:
            return  # phone answers were turned off or set up anew since the push
        waiting = self._collect_pending_requests()
        if not push.need:
            push.taps += (message_id,)
            self._buttons.mark_button_tap_handled(push, TEST_TAP_MESSAGE)
        elif reason := self._buttons.accept_button_tap(push, message_id, waiting, self._home.clock.now()):
            core.apply_event(LogOnlyEvent(EventTopic.ANSWER, f"{LOG_PREFIX}: {push.title}: {reason}", succeeded=False))
        elif not await self._is_button_still_valid(waiting[push.need], push, number):
            self._buttons.mark_button_tap_handled(push, CHANGED)
            core.apply_event(LogOnlyEvent(EventTopic.ANSWER, f"{LOG_PREFIX}: {push.title}: {CHANGED}", succeeded=False))
        elif number < 0:  # this button only asks for a second, confirming push
            push.awaits_confirmation = True
            self._buttons.mark_button_tap_handled(push, "")
        else:
            # The tap is saved as used before it is acted on, so that a restart cannot repeat it.
            await self._save_offered_buttons()
            outcome = await self._requests.answer(waiting[push.need], number)
            self._buttons.mark_button_tap_handled(
                push, "" if outcome.succeeded else f"Too late or refused: {sanitize_line(outcome.message, 400)}"
            )
        await self._save_offered_buttons()
        self._changed.set()

    async def _is_button_still_valid(
        self, need: PendingRequestWithAgent, push: PushWithButtonsRecord, number: int
    ) -> bool:
        """Return whether a button tapped on the phone would still be offered if its notification were built now.

        It may not be if a symlink or the allow-list has changed since the notification was sent.
        """
        compose = partial(
            self._build_push_content,
            need,
            self._build_push_title_and_reply_topic(push.title, push.tag),
            confirming=push.confirms,
        )
        return number in (await self._core.run_in_thread("storage", compose)).labels


async def run_phone_button_service(
    core: EngineCore, run_command: EngineCommandRunner, pusher: PushService, mark_healthy: Callable[[], None]
) -> None:
    """Run the service that sends phone notifications with answer buttons, until the phone settings change.

    If the service fails, notifications are sent without buttons until it recovers.
    """

    def on_healthy() -> None:
        pusher.buttons_fail = False
        mark_healthy()

    try:
        if pusher.switch:
            await PhoneButtonService(core, run_command, pusher, pusher.switch).run(on_healthy)
    except Exception:
        pusher.buttons_fail = True
        raise


async def _await_with_grace_period_on_cancel(work: Coroutine[None, None, None]) -> None:
    """Await `work`. If this task is cancelled, let `work` run for up to `SHUTDOWN_SECS` more.

    This lets it save its result before the service restarts.
    """
    task = asyncio.create_task(work)
    try:
        await asyncio.shield(task)
    except asyncio.CancelledError:
        await asyncio.wait({task}, timeout=SHUTDOWN_SECS)
        await cancel_and_wait(task)
        raise
