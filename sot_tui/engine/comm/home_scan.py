"""Keeps the agent registry, its lock and the unread counts up to date from the comm home.

The folder is polled every 2 s, and immediately after a file event. Events can be lost, so the poll is authoritative.
"""

import asyncio
import os
from collections.abc import Awaitable, Callable
from functools import partial

from sot_tui.base.errors import SotError, describe_error
from sot_tui.comm import registry
from sot_tui.engine.client import EventTopic
from sot_tui.engine.comm.home_watch import MailboxChangeTracker, watch_mail_folder
from sot_tui.engine.comm.registry_observer import RegistryAndLockReader
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed, ServiceRecovered, UnreadCountsUpdated
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.service_supervisor import wait_for_event, wait_for_next_poll
from sot_tui.fleet.reading.scan import LOCK_RECHECK_SECS
from sot_tui.fleet.values.registry_lock import RegistryLockPhase
from sot_tui.git.merges.pending.offers import read_offers
from sot_tui.git.merges.pending.shell_landings import read_landing_folders
lazy from sot_tui.engine.core import EngineCore

HELD_TICK_SECS = 0.5
"""The polling interval while the registry lock is held, so that the banner appears promptly."""
HEAD_START_SECS = 0.05
"""The pause after the first scan, so that the UI can draw it before other services compete for the interpreter."""


class MessageFolderScanner:
    """Polls the agent registry, counts unread mail, and watches the mail folder for file changes."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._home = core.home
        self._mailroom = core.get(create_mail_service)
        self._home_ready = core.home_ready
        self._tick_s = core.options.tick_s
        self.observer = RegistryAndLockReader(core.home)
        self.after_scan: list[Callable[[], Awaitable[None]]] = []
        """Each is awaited after every read of the registry."""
        self._mail_hint = asyncio.Event()
        self._mailboxes = MailboxChangeTracker()
        self.first_scan_done = asyncio.Event()
        self.mail_changed = asyncio.Event()
        """Set whenever an inbox has been counted again."""

    async def wait_briefly_for_first_scan(self) -> None:
        """Wait until the mail folder is set up, and then for a limited time until it has been scanned once."""
        await self._home_ready.wait()
        await wait_for_event(self.first_scan_done, self._tick_s)

    async def poll_registry(self, mark_healthy: Callable[[], None]) -> None:
        """Reread the agent registry and inspect its lock, at a regular interval and after every file change."""
        await self._home_ready.wait()
        self._core.update_fleet(live_secs=registry.read_agent_liveness_timeout())
        while True:
            self._core.rescan_requested.clear()
            await self._read_registry_and_landings()
            if not self.first_scan_done.is_set():
                await asyncio.sleep(HEAD_START_SECS)
                self.first_scan_done.set()
            for callback in self.after_scan:
                await callback()
            self._mail_hint.set()
            mark_healthy()
            free = self._core.fleet.lock.phase is RegistryLockPhase.FREE
            await wait_for_next_poll(self._tick_s if free else HELD_TICK_SECS, self._core.rescan_requested)

    async def count_unread_mail(self, mark_healthy: Callable[[], None]) -> None:
        """Count the unread messages in every inbox whose contents or read position have changed."""
        while True:
            await self._mail_hint.wait()
            self._mail_hint.clear()
            await self._count_changed_inboxes()
            mark_healthy()

    async def scan_now(self) -> None:
        """Read the registry, its lock and every inbox. The event of a file that was just written may be late."""
        await self._read_registry_and_landings()
        if self._core.fleet.lock.inspection_count == 1:  # only a second look tells a stuck lock from a brief write
            await asyncio.sleep(LOCK_RECHECK_SECS)
            await self._read_registry_and_landings()
        self._mailboxes.check_all_next()
        await self._count_changed_inboxes()

    async def _read_registry_and_landings(self) -> None:
        self._core.apply_event(await self._core.run_in_thread("look", self.observer.read_registry))
        self._core.log_unreported_stale_lock_removals()
        self._core.apply_event(await self._core.run_in_thread("look", self.observer.inspect_registry_lock))
        # They are read before mail is counted, which could otherwise start a turn of a task that is landing.
        try:
            landings = await self._core.run_in_thread("look", read_landing_folders, self._core.environ)
            offers = await self._core.run_in_thread("look", read_offers, self._core.environ)
        except (SotError, OSError) as error:
            message = f"landings that are under way are unknown: {describe_error(error)}"
            self._core.apply_event(ServiceFailed("landings", message, self._home.clock.now()))
            return
        self._core.apply_event(ServiceRecovered("landings"))
        if (landings, offers) != (self._core.fleet.shell_landings, self._core.fleet.offers):
            self._core.update_fleet(shell_landings=landings, offers=offers)

    async def _count_changed_inboxes(self) -> None:
        handles = self._core.fleet.registry_entries
        operator = self._core.fleet.operator
        count = partial(
            self._mailroom.count_mail_in_changed_inboxes,
            handles,
            self._mailboxes.take_mailboxes_to_check(handles),
            operator,
        )
        counted = await self._core.run_in_thread("count", count)
        if counted:
            self._core.apply_event(UnreadCountsUpdated(counted))
            self.mail_changed.set()

    async def watch_for_file_changes(self, mark_healthy: Callable[[], None]) -> None:
        """Trigger a reread of the registry and inboxes after each file change. A replaced folder is watched again."""
        await self.first_scan_done.wait()
        while True:
            if not self._core.fleet.is_host:
                await self._wait_for_mail_folder(mark_healthy)
            await watch_mail_folder(
                self._home,
                self._core.executors["watch"],
                self._core.rescan_requested.set,
                mark_healthy,
                self._mailboxes,
            )
            self._core.log_event(
                EventTopic.DUTY, "watch: a watched folder is another one than it was; it is watched anew"
            )

    async def _wait_for_mail_folder(self, mark_healthy: Callable[[], None]) -> None:
        """Wait until another process has created the comm home.

        A read-only engine never creates it.
        """
        while not await self._core.run_in_thread("watch", lambda: os.path.isdir(self._home.inbox_folder)):
            mark_healthy()
            await wait_for_next_poll(self._tick_s)


add_service("look", lambda core, healthy: core.get(MessageFolderScanner).poll_registry(healthy), writes=False)
add_service("mail", lambda core, healthy: core.get(MessageFolderScanner).count_unread_mail(healthy), writes=False)
add_service("watch", lambda core, healthy: core.get(MessageFolderScanner).watch_for_file_changes(healthy), writes=False)
