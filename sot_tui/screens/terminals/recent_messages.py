"""The latest messages in the selected agent's inbox, which the pane lists."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import InboxMessage, ReadInbox

if TYPE_CHECKING:
    from collections.abc import Callable

    from textual.widget import Widget

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import MachineState

RECENT_MESSAGES = 4


class RecentMessages:
    """Loads one agent's messages at a time, in a worker of `pane`, and then calls `on_loaded`."""

    def __init__(self, pane: Widget, machine_state: MachineState, on_loaded: Callable[[], None]) -> None:
        self._pane = pane
        self._machine_state = machine_state
        self._on_loaded = on_loaded
        self._messages: tuple[InboxMessage, ...] = ()
        self._owner = ""
        """The identity of the agent that received `_messages`."""
        self._requested_version: object = None
        """The agent and the state of its mail for which the last load was started."""

    def list_messages(self, entry: AgentListEntry) -> tuple[InboxMessage, ...]:
        """Return an agent's messages, or none if they have not been loaded yet."""
        return self._messages if self._owner == entry.identity else ()

    def load_if_outdated(self, entry: AgentListEntry) -> None:
        """Start a load if another agent is selected or its mail has changed, unless the pane is hidden."""
        if not self._pane.display or not entry.agent.is_registered:
            return
        version = (entry.identity, entry.agent.mail)
        if version != self._requested_version:
            self._requested_version = version
            load = partial(self._load, entry)
            self._pane.run_worker(load, group="letters", exclusive=True, exit_on_error=False)  # type: ignore[arg-type]

    async def _load(self, entry: AgentListEntry) -> None:
        client = self._machine_state.dashboard.get_machine(entry).client
        try:
            page = await client.run_command(ReadInbox(entry.agent.address, newest=RECENT_MESSAGES))
        except RefusedError:  # the engine is being replaced, so the next redraw asks again
            self._requested_version = None
            return
        self._owner = entry.identity
        self._messages = page.messages
        self._on_loaded()
