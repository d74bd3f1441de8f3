"""How the hook entries of an agent's table are merged into its settings: pure, values in and values out.

A table gives each agent's hook for each event (WRK-10, WRK-14). An entry is ours when its command is the program
`sot-tui` with exactly the words of a hook; every other entry, and everything else in the settings, is left as it is, in
its place and order. What has another shape than the agent gives it is refused and never repaired. A later version adds
its entries to the table; one that the table names no more is removed by the next install. The notifier's are added only
for who wants pushes, and where another program tells the same to the same daemon, ours stay away: one need, one push.
At a turn's end one entry does both, as a turn that is held for new mail is not over.
"""

from __future__ import annotations

import re

from sot_tui.agents.catalog import DEFAULT, HOOKED
from sot_tui.agents.table import HOOK, NOTIFY, Entry
from sot_tui.base.errors import Refused
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import NAME

if TYPE_CHECKING:
    from collections.abc import Iterable
    from typing import Any

    Settings = dict[str, Any]


_THEN_NOTIFY = " --notify"
"""What an entry ends in that stands in the place of the same one without, and pushes what that lets pass."""

_ELSE_SILENT = " || exit 0; exec "
_WAKES = {"asyncRewake": True, "rewakeMessage": "A notice from sot-comm:", "rewakeSummary": "New mail"}

_ONE_WORD = re.compile(r"""(?:[^\s'";&|]|'[^']*'|"[^"]*")+""")
_ANOTHER = "another"
_PUSHES = re.compile(r"""(?:^|[\s/;&|])(?:steward|sot-tui)['"]?\s+notify(?:\s|$)""")
"""A command that tells a person the same by the notifier's name elsewhere, or by ours in a person's own words."""


def wanted(settings: Settings, agent: str, *, notify: bool) -> tuple[Entry, ...]:
    """Return the entries that are to stand: the notifier's when they are asked for, or when one stands already.

    Where another entry pushes at an event, ours is not wanted there too. Raises Refused for settings of another shape.
    """
    told = _notified(settings)
    if not (notify or NAME in told.values()):
        return HOOKED[agent].hooks
    more = tuple(entry for entry in HOOKED[agent].push_hooks if told.get(entry.event) != _ANOTHER)
    replaced = {entry.words.removesuffix(_THEN_NOTIFY) for entry in more if entry.verb == HOOK}
    return tuple(entry for entry in HOOKED[agent].hooks if entry.words not in replaced) + more


def required(settings: Settings, agent: str, *, notify: bool) -> tuple[Entry, ...]:
    """Return the wanted entries, except optional ones that an existing install lacks."""
    present = {entry.words for entry, _, _ in equivalents(settings, agent)}
    excused = set(HOOKED[agent].optional_hooks) - present if present else set()
    return tuple(entry for entry in wanted(settings, agent, notify=notify) if entry.words not in excused)


def is_complete(settings: Settings, agent: str, program: str, *, notify: bool = False) -> bool:
    """Tell whether an install would change nothing, apart from adding optional entries."""
    return _with_entries(settings, required(settings, agent, notify=notify), agent, program) == settings


def installed(settings: Settings, agent: str, program: str, *, notify: bool = False) -> Settings:
    """Return settings in which each entry that is wanted stands once, run by `program`, a shell word.

    Entries that stand there already keep their place. Raises Refused for settings of another shape.
    """
    return _with_entries(settings, wanted(settings, agent, notify=notify), agent, program)


def _with_entries(settings: Settings, entries: Iterable[Entry], agent: str, program: str) -> Settings:
    left = {entry: _handler(entry, agent, program) for entry in entries}

    def keep(event: str, matcher: str, handler: Settings) -> Settings | None:
        for entry, ours in left.items():
            if (entry.event, entry.matcher, ours) == (event, matcher, handler):
                del left[entry]  # a second one like it is one too many
                return handler
        return None

    events = _filtered(settings, keep)
    return {**settings, "hooks": _added(events, left)}


