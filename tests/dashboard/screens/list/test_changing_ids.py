"""The selection stays on its agent when that agent's id changes."""

from tests.support.screens.fleets import agents, entry
from tests.support.screens.scenes import open_scene, press

IDLE = {"a": "o", "m": "o", "z": "o"}


async def show(one, listed, **fields):
    one.engine.show(one.fleet.replace(**fields))
    await one.until(lambda: set(one.lines.line_keys) == listed)


def selected(one):
    return one.lines.selected_key, one.nav.selected_entry.agent.address


async def test_selection_stays_on_the_address_when_its_agent_loses_its_terminal():
    async with open_scene(IDLE) as one:
        one.nav.select("row:m")
        one.engine.put("b", "* Busy")  # so that the old position is another agent's
        rows = {key: row for key, row in one.fleet.rows.items() if key != "m"}
        await show(one, {"row:a", "row:b", "m-box", "row:z"}, rows=rows)
        assert selected(one) == ("m-box", "m-box")


async def test_selection_stays_on_the_first_address_when_a_second_joins_in_its_terminal():
    async with open_scene(IDLE) as one:
        one.nav.select("row:m")
        before = one.fleet.registry_entries
        guest = agents({"guest": entry(state="idle", workspace_id="m", root="/src/m")})
        await show(one, {"row:a", "row:m", "m-box", "row:z"}, registry_entries={**guest, **before})
        assert selected(one) == ("m-box", "m-box")
        await show(one, {"row:a", "row:m", "row:z"}, registry_entries=before)
        assert selected(one) == ("row:m", "m-box")


async def test_line_keeps_its_place_during_marking_when_its_agent_loses_its_terminal(monkeypatch):
    monkeypatch.setattr("sot_tui.screens.list.agent_list.MARKING_HOLD_SECS", 3600)
    async with open_scene(IDLE | {"z": "* Busy"}) as one:
        one.nav.select("row:a")
        await press(one, "+")
        rows = {key: row for key, row in one.fleet.rows.items() if key != "z"}
        await show(one, {"row:a", "row:m", "z-box"}, rows=rows)
        assert one.lines.line_keys == ("z-box", "row:a", "row:m")
