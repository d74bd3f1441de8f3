"""The one function that makes the next fleet: what each event changes, and what it never does."""

import pytest

from sot_tui.engine.fleet_events import (
    FleetEvent,
    FleetFieldsUpdated,
    RegistryLoaded,
    RegistryLoadFailed,
    RegistryLockInspected,
    ServiceFailed,
    ServiceRecovered,
    UnreadCountsUpdated,
    apply_event_to_fleet,
)
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockState
from sot_tui.fleet.values.states import State
from sot_tui.fleet.values.terminals import RowSnapshot

ANNA = RegistryEntry("anna", state=State.IDLE)
BEA = RegistryEntry("bea", state=State.WORKING)
HELD = RegistryLockState(RegistryLockPhase.HELD, record="box:m:b:n:1:2", holder="box pid 1 start 2", age_s=0.1)


def folded(*events: FleetEvent, start: Fleet | None = None) -> Fleet:
    fleet = start or Fleet()
    for event in events:
        fleet = apply_event_to_fleet(fleet, event)
    return fleet


def read(*agents: RegistryEntry, at: float = 10.0) -> RegistryLoaded:
    return RegistryLoaded(frozendict({one.handle: one for one in agents}), 1, at)


def test_agents_of_the_registry_are_sorted_by_handle() -> None:
    fleet = folded(read(BEA, ANNA))
    assert list(fleet.registry_entries) == ["anna", "bea"]
    assert fleet.registry == RegistryReadResult(RegistryReadStatus.PRESENT, 10.0, version=1)
    assert fleet.revision == 1


def test_unreadable_registry_keeps_the_last_good_agents_with_their_age() -> None:
    """WRI-11: failing to read the registry does not mean that an entry is gone."""
    fleet = folded(read(ANNA), RegistryLoadFailed(missing=False, reason="it is empty"))
    assert list(fleet.registry_entries) == ["anna"]
    assert fleet.registry == RegistryReadResult(
        RegistryReadStatus.UNREADABLE, 10.0, missing=False, error="it is empty", version=1
    )
    again = folded(read(ANNA, at=20.0), start=fleet)
    assert again.registry.status is RegistryReadStatus.PRESENT
    assert again.revision == fleet.revision + 1


def test_registry_that_is_unreadable_from_the_start_has_no_good_snapshot() -> None:
    fleet = folded(RegistryLoadFailed(missing=True, reason="it is missing"))
    assert (fleet.registry.read_at, fleet.registry.missing, dict(fleet.registry_entries)) == (None, True, {})


def test_unchanged_registry_notifies_nobody_and_refreshes_its_age() -> None:
    first = folded(read(ANNA))
    second = folded(read(ANNA, at=12.0), start=first)
    assert second.revision == first.revision
    assert second.registry.read_at == 12.0


def test_mail_count_is_kept_with_its_handle_and_removed_with_it() -> None:
    fleet = folded(
        read(ANNA, BEA),
        UnreadCountsUpdated({"anna": InboxSummary(MailCountStatus.COUNTED, 2), "nobody": InboxSummary()}),
    )
    assert dict(fleet.mail) == {"anna": InboxSummary(MailCountStatus.COUNTED, 2)}
    assert dict(folded(read(BEA), start=fleet).mail) == {}


@pytest.mark.parametrize("trust", [MailCountStatus.BUSY, MailCountStatus.FAULT])
def test_last_good_count_stays_if_mail_cannot_be_counted(trust: MailCountStatus) -> None:
    fleet = folded(
        read(ANNA),
        UnreadCountsUpdated({"anna": InboxSummary(MailCountStatus.COUNTED, 2, "o")}),
        UnreadCountsUpdated({"anna": InboxSummary(trust, error="w")}),
    )
    assert fleet.mail["anna"] == InboxSummary(trust, 2, "o", "w")


def test_seeing_the_same_lock_record_again_raises_its_count_and_age() -> None:
    fleet = folded(RegistryLockInspected(HELD, 100.0), RegistryLockInspected(HELD, 102.5))
    assert (fleet.lock.inspection_count, fleet.lock.age_s, fleet.lock.is_stuck) == (2, 2.5, True)


