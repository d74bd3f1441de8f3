"""Refreshes the registry timestamps of the user and the running agents, so that they count as online (LIV-04).

Each refresh (heartbeat) writes the registry, and any write removes a registry lock left by a dead process. The user
should be the one to decide on that removal. So heartbeats pause while the dialog for removing the lock is open. They
also pause for up to five minutes if such a lock exists while a dashboard is open.

An agent may be idle for hours and counts as alive while it runs. Only `last_seen` of existing entries is updated: no
entry is created, and status fields and other machines' entries are not touched. If locking, reading or writing the
registry fails, the update is skipped (LIV-05). A warning with the addresses and the lock's message is then logged each
minute, because messages to an agent start failing once its `last_seen` is ten minutes old.
"""

import asyncio
from collections.abc import Callable, Sequence
from functools import partial

from sot_tui.base.clock import Clock, format_timestamp
from sot_tui.comm import registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.client import EventTopic
from sot_tui.engine.features import add_service
from sot_tui.engine.fleet_events import ServiceFailed
from sot_tui.engine.mail import operator
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.service_supervisor import wait_for_event, wait_for_next_poll
from sot_tui.fleet import from_registry, notice_policy
from sot_tui.fleet.lifecycle.status import can_mail_resume
from sot_tui.fleet.reading import scan
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.registry import RegistryReadStatus
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry_json import Registry
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.values.fleet import Fleet

TICK_SECS = 2.0
"""How often to check which rows are running (docs/reference/socket.md)."""
PASS_SECS = 60.0
"""How often `last_seen` is updated while the set of handles stays the same (LIV-04)."""
UPDATE_FAILED_WARNING = (
    "row liveness stamp failed: the comm registry could not be locked, read or written; once a row's last stamp is ten "
    "minutes old, sends to it fail as no live session"
)
"""The warning, worded exactly as other daemons log it (LIV-06)."""
DEAD_LOCK_SECS = 300.0
"""How long a dead holder's lock is left for the user to recover."""
_READ_SECS = 2.0
"""How long to wait for a readable registry before reporting that the user is not joined."""


class HeartbeatSchedule:
    """Decides when to update agents' `last_seen` times: when the set of agents changes, or after a minute.

    The minute is measured on both the monotonic and the wall clock. The monotonic clock stops while the machine sleeps,
    but `last_seen` keeps ageing.
    """

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._handles: tuple[str, ...] = ()
        self._unregistered: frozenset[str] = frozenset()
        self._last_monotonic = float("-inf")
        self._last_wall_time = float("-inf")

    def is_due(self, handles: tuple[str, ...], unregistered: frozenset[str] = frozenset()) -> bool:
        """Return whether `last_seen` should be updated now for these agent addresses.

        `unregistered` are those without a registry entry. An agent can be running before its entry is written, so the
        update is repeated when the entry appears.
        """
        if not handles and not self._handles:
            return False
        elapsed = max(self._clock.monotonic() - self._last_monotonic, abs(self._clock.now() - self._last_wall_time))
        return handles != self._handles or bool(self._unregistered - unregistered) or elapsed >= PASS_SECS

    def record_heartbeat_round(self, handles: tuple[str, ...], unregistered: frozenset[str] = frozenset()) -> None:
        """Record that an update of these agents' `last_seen` times was just attempted.

        Call this after a failure too, so that the retry waits until the next update is due.
        """
        self._handles = handles
        self._last_monotonic = self._clock.monotonic()
        self._last_wall_time = self._clock.now()
        self._unregistered = unregistered


def find_agents_awaiting_user_answer(fleet: Fleet) -> list[str]:
    """Return the addresses of running agents that were started outside sot-tui and wait for the user's answer."""
    return sorted({question.session for question in fleet.get_mail(fleet.operator).questions} & fleet.sessions.keys())


def find_resting_tasks(fleet: Fleet, now: float) -> list[str]:
    """Return the addresses of the tasks that were stopped only because they had finished, and that mail can resume."""
    return [agent.address for agent in get_roster(fleet) if agent.address and can_mail_resume(fleet, agent, now)]


