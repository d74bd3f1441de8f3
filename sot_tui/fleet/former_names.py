"""Finds data stored under this machine's old host name, or an old path of the mail folder.

Agent terminals are stored by host name, and drafts and opened-message marks by the mail folder's path. Renaming the
machine or moving the folder therefore hides them.

Data under an old path is migrated only after the user symlinks that path to the current one, since a missing path may
just be another mail folder on an unmounted disk. Until then, the user is shown how to create that link.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
lazy from hashlib import sha256

from sot_tui.base import jsonline, paths, toml_file
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.program import shell_quote
from sot_tui.comm import registry
from sot_tui.fleet import snoozes, unopened_mail
lazy from sot_tui.comm.home import CommHome

FINDING_LABEL = "left behind"
HOME_FILE = "comm-home"
"""The file in a window state folder that records which comm home the folder belongs to."""
_PATH_BYTES = 1 << 13


def find_data_under_old_host_or_path(
    home: CommHome, environ: Mapping[str, str], host: str
) -> Iterator[tuple[str, str]]:
    """Yield each kind of data left under an old host name or path, with the shell command that recovers it."""
    for old in find_previous_host_names(home, environ, host):
        problem = f"the agents from when this machine was called {old} are not shown, and may still run"
        if environ.get("SOT_SELF_HOST"):
            step = f"export SOT_SELF_HOST={shell_quote(old)}"
            yield f"{problem}; run this, then reopen the dashboard or run `sotd restart`", step
        else:
            yield f"{problem}; close the dashboard and run", f"sotd stop; sotd moved {shell_quote(old)}"
    homes = sorted(set(_find_previous_home_folders(home, environ, host)))
    for old in homes:
        problem = (
            f"agents still have their projects in {old}; if that was your home folder, close the dashboard and run"
        )
        yield problem, f"sotd moved {shell_quote(old)}"
    state = paths.tui_state_folder(environ)
    marked = [
        old
        for path in _list_snooze_and_unopened_mail_files(home, environ)
        for old in _read_snooze_or_unopened_mail_file(home, path)
    ]
    for old in sorted({*find_dashboard_state_folders(home, state).values(), *marked}):
        if any(old.startswith(f"{old_home}/") for old_home in homes):
            continue  # `sotd moved` recovers these too
        target = _get_redirect_if_mail_folder_moved(home, state, old)
        if _is_missing_path(home, target) and not resolves_to_current_mail_folder(home, state, old):
            problem = f"drafts or marks are kept for {old}, which is gone"
            command = f"ln -sfn {shell_quote(home.path)} {shell_quote(get_mail_folder_redirect_path(state, old))}"
            yield f"{problem}; to have them here, run this, then reopen the dashboard or run `sotd restart`", command


def find_dashboard_state_folders(home: CommHome, state: str) -> dict[str, str]:
    """Find the folders that hold the user's drafts or record of opened messages.

    Returns each folder's path, mapped to the comm home whose messages it is about.
    """
    home_by_folder = {}
    for folder in _list_folder(home, state):
        with suppress(OSError):
            if _list_folder(home, f"{folder}/drafts") or home.disk.exists(f"{folder}/opened"):
                path = home.disk.read_with_size_limit(f"{folder}/{HOME_FILE}", _PATH_BYTES)
                home_by_folder[folder] = path.decode(errors="surrogateescape").removesuffix("\n")
    return home_by_folder


def resolves_to_current_mail_folder(home: CommHome, state: str, old: str) -> bool:
    """Return whether the path `old` resolves to the current comm home.

    If a symlink at `get_mail_folder_redirect_path` records that the folder has moved, that link is followed too.
    """
    if not old.startswith("/"):
        return False
    with suppress(OSError, ValueError):
        target = _get_redirect_if_mail_folder_moved(home, state, old)
        return home.disk.real_path(target) == home.disk.real_path(home.path)
    return False


def migrate_snoozes_and_unopened_mail(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Carry snoozes and lists of unopened mail over to the mail folder's new path, after it has moved.

    Both are stored by the path of the comm home. Returns whether anything changed. Raises OSError.
    """
    migrated = False
    for path, current_key in _list_snooze_and_unopened_mail_files(home, environ).items():
        by_home = _read_snooze_or_unopened_mail_file(home, path)
        earlier = [
            old
            for old in by_home
            if old != current_key and resolves_to_current_mail_folder(home, paths.tui_state_folder(environ), old)
        ]
        for old in earlier:
            for handle, old_mark in by_home.pop(old).items():
                # A newer snooze wins over an old one. Lists of unopened messages are joined, with the old ones first.
                mark = by_home.setdefault(current_key, {}).setdefault(handle, old_mark)
                if isinstance(old_mark, list) and isinstance(mark, list):
                    mark[:0] = [item for item in old_mark if item not in mark]
        if earlier:
            JsonFile(home.disk, path).write(by_home)
            migrated = True
    return migrated


