"""The paths of sot-tui's own files, outside the comm home.

The config folder is `$XDG_CONFIG_HOME/sot` or `~/.config/sot`. The state root is `$XDG_STATE_HOME/sot` or
`~/.local/state/sot`. Our own files go in `tui/` under the state root; the comm home holds only the files that the
protocol defines. A variable that is not an absolute path counts as unset (XDG Base Directory Specification). Only the
`make_*` functions create folders.
"""

import os
import re
from collections.abc import Mapping
from contextlib import suppress
lazy import pwd
lazy from hashlib import sha256

from sot_tui.base import user_input
lazy from sot_tui.base.disk import Disk

MAX_SOCKET_PATH_BYTES = 100
"""The maximum length of a socket path. All supported systems allow at least 103 bytes."""

WORKTREE_BRANCH_PREFIX = "wt/"
"""Begins the name of the branch of every worktree that sot-tui creates."""


def config_folder(environ: Mapping[str, str]) -> str:
    """Return the folder that holds the user's settings and the list of machines (`hosts.toml`)."""
    return _xdg_folder(environ, "XDG_CONFIG_HOME", ".config")


def settings_file(environ: Mapping[str, str]) -> str:
    return f"{config_folder(environ)}/tui.toml"


def ntfy_url_file_path(environ: Mapping[str, str]) -> str:
    """Return the path of the file with the push notification URL, used if no environment variable sets one."""
    return f"{config_folder(environ)}/ntfy-url"


def hosts_file_path(environ: Mapping[str, str]) -> str:
    """Return the path of the list of machines: `$SOT_HOSTS`, or `hosts.toml` in the config folder."""
    return (
        user_input.resolve_typed_path(environ.get("SOT_HOSTS", ""), environ) or f"{config_folder(environ)}/hosts.toml"
    )


def daemon_state_folder(environ: Mapping[str, str]) -> str:
    """Return the folder in which the daemon stores its state on this machine."""
    return _xdg_folder(environ, "XDG_STATE_HOME", ".local/state")


def tui_state_folder(environ: Mapping[str, str]) -> str:
    """Return the folder for the dashboard's own state, such as drafts and unsent messages."""
    return f"{daemon_state_folder(environ)}/tui"


def events_log_path(environ: Mapping[str, str]) -> str:
    """Return the path of the log in which the background engine records its actions and decisions."""
    return f"{tui_state_folder(environ)}/events.log"


def snoozed_agents_file_path(environ: Mapping[str, str]) -> str:
    return f"{tui_state_folder(environ)}/aside.json"


def away_marker_path(environ: Mapping[str, str]) -> str:
    return f"{tui_state_folder(environ)}/away"


def mail_notice_failures_path(environ: Mapping[str, str]) -> str:
    """Return the path of the file that records why an agent with unread mail has not been prompted to read it."""
    return f"{tui_state_folder(environ)}/wakes.json"


def daemon_pid_lock_path(environ: Mapping[str, str]) -> str:
    """Return the path of the file that the engine locks so that other processes can verify its pid.

    Open it only through `posix_lock`, because closing any descriptor of the file drops a POSIX lock.
    """
    return f"{daemon_state_folder(environ)}/daemon-owner.lock"


def daemon_lock_path(environ: Mapping[str, str]) -> str:
    """Return the path of the lock file that is held while an engine runs on this machine."""
    return f"{daemon_state_folder(environ)}/daemon.lock"


def upgrade_marker_path(environ: Mapping[str, str]) -> str:
    """Return the path of the marker file that exists while the daemon is being upgraded."""
    return f"{daemon_state_folder(environ)}/upgrade.lock"


def asked_to_restart_path(environ: Mapping[str, str]) -> str:
    """Return the path of the file that names the older engine which the user was last asked to restart."""
    return f"{daemon_state_folder(environ)}/asked-to-restart"


def daemon_log_path(environ: Mapping[str, str]) -> str:
    """Return the path of the background daemon's log."""
    return f"{daemon_state_folder(environ)}/sotd.log"


def make_daemon_state_folder(disk: Disk, environ: Mapping[str, str]) -> None:
    make_folder(disk, daemon_state_folder(environ))


