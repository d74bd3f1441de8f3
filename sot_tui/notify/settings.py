"""The notifier's configuration: the push topic, and the paths of its socket and files.

Variable names and paths match existing deployments, so hooks, service units and secret files keep working. The topic's
URL and token come from a file or the environment, never the command line, and are never printed. An empty variable or
an unreadable file counts as unset.
"""

import os
from collections.abc import Mapping
from typing import NamedTuple

from sot_tui.base import paths, runner, text_encoding, user_input
lazy from sot_tui.comm.home import CommHome

SECRET_BYTES = 64 * 1024
"""The maximum size of a file that holds a URL or token."""
TMUX_SECS = 2.0
"""The timeout for asking tmux for the window's name."""


class PushTarget(NamedTuple):
    """The ntfy topic that pushes are sent to."""

    url: str
    """The topic's full URL. It is a secret, since anyone who knows it can read and post there."""
    token: str
    """Empty when there is none."""


def read_push_target(home: CommHome, environ: Mapping[str, str]) -> PushTarget | None:
    """Return the configured push topic, or None if there is none or pushes are disabled."""
    url = _read_secret_from_env_or_file(home, environ, "STEWARD_NTFY_URL") or read_saved_topic(home, environ)
    if not url or are_pushes_disabled(environ):
        return None
    return PushTarget(url, _read_secret_from_env_or_file(home, environ, "STEWARD_NTFY_TOKEN"))


def read_saved_topic(home: CommHome, environ: Mapping[str, str]) -> str:
    """Return the topic URL saved by the dashboard, or "" if the environment overrides it."""
    return "" if find_env_var_overriding_topic(environ) else _read_secret_file(home, paths.ntfy_url_file_path(environ))


def find_env_var_overriding_topic(environ: Mapping[str, str]) -> str:
    """Return the name of the environment variable that overrides the saved push topic, or "" if none is set.

    `SOT_WORKSPACE_ID` also overrides it. That variable means that this process runs in an agent's terminal, whose
    daemon chooses the topic and may have turned pushes off.
    """
    names = ("STEWARD_NTFY_URL", "STEWARD_NTFY_URL_FILE", "SOT_WORKSPACE_ID")
    return next((name for name in names if environ.get(name)), "")


def save_topic(home: CommHome, environ: Mapping[str, str], url: str) -> None:
    """Save the topic URL in a file that only this user can read. Raises OSError."""
    home.replace_file(paths.ntfy_url_file_path(environ), f"{url}\n".encode(), 0o600)


def are_pushes_disabled(environ: Mapping[str, str]) -> bool:
    """Return whether pushes are turned off. A value that is neither true nor false also turns them off."""
    return user_input.is_truthy_env_value(environ.get("STEWARD_NTFY_DISABLED", ""))


def find_push_config_warnings(home: CommHome, environ: Mapping[str, str]) -> tuple[str, ...]:
    """Return a warning for each unusable push setting. The warnings contain no secrets."""
    warnings = [
        f"{name}_FILE names a file that cannot be read or is empty, so it counts as none"
        for name in ("STEWARD_NTFY_URL", "STEWARD_NTFY_TOKEN")
        if not environ.get(name)
        and environ.get(f"{name}_FILE")
        and not _read_secret_from_env_or_file(home, environ, name)
    ]
    url = _read_secret_from_env_or_file(home, environ, "STEWARD_NTFY_URL") or read_saved_topic(home, environ)
    scheme, _, rest = url.partition("://")
    if url and (scheme.lower() not in {"http", "https"} or not rest.strip("/")):
        warnings.append("STEWARD_NTFY_URL is no http or https address, so nothing can be sent")
    elif len(url.split()) > 1:
        warnings.append("STEWARD_NTFY_URL contains a space or a second line; give only the address")
    if are_pushes_disabled(environ) and user_input.parse_bool(environ["STEWARD_NTFY_DISABLED"]) is None:
        warnings.append("STEWARD_NTFY_DISABLED should be true or false; notifications stay off until it is")
    return tuple(warnings)


def get_notify_socket_path(environ: Mapping[str, str]) -> str:
    """Return the path of the notify socket, for both client and daemon."""
    runtime = environ.get("XDG_RUNTIME_DIR", "")
    folder = f"{runtime}/steward" if runtime else f"/tmp/steward-{os.getuid()}"  # noqa: S108
    return f"{folder}/notifyd.sock"


def notify_state_dir(environ: Mapping[str, str]) -> str:
    """Return the folder that holds the log of push decisions and the session labels."""
    state = environ.get("XDG_STATE_HOME", "")
    if state:
        return f"{state}/steward/notify"
    return f"{paths.home_folder(environ)}/.local/state/steward/notify"


def short_host_name(home: CommHome) -> str:
    """Return this machine's name up to its first dot."""
    return home.procs.host_name().partition(".")[0]


def tmux_window_name(environ: Mapping[str, str]) -> str:
    """Return this process's tmux `session:window`, or "" if it is unknown."""
    pane = environ.get("TMUX_PANE", "")
    command = ["tmux", "display-message", "-pt", pane, "#{session_name}:#{window_index}"]
    return runner.run_and_capture_stdout(command, TMUX_SECS, env=environ) if pane else ""


def _read_secret_from_env_or_file(home: CommHome, environ: Mapping[str, str], name: str) -> str:
    direct = user_input.strip_whitespace_and_quotes(environ.get(name, ""))
    if direct:
        return direct
    path = environ.get(f"{name}_FILE", "")
    if not path or "\0" in path:
        return ""
    return _read_secret_file(home, user_input.resolve_typed_path(path, environ))


def _read_secret_file(home: CommHome, path: str) -> str:
    try:
        return user_input.strip_whitespace_and_quotes(
            text_encoding.decode_text(home.disk.read_with_size_limit(path, SECRET_BYTES))
        )
    except OSError, ValueError:
        return ""
