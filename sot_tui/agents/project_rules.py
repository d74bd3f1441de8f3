"""Reads what the user's, the project's and the administrator's settings forbid Claude Code and Codex to read.

Where a pattern could mean several things, it covers all of them. Settings that cannot be read raise RefusedError.
"""

from __future__ import annotations

import json
import os
import re
from glob import glob

from sot_tui.agents import arguments, claude, codex
from sot_tui.agents.adapters.permissions import read_settings
from sot_tui.agents.definition import expand_home
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import config
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from sot_tui.agents.arguments import CliArgument
    from sot_tui.agents.definition import AgentDefinition

_ALWAYS = 1 << 20
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]", "{": "(?:", "}": ")"}


class AgentInProject(NamedTuple):
    """How an agent would be started for some work."""

    key: str
    environ: Mapping[str, str]
    arguments: tuple[str, ...]
    folders: tuple[str, ...]
    """The top of the work's checkout, then the package that its agent works in, if any."""
    originals: tuple[str, ...]
    """The same folders in the main checkout."""

    def list_options(self, table: AgentDefinition, names: str) -> list[CliArgument]:
        given = arguments.parse_arguments(table, self.arguments if self.key == table.key else ())
        return [argument for argument in given if argument.matches_any_option(names)]


class ReadRule(NamedTuple):
    """Of the rules that match a path, the one with the highest rank decides."""

    rank: int
    denies: bool
    pattern: str
    """An absolute glob."""


class DeniedFiles:
    """What an agent may not read. The other agent's rules count too, unless they shut out the whole project."""

    def __init__(self, agent: AgentInProject, *, only_own: bool = False) -> None:
        self._tops = tuple(dict.fromkeys((agent.folders[0], agent.originals[0])))
        self._rules: list[list[tuple[ReadRule, re.Pattern[str]]]] = []
        for key, list_rules in {claude.TABLE.key: _list_claude_rules, codex.TABLE.key: list_codex_rules}.items():
            if key == agent.key or not only_own:
                rules = [(rule, _compile_glob(rule.pattern)) for rule in sorted(set(list_rules(agent)), reverse=True)]
                self._rules.append([pair for pair in rules if key == agent.key or not self._covers_top(pair[1])])

    def _covers_top(self, pattern: re.Pattern[str]) -> bool:
        return any(pattern.fullmatch(f"{top}/\0") for top in self._tops)

    def __contains__(self, name: str) -> bool:
        """`name` is relative to the top of the checkout, or absolute."""
        return any(
            next((rule.denies for rule, pattern in rules if pattern.fullmatch(os.path.join(top, name))), False)
            for rules in self._rules
            for top in self._tops
        )


def load_settings(path: str) -> dict[str, Any]:
    settings = read_settings(path)
    if not isinstance(settings, dict):
        raise RefusedError(f"{path} cannot be read, so its rules are not known")
    return settings


def list_claude_option_settings(agent: AgentInProject) -> Iterator[dict[str, Any]]:
    for option in agent.list_options(claude.TABLE, "--settings"):
        try:
            yield dict(json.loads(option.value))
        except (ValueError, TypeError):
            yield load_settings(os.path.join(agent.originals[-1], expand_home(option.value, agent.environ)))


def _list_claude_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    table, folders = claude.TABLE, {*agent.folders, *agent.originals}
    own = table.config_folder(agent.environ)
    files = [f"{own}/{name}" for name in (*table.settings, "remote-settings.json")]
    files += [f"{folder}/{name}" for folder in folders for name in table.project_settings]
    files += [path for pattern in table.managed_settings for path in glob(pattern)]
    texts = [" ".join(option.words) for option in agent.list_options(table, "--disallowedTools --disallowed-tools")]
    for settings in (*map(load_settings, files), *list_claude_option_settings(agent)):
        for kind in ("deny", "ask"):  # nobody is there to ask
            texts += map(str, _as_list(get_nested_value(settings, "permissions", kind)))
    for match in re.finditer(r"(?m)(?<![^\s,=])Read(?:\((.*?)\))?(?![^\s,])", "\n".join(texts)):
        pattern = (match[1] or "//**").strip()
        for absolute in _list_meanings(pattern, agent, (*folders, own) if pattern.startswith("/") else folders):
            yield ReadRule(_ALWAYS, True, absolute)


