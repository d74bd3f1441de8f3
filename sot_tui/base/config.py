"""Reads the user's settings from `$XDG_CONFIG_HOME/sot/tui.toml`.

`KEYS` lists every setting with its type, default and help text, and the settings reference is generated from it. An
unreadable file, an unknown key or a value of the wrong type gives a warning and the default. It never stops a command
or the dashboard.
"""

from __future__ import annotations

import re
from enum import Enum

from sot_tui.base import paths, saved_text, typed_values
from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import visible

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Mapping, Sequence
    from typing import Any

FILE_LIMIT = 1 << 20
"""The maximum size of a settings file in bytes, about a thousand times that of a typical one."""
SECS_LIMIT = 86400
"""The longest duration that a setting may have: one day."""
PARTS_LIMIT = 32
"""The maximum number of parts in a dotted TOML key. No client writes more than three."""
_TOML_WORDS = (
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
_BARE_TRUTH = r"=[ \t]*+(?P<truth>[A-Za-z]++)(?=[ \t]*+(?:[#,}\r\n]|\Z))"
"""Matches an unquoted value such as `True` or `yes`, which is not valid TOML."""

_TOLD_KEYS = 10
"""How many unknown keys of a table are named in warnings."""
_QUOTED_CHARS = 80
_REASON_CHARS = 200
"""The length limit for an error message from the TOML parser."""
_TWO = 2
_DAY_HOURS, _HOUR_MINUTES = 24, 60


class Kind(Enum):
    """The type of a setting. Each member's value describes the type to the user."""

    TEXT = "text in quotes"
    SWITCH = "true or false"
    SECONDS = f"a number of seconds from 1 to {SECS_LIMIT}"
    CHOICE = "one of its words"
    HOURS = "a span of hours like 22:00-07:00, or empty"
    LINES = "a list of one-line texts in quotes"


class Key(NamedTuple):
    """The definition of a setting in `tui.toml`."""

    name: str
    kind: Kind
    default: str | bool | float
    help: str
    variables: tuple[str, ...] = ()
    """Environment variables to use if the file does not set this key. The first one that is set wins."""
    words: tuple[str, ...] = ()
    """The allowed values of a CHOICE setting."""

    @property
    def fits(self) -> str:
        """A description of the valid values, for warnings."""
        return f"one of {', '.join(self.words)}" if self.words else self.kind.value


ON_CHANGE = {
    "on_blocked": "an agent asks you something",
    "on_done": "an agent has finished",
    "on_error": "an agent's turn fails",
    "on_limited": "a plan's limit is reached, once for all its agents",
    "on_working": "an agent starts to work",
    "on_waiting": "an agent waits for something other than you",
    "on_idle": "an agent becomes idle",
    "on_ended": "an agent ends or crashes",
}

KEYS = (
    Key("operator", Kind.TEXT, "", "Your address, which agents use to message you. If empty, `operator-<machine>`."),
    Key(
        "theme",
        Kind.TEXT,
        "sot-dark",
        "Colour theme: `sot-dark`, `sot-light`, `sot-ansi` (your terminal's 16), `sot-mono` (none, like `NO_COLOR`), "
        "or any theme in the command palette.",
    ),
    Key(
        "ascii",
        Kind.SWITCH,
        False,
        "Draw with ASCII characters only. If unset, this is on when your locale is not UTF-8.",
    ),
    Key("mouse", Kind.SWITCH, True, "Use the mouse to click and scroll. If false, your terminal handles the mouse."),
    Key("doubt_secs", Kind.SECONDS, 300, "Seconds without a sign of life before `working` becomes `working?`."),
    Key("leave_key", Kind.TEXT, "f12", "The key that leaves a terminal, like `f12` or `ctrl+g`. Empty: none."),
    Key("second_leave_key", Kind.TEXT, "ctrl+]", "Another key that leaves a terminal. Empty: none."),
    Key(
        "next_need_key",
        Kind.TEXT,
        "f9",
        "The key that goes to the next agent who needs you, from anywhere. Empty: none.",
    ),
    Key(
        "agent_folders",
        Kind.TEXT,
        "",
        "Extra folders to search for Claude Code, Codex and Copilot CLI sessions, separated by `:`.",
    ),
    Key("editor", Kind.TEXT, "vi", "The editor command for writing and viewing messages.", ("VISUAL", "EDITOR")),
    Key(
        "viewer",
        Kind.TEXT,
        "",
        "The command that `o` runs in an agent's changes instead of the editor, such as `lazygit` or `delta`. "
        "It may contain `{file}`, `{line}`, `{base}` and `{folder}`.",
    ),
    Key(
        "on_leave",
        Kind.CHOICE,
        "rows",
        "Whether a background daemon takes over when you close the last dashboard: `rows` (only while agents run "
        "or you are away), `always`, or `never`.",
        words=("rows", "always", "never"),
    ),
    Key(
        "clear_dead_locks",
        Kind.CHOICE,
        "ask",
        "When a crashed process leaves the address book locked while a dashboard is open: `ask` gives you up to "
        "five minutes to clear the lock yourself; `auto` clears it within a minute.",
        words=("ask", "auto"),
    ),
    Key(
        "recordings",
        Kind.SWITCH,
        True,
        "Save each agent's terminal output and last screen to disk. Applies from the agent's next start.",
    ),
    Key(
        "quiet_hours",
        Kind.HOURS,
        "",
        "Local hours during which no pushes are sent, such as `22:00-07:00`. You get one summary "
        "afterwards. Leave empty for none.",
    ),
    Key(
        "osc",
        Kind.CHOICE,
        "off",
        "Show a desktop notification when an agent needs you, using OSC `9` (iTerm2, WezTerm, kitty, Ghostty) or "
        "`777` (foot, VTE, urxvt). In tmux, this needs `allow-passthrough`.",
        words=("off", "9", "777"),
    ),
    Key("bell", Kind.SWITCH, False, "Ring the terminal bell when an agent needs you."),
    Key("quiet_blocked", Kind.SWITCH, False, "Send pushes that need an answer even during quiet hours."),
    Key(
        "phone_allow",
        Kind.LINES,
        "",
        'More commands that one tap on a push may allow, such as `["just test", "git add *"]`. A final `*` stands '
        "for any further arguments.",
    ),
    *(Key(name, Kind.TEXT, "", f"A shell command to run when {what}.") for name, what in ON_CHANGE.items()),
    Key("command_secs", Kind.SECONDS, 30, "Seconds after which a command like `on_done` is stopped."),
)
"""All settings, in display order."""


class Source(Enum):
    DEFAULT = "default"
    FILE = "file"
    ENVIRONMENT = "environment"


class Config(NamedTuple):
    path: str
    values: Mapping[str, str | bool | float]
    sources: Mapping[str, Source]
    warnings: tuple[str, ...] = ()
    unread: bool = False
    """Whether the file exists but could not be read or parsed."""

    def of(self, name: str) -> str:
        return str(self.values[name])

    def lines(self, name: str) -> list[str]:
        return self.of(name).splitlines()

    def switch(self, name: str) -> bool:
        return self.values[name] is True

    def seconds(self, name: str) -> float:
        return float(self.values[name])

    def hours(self, name: str) -> tuple[int, int] | None:
        """Return a time range as (start, end) in minutes since midnight; None if it is not set."""
        return hours_in(self.of(name))


def read(environ: Mapping[str, str], disk: Disk | None = None) -> Config:
    """Load the user's settings. The file takes precedence over the environment, and both over the defaults."""
    path = paths.settings_file(environ)
    table, error = read_toml(path, disk or Disk())
    table = respelled(table or {}, [key.name for key in KEYS])
    warnings = [f"{path} is not used: {error}"] if error else []
    values: dict[str, str | bool | float] = {}
    sources: dict[str, Source] = {}
    for key in KEYS:
        values[key.name], sources[key.name] = _unless_in_file(key, environ)
        if key.name in table:
            value = _fitting(key, table[key.name])
            if value is None:
                warnings.append(f"{path}: {key.name!r} is not {key.fits}{line_of(path, disk, key.name)}")
            else:
                values[key.name], sources[key.name] = value, Source.FILE
    warnings += unknown_keys(path, table, [key.name for key in KEYS], lambda name: line_of(path, disk, name))
    return Config(path, values, sources, tuple(warnings), unread=bool(error))


def _unless_in_file(key: Key, environ: Mapping[str, str]) -> tuple[str | bool | float, Source]:
    for name in key.variables:
        if environ.get(name):
            return environ[name], Source.ENVIRONMENT
    return key.default, Source.DEFAULT


def _fitting(key: Key, value: object) -> str | bool | float | None:
    """Convert a value from the file to the setting's type; None if invalid. A boolean is not a number here."""
    kind = key.kind
    if (
        kind is Kind.LINES
        and isinstance(value, list)
        and all(isinstance(item, str) and item.isprintable() for item in value)
    ):
        value = "\n".join(value)
    if kind in {Kind.TEXT, Kind.LINES}:
        return (_theme(value) if key.name == "theme" else value) if isinstance(value, str) else None
    if kind is Kind.CHOICE:
        choice = "off" if typed_values.truth(value) is False else str(value).strip().lower()
        return choice if choice in key.words else None
    if kind is Kind.HOURS:
        return value if isinstance(value, str) and (not value or hours_in(value)) else None
    if kind is Kind.SWITCH:
        return typed_values.truth(value)
    if isinstance(value, str) and (match := re.fullmatch(r"([0-9]{1,5}) ?(s?|m|min|h)", value.strip().lower())):
        value = int(match[1]) * {"m": 60, "min": 60, "h": 3600}.get(match[2], 1)
    if isinstance(value, bool) or not isinstance(value, int | float):
        return None
    return value if 1 <= value <= SECS_LIMIT else None


def _theme(text: str) -> str:
    name = text.strip().lower()
    return f"sot-{name}" if name in {"dark", "light", "ansi", "mono"} else name


def respelled(table: Mapping[str, Any], known: Sequence[str]) -> dict[str, Any]:
    """Rename keys such as `Quiet-Hours` to their spelling in `known`, unless the table has that spelling too."""
    result: dict[str, Any] = {}
    for name, value in table.items():
        normalized = name.lower().replace("-", "_")
        result[normalized if normalized in known and normalized not in table and normalized not in result else name] = (
            value
        )
    return result


def line_of(path: str, disk: Disk | None, *keys: str) -> str:
    """Return ` (line N)` for a key in a TOML file; empty if not found. `keys` is the table names, then the key."""
    try:
        lines = saved_text.text((disk or Disk()).read_up_to(path, FILE_LIMIT)).lower().replace("-", "_").split("\n")
    except (OSError, ValueError):
        return ""
    wanted, table = ".".join(keys).lower().replace("-", "_"), ""
    for number, line in enumerate(lines, 1):
        name = re.sub(r"""[\s"']""", "", line.partition("#")[0].partition("=")[0])
        if name.startswith("["):
            table, name = name.strip("[]") + ".", ""
        if keys and f"{table}{name}.".startswith(f"{wanted}."):
            return f" (line {number})"
    return ""


def hours_in(text: str) -> tuple[int, int] | None:
    """Parse a range such as 22:00-07:00 into (start, end) in minutes since midnight; None if invalid.

    Equal start and end are invalid, because that could mean either all day or never.
    """
    begin, dash, end = text.replace("\u2013", "-").partition("-")
    minutes = [_minute(part) for part in (begin, end)]
    if not dash or None in minutes or minutes[0] == minutes[1]:
        return None
    return minutes[0] or 0, minutes[1] or 0


def _minute(text: str) -> int | None:
    hour, colon, minute = text.strip().replace(".", ":").partition(":")
    digits = hour.isascii() and hour.isdigit() and minute.isascii() and minute.isdigit()
    if not (colon and digits and len(hour) <= _TWO and len(minute) == _TWO):
        return None
    total = int(hour) * 60 + int(minute)
    return total if int(hour) < _DAY_HOURS and int(minute) < _HOUR_MINUTES else None


def unknown_keys(
    where: str, names: Iterable[str], known: Sequence[str], line: Callable[[str], str] = lambda _: ""
) -> list[str]:
    """Return a warning for each unknown key. If there are many, the last warning only counts the rest."""
    unknown = [name for name in names if name not in known]
    warnings = [
        f"{where}: the key {quoted(name)} is not known{_meant(name, known)}{line(name)}"
        for name in unknown[:_TOLD_KEYS]
    ]
    extra_count = len(unknown) - _TOLD_KEYS
    return [*warnings, f"{where}: {extra_count} more of its keys are not known"] if extra_count > 0 else warnings


def _meant(name: str, known: Sequence[str]) -> str:
    from difflib import get_close_matches  # noqa: PLC0415  (only needed after a typo)

    close = get_close_matches(name, known, n=1)
    return f"; perhaps {close[0]!r} is meant" if close else ""


def quoted(name: str) -> str:
    return repr(name if len(name) <= _QUOTED_CHARS else f"{name[:_QUOTED_CHARS]}…")


def read_toml(path: str, disk: Disk) -> tuple[dict[str, Any] | None, str]:
    """Return a TOML file's contents and an error message. A missing file gives None and no message."""
    try:
        data = disk.read_up_to(path, FILE_LIMIT)
    except FileNotFoundError:
        return None, ""
    except (OSError, ValueError) as error:
        return None, getattr(error, "strerror", "") or str(error)
    try:
        return parse_toml(saved_text.text(data)), ""
    except ValueError as error:  # invalid TOML or UTF-8, or a number too long for Python
        return None, str(error)


def parse_toml(text: str) -> dict[str, Any]:
    """Parse TOML. Raises ValueError if it is invalid or too deeply nested.

    Parsing time is quadratic in the number of parts of a dotted key, so a file within the size limit could take hours.
    The parts are therefore counted first, ignoring strings and comments.
    """
    import tomllib  # noqa: PLC0415  (most users have no settings file)

    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    text = re.sub(f"{_TOML_WORDS}|(\xa0)", lambda match: " " if match[1] else match[0], text)
    if re.search(rf"(?<![\w-])(?:[\w-]++[ \t]*+\.[ \t]*+){{{PARTS_LIMIT}}}", bare_toml(text)):
        raise ValueError(f"a key of it has more than {PARTS_LIMIT} parts")
    text = re.sub(f"{_TOML_WORDS}|{_BARE_TRUTH}", _as_toml, text)
    try:
        return tomllib.loads(text)
    except ValueError as error:  # the message may quote a key of any length
        raise ValueError(visible(str(error), _REASON_CHARS) + _remedy(text, str(error))) from error
    except RecursionError as error:  # the parser is recursive and has no depth limit
        raise ValueError("it is nested too deeply") from error


def _as_toml(match: re.Match[str]) -> str:
    boolean = typed_values.truth(match["truth"])
    return match[0] if boolean is None else f"= {str(boolean).lower()}"


def _remedy(text: str, error: str) -> str:
    """Suggest a fix for the line with the TOML error. The value is left out, because it may be a secret."""
    position = re.search(r"\(at line (\d+), column \d+\)$", error)
    line = text.split("\n")[int(position[1]) - 1 if position else -1].strip()
    if line.startswith(("//", ";")):
        return "; comments start with #"
    if line.startswith("```"):
        return "; remove the ``` lines"
    if "overwrite" in error or "twice" in error:
        return "; it is set twice, so remove one"
    key = re.match(r"[\w-]{1,40}(?=\s*[=:])", line)
    return f'; text goes in straight quotes, like {key[0]} = "..."' if key else ""


def bare_toml(text: str) -> str:
    """Remove TOML comments and replace each string with one letter, preserving line numbers."""
    return re.sub(_TOML_WORDS, lambda match: "" if match[0][0] == "#" else "w" + "\n" * match[0].count("\n"), text)
