"""Confines a command on Linux, with bubblewrap.

The command sees the file system read-only, and has its own processes and, without the network, its own loopback.
A read-only mount does not keep it from connecting to a Unix socket. So the folders in which services put theirs are
replaced with empty ones, and each socket that is open anywhere else is covered.
"""

import os
import shutil
import stat
from collections.abc import Iterator, Mapping
from contextlib import suppress
from glob import escape, glob

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.process_backends import procfs
from sot_tui.base.records import Record
lazy from sot_tui.git.confinement.access import Access, GitFolder

TEMPORARY_FOLDER = "/tmp"  # noqa: S108  (the command gets its own)
_OPTIONS = ("--unshare-all", "--cap-drop", "ALL", "--die-with-parent", "--new-session")
"""Root would keep its capabilities. In our session, a command could type into its terminal."""
_SYSTEM_LINKS = ("/etc/resolv.conf", "/run/current-system", "/run/opengl-driver")
"""With systemd-resolved and on NixOS, programs need what these lead to in /run."""


class _Mount(Record):
    option: str
    target: str
    source: str | None = None

    @property
    def arguments(self) -> tuple[str, ...]:
        return (self.option, self.source, self.target) if self.source else (self.option, self.target)


def find_program(environ: Mapping[str, str]) -> str:
    """Return the system's bubblewrap, or else one that an agent has brought. Raises RefusedError."""
    search_path = environ.get("PATH", os.defpath)
    if program := shutil.which("bwrap", path=search_path):
        return program
    for agent in catalog.BUILT_IN.values():
        launcher = shutil.which(agent.program, path=search_path)
        if not launcher:
            continue
        folder = escape(os.path.dirname(os.path.realpath(launcher)))
        for pattern in agent.bundled_bubblewrap:
            if programs := glob(f"{folder}/{pattern}"):
                return os.path.realpath(programs[0])
    raise RefusedError("the package bubblewrap is not installed")


def build_prefix(program: str, access: Access, environ: Mapping[str, str]) -> list[str]:
    """Return the arguments to put before a command, and copy its git files to `access.staging`. Raises OSError."""
    emptied = _list_service_folders(environ)
    mounts = [_Mount("--bind", TEMPORARY_FOLDER, access.temporary)]
    mounts += (_Mount("--tmpfs", folder) for folder in emptied)
    for path in _list_needed_paths(environ):
        if any(path != folder and paths.is_inside(path, folder) for folder in ("/dev", TEMPORARY_FOLDER, *emptied)):
            mounts.append(_Mount("--ro-bind-try", path, path))
    mounts += map(_hide, access.hidden)
    mounts += (_Mount("--ro-bind-try", path, path) for path in access.read_only)
    for number, folder in enumerate(access.git_folders):
        mounts += _substitute(folder, f"{access.staging}/git-{number}")
    mounts += (_Mount("--bind", path, path) for path in access.writable)
    # A mount covers the earlier ones below it, so folders must come before their contents.
    mounts.sort(key=lambda mount: mount.target.count("/"))
    mounts += [_hide(path) for path in _list_sockets() if _is_visible(path, mounts)]

    arguments = [program, *_OPTIONS, *(["--share-net"] if access.has_network else [])]
    arguments += ("--ro-bind", "/", "/", "--dev", "/dev", "--proc", procfs.ROOT)
    for mount in mounts:
        arguments += mount.arguments
    return [*arguments, "--setenv", "TMPDIR", TEMPORARY_FOLDER, "--"]


def _list_service_folders(environ: Mapping[str, str]) -> set[str]:
    """List the folders in which a socket may appear at any time. Ours has one for each terminal."""
    folders = ("/run", "/var/run", environ.get("XDG_RUNTIME_DIR", ""), paths.daemon_state_folder(os.environ))
    return {os.path.realpath(folder) for folder in folders if os.path.isdir(folder)} - {TEMPORARY_FOLDER}


def _list_needed_paths(environ: Mapping[str, str]) -> Iterator[str]:
    """Yield the paths that the command must still find if they lie in a folder that is replaced."""
    yield from filter(os.path.exists, _SYSTEM_LINKS)
    yield from map(os.path.realpath, _SYSTEM_LINKS)
    yield os.path.realpath(paths.home_folder(environ))
    for name, value in environ.items():
        if not name.endswith("PATH"):
            continue
        for entry in map(os.path.normpath, value.split(":")):
            # Programs find their libraries beside their `bin`.
            yield entry.removesuffix("/bin").removesuffix("/.bin")
            yield entry


def _hide(path: str) -> _Mount:
    return _Mount("--tmpfs", path) if os.path.isdir(path) else _Mount("--ro-bind", path, os.devnull)


def _substitute(folder: GitFolder, stand_in: str) -> Iterator[_Mount]:
    """Yield the mounts that put a throwaway folder in place of a git folder. What is not copied shows through."""
    os.mkdir(stand_in)
    yield _Mount("--bind", folder.path, stand_in)
    for entry in list(os.scandir(folder.path)):
        copy = f"{stand_in}/{entry.name}"
        if entry.name.endswith(".lock"):
            continue
        if entry.name not in folder.copied and not entry.is_symlink():
            yield _Mount("--ro-bind-try", entry.path, entry.path)
        elif entry.is_dir(follow_symlinks=False):
            shutil.copytree(entry, copy, symlinks=True)
        else:
            with suppress(FileNotFoundError):  # git has just deleted it
                shutil.copy2(entry, copy, follow_symlinks=False)


def _list_sockets() -> Iterator[str]:
    names_by_folder: dict[str, set[str]] = {}
    for folder, name in map(os.path.split, procfs.list_unix_sockets()):
        names_by_folder.setdefault(os.path.realpath(folder), set()).add(name)
    for folder, names in names_by_folder.items():
        # A socket is listed by the name under which it was created, and ssh renames its own.
        with suppress(OSError):
            names.update(os.listdir(folder))
        if not _is_closed_to_confined_root(folder):
            yield from filter(_is_socket, (os.path.join(folder, name) for name in names))


def _is_closed_to_confined_root(folder: str) -> bool:
    """Return whether only root's privileges lead into a folder. Bubblewrap drops them before it could cover a file."""
    while os.geteuid() == 0 and folder != "/":
        with suppress(OSError):
            status = os.stat(folder)
            is_in_group = status.st_gid in {os.getegid(), *os.getgroups()}
            if status.st_uid and not status.st_mode & (stat.S_IXGRP if is_in_group else stat.S_IXOTH):
                return True
        folder = os.path.dirname(folder)
    return False


def _is_socket(path: str) -> bool:
    with suppress(OSError):
        return stat.S_ISSOCK(os.lstat(path).st_mode)
    return False


def _is_visible(path: str, mounts: list[_Mount]) -> bool:
    """Return whether the command would find the machine's own file at `path`."""
    covering = [mount for mount in mounts if paths.is_inside(path, mount.target)]
    if covering:
        return covering[-1].source == covering[-1].target
    return not paths.is_inside(path, "/dev")
