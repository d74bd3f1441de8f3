"""Loads custom agents, and overrides of built-in agents, from `<config folder>/agents/NAME.toml`.

A file's keys are fields of `AgentDefinition`. A file with any error is rejected and its agent does not start, because a
partial command line is never what the user intended.

Custom definitions have limits. They cannot enable hooks, or make sot-tui type mail notifications into the agent's
terminal. Only the engine reads them, and they are not used to recognize an agent among a process's ancestors.
"""

from __future__ import annotations

import re

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition
from sot_tui.agents.report import STATES
from sot_tui.base import config
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.base.disk import Disk

KEYS = AgentDefinition._fields[AgentDefinition._fields.index("name") : AgentDefinition._fields.index("app")]
"""The fields that a file may set."""

_LISTS = frozenset({"search", "start", "new", "resume", "fork"})
_PATTERNS = frozenset({"titles", "progress", "screen"})
_RESERVED_NAMES = frozenset({catalog.SHELL.key, catalog.SHELL.name, "command"})


class LoadedAgentDefinitions(NamedTuple):
    """All agent definitions, and the error for each rejected file, both by agent key."""

    tables: Mapping[str, AgentDefinition] = catalog.BUILT_IN
    """The definitions, both built-in and custom."""
    errors: Mapping[str, str] = {}


def load_agent_definitions(disk: Disk, environ: Mapping[str, str]) -> LoadedAgentDefinitions:
    """Load the built-in agent definitions, merged with the user's definition files."""
    folder = catalog.custom_agents_folder(environ)
    try:
        names = sorted(name for name in disk.listdir(folder) if name.endswith(".toml") and not name.startswith("."))
    except FileNotFoundError:
        return LoadedAgentDefinitions()
    except OSError as error:
        return LoadedAgentDefinitions(errors={"": f"{folder} could not be read: {error.strerror}"})
    definitions = dict(catalog.BUILT_IN)
    errors = {}
    for name in names:
        key = name.removesuffix(".toml")
        path = f"{folder}/{name}"
        fields, read_error = config.read_toml(path, disk)
        if fields is None:
            errors[key] = f"{path}: {read_error or 'it is a link that leads nowhere'}"
            continue
        fields = config.normalize_key_spelling(fields, KEYS)
        problem = _find_agent_file_error(disk, path, key, fields)
        if problem:
            errors[key] = problem
        else:
            definition = definitions.get(key) or AgentDefinition(key=key, name=key, program=key, joins_as=key)
            definitions[key] = definition._replace(
                **{field: _collection_to_tuple(value) for field, value in fields.items()}
            )
    return LoadedAgentDefinitions(definitions, errors)


def _find_agent_file_error(disk: Disk, path: str, key: str, fields: dict[str, Any]) -> str:
    """Return the first error in the definition file of the agent `key`, worded for the user; "" if there is none."""
    if key in _RESERVED_NAMES:
        return f"{path}: the name {key} is taken; rename the file"
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,23}", key):
        return f"{path}: an agent's name has up to 24 letters, digits, dots, dashes and underscores; rename the file"
    unknown = config.format_unknown_key_warnings(
        path, fields, KEYS, lambda name: config.format_line_number_of_toml_key(path, disk, name)
    )
    if unknown:
        return unknown[0]
    for field, value in fields.items():
        error = _find_field_value_error(field, value)
        if error:
            return f"{path}: {field} {error}{config.format_line_number_of_toml_key(path, disk, field)}"
    return ""


def _find_field_value_error(field: str, value: Any) -> str:
    """Validate one field of an agent file. Returns the error to print after the field's name, or "" if it is valid."""
    if field in _LISTS:
        is_valid = isinstance(value, list) and all(map(_is_string_without_nul, value))
        return "" if is_valid else 'must be a list of strings, like ["--model", "small"]'
    # Patterns and the environment are TOML tables. Every remaining field is a single string.
    if field not in {*_PATTERNS, "environment"}:
        if not _is_string_without_nul(value):
            return "must be a string"
        return "must not be empty" if field in {"name", "program"} and not value.strip() else ""
    if not isinstance(value, dict) or not all(map(_is_string_without_nul, value.values())):
        return f"must be a table of strings, below a line [{field}]"
    if field in _PATTERNS:
        errors = (_find_regex_error(state, pattern) for state, pattern in value.items())
        return next(filter(None, errors), "")
    return next((f"cannot set {config.quote_and_truncate(name)}" for name in value if not name.isidentifier()), "")


def _find_regex_error(state: str, pattern: str) -> str:
    if state not in STATES:
        return f"names the state {config.quote_and_truncate(state)}; the states are {', '.join(STATES)}"
    try:
        re.compile(pattern)
    except (re.error, ValueError, OverflowError, RecursionError) as error:
        return f"has no regular expression for {state}: {error}"
    # Escapes and character classes are masked first, because a parenthesis in them closes no group.
    masked = re.sub(r"\\.|\[(?:\\.|[^]\\])+\]", "x", pattern)
    if re.search(r"\)[*+{]", masked):
        return f"repeats a group for {state}, which can take for ever to match; use a class like [\\w ]+"
    return ""


def _is_string_without_nul(value: object) -> bool:
    return isinstance(value, str) and "\0" not in value


def _collection_to_tuple(value: Any) -> Any:
    if isinstance(value, dict):
        return tuple(value.items())
    return tuple(value) if isinstance(value, list) else value
