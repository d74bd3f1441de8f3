"""Reads what the user's, the project's and the administrator's settings forbid Claude Code and Codex.

Where a pattern could mean several things, it covers all of them. Settings that cannot be read raise RefusedError.
"""

import json
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from glob import glob
from itertools import product
from typing import Any, NamedTuple

from sot_tui.agents import arguments, claude, codex
from sot_tui.agents.adapters.permissions import read_settings
from sot_tui.agents.arguments import CliArgument
from sot_tui.agents.definition import AgentDefinition, expand_home
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base import toml_file
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record

_ALWAYS = 1 << 20
"""A rank above that of any path, for a rule that nothing overrides."""
_WILDCARDS = {"**/": "(?:.*/)?", "**": ".*", "*": "[^/]*", "?": "[^/]", "{": "(?:", "}": ")"}
_SANDBOX_KEYS = {"denyRead": ("deny", "Read"), "denyWrite": ("deny", "Edit"), "allowRead": ("allow", "Read")}


class AgentInProject(Record):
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
    profile: str = ""
    """The permission profile of Codex's that it belongs to, if any."""


class PathRule(Record):
    """One of Claude Code's rules about files."""

    kind: str
    """`deny`, `ask`, or `allow` for a path that its sandbox may read inside a denied one."""
    tool: str
    """`Read` or `Edit`."""
    globs: tuple[str, ...]
    """Its pattern as an absolute glob, with and without links resolved."""
    exceptions: tuple[str, ...] = ()
    """The globs that rules like `Read(!.env.example)` take out of it."""


class _ClaudeSource(Record):
    """Claude Code's settings from one file or option."""

    folder: str
    """What a pattern with one leading slash is relative to."""
    settings: dict[str, Any]

    def list_patterns(self, kind: str, tool: str) -> list[str]:
        """Return what stands in the brackets of each rule for a tool, or "" for a rule without them."""
        text = "\n".join(map(str, _as_list(get_nested_value(self.settings, "permissions", kind))))
        return [pattern.strip() for pattern in re.findall(rf"(?m)(?<![^\s,=]){tool}(?:\((.*?)\))?(?![^\s,])", text)]

    def list_sandbox_paths(self) -> Iterator[tuple[str, str, str]]:
        """Yield each path in the sandbox's settings, after the kind and the tool of the rule that is like it."""
        for key, (kind, tool) in _SANDBOX_KEYS.items():
            for path in _as_list(get_nested_value(self.settings, "sandbox", "filesystem", key)):
                yield kind, tool, str(path)
        for entry in _as_list(get_nested_value(self.settings, "sandbox", "credentials", "files")):
            if path := get_nested_value(entry, "path"):
                yield "deny", "Read", str(path)


class DeniedFiles:
    """The files that an agent may not read. Test a file with `name in denied_files`.

    The rules of both Claude Code and Codex count, unless `only_own` is set. A rule of the other agent's is ignored if
    it would shut out the whole project. Each agent's rules are kept as one list, highest rank first.
    `with_sandbox` adds what Claude Code's sandbox hides from its commands, although its own tools may read that.
    """

    def __init__(self, agent: AgentInProject, *, only_own: bool = False, with_sandbox: bool = False) -> None:
        self._tops = tuple(dict.fromkeys((agent.folders[0], agent.originals[0])))
        self._rules: list[list[tuple[ReadRule, re.Pattern[str]]]] = []
        for key, list_rules in {claude.TABLE.key: _list_claude_rules, codex.TABLE.key: list_codex_rules}.items():
            is_own = key == agent.key
            if is_own or not only_own:
                sandbox_rules = _list_claude_sandbox_rules(agent) if with_sandbox and key == claude.TABLE.key else ()
                by_rank = sorted({*list_rules(agent), *sandbox_rules}, reverse=True)
                rules = [(rule, compile_glob(rule.pattern)) for rule in by_rank]
                self._rules.append(
                    [(rule, pattern) for rule, pattern in rules if is_own or not self._covers_top(pattern)]
                )

    @property
    def denies_any(self) -> bool:
        return any(rule.denies for rules in self._rules for rule, _ in rules)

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
    # A sandbox puts an empty file in place of a missing settings file, or of its folder.
    if any(os.path.isfile(place) and not os.path.getsize(place) for place in (path, os.path.dirname(path))):
        return {}
    settings = read_settings(path)
    if not isinstance(settings, dict):
        raise RefusedError(f"{path} cannot be read, so its rules are not known")
    return settings


def list_claude_option_settings(agent: AgentInProject) -> Iterator[dict[str, Any]]:
    return (source.settings for source in _list_claude_option_sources(agent))