def uninstalled(settings: Settings, *, only_notify: bool = False) -> Settings:
    """Return settings without any entry of ours, nor a group, an event or a table that held nothing else.

    With `only_notify` those alone go that push, and what does more than that goes on without. Raises Refused for
    settings of another shape.
    """

    def keep(_: str, __: str, handler: Settings) -> Settings | None:
        if not only_notify or _verb_of(handler) == NOTIFY:
            return None
        return _silent(handler)

    events = _filtered(settings, keep)
    after = {**settings, "hooks": events}
    if not events and settings.get("hooks"):
        del after["hooks"]
    return after if "hooks" in settings else settings


def missing(settings: Settings, agent: str, program: str, *, notify: bool = False) -> list[Entry]:
    """Return the entries that are wanted and do not stand in the settings as an install would put them there."""
    left = {entry: _handler(entry, agent, program) for entry in required(settings, agent, notify=notify)}

    def look(event: str, matcher: str, handler: Settings) -> Settings:
        for entry in [
            entry for entry, ours in left.items() if (entry.event, entry.matcher, ours) == (event, matcher, handler)
        ]:
            del left[entry]
        return handler

    _filtered(settings, look)
    return list(left)


def is_older_install(settings: Settings, agent: str, program: str, *, notify: bool = False) -> bool:
    """Tell whether the settings hold a whole install of stored format 1, which still does all that it did."""
    older = dict(HOOKED[agent].newer_hooks)
    had = [one._replace(words=older.get(one.words, one.words)) for one in wanted(settings, agent, notify=notify)]
    there: set[tuple[str, str]] = set()
    _filtered(settings, lambda event, _, handler: there.add((event, handler["command"])))
    return there >= {(one.event, f"{program} {one.verb} {one.words}") for one in had if one.words}


def as_settings(entries: Iterable[Entry], agent: str, program: str) -> Settings:
    """Return settings that hold just these entries, exactly as an install writes them."""
    return {"hooks": _added({}, {entry: _handler(entry, agent, program) for entry in entries})}


def equivalents(settings: Settings, agent: str) -> list[tuple[Entry, str, str]]:
    """Return the table's entries that the settings hold in any version, each with its program word and its command.

    Raises Refused for settings of another shape.
    """
    older = dict(HOOKED[agent].newer_hooks)
    found: list[tuple[Entry, str, str]] = []

    def look(event: str, _: str, handler: Settings) -> Settings:
        program, _, words = handler["command"].rpartition(_ELSE_SILENT)[2].rpartition(f" {HOOK} ")
        found.extend(
            (entry, program, handler["command"])
            for entry in HOOKED[agent].hooks
            if program
            and entry.event == event
            and words.removesuffix(_THEN_NOTIFY) in {entry.words, older.get(entry.words)}
        )
        return handler

    _filtered(settings, look)
    return found


def command_of(entry: Entry, program: str) -> str:
    """Return an entry's command, which is silent where the program is absent (decision 0038)."""
    return f"test -x {program}{_ELSE_SILENT}{program} {entry.verb} {entry.words}"


def _added(events: dict[str, list[Any]], handlers: dict[Entry, Settings]) -> dict[str, list[Any]]:
    for entry, handler in handlers.items():
        group = {"matcher": entry.matcher} if entry.matcher else {}
        events.setdefault(entry.event, []).append({**group, "hooks": [handler]})
    return events


def pushes_at(settings: Settings, event: str) -> bool:
    """Tell whether an entry, ours or another's, pushes at an event. Raises Refused as `wanted` does."""
    return event in _notified(settings)


