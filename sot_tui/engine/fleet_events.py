"""Events that change the fleet, and the pure function that applies one.

To simply replace fields, no event is needed: call `core.update_fleet(is_away=True)`. An event class exists where a
change needs logic or a line in the event log. Only a change that the user can see raises the fleet's revision number
and calls the listeners. If the registry is unreadable, the fleet keeps the agents from the last successful read, with
the time of that read (WRI-11).
"""

from collections.abc import Mapping
from typing import Any, assert_never

from sot_tui.base.records import Record
from sot_tui.fleet.values.engine import EngineRole, ServiceFailure
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import (
    RegistryLockPhase,
    RegistryLockRemoval,
    RegistryLockState,
    update_lock_state_from_inspection,
)
lazy from sot_tui.command_types.events import EventTopic
lazy from sot_tui.fleet.values.fleet import Fleet


class FleetFieldsUpdated(Record):
    """An event that replaces named fields of the fleet."""

    fields: Mapping[str, Any]


class RegistryLoaded(Record):
    """An event that carries the contents of the agent registry after a successful read."""

    agents: Mapping[str, RegistryEntry]
    version: object
    at: float


class RegistryLoadFailed(Record):
    missing: bool
    reason: str
    no_home: bool = False


class UnreadCountsUpdated(Record):
    """An event with new unread counts for the inboxes that have changed."""

    mail: Mapping[str, InboxSummary]


class RegistryLockInspected(Record):
    """An event with the result of inspecting the registry lock.

    `apply_event_to_fleet` later fills in two fields of `seen`: how many inspections have found this same lock
    (`inspection_count`), and when the first one did (`first_mono`).
    """

    seen: RegistryLockState
    mono: float
    cleared: RegistryLockRemoval | None = None


class ServiceFailed(Record):
    service: str
    message: str
    at: float


class ServiceRecovered(Record):
    service: str


class LogOnlyEvent(Record):
    """An event that only adds a line to the event log, and changes no agent's state."""

    topic: EventTopic
    text: str
    succeeded: bool = True
    at: float | None = None
    """Seconds since the epoch; None means now."""


class EngineRoleDecided(Record):
    """An event that says whether this engine may write or is read-only, and why. A change between the two is logged."""

    role: EngineRole
    reason: str = ""


type FleetEvent = (
    FleetFieldsUpdated
    | RegistryLoaded
    | RegistryLoadFailed
    | UnreadCountsUpdated
    | RegistryLockInspected
    | ServiceFailed
    | ServiceRecovered
    | LogOnlyEvent
    | EngineRoleDecided
)


def apply_event_to_fleet(fleet: Fleet, event: FleetEvent) -> Fleet:
    """Return the fleet as it is after an event.

    Its revision number goes up only if the user can see the change.
    """
    match event:
        case FleetFieldsUpdated(fields):
            after = fleet.replace(**{name: _freeze_mapping(value) for name, value in fields.items()})
        case RegistryLoaded():
            after = _apply_registry_loaded_event(fleet, event)
        case RegistryLoadFailed(missing, reason, no_home):
            state = fleet.registry.replace(
                status=RegistryReadStatus.UNREADABLE, missing=missing, error=reason, no_home=no_home
            )
            after = fleet.replace(registry=state)
        case UnreadCountsUpdated(mail):
            after = _apply_mail_counts(fleet, mail)
        case RegistryLockInspected(seen, mono, cleared):
            after = fleet.replace(
                lock=update_lock_state_from_inspection(fleet.lock, seen, mono),
                last_lock_removal=cleared or fleet.last_lock_removal,
            )
        case ServiceFailed(service, message, at):
            after = _apply_service_failure(fleet, service, message, at)
        case ServiceRecovered(service):
            after = fleet.replace(
                service_failures=tuple(failure for failure in fleet.service_failures if failure.service != service)
            )
        case EngineRoleDecided(role, reason):
            after = fleet.replace(role=role, read_only_reason=reason)
        case LogOnlyEvent():
            return fleet
        case _:
            assert_never(event)
    if _strip_fields_changing_every_poll(fleet) == _strip_fields_changing_every_poll(after):
        return after
    return after.replace(revision=fleet.revision + 1)


def _strip_fields_changing_every_poll(fleet: Fleet) -> tuple[Fleet, bool]:
    """Blank out the fields that change with every poll, so that they alone do not cause a repaint."""
    # A lock that was seen only once is probably a write in progress.
    lock = _FREE if fleet.lock.inspection_count == 1 else fleet.lock
    untimed_lock = lock.replace(age_s=0.0, inspection_count=0, first_mono=0.0, inspected_at=0.0)
    return fleet.replace(registry=fleet.registry.replace(read_at=None), lock=untimed_lock), lock.is_stuck


_FREE = RegistryLockState(RegistryLockPhase.FREE)


def _freeze_mapping(value: Any) -> Any:
    return frozendict(value) if isinstance(value, Mapping) else value


def _apply_registry_loaded_event(fleet: Fleet, event: RegistryLoaded) -> Fleet:
    state = RegistryReadResult(RegistryReadStatus.PRESENT, event.at, version=event.version)
    if event.agents == fleet.registry_entries:
        return fleet.replace(registry=state)
    agents = frozendict({handle: event.agents[handle] for handle in sorted(event.agents)})
    mail = frozendict({handle: mail for handle, mail in fleet.mail.items() if handle in agents})
    return fleet.replace(registry_entries=agents, mail=mail, registry=state)


def _apply_mail_counts(fleet: Fleet, counts: Mapping[str, InboxSummary]) -> Fleet:
    mail = dict(fleet.mail)
    for handle, new in counts.items():
        if handle not in fleet.registry_entries:
            continue
        old = fleet.get_mail(handle)
        # A failed count is not 0: the last good numbers stay, and `count_status` marks them as stale.
        succeeded = new.count_status is MailCountStatus.COUNTED
        kept = new.replace(unread=old.unread, oldest=old.oldest, total=old.total, not_news=old.not_news)
        mail[handle] = new if succeeded else kept.replace(asked=old.asked, newest_at=old.newest_at)
    return fleet.replace(mail=frozendict(mail))


def _apply_service_failure(fleet: Fleet, service: str, message: str, at: float) -> Fleet:
    # A service that fails again keeps the time of its first failure.
    since = next((failure.since for failure in fleet.service_failures if failure.service == service), at)
    others = (failure for failure in fleet.service_failures if failure.service != service)
    return fleet.replace(service_failures=(*others, ServiceFailure(service, message, since)))
