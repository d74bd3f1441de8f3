"""The engine's notifier duties: take the hooks' events, push its own, hear the buttons, and log every decision."""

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
"""Seconds between two looks at whether pushes can be sent, while they cannot: a secret's file may come later."""
DECISIONS_SECS = 2.0
"""Seconds between two looks at what the notifier decided."""


class Notifying:
    """These duties wait until `looked` is set, so that they do not delay the first frame."""

    def __init__(
        self, core: Core, looked: asyncio.Event, do: Do, by_phone: Callable[[bool], None], *, window: bool
    ) -> None:
        self._do, self._by_phone = do, by_phone
        self._core, self._home, self._environ = core, core.home, core.environ
        self._looked, self._window = looked, window
        self._pusher: Pusher | None = None
        self._made = asyncio.Event()
        self._decided = asyncio.Event()
        """Set by each decision: somebody has a topic, so there may be one for this engine now."""
        self.decisions = asyncio.Event()
        """Set once what the notifier decides is followed: what it decides from then on is told."""

    async def close(self) -> None:
        """Let a push that is under way finish."""
        if self._pusher is not None:
            await self._pusher.close(LEAVE_SECS)

    async def _pushes(self) -> Pusher:
        """Return the notifier of this engine, once there is something on the screen and somebody to send to."""
        await self._looked.wait()
        from sot_tui.notify import running_senders  # noqa: PLC0415  (behind the first handles on the screen)

        what = "dashboard" if self._window else "daemon"
        target = partial(running_senders.engines_target, self._home, self._environ, what)
        while (found := await self._core.run("desk", target)) is None:
            await until(self._decided, SENDER_SECS)
            self._decided.clear()
        from sot_tui.engine.pushing import Pusher  # noqa: PLC0415  (most people push nothing)

        if self._pusher is None:
            self._pusher = Pusher(
                self._home,
                self._environ,
                found,
                what=what,
                fleet=lambda: self._core.fleet,
                told=lambda words, good: self._core.tell(Happened(What.PUSH, words, good)),
                stands=lambda words: self._core.tell(Happened(What.ENGINE, words)),
            )
        self._made.set()
        return self._pusher

    async def follow(self, well: Callable[[], None]) -> None:
        """Tell each decision of the notifier from now on: of this engine, a `notifyd`, or a hook that had neither.

        All of them write one log, what the engine pushes by itself too. Every engine follows it, whether it hosts or
        only looks: the log is a file of this box, and a person reads the window that is open.
        """
        await self._looked.wait()
        from sot_tui.notify import decision_feed, settings  # noqa: PLC0415  (behind the first handles on the screen)

        following = decision_feed.Following(self._home, settings.state_base(self._environ))
        try:
            while True:
                for one in await self._core.run("log", following.news):
                    self._decided.set()
                    # By its own moment it is known again in the log of another engine.
                    now = self._home.clock.now()
                    at = None if one.at is None or one.at > now else one.at
                    self._core.tell(Happened(What.PUSH if one.pushed else What.UNPUSHED, one.words, one.good, at))
                self.decisions.set()
                well()
                await asyncio.sleep(DECISIONS_SECS)
        finally:
            following.close()

    async def notify(self, well: Callable[[], None]) -> None:
        """Take the hooks' events, where a sender is configured and nobody else takes them."""
        await (await self._pushes()).serve(well)

    async def answers(self, well: Callable[[], None]) -> None:
        """Take answers from away while they are switched on."""
        await self._made.wait()
        while pusher := self._pusher:
            pusher.switched.clear()
            self._by_phone(bool(pusher.switch))
            if pusher.switch:
                from sot_tui.engine.doors import phone  # noqa: PLC0415  (off for most people)

                await phone.keep(self._core, self._do, pusher, well)
            well()
            await pusher.switched.wait()

    async def push(self, well: Callable[[], None]) -> None:
        """Push what concerns the person and no hook tells of."""
        pusher, changed = await self._pushes(), asyncio.Event()
        unheard = self._core.listen(changed.set)
        try:
            await pusher.push(changed, well)
        finally:
            unheard()
