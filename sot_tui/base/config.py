"""Reads the user's settings from `$XDG_CONFIG_HOME/sot/tui.toml`.

`KEYS` lists every setting with its type, default and help text, and the settings reference is generated from it. An
unreadable file, an unknown key or a value of the wrong type gives a warning and the default. It never stops a command
or the dashboard.
"""

import re
from collections.abc import Mapping
from enum import Enum

from sot_tui.base import paths, user_input
from sot_tui.base.disk import Disk
from sot_tui.base.records import Record
from sot_tui.base.toml_file import (
    format_line_number_of_toml_key,
    format_unknown_key_warnings,
    normalize_key_spelling,
    read_toml,
)

MAX_SECS = 86400
"""The longest duration that a setting may have: one day."""
MAX_COUNT = 100


class SettingType(Enum):
    """The type of a setting. Each member's value describes the type to the user."""

    TEXT = "text in quotes"
    SWITCH = "true or false"
    SECONDS = f"a number of seconds from 1 to {MAX_SECS}"
    COUNT = f"a whole number from 1 to {MAX_COUNT}"
    CHOICE = "one of its words"
    HOURS = "a span of hours like 22:00-07:00, or empty"
    LINES = "a list of one-line texts in quotes"


class SettingSpec(Record):
    """The definition of a setting in `tui.toml`."""

    name: str
    kind: SettingType
    default: str | bool | float
    help: str
    variables: tuple[str, ...] = ()
    """Environment variables to use if the file does not set this key. The first one that is set wins."""
    choices: tuple[str, ...] = ()
    """The allowed values of a CHOICE setting."""

    @property
    def valid_values_description(self) -> str:
        """A description of the valid values, for warnings."""
        return f"one of {', '.join(self.choices)}" if self.choices else self.kind.value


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
    SettingSpec(
        "operator",
        SettingType.TEXT,
        "",
        "Your address, which agents use to message you. If empty, `operator-<machine>`.",
    ),
    SettingSpec(
        "theme",
        SettingType.TEXT,
        "sot-dark",
        "Colour theme: `sot-dark`, `sot-light`, `sot-ansi` (your terminal's 16), `sot-mono` (none, like `NO_COLOR`), "
        "or any theme in the command palette.",
    ),
    SettingSpec(
        "ascii",
        SettingType.SWITCH,
        False,
        "Draw with ASCII characters only. If unset, this is on when your locale is not UTF-8.",
    ),
    SettingSpec(
        "mouse",
        SettingType.SWITCH,
        True,
        "Use the mouse to click and scroll. If false, your terminal handles the mouse.",
    ),
    SettingSpec(
        "doubt_secs", SettingType.SECONDS, 300, "Seconds without a sign of life before `working` becomes `working?`."
    ),
    SettingSpec(
        "leave_key", SettingType.TEXT, "f12", "The key that leaves a terminal, like `f12` or `ctrl+g`. Empty: none."
    ),
    SettingSpec("second_leave_key", SettingType.TEXT, "ctrl+]", "Another key that leaves a terminal. Empty: none."),
    SettingSpec(
        "next_need_key",
        SettingType.TEXT,
        "f9",
        "The key that goes to the next agent who needs you, from anywhere. Empty: none. "
        "On macOS, `ctrl+\\` also works while this is `f9`.",
    ),
    SettingSpec(
        "agent_folders",
        SettingType.TEXT,
        "",
        "Extra folders to search for Claude Code, Codex and Copilot CLI sessions, separated by `:`.",
    ),
    SettingSpec(
        "editor", SettingType.TEXT, "vi", "The editor command for writing and viewing messages.", ("VISUAL", "EDITOR")
    ),
    SettingSpec(
        "viewer",
        SettingType.TEXT,
        "",
        "The command that `o` runs in an agent's changes instead of the editor, such as `lazygit` or `delta`. "
        "It may contain `{file}`, `{line}`, `{base}` and `{folder}`.",
    ),
    SettingSpec(
        "on_leave",
        SettingType.CHOICE,
        "rows",
        "Whether a background service takes over when you close the last dashboard: `rows` (only while agents or "
        "merges run, tasks wait, or you are away), `always`, or `never`.",
        choices=("rows", "always", "never"),
    ),
    SettingSpec("max_working", SettingType.COUNT, 4, "A planned task starts only while fewer agents than this work."),
    SettingSpec(
        "time_limit",
        SettingType.SECONDS,
        0,
        'A planned task\'s working time, such as `"45m"`. 0: no limit. If unset, the dashboard proposes an hour.',
    ),
    SettingSpec(
        "clear_dead_locks",
        SettingType.CHOICE,
        "ask",
        "When a crashed process leaves the address book locked while a dashboard is open: `ask` gives you up to "
        "five minutes to clear the lock yourself; `auto` clears it within a minute.",
        choices=("ask", "auto"),
    ),
    SettingSpec(
        "recordings",
        SettingType.SWITCH,
        True,
        "Save each agent's terminal output and last screen to disk. Applies from the agent's next start.",
    ),
    SettingSpec(
        "quiet_hours",
        SettingType.HOURS,
        "",
        "Local hours during which no notifications are sent, such as `22:00-07:00`. You get one summary "
        "afterwards. Leave empty for none.",
    ),
    SettingSpec(
        "osc",
        SettingType.CHOICE,
        "off",
        "Show a desktop notification when an agent needs you, using OSC `9` (iTerm2, WezTerm, kitty, Ghostty) or "
        "`777` (foot, VTE, urxvt). In tmux, this needs `allow-passthrough`.",
        choices=("off", "9", "777"),
    ),
    SettingSpec(
        "auto_continue",
        SettingType.SWITCH,
        False,
        "Continue every agent when its usage limit resets, and retry after an overload or a lost connection.",
    ),
    SettingSpec(
        "auto_approve_messages",
        SettingType.SWITCH,
        True,
        "Let Claude Code and Codex, if started here, talk within their project without asking you. If false, only "
        "reading messages and the messages of planned tasks need no approval.",
    ),
    SettingSpec("bell", SettingType.SWITCH, False, "Ring the terminal bell when an agent needs you."),
    SettingSpec(
        "tab_status",
        SettingType.SWITCH,
        True,
        "Report the most urgent agent's state to your terminal (OSC 7501), so that its tab can show it. In tmux, this "
        "needs `allow-passthrough`.",
    ),
    SettingSpec(
        "quiet_blocked", SettingType.SWITCH, False, "Send notifications that need an answer even during quiet hours."
    ),
    SettingSpec(
        "phone_allow",
        SettingType.LINES,
        "",
        'More commands that one tap on a push may allow, such as `["just test", "git add *"]`. A final `*` stands '
        "for any further arguments.",
    ),
    *(
        SettingSpec(name, SettingType.TEXT, "", f"A shell command to run when {what}.")
        for name, what in ON_CHANGE.items()
    ),
    SettingSpec("check_secs", SettingType.SECONDS, 1800, "Seconds after which a check or its set-up fails."),
    SettingSpec("command_secs", SettingType.SECONDS, 30, "Seconds after which a command like `on_done` is stopped."),
)
"""All settings, in display order."""


