"""Loads custom agents, and overrides of built-in agents, from `<config folder>/agents/NAME.toml`.

A file's keys are fields of `AgentDefinition`. A file with any error is rejected and its agent does not start, because a
partial command line is never what the user intended.

A file cannot enable hooks. `abilities.py` derives what its agent can do.
"""

import re
from collections.abc import Mapping
from typing import Any

import msgspec

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition
from sot_tui.agents.report import STATES
from sot_tui.base import toml_file
from sot_tui.base.records import Record
lazy from sot_tui.base.disk import Disk

KEYS = AgentDefinition.__struct_fields__[
    AgentDefinition.__struct_fields__.index("name") : AgentDefinition.__struct_fields__.index("app")
]
"""The fields that a file may set."""

_LISTS = frozenset({"search", "start", "new", "resume", "fork", "task", "allow_poll"})
_PLACEHOLDERS = {"task": "{task}", "allow_poll": "{command}"}
_PATTERNS = {
    **dict.fromkeys(("titles", "progress", "screen"), STATES),
    "input": ("mark", "margin", "hint", "hint_color"),
    "endings": ("stopped", "failed", "passing"),
}
"""The tables of regular expressions, each with its keys."""
_RESERVED_NAMES = frozenset({catalog.SHELL.key, catalog.SHELL.name, "command"})


class LoadedAgentDefinitions(Record):
    """All agent definitions, and the error for each rejected file, both by agent key."""

    tables: Mapping[str, AgentDefinition] = msgspec.field(default_factory=catalog.BUILT_IN.copy)
    """The definitions, both built-in and custom."""
    errors: Mapping[str, str] = {}


def load_agent_definitions(disk: Disk, environ: Mapping[str, str]) -> LoadedAgentDefinitions:
    """Load the built-in agent definitions, merged with the user's definition files."""
    folder = catalog.custom_agents_folder(environ)
    names = []
    errors = {}
    try:
        names = _list_definition_files(disk, folder)
    except FileNotFoundError:
        pass
    except OSError as error:
        errors[""] = f"{folder} could not be read: {error.strerror}"
    definitions = dict(catalog.BUILT_IN)
    files = catalog.SHIPPED_FILES | {name.removesuffix(".toml"): f"{folder}/{name}" for name in names}
    for key, path in files.items():
        fields, read_error = toml_file.read_toml(path, disk)
        if fields is None:
            errors[key] = f"{path}: {read_error or 'it is a link that leads nowhere'}"
            continue
        fields = toml_file.normalize_key_spelling(fields, KEYS)
        problem = _find_agent_file_error(disk, path, key, fields)
        if problem:
            errors[key] = problem
        else:
            definition = definitions.get(key) or AgentDefinition(key=key, name=key, program=key, joins_as=key)
            definitions[key] = definition.replace(
                **{field: _collection_to_tuple(value) for field, value in fields.items()}
            )
    return LoadedAgentDefinitions(definitions, errors)


def fingerprint_definition_files(disk: Disk, environ: Mapping[str, str]) -> object:
    """Return a value that changes when the user adds, edits or removes a definition file."""
    folder = catalog.custom_agents_folder(environ)
    try:
        return {name: disk.fingerprint(f"{folder}/{name}") for name in _list_definition_files(disk, folder)}
    except OSError as error:
        return error.errno


def _list_definition_files(disk: Disk, folder: str) -> list[str]:
    return sorted(name for name in disk.listdir(folder) if name.endswith(".toml") and not name.startswith("."))


def _find_agent_file_error(disk: Disk, path: str, key: str, fields: dict[str, Any]) -> str:
    """Return the first error in the definition file of the agent `key`, worded for the user; "" if there is none."""
    if key in _RESERVED_NAMES:
        return f"{path}: the name {key} is taken; rename the file"
    if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,23}", key):
        return f"{path}: an agent's name has up to 24 letters, digits, dots, dashes and underscores; rename the file"
    unknown = toml_file.format_unknown_key_warnings(
        path, fields, KEYS, lambda name: toml_file.format_line_number_of_toml_key(path, disk, name)
    )
    if unknown:
        return unknown[0]
    for field, value in fields.items():
        error = _find_field_value_error(field, value) or _find_missing_part(field, value)
        if error:
            return f"{path}: {field} {error}{toml_file.format_line_number_of_toml_key(path, disk, field)}"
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
    if field in _PATTERNS and isinstance(value, dict) and (misplaced := value.keys() & KEYS):
        return f"holds {min(misplaced)}, which must stand above the first table"
    if not isinstance(value, dict) or not all(map(_is_string_without_nul, value.values())):
        return f"must be a table of strings, below a line [{field}]"
    if field in _PATTERNS:
        errors = (_find_regex_error(field, state, pattern) for state, pattern in value.items())
        return next(filter(None, errors), "")
    return next((f"cannot set {toml_file.quote_and_truncate(name)}" for name in value if not name.isidentifier()), "")


def _find_missing_part(field: str, value: Any) -> str:
    """Like `_find_field_value_error`, for a well-formed value that could not work."""
    if field in _PLACEHOLDERS and value and not any(_PLACEHOLDERS[field] in word for word in value):
        return f"must contain {_PLACEHOLDERS[field]}"
    if field == "input" and "mark" not in value:
        return "needs a mark, such as mark = '>'"
    if field == "input" and "#" in value.get("hint_color", ""):
        return "needs its hint_color without the #"
    if field == "endings" and "passing" in value and "failed" not in value:
        return "needs failed too, since passing is searched for in what that finds"
    return ""


def _find_regex_error(field: str, state: str, pattern: str) -> str:
    known = _PATTERNS[field]
    if state not in known:
        noun = "state" if known is STATES else "key"
        return f"names the {noun} {toml_file.quote_and_truncate(state)}; the {noun}s are {', '.join(known)}"
    try:
        re.compile(pattern)
    except (re.error, ValueError, OverflowError, RecursionError) as error:
        return f"has no regular expression for {state}: {error}"
    # Escapes and character classes are masked first, because a parenthesis in them closes no group.
    masked = re.sub(r"\\.|\[(?:\\.|[^]\\])+\]", "x", pattern)
    if re.search(r"\)[*+{]", masked):
        return f"repeats a group for {state}, which can take for ever to match; use a class like [\\w ]+"
    if known is not STATES and any(re.match(pattern, blank) for blank in ("", " ")):
        return f"has a pattern for {state} that matches even where there is no text"
    return ""


def _is_string_without_nul(value: object) -> bool:
    return isinstance(value, str) and "\0" not in value


def _collection_to_tuple(value: Any) -> Any:
    if isinstance(value, dict):
        return tuple(value.items())
    return tuple(value) if isinstance(value, list) else value