def _list_claude_option_sources(agent: AgentInProject) -> Iterator[_ClaudeSource]:
    for option in agent.list_options(claude.TABLE, "--settings"):
        # The option's value is either JSON or the path of a file.
        try:
            yield _ClaudeSource(agent.originals[-1], dict(json.loads(option.value)))
        except ValueError, TypeError:
            path = os.path.join(agent.originals[-1], expand_home(option.value, agent.environ))
            yield _ClaudeSource(os.path.dirname(path), load_settings(path))


def _list_claude_sources(agent: AgentInProject) -> Iterator[_ClaudeSource]:
    definition = claude.TABLE
    own = definition.config_folder(agent.environ)
    for name in definition.settings:
        yield _ClaudeSource(own, load_settings(f"{own}/{name}"))
    for folder in dict.fromkeys((*agent.folders, *agent.originals)):
        for name in definition.project_settings:
            yield _ClaudeSource(folder, load_settings(f"{folder}/{name}"))
    managed = [path for pattern in definition.managed_settings for path in glob(pattern)]
    for path in (f"{own}/remote-settings.json", *managed):
        yield _ClaudeSource(agent.originals[-1], load_settings(path))
    options = agent.list_options(definition, "--disallowedTools --disallowed-tools")
    yield _ClaudeSource(agent.originals[-1], {"permissions": {"deny": [" ".join(option.words) for option in options]}})
    yield from _list_claude_option_sources(agent)


def list_claude_restrictions(agent: AgentInProject, tool: str) -> Iterator[str]:
    """Yield the patterns of a tool's deny and ask rules. `ask` counts as a denial, since nobody is there to answer."""
    for source in _list_claude_sources(agent):
        yield from source.list_patterns("deny", tool)
        yield from source.list_patterns("ask", tool)


def list_claude_restricted_tools(agent: AgentInProject) -> Iterator[str]:
    """Yield the tool's name from each deny and ask rule."""
    for source, kind in product(_list_claude_sources(agent), ("deny", "ask")):
        for rules in _as_list(get_nested_value(source.settings, "permissions", kind)):
            yield from re.sub(r"\(.*?\)|,", " ", str(rules)).split()


def list_claude_path_rules(agent: AgentInProject) -> Iterator[PathRule]:
    """Yield the rules that name paths, each with the meaning that Claude Code gives it in the main checkout."""
    for source in _list_claude_sources(agent):
        for kind, tool in product(("deny", "ask"), ("Read", "Edit")):
            patterns = [pattern for pattern in source.list_patterns(kind, tool) if pattern]
            exceptions = [pattern[1:] for pattern in patterns if pattern.startswith("!")]
            spared = tuple(path for pattern in exceptions for path in _resolve_claude_pattern(pattern, agent, ""))
            for pattern in patterns:
                if pattern.startswith(("/", "~")):
                    yield PathRule(kind, tool, _resolve_claude_pattern(pattern, agent, source.folder))
                elif not pattern.startswith("!"):
                    yield PathRule(kind, tool, _resolve_claude_pattern(pattern, agent, ""), spared)
        yield from _list_sandbox_path_rules(source, agent)


def _list_sandbox_path_rules(source: _ClaudeSource, agent: AgentInProject) -> Iterator[PathRule]:
    for kind, tool, path in source.list_sandbox_paths():
        absolute = os.path.join(escape_glob(source.folder), expand_home(path, agent.environ))
        yield PathRule(kind, tool, _list_spellings(absolute))


def _list_claude_sandbox_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    """Yield what the sandbox lets commands read. The most specific path decides."""
    for source in _list_claude_sources(agent):
        for rule in _list_sandbox_path_rules(source, agent):
            if rule.tool == "Read":
                yield from (ReadRule(len(pattern), rule.kind == "deny", pattern) for pattern in rule.globs)


def _resolve_claude_pattern(pattern: str, agent: AgentInProject, source_folder: str) -> tuple[str, ...]:
    if pattern.startswith(("//", "~")):
        return _list_spellings(expand_home(pattern, agent.environ))
    if pattern.startswith("/"):
        return _list_spellings(escape_glob(source_folder) + pattern)
    # As in .gitignore, a single name matches at any depth.
    relative = pattern.removeprefix("./")
    depth = "" if "/" in relative.removesuffix("/**").rstrip("/") else "**/"
    return _list_spellings(f"{escape_glob(agent.originals[-1])}/{depth}{relative}")


def _list_spellings(pattern: str) -> tuple[str, ...]:
    """Return an absolute glob as it is, with the links above its last name resolved, and with all links resolved."""
    plain = os.path.normpath(f"/{pattern.lstrip('/')}")
    folder, name = os.path.split(plain)
    return tuple(dict.fromkeys((plain, os.path.join(os.path.realpath(folder), name), os.path.realpath(plain))))