class SettingSource(Enum):
    DEFAULT = "default"
    FILE = "file"
    ENVIRONMENT = "environment"


class Config(Record):
    """The settings in effect, with the source of each value and the warnings from reading the file."""

    path: str
    values: Mapping[str, str | bool | float]
    sources: Mapping[str, SettingSource]
    warnings: tuple[str, ...] = ()
    unreadable: bool = False
    """Whether the file exists but could not be read or parsed."""
    key_bindings: Mapping[str, object] | None = None
    """The `[keys]` table as it was written. `sot_tui.keys.settings` checks it."""

    def get_str(self, name: str) -> str:
        return str(self.values[name])

    def get_setting_as_lines(self, name: str) -> list[str]:
        return self.get_str(name).splitlines()

    def get_bool(self, name: str) -> bool:
        return self.values[name] is True

    def get_seconds(self, name: str) -> float:
        return float(self.values[name])

    def get_time_range(self, name: str) -> tuple[int, int] | None:
        """Return a time range as (start, end) in minutes since midnight; None if it is not set."""
        return parse_time_range(self.get_str(name))


def load_config(environ: Mapping[str, str], disk: Disk | None = None) -> Config:
    """Load the user's settings. The file takes precedence over the environment, and both over the defaults."""
    path = paths.settings_file(environ)
    table, error = read_toml(path, disk or Disk())
    known = [*(key.name for key in KEYS), "keys"]
    table = normalize_key_spelling(table or {}, known)
    warnings = [f"{path} is not used: {error}"] if error else []
    values: dict[str, str | bool | float] = {}
    sources: dict[str, SettingSource] = {}
    for key in KEYS:
        values[key.name], sources[key.name] = _get_env_or_default(key, environ)
        if key.name in table:
            value = _coerce_setting_value(key, table[key.name])
            if value is None:
                warnings.append(
                    f"{path}: {key.name!r} is not "
                    f"{key.valid_values_description}{format_line_number_of_toml_key(path, disk, key.name)}"
                )
            else:
                values[key.name] = value
                sources[key.name] = SettingSource.FILE
    warnings += format_unknown_key_warnings(
        path, table, known, lambda name: format_line_number_of_toml_key(path, disk, name)
    )
    bindings = table.get("keys", {})
    if not isinstance(bindings, dict):
        warnings.append(
            f"{path}: 'keys' is not a table like [keys]{format_line_number_of_toml_key(path, disk, 'keys')}"
        )
        bindings = None
    return Config(path, values, sources, tuple(warnings), unreadable=bool(error), key_bindings=bindings)


