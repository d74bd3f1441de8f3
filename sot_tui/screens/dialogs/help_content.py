"""What the help says about a screen: its first page, all its keys and symbols, and the results of a search."""

from typing import NamedTuple

from sot_tui.base.records import Record
from sot_tui.fleet.overview import STATE_LABELS
from sot_tui.fleet.values.states import State
from sot_tui.keys.everyday import FIRST_HELP_PAGE
from sot_tui.keys.search import Searchable, rank
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.dialogs import findable
from sot_tui.screens.terminals.reserved_keys import format_key
lazy from sot_tui.screens.base_screen import BaseScreen

KEY_CELLS = 14
_KEY_STYLE = "b $accent"
_LEAVE_WORDS = ("leave terminal", "exit terminal", "detach", "back to the list", "prefix", "escape", "unfocus")
_DASHBOARD_GROUP = "Keys for the dashboard"
"""The last group. The keys that work everywhere are added to it."""
_GROUPS = {
    KeyContext.AGENTS: {
        "Keys to watch agents": "switch_view to_terminal tool_calls divider_left divider_right details",
        "Keys to review work": "feedback review undo merge_queue finished_work history",
        "Keys to manage agents": "allow_all queue run_again continue_agents account away",
        "Keys to organize the list": "filter snooze pin rename move_up move_down mark back",
        "Keys for messages": "compose broadcast drafts copy",
        "Keys for setup and troubleshooting": (
            "machines set_up_project set_up_terminals set_up_phone events locks clear_lock"
        ),
    },
    KeyContext.CHANGES: {
        "Keys to move around": "next_change previous_change to_files to_diff fold open_editor reload",
        "Keys to manage comments": "review range delete copy",
        _DASHBOARD_GROUP: "clear_lock",
    },
    KeyContext.MESSAGES: {
        "Keys to find messages": "search threads sent drafts pane_left pane_right reload",
        "Keys to share messages": "broadcast copy open_editor",
        _DASHBOARD_GROUP: "clear_lock",
    },
}
"""Action names by task, for the screens with many keys. The common actions are in no group, and are listed first."""
_STATE_DESCRIPTIONS = {
    State.BLOCKED: "It is waiting for your answer.",
    State.ERROR: "Its turn failed, or it crashed.",
    State.LIMITED: "Your plan's limit has stopped it.",
    State.INTERRUPTED: "A reboot or a kill cut its turn off. {key} continues it.",
    State.DONE: "It is done, and you have not looked yet.",
    State.WORKING: 'It is busy. "Working?" means that this is not certain.',
    State.WAITING: "It is waiting for something other than you.",
    State.IDLE: "It has nothing to do.",
    State.SHELL: "A shell or another program, not an agent.",
    State.ELSEWHERE: "It runs in a container or on another machine.",
    State.SILENT: "No status reported yet.",
    State.YOU: "Your own messages.",
    State.ENDED: "It is no longer running.",
    State.STALE: "Not seen for ten minutes; it cannot get messages.",
}


class HelpEntry(Record):
    """A key or a symbol, and its meaning."""

    label: str
    text: str
    searchable: Searchable
    style: str = _KEY_STYLE
    action: actions.UserAction | None = None
    """What a click on the label runs."""


class HelpSection(NamedTuple):
    heading: str
    entries: list[HelpEntry]