def _notified(settings: Settings) -> dict[str, str]:
    """Return the events at which a person is told by a push, and by whose entry: another's before ours."""
    found: dict[str, str] = {}

    def look(event: str, _: str, handler: Any) -> Any:
        command = handler.get("command") if isinstance(handler, dict) else None
        if _verb_of(handler) == NOTIFY or (_verb_of(handler) and str(command).endswith(_THEN_NOTIFY)):
            found.setdefault(event, NAME)
        elif isinstance(command, str) and _PUSHES.search(command) and "--dry-run" not in command:
            found[event] = _ANOTHER
        return handler

    _filtered(settings, look, is_ours=lambda _: True)
    return found


def _handler(entry: Entry, agent: str, program: str) -> Settings:
    command = command_of(entry, program)
    timeout = entry.timeout_s * HOOKED[agent].timeouts_per_second
    return {"type": "command", "command": command, "timeout": timeout, **(_WAKES if entry.wakes else {})}


def _silent(handler: Settings) -> Settings:
    """Return a handler of ours as it is without the push."""
    command = str(handler["command"])
    if not command.endswith(_THEN_NOTIFY):
        return handler
    (plain,) = (entry for entry in DEFAULT.hooks if entry.event == "Stop")
    return {**handler, "command": command.removesuffix(_THEN_NOTIFY), "timeout": plain.timeout_s}


def _filtered(settings: Settings, keep: Any, is_ours: Any = None) -> dict[str, list[Any]]:
    """Return the table of events with our handlers as `keep` returns them, or without; what is left empty by that goes.

    Which handlers are ours may be said otherwise, to look at all of them.
    """
    table = settings.get("hooks", {})
    if not isinstance(table, dict):
        raise Refused('its "hooks" are no object')
    events: dict[str, list[Any]] = {}
    for event, groups in table.items():
        if not isinstance(groups, list):
            raise Refused(f'its "hooks" have no list under "{event}"')
        kept = [after for group in groups if (after := _group(event, group, keep, is_ours or _verb_of)) is not None]
        if kept or not groups:
            events[event] = kept
    return events


def _group(event: str, group: Any, keep: Any, is_ours: Any) -> Any:
    """Return a group of handlers without those that are not kept, None when nothing else was in it."""
    if not isinstance(group, dict) or not isinstance(handlers := group.get("hooks", []), list):
        raise Refused(f'its "hooks" have a group under "{event}" that is none')
    matcher = group.get("matcher", "")
    after = [keep(event, matcher, one) if is_ours(one) else one for one in handlers]
    kept = [new for new, one in zip(after, handlers, strict=True) if new is not None or one is None]
    if kept == handlers:
        return group
    return {**group, "hooks": kept} if kept else None


def _verb_of(handler: Any) -> str:
    """Return the verb with which a handler runs this program as an agent is to, wherever it lies; empty if none."""
    command = handler.get("command") if isinstance(handler, dict) and handler.get("type") == "command" else None
    if not isinstance(command, str):
        return ""
    guard, _, guarded = command.partition(_ELSE_SILENT)
    if guard.startswith("test -x ") and guarded.startswith(guard.removeprefix("test -x ") + " "):
        command = guarded
    for verb, is_said in ((HOOK, _is_hook), (NOTIFY, _is_notify)):
        program, found, words = command.rpartition(f" {verb} ")
        if (
            found
            and _ONE_WORD.fullmatch(program)
            and program.strip("'\"").rpartition("/")[2] == NAME
            and is_said(words)
        ):
            return verb
    return ""


def _is_hook(words: str) -> bool:
    """Tell whether the words behind `hook` are an event's, of this version or another, and nothing more."""
    words = words.removesuffix(_THEN_NOTIFY)
    event, option, agent = (*words.split(" "), "", "")[:3]
    plain = event.replace("-", "").isalpha() and event.isascii()
    return plain and words == f"{event} {option} {agent}".rstrip() and option in {"", "--agent"}


def _is_notify(words: str) -> bool:
    """Tell whether the words behind `notify` name a harness and nothing more; a rehearsal is a person's own."""
    option, _, harness = words.partition(" ")
    return option == "--harness" and harness.isascii() and harness.replace("-", "").isalpha()
