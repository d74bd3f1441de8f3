"""Installs the `comm-*.sh` scripts into the message folder's `bin/`, and maps each to its subcommand.

Each script is a stub that runs the local `sot-tui`, because many machines can share one comm home.

The installer manages `bin/` and `VERSION` (LAY-02). It lists its scripts in `bin/.sot-comm-installed`, and on an
upgrade deletes only the listed scripts that the new release no longer has (UPG-02). Files that other programs installed
are overwritten only with `force`, and never removed. The `steward` script is installed only on request, and never
replaces another program.
"""

import os
import stat
from contextlib import suppress
from enum import Enum

from sot_tui.base.disk import FOLDER_MODE, read_first_bytes
from sot_tui.base.errors import RefusedError, UnreadableError, describe_error
from sot_tui.base.paths import make_folder
from sot_tui.base.program import CLEAR_PYTHON_VARIABLES
from sot_tui.base.records import Record
from sot_tui.comm.home import CommHome, ensure_comm_home

SCRIPTS = {
    "comm-context.sh": "context",
    "comm-despawn.sh": "despawn",
    "comm-join.sh": "join",
    "comm-leave.sh": "leave",
    "comm-list.sh": "list",
    "comm-poll.sh": "poll",
    "comm-probe.sh": "probe",
    "comm-registry-lock-clear.sh": "lock-clear",
    "comm-relay.sh": "relay",
    "comm-self-audit.sh": "self-audit",
    "comm-send.sh": "send",
    "comm-session-start.sh": "session-start",
    "comm-spawn.sh": "spawn",
    "comm-status.sh": "status",
    "comm-worktree-clean.sh": "worktree-clean",
    "comm-worktree-new.sh": "worktree-new",
    "comm-worktree-status.sh": "worktree-status",
    "comm-worktree-sync.sh": "worktree-sync",
}
"""Maps each script name of the shell client to the sot-tui verb that implements it."""
_KEEP_ENVIRONMENT = ("comm-spawn.sh", "comm-despawn.sh", "comm-probe.sh", "comm-worktree-")
"""These scripts start an agent or the project's own commands, which need the caller's PYTHONPATH."""

STEWARD = "steward"
"""The notifier's name in existing hooks and service units. Its script is written only on request."""
STEWARD_VERBS = ("notify", "notifyd", "session-metadata")
"""The subcommands that the `steward` script forwards. Any other belongs to a different program."""

MANIFEST = ".sot-comm-installed"
"""The file in `bin/` that lists the installed scripts, one per line (UPG-02)."""
SCRIPT_MODE = 0o755
"""Mode of the scripts and of `bin/`. The private comm home already keeps other users out (LAY-02)."""
VERSION_PREFIX = "sot-tui "
"""The start of a VERSION file written by sot-tui. The release follows."""

_SCRIPT_HEADER = b"#!/bin/sh\n# Written by `sot-tui install`"
"""Our scripts are recognised by these first bytes, so they must not change."""
_STUB = """\
. It runs the sot-tui of this box, or what SOT_TUI_BIN names.
tui=${{SOT_TUI_BIN:-sot-tui}}
command -v "$tui" >/dev/null 2>&1 || {{
  echo "{name}: $tui was not found on this box; install sot-tui here, or let SOT_TUI_BIN name it" >&2
  exit 1
}}
"""
_RUN_VERB = """\
export SOT_TUI_SCRIPT=1
exec "$tui" {verb} "$@"
"""
"""The variable tells the command to keep the protocol's wording, also at a terminal."""
_STEWARD_DISPATCH = f"""\
case ${{1-}} in
  {" | ".join(STEWARD_VERBS)}) exec "$tui" "$@" ;;
esac
echo "{STEWARD}: this one knows {", ".join(STEWARD_VERBS[:-1])} and {STEWARD_VERBS[-1]}, and nothing else" >&2
exit 2
"""
_READ_LIMIT = 1 << 16
"""Maximum bytes read from a script, the manifest or VERSION. Real ones are a few lines long."""


class ScriptInstallResult(Record):
    folder: str
    written: tuple[str, ...]
    """Sorted names of the scripts written; empty if all were up to date."""
    removed: tuple[str, ...]
    """Names of our scripts that were deleted, because this release dropped them or they are no longer wanted."""
    total: int
    """The number of scripts now installed."""


class ScriptsInstallState(Enum):
    """The installation state of the `comm-*.sh` scripts. The values appear in `sot-tui info` and its JSON."""

    INSTALLED = "installed"
    """All scripts are present and match this release."""
    OTHER_VERSION = "another version"
    """All scripts are ours, but some come from another release."""
    INCOMPLETE = "incomplete"
    MISSING = "missing"
    FOREIGN = "foreign"
    """Another client's scripts are present. They are overwritten only with `force`."""
    UNREAD = "unreadable"


