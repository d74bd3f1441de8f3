"""The person's own settings, `$XDG_CONFIG_HOME/sot/tui.toml`.

Every key stands in `KEYS` with its type, default and one sentence; `docs/config.md` is made of that table. A file that
cannot be read, a key that is not known, a value of another type: each is one warning and the default, never the end of
a command or of the dashboard. Nothing here writes.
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
"""Bytes of a settings file that are read; one written by a person has a thousandth of it."""
SECS_LIMIT = 86400
"""The longest time that a key may set, in seconds: a day."""
PARTS_LIMIT = 32
"""Parts of a dotted key that are read; no client writes more than three."""
_TOML_WORDS = (
    r'"""(?s:\\.|[^\\])*?(?:"{3,5}|\\?\Z)|'
    r"'''(?s:.)*?(?:'{3,5}|\Z)|"
    r'"(?:\\.|[^"\\\n])*+"?+|'
    r"'[^'\n]*+'?+|"
    r"#[^\n]*+"
)
"""What stands in a TOML file as a text or a comment. A text that does not end goes to the end of its line, one of
several lines to the file's: if it were none, each quote in it would be tried again, for hours in a long file."""
_BARE_TRUTH = r"=[ \t]*+(?P<truth>[A-Za-z]++)(?=[ \t]*+(?:[#,}\r\n]|\Z))"
"""A value like `True` or `yes`, which TOML does not have."""

_TOLD_KEYS = 10
"""Keys of one table that are not known and are told by name."""
_QUOTED_CHARS = 80
"""What a sentence quotes of a name."""
_REASON_CHARS = 200
"""What is told of the reader's own words."""
_TWO = 2
"""Digits of an hour, and of a minute."""
_DAY_HOURS, _HOUR_MINUTES = 24, 60


class Kind(Enum):
    """What a value of the file may be; the value of the member says it to a person."""

    TEXT = "text in quotes"
    SWITCH = "true or false"
    SECONDS = f"a number of seconds from 1 to {SECS_LIMIT}"
    CHOICE = "one of its words"
    HOURS = "a span of hours like 22:00-07:00, or empty"
    LINES = "a list of one-line texts in quotes"