def _list_claude_rules(agent: AgentInProject) -> Iterator[ReadRule]:
    folders = {*agent.folders, *agent.originals}
    own = claude.TABLE.config_folder(agent.environ)
    for rule in list_claude_restrictions(agent, "Read"):
        # A bare `Read` covers every file. In these rules, `//` is the root of the file system.
        pattern = rule or "//**"
        bases = (*folders, own) if pattern.startswith("/") else folders
        for absolute in _list_meanings(pattern, agent, bases):
            yield ReadRule(rank=_ALWAYS, denies=True, pattern=absolute)


def _list_meanings(pattern: str, agent: AgentInProject, folders: Sequence[str] | set[str]) -> set[str]:
    """Return every absolute glob that a rule's pattern could stand for, with and without links resolved."""
    if pattern.startswith(("//", "~")):
        meanings = {f"/{expand_home(pattern, agent.environ).lstrip('/')}"}
    else:
        depths = ("",) if pattern.startswith("/") else ("", "**/")
        meanings = {
            f"{escape_glob(folder)}/{depth}{pattern.removeprefix('./')}" for folder in folders for depth in depths
        }
        if pattern.startswith("/"):
            meanings.add(pattern)
    return {spelling for meaning in meanings for spelling in _list_spellings(meaning)}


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
    layers += list_codex_overrides(agent)
    # The work under review can add to what is denied, but cannot allow anything.
    changed = [load_settings(f"{folder}/{name}") for folder in agent.folders for name in definition.project_settings]
    profiles = [str(layer["default_permissions"]) for layer in (*layers, *changed) if layer.get("default_permissions")]
    for profile in profiles:  # the list grows during the loop, as parent profiles are found
        parents = (get_nested_value(layer, "permissions", profile, "extends") for layer in (*layers, *changed))
        profiles += {str(parent) for parent in parents if parent} - set(profiles)
    # A profile whose name starts with a colon is built in, and lets everything be read.
    denies_by_default = bool(profiles) and not any(profile.startswith(":") for profile in profiles)
    yield ReadRule(rank=-1, denies=denies_by_default, pattern="/", profile="".join(profiles[:1]))
    for layer in (*layers, *changed):
        required = _as_list(get_nested_value(layer, "permissions", "filesystem", "deny_read"))
        entries = [("", str(path), "deny") for path in required]
        for profile in profiles:
            table = get_nested_value(layer, "permissions", profile, "filesystem")
            entries += ((profile, path, access) for path, access in _flatten(table))
        for profile, path, access in entries:
            # Rewrite Codex's special paths in the syntax of Claude Code's rules.
            pattern = re.sub(r"^:(?:workspace|project)_roots/?", "./", path)
            pattern = re.sub(r"^:root|^/", "//", pattern)
            is_glob = bool(re.search(r"[*?[]", pattern))
            denies = access in {"deny", "none"}
            if not pattern.startswith(":") and (denies or layer in layers):
                for absolute in _list_meanings(pattern, agent, folders):
                    if is_glob or "**" not in absolute:
                        rank = _ALWAYS if is_glob or path in required else len(absolute)
                        yield ReadRule(rank, denies, absolute, profile)


def list_codex_overrides(agent: AgentInProject) -> list[dict[str, Any]]:
    return [_parse_override(option.value) for option in agent.list_options(codex.TABLE, "-c --config")]


def _parse_override(text: str) -> dict[str, Any]:
    try:
        return toml_file.parse_toml(text)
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


def escape_glob(path: str) -> str:
    return re.sub(r"[*?[{}\\]", r"\\\g<0>", path)


def compile_glob(pattern: str) -> re.Pattern[str]:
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


def list_globs_within(pattern: str, folder: str) -> set[str]:
    """Return the relative globs for what an absolute glob matches in a folder. If that is everything, it is `**`.

    Within `/src/shop`, `/src/*/.env` is `.env`, and `/**/shop/key` is both `key` and `**/shop/key`.
    """
    remainders = {(*filter(None, pattern.split("/")),)}
    for name in filter(None, folder.split("/")):
        following = set()
        for parts in remainders:
            first_name = next((index for index, part in enumerate(parts) if part != "**"), len(parts))
            if first_name or not parts:  # `**` takes this name, or a folder above has matched
                following.add(parts)
            if parts[first_name:] and compile_glob(parts[first_name]).fullmatch(name):
                following.add(parts[first_name + 1 :])
        remainders = following
    globs = {"/".join(parts) or "**" for parts in remainders}
    # No file has this name, so only a pattern for everything in the folder matches it.
    return {"**" if compile_glob(relative).fullmatch("\0") else relative for relative in globs}