class ScriptsInspectionResult(Record):
    """How the `comm-*.sh` scripts in `bin/` compare with the ones that this version would install."""

    state: ScriptsInstallState
    folder: str
    version: str = ""
    """The first line of VERSION, which another client may have written; empty if missing. Untrusted text."""
    names: tuple[str, ...] = ()
    """Sorted names of the scripts that are missing, from another client, or from another release."""
    error: str = ""


def subcommand_for_script(program: str) -> str:
    """Return the subcommand that a `comm-*.sh` script runs, given its path or name; "" if it is unknown."""
    return SCRIPTS.get(os.path.basename(program), "")


def render_script(name: str) -> bytes:
    body = _STEWARD_DISPATCH if name == STEWARD else _RUN_VERB.format(verb=SCRIPTS[name])
    if not name.startswith(_KEEP_ENVIRONMENT):
        body = f"{CLEAR_PYTHON_VARIABLES}\n{body}"
    return _SCRIPT_HEADER + (_STUB.format(name=name) + body).encode()


def write_scripts_to_private_folder(home: CommHome, folder: str) -> None:
    """Write all `comm-*.sh` scripts to a private folder that goes on the PATH of agent terminals. Raises OSError."""
    make_folder(home.disk, folder)
    for name in SCRIPTS:
        _write_if_changed(home, f"{folder}/{name}", render_script(name), FOLDER_MODE)


def inspect_scripts(home: CommHome, release: str) -> ScriptsInspectionResult:
    """Compare the scripts in `bin/` with the ones that `install_scripts` would write. Nothing is written.

    The worst state wins: another program's files, then missing scripts, then scripts of another release. The optional
    `steward` script counts only if it is ours.
    """
    folder = f"{home.path}/bin"
    try:
        contents = {name: _read_file_start(home, f"{folder}/{name}") for name in sorted(SCRIPTS)}
        steward_script = _read_file_start(home, f"{folder}/{STEWARD}")
        version_file = _read_file_start(home, f"{home.path}/VERSION")
    except OSError as error:
        return ScriptsInspectionResult(ScriptsInstallState.UNREAD, folder, error=error.strerror or str(error))
    version = (version_file or b"").partition(b"\n")[0].decode("utf-8", "replace")
    if _is_our_script(steward_script):
        contents[STEWARD] = steward_script
    foreign = [name for name, text in contents.items() if _is_other_clients_script(text)]
    if version_file is not None and not version_file.startswith(VERSION_PREFIX.encode()):
        foreign.append("../VERSION")
    missing = [name for name, text in contents.items() if text is None]
    older = [name for name, text in contents.items() if text is not None and text != render_script(name)]
    if foreign:
        return ScriptsInspectionResult(ScriptsInstallState.FOREIGN, folder, version, tuple(foreign))
    if missing:
        state = ScriptsInstallState.MISSING if len(missing) == len(SCRIPTS) else ScriptsInstallState.INCOMPLETE
        return ScriptsInspectionResult(state, folder, version, tuple(missing))
    if older or version != f"{VERSION_PREFIX}{release}":
        return ScriptsInspectionResult(ScriptsInstallState.OTHER_VERSION, folder, version, tuple(older))
    return ScriptsInspectionResult(ScriptsInstallState.INSTALLED, folder, version)


def install_scripts(
    home: CommHome, release: str, *, force: bool = False, steward: bool | None = None
) -> ScriptInstallResult:
    """Write the `comm-*.sh` scripts to `bin/`, and VERSION next to it. Files that are up to date are not touched.

    `steward` adds or removes the `steward` script; None leaves it as it is. The manifest, which lists the installed
    scripts, is extended before the first write and trimmed after the last, so a crash never leaves a script unlisted.

    Raises RefusedError, with nothing written, if another client's scripts are present and `force` is not set. Raises
    UnreadableError if a disk operation fails.
    """
    try:
        ensure_comm_home(home)
        return _write_scripts(home, release, force=force, steward=steward)
    except OSError as error:
        raise UnreadableError(
            f"the scripts could not all be installed: {describe_error(error)}; run it again"
        ) from error


def uninstall_scripts(home: CommHome) -> None:
    """Remove sot-tui's scripts, VERSION and the manifest, and keep other clients' files. Raises OSError."""
    folder = f"{home.path}/bin"
    recorded = _read_manifest(home, f"{folder}/{MANIFEST}")
    for name in {*SCRIPTS, *recorded} - {STEWARD}:  # installed services may still call it
        if _is_our_script(_read_file_start(home, f"{folder}/{name}")):
            home.disk.unlink(f"{folder}/{name}")
    kept = {name for name in recorded if _read_file_start(home, f"{folder}/{name}") is not None}
    if kept:
        _write_if_changed(home, f"{folder}/{MANIFEST}", _render_manifest(kept), 0o644)
        return
    with suppress(FileNotFoundError):
        home.disk.unlink(f"{folder}/{MANIFEST}")
    if (_read_file_start(home, f"{home.path}/VERSION") or b"").startswith(VERSION_PREFIX.encode()):
        home.disk.unlink(f"{home.path}/VERSION")
    with suppress(OSError):  # the folder has the user's files in it
        home.disk.rmdir(folder)