def test_counting_restarts_for_another_lock_holder() -> None:
    fleet = folded(RegistryLockInspected(HELD, 100.0), RegistryLockInspected(HELD.replace(record="other"), 103.0))
    assert (fleet.lock.inspection_count, fleet.lock.is_stuck) == (1, False)


def test_one_sighting_of_an_old_lock_file_raises_no_banner() -> None:
    """A clock of the file server that is far behind makes every lock look old."""
    fleet = folded(RegistryLockInspected(HELD.replace(age_s=3600.0), 100.0))
    assert not fleet.lock.is_stuck


def test_nothing_of_the_holder_stays_once_the_lock_is_free() -> None:
    free = RegistryLockState(RegistryLockPhase.FREE)
    assert (
        folded(
            RegistryLockInspected(HELD, 1.0), RegistryLockInspected(HELD, 9.0), RegistryLockInspected(free, 9.5)
        ).lock
        == free
    )


def test_change_only_in_the_locks_age_notifies_nobody() -> None:
    fleet = folded(RegistryLockInspected(HELD, 100.0), RegistryLockInspected(HELD, 103.0))
    assert folded(RegistryLockInspected(HELD.replace(age_s=5.0), 105.0), start=fleet).revision == fleet.revision


def test_one_sighting_of_a_brief_write_lock_notifies_nobody() -> None:
    """Fifty writes a second would otherwise be a hundred repaints."""
    free = folded(RegistryLockInspected(RegistryLockState(RegistryLockPhase.FREE), 100.0))
    met = folded(RegistryLockInspected(HELD, 101.0), start=free)
    another = folded(RegistryLockInspected(HELD.replace(record="other"), 101.1), start=met)
    again = folded(RegistryLockInspected(RegistryLockState(RegistryLockPhase.FREE), 101.2), start=another)
    assert {free.revision} == {fleet.revision for fleet in (met, another, again)}
    assert folded(RegistryLockInspected(HELD, 101.5), start=met).revision > met.revision


def test_lasting_error_keeps_its_start_time_and_goes_when_fixed() -> None:
    fleet = folded(ServiceFailed("watch", "a", 1.0), ServiceFailed("mail", "b", 2.0), ServiceFailed("watch", "c", 3.0))
    assert [(fault.service, fault.message, fault.since) for fault in fleet.service_failures] == [
        ("mail", "b", 2.0),
        ("watch", "c", 1.0),
    ]
    assert folded(ServiceRecovered("watch"), ServiceRecovered("mail"), start=fleet).service_failures == ()


def test_repeated_report_of_a_healthy_service_notifies_nobody() -> None:
    fleet = folded(read(ANNA))
    assert folded(ServiceRecovered("watch"), start=fleet) == fleet


def test_known_operator_is_in_the_fleet() -> None:
    assert folded(FleetFieldsUpdated({"operator": "me"})).operator == "me"


def test_changed_row_is_visible_to_the_user() -> None:
    row = RowSnapshot("ws-a-1", "a", "a", "/a", "claude", "starting", "a-box")
    fleet = folded(FleetFieldsUpdated({"rows": {row.id: row}}))
    assert dict(fleet.rows) == {"ws-a-1": row}
    again = folded(FleetFieldsUpdated({"rows": {row.id: row}}), start=fleet)
    assert again.revision == fleet.revision
    after = folded(FleetFieldsUpdated({"rows": {row.id: row.replace(phase="ready")}}), start=fleet)
    assert after.revision == fleet.revision + 1
    assert dict(folded(FleetFieldsUpdated({"rows": {}}), start=after).rows) == {}


@pytest.mark.parametrize("name", sorted(set(Fleet.__struct_fields__) - {"revision", "registry", "lock"}))
def test_revision_rises_when_any_field_changes(name):
    assert apply_event_to_fleet(Fleet(), FleetFieldsUpdated({name: "another value"})).revision == 1
    assert apply_event_to_fleet(Fleet(), FleetFieldsUpdated({name: getattr(Fleet(), name)})).revision == 0


def test_fleet_does_not_change_if_the_mapping_of_an_update_is_mutated_later():
    rows = {}
    fleet = apply_event_to_fleet(Fleet(), FleetFieldsUpdated({"rows": rows}))
    rows["late"] = None
    assert not fleet.rows
