"""Gives the dashboard's code one state of each machine to draw from, without a window or an engine."""

import os
from collections.abc import Callable
from typing import Any, cast

from sot_tui.base import config, paths
from sot_tui.cli.shared import fleet_snapshot
from sot_tui.engine.client import Command, ReadConversationPage, SearchMail, TerminalUnavailable
from sot_tui.keys.settings import load_keymap
from sot_tui.screens import actions
from sot_tui.screens.window_state import DashboardState
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.history.service import read_conversation_page
lazy from sot_tui.engine.mail.search import search_next_mail_chunk
lazy from sot_tui.engine.mail.user_store import UserMailStore
lazy from sot_tui.fleet.values.fleet import Fleet


class SnapshotClient:
    """An `EngineClient` whose fleet never changes. It reads conversations and mail itself, as an agent may too."""

    def __init__(self, home: CommHome, fleet: Fleet) -> None:
        self._home = home
        self.fleet = fleet

    def now(self) -> float:
        return self._home.clock.now()

    def subscribe_to_changes(self, changed: Callable[[], None]) -> Callable[[], None]:
        del changed
        return lambda: None

    async def run_command[T](self, command: Command[T]) -> T:
        request: Any = command
        if isinstance(request, ReadConversationPage):
            return cast("T", read_conversation_page(request))
        if isinstance(request, SearchMail):
            store = UserMailStore(self._home, paths.tui_state_folder(os.environ))
            return cast("T", search_next_mail_chunk(self._home, store, request))
        return command.build_refusal("this command only prints")

    async def open_viewer(self, row: str) -> TerminalUnavailable:
        del row
        return TerminalUnavailable("this command only prints")


def open_dashboard_state(home: CommHome, fleet: Fleet) -> DashboardState:
    """Return the state of a dashboard with the user's names for agents and keys, and this machine's `fleet`."""
    keymap, _ = load_keymap(config.load_config(os.environ, home.disk))
    actions.set_active_keymap(keymap)
    return DashboardState(SnapshotClient(home, fleet), marks=fleet_snapshot.read_user_given_agent_names(home))