def update_agents_last_seen(home: CommHome, handles: Sequence[str], host: str) -> str:
    """Set `last_seen` to now in the registry entries of `handles`, skipping those of other machines.

    Return a warning, or "" on success.
    """

    def set_last_seen_to_now(contents: Registry) -> bool:
        now = format_timestamp(home.clock.now())
        changed = False
        for handle in handles:
            entry = contents.entry(handle)
            if entry is not None and registry.entry_belongs_to_host(entry, host):
                contents.entries_by_handle[handle] = {**entry, "last_seen": now}
                changed = True
        return changed

    if not handles:
        return ""
    result = registry.update_registry(home, set_last_seen_to_now, RegistryLockTimeout.TOUCH)
    if not isinstance(result, registry.RegistryWriteFailed):
        return ""
    return f"{UPDATE_FAILED_WARNING} (handles: {', '.join(handles)}). {result.message}"


class RegistryHeartbeatSender:
    """Periodically updates `last_seen` in the registry for the user and for running agents, so they count as online."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._home = core.home
        self._real_home = core.home.disk.real_path(core.home.path)
        self._environ = core.environ
        self._config = core.settings.config
        self._mailroom = core.get(create_mail_service)
        self._home_initialized = core.home_ready
        self._interval_s = core.options.stamp_s
        self._window = False
        self._has_just_joined = False
        self._reachable = asyncio.Event()
        """Set once the user needs an address on this machine."""
        self._readable = asyncio.Event()
        """Set while the registry can be read."""
        self._unlisted = asyncio.Event()
        """Set when the user's entry is missing from the registry, so that it is added again."""

    def set_dashboard_open(self, is_open: bool) -> None:
        self._window = is_open
        if is_open:
            self.keep_user_reachable()

    def keep_user_reachable(self) -> None:
        """Keep the user's address live from now on, so that messages wait for them while they are away.

        Until somebody needs it, a machine without a user, such as a hub, gets no such address.
        """
        self._reachable.set()

    def publish_configured_user_address(self) -> None:
        """Tell dashboards the user's configured mail address, without adding it to the registry.

        Used until the user has joined.
        """
        host = self._core.fleet.host
        self._core.update_fleet(operator=from_registry.get_user_mail_address(host, self._config) if host else "")

    def on_registry_scanned(self) -> None:
        """Record whether the registry was readable, and register the user's address again if its entry is gone."""
        if self._core.fleet.registry.status is not RegistryReadStatus.PRESENT:
            self._readable.clear()
            return
        self._readable.set()
        user = self._core.fleet.registry_entries.get(self._core.fleet.operator)
        if user and user.root == self._real_home:  # an agent may have taken the address while it was free
            self.keep_user_reachable()
        if self._core.fleet.operator and user is None:
            if self._has_just_joined:
                # The first scan to end after a join may have read the registry before it, so look once more.
                self._core.rescan_requested.set()
            else:
                self._unlisted.set()
        self._has_just_joined = False

    async def send_user_heartbeats(self, mark_healthy: Callable[[], None]) -> None:
        """Register the user's mail address and refresh its timestamp each minute. Re-register it if removed."""
        await self._home_initialized.wait()
        await _mark_healthy_and_wait_for_event(self._reachable, mark_healthy)
        user = operator.get_user_identity(self._home, self._environ, self._config.get_str("operator"))
        while True:
            await self._wait_until_registry_readable()
            await self._core.may_write.wait()
            join = partial(operator.register_user_address, self._home, self._environ, user)
            async with self._core.joining:
                handle = await self._core.run_registry_write("our own write (join)", join)
                self._mailroom.user = user
            self._unlisted.clear()
            self._has_just_joined = True
            self._core.update_fleet(operator=handle)
            self._core.log_event(EventTopic.OPERATOR, f"joined as @{handle}")
            self._core.rescan_requested.set()
            mark_healthy()
            while not await wait_for_event(self._unlisted, self._interval_s):
                if await self._should_skip_heartbeat((user.handle,), self._interval_s):
                    continue
                await self._core.may_write.wait()
                touch = partial(registry.update_last_seen, self._home, user.handle)
                result = await self._core.run_registry_write("our own write (your stamp)", touch)
                if isinstance(result, registry.RegistryWriteFailed):
                    self._core.log_event(
                        EventTopic.OPERATOR, f"your stamp was missed: {result.message}", succeeded=False
                    )
                mark_healthy()

    async def send_agent_heartbeats(self, rows: RowManager, mark_healthy: Callable[[], None]) -> None:
        """Keep updating `last_seen` in the registry for running agents, so that they count as online.

        This covers agents in sot-tui's terminals, resting tasks, and agents elsewhere that can be notified of mail or
        await the user's answer. It pauses while a lock recovery dialog is open.
        """
        schedule = HeartbeatSchedule(self._home.clock)
        while True:
            notifiable = notice_policy.find_sessions_with_channel(self._core.fleet)
            outside = [handle for handle, session in notifiable.items() if not session.row]
            handles = (
                *await rows.addresses.read_running_agent_addresses(),
                *outside,
                *find_resting_tasks(self._core.fleet, self._home.clock.now()),
                *find_agents_awaiting_user_answer(self._core.fleet),
            )
            unregistered = frozenset(handle for handle in handles if handle not in self._core.fleet.registry_entries)
            is_due = schedule.is_due(handles, unregistered)
            if is_due and not await self._should_skip_heartbeat(handles, TICK_SECS):
                await self._core.may_write.wait()
                host = self._core.fleet.host
                write_heartbeats = partial(update_agents_last_seen, self._home, handles, host)
                warning = await self._core.run_registry_write(
                    "our own write (the stamps of the rows)", write_heartbeats
                )
                schedule.record_heartbeat_round(handles, unregistered)
                if warning:
                    self._core.log_event(EventTopic.ROW, warning, succeeded=False)
            mark_healthy()
            await wait_for_next_poll(TICK_SECS)

    async def _should_skip_heartbeat(self, handles: tuple[str, ...], next_s: float) -> bool:
        """Return whether to skip a heartbeat because a dead process has left the registry locked.

        Writing the heartbeat would remove that lock before the user has agreed to it. The heartbeat is never skipped if
        an address in `handles` would count as offline before the next one, due in `next_s` seconds.
        """
        if not self._window or self._config.get_str("clear_dead_locks") == "auto":
            return False
        current_lock = await self._core.run_in_thread("look", scan.read_registry_lock_state, self._home)
        clock = self._home.clock
        known_lock = self._core.fleet.lock
        waited = clock.monotonic() - known_lock.first_mono if known_lock.record == current_lock.record else 0.0
        if not current_lock.dead or waited + next_s > DEAD_LOCK_SECS:
            return False
        # Skipping must never let a handle go stale, as it could after a suspend: messages to it would be refused.
        current_registry = await self._core.run_in_thread("look", registry.read_registry, self._home)
        if isinstance(current_registry, registry.RegistryReadFailed):
            return True
        entries = filter(None, map(current_registry.entry, handles))
        return all(registry.is_entry_recently_seen(entry, clock.now() + next_s + PASS_SECS) for entry in entries)

    async def _wait_until_registry_readable(self) -> None:
        """Wait until the registry is readable. An unreadable registry is never written to or replaced."""
        while not await wait_for_event(self._readable, _READ_SECS):
            # On a busy machine, the first read may still be under way.
            if self._core.fleet.registry.status is RegistryReadStatus.UNREADABLE:
                message = "you are not joined while the registry cannot be read"
                self._core.apply_event(ServiceFailed("operator", message, self._home.clock.now()))
                await self._readable.wait()


async def _mark_healthy_and_wait_for_event(event: asyncio.Event, mark_healthy: Callable[[], None]) -> None:
    """Wait for `event`. If it is not set yet, first call `mark_healthy`, so the service is not shown as failed."""
    if not event.is_set():
        mark_healthy()
    await event.wait()


add_service("operator", lambda core, healthy: core.get(RegistryHeartbeatSender).send_user_heartbeats(healthy))