def _write_scripts(home: CommHome, release: str, *, force: bool, steward: bool | None) -> ScriptInstallResult:
    folder = f"{home.path}/bin"
    _create_bin_folder(home, folder)
    recorded = _read_manifest(home, f"{folder}/{MANIFEST}")
    contents = {name: _read_file_start(home, f"{folder}/{name}") for name in {*SCRIPTS, STEWARD, *recorded}}
    names = set(SCRIPTS)
    if steward is None:  # keep what the last installation chose
        steward = STEWARD in recorded and _is_our_script(contents[STEWARD])
    if steward:
        names.add(STEWARD)
    if STEWARD in names and _is_other_clients_script(contents[STEWARD]):
        raise RefusedError(
            f"{folder} has another program named {STEWARD}, which is never overwritten; nothing was written"
        )
    version_file = _read_file_start(home, f"{home.path}/VERSION")
    if not force:
        foreign = sorted(name for name in SCRIPTS if _is_other_clients_script(contents[name]))
        if version_file is not None and not version_file.startswith(VERSION_PREFIX.encode()):
            foreign.append("../VERSION")
        if foreign:
            listed = ", ".join(foreign[:3]) + (", ..." if len(foreign) > 3 else "")
            raise RefusedError(
                f"{folder} has another program's scripts ({listed}); nothing was written; --force overwrites them"
            )
    retired = [name for name in recorded if name not in names and _is_our_script(contents[name])]
    # Another client's entries that we do not ship stay in the manifest, since their files stay too.
    kept = [name for name in recorded if name not in retired]
    _write_if_changed(home, f"{folder}/{MANIFEST}", _render_manifest({*recorded, *names}), 0o644)
    written = [
        name for name in sorted(names) if _write_if_changed(home, f"{folder}/{name}", render_script(name), SCRIPT_MODE)
    ]
    for name in retired:
        with suppress(FileNotFoundError):  # a concurrent install removed it
            home.disk.unlink(f"{folder}/{name}")
    _write_if_changed(home, f"{folder}/{MANIFEST}", _render_manifest({*kept, *names}), 0o644)
    _write_if_changed(home, f"{home.path}/VERSION", f"{VERSION_PREFIX}{release}\n".encode(), 0o644)
    return ScriptInstallResult(folder, tuple(written), tuple(sorted(retired)), len(names))


def _create_bin_folder(home: CommHome, folder: str) -> None:
    try:
        home.disk.mkdir(folder)
    except FileExistsError:
        mode = home.disk.stat(folder).st_mode
        if not stat.S_ISDIR(mode):
            raise RefusedError(
                f"{folder} is a file or a link, not a folder; nothing was written; move it away first"
            ) from None
        if stat.S_IMODE(mode) != FOLDER_MODE:
            return
        # An interrupted install created the folder but did not set its mode.
    home.disk.chmod(folder, SCRIPT_MODE)


def _read_manifest(home: CommHome, path: str) -> list[str]:
    """Return the script names in the manifest, skipping any that could point outside `bin/`."""
    text = (_read_file_start(home, path) or b"").decode("utf-8", "replace")
    names = [line.strip() for line in text.splitlines()]
    return [
        name for name in names if name and "/" not in name and name not in {".", "..", MANIFEST} and "\0" not in name
    ]


def _render_manifest(names: set[str]) -> bytes:
    return "".join(f"{name}\n" for name in sorted(names)).encode()


def _read_file_start(home: CommHome, path: str) -> bytes | None:
    """Return the start of a file; None if it is missing, and b"" if it is not a regular file."""
    try:
        return read_first_bytes(home.disk, path, _READ_LIMIT) if stat.S_ISREG(home.disk.stat(path).st_mode) else b""
    except FileNotFoundError:
        return None


def _is_our_script(text: bytes | None) -> bool:
    return text is not None and text.startswith(_SCRIPT_HEADER)


def _is_other_clients_script(text: bytes | None) -> bool:
    return text is not None and not text.startswith(_SCRIPT_HEADER)


def _write_if_changed(home: CommHome, path: str, data: bytes, mode: int) -> bool:
    """Atomically write `data` unless the file already has it, and set the mode. Return whether it was written."""
    disk = home.disk
    if _read_file_start(home, path) == data:
        if stat.S_IMODE(disk.stat(path).st_mode) != mode:
            disk.chmod(path, mode)
        return False
    disk.write_atomically(path, data, mode)
    return True
