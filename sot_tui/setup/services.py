"""Writes, removes and inspects the systemd or launchd service file that runs the user's daemon.

Agents' terminals must keep running when the daemon stops, and the daemon must keep running when a terminal is killed.
For that, the file sets `KillMode=process` and `OOMPolicy=continue` for systemd, and `AbandonProcessGroup` for launchd.

A file that someone else wrote or edited is never removed, and is overwritten only with `force`. The service manager is
never called: the user is shown the command to run.
"""

import os
import re
import sys
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from typing import NamedTuple
lazy import plistlib
lazy import pwd
lazy import shlex
lazy from hashlib import sha256
lazy from xml.parsers.expat import ExpatError

from sot_tui.base import paths, program, user_input
from sot_tui.base.disk import FILE_MODE, Disk
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.program import shell_quote
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

NAME = "sotd"
LAUNCHD_LABEL = "sot-tui.sotd"
WATCHDOG_SECS = 60
"""systemd's watchdog timeout. The daemon pings it twice per period."""
STOP_SECS = 30
"""Timeout for shutdown. Work in progress gets five seconds, and threads get three."""
RESTART_SECS = 15
"""Delay before a restart. Each attempt waits up to ten seconds for an engine that holds the lock."""
REQUIRED_SETTINGS = ("KillMode=process", "OOMPolicy=continue")
"""Unit settings that keep agents running when the daemon stops, and the daemon running when an agent is killed."""
LINGER_FOLDER = "/var/lib/systemd/linger"
"""Where systemd records the users whose services survive logout. Created when the first user enables it."""
_CHECKSUM_PREFIX = "written by sot-tui service; sha256 of what follows: "
_MAX_READ_BYTES = 1 << 16
_COPIED_VARIABLES = (
    "PATH",
    "SHELL",
    "LANG",
    "LC_ALL",
    "SOT_COMM_HOME",
    "SOT_SELF_HOST",
    "SOT_HOSTS",
    "SOT_BACKEND_LABEL",
    "XDG_CONFIG_HOME",
    "XDG_STATE_HOME",
    "CLAUDE_CONFIG_DIR",
    "CODEX_HOME",
    "SSL_CERT_FILE",
    "SSL_CERT_DIR",
    "STEWARD_NTFY_URL_FILE",
    "STEWARD_NTFY_TOKEN_FILE",
    "STEWARD_NTFY_DISABLED",
    "STEWARD_HELPER_BIN",
    "STEWARD_MODEL_PROVIDER",
    "STEWARD_MODEL_ID",
    "STEWARD_MODEL_THINKING",
)
"""Environment variables copied into the service file, because the service manager does not set them."""
_PROXY_VARIABLES = (
    "http_proxy",
    "https_proxy",
    "all_proxy",
    "no_proxy",
    "HTTP_PROXY",
    "HTTPS_PROXY",
    "ALL_PROXY",
    "NO_PROXY",
)
"""Proxy variables, copied for push notifications without their credentials."""
_SECRET_VARIABLES = ("STEWARD_NTFY_URL", "STEWARD_NTFY_TOKEN")
"""Never written to a service file. The variable of the same name plus `_FILE` names a file with the value."""
_TOPIC_VARIABLE = "STEWARD_NTFY_URL"
_DISABLED_VARIABLE = "STEWARD_NTFY_DISABLED"


class ServiceManager(Enum):
    SYSTEMD = "systemd"
    LAUNCHD = "launchd"


class ServiceFileState(Enum):
    """The state of the service file. The values are shown to the user."""

    MISSING = "not installed"
    INSTALLED = "installed"
    """Identical to the file that `sot-tui service install` would write now."""
    OLDER = "out of date: it was installed from another path or environment"
    """Written by `sot-tui service install`, which would now write something different."""
    CHANGED = "installed, but edited by hand"
    FOREIGN = "not a file that sot-tui wrote"


_NOT_OURS = frozenset({ServiceFileState.FOREIGN, ServiceFileState.CHANGED})
"""The states of a file that holds someone else's work."""


class ServiceFile(Record):
    """The path and expected contents of this user's service file."""

    manager: ServiceManager
    path: str
    text: str
    """The contents that `sot-tui service install` writes."""


