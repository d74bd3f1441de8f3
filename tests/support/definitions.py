"""What the stand-ins for the manager of the terminals know about agents."""

from sot_tui.agents import catalog
from sot_tui.engine.terminals.row_manager import RowManager


class KnowsBuiltInAgents:
    definitions = catalog.BUILT_IN
    get_definition = RowManager.get_definition

    async def reload_definitions(self):
        pass