def make_tui_state_folder(disk: Disk, environ: Mapping[str, str]) -> None:
    make_folder(disk, tui_state_folder(environ))


def make_folder(disk: Disk, path: str) -> None:
    """Create a folder and any missing parents with mode 0700. Raises OSError."""
    try:
        disk.mkdir(path)
    except FileExistsError:
        return
    except FileNotFoundError:
        make_folder(disk, os.path.dirname(path))
        # Retry only once: if a parent is a symlink to an unmounted disk, this can never succeed.
        with suppress(FileExistsError):
            disk.mkdir(path)


def row_config_folder(environ: Mapping[str, str], host: str) -> str:
    """Return the folder of the files that define a machine's terminals."""
    return f"{config_folder(environ)}/workspaces-{host}"


def usage_data_folder(environ: Mapping[str, str]) -> str:
    """Return the folder where our status line command stores agents' usage data, one file per session."""
    return f"{tui_state_folder(environ)}/usage"


def row_folder(environ: Mapping[str, str], row_id: str) -> str:
    """Return the state folder of one terminal. Its contents are kept when the terminal restarts."""
    return f"{daemon_state_folder(environ)}/workspaces/{row_id}"


def capsule_socket_path(folder: str) -> str:
    return _socket_path(folder, "lane", folder)


def answer_socket_path(folder: str) -> str:
    """Return the path of the socket through which agents' permission requests and questions are answered.

    Pass the engine's state folder for the engine's socket. Pass a terminal's state folder for the socket of the private
    server that the agent in that terminal uses.
    """
    return _socket_path(folder, "door", f"{folder}/door")


def _socket_path(folder: str, name: str, key: str) -> str:
    """Return the socket path `folder/name.sock`, unless it exceeds the system's limit (107 bytes on Linux).

    In that case, return a short path in the fallback socket folder, named after a hash of `key`.
    """
    path = f"{folder}/{name}.sock"
    if len(os.fsencode(path)) <= MAX_SOCKET_PATH_BYTES:
        return path
    return f"{fallback_socket_folder()}/{sha256(os.fsencode(key)).hexdigest()[:16]}.sock"


def fallback_socket_folder() -> str:
    """Return the folder for sockets whose usual path is too long. Callers must check that it is private before use."""
    return f"/tmp/sot-{os.geteuid()}/lanes"  # noqa: S108  (short, and checked like the control socket's folder)


def home_folder(environ: Mapping[str, str]) -> str:
    """Return `$HOME`, or the user's home folder from the password database."""
    return environ.get("HOME") or _home_from_passwd()


def is_inside(path: str, folder: str) -> bool:
    """Return whether an absolute path is `folder` or lies below it. Links are not resolved."""
    return f"{path}/".startswith(f"{folder.rstrip('/')}/")


def abbreviate_home(path: str, home: str) -> str:
    """Replace a leading `home` folder in `path` with `~`. An empty `home` changes nothing."""
    return "~" + path.removeprefix(home) if home and f"{path}/".startswith(f"{home}/") else path


def _home_from_passwd() -> str:
    try:
        return pwd.getpwuid(os.getuid()).pw_dir
    except KeyError:
        return "/"


def _xdg_folder(environ: Mapping[str, str], name: str, default: str) -> str:
    value = environ.get(name, "")
    base = value if value.startswith("/") else f"{home_folder(environ).rstrip('/')}/{default}"
    return f"{base.rstrip('/')}/sot"


def split_worktree_path(folder: str) -> tuple[str, str]:
    """Return (worktree root, repository folder) for a `folder` inside a worktree, or ("", "") for any other.

    The disk is not read. Both paths are inferred from where sot-tui and Claude Code create worktrees.
    """
    # Claude Code uses `REPO/.claude/worktrees/NAME`. We use `worktrees/REPO-wt-NAME`, beside the repository.
    match = re.match(r"(/.*)/\.claude/worktrees/[^/]+|(.*)/worktrees(/[^/]+?)-wt-[^/]+", folder)
    return (match[0], "".join(match.groups(""))) if match else ("", "")