class ServiceNotificationState(Enum):
    """Whether the service's daemon can send push notifications. The values are shown to the user."""

    NONE = "sends no phone notifications: no topic is configured"
    OFF = "sends no phone notifications: they are switched off"
    UNREADABLE = "sends no phone notifications: the topic file cannot be read"
    HAS = "sends phone notifications"
    PERHAPS = "sends phone notifications if its EnvironmentFile sets a topic"


class _ServiceEnvironment(NamedTuple):
    """The environment that a service file gives its daemon."""

    variables: Mapping[str, str]
    has_env_file: bool = False
    """Whether a systemd `EnvironmentFile` may set more variables."""


class ServiceFileStatus(Record):
    """The service file as it is on disk."""

    state: ServiceFileState
    text: str = ""
    enabled: bool = False
    """Whether systemd starts it at login. Always False for launchd, which has no file that shows this."""


# -- building, installing and removing the file ------------------------------------------------------------------------


def find_sotd_executable() -> str:
    """Return the path of `sotd`, next to this program or else on PATH; "" if it is not found."""
    search_path = os.environ.get("PATH", os.defpath).split(os.pathsep)
    # A relative entry would mean another folder to the service manager.
    absolute_folders = [folder for folder in search_path if folder.startswith("/")]
    for folder in (program.install_folder(), *absolute_folders):
        candidate = f"{folder}/{NAME}"
        if os.path.isfile(candidate) and os.access(candidate, os.X_OK):
            return candidate
    return ""


def build_service_file(environ: Mapping[str, str], command: str, platform: str = sys.platform) -> ServiceFile:
    """Build the service file for this environment. Raises RefusedError if a value has an unprintable character."""
    variables = _select_service_variables(environ)
    for name, value in {**variables, NAME: command}.items():
        if not value.isprintable():
            raise RefusedError(f"{name} contains an unprintable character, so no service file was written")
    if platform == "darwin":
        path = f"{paths.home_folder(environ)}/Library/LaunchAgents/{LAUNCHD_LABEL}.plist"
        text = _render_launchd_plist(command, variables, paths.daemon_log_path(environ))
        return ServiceFile(ServiceManager.LAUNCHD, path, text)
    config_folder = environ.get("XDG_CONFIG_HOME", "")
    if not config_folder.startswith("/"):
        config_folder = f"{paths.home_folder(environ)}/.config"
    path = f"{config_folder.rstrip('/')}/systemd/user/{NAME}.service"
    return ServiceFile(ServiceManager.SYSTEMD, path, _render_systemd_unit(command, variables))


