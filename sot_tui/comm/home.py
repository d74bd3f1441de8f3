"""The comm home (the folder of the registry and inboxes): its location, layout and creation.

Apart from `bin/` and `VERSION`, folders are created 0700 and files 0600 (LAY-18). When an agent joins,
`ensure_comm_home` tightens any looser permissions that an older version left (LAY-19). That function also creates a
missing registry by hard-linking a flushed empty one into place, which cannot overwrite an existing registry, even a
damaged one (WRI-08).
"""

import errno
import os
import stat
from contextlib import suppress

from sot_tui.base import paths, user_input
from sot_tui.base.clock import Clock, SystemClock
from sot_tui.base.disk import FILE_MODE, FOLDER_MODE, Disk
from sot_tui.base.paths import home_folder
from sot_tui.base.process_proof import ProcessInfoProvider, SystemProcessInfo
from sot_tui.base.records import Record

PROTOCOL_VERSION = 1
"""The version that a new registry gets and a join checks (VER-01)."""

_FOLDERS = ("inbox", "read", "self")
NOT_A_COMM_HOME = "it holds other things, and nothing of a comm home"
"""The reason given when a folder is refused as a comm home."""
_PRIVATE_FOLDERS = (*_FOLDERS, "state", "probe")
_PRIVATE_FILES = frozenset(
    {"registry.json", "registry.json.tmp", ".registry.lock", "inbox-lock-manager", "gh-device-auth.json"}
)
_IDENTIFYING_NAMES = frozenset({*_FOLDERS, "registry.json", ".registry.lock", "inbox-lock-manager"})
"""Names that identify a folder as a comm home."""
_INSTALLER_NAMES = frozenset({"bin", "VERSION"})
"""Names that an installer creates before any session has joined."""
_PRIVATE_PREFIXES = (
    "registry.json.new.",
    ".registry.lock.reclaim.",
    ".registry.lock.tmp.",
    ".inbox-lock-manager.",
)


class CommHome(Record):
    """The comm home: its file paths, and the disk, clock and process lookups to use.

    Tests replace those three with fakes.
    """

    path: str
    """Absolute path of the folder."""
    disk: Disk = Disk()
    clock: Clock = SystemClock()
    procs: ProcessInfoProvider = SystemProcessInfo()

    @property
    def registry_path(self) -> str:
        return f"{self.path}/registry.json"

    @property
    def registry_lock_path(self) -> str:
        return f"{self.path}/.registry.lock"

    @property
    def lock_manager_file_path(self) -> str:
        """Path of the file in which the hub records which file locking system protects the inboxes."""
        return f"{self.path}/inbox-lock-manager"

    @property
    def inbox_folder(self) -> str:
        return f"{self.path}/inbox"

    @property
    def cursor_folder(self) -> str:
        return f"{self.path}/read"

    @property
    def session_identity_files_folder(self) -> str:
        """Folder of the identity files, which record the address of each agent session."""
        return f"{self.path}/self"

    @property
    def state_folder(self) -> str:
        """Folder in which a session's hooks store state between runs."""
        return f"{self.path}/state"

    def inbox_path(self, handle: str) -> str:
        return f"{self.path}/inbox/{handle}.jsonl"

    def inbox_lock_path(self, handle: str) -> str:
        return f"{self.path}/inbox/{handle}.lock"

    def cursor_path(self, handle: str) -> str:
        return f"{self.path}/read/{handle}.cursor"

    def replace_file(self, path: str, data: bytes, mode: int | None = None) -> None:
        """Write any file atomically, creating its folder if needed. Raises OSError."""
        paths.make_folder(self.disk, os.path.dirname(path))
        self.disk.write_atomically(path, data, mode)


def resolve_comm_home_path(environ: dict[str, str] | os._Environ[str]) -> str:
    """Return the messaging folder: `$SOT_COMM_HOME`, resolved against the working directory, or `~/.sot-comm`."""
    configured = environ.get("SOT_COMM_HOME", "")
    if not os.path.isabs(configured):
        configured = user_input.resolve_typed_path(configured, environ)
    if not configured:
        return os.path.join(home_folder(environ), ".sot-comm")
    return configured if os.path.isabs(configured) else os.path.normpath(os.path.join(os.getcwd(), configured))


def get_current_comm_home() -> CommHome:
    """Return the message folder that this process's environment selects, using the real disk, clock and processes."""
    return CommHome(resolve_comm_home_path(os.environ))


