"""Pure functions that add sot-tui's hook entries to an agent's settings, and remove them.

The agent's definition lists which hook to install for each event (WRK-10, WRK-14). Installing also removes sot-tui's
entries that are no longer listed. An entry counts as sot-tui's if it runs `sot-tui` with exactly a hook's arguments.
All other settings keep their value and order. Malformed settings are refused, never repaired.

Hooks for push notifications are added only if the user wants them. To avoid duplicates, one is left out if another
program already pushes that event to the same daemon. At the end of a turn, a single hook checks for mail and sends the
push. New mail makes the agent continue, and the push must then not say that it has finished.
"""

import re
from collections.abc import Iterable
from typing import Any

from sot_tui.agents.catalog import DEFAULT, WITH_HOOKS
from sot_tui.agents.definition import HOOK, NOTIFY, HookSpec
from sot_tui.base.errors import RefusedError
from sot_tui.base.program import CLEAR_PYTHON_VARIABLES, NAME

type Settings = dict[str, Any]


_NOTIFY_SUFFIX = " --notify"
"""The suffix of a hook command that replaces the plain one and also sends a push if the turn really ends."""

_PREFIX = f"{CLEAR_PYTHON_VARIABLES}; "
_GUARD_SEPARATOR = " || exit 0; exec "
_WAKE_FIELDS = {"asyncRewake": True, "rewakeMessage": "A notice from sot-comm:", "rewakeSummary": "New mail"}

_SHELL_WORD = re.compile(r"""(?:[^\s'";&|]|'[^']*'|"[^"]*")+""")
"""One shell word, which may have quoted parts, such as `'/my apps'/bin/sot-tui`."""
_OTHER_PROGRAM = "another"
_NOTIFY_COMMAND = re.compile(r"""(?:^|[\s/;&|])(?:steward|sot-tui)['"]?\s+notify(?:\s|$)""")
"""Matches a command that sends the same push: `steward notify`, or a `sot-tui notify` that the user wrote."""


def list_hook_entries_to_install(settings: Settings, agent: str, *, notify: bool) -> tuple[HookSpec, ...]:
    """Return the hook entries to install. Raises RefusedError for malformed settings.

    Entries for push notifications are included if `notify` is set or sot-tui has already installed one. They are
    omitted for the events at which another program already sends the push.
    """
    push_owners = _find_push_notifier_for_each_event(settings)
    if not (notify or NAME in push_owners.values()):
        return WITH_HOOKS[agent].hooks
    push_entries = tuple(
        entry for entry in WITH_HOOKS[agent].push_hooks if push_owners.get(entry.event) != _OTHER_PROGRAM
    )
    replaced = {entry.words.removesuffix(_NOTIFY_SUFFIX) for entry in push_entries if entry.verb == HOOK}
    return tuple(entry for entry in WITH_HOOKS[agent].hooks if entry.words not in replaced) + push_entries


def with_hooks_installed(settings: Settings, agent: str, program: str, *, notify: bool = False) -> Settings:
    """Return a copy of `settings` with each desired entry exactly once. `program` is the shell-quoted executable.

    Existing entries keep their position. Raises RefusedError for malformed settings.
    """
    return _with_hook_entries_installed(
        settings, list_hook_entries_to_install(settings, agent, notify=notify), agent, program
    )


def _with_hook_entries_installed(settings: Settings, entries: Iterable[HookSpec], agent: str, program: str) -> Settings:
    remaining = {entry: _build_hook_handler(entry, agent, program) for entry in entries}

    def keep_handler_if_wanted(event: str, matcher: str, handler: Settings) -> Settings | None:
        for entry, expected in remaining.items():
            if (entry.event, entry.matcher, expected) == (event, matcher, handler):
                del remaining[entry]  # any further copy is a duplicate and is dropped
                return handler
        return None

    events = replace_our_hook_handlers(settings, keep_handler_if_wanted)
    for entry, handler in remaining.items():
        group = {"matcher": entry.matcher} if entry.matcher else {}
        events.setdefault(entry.event, []).append({**group, "hooks": [handler]})
    return {**settings, "hooks": events}


def with_hooks_removed(settings: Settings, *, only_notify: bool = False) -> Settings:
    """Return a copy of `settings` without sot-tui's hook entries, and without any group, event or table left empty.

    With `only_notify`, only the entries for push notifications are removed, and other entries lose their `--notify`
    option. Raises RefusedError for malformed settings.
    """

    def remove_or_keep_handler(_: str, __: str, handler: Settings) -> Settings | None:
        if not only_notify or _parse_handler_subcommand(handler) == NOTIFY:
            return None
        return _without_notify_option(handler)

    events = replace_our_hook_handlers(settings, remove_or_keep_handler)
    result = {**settings, "hooks": events}
    # A table that was empty before is the user's, and stays.
    if not events and settings.get("hooks"):
        del result["hooks"]
    return result if "hooks" in settings else settings