def _select_service_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment variables to write into the service file."""
    variables = {name: environ[name] for name in _COPIED_VARIABLES if environ.get(name)}
    for name in _PROXY_VARIABLES:
        if url := environ.get(name):
            # Without the variable, the service would bypass the proxy. Without the password, the proxy refuses it.
            variables[name] = re.sub(r"(^\w+://)?.*@", r"\1", url)
    # The service manager starts the daemon in a different working directory, where a relative path would not work.
    for name in map(_secret_file_variable_name, _SECRET_VARIABLES):
        if name in variables:
            variables[name] = os.path.abspath(variables[name])
    return variables


def inspect_service_file(disk: Disk, service_file: ServiceFile) -> ServiceFileStatus:
    """Compare the service file on disk with the expected one. Raises UnreadableError if it cannot be read."""
    try:
        text = _read_text_or_none(disk, service_file.path)
        is_systemd = service_file.manager is ServiceManager.SYSTEMD
        enabled = is_systemd and _path_exists(disk, _enabled_unit_symlink_path(service_file))
    except OSError as error:
        raise UnreadableError(f"{service_file.path} could not be read: {error.strerror}") from error
    return ServiceFileStatus(_classify_service_file(text, service_file.text), text or "", enabled)


def _classify_service_file(text: str | None, expected: str) -> ServiceFileState:
    """Tell who wrote a service file. `text` is None if there is none.

    Our files begin with a checksum of the rest. So a file that differs from `expected` is merely out of date if its
    checksum matches, and has been edited otherwise.
    """
    if text is None:
        return ServiceFileState.MISSING
    if text == expected:
        return ServiceFileState.INSTALLED
    head, prefix, rest = text.partition(_CHECKSUM_PREFIX)
    if not prefix or head not in {_UNIT_HEAD, _PLIST_HEAD}:
        return ServiceFileState.FOREIGN
    checksum_line, _, body = rest.partition("\n")
    checksum, _, _ = checksum_line.partition(" ")  # in a plist, ` -->` follows it
    return ServiceFileState.OLDER if checksum == _sha256_hex(body) else ServiceFileState.CHANGED


def _read_text_or_none(disk: Disk, path: str) -> str | None:
    data = disk.read_if_exists(path, _MAX_READ_BYTES)
    return None if data is None else data.decode("utf-8", "surrogateescape")


def _path_exists(disk: Disk, path: str) -> bool:
    try:
        disk.stat(path)
    except FileNotFoundError:
        return False
    return True


def _enabled_unit_symlink_path(service_file: ServiceFile) -> str:
    """Return the path of the symlink that `systemctl enable` creates for the unit."""
    return f"{os.path.dirname(service_file.path)}/default.target.wants/{NAME}.service"


def install_service_file(home: CommHome, service_file: ServiceFile, *, force: bool = False) -> bool:
    """Write the service file and return whether it changed.

    Raises RefusedError if someone else wrote or edited it, unless `force` is set.
    """
    state = inspect_service_file(home.disk, service_file).state
    if state is ServiceFileState.INSTALLED:
        return False
    if state in _NOT_OURS and not force:
        raise RefusedError(f"{service_file.path} is {state.value}; nothing was written; --force overwrites it")
    try:
        home.replace_file(service_file.path, service_file.text.encode("utf-8", "surrogateescape"), FILE_MODE)
    except OSError as error:
        raise UnreadableError(f"{service_file.path} could not be written: {error.strerror}") from error
    return True


def uninstall_service_file(home: CommHome, service_file: ServiceFile) -> bool:
    """Remove the service file and return whether it existed.

    Raises RefusedError if someone else wrote or edited it, or if the service is still enabled.
    """
    status = inspect_service_file(home.disk, service_file)
    if status.state is ServiceFileState.MISSING:
        return False
    if status.state in _NOT_OURS:
        raise RefusedError(
            f"{service_file.path} is {status.state.value}, so it was kept; delete it yourself if you do not need it"
        )
    if status.enabled:
        raise RefusedError(f"the service is still enabled; first run: {format_stop_command(service_file)}")
    try:
        home.disk.unlink(service_file.path)
    except OSError as error:
        raise UnreadableError(f"{service_file.path} could not be removed: {error.strerror}") from error
    return True


# -- commands for the user to run --------------------------------------------------------------------------------------


def format_start_command(service_file: ServiceFile) -> str:
    """Return the shell command that loads the service file and starts the daemon, now and at each login."""
    if service_file.manager is ServiceManager.LAUNCHD:
        return f"launchctl bootstrap gui/{os.getuid()} {shell_quote(service_file.path)}"
    return f"systemctl --user daemon-reload && systemctl --user enable --now {NAME}.service"


def format_stop_command(service_file: ServiceFile) -> str:
    """Return the shell command that stops and disables the service. Agents keep running."""
    if service_file.manager is ServiceManager.LAUNCHD:
        return f"launchctl bootout gui/{os.getuid()}/{LAUNCHD_LABEL}"
    return f"systemctl --user disable --now {NAME}.service"


def format_unload_command(service_file: ServiceFile) -> str:
    """Return the shell command that unloads the service after its file was removed."""
    if service_file.manager is ServiceManager.LAUNCHD:
        return format_stop_command(service_file)
    return "systemctl --user daemon-reload"


# -- what the installed service will do --------------------------------------------------------------------------------


def find_missing_keep_alive_settings(disk: Disk, service_file: ServiceFile, text: str) -> tuple[str, ...]:
    """Return the settings that keep agent terminals alive and that the service file lacks.

    As in systemd, the last assignment of a key wins, and drop-in files are read last.
    """
    if service_file.manager is ServiceManager.LAUNCHD:
        is_set = "<key>AbandonProcessGroup</key><true/>" in text.replace("\n", "")
        return () if is_set else ("AbandonProcessGroup",)
    assigned = dict(_read_unit_assignments(disk, service_file, text))
    missing = []
    for setting in REQUIRED_SETTINGS:
        key, _, value = setting.partition("=")
        if assigned.get(key) != value:
            missing.append(setting)
    return tuple(missing)


def _read_unit_assignments(disk: Disk, service_file: ServiceFile, text: str) -> list[tuple[str, str]]:
    """Return the (key, value) assignments of a systemd unit in order, followed by those of its drop-in files."""
    texts = [text, *_read_drop_in_files(disk, f"{service_file.path}.d")]
    assignments = []
    for line in "\n".join(texts).splitlines():
        key, _, value = line.partition("=")
        assignments.append((key.strip(), value.strip()))
    return assignments


def _read_drop_in_files(disk: Disk, folder: str) -> list[str]:
    """Return the texts of a unit's drop-in files, in the order in which systemd applies them."""
    try:
        names = sorted(name for name in disk.listdir(folder) if name.endswith(".conf"))
        return [_read_text_or_none(disk, f"{folder}/{name}") or "" for name in names]
    except FileNotFoundError:
        return []
    except OSError as error:
        raise UnreadableError(f"{folder} could not be read: {error.strerror}") from error


