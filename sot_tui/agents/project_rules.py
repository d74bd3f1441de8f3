"""Reads what the user's, the project's and the administrator's settings forbid Claude Code and Codex.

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
from sot_tui.base import config, paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from typing import Any

    from sot_tui.agents.arguments import CliArgument
    from sot_tui.agents.definition import AgentDefinition

_ALWAYS = 1 << 20
"""A rank above that of any path, for a rule that nothing overrides."""
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]", "{": "(?:", "}": ")"}


class AgentInProject(NamedTuple):
    """An agent's key, environment and arguments, and the folders whose settings would apply to its work."""

    key: str
    environ: Mapping[str, str]
    arguments: tuple[str, ...]
    folders: tuple[str, ...]
    """The top of the work's checkout, then the package that its agent works in, if any."""
    originals: tuple[str, ...]
    """The same folders in the main checkout."""

    def list_options(self, definition: AgentDefinition, names: str) -> list[CliArgument]:
        """Return the given options among the space-separated `names`; none if `definition` is another agent's."""
        if self.key != definition.key:
            return []
        given = arguments.parse_arguments(definition, self.arguments)
        return [argument for argument in given if argument.matches_any_option(names)]


class ReadRule(NamedTuple):
    """A rule that allows or denies reading some paths. Of the rules that match a path, the highest rank decides."""

    rank: int
    denies: bool
    pattern: str
    """An absolute glob."""


class DeniedFiles:
    """The files that an agent may not read. Test a file with `name in denied_files`.

    The rules of both Claude Code and Codex count, unless `only_own` is set. A rule of the other agent's is ignored if
    it would shut out the whole project. Each agent's rules are kept as one list, highest rank first.
    """

    def __init__(self, agent: AgentInProject, *, only_own: bool = False) -> None:
        self._tops = tuple(dict.fromkeys((agent.folders[0], agent.originals[0])))
        self._rules: list[list[tuple[ReadRule, re.Pattern[str]]]] = []
        for key, list_rules in {claude.TABLE.key: _list_claude_rules, codex.TABLE.key: list_codex_rules}.items():
            is_own = key == agent.key
            if is_own or not only_own:
                by_rank = sorted(set(list_rules(agent)), reverse=True)
                rules = [(rule, _compile_glob(rule.pattern)) for rule in by_rank]
                self._rules.append(
                    [(rule, pattern) for rule, pattern in rules if is_own or not self._covers_top(pattern)]
                )

    def _covers_top(self, pattern: re.Pattern[str]) -> bool:
        # No file has this name, so only a pattern for everything in the folder matches it.
        return any(pattern.fullmatch(f"{top}/\0") for top in self._tops)

    def __contains__(self, name: str) -> bool:
        """Return whether either agent's rules deny a file. `name` is absolute, or relative to the checkout's top."""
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
        # The option's value is either JSON or the path of a file.
        try:
            yield dict(json.loads(option.value))
        except ValueError, TypeError:
            yield load_settings(os.path.join(agent.originals[-1], expand_home(option.value, agent.environ)))


def _read_claude_restrictions(agent: AgentInProject) -> str:
    """Return the deny and ask rules from every source, as lines of text."""
    definition = claude.TABLE
    folders = {*agent.folders, *agent.originals}
    own = definition.config_folder(agent.environ)
    files = [f"{own}/{name}" for name in (*definition.settings, "remote-settings.json")]
    files += [f"{folder}/{name}" for folder in folders for name in definition.project_settings]
    files += [path for pattern in definition.managed_settings for path in glob(pattern)]
    texts = [
        " ".join(option.words) for option in agent.list_options(definition, "--disallowedTools --disallowed-tools")
    ]
    for settings in (*map(load_settings, files), *list_claude_option_settings(agent)):
        for kind in ("deny", "ask"):  # `ask` counts as a denial, since nobody is there to answer
            texts += map(str, _as_list(get_nested_value(settings, "permissions", kind)))
    return "\n".join(texts)


def does_claude_forbid_command(
    environ: Mapping[str, str], argv: Sequence[str], folder: str, spellings: Sequence[str]
) -> bool:
    """Return whether a deny or ask rule covers any spelling of a shell command. A rule counts as a prefix."""
    project = paths.split_worktree_path(folder)[1] or folder
    folders = (folder, environ.get("CLAUDE_PROJECT_DIR") or folder)
    agent = AgentInProject(claude.TABLE.key, environ, tuple(argv), folders, (project,))
    for match in re.finditer(r"(?m)(?<![^\s,=])Bash(?:\((.*?)\))?(?![^\s,])", _read_claude_restrictions(agent)):
        prefix = (match[1] or "").removesuffix(":*").removesuffix(" *").strip()
        pattern = ".*".join(map(re.escape, prefix.split("*")))
        # A rule for `so` is not one for `sot-tui`.
        ending = r"(?![\w-])" if prefix else ""
        if any(re.match(pattern + ending, spelling, re.DOTALL) for spelling in spellings):
            return True
    return False


def _list_claude_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    folders = {*agent.folders, *agent.originals}
    own = claude.TABLE.config_folder(agent.environ)
    for match in re.finditer(r"(?m)(?<![^\s,=])Read(?:\((.*?)\))?(?![^\s,])", _read_claude_restrictions(agent)):
        # A bare `Read` covers every file. In these rules, `//` is the root of the file system.
        pattern = (match[1] or "//**").strip()
        bases = (*folders, own) if pattern.startswith("/") else folders
        for absolute in _list_meanings(pattern, agent, bases):
            yield ReadRule(rank=_ALWAYS, denies=True, pattern=absolute)