def find_missing_hook_entries(settings: Settings, agent: str, program: str, *, notify: bool = False) -> list[HookSpec]:
    """Return the entries that are absent from the settings or differ from what an install would write.

    An entry that only fails to clear Python's variables still works, so it is not missing.
    """
    present = [
        (event, matcher, {**handler, "command": _PREFIX + handler["command"].removeprefix(_PREFIX)})
        for event, matcher, handler in _list_hook_handlers(settings)
    ]
    return [
        entry
        for entry in dict.fromkeys(list_hook_entries_to_install(settings, agent, notify=notify))
        if (entry.event, entry.matcher, _build_hook_handler(entry, agent, program)) not in present
    ]


def are_hooks_outdated(settings: Settings, agent: str, program: str, *, notify: bool = False) -> bool:
    """Return whether no hook is missing, but an install would still change the entries."""
    if find_missing_hook_entries(settings, agent, program, notify=notify):
        return False
    return with_hooks_installed(settings, agent, program, notify=notify) != settings


def build_settings_from_hook_entries(entries: Iterable[HookSpec], agent: str, program: str) -> Settings:
    """Build an agent's settings that contain only the given hooks, written as an install would write them."""
    return _with_hook_entries_installed({}, entries, agent, program)


def find_installed_entries(settings: Settings, agent: str) -> list[tuple[HookSpec, str, str]]:
    """Return (entry, quoted program, command) for each hook in the settings that is one of ours.

    Raises RefusedError for malformed settings.
    """
    matches: list[tuple[HookSpec, str, str]] = []
    for event, _, handler in _list_hook_handlers(settings):
        # An entry that the user wrote may have no `test -x` guard in front.
        _, _, unguarded = handler["command"].rpartition(_GUARD_SEPARATOR)
        program, _, arguments = unguarded.rpartition(f" {HOOK} ")
        # `stop` does the job of `stop-gently`. With both, the agent would be told of each message twice.
        words = re.sub(r"^stop(?= |$)", "stop-gently", arguments.removesuffix(_NOTIFY_SUFFIX))
        matches.extend(
            (entry, program, handler["command"])
            for entry in WITH_HOOKS[agent].hooks
            if program and entry.event == event and words == entry.words
        )
    return matches


def build_hook_command(entry: HookSpec, program: str) -> str:
    """Return the shell command to write into an agent's settings for one hook.

    The command prints nothing if sot-tui's executable is missing.
    """
    return f"{_PREFIX}test -x {program}{_GUARD_SEPARATOR}{program} {entry.verb} {entry.words}"


def has_push_notification_hook(settings: Settings, event: str) -> bool:
    """Return whether any hook, from sot-tui or another program, sends a push notification at `event`.

    Raises RefusedError for malformed settings.
    """
    return event in _find_push_notifier_for_each_event(settings)


def _find_push_notifier_for_each_event(settings: Settings) -> dict[str, str]:
    """Map each hook event that sends a push notification to its sender: sot-tui, or another program.

    If both send one, the other program is returned.
    """
    owners: dict[str, str] = {}
    for event, _, handler in _list_hook_handlers(settings, is_ours=lambda _: True):
        command = handler.get("command") if isinstance(handler, dict) else None
        verb = _parse_handler_subcommand(handler)
        if verb == NOTIFY or (verb and str(command).endswith(_NOTIFY_SUFFIX)):
            owners.setdefault(event, NAME)
        elif isinstance(command, str) and _NOTIFY_COMMAND.search(command) and "--dry-run" not in command:
            owners[event] = _OTHER_PROGRAM
    return owners


def _build_hook_handler(entry: HookSpec, agent: str, program: str) -> Settings:
    command = build_hook_command(entry, program)
    timeout = entry.timeout_s * WITH_HOOKS[agent].timeouts_per_second
    return {"type": "command", "command": command, "timeout": timeout, **(_WAKE_FIELDS if entry.wakes else {})}


