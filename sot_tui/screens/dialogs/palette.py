"""The command palette: fuzzy search over the current screen's actions and all agents.

Like the key hints and the help, it is generated from the action table. An unavailable action is still listed, with the
reason, which is also shown if it is chosen. Names and summaries are untrusted, so they are never passed as plain
strings, which Textual's palette would parse as markup.
"""

from __future__ import annotations

import math
from functools import partial
from typing import TYPE_CHECKING, NamedTuple

from textual.command import CommandPalette, DiscoveryHit, Hit, Hits, Provider
from textual.content import Content

from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import BaseScreen, Dialog
from sot_tui.screens.list import wording
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.widgets.top_bar import TopBar

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from textual.app import App, ComposeResult

    from sot_tui.screens.window_state import MachineState
_DESCRIPTION_MATCH_SCORE = 0.01
"""Score of a match in the description; lower than that of any match in a name."""
_NAMES = {"compose": "new message", "broadcast": "to all", "open_settings": "Open settings"}
"""Display names for actions that have no key hint label and whose internal name is unsuitable."""
_FULL_NAMES = {(KeyContext.AGENTS, "merge"): "commit or merge", (KeyContext.CHANGES, "merge"): "commit or merge"}
"""Display names for actions whose key hint depends on the agent, so that either word finds them."""
MAX_INITIAL_AGENTS = 60
"""Maximum number of agents listed before anything is typed; about as many as one user runs."""


class DashboardPalette(CommandPalette):
    """Textual's command palette with the dashboard's top bar above it."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__([ActionAndAgentProvider], placeholder="Find an action or an agent …", id="--command-palette")
        self._top = TopBar(machine_state, lambda: False)

    def compose(self) -> ComposeResult:
        """Add the top bar, and refresh it every second."""
        self.set_interval(1.0, self._top.update_text)
        yield self._top
        yield from super().compose()


class _PaletteEntry(NamedTuple):
    name: str
    run: Callable[[], None]
    description: str
    is_refused: bool = False


class ActionAndAgentProvider(Provider):
    """Supplies the palette with the current screen's actions and the agents to jump to."""

    async def discover(self) -> Hits:
        """List the actions and then the agents, with unavailable actions last."""
        # Textual sorts hits by their hidden text, so number them to keep this order.
        entries = sorted(self._iter_entries(MAX_INITIAL_AGENTS), key=lambda entry: entry.is_refused)
        for number, (name, run, description, _) in enumerate(entries):
            yield DiscoveryHit(
                _format_palette_entry(show.make_sanitized_content(name), description), run, f"{number:05}"
            )

    async def search(self, query: str) -> Hits:
        """Yield fuzzy matches on names and, with a lower score, substring matches on descriptions."""
        matcher = self.matcher(query)
        screen = self.screen
        context = screen.active_context if isinstance(screen, BaseScreen) else KeyContext.EVERYWHERE
        # Settings and messages call an action by its name, which may differ from its label.
        named = [
            _format_action_name_and_keys(action)
            for action in _list_actions(actions.actions_for_context(context))
            if action.name == query.strip()
        ]
        for name, run, description, _ in self._iter_entries(None):
            score, offsets = matcher.fuzzy_search.match(query, name)
            # An action's exact name ranks first, then fuzzy matches on the label, then matches in the description.
            if name in named:
                yield Hit(math.inf, _format_palette_entry(show.make_sanitized_content(name), description), run, name)
            elif score > 0:
                label = show.make_sanitized_content(name)
                for offset in offsets:
                    label = label.stylize(self.match_style or "b", offset, offset + 1)
                yield Hit(score, _format_palette_entry(label, description), run, name)
            elif query.casefold() in description.casefold():
                yield Hit(
                    _DESCRIPTION_MATCH_SCORE,
                    _format_palette_entry(show.make_sanitized_content(name), description),
                    run,
                    name,
                )

    def _iter_entries(self, max_agents: int | None) -> Iterator[_PaletteEntry]:
        """Yield an entry for each action and agent. All text is sanitized."""
        screen = self.screen
        if not isinstance(screen, BaseScreen):
            return
        for action in _list_actions(screen.list_actions()):
            reason = _explain_why_refused(screen, action)
            yield _PaletteEntry(
                _format_action_name_and_keys(action),
                partial(_run_action, self.app, actions.to_namespaced_action_string(action)),
                f"Not now: {show.sanitize(reason)}" if reason else action.help,
                is_refused=bool(reason),
            )
        if not isinstance(screen, Dialog):
            machine_state = screen.machine_state
            for key, line in list(machine_state.dashboard.all_agents.entries.items())[:max_agents]:
                machine = machine_state.dashboard.get_machine(line)
                name = line.label.name_and_title
                if line.agent.is_registered:
                    name += f"  {line.agent.mention}"
                yield _PaletteEntry(
                    show.sanitize(name),
                    partial(_go_to_agent, screen, key),
                    show.sanitize(wording.format_agent_state_and_summary(machine.fleet, line, machine.now())),
                )


def _format_palette_entry(name: Content, description: str) -> Content:
    """Build a palette entry as `Content`, because the palette would parse a string as markup."""
    return Content("\n").join([name, show.make_sanitized_content(description, "not bold $faint")])


def _list_actions(own: Sequence[actions.UserAction]) -> list[actions.UserAction]:
    """Return the actions that the command palette offers: those of the screen's key context, and the global ones.

    Actions that need to know which key was pressed, such as answering by number, are left out.
    """
    names = {action.name for action in own}
    general = (action for action in actions.actions_for_context(KeyContext.EVERYWHERE) if action.name not in names)
    return [action for action in (*own, *general) if not action.takes_key]


def _format_action_name_and_keys(action: actions.UserAction) -> str:
    label = _FULL_NAMES.get((action.where, action.name), action.label)
    name = label or _NAMES.get(action.name) or action.name.replace("_", " ")
    return f"{name}  ({actions.format_keys(action) or 'no key'})"


def _explain_why_refused(screen: BaseScreen[object], action: actions.UserAction) -> str:
    return screen.explain_why_action_unavailable(action.name) if action.where is screen.active_context else ""


def _run_action(app: App[object], call: str) -> None:
    app.run_worker(app.run_action(call), exit_on_error=False)


def _go_to_agent(screen: BaseScreen[object], handle: str) -> None:
    nav = screen.app.screen_stack[0]
    if isinstance(nav, AgentListScreen):
        nav.go_to(handle)
