"""The engine's services that send push notifications, receive answers from the phone and log what was pushed."""

import asyncio
from collections.abc import Callable
from functools import partial

from sot_tui.engine.client import CommandOrigin, CommandOriginChannel, EventTopic
from sot_tui.engine.comm.heartbeats import RegistryHeartbeatSender
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.core import SHUTDOWN_SECS, EngineCore
from sot_tui.engine.features import add_service
from sot_tui.engine.service_supervisor import wait_for_next_poll
lazy from sot_tui.engine.notify import phone
lazy from sot_tui.engine.notify.pushing import PushService
lazy from sot_tui.notify import decision_feed, running_senders, settings

SENDER_SECS = 30.0
"""Interval between checks for a usable push sender while there is none. Its secret file may appear later."""
DECISIONS_SECS = 2.0
"""Interval between reads of the notifier's decision log."""


class NotificationServices:
    """Sends push notifications and receives phone answers. To keep startup fast, it waits until agents are scanned.

    Each public coroutine except `close` is a service of its own. They share one `PushService`, which is created only
    once a topic is configured.
    """

    def __init__(self, core: EngineCore) -> None:
        self._run_command = CommandContext(core, CommandOrigin(CommandOriginChannel.PHONE)).run_command
        self._keep_user_reachable = core.get(RegistryHeartbeatSender).keep_user_reachable
        self._core = core
        self._home = core.home
        self._environ = core.environ
        self._first_scan_done = core.get(MessageFolderScanner).first_scan_done
        self._window = core.options.has_window
        self._pusher: PushService | None = None
        self._pusher_ready = asyncio.Event()
        self._decided = asyncio.Event()
        """Set on each logged decision, which suggests that a push topic may now be configured."""
        self.following_decisions = asyncio.Event()
        """Set once the decision log is being followed. Decisions from then on appear in the event log."""

    async def close(self) -> None:
        """Wait briefly for a push in progress to finish."""
        if self._pusher is not None:
            await self._pusher.close(SHUTDOWN_SECS)

    async def _wait_for_push_service(self) -> PushService:
        """Return the push service, once agents have been scanned and a destination for notifications is configured."""
        await self._first_scan_done.wait()
        engine_kind = "dashboard" if self._window else "daemon"
        target = partial(running_senders.resolve_engine_push_topic, self._home, self._environ, engine_kind)
        while (push_target := await self._core.run_in_thread("storage", target)) is None:
            await wait_for_next_poll(SENDER_SECS, self._decided)
            self._decided.clear()
        if self._pusher is None:
            self._pusher = PushService(
                self._home,
                self._environ,
                push_target,
                what=engine_kind,
                fleet=lambda: self._core.fleet,
                log_push=lambda message, succeeded: self._core.log_event(EventTopic.PUSH, message, succeeded),
                log_status=lambda message: self._core.log_event(EventTopic.ENGINE, message),
            )
        self._pusher_ready.set()
        return self._pusher

    async def log_push_decisions(self, mark_healthy: Callable[[], None]) -> None:
        """Copy each decision to send or skip a push notification into the event log.

        The decisions are read from one file, which this machine's engines, hooks and notification daemon all write to.
        Read-only engines copy them too, so that they appear in whichever dashboard the user has open.
        """
        await self._first_scan_done.wait()
        feed = decision_feed.DecisionLogFollower(self._home, settings.notify_state_dir(self._environ))
        try:
            while True:
                for decision in await self._core.run_in_thread("log", feed.read_new_entries):
                    self._decided.set()
                    # Keep the decision's own timestamp, so that it can be matched in another engine's log.
                    now = self._home.clock.now()
                    at = None if decision.at is None or decision.at > now else decision.at
                    self._core.log_event(
                        EventTopic.PUSH if decision.pushed else EventTopic.UNPUSHED,
                        decision.message,
                        decision.succeeded,
                        at,
                    )
                self.following_decisions.set()
                mark_healthy()
                await wait_for_next_poll(DECISIONS_SECS)
        finally:
            feed.close()

    async def receive_agent_hook_events(self, mark_healthy: Callable[[], None]) -> None:
        """Receive events from agents' hooks, if push notifications are on and no other process receives them."""
        pusher = await self._wait_for_push_service()
        await pusher.serve_hook_push_requests(mark_healthy)

    async def receive_phone_answers(self, mark_healthy: Callable[[], None]) -> None:
        """Receive answers from the user's phone while that feature is enabled."""
        await self._pusher_ready.wait()
        while pusher := self._pusher:
            pusher.switched.clear()
            if pusher.switch:
                self._keep_user_reachable()
                await phone.run_phone_button_service(self._core, self._run_command, pusher, mark_healthy)
            mark_healthy()
            await pusher.switched.wait()

    async def send_pushes_for_engine_events(self, mark_healthy: Callable[[], None]) -> None:
        """Send push notifications for the events that concern the user and that no agent hook reports."""
        pusher = await self._wait_for_push_service()
        changed = asyncio.Event()
        with self._core.listening(changed.set):
            await pusher.send_pushes_for_engine_events(changed, mark_healthy)


add_service("decisions", lambda core, healthy: core.get(NotificationServices).log_push_decisions(healthy), writes=False)
add_service("notify", lambda core, healthy: core.get(NotificationServices).receive_agent_hook_events(healthy))
add_service("push", lambda core, healthy: core.get(NotificationServices).send_pushes_for_engine_events(healthy))
add_service("answers", lambda core, healthy: core.get(NotificationServices).receive_phone_answers(healthy))
