"""Leniently parses values that the user types: booleans, addresses, paths and commands (docs/internals/departures.md).

Subcommands, forms, settings and environment variables all use this. A spelling is accepted only if it is unambiguous,
and an exact match always wins. Nothing is executed: the only shell syntax supported is quotes, backslashes, `~` and
variables.
"""

import os
import re
from collections.abc import Iterable, Mapping

from sot_tui.base.errors import UsageError

_BOOLEANS = dict.fromkeys(("true", "yes", "y", "on", "1"), True) | dict.fromkeys(
    ("false", "no", "n", "off", "0"), False
)
_VARIABLE = r"\$(?:\{\w+\}|\w+)"
_QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\."""
_TILDE = r"^~[\w.-]*(?=/|\Z)"


class RemoteEnvironmentVariables(dict[str, str]):
    """Environment variables that belong to another machine.

    When a parser in this module gets this type as `environ`, it does not look at this machine's files or user accounts.
    """


def strip_whitespace_and_quotes(text: str) -> str:
    """Strip what copy and paste leaves around a value: whitespace, a byte-order mark and a pair of quotes."""
    text = text.strip().strip("\ufeff\u200b").strip()
    is_quoted = len(text) >= 2 and text[0] + text[-1] in {'""', "''", "“”"}
    return text[1:-1].strip() if is_quoted else text


def parse_bool(value: object) -> bool | None:
    """Parse true, yes, on, 1 and their opposites, ignoring case; None for anything else."""
    if isinstance(value, int):
        return {0: False, 1: True}.get(value)
    return _BOOLEANS.get(strip_whitespace_and_quotes(value).lower()) if isinstance(value, str) else None


def parse_seconds(text: str) -> int | None:
    """Parse a duration such as `90`, `45m` or `1h 30m`. Return None if it is none."""
    text = text.strip().lower()
    part = r"([0-9]{1,5}) ?(h|min|m|s) ?"
    if text.isdigit():
        text += "s"
    if not re.fullmatch(f"(?:{part}){{1,3}}", text):
        return None
    return sum(int(count) * {"h": 3600, "m": 60, "s": 1}[unit[0]] for count, unit in re.findall(part, text))


def is_truthy_env_value(text: str) -> bool:
    """Return whether an environment variable's value turns something on: anything but empty, false, no, off or 0."""
    return bool(strip_whitespace_and_quotes(text)) and parse_bool(text) is not False


def parse_handle(text: str, known: Iterable[str] = ()) -> str:
    """Strip the `@` from a typed address and correct its case to match one in `known`.

    Raises UsageError if several match.
    """
    name = text.strip().removeprefix("@")
    matches = sorted({candidate for candidate in known if candidate.lower() == name.lower()})
    if name in matches or not matches:
        return name
    if len(matches) > 1:
        raise UsageError(f"@{name} could be @{' or @'.join(matches)}; type it with the exact capitals")
    return matches[0]


def split_shell_command(text: str, environ: Mapping[str, str]) -> list[str]:
    """Split a command into arguments as a shell would. Unset variables are left as written. Raises ValueError."""
    tokens = re.finditer(rf"""(?s)((?:{_QUOTED}|[^ \t\r\n'"\\])+)|['"\\]""", text)
    argv = []
    for token in tokens:
        if not token[1]:  # a quote or backslash that is part of no complete word
            raise ValueError("No escaped character" if token[0] == "\\" else "No closing quotation")
        argv.append(_unquote_and_expand(token[0], environ))
    return argv


def resolve_typed_path(text: str, environ: Mapping[str, str], cwd: str = "") -> str:
    """Resolve a path that the user typed, relative to `cwd` if given. Spaces need no quoting.

    Quotes, `$` and backslashes are interpreted as in a shell, unless a file exists with exactly the typed name.
    """
    stripped = text.strip()
    if not stripped:
        return ""
    # The closing quote may not have been typed yet.
    is_quote_open = stripped[0] in "'\"" and stripped.count(stripped[0]) == 1
    quote = stripped[0] if is_quote_open else ""
    # From the most literal reading to the one that a shell would make.
    variants = (
        text,
        _expand_variables(stripped, environ),
        _expand_variables(strip_whitespace_and_quotes(stripped), environ),
        _unquote_and_expand(stripped + quote, environ),
    )
    if isinstance(environ, RemoteEnvironmentVariables):
        return os.path.join(cwd, variants[-1])
    paths = list(dict.fromkeys(os.path.join(cwd, candidate) for candidate in variants))
    if len(paths) == 1:
        return paths[0]
    for path in paths:
        if os.path.lexists(path):
            return path
    # For a new file, prefer the shell's reading, as long as its folder exists.
    for path in reversed(paths[1:]):
        if os.path.isdir(os.path.dirname(path) or "."):
            return path
    return paths[-1]


def _expand_variables(text: str, environ: Mapping[str, str]) -> str:
    return re.sub(f"{_TILDE}|{_VARIABLE}", lambda match: _expand_shell_token(match[0], environ), text)


def _unquote_and_expand(text: str, environ: Mapping[str, str]) -> str:
    return re.sub(f"(?s){_TILDE}|{_VARIABLE}|{_QUOTED}", lambda match: _expand_shell_token(match[0], environ), text)


def _expand_shell_token(fragment: str, environ: Mapping[str, str]) -> str:
    match fragment[0]:
        case "~" if isinstance(environ, RemoteEnvironmentVariables):
            return environ.get("HOME", fragment) if fragment == "~" else fragment
        case "~" if fragment == "~" and environ.get("HOME"):
            return environ["HOME"]
        case "~":
            return os.path.expanduser(fragment)
        case "$":
            return environ.get(fragment.strip("${}"), fragment)
        case '"':
            return re.sub(
                rf'\\[$"`\\]|{_VARIABLE}', lambda match: _expand_shell_token(match[0], environ), fragment[1:-1]
            )
        case "'":
            return fragment[1:-1]
    return fragment[1:]  # a backslash and the character that it escapes
