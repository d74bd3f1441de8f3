"""Finds data stored under a previous host name or comm home path (decision 0042).

Rows are stored by host name; drafts and marks by the comm home's path. A missing path may be another comm home on an
unmounted disk, so nothing is guessed. Its data is migrated once a symlink points from it to this comm home, and until
then the user is shown how to create that link.
"""

from __future__ import annotations

from contextlib import suppress

from sot_tui.base import config, jsonline, paths
from sot_tui.base.json_file import JsonFile, expect
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import shell_word
from sot_tui.comm import registry
from sot_tui.fleet import set_aside, unopened_mail

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from typing import Any

    from sot_tui.comm.home import Home

WHAT = "left behind"
HOME_FILE = "comm-home"
"""The file in a window state folder that records which comm home the folder belongs to."""
_PATH_BYTES = 1 << 13


def found(home: Home, environ: Mapping[str, str], host: str) -> Iterator[tuple[str, str]]:
    """Yield a description of each kind of orphaned data, with the shell command that recovers it."""
    for old in _earlier_hosts(home, environ, host):
        problem = f"the agents from when this machine was called {old} are not shown, and may still run"
        yield (
            f"{problem}; run this, then reopen the dashboard or run `sotd restart`",
            f"export SOT_SELF_HOST={shell_word(old)}",
        )
    homes = sorted(set(_earlier_homes(home, environ, host)))
    for old in homes:
        problem = (
            f"agents still have their projects in {old}; if that was your home folder, close the dashboard and run"
        )
        yield problem, f"sotd moved {shell_word(old)}"
    state = paths.own_state(environ)
    marked = [old for path in _mark_files(home, environ) for old in _marks(home, path)]
    for old in sorted({*desks(home, state).values(), *marked}):
        if any(old.startswith(f"{old_home}/") for old_home in homes):
            continue  # `sotd moved` recovers these too
        if _is_gone(home, _place_of(home, state, old)) and not leads_here(home, state, old):
            problem = f"drafts or marks are kept for {old}, which is gone"
            command = f"ln -sfn {shell_word(home.path)} {shell_word(link_for(state, old))}"
            yield f"{problem}; to have them here, run this, then reopen the dashboard or run `sotd restart`", command


def desks(home: Home, state: str) -> dict[str, str]:
    """Map each folder that holds drafts or read markers to the path of its comm home."""
    home_by_folder = {}
    for folder in _within(home, state):
        with suppress(OSError):
            if _within(home, f"{folder}/drafts") or home.disk.exists(f"{folder}/opened"):
                path = home.disk.read_up_to(f"{folder}/{HOME_FILE}", _PATH_BYTES)
                home_by_folder[folder] = path.decode(errors="surrogateescape").removesuffix("\n")
    return home_by_folder


def leads_here(home: Home, state: str, old: str) -> bool:
    """Return whether an old path resolves to this comm home, directly or through the user's "moved" symlink."""
    with suppress(OSError, ValueError):
        return old.startswith("/") and home.disk.real_path(_place_of(home, state, old)) == home.disk.real_path(
            home.path
        )
    return False


def carry_marks(home: Home, environ: Mapping[str, str]) -> bool:
    """Migrate snoozes and unopened-mail lists from this comm home's old paths.

    Returns whether any were migrated. Raises OSError.
    """
    migrated = False
    for path, current_key in _mark_files(home, environ).items():
        by_home = _marks(home, path)
        earlier = [old for old in by_home if old != current_key and leads_here(home, paths.own_state(environ), old)]
        for old in earlier:
            for handle, old_mark in by_home.pop(old).items():
                mark = by_home.setdefault(current_key, {}).setdefault(handle, old_mark)
                if isinstance(old_mark, list) and isinstance(mark, list):
                    mark[:0] = [item for item in old_mark if item not in mark]
        if earlier:
            JsonFile(home.disk, path).write(by_home)
            migrated = True
    return migrated


def _earlier_hosts(home: Home, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield other host names under which a row has run on this machine.

    Machines may share their config folder, but never their state root.
    """
    prefix = paths.row_files(environ, "")
    for folder in _within(home, paths.config_folder(environ)):
        if host and folder.startswith(prefix) and folder != paths.row_files(environ, host):
            rows = (config.read_toml(path, home.disk)[0] for path in _within(home, folder) if path.endswith(".toml"))
            if any(row and not _is_gone(home, paths.row_folder(environ, f"{row.get('workspace_id')}")) for row in rows):
                yield folder.removeprefix(prefix)


def _earlier_homes(home: Home, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield previous home folders: missing or symlinked paths whose projects now exist in the current home."""
    current_home, snapshot = home.disk.real_path(paths.home_folder(environ)), registry.read(home)
    files = [path for path in _within(home, paths.row_files(environ, host)) if path.endswith(".toml")]
    rows = {jsonline.text_at(config.read_toml(path, home.disk)[0] or {}, "project_root") for path in files}
    entries = (
        [] if isinstance(snapshot, registry.Unread) else [snapshot.entry(handle) or {} for handle in snapshot.agents]
    )
    joined = {jsonline.text_at(entry, "root") for entry in entries if registry.is_of_host(entry, host)}
    for root in rows | joined:
        if not root.startswith("/") or root.startswith(f"{current_home}/"):
            continue
        parts = root.rstrip("/").split("/")
        for cut in range(2, len(parts)):
            old, moved = "/".join(parts[:cut]), "/".join([current_home, *parts[cut:]])
            with suppress(OSError, ValueError):
                # Registry entries outlive temporary folders, so one matching name such as `src` is not enough.
                is_distinctive = root in rows or len(parts) - cut > 1 or moved == home.disk.real_path(home.path)
                if home.disk.exists(moved) and (
                    (is_distinctive and _is_gone(home, old))
                    or (root in joined and home.disk.real_path(old) == current_home)
                ):
                    yield old
                    break


def _mark_files(home: Home, environ: Mapping[str, str]) -> dict[str, str]:
    """Map the snooze and unopened-mail files to the key that each uses for this comm home."""
    unopened = f"{paths.own_state(environ)}/{unopened_mail.FILE}"
    return {paths.set_aside_file(environ): home.path, unopened: home.disk.real_path(home.path)}


def _marks(home: Home, path: str) -> dict[str, dict[str, Any]]:
    """Return a file's marks by comm home. A damaged file yields none, so migration never overwrites it."""
    file = JsonFile(home.disk, path, set_aside.FILE_LIMIT)
    return file.read_or(lambda fields: {key: expect(dict, marks) for key, marks in fields.items()}, {})


def _place_of(home: Home, state: str, old: str) -> str:
    return link_for(state, old) if old != home.path and _is_gone(home, old) else old


def link_for(state: str, old: str) -> str:
    """Return the path of the symlink that records where a comm home has moved."""
    from hashlib import sha256  # noqa: PLC0415  (only after a move)

    return f"{state}/moved-{sha256(old.encode(errors='backslashreplace')).hexdigest()[:16]}"


def _is_gone(home: Home, path: str) -> bool:
    with suppress(OSError, ValueError):
        return path.startswith("/") and not home.disk.exists(path)
    return False


def _within(home: Home, folder: str) -> list[str]:
    with suppress(OSError):
        return [f"{folder}/{name}" for name in sorted(home.disk.listdir(folder))]
    return []