class Key(NamedTuple):
    """One key of the file."""

    name: str
    kind: Kind
    default: str | bool | float
    help: str
    """One sentence for a person."""
    variables: tuple[str, ...] = ()
    """Variables of the environment that set it when the file does not, the first that is set."""
    words: tuple[str, ...] = ()
    """What a choice may be."""

    @property
    def fits(self) -> str:
        """What a value has to be, in words."""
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
    Key("operator", Kind.TEXT, "", "The name agents use to message you. If empty, `operator-<machine>`."),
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
        "Whether a background daemon takes over when you close the last dashboard: `rows` (if agents are running "
        "or you are away), `always`, or `never`.",
        words=("rows", "always", "never"),
    ),
    Key(
        "clear_dead_locks",
        Kind.CHOICE,
        "ask",
        "When a crashed process leaves the registry locked while a dashboard is open: `ask` gives you up to five "
        "minutes to clear the lock yourself; `auto` clears it within a minute.",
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
"""Every key there is, in the order in which they are shown."""


class Source(Enum):
    """Where a value comes from."""

    DEFAULT = "default"
    FILE = "file"
    ENVIRONMENT = "environment"


class Config(NamedTuple):
    """The settings, and what was wrong with the file."""

    path: str
    values: Mapping[str, str | bool | float]
    sources: Mapping[str, Source]
    """Where each value comes from."""
    warnings: tuple[str, ...] = ()
    unread: bool = False
    """Whether the file is there and none of it could be used."""

    def of(self, name: str) -> str:
        """Return a setting that is a text."""
        return str(self.values[name])

    def lines(self, name: str) -> list[str]:
        """Return a setting that is a list of texts."""
        return self.of(name).splitlines()

    def switch(self, name: str) -> bool:
        """Return a setting that is true or false."""
        return self.values[name] is True

    def seconds(self, name: str) -> float:
        """Return a setting that is a time."""
        return float(self.values[name])

    def hours(self, name: str) -> tuple[int, int] | None:
        """Return a setting that is a span of hours, as the minutes of the day it begins and ends at; None for none."""
        return hours_in(self.of(name))


def read(environ: Mapping[str, str], disk: Disk | None = None) -> Config:
    """Return the person's settings: the file's word, else the environment's, else the default."""
    path = paths.settings_file(environ)
    said, wrong = read_toml(path, disk or Disk())
    said = respelled(said or {}, [key.name for key in KEYS])
    warnings = [f"{path} is not used: {wrong}"] if wrong else []
    values: dict[str, str | bool | float] = {}
    sources: dict[str, Source] = {}
    for key in KEYS:
        values[key.name], sources[key.name] = _unless_in_file(key, environ)
        if key.name in said:
            value = _fitting(key, said[key.name])
            if value is None:
                warnings.append(f"{path}: {key.name!r} is not {key.fits}{line_of(path, disk, key.name)}")
            else:
                values[key.name], sources[key.name] = value, Source.FILE
    warnings += unknown_keys(path, said, [key.name for key in KEYS], lambda name: line_of(path, disk, name))
    return Config(path, values, sources, tuple(warnings), unread=bool(wrong))


def _unless_in_file(key: Key, environ: Mapping[str, str]) -> tuple[str | bool | float, Source]:
    for name in key.variables:
        if environ.get(name):
            return environ[name], Source.ENVIRONMENT
    return key.default, Source.DEFAULT


def _fitting(key: Key, value: object) -> str | bool | float | None:
    """Return a value of the file if it fits the key; `true` is no number, whatever Python says."""
    kind = key.kind
    if kind is Kind.LINES and isinstance(value, list) and all(isinstance(it, str) and it.isprintable() for it in value):
        value = "\n".join(value)
    if kind in {Kind.TEXT, Kind.LINES}:
        return (_theme(value) if key.name == "theme" else value) if isinstance(value, str) else None
    if kind is Kind.CHOICE:
        word = "off" if typed_values.truth(value) is False else str(value).strip().lower()
        return word if word in key.words else None
    if kind is Kind.HOURS:
        return value if isinstance(value, str) and (not value or hours_in(value)) else None
    if kind is Kind.SWITCH:
        return typed_values.truth(value)
    if isinstance(value, str) and (found := re.fullmatch(r"([0-9]{1,5}) ?(s?|m|min|h)", value.strip().lower())):
        value = int(found[1]) * {"m": 60, "min": 60, "h": 3600}.get(found[2], 1)
    if isinstance(value, bool) or not isinstance(value, int | float):
        return None
    return value if 1 <= value <= SECS_LIMIT else None


def _theme(text: str) -> str:
    name = text.strip().lower()
    return f"sot-{name}" if name in {"dark", "light", "ansi", "mono"} else name


def respelled(said: Mapping[str, Any], known: Sequence[str]) -> dict[str, Any]:
    """Return a table with keys like `Quiet-Hours` spelled as in `known`, unless it has that spelling too."""
    found: dict[str, Any] = {}
    for name, value in said.items():
        plain = name.lower().replace("-", "_")
        found[plain if plain in known and plain not in said and plain not in found else name] = value
    return found


def line_of(path: str, disk: Disk | None, *keys: str) -> str:
    """Return ` (line N)` for a key of a TOML file, given after the names of its tables; empty if it is not found."""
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
    """Return the minutes of the day at which a span like 22:00-07:00 begins and ends; None when a text is none.

    A span that ends where it begins is none: nobody can say whether it is all of the day or nothing of it.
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
    found = int(hour) * 60 + int(minute)
    return found if int(hour) < _DAY_HOURS and int(minute) < _HOUR_MINUTES else None


def unknown_keys(
    where: str, said: Iterable[str], known: Sequence[str], line: Callable[[str], str] = lambda _: ""
) -> list[str]:
    """Return a warning for each key that is not known, for the last ones together where there are many."""
    odd = [name for name in said if name not in known]
    warnings = [
        f"{where}: the key {quoted(name)} is not known{_meant(name, known)}{line(name)}" for name in odd[:_TOLD_KEYS]
    ]
    more = len(odd) - _TOLD_KEYS
    return [*warnings, f"{where}: {more} more of its keys are not known"] if more > 0 else warnings


def _meant(name: str, known: Sequence[str]) -> str:
    from difflib import get_close_matches  # noqa: PLC0415  (only a slip of the keys needs it)

    close = get_close_matches(name, known, n=1)
    return f"; perhaps {close[0]!r} is meant" if close else ""


def quoted(name: str) -> str:
    """Return a name as a sentence quotes it."""
    return repr(name if len(name) <= _QUOTED_CHARS else f"{name[:_QUOTED_CHARS]}…")


def read_toml(path: str, disk: Disk) -> tuple[dict[str, Any] | None, str]:
    """Return what a file says, and why it says nothing; None without a reason is a missing file."""
    try:
        data = disk.read_up_to(path, FILE_LIMIT)
    except FileNotFoundError:
        return None, ""
    except (OSError, ValueError) as error:
        return None, getattr(error, "strerror", "") or str(error)
    try:
        return parse_toml(saved_text.text(data)), ""
    except ValueError as error:  # no TOML, no UTF-8, or a number longer than Python reads
        return None, str(error)


def parse_toml(text: str) -> dict[str, Any]:
    """Return what a TOML text says; raises ValueError for one that is none, or is nested deeper than a person nests.

    The reader's time grows with the square of a dotted key's parts: a file within its limit could hold it for hours. So
    the parts are counted first, outside texts and comments.
    """
    import tomllib  # noqa: PLC0415  (most people have no such file)

    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    text = re.sub(f"{_TOML_WORDS}|(\xa0)", lambda found: " " if found[1] else found[0], text)
    if re.search(rf"(?<![\w-])(?:[\w-]++[ \t]*+\.[ \t]*+){{{PARTS_LIMIT}}}", bare_toml(text)):
        raise ValueError(f"a key of it has more than {PARTS_LIMIT} parts")
    text = re.sub(f"{_TOML_WORDS}|{_BARE_TRUTH}", _as_toml, text)
    try:
        return tomllib.loads(text)
    except ValueError as error:  # its words quote whole keys
        raise ValueError(visible(str(error), _REASON_CHARS) + _remedy(text, str(error))) from error
    except RecursionError as error:  # the reader counts on its stack, and says nothing of its own
        raise ValueError("it is nested too deeply") from error


def _as_toml(found: re.Match[str]) -> str:
    truth = typed_values.truth(found["truth"])
    return found[0] if truth is None else f"= {str(truth).lower()}"


def _remedy(text: str, error: str) -> str:
    """Return how to write the line that the TOML reader stopped at. Its value is not repeated: it may be a secret."""
    at = re.search(r"\(at line (\d+), column \d+\)$", error)
    line = text.split("\n")[int(at[1]) - 1 if at else -1].strip()
    if line.startswith(("//", ";")):
        return "; comments start with #"
    if line.startswith("```"):
        return "; remove the ``` lines"
    if "overwrite" in error or "twice" in error:
        return "; it is set twice, so remove one"
    key = re.match(r"[\w-]{1,40}(?=\s*[=:])", line)
    return f'; text goes in straight quotes, like {key[0]} = "..."' if key else ""


def bare_toml(text: str) -> str:
    """Return a TOML text line by line without its comments, each text in it as one letter."""
    return re.sub(_TOML_WORDS, lambda found: "" if found[0][0] == "#" else "w" + "\n" * found[0].count("\n"), text)
