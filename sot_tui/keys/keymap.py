"""The current key bindings: the defaults, overridden by the user's settings.

Screens and widgets are written for the default keys only. When the user presses a rebound key,
`Keymap.translate_to_default_key` replaces it with that action's default key. This way rebinding also works for keys
that text fields handle themselves.
"""

from collections.abc import Mapping
from functools import cache

from sot_tui.keys import contexts, names, table
from sot_tui.keys.contexts import KeyContext


@cache
def get_default_keys(action: table.UserAction) -> tuple[str, ...]:
    """Return the keys that an action has by default, with names like `ctrl+p`."""
    return tuple(map(names.parse_key, action.keys))


@cache
def list_active_actions(context: KeyContext) -> tuple[table.UserAction, ...]:
    """Return all actions whose keys work on a screen or dialog (`KeyContext`).

    If two actions have the same key, the one listed first wins.
    """
    own = table.actions_for_context(context)
    lists = table.actions_for_context(KeyContext.LISTS)
    if context in contexts.DIALOGS | contexts.TYPING:
        palette = table.find_action(KeyContext.EVERYWHERE, "command_palette")
        if context in contexts.DIALOGS_WITH_LIST:
            return (*own, *lists, palette)
        return (*own, palette)
    # The terminal shares its screen with the agent list, so the list's keys work there too.
    agent_list = table.actions_for_context(KeyContext.AGENTS) if context is KeyContext.TERMINAL else ()
    return tuple(dict.fromkeys((*own, *agent_list, *lists, *table.actions_for_context(KeyContext.EVERYWHERE))))


class Keymap:
    """The key bindings in effect: the defaults plus the user's changes.

    Screens are written against the default keys, so this class also translates a rebound key back to its default.
    """

    def __init__(self, changes: Mapping[tuple[KeyContext, str], tuple[str, ...]] | None = None) -> None:
        """Create a keymap from the user's `changes`, which map (key context, action name) to the new keys."""
        self.changes = dict(changes or {})
        if not changes:
            return
        for action in table.TABLE:
            if (action.where, action.name) not in self.changes:
                self._give_way_to_users_keys(action)

    def _give_way_to_users_keys(self, action: table.UserAction) -> None:
        """Unbind an action or a key that is newer than the user's settings, if they use its key for another action."""
        if not (action.gives_way or action.added_keys):
            return
        others = list_active_actions(action.where)
        bound = {key for other in others for key in self.changes.get((other.where, other.name), ())}
        defaults = get_default_keys(action)
        if action.gives_way and bound.intersection(defaults):
            self.changes[action.where, action.name] = ()
        elif lost := bound.intersection(action.added_keys):
            self.changes[action.where, action.name] = tuple(key for key in defaults if key not in lost)

    def get_keys(self, action: table.UserAction) -> tuple[str, ...]:
        """Return the keys bound to an action, with names like `ctrl+p`. Empty if the user has unbound it."""
        return self.changes.get((action.where, action.name), get_default_keys(action))

    def translate_to_default_key(self, key: str, context: KeyContext, *, in_text_field: bool = False) -> str | None:
        """Translate a pressed key into the default key of the same action, since screens know only defaults.

        Returns None if the user has moved this key's action to another key. Unrelated keys are returned unchanged.
        """
        if in_text_field and names.is_text_editing_key(key):
            return key
        if context is KeyContext.HELP and key in self.get_keys(table.find_action(KeyContext.EVERYWHERE, "help")):
            return "escape"  # the key that opens the help also closes it
        taken: set[str] = set()
        for action in list_active_actions(context):
            keys = self.get_keys(action)
            defaults = get_default_keys(action)
            if key in keys:
                if action.takes_key:
                    # The action receives the key as its argument, so the keys are matched by position.
                    return defaults[keys.index(key)]
                # A default key that an earlier action also has would run that action instead.
                usable = [default for default in defaults if default not in taken]
                return key if key in usable else next(iter(usable), None)
            taken.update(defaults)
        return None if key in taken else key
