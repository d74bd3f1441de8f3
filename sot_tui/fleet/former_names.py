"""What is kept under a name that this box or its comm home had before (decision 0042).

Rows are kept by the host's name, drafts and marks by the comm home's path. A path that is gone may be another comm home
on a disk that is away, so nothing is guessed: what was kept for it follows once a link leads here, and until then the
person is told how to make one.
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
"""The file in a folder of drafts and marks that says whose they are."""
_PATH_BYTES = 1 << 13


def found(home: Home, environ: Mapping[str, str], host: str) -> Iterator[tuple[str, str]]:
    """Yield what is not shown any more, each with the command that brings it back."""
    for old in _earlier_hosts(home, environ, host):
        fact = f"the rows from when this box was called {old} are not shown, and may still run"
        yield (
            f"{fact}; run this, then reopen the dashboard or run `sotd restart`",
            f"export SOT_SELF_HOST={shell_word(old)}",
        )
    homes = sorted(set(_earlier_homes(home, environ, host)))
    for old in homes:
        fact = f"agents still have their projects in {old}; if that was your home folder, close the dashboard and run"
        yield fact, f"sotd moved {shell_word(old)}"
    state = paths.own_state(environ)
    marked = [old for path in _mark_files(home, environ) for old in _marks(home, path)]
    for old in sorted({*desks(home, state).values(), *marked}):
        if any(old.startswith(f"{one}/") for one in homes):
            continue  # that command brings these back too
        if _is_gone(home, _place_of(home, state, old)) and not leads_here(home, state, old):
            fact = f"drafts or marks are kept for {old}, which is gone"
            step = f"ln -sfn {shell_word(home.path)} {shell_word(link_for(state, old))}"
            yield f"{fact}; to have them here, run this, then reopen the dashboard or run `sotd restart`", step


def desks(home: Home, state: str) -> dict[str, str]:
    """Return each folder that holds drafts or marks of opened mail, with the comm home that it is for."""
    said = {}
    for folder in _within(home, state):
        with suppress(OSError):
            if _within(home, f"{folder}/drafts") or home.disk.exists(f"{folder}/opened"):
                path = home.disk.read_up_to(f"{folder}/{HOME_FILE}", _PATH_BYTES)
                said[folder] = path.decode(errors="surrogateescape").removesuffix("\n")
    return said


def leads_here(home: Home, state: str, old: str) -> bool:
    """Tell whether a comm home's path is a way to this one, or the person has said that it moved here."""
    with suppress(OSError, ValueError):
        return old.startswith("/") and home.disk.real_path(_place_of(home, state, old)) == home.disk.real_path(
            home.path
        )
    return False


def carry_marks(home: Home, environ: Mapping[str, str]) -> bool:
    """Take over what was set aside or unopened under earlier paths; tell whether there was any. Raises OSError."""
    carried = False
    for path, own in _mark_files(home, environ).items():
        whole = _marks(home, path)
        earlier = [old for old in whole if old != own and leads_here(home, paths.own_state(environ), old)]
        for old in earlier:
            for handle, was in whole.pop(old).items():
                now = whole.setdefault(own, {}).setdefault(handle, was)
                if isinstance(was, list) and isinstance(now, list):
                    now[:0] = [one for one in was if one not in now]
        if earlier:
            JsonFile(home.disk, path).write(whole)
            carried = True
    return carried


def _earlier_hosts(home: Home, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield other names with a row that has run here: boxes may share their settings, never their state root."""
    start = paths.row_files(environ, "")
    for folder in _within(home, paths.config_folder(environ)):
        if host and folder.startswith(start) and folder != paths.row_files(environ, host):
            rows = (config.read_toml(path, home.disk)[0] for path in _within(home, folder) if path.endswith(".toml"))
            if any(row and not _is_gone(home, paths.row_folder(environ, f"{row.get('workspace_id')}")) for row in rows):
                yield folder.removeprefix(start)


def _earlier_homes(home: Home, environ: Mapping[str, str], host: str) -> Iterator[str]:
    """Yield folders that are gone or lead to the home folder now, and whose projects are found in it."""
    here, book = home.disk.real_path(paths.home_folder(environ)), registry.read(home)
    files = [path for path in _within(home, paths.row_files(environ, host)) if path.endswith(".toml")]
    rows = {jsonline.text_at(config.read_toml(path, home.disk)[0] or {}, "project_root") for path in files}
    entries = [] if isinstance(book, registry.Unread) else [book.entry(handle) or {} for handle in book.agents]
    joined = {jsonline.text_at(one, "root") for one in entries if registry.is_of_host(one, host)}
    for root in rows | joined:
        if not root.startswith("/") or root.startswith(f"{here}/"):
            continue
        parts = root.rstrip("/").split("/")
        for cut in range(2, len(parts)):
            old, now = "/".join(parts[:cut]), "/".join([here, *parts[cut:]])
            with suppress(OSError, ValueError):
                # Entries outlive temporary folders, so one matching name such as `src` is not enough for them.
                telling = root in rows or len(parts) - cut > 1 or now == home.disk.real_path(home.path)
                if home.disk.exists(now) and (
                    (telling and _is_gone(home, old)) or (root in joined and home.disk.real_path(old) == here)
                ):
                    yield old
                    break


def _mark_files(home: Home, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the files of marks, each with its key for this comm home."""
    unopened = f"{paths.own_state(environ)}/{unopened_mail.FILE}"
    return {paths.set_aside_file(environ): home.path, unopened: home.disk.real_path(home.path)}


def _marks(home: Home, path: str) -> dict[str, dict[str, Any]]:
    """Return a file's marks by comm home; a damaged one has none, so it is never written here."""
    file = JsonFile(home.disk, path, set_aside.FILE_LIMIT)
    return file.read_or(lambda fields: {key: expect(dict, marks) for key, marks in fields.items()}, {})


def _place_of(home: Home, state: str, old: str) -> str:
    return link_for(state, old) if old != home.path and _is_gone(home, old) else old


def link_for(state: str, old: str) -> str:
    """Return the path of the link that says where a comm home has moved."""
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
