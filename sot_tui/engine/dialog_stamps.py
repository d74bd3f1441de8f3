"""The two facts that the daemon writes for sessions whose hooks do not: `dialog` and `resumed`.

The list here does not need them; other machines and other clients have nothing else. A dialog of a working Claude Code
row is stamped, as the contract asks. Its end is stamped for every session of which it is known, for no hook runs after
a "No" or an Esc. Each has to stand for a moment first: a hook comes before its dialog.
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
"""Seconds for which a difference stands before it is written."""

RETRY_SECS = 5.0


def owed(fleet: Fleet, waited: set[str]) -> dict[Agent, Said]:
    """Return what the entries lack; `waited` keeps the handles whose agents were seen to wait at the stamped dialog."""
    found: dict[Agent, Said] = {}
    waited &= {handle for handle in waited if handle in fleet.agents and fleet.agents[handle].fact == "dialog"}
    if fleet.registry.reading is not Reading.PRESENT or not (fleet.rows or fleet.sessions or fleet.links):
        return found
    for one in fleet.agents.values():
        if one.fact not in {"floor", "dialog"}:
            continue
        known, row = rules.evidence_of(fleet, one), rules.row_of(fleet, one)
        said, is_read = known.spoken, row is not None and catalog.table_of(row.agent).woken
        if said.asks or known.screen.asks:
            waited.add(one.handle)
            if is_read and one.fact == "floor" and not known.ended:
                found[one] = Said(Verb.DIALOG, (known.screen.says or said.says)[:LINE_LIMIT])
        elif one.fact == "dialog":
            newer = one.handle in waited or said.since >= (seconds_of(one.status_at) or 0.0)
            has_stopped = bool(said.state) and not said.unsure and newer
            if has_stopped or known.ended or known.link.gone or (is_read and known.screen.source):
                found[one] = Said(Verb.RESUMED)
    return found


async def keep(core: Core, well: Callable[[], None]) -> None:
    """Write what is owed, for ever."""
    changed, waited = asyncio.Event(), set[str]()
    unheard = core.listen(changed.set)
    try:
        while True:
            changed.clear()
            before = owed(core.fleet, waited)
            await asyncio.sleep(STAND_SECS)
            for one, said in owed(core.fleet, waited).items() if before else ():
                if before.get(one) == said:
                    await _write(core, one, said)
            well()
            if not before:
                await changed.wait()
    finally:
        unheard()


async def _write(core: Core, one: Agent, said: Said) -> None:
    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any] | None:
        is_as_seen = registry_entry.agent(one.handle, entry) == one  # else a hook has spoken since
        return facts.apply(entry, said.verb, said.text, "", now) if is_as_seen else None

    await core.may_write.wait()
    write = partial(stamping.write, core.home, one.handle, None, edit, Wait.TOUCH)
    written = await core.written("our own write (a dialog)", write)
    core.look_hint.set()
    if isinstance(written, registry.NotWritten):
        core.tell(Happened(What.WAKE, f"@{one.handle}: its dialog was not stamped: {written.sentence}", good=False))
        await asyncio.sleep(RETRY_SECS)
    else:
        words = "its dialog is gone" if said.text is None else f"a dialog waits on you: {said.text}"
        core.tell(Happened(What.WAKE, f"@{one.handle}: {words}"))
