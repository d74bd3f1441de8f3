"""Builds the keymap from the `[keys]` table of the settings, and describes the entries that cannot be used.

An entry directly in `[keys]` applies to the action of that name on every screen. An entry in a sub-table such as
`[keys.in_changes]` applies to one screen or input mode, and takes precedence. An invalid entry is ignored entirely, so
the action's keys stay unchanged.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from itertools import combinations
from typing import NamedTuple

from sot_tui.base import config, toml_file
from sot_tui.base.records import Record
from sot_tui.keys import contexts, names, table
from sot_tui.keys.contexts import KeyContext
from sot_tui.keys.keymap import Keymap, get_default_keys, list_active_actions
from sot_tui.keys.table import UserAction

_RESERVED_KEY_SETTINGS = ("leave_key", "second_leave_key", "next_need_key")
_ALWAYS_BOUND = frozenset({"back", "command_palette"})
"""Without a key for these, the user could neither leave a screen nor reach an unbound action."""
_MAX_PROBLEMS = 10


class _InvalidKeySettingError(ValueError):
    """An entry of `[keys]` cannot be used. The message says why."""


class _KeyBindingSetting(Record):
    """One valid entry of the `[keys]` settings: its TOML path, and the keys that it assigns to each action."""

    path: tuple[str, ...]
    keys: Mapping[UserAction, tuple[str, ...]]


class _KeyConflict(NamedTuple):
    """`entry` gives `key` to `loser`, although `owner` has it on the same screen."""

    entry: _KeyBindingSetting
    key: str
    loser: UserAction
    owner: UserAction


def get_section_name_for_key_context(context: KeyContext) -> str:
    """Return the name of the `[keys]` sub-table for a screen or input mode, such as `in_changes`.

    The `in_` prefix keeps these names from clashing with action names.
    """
    return "everywhere" if context is KeyContext.EVERYWHERE else f"in_{context.name.lower()}"


def format_actions(keymap: Keymap) -> list[str]:
    """Return lines that list every action's name, keys and purpose, grouped by screen."""
    lines = ["Name an action under [keys] in your settings, or under a screen's own table to change it only there."]
    for context in KeyContext:
        lines += ["", f"{context.value.capitalize()}: [keys.{get_section_name_for_key_context(context)}]"]
        lines += [
            f"  {action.name:<18} {' '.join(keymap.get_keys(action)):<19} {action.help}"
            for action in table.actions_for_context(context)
        ]
    return lines


def load_keymap(settings: config.Config) -> tuple[Keymap, list[str]]:
    """Return the keymap, and a warning (with the line number) for each `[keys]` entry that was ignored."""
    if not settings.key_bindings:
        return Keymap(), []
    entries: list[_KeyBindingSetting] = []
    problems: dict[tuple[str, ...], str] = {}
    advice: dict[tuple[str, ...], str] = {}
    reserved = _read_reserved_keys(settings)
    for path, value in _iter_key_setting_entries(settings.key_bindings):
        try:
            entries.append(_parse_key_binding_setting(path, value, reserved))
        except _InvalidKeySettingError as error:
            problems[path] = str(error)
    # Leaving an entry out restores default keys, which can conflict with another entry.
    while conflict := _find_key_conflict(entries):
        entry, key, loser, owner = conflict
        adapted = _keep_screens_own_default(conflict)
        if adapted:
            entries[entries.index(entry)] = adapted
            continue
        problems[entry.path] = (
            f"{loser.name!r} cannot have {names.format_key(key)}, "
            f"which is the key for the action {owner.name!r} {owner.where.value}"
        )
        advice[entry.path] = _suggest_screen_specific_section(entry, loser)
        entries.remove(entry)
    warnings = [
        f"{settings.path}: {problem}{_format_settings_line_number(settings.path, path)}{advice.get(path, '')}"
        for path, problem in list(problems.items())[:_MAX_PROBLEMS]
    ]
    if len(problems) > _MAX_PROBLEMS:
        warnings.append(f"{settings.path}: {len(problems) - _MAX_PROBLEMS} more entries of [keys] are not used")
    return _build_keymap(entries), warnings