class HelpContent:
    """The help for one screen, with the keys that are bound now."""

    def __init__(self, screen: BaseScreen[object]) -> None:
        self._dashboard = screen.dashboard
        self._context = screen.active_context
        self._actions = screen.list_actions()
        self._heading = f"Keys {screen.describe_context()}"
        self._signs = screen.get_symbol_legend()
        self._shows_states = screen.shows_agent_states()
        self.has_first_page = self._context is KeyContext.AGENTS

    def build_first_page(self) -> list[HelpSection]:
        descriptions = dict(FIRST_HELP_PAGE)
        leave_keys = self._dashboard.keys.leave_terminal_keys
        if leave_keys:
            descriptions["open"] += f" {' or '.join(map(format_key, leave_keys))} comes back."
        shown = [actions.find_action(self._context, name).replace(help=text) for name, text in descriptions.items()]
        shown += [
            actions.find_action(KeyContext.EVERYWHERE, "command_palette"),
            actions.find_action(KeyContext.EVERYWHERE, "quit"),
            actions.find_action(KeyContext.HELP, "next_view").replace(help="Show all keys."),
        ]
        return [HelpSection(self._heading, [*map(_describe_action, shown)])]

    def build_all(self) -> list[HelpSection]:
        sections = self._group_own_keys()
        if self._context in actions.DIALOGS:
            sections[-1].entries.append(_describe_action(actions.find_action(KeyContext.EVERYWHERE, "command_palette")))
        else:
            sections[-1].entries.extend(map(_describe_action, actions.actions_for_context(KeyContext.EVERYWHERE)))
            moves = actions.actions_for_context(KeyContext.LISTS)
            sections.append(HelpSection("Keys in a list", [*map(_describe_action, moves)]))
        if self._signs:
            signs = [HelpEntry(sign, text, Searchable(sign, text), "b $foreground") for sign, text in self._signs]
            sections.append(HelpSection("Signs here", signs))
        if self._shows_states:
            sections.append(HelpSection("Shapes of agents", [*map(_describe_state, _STATE_DESCRIPTIONS)]))
        return sections

    def search(self, query: str) -> list[HelpEntry]:
        """Return the entries whose key is the query, and then those that have its words, the best first."""
        entries = [entry for section in self.build_all() for entry in section.entries]
        entries += map(_describe_hint, findable.list_hints(self._context))
        by_key = [index for index, entry in enumerate(entries) if query.strip() in entry.label.split()[:1]]
        by_words = rank(query, [entry.searchable for entry in entries])
        return [entries[index] for index in dict.fromkeys([*by_key, *by_words])]

    def _group_own_keys(self) -> list[HelpSection]:
        """Return the screen's own keys: the common ones, and then a section for each task."""
        unlisted = {action.name: _describe_action(action) for action in self._actions}
        common = [unlisted.pop(name) for name in FIRST_HELP_PAGE] if self.has_first_page else []
        groups = {
            heading: [unlisted.pop(name) for name in names.split() if name in unlisted]
            for heading, names in _GROUPS.get(self._context, {}).items()
        }
        groups = {heading: entries for heading, entries in groups.items() if entries}
        if groups:
            groups.setdefault(_DASHBOARD_GROUP, [])
        first = HelpSection(self._heading, [*common, *unlisted.values(), *self._describe_reserved_keys()])
        return [first, *(HelpSection(heading, entries) for heading, entries in groups.items())]

    def _describe_reserved_keys(self) -> list[HelpEntry]:
        """Return the keys that also work while the user types in a terminal."""
        keys = self._dashboard.keys
        entries = []
        if keys.leave_terminal_keys and self._shows_states:
            label = " ".join(map(format_key, keys.leave_terminal_keys))
            text = "Stop typing in a terminal. Press twice to type this key there."
            entries.append(HelpEntry(label, text, Searchable("", text, _LEAVE_WORDS)))
        if keys.next_need_key:
            label = " ".join(map(format_key, keys.next_waiting_agent_keys))
            text = "Go to the next agent who needs you, from anywhere."
            entries.append(HelpEntry(label, text, Searchable("", text)))
        return entries


def _describe_action(action: actions.UserAction) -> HelpEntry:
    keys, other_keys = actions.format_main_and_other_keys(action, KEY_CELLS - 2)
    text = f"{action.help} Also {other_keys}." if other_keys else action.help
    is_clickable = not action.takes_key and action.where is not KeyContext.LISTS
    return HelpEntry(keys or "no key", text, findable.make_searchable(action), action=action if is_clickable else None)


def _describe_hint(hint: findable.Hint) -> HelpEntry:
    name, text, _ = hint.searchable
    first_key, *later_keys = hint.keys
    if later_keys:
        lead = f"Then {later_keys[0]}"
    elif hint.first_step:
        lead = f"To {name}"
    else:
        lead = "In the list"
    return HelpEntry(first_key, f"{lead}: {text}", hint.searchable, action=hint.first_step)


def _describe_state(state: State) -> HelpEntry:
    label = f"{show.STATE_SYMBOLS[state]} {STATE_LABELS[state]}"
    text = _STATE_DESCRIPTIONS[state].format(key=actions.key_label_for("continue_agents"))
    # A state has no name here, so that an action of the same name comes first.
    return HelpEntry(label, text, Searchable("", f"{label} {text}"), f"$state-{show.STATE_STYLES[state]}")