def find_omitted_secrets(environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return the environment variables that hold a secret directly instead of naming a file (`…_FILE`).

    They cannot go into a service file.
    """
    return tuple(
        name for name in _SECRET_VARIABLES if environ.get(name) and not environ.get(_secret_file_variable_name(name))
    )


def describe_omitted_secrets(secrets: tuple[str, ...]) -> str:
    """Return a message that says which secrets the service file omits, the consequence, and the fix."""
    names = " and ".join(f"${name}" for name in secrets)
    files = " and ".join(map(_secret_file_variable_name, secrets))
    if len(secrets) == 1:
        omission = f"{names} is secret, so the service file leaves it out"
        fix = f"put it in a private file (0600), set {files} to the path"
    else:
        omission = f"{names} are secret, so the service file leaves them out"
        fix = f"put each in a private file (0600), set {files} to the path"
    consequence = (
        "the background service sends no notifications"
        if _TOPIC_VARIABLE in secrets
        else "the background service sends without it"
    )
    return f"{omission} and {consequence}: {fix}"


def read_service_notification_state(disk: Disk, service_file: ServiceFile, text: str) -> ServiceNotificationState:
    """Return whether the service's daemon can send push notifications.

    Variables inherited from the service manager itself are not considered.

    The topic can come from a variable, from a file that a variable names, or from the default file. An
    `EnvironmentFile` is not read, so with one the answer may be `PERHAPS`.
    """
    variables, has_env_file = _read_service_environment(disk, service_file, text)
    if user_input.is_truthy_env_value(variables.get(_DISABLED_VARIABLE, "")):
        return ServiceNotificationState.OFF
    if variables.get(_TOPIC_VARIABLE):
        return ServiceNotificationState.HAS
    topic_file = variables.get(_secret_file_variable_name(_TOPIC_VARIABLE), "")
    if topic_file:
        # A path may start with a systemd specifier, such as %h. That is not resolved here, so such a file is trusted.
        if not topic_file.startswith("/") or _is_nonempty_file(disk, topic_file):
            return ServiceNotificationState.HAS
        return ServiceNotificationState.UNREADABLE
    default_topic_file = paths.ntfy_url_file_path({"HOME": paths.home_folder(os.environ), **variables})
    if _is_nonempty_file(disk, default_topic_file):
        return ServiceNotificationState.HAS
    return ServiceNotificationState.PERHAPS if has_env_file else ServiceNotificationState.NONE


def _read_service_environment(disk: Disk, service_file: ServiceFile, text: str) -> _ServiceEnvironment:
    if service_file.manager is ServiceManager.LAUNCHD:
        return _ServiceEnvironment(_parse_plist_variables(text))
    return _parse_unit_environment(_read_unit_assignments(disk, service_file, text))


def _parse_plist_variables(text: str) -> dict[str, str]:
    """Return the environment variables that a launchd plist sets. A malformed plist sets none."""
    try:
        table = plistlib.loads(text.encode("utf-8", "surrogateescape")).get("EnvironmentVariables", {})
    except ValueError, AttributeError, ExpatError, plistlib.InvalidFileException:
        return {}
    if not isinstance(table, dict):
        return {}
    return {str(name): str(value) for name, value in table.items()}


def _parse_unit_environment(assignments: list[tuple[str, str]]) -> _ServiceEnvironment:
    """Apply a systemd unit's `EnvironmentFile=` and `Environment="NAME=value" "OTHER=value"` lines in order."""
    variables: dict[str, str] = {}
    has_env_file = False
    for key, value in assignments:
        # An empty value resets the earlier ones (systemd.exec(5)).
        if key == "EnvironmentFile":
            has_env_file = bool(value)
        elif key == "Environment" and not value:
            variables = {}
        elif key == "Environment":
            with suppress(ValueError):  # systemd reports the syntax error itself
                pairs = (word.partition("=") for word in shlex.split(value))
                variables |= {name: setting.replace("%%", "%") for name, _, setting in pairs}
    return _ServiceEnvironment(variables, has_env_file)


def _is_nonempty_file(disk: Disk, path: str) -> bool:
    try:
        return bool(disk.read_with_size_limit(path, _MAX_READ_BYTES).strip())
    except OSError, ValueError:
        return False


def _secret_file_variable_name(name: str) -> str:
    return f"{name}_FILE"


def is_linger_enabled(disk: Disk, folder: str = LINGER_FOLDER) -> bool | None:
    """Return whether this user's systemd services keep running after logout; None if unknown."""
    try:
        # The linger folder may not exist yet. If its parent is missing too, this raises, and the answer is unknown.
        disk.stat(os.path.dirname(folder))
        user = pwd.getpwuid(os.geteuid()).pw_name
        return _path_exists(disk, f"{folder}/{user}")
    except OSError, KeyError:
        return None


# -- the file's text ---------------------------------------------------------------------------------------------------

_UNIT_HEAD = "# "
"""What comes before the checksum, which is in a comment. `_PLIST_HEAD` is the same for launchd."""
_UNIT = """\
[Unit]
Description=The daemon of sot-tui: it runs the rows of agents and files their mail
StartLimitIntervalSec=0

[Service]
Type=notify
NotifyAccess=main
ExecStart={command} run
{environment}WatchdogSec={watchdog}
TimeoutStopSec={stop}
Restart=on-failure
RestartSec={restart}
# The rows outlive the daemon: it alone is stopped, and it does not end with one of them that takes too much memory.
KillMode=process
OOMPolicy=continue

[Install]
WantedBy=default.target
"""
_PLIST_HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n<!-- '
_PLIST = """\
<!DOCTYPE plist PUBLIC "-//Apple//DTD PLIST 1.0//EN" "http://www.apple.com/DTDs/PropertyList-1.0.dtd">
<plist version="1.0">
<dict>
  <key>Label</key><string>{label}</string>
  <key>ProgramArguments</key><array><string>{command}</string><string>run</string></array>
  <key>EnvironmentVariables</key><dict>
{environment}  </dict>
  <key>RunAtLoad</key><true/>
  <key>KeepAlive</key><dict><key>SuccessfulExit</key><false/></dict>
  <key>ThrottleInterval</key><integer>{restart}</integer>
  <key>ExitTimeOut</key><integer>{stop}</integer>
  <key>ProcessType</key><string>Interactive</string>
  <key>StandardErrorPath</key><string>{log}</string>
  <!-- The rows outlive the daemon: it alone is stopped. -->
  <key>AbandonProcessGroup</key><true/>
</dict>
</plist>
"""


def _render_systemd_unit(command: str, environ: Mapping[str, str]) -> str:
    lines = "".join(f"Environment={_quote_for_systemd(f'{name}={value}')}\n" for name, value in environ.items())
    body = _UNIT.format(
        command=_quote_for_systemd(command),
        environment=lines,
        watchdog=WATCHDOG_SECS,
        stop=STOP_SECS,
        restart=RESTART_SECS,
    )
    return f"{_UNIT_HEAD}{_CHECKSUM_PREFIX}{_sha256_hex(body)}\n{body}"


def _quote_for_systemd(text: str) -> str:
    """Quote a string as one word of a systemd unit (systemd.syntax(7)), escaping `%` specifiers too."""
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"').replace("%", "%%") + '"'


def _render_launchd_plist(command: str, environ: Mapping[str, str], log: str) -> str:
    lines = (f"    <key>{name}</key><string>{_escape_xml(value)}</string>\n" for name, value in environ.items())
    body = _PLIST.format(
        label=LAUNCHD_LABEL,
        command=_escape_xml(command),
        environment="".join(lines),
        restart=RESTART_SECS,
        stop=STOP_SECS,
        log=_escape_xml(log),
    )
    return f"{_PLIST_HEAD}{_CHECKSUM_PREFIX}{_sha256_hex(body)} -->\n{body}"


def _escape_xml(text: str) -> str:
    return text.replace("&", "&amp;").replace("<", "&lt;").replace(">", "&gt;")


def _sha256_hex(body: str) -> str:
    return sha256(body.encode("utf-8", "surrogateescape")).hexdigest()