def _read_reserved_keys(settings: config.Config) -> dict[str, str]:
    """Return the keys that settings outside the `[keys]` table already use, as {key: setting name}."""
    reserved = {}
    for name in _RESERVED_KEY_SETTINGS:
        with suppress(names.UnknownKeyError):
            reserved[names.parse_key(settings.get_str(name))] = name
    return reserved


def _iter_key_setting_entries(bindings: Mapping[str, object]) -> Iterator[tuple[tuple[str, ...], object]]:
    """Yield the path and value of each entry in the `[keys]` settings.

    Entries directly in `[keys]` come before those in a screen's own table. A table with an unknown name is yielded as a
    single entry.
    """
    sections = set(map(get_section_name_for_key_context, KeyContext))
    # Later entries win, so the tables are sorted to the end.
    for name, value in sorted(bindings.items(), key=lambda item: isinstance(item[1], dict)):
        if isinstance(value, dict) and _normalize_setting_name(name) in sections:
            yield from (((name, action), keys) for action, keys in value.items())
        else:
            yield (name,), value


def _normalize_setting_name(name: str) -> str:
    return name.strip().lower().replace("-", "_").replace(" ", "_")


def _parse_key_binding_setting(path: tuple[str, ...], value: object, reserved: Mapping[str, str]) -> _KeyBindingSetting:
    *section, name = map(_normalize_setting_name, path)
    quoted = toml_file.quote_and_truncate(path[-1])
    if isinstance(value, dict) and not section:
        similar = toml_file.suggest_similar_name(f"in_{name}", list(map(get_section_name_for_key_context, KeyContext)))
        raise _InvalidKeySettingError(f"[keys] has no table {quoted}{similar}")
    candidates = [
        action for action in table.TABLE if not section or [get_section_name_for_key_context(action.where)] == section
    ]
    actions = [action for action in candidates if action.name == name]
    if not actions and any(setting.name == name for setting in config.KEYS):
        raise _InvalidKeySettingError(f"{quoted} is not an action but a setting; move it above [keys]")
    if not actions:
        similar = toml_file.suggest_similar_name(name, [action.name for action in candidates])
        location = f" in [keys.{section[0]}]" if section else ""
        raise _InvalidKeySettingError(f"there is no action {quoted}{location}{similar}")
    keys = _parse_keys(name, value)
    if not keys and name in _ALWAYS_BOUND:
        raise _InvalidKeySettingError(f"{name!r} needs a key")
    if actions[0].takes_key and len(keys) != len(actions[0].keys):
        raise _InvalidKeySettingError(f"{name!r} needs ten different keys: for No, and then for answers 1 to 9")
    for key in keys:
        # A default key stays allowed, even if one of those settings names it too.
        if key in reserved and not any(key in get_default_keys(action) for action in actions):
            raise _InvalidKeySettingError(
                f"{name!r} cannot have {names.format_key(key)}, which is your {reserved[key]}"
            )
    return _KeyBindingSetting(path, _assign_keys_to_actions(actions, keys))


def _parse_keys(name: str, value: object) -> tuple[str, ...]:
    items: list[object]
    if isinstance(value, list):
        items = value
    elif value == "" or value is False:  # both unbind the action
        items = []
    else:
        items = [value]
    keys = []
    for item in items:
        # A digit may be written without quotes. Python counts booleans as integers, so they are refused first.
        if isinstance(item, bool) or not isinstance(item, str | int):
            raise _InvalidKeySettingError(f'{name!r} needs a key in quotes, like "x", or a list of them')
        try:
            keys.append(names.parse_key(str(item)))
        except names.UnknownKeyError as error:
            raise _InvalidKeySettingError(f"{name!r}: {toml_file.quote_and_truncate(str(item))} {error}") from error
    return tuple(dict.fromkeys(keys))


