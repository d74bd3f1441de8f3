"""The command palette: a search over the actions and all agents.

Like the key hints and the help, it is generated from the action table. An unavailable action is still listed, with the
reason, which is also shown if it is chosen. Names and summaries are untrusted, so they are never passed as plain
strings, which Textual's palette would parse as markup.
"""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from textual.command import CommandPalette, DiscoveryHit, Hit, Hits, Provider
from textual.content import Content
lazy from textual.app import App, ComposeResult

from sot_tui.base.records import Record
from sot_tui.keys.search import Searchable, rank
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import BaseScreen, Dialog
from sot_tui.screens.dialogs import findable
from sot_tui.screens.list import wording
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.widgets.top_bar import TopBar
lazy from sot_tui.screens.window_state import MachineState

MAX_INITIAL_AGENTS = 60
"""Maximum number of agents listed before anything is typed; about as many as one user runs."""


class DashboardPalette(CommandPalette):
    """Textual's command palette with the dashboard's top bar above it."""

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(
            [ActionAndAgentProvider],
            placeholder="Find an action in your own words, or an agent …",
            id="--command-palette",
        )
        self._top = TopBar(machine_state, lambda: False)

    def compose(self) -> ComposeResult:
        """Add the top bar, and refresh it every second."""
        self.set_interval(1.0, self._top.update_text)
        yield self._top
        yield from super().compose()


class _PaletteEntry(Record):
    name: str
    run: Callable[[], None]
    description: str
    searchable: Searchable
    is_refused: bool = False


class ActionAndAgentProvider(Provider):
    """Supplies the palette with the actions and the agents to jump to."""

    async def discover(self) -> Hits:
        """List the current screen's actions and then the agents, with unavailable actions last."""
        # Textual sorts hits by their hidden text, so number them to keep this order.
        entries = sorted(self._iter_entries(MAX_INITIAL_AGENTS), key=lambda entry: entry.is_refused)
        for number, entry in enumerate(entries):
            label = show.make_sanitized_content(entry.name)
            yield DiscoveryHit(_format_palette_entry(label, entry.description), entry.run, f"{number:05}")

    async def search(self, query: str) -> Hits:
        """Yield the entries that have the query's words, and then those whose names have its letters in order."""
        entries = [*self._iter_entries(None), *self._iter_hints()]
        fuzzy_search = self.matcher(query).fuzzy_search
        matches = [fuzzy_search.match(query, entry.name) for entry in entries]
        by_letters = [index for index, (score, _) in enumerate(matches) if score > 0]
        by_letters.sort(key=lambda index: -matches[index][0])
        by_words = rank(query, [entry.searchable for entry in entries])
        for position, index in enumerate(dict.fromkeys([*by_words, *by_letters]), 1):
            entry = entries[index]
            label = show.make_sanitized_content(entry.name)
            for offset in matches[index][1]:
                label = label.stylize(self.match_style or "b", offset, offset + 1)
            yield Hit(1 / position, _format_palette_entry(label, entry.description), entry.run, entry.name)

    def _iter_entries(self, max_agents: int | None) -> Iterator[_PaletteEntry]:
        """Yield an entry for each action of the current screen and each agent. All text is sanitized."""
        screen = self.screen
        if not isinstance(screen, BaseScreen):
            return
        for action in _list_actions(screen.list_actions()):
            keys = actions.format_keys(action) or "no key"
            yield _make_runnable_entry(screen, findable.make_searchable(action), keys, action)
        if not isinstance(screen, Dialog):
            machine_state = screen.machine_state
            for key, line in list(machine_state.dashboard.all_agents.entries.items())[:max_agents]:
                machine = machine_state.dashboard.get_machine(line)
                name = line.label.name_and_title
                if line.agent.is_registered:
                    name += f"  {line.agent.mention}"
                name = show.sanitize(name)
                state = show.sanitize(wording.format_agent_state_and_summary(machine.fleet, line, machine.now()))
                # An agent's whole name outranks an action that has it only as a search word.
                searchable = Searchable(name, state, (line.name, line.title))
                yield _PaletteEntry(name, partial(_go_to_agent, screen, key), state, searchable)

    def _iter_hints(self) -> Iterator[_PaletteEntry]:
        """Yield what takes more than one action of this screen. Choosing one takes only the first step."""
        screen = self.screen
        if not isinstance(screen, BaseScreen):
            return
        for action in screen.list_actions():
            if action.takes_key:
                keys = actions.format_keys(action)
                yield _make_entry(findable.make_searchable(action), keys, partial(_name_answer_keys, screen, keys))
        for steps, searchable, first_step in findable.list_hints(screen.active_context):
            keys = ", then ".join(steps)
            if first_step:
                entry = _make_runnable_entry(screen, searchable, keys, first_step)
                # The text is what the user was looking for, so a refusal does not replace it.
                if entry.is_refused:
                    entry = entry.replace(description=f"{searchable.description} {entry.description}")
                yield entry
            else:
                yield _make_entry(searchable, f"{keys} in the list", partial(_go_to_agent, screen, ""))


def _make_runnable_entry(
    screen: BaseScreen[object], searchable: Searchable, keys: str, action: actions.UserAction
) -> _PaletteEntry:
    entry = _make_entry(searchable, keys, partial(_run_action, screen.app, action))
    reason = _explain_why_refused(screen, action)
    if reason:
        return entry.replace(description=f"Not now: {show.sanitize(reason)}", is_refused=True)
    return entry


def _make_entry(searchable: Searchable, keys: str, run: Callable[[], None]) -> _PaletteEntry:
    return _PaletteEntry(f"{searchable.name}  ({keys})", run, searchable.description, searchable)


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


def _explain_why_refused(screen: BaseScreen[object], action: actions.UserAction) -> str:
    return screen.explain_why_action_unavailable(action.name) if action.where is screen.active_context else ""


def _run_action(app: App[object], action: actions.UserAction) -> None:
    app.run_worker(app.run_action(actions.to_namespaced_action_string(action)), exit_on_error=False)


def _name_answer_keys(screen: BaseScreen[object], keys: str) -> None:
    screen.machine_state.show_success(f"To answer a question, press the key beside your answer ({keys})")


def _go_to_agent(screen: BaseScreen[object], handle: str) -> None:
    nav = screen.app.screen_stack[0]
    if isinstance(nav, AgentListScreen):
        nav.go_to(handle)
