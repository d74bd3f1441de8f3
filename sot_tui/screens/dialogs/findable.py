"""How the palette and the help name an action, and what else their searches find."""

import re
from typing import NamedTuple

from sot_tui.keys.recipes import RECIPES, Recipe
from sot_tui.keys.search import Searchable
from sot_tui.keys.search_words import list_actions_behind_the_list, list_search_words
from sot_tui.screens import actions
from sot_tui.screens.actions import KeyContext, UserAction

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


class Hint(NamedTuple):
    """A search result that is not one key of the current screen."""

    keys: tuple[str, ...]
    """The keys to press, one after the other."""
    searchable: Searchable
    first_step: UserAction | None
    """The action to begin with. None if the user has to go back to the list first."""


def name_action(action: UserAction) -> str:
    label = _FULL_NAMES.get((action.where, action.name), action.label)
    return label or _NAMES.get(action.name) or action.name.replace("_", " ")


def make_searchable(action: UserAction) -> Searchable:
    # Settings and messages call an action by its internal name, which may differ from its label.
    return Searchable(name_action(action), action.help, [*list_search_words(action), action.name])


def list_hints(context: KeyContext) -> list[Hint]:
    """Return what a search finds besides a screen's own actions. A dialog or a text box finds only those."""
    if context in actions.DIALOGS | actions.TYPING:
        return []
    if context is KeyContext.AGENTS:
        behind = (_describe_action_behind(opener, action) for opener, action in list_actions_behind_the_list())
        return [*map(_describe_recipe, RECIPES), *behind]
    own = {(action.name, action.label) for action in actions.actions_for_context(context)}
    return [
        Hint((actions.key_label_for(action.name),), make_searchable(action), None)
        for action in actions.actions_for_context(KeyContext.AGENTS)
        if (action.name, action.label) not in own and not action.takes_key
    ]


def _describe_action_behind(opener: str, action: UserAction) -> Hint:
    keys = (actions.key_label_for(opener), actions.key_label_for(action.name, action.where))
    return Hint(keys, make_searchable(action), actions.find_action(KeyContext.AGENTS, opener))


def _describe_recipe(recipe: Recipe) -> Hint:
    text = re.sub(r"\{(\w+)\}", lambda match: actions.key_label_for(match[1]), recipe.text)
    searchable = Searchable(recipe.name, text, recipe.search_words.split(", "))
    first_step = actions.find_action(KeyContext.AGENTS, recipe.first_step)
    return Hint((actions.key_label_for(recipe.first_step),), searchable, first_step)