def _list_meanings(pattern: str, agent: AgentInProject, folders: Sequence[str] | set[str]) -> set[str]:
    """Return every absolute glob that a rule's pattern could stand for, with and without links resolved."""
    if pattern.startswith(("//", "~")):
        meanings = {f"/{expand_home(pattern, agent.environ).lstrip('/')}"}
    else:
        depths = ("",) if pattern.startswith("/") else ("", "**/")
        meanings = {f"{_escape(folder)}/{depth}{pattern.removeprefix('./')}" for folder in folders for depth in depths}
        if pattern.startswith("/"):
            meanings.add(pattern)
    return {spelling for meaning in meanings for spelling in (os.path.normpath(meaning), os.path.realpath(meaning))}


def list_codex_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    """Yield the read rules in Codex's settings and in the permission profiles that they select.

    In a profile, the most specific path decides, so a path's rank is its length. What no path names is denied. Globs
    and `deny_read` entries outrank everything. `layers` are the settings that can be trusted, and `changed` are those
    in the checkout under review.
    """
    definition = codex.TABLE
    folders = {*agent.folders, *agent.originals}
    names = ["config", *(f"{option.value}.config" for option in agent.list_options(definition, "-p --profile"))]
    files = [f"{definition.config_folder(agent.environ)}/{name}.toml" for name in names]
    files += [f"{folder}/{name}" for folder in agent.originals for name in definition.project_settings]
    files += [path for pattern in definition.managed_settings for path in glob(pattern)]
    layers = [load_settings(path) for path in files]
    layers += (_parse_override(option.value) for option in agent.list_options(definition, "-c --config"))
    # The work under review can add to what is denied, but cannot allow anything.
    changed = [load_settings(f"{folder}/{name}") for folder in agent.folders for name in definition.project_settings]
    profiles = [str(layer["default_permissions"]) for layer in (*layers, *changed) if layer.get("default_permissions")]
    for profile in profiles:  # the list grows during the loop, as parent profiles are found
        parents = (get_nested_value(layer, "permissions", profile, "extends") for layer in (*layers, *changed))
        profiles += {str(parent) for parent in parents if parent} - set(profiles)
    # A profile whose name starts with a colon is built in, and lets everything be read.
    denies_by_default = bool(profiles) and not any(profile.startswith(":") for profile in profiles)
    yield ReadRule(rank=-1, denies=denies_by_default, pattern="/")
    for layer in (*layers, *changed):
        required = _as_list(get_nested_value(layer, "permissions", "filesystem", "deny_read"))
        entries = [(str(path), "deny") for path in required]
        for profile in profiles:
            entries += _flatten(get_nested_value(layer, "permissions", profile, "filesystem"))
        for path, access in entries:
            # Rewrite Codex's special paths in the syntax of Claude Code's rules.
            pattern = re.sub(r"^:(?:workspace|project)_roots/?", "./", path)
            pattern = re.sub(r"^:root|^/", "//", pattern)
            is_glob = bool(re.search(r"[*?[]", pattern))
            denies = access in {"deny", "none"}
            if not pattern.startswith(":") and (denies or layer in layers):
                for absolute in _list_meanings(pattern, agent, folders):
                    if is_glob or "**" not in absolute:
                        rank = _ALWAYS if is_glob or path in required else len(absolute)
                        yield ReadRule(rank, denies, absolute)


def _parse_override(text: str) -> dict[str, Any]:
    try:
        return config.parse_toml(text)
    except ValueError:  # Codex then takes the value as a string
        key, _, value = text.partition("=")
        return {key: value}


def _flatten(table: object, prefix: str = "") -> list[tuple[str, str]]:
    """Return the (path, value) pairs of a nested TOML table, with its keys joined by slashes."""
    if not isinstance(table, dict):
        return [(prefix.removesuffix("/"), table)] if isinstance(table, str) else []
    return [entry for key, value in table.items() for entry in _flatten(value, f"{prefix}{key}/")]


def _as_list(value: object) -> list[object]:
    if isinstance(value, list):
        return value
    return [value] if value else []


def _escape(path: str) -> str:
    return re.sub(r"[*?[{}\\]", r"\\\g<0>", path)


def _compile_glob(pattern: str) -> re.Pattern[str]:
    """Translate a glob to a regex that ignores case. A glob that matches a folder also matches all that is in it."""
    pieces = re.findall(r"\\.|\*\*/?|\[[^]/]+\]|.", pattern.rstrip("/"), re.DOTALL)
    parts = []
    brace_depth = 0
    for piece in pieces:
        if piece == "{":
            brace_depth += 1
        elif piece == "}":
            brace_depth -= 1
        if piece.startswith("[") and len(piece) > 1:
            parts.append(re.sub(r"^\[!", "[^", piece))
        elif brace_depth and piece == ",":
            parts.append("|")
        else:
            parts.append(_WILDCARDS.get(piece, re.escape(piece[-1])))
    try:
        return re.compile(f"{''.join(parts)}(?:/.*)?", re.DOTALL | re.IGNORECASE)
    except re.error as error:
        raise RefusedError(f"the rule for {pattern} is not understood") from error