def _without_notify_option(handler: Settings) -> Settings:
    """Return a sot-tui hook handler with its `--notify` option removed."""
    command = str(handler["command"])
    if not command.endswith(_NOTIFY_SUFFIX):
        return handler
    (plain,) = (entry for entry in DEFAULT.hooks if entry.event == "Stop")
    return {**handler, "command": command.removesuffix(_NOTIFY_SUFFIX), "timeout": plain.timeout_s}


def _list_hook_handlers(settings: Settings, is_ours: Any = None) -> list[tuple[str, str, Any]]:
    """Return the event, matcher and handler of each sot-tui hook. Raises RefusedError for malformed settings."""
    handlers: list[tuple[str, str, Any]] = []
    replace_our_hook_handlers(settings, lambda *item: handlers.append(item), is_ours)
    return handlers


def replace_our_hook_handlers(settings: Settings, keep: Any, is_ours: Any = None) -> dict[str, list[Any]]:
    """Return the settings' hooks by event, with each sot-tui handler replaced by `keep(event, matcher, handler)`.

    A handler for which `keep` returns None is dropped, and so is any group or event left empty. The predicate `is_ours`
    overrides which handlers are passed to `keep`.
    """
    groups_by_event = settings.get("hooks", {})
    if not isinstance(groups_by_event, dict):
        raise RefusedError('its "hooks" are no object')
    events: dict[str, list[Any]] = {}
    for event, groups in groups_by_event.items():
        if not isinstance(groups, list):
            raise RefusedError(f'its "hooks" have no list under "{event}"')
        replaced = [
            _replace_our_handlers_in_group(event, group, keep, is_ours or _parse_handler_subcommand) for group in groups
        ]
        new_groups = [group for group in replaced if group is not None]
        if new_groups or not groups:  # a list that was empty before is the user's, and stays
            events[event] = new_groups
    return events


def _replace_our_handlers_in_group(event: str, group: Any, keep: Any, is_ours: Any) -> Any:
    """Return a group of hooks with each sot-tui handler replaced by `keep(event, matcher, handler)`.

    A group is the handlers that share one matcher. A handler is dropped if `keep` returns None. Returns None if the
    group ends up empty.
    """
    handlers = group.get("hooks", []) if isinstance(group, dict) else None
    if not isinstance(handlers, list):
        raise RefusedError(f'its "hooks" have a group under "{event}" that is none')
    matcher = group.get("matcher", "")
    mapped = [keep(event, matcher, handler) if is_ours(handler) else handler for handler in handlers]
    # A `null` that the user wrote is not a dropped handler.
    remaining = [new for new, handler in zip(mapped, handlers, strict=True) if new is not None or handler is None]
    if remaining == handlers:
        return group
    return {**group, "hooks": remaining} if remaining else None


def _parse_handler_subcommand(handler: Any) -> str:
    """Return the sot-tui subcommand that a handler runs, `hook` or `notify`, or "" if sot-tui did not install it.

    The path of the executable does not matter.
    """
    command = handler.get("command") if isinstance(handler, dict) and handler.get("type") == "command" else None
    if not isinstance(command, str):
        return ""
    command = command.removeprefix(_PREFIX)
    # Skip the `test -x PROGRAM` guard that `build_hook_command` writes, if it tests the program that is then run.
    guard, _, guarded = command.partition(_GUARD_SEPARATOR)
    if guard.startswith("test -x ") and guarded.startswith(guard.removeprefix("test -x ") + " "):
        command = guarded
    for verb, accepts in ((HOOK, _matches_our_hook_arguments), (NOTIFY, _matches_our_notify_arguments)):
        program, separator, arguments = command.rpartition(f" {verb} ")
        if (
            separator
            and _SHELL_WORD.fullmatch(program)
            and program.strip("'\"").rpartition("/")[2] == NAME
            and accepts(arguments)
        ):
            return verb
    return ""


def _matches_our_hook_arguments(arguments: str) -> bool:
    """Return whether a hook entry's arguments are ones that sot-tui installs: an event name, and maybe `--agent`."""
    arguments = arguments.removesuffix(_NOTIFY_SUFFIX)
    event, option, agent = (*arguments.split(" "), "", "")[:3]
    is_event_name = event.replace("-", "").isalpha() and event.isascii()
    return is_event_name and arguments == f"{event} {option} {agent}".rstrip() and option in {"", "--agent"}


def _matches_our_notify_arguments(arguments: str) -> bool:
    """Return whether the arguments after `notify` are just `--harness NAME`, as sot-tui installs them.

    An entry that does a dry run does not match, because only the user writes those.
    """
    option, _, harness = arguments.partition(" ")
    return option == "--harness" and harness.isascii() and harness.replace("-", "").isalpha()
