"""Reads TOML files as users write them, and words the warnings about their keys."""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any
lazy import tomllib
lazy from difflib import get_close_matches

from sot_tui.base import text_encoding, user_input
from sot_tui.base.disk import Disk
from sot_tui.base.text import sanitize_line

MAX_FILE_BYTES = 1 << 20
"""The maximum size of a settings file in bytes, about a thousand times that of a typical one."""
MAX_KEY_PARTS = 32
"""The maximum number of parts in a dotted TOML key. No client writes more than three."""
_TOML_STRING_OR_COMMENT = (
    r'"""(?s:\\.|[^\\])*?(?:"{3,5}|\\?\Z)|'
    r"'''(?s:.)*?(?:'{3,5}|\Z)|"
    r'"(?:\\.|[^"\\\n])*+"?+|'
    r"'[^'\n]*+'?+|"
    r"#[^\n]*+"
)
"""Matches a TOML string or comment.

An unterminated string extends to the end of the line, or of the file if it is multi-line. Otherwise the match would be
retried at every quote, which takes hours in a long file.
"""
_UNQUOTED_BOOL = r"=[ \t]*+(?P<truth>[A-Za-z]++)(?=[ \t]*+(?:[#,}\r\n]|\Z))"
"""Matches an unquoted value such as `True` or `yes`, which is not valid TOML."""

_MAX_REPORTED_KEYS = 10
"""How many unknown keys of a table are named in warnings."""
_MAX_QUOTED_CHARS = 80
_MAX_ERROR_CHARS = 200
"""The length limit for an error message from the TOML parser."""


def read_toml(path: str, disk: Disk) -> tuple[dict[str, Any] | None, str]:
    """Return (contents, "") for a valid TOML file, (None, error) for an invalid one, (None, "") if it is missing."""
    try:
        data = disk.read_with_size_limit(path, MAX_FILE_BYTES)
    except FileNotFoundError:
        return None, ""
    except (OSError, ValueError) as error:
        return None, getattr(error, "strerror", "") or str(error)
    try:
        return parse_toml(text_encoding.decode_text(data)), ""
    except ValueError as error:  # invalid TOML or UTF-8, or a number too long for Python
        return None, str(error)


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Raises ValueError if it is invalid or too deeply nested.

    Parsing time is quadratic in the number of parts of a dotted key, so a file within the size limit could take hours.
    The parts are therefore counted first, ignoring strings and comments.
    """
    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    # A no-break space becomes a plain one. Strings and comments are matched only so that they are left alone.
    text = re.sub(f"{_TOML_STRING_OR_COMMENT}|(\xa0)", lambda match: " " if match[1] else match[0], text)
    if re.search(rf"(?<![\w-])(?:[\w-]++[ \t]*+\.[ \t]*+){{{MAX_KEY_PARTS}}}", strip_toml_strings_and_comments(text)):
        raise ValueError(f"a key of it has more than {MAX_KEY_PARTS} parts")
    text = re.sub(f"{_TOML_STRING_OR_COMMENT}|{_UNQUOTED_BOOL}", _rewrite_as_toml_bool, text)
    try:
        return tomllib.loads(text)
    except ValueError as error:  # the message may quote a key of any length
        raise ValueError(sanitize_line(str(error), _MAX_ERROR_CHARS) + _suggest_toml_fix(text, str(error))) from error
    except RecursionError as error:  # the parser is recursive and has no depth limit
        raise ValueError("it is nested too deeply") from error


def _rewrite_as_toml_bool(match: re.Match[str]) -> str:
    boolean = user_input.parse_bool(match["truth"])
    return match[0] if boolean is None else f"= {str(boolean).lower()}"


def _suggest_toml_fix(text: str, error: str) -> str:
    """Return a hint to append to a TOML error message, or "" if there is none.

    The hint never quotes the setting's value, which may be a secret.
    """
    position = re.search(r"\(at line (\d+), column \d+\)$", error)
    index = int(position[1]) - 1 if position else -1  # an error at the end of the file names no line
    line = text.split("\n")[index].strip()
    if line.startswith(("//", ";")):
        return "; comments start with #"
    if line.startswith("```"):
        return "; remove the ``` lines"
    if "overwrite" in error or "twice" in error:
        return "; it is set twice, so remove one"
    key = re.match(r"[\w-]{1,40}(?=\s*[=:])", line)
    return f'; text goes in straight quotes, like {key[0]} = "..."' if key else ""


def strip_toml_strings_and_comments(text: str) -> str:
    """Remove TOML comments and replace each string with one letter, preserving line numbers."""
    return re.sub(
        _TOML_STRING_OR_COMMENT, lambda match: "" if match[0][0] == "#" else "w" + "\n" * match[0].count("\n"), text
    )


def normalize_key_spelling(table: Mapping[str, Any], known: Sequence[str]) -> dict[str, Any]:
    """Correct the case and separators of TOML keys, such as `Quiet-Hours`, to match the names in `known`.

    A key is left alone if the table also has the correct spelling.
    """
    result: dict[str, Any] = {}
    for name, value in table.items():
        normalized = name.lower().replace("-", "_")
        can_correct = normalized in known and normalized not in table and normalized not in result
        result[normalized if can_correct else name] = value
    return result


def format_line_number_of_toml_key(path: str, disk: Disk | None, *keys: str) -> str:
    """Return ` (line N)`, where N is the line that sets a key in a TOML file, or "" if the key is not found.

    `keys` is the key's full path: the names of its enclosing tables, then its own name.
    """
    try:
        text = text_encoding.decode_text((disk or Disk()).read_with_size_limit(path, MAX_FILE_BYTES))
    except OSError, ValueError:
        return ""
    lines = re.split(r"\r\n|\r|\n", text.lower().replace("-", "_"))
    wanted = ".".join(keys).lower().replace("-", "_").replace(" ", "")
    table = ""
    for number, line in enumerate(lines, 1):
        name = re.sub(r"""[\s"']""", "", line.partition("#")[0].partition("=")[0])
        if name.startswith("["):
            table = name.strip("[]") + "."
            name = ""
        if keys and f"{table}{name}.".startswith(f"{wanted}."):
            return f" (line {number})"
    return ""


def format_unknown_key_warnings(
    where: str, names: Iterable[str], known: Sequence[str], line: Callable[[str], str] = lambda _: ""
) -> list[str]:
    """Return a warning for each unknown key. If there are many, the list is cut short and ends with a count."""
    unknown = [name for name in names if name not in known]
    warnings = [
        f"{where}: the key {quote_and_truncate(name)} is not known{suggest_similar_name(name, known)}{line(name)}"
        for name in unknown[:_MAX_REPORTED_KEYS]
    ]
    extra_count = len(unknown) - _MAX_REPORTED_KEYS
    return [*warnings, f"{where}: {extra_count} more of its keys are not known"] if extra_count > 0 else warnings


def suggest_similar_name(name: str, known: Sequence[str]) -> str:
    """Return `; perhaps 'NAME' is meant` for the closest known name; empty if none is close."""
    close = get_close_matches(name, known, n=1)
    return f"; perhaps {close[0]!r} is meant" if close else ""


def quote_and_truncate(name: str) -> str:
    return repr(name if len(name) <= _MAX_QUOTED_CHARS else f"{name[:_MAX_QUOTED_CHARS]}…")