def _list_meanings(pattern: str, agent: AgentInProject, folders: Sequence[str] | set[str]) -> set[str]:
    if pattern.startswith(("//", "~")):
        meanings = {f"/{expand_home(pattern, agent.environ).lstrip('/')}"}
    else:
        depths = ("",) if pattern.startswith("/") else ("", "**/")
        meanings = {f"{_escape(folder)}/{depth}{pattern.removeprefix('./')}" for folder in folders for depth in depths}
        meanings |= {pattern} if pattern.startswith("/") else set()
    return {spelling for meaning in meanings for spelling in (os.path.normpath(meaning), os.path.realpath(meaning))}


def list_codex_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    """In a permission profile, the most specific path decides, and what no path names is denied."""
    table, folders = codex.TABLE, {*agent.folders, *agent.originals}
    names = ["config", *(f"{option.value}.config" for option in agent.list_options(table, "-p --profile"))]
    files = [f"{table.config_folder(agent.environ)}/{name}.toml" for name in names]
    files += [f"{folder}/{name}" for folder in agent.originals for name in table.project_settings]
    layers = [load_settings(path) for path in (*files, *(path for one in table.managed_settings for path in glob(one)))]
    layers += (_parse_override(option.value) for option in agent.list_options(table, "-c --config"))
    # The work under review can add to what is denied, but cannot allow anything.
    changed = [load_settings(f"{folder}/{name}") for folder in agent.folders for name in table.project_settings]
    profiles = [str(name) for layer in (*layers, *changed) if (name := layer.get("default_permissions"))]
    for profile in profiles:  # it grows by the profiles that are extended
        parents = (get_nested_value(layer, "permissions", profile, "extends") for layer in (*layers, *changed))
        profiles += {str(parent) for parent in parents if parent} - set(profiles)
    yield ReadRule(-1, bool(profiles) and not any(profile.startswith(":") for profile in profiles), "/")
    for layer in (*layers, *changed):
        required = _as_list(get_nested_value(layer, "permissions", "filesystem", "deny_read"))
        entries = [(str(path), "deny") for path in required]
        for profile in profiles:
            entries += _flatten(get_nested_value(layer, "permissions", profile, "filesystem"))
        for path, access in entries:
            pattern = re.sub(r"^:root|^/", "//", re.sub(r"^:(?:workspace|project)_roots/?", "./", path))
            is_glob, denies = bool(re.search(r"[*?[]", pattern)), access in {"deny", "none"}
            if not pattern.startswith(":") and (denies or layer in layers):
                for absolute in _list_meanings(pattern, agent, folders):
                    if is_glob or "**" not in absolute:
                        yield ReadRule(_ALWAYS if is_glob or path in required else len(absolute), denies, absolute)


def _parse_override(text: str) -> dict[str, Any]:
    try:
        return config.parse_toml(text)
    except ValueError:  # Codex then takes the value as a string
        return dict([text.partition("=")[::2]])


def _flatten(table: object, prefix: str = "") -> list[tuple[str, str]]:
    if not isinstance(table, dict):
        return [(prefix.removesuffix("/"), table)] if isinstance(table, str) else []
    return [entry for key, value in table.items() for entry in _flatten(value, f"{prefix}{key}/")]


def _as_list(value: object) -> list[object]:
    return value if isinstance(value, list) else [value] * bool(value)


def _escape(path: str) -> str:
    return re.sub(r"[*?[{}\\]", r"\\\g<0>", path)


def _compile_glob(pattern: str) -> re.Pattern[str]:
    """A pattern that matches a folder matches all that is in it."""
    pieces, parts, depth = re.findall(r"\\.|\*\*/?|\[[^]/]+\]|.", pattern.rstrip("/"), re.DOTALL), [], 0
    for piece in pieces:
        depth += (piece == "{") - (piece == "}")
        if piece.startswith("[") and len(piece) > 1:
            parts.append(re.sub(r"^\[!", "[^", piece))
        else:
            parts.append("|" if depth and piece == "," else _WILDCARDS.get(piece, re.escape(piece[-1])))
    try:
        return re.compile(f"{''.join(parts)}(?:/.*)?", re.DOTALL | re.IGNORECASE)
    except re.error as error:
        raise RefusedError(f"the rule for {pattern} is not understood") from error