class SettingsFile:
    """The current settings, for a process that runs long enough for the user to change them."""

    def __init__(self, environ: Mapping[str, str]) -> None:
        self._environ = environ
        self._version = self._read_file_fingerprint()
        self.config = load_config(environ)

    def _read_file_fingerprint(self) -> tuple[int, ...]:
        try:
            info = Disk().stat_following_links(paths.settings_file(self._environ))
        except OSError, ValueError:
            return ()
        return info.st_ino, info.st_size, info.st_mtime_ns, info.st_ctime_ns

    def reload_if_changed(self) -> bool:
        """Reload the settings if the file was modified, and return whether `config` may have changed."""
        version = self._read_file_fingerprint()
        if version == self._version:
            return False
        self._version = version
        previous = self.config
        self.config = load_config(self._environ)
        return self.config != previous or bool(self.config.key_bindings)  # their line numbers may have moved


def _get_env_or_default(key: SettingSpec, environ: Mapping[str, str]) -> tuple[str | bool | float, SettingSource]:
    for name in key.variables:
        if environ.get(name):
            return environ[name], SettingSource.ENVIRONMENT
    return key.default, SettingSource.DEFAULT


def _coerce_setting_value(key: SettingSpec, value: object) -> str | bool | float | None:
    """Convert a value from `tui.toml` to its setting's type; None if invalid. Booleans are not accepted as numbers."""
    kind = key.kind
    if kind in {SettingType.TEXT, SettingType.LINES}:
        return _coerce_text(key, value)
    if kind is SettingType.CHOICE:
        # Any way of saying no, such as `false`, chooses "off".
        choice = "off" if user_input.parse_bool(value) is False else str(value).strip().lower()
        return choice if choice in key.choices else None
    if kind is SettingType.HOURS:
        return value if isinstance(value, str) and (not value or parse_time_range(value)) else None
    if kind is SettingType.SWITCH:
        return user_input.parse_bool(value)
    if kind is SettingType.COUNT:
        return next((count for count in range(1, MAX_COUNT + 1) if str(count) == str(value).strip()), None)
    if isinstance(value, str):
        value = user_input.parse_seconds(value)
    if isinstance(value, bool) or not isinstance(value, int | float):
        return None
    # A default may be out of range, such as 0 for no limit.
    return value if 1 <= value <= MAX_SECS or value == key.default else None


def _coerce_text(key: SettingSpec, value: object) -> str | None:
    if key.kind is SettingType.LINES and isinstance(value, list):
        is_valid = all(isinstance(item, str) and item.isprintable() for item in value)
        return "\n".join(value) if is_valid else None
    if not isinstance(value, str):
        return None
    return _normalize_theme_name(value) if key.name == "theme" else value


def _normalize_theme_name(text: str) -> str:
    name = text.strip().lower()
    return f"sot-{name}" if name in {"dark", "light", "ansi", "mono"} else name


def parse_time_range(text: str) -> tuple[int, int] | None:
    """Parse a range such as 22:00-07:00 into (start, end) in minutes since midnight; None if invalid.

    Equal start and end are invalid, because that could mean either all day or never.
    """
    start_text, dash, end_text = text.replace("\u2013", "-").partition("-")
    start = _parse_time_of_day(start_text)
    end = _parse_time_of_day(end_text)
    if not dash or start is None or end is None or start == end:
        return None
    return start, end


def _parse_time_of_day(text: str) -> int | None:
    match = re.fullmatch(r"([01]?[0-9]|2[0-3])[:.]([0-5][0-9])", text.strip())
    return int(match[1]) * 60 + int(match[2]) if match else None