def find_previous_host_names(home: CommHome, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield the host names that this machine had earlier, as found in the saved configs of agent terminals.

    Other machines may share the config folder. So a name counts only if a terminal saved under it also has files in
    this machine's state folder.
    """
    prefix = paths.row_config_folder(environ, "")
    for folder in _list_folder(home, paths.config_folder(environ)):
        if host and folder.startswith(prefix) and folder != paths.row_config_folder(environ, host):
            rows = (
                toml_file.read_toml(path, home.disk)[0] for path in _list_folder(home, folder) if path.endswith(".toml")
            )
            if any(
                row and not _is_missing_path(home, paths.row_folder(environ, f"{row.get('workspace_id')}"))
                for row in rows
            ):
                yield folder.removeprefix(prefix)


def _find_previous_home_folders(home: CommHome, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield the paths that the user's home folder had before it moved.

    They are inferred from recorded project paths. `/old/me` counts if it is now missing or a symlink, and a project
    recorded as `/old/me/src/shop` now exists as `~/src/shop`.
    """
    current_home = home.disk.real_path(paths.home_folder(environ))
    snapshot = registry.read_registry(home)
    files = [path for path in _list_folder(home, paths.row_config_folder(environ, host)) if path.endswith(".toml")]
    rows = {jsonline.get_str(toml_file.read_toml(path, home.disk)[0] or {}, "project_root") for path in files}
    entries = (
        []
        if isinstance(snapshot, registry.RegistryReadFailed)
        else [snapshot.entry(handle) or {} for handle in snapshot.entries_by_handle]
    )
    joined = {jsonline.get_str(entry, "root") for entry in entries if registry.entry_belongs_to_host(entry, host)}
    for root in rows | joined:
        if not root.startswith("/") or root.startswith(f"{current_home}/"):
            continue
        parts = root.rstrip("/").split("/")
        # Try each leading part of the path as the old home folder, shortest first.
        for cut in range(2, len(parts)):
            old = "/".join(parts[:cut])
            moved = "/".join([current_home, *parts[cut:]])
            with suppress(OSError, ValueError):
                # Registry entries outlive temporary folders, so one matching name such as `src` is not enough.
                is_distinctive = root in rows or len(parts) - cut > 1 or moved == home.disk.real_path(home.path)
                if home.disk.exists(moved) and (
                    (is_distinctive and _is_missing_path(home, old))
                    or (root in joined and home.disk.real_path(old) == current_home)
                ):
                    yield old
                    break


def _list_snooze_and_unopened_mail_files(home: CommHome, environ: Mapping[str, str]) -> dict[str, str]:
    """Return {file path: key of the current mail folder's entry} for the snooze file and the unopened-mail file.

    Both files hold one entry per comm home, but they spell its path differently.
    """
    unopened = f"{paths.tui_state_folder(environ)}/{unopened_mail.FILE}"
    return {paths.snoozed_agents_file_path(environ): home.path, unopened: home.disk.real_path(home.path)}


def _read_snooze_or_unopened_mail_file(home: CommHome, path: str) -> dict[str, dict[str, object]]:
    """Read a snooze or unopened-mail file, keyed by comm home.

    A damaged file yields nothing, so migration never overwrites it.
    """
    return JsonFile(home.disk, path, snoozes.FILE_LIMIT).read_or_default(stored_as(dict[str, dict[str, object]]), {})


def _get_redirect_if_mail_folder_moved(home: CommHome, state: str, old: str) -> str:
    return get_mail_folder_redirect_path(state, old) if old != home.path and _is_missing_path(home, old) else old


def get_mail_folder_redirect_path(state: str, old: str) -> str:
    """Return the path of the symlink that records where a comm home has moved."""
    return f"{state}/moved-{sha256(old.encode(errors='backslashreplace')).hexdigest()[:16]}"


def _is_missing_path(home: CommHome, path: str) -> bool:
    with suppress(OSError, ValueError):
        return path.startswith("/") and not home.disk.exists(path)
    return False


def _list_folder(home: CommHome, folder: str) -> list[str]:
    with suppress(OSError):
        return [f"{folder}/{name}" for name in sorted(home.disk.listdir(folder))]
    return []