def ensure_comm_home(home: CommHome) -> None:
    """Create any missing parts of the message folder, and make it private if an older version did not.

    If the message folder itself already has mode 0700, no permissions inside it are changed. An existing registry is
    never touched, whatever it contains. Raises OSError from the first step that fails.
    """
    disk = home.disk
    try:
        mode = stat.S_IMODE(disk.stat_following_links(home.path).st_mode)
    except FileNotFoundError:
        _make_missing_parents(home.path)
        _make_private_folder(disk, home.path)
        mode = FOLDER_MODE
    if mode != FOLDER_MODE:
        if has_unrelated_files_in_comm_home(home):
            raise OSError(errno.ENOTEMPTY, NOT_A_COMM_HOME)
        # The top folder comes last, because its mode records that everything beneath it is private.
        _make_folder_contents_private(home)
        disk.chmod(home.path, FOLDER_MODE)
    for name in _FOLDERS:
        _make_private_folder(disk, f"{home.path}/{name}")
    _create_empty_registry(home)


def has_unrelated_files_in_comm_home(home: CommHome) -> bool:
    """Return whether the path chosen for the message folder holds unrelated files, as `/tmp` would.

    Making such a folder private (mode 0700) would lock other users out.
    """
    names = frozenset(home.disk.listdir(home.path))
    return not names <= _INSTALLER_NAMES and _IDENTIFYING_NAMES.isdisjoint(names)


def _make_missing_parents(path: str) -> None:
    parent = os.path.dirname(path)
    if parent and not os.path.lexists(parent):
        _make_missing_parents(parent)
        _make_private_folder(Disk(), parent)


def _make_private_folder(disk: Disk, path: str) -> None:
    """Create a folder with mode 0700 regardless of the umask. An existing folder is left unchanged."""
    try:
        disk.mkdir(path)
    except FileExistsError:
        return
    if stat.S_IMODE(disk.stat(path).st_mode) != FOLDER_MODE:
        disk.chmod(path, FOLDER_MODE)


def _make_folder_contents_private(home: CommHome) -> None:
    """Remove group and world permissions that an older version left on the message folder's entries.

    Only the protocol's own entries change (LAY-20); the private top folder protects the rest. Symlinks are not
    followed.
    """
    for name in home.disk.listdir(home.path):
        path = f"{home.path}/{name}"
        if name in _PRIVATE_FOLDERS:
            for child in _list_folder_entries(home, path):
                _set_owner_only_permissions(home, f"{path}/{child}")
        if name in _PRIVATE_FOLDERS or name in _PRIVATE_FILES or name.startswith(_PRIVATE_PREFIXES):
            _set_owner_only_permissions(home, path)


def find_non_private_paths(home: CommHome) -> list[str]:
    """Return the relative paths in the message folder that should be private but are accessible to others (LAY-18).

    Each protocol folder is checked along with its direct children. Raises OSError if a path cannot be inspected.
    """
    exposed = []
    for name in sorted(home.disk.listdir(home.path)):
        if name in _PRIVATE_FOLDERS or name in _PRIVATE_FILES or name.startswith(_PRIVATE_PREFIXES):
            children = _list_folder_entries(home, f"{home.path}/{name}") if name in _PRIVATE_FOLDERS else []
            exposed += [
                path
                for path in (name, *(f"{name}/{child}" for child in sorted(children)))
                if _is_accessible_to_others(home, path)
            ]
    return exposed


def _is_accessible_to_others(home: CommHome, path: str) -> bool:
    try:
        mode = home.disk.stat(f"{home.path}/{path}").st_mode
    except FileNotFoundError:
        return False  # another process removed its temp file
    return not stat.S_ISLNK(mode) and bool(stat.S_IMODE(mode) & 0o077)


def _list_folder_entries(home: CommHome, path: str) -> list[str]:
    return home.disk.listdir(path) if stat.S_ISDIR(home.disk.stat(path).st_mode) else []


def _set_owner_only_permissions(home: CommHome, path: str) -> None:
    try:
        mode = home.disk.stat(path).st_mode
        if stat.S_ISDIR(mode):
            home.disk.chmod(path, FOLDER_MODE)
        elif stat.S_ISREG(mode):
            home.disk.chmod(path, FILE_MODE)
    except FileNotFoundError:
        return  # another process removed its temp file


def _create_empty_registry(home: CommHome) -> None:
    """Create an empty registry if there is none. It is flushed and then hard-linked, so nothing is overwritten."""
    disk = home.disk
    with suppress(FileNotFoundError):
        disk.stat(home.registry_path)
        return
    skeleton = f"{home.registry_path}.new.{home.procs.pid()}.{home.procs.next_temp_file_number()}"
    try:
        disk.write_new_file(skeleton, b'{"protocol_version":%d,"agents":{}}\n' % PROTOCOL_VERSION)
        with suppress(FileExistsError):  # another process created it first
            disk.link(skeleton, home.registry_path)
    finally:
        disk.unlink(skeleton)
