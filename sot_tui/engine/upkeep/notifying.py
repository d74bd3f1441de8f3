"""The engine's notification services: push hook and engine events, receive phone answers, and log each decision."""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.engine.client import What
from sot_tui.engine.core import LEAVE_SECS
from sot_tui.engine.duties import until
from sot_tui.engine.next_fleet import Happened

if TYPE_CHECKING:
    from collections.abc import Callable

    from sot_tui.engine.core import Core
    from sot_tui.engine.doors.phone import Do
    from sot_tui.engine.pushing import Pusher

SENDER_SECS = 30.0
"""Interval between checks for a usable push sender while there is none. Its secret file may appear later."""
DECISIONS_SECS = 2.0
"""Interval between reads of the notifier's decision log."""


class Notifying:
    """The push notification services. They wait for the first scan, so that they do not delay the first frame."""

    def __init__(
        self,
        core: Core,
        first_scan_done: asyncio.Event,
        do: Do,
        set_phone_enabled: Callable[[bool], None],
        *,
        window: bool,
    ) -> None:
        self._do, self._by_phone = do, set_phone_enabled
        self._core, self._home, self._environ = core, core.home, core.environ
        self._looked, self._window = first_scan_done, window
        self._pusher: Pusher | None = None
        self._made = asyncio.Event()
        self._decided = asyncio.Event()
        """Set on each logged decision, which suggests that a push topic may now be configured."""
        self.decisions = asyncio.Event()
        """Set once the decision log is being followed. Decisions from then on appear in the event log."""

    async def close(self) -> None:
        """Wait briefly for a push in progress to finish."""
        if self._pusher is not None:
            await self._pusher.close(LEAVE_SECS)

    async def _pushes(self) -> Pusher:
        """Return this engine's pusher, waiting until the first scan is done and a push target is configured."""
        await self._looked.wait()
        from sot_tui.notify import running_senders  # noqa: PLC0415  (keeps it out of startup time)

        engine_kind = "dashboard" if self._window else "daemon"
        target = partial(running_senders.engines_target, self._home, self._environ, engine_kind)
        while (push_target := await self._core.run("desk", target)) is None:
            await until(self._decided, SENDER_SECS)
            self._decided.clear()
        from sot_tui.engine.pushing import Pusher  # noqa: PLC0415  (most users have no push notifications)

        if self._pusher is None:
            self._pusher = Pusher(
                self._home,
                self._environ,
                push_target,
                what=engine_kind,
                fleet=lambda: self._core.fleet,
                told=lambda message, good: self._core.tell(Happened(What.PUSH, message, good)),
                stands=lambda message: self._core.tell(Happened(What.ENGINE, message)),
            )
        self._made.set()
        return self._pusher

    async def follow(self, mark_healthy: Callable[[], None]) -> None:
        """Copy new notifier decisions to the event log, whether made by this engine, a `notifyd` or a hook.

        All of them write to one log file on this machine. Every engine follows it, even a read-only one, because the
        user reads whichever window is open.
        """
        await self._looked.wait()
        from sot_tui.notify import decision_feed, settings  # noqa: PLC0415  (keeps it out of startup time)

        feed = decision_feed.Following(self._home, settings.state_base(self._environ))
        try:
            while True:
                for decision in await self._core.run("log", feed.news):
                    self._decided.set()
                    # Keep the decision's own timestamp, so that it can be matched in another engine's log.
                    now = self._home.clock.now()
                    at = None if decision.at is None or decision.at > now else decision.at
                    self._core.tell(
                        Happened(What.PUSH if decision.pushed else What.UNPUSHED, decision.words, decision.good, at)
                    )
                self.decisions.set()
                mark_healthy()
                await asyncio.sleep(DECISIONS_SECS)
        finally:
            feed.close()

    async def notify(self, mark_healthy: Callable[[], None]) -> None:
        """Receive events from hooks, if a sender is configured and no other process receives them."""
        await (await self._pushes()).serve(mark_healthy)

    async def answers(self, mark_healthy: Callable[[], None]) -> None:
        """Receive answers from the user's phone while that feature is enabled."""
        await self._made.wait()
        while pusher := self._pusher:
            pusher.switched.clear()
            self._by_phone(bool(pusher.switch))
            if pusher.switch:
                from sot_tui.engine.doors import phone  # noqa: PLC0415  (off for most users)

                await phone.keep(self._core, self._do, pusher, mark_healthy)
            mark_healthy()
            await pusher.switched.wait()

    async def push(self, mark_healthy: Callable[[], None]) -> None:
        """Push the events that concern the user and that no hook reports."""
        pusher, changed = await self._pushes(), asyncio.Event()
        stop_listening = self._core.listen(changed.set)
        try:
            await pusher.push(changed, mark_healthy)
        finally:
            stop_listening()