def _assign_keys_to_actions(actions: list[UserAction], keys: tuple[str, ...]) -> dict[UserAction, tuple[str, ...]]:
    """Return the keys that each action gets from one `[keys]` entry.

    An action that is used in a text field does not get keys that are needed for typing. If that leaves it none of
    `keys`, it is omitted from the result. Raises _InvalidKeySettingError if all actions are omitted.
    """
    assigned = {}
    for action in actions:
        usable = tuple(
            key for key in keys if not (action.where in contexts.WITH_TEXT_FIELD and names.is_text_editing_key(key))
        )
        if usable or not keys:
            assigned[action] = usable
    if not assigned:
        raise _InvalidKeySettingError(
            f"{actions[0].name!r} cannot have {names.format_key(keys[0])}, which is needed for typing there"
        )
    return assigned


def _build_keymap(entries: list[_KeyBindingSetting]) -> Keymap:
    return Keymap({(action.where, action.name): keys for entry in entries for action, keys in entry.keys.items()})


def _find_key_conflict(entries: list[_KeyBindingSetting]) -> _KeyConflict | None:
    """Find a `[keys]` entry that gives one key to two actions on the same screen."""
    keymap = _build_keymap(entries)
    sources = {action: index for index, entry in enumerate(entries) for action in entry.keys}
    for context in KeyContext:
        actions_by_key: dict[str, list[UserAction]] = {}
        for action in list_active_actions(context):
            if not (context is KeyContext.TERMINAL and action.where is KeyContext.AGENTS):  # the terminal's keys win
                for key in keymap.get_keys(action):
                    actions_by_key.setdefault(key, []).append(action)
        for key, actions in actions_by_key.items():
            for pair in combinations(actions, 2):
                # Defaults that share a key are intended, so only a key that the user assigned can conflict.
                newcomers = [action for action in pair if key not in get_default_keys(action)]
                if newcomers and pair[0].name != pair[1].name:
                    loser = max(newcomers, key=sources.__getitem__)  # the later entry loses
                    owner = pair[1] if pair[0] is loser else pair[0]
                    return _KeyConflict(entries[sources[loser]], key, loser, owner)
    return None


def _keep_screens_own_default(conflict: _KeyConflict) -> _KeyBindingSetting | None:
    """Resolve a conflict over a key that only repeats the action's default from its main screen, or return None.

    The user means "keep the default", so the other screen keeps its own.
    """
    entry, key, loser, _ = conflict
    if key not in get_default_keys(next(iter(entry.keys))) or loser.takes_key:
        return None
    keys = entry.keys[loser]
    position = keys.index(key)
    replaced = (*keys[:position], *get_default_keys(loser), *keys[position + 1 :])
    return entry.replace(keys={**entry.keys, loser: tuple(dict.fromkeys(replaced))})


def _suggest_screen_specific_section(entry: _KeyBindingSetting, conflicting: UserAction) -> str:
    """Return advice to fix a key conflict by rebinding an action on one screen instead of on all of them.

    The advice names the `[keys]` sub-table of the action's main screen. Returns "" if that would not help, because the
    conflict is on that very screen or the action is global.
    """
    main = next(iter(entry.keys))
    if main is conflicting or main.where is KeyContext.EVERYWHERE:
        return ""
    return f". To change it only {main.where.value}, use [keys.{get_section_name_for_key_context(main.where)}]"


def _format_settings_line_number(file: str, path: tuple[str, ...]) -> str:
    """Return ` (line N)` for the position of a `[keys]` entry in the settings file; "" if it is not found.

    For an entry in an inline table, N is the line of the nearest enclosing table.
    """
    locations = (
        toml_file.format_line_number_of_toml_key(file, None, "keys", *path[:length])
        for length in range(len(path), -1, -1)
    )
    return next(filter(None, locations), "")
