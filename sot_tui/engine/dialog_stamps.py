"""Writes the `dialog` and `resumed` facts to the registry for sessions whose hooks do not.

The local list does not need these facts, but other machines and clients have no other source. A dialog in a working
Claude Code row is recorded, as the contract requires. The end of a dialog is recorded for every session where it is
detected, because no hook runs after "No" or Esc. Each change must persist briefly first, because a hook fires before
its dialog is drawn.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base.clock import seconds_of
from sot_tui.base.text import LINE_LIMIT
from sot_tui.comm import facts, registry
from sot_tui.comm.facts import Verb
from sot_tui.comm.registry_lock import Wait
from sot_tui.engine.client import What
from sot_tui.engine.next_fleet import Happened
from sot_tui.fleet import registry_entry, state as rules
from sot_tui.fleet.values import Reading
from sot_tui.session import stamping
from sot_tui.session.stamping import Said

if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from sot_tui.base.clock import Stamp
    from sot_tui.engine.core import Core
    from sot_tui.fleet.values import Agent, Fleet

STAND_SECS = 0.7
"""How long a change must persist before it is written."""

RETRY_SECS = 5.0


def owed(fleet: Fleet, waited: set[str]) -> dict[Agent, Said]:
    """Return the `dialog` and `resumed` facts that registry entries are missing.

    `waited` is updated in place: it holds the handles whose agents were seen waiting at the recorded dialog.
    """
    missing: dict[Agent, Said] = {}
    waited &= {handle for handle in waited if handle in fleet.agents and fleet.agents[handle].fact == "dialog"}
    if fleet.registry.reading is not Reading.PRESENT or not (fleet.rows or fleet.sessions or fleet.links):
        return missing
    for agent in fleet.agents.values():
        if agent.fact not in {"floor", "dialog"}:
            continue
        evidence, row = rules.evidence_of(fleet, agent), rules.row_of(fleet, agent)
        report, is_screen_read = evidence.spoken, row is not None and catalog.table_of(row.agent).woken
        if report.asks or evidence.screen.asks:
            waited.add(agent.handle)
            if is_screen_read and agent.fact == "floor" and not evidence.ended:
                missing[agent] = Said(Verb.DIALOG, (evidence.screen.says or report.says)[:LINE_LIMIT])
        elif agent.fact == "dialog":
            newer = agent.handle in waited or report.since >= (seconds_of(agent.status_at) or 0.0)
            has_stopped = bool(report.state) and not report.unsure and newer
            if has_stopped or evidence.ended or evidence.link.gone or (is_screen_read and evidence.screen.source):
                missing[agent] = Said(Verb.RESUMED)
    return missing


async def keep(core: Core, mark_healthy: Callable[[], None]) -> None:
    """Write missing dialog facts to the registry whenever the fleet changes, until cancelled."""
    changed, waited = asyncio.Event(), set[str]()
    unsubscribe = core.listen(changed.set)
    try:
        while True:
            changed.clear()
            before = owed(core.fleet, waited)
            await asyncio.sleep(STAND_SECS)
            for agent, fact in owed(core.fleet, waited).items() if before else ():
                if before.get(agent) == fact:
                    await _write(core, agent, fact)
            mark_healthy()
            if not before:
                await changed.wait()
    finally:
        unsubscribe()


async def _write(core: Core, agent: Agent, fact: Said) -> None:
    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any] | None:
        is_unchanged = (
            registry_entry.agent(agent.handle, entry) == agent
        )  # otherwise a hook has updated the entry since
        return facts.apply(entry, fact.verb, fact.text, "", now) if is_unchanged else None

    await core.may_write.wait()
    write = partial(stamping.write, core.home, agent.handle, None, edit, Wait.TOUCH)
    result = await core.written("our own write (a dialog)", write)
    core.look_hint.set()
    if isinstance(result, registry.NotWritten):
        core.tell(Happened(What.WAKE, f"@{agent.handle}: its dialog was not stamped: {result.sentence}", good=False))
        await asyncio.sleep(RETRY_SECS)
    else:
        message = "its dialog is gone" if fact.text is None else f"a dialog waits on you: {fact.text}"
        core.tell(Happened(What.WAKE, f"@{agent.handle}: {message}"))
