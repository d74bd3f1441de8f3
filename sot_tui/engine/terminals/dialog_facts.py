"""Records in the registry when an agent opens or closes a dialog, in the cases that its hooks miss.

Other machines and clients learn of dialogs only from the registry; the local dashboard does not need it. The protocol
calls the two status updates `dialog` and `resumed`. An opening is recorded for a Claude Code terminal in the middle of
a turn, as the protocol requires. A closing is recorded for any session in which it is detected, because no hook runs
after "No" or Esc. Each change is recorded only after a short delay, because a hook fires before its dialog is drawn.
"""

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Any

from sot_tui.agents import catalog
from sot_tui.base.clock import Timestamp, parse_timestamp
from sot_tui.base.text import MAX_LINE_CHARS
from sot_tui.comm import facts, registry
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.engine.client import EventTopic
from sot_tui.fleet import from_registry
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.registry import RegistryEntry, RegistryReadStatus
from sot_tui.identity import entry_updates
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.values.fleet import Fleet

DEBOUNCE_SECS = 0.7
"""How long a change must persist before it is written."""

RETRY_SECS = 5.0


def find_unrecorded_dialog_changes(fleet: Fleet, waited: set[str]) -> dict[RegistryEntry, entry_updates.StatusUpdate]:
    """Return {entry: status update} for each dialog that has opened or closed without the registry recording it.

    `waited` holds the addresses of agents that were seen blocked by a dialog. It is updated in place.
    """
    missing: dict[RegistryEntry, entry_updates.StatusUpdate] = {}
    waited &= {
        handle
        for handle in waited
        if handle in fleet.registry_entries and fleet.registry_entries[handle].fact == "dialog"
    }
    if fleet.registry.status is not RegistryReadStatus.PRESENT or not (
        fleet.rows or fleet.sessions or fleet.session_links
    ):
        return missing
    for agent in get_roster(fleet):
        entry = agent.entry
        if entry.fact not in {"floor", "dialog"}:
            continue
        evidence = agent.evidence
        row = agent.row
        report = evidence.best_status_report
        is_screen_read = row is not None and catalog.get_agent_definition(row.agent).has_protocol_screen
        if report.is_blocked or evidence.screen.is_blocked:
            waited.add(entry.handle)
            if is_screen_read and entry.fact == "floor" and not evidence.ended:
                missing[entry] = entry_updates.StatusUpdate(
                    facts.StatusSubcommand.DIALOG, (evidence.screen.summary or report.summary)[:MAX_LINE_CHARS]
                )
        elif entry.fact == "dialog":
            # A report from before the dialog opened does not show that it has closed.
            newer = entry.handle in waited or report.since >= (parse_timestamp(entry.status_at) or 0.0)
            has_stopped = bool(report.state) and not report.unsure and newer
            is_screen_clear = is_screen_read and evidence.screen.source
            if has_stopped or evidence.ended or evidence.link.gone or is_screen_clear:
                missing[entry] = entry_updates.StatusUpdate(facts.StatusSubcommand.RESUMED)
    return missing


async def record_dialog_changes_forever(core: EngineCore, mark_healthy: Callable[[], None]) -> None:
    """Record opened and closed dialogs in the registry whenever an agent's state changes, until cancelled."""
    changed = asyncio.Event()
    waited = set[str]()
    with core.listening(changed.set):
        while True:
            changed.clear()
            before = find_unrecorded_dialog_changes(core.fleet, waited)
            await asyncio.sleep(DEBOUNCE_SECS)
            if before:
                # Only a change that has lasted through the delay is written.
                for entry, fact in find_unrecorded_dialog_changes(core.fleet, waited).items():
                    if before.get(entry) == fact:
                        await _write_status_to_registry(core, entry, fact)
            mark_healthy()
            if not before:
                await changed.wait()


async def _write_status_to_registry(core: EngineCore, entry: RegistryEntry, fact: entry_updates.StatusUpdate) -> None:
    def apply_status_if_entry_unchanged(stored: dict[str, Any], now: Timestamp) -> dict[str, Any] | None:
        if from_registry.parse_agent(entry.handle, stored) != entry:  # a hook has updated the entry since
            return None
        return facts.apply_status_to_registry_entry(stored, fact.verb, fact.text, "", now)

    await core.may_write.wait()
    write = partial(
        entry_updates.edit_registry_entry,
        core.home,
        entry.handle,
        None,
        apply_status_if_entry_unchanged,
        RegistryLockTimeout.TOUCH,
    )
    result = await core.run_registry_write("our own write (a dialog)", write)
    core.rescan_requested.set()
    if isinstance(result, registry.RegistryWriteFailed):
        core.log_event(
            EventTopic.WAKE, f"@{entry.handle}: its dialog was not stamped: {result.message}", succeeded=False
        )
        await asyncio.sleep(RETRY_SECS)
    else:
        message = "its question has closed" if fact.text is None else f"a dialog waits on you: {fact.text}"
        core.log_event(EventTopic.WAKE, f"@{entry.handle}: {message}")
