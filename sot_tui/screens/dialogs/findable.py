"""How the palette and the help name an action, and which actions of other screens their searches find."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sot_tui.keys.search import Searchable
from sot_tui.keys.search_words import list_actions_behind_the_list, list_search_words
from sot_tui.screens import actions
from sot_tui.screens.actions import KeyContext

if TYPE_CHECKING:
    from sot_tui.screens.actions import UserAction

_NAMES = {"compose": "new message", "broadcast": "to all", "open_settings": "Open settings"}
"""Display names for actions that have no key hint label and whose internal name is unsuitable."""
_FULL_NAMES = {
    (KeyContext.AGENTS, "merge"): "commit or merge",
    (KeyContext.CHANGES, "merge"): "commit or merge",
    (KeyContext.PROMPT, "send_when"): "send later",
    (KeyContext.MERGE, "method"): "merge method",
    (KeyContext.MERGE, "target"): "target branch",
}
"""Display names for actions whose key hint depends on the agent, or is clear only on its own screen."""


class DistantAction(NamedTuple):
    """An action whose key works on another screen."""

    action: UserAction
    opener: UserAction | None
    """The list's action that leads to that screen. None if the screen is the list."""

    def format_keys(self) -> str:
        key = actions.key_label_for(self.action.name, self.action.where)
        if self.opener is None:
            return f"{key} in the list"
        return f"{actions.key_label_for(self.opener.name)}, then {key}"


def name_action(action: UserAction) -> str:
    label = _FULL_NAMES.get((action.where, action.name), action.label)
    return label or _NAMES.get(action.name) or action.name.replace("_", " ")


def make_searchable(action: UserAction) -> Searchable:
    # Settings and messages call an action by its internal name, which may differ from its label.
    return Searchable(name_action(action), action.help, [*list_search_words(action), action.name])


def list_distant_actions(context: KeyContext) -> list[DistantAction]:
    """Return the actions of other screens that a search finds. A dialog or a text box finds only its own."""
    if context is KeyContext.AGENTS:
        behind = list_actions_behind_the_list()
        return [DistantAction(action, actions.find_action(context, opener)) for opener, action in behind]
    if context in actions.DIALOGS | actions.TYPING:
        return []
    own = {(action.name, action.label) for action in actions.actions_for_context(context)}
    return [
        DistantAction(action, None)
        for action in actions.actions_for_context(KeyContext.AGENTS)
        if (action.name, action.label) not in own and not action.takes_key
    ]
