"""The pane warns of a screen or log that is not understood."""

from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.terminals import FormatWarning
from tests.support.screens.fleets import fleet_with_rows
from tests.support.screens.pictures import open_fleet
from tests.support.screens.pilot import render_screen_lines


async def test_pane_shows_the_warning_of_the_selected_agent_only():
    fleet = fleet_with_rows()
    warned, healthy, *_ = (agent for agent in get_roster(fleet) if agent.row)
    fleet = fleet.replace(format_warnings={warned.id: FormatWarning("Its log is [new].")})
    async with open_fleet((120, 40), fleet) as pilot:
        for agent in (warned, healthy):
            pilot.app.nav.select(agent.wire_key)
            await pilot.pause()
            is_shown = any("Its log is [new]." in line.text for line in render_screen_lines(pilot.app))
            assert is_shown == (agent is warned)
