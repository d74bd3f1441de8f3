"""Keeps the builds of Cargo, Nx and Turborepo inside one checkout, wherever they are told to share them.

A setting that already stays inside the checkout is left alone, since the project's scripts may name its folder.
docs/internals/merging.md says why these three tools need it, and Go and Gradle do not.
"""

import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress

from sot_tui.base import paths, toml_file
from sot_tui.base.disk import Disk
from sot_tui.git import runner
from sot_tui.git.working_copy.disposable import OWN_BUILD_FOLDER

_CARGO_VARIABLES = {
    "target-dir": ("CARGO_TARGET_DIR", "CARGO_BUILD_TARGET_DIR"),
    "build-dir": ("CARGO_BUILD_BUILD_DIR",),
}
"""The variables that override each of Cargo's settings, the one that counts most first."""
_CACHES = (
    ("TURBO_CACHE_DIR", ("turbo.json", "turbo.jsonc"), "cacheDir", ".turbo/cache"),
    ("NX_CACHE_DIRECTORY", ("nx.json",), "cacheDirectory", ".nx/cache"),
    ("NX_WORKSPACE_DATA_DIRECTORY", ("nx.json",), "", ".nx/workspace-data"),
)
"""Each is a variable, the tool's settings files, its key there, and the folder that it uses if it cannot share."""
_VARIABLES = frozenset({*(name for names in _CARGO_VARIABLES.values() for name in names), *(row[0] for row in _CACHES)})
_MAX_BYTES = 1 << 20


def isolate_builds(top: str, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment with every build folder inside the checkout `top`. Raises OSError or RefusedError."""
    result = {
        name: value for name, value in environ.items() if name not in _VARIABLES or _stays_inside(top, top, value)
    }
    names = {"Cargo.toml", *(name for row in _CACHES for name in row[1])}
    tracked = runner.read_git_entries(top, "ls-files", "-z", "--", *(f":(glob)**/{name}" for name in names))
    files = sorted((f"{top}/{name}" for name in tracked), key=lambda path: path.count("/"))
    for variable, settings_names, key, own_folder in _CACHES:
        outermost = next((path for path in files if os.path.basename(path) in settings_names), None)
        if outermost and not _names_own_folder(top, outermost, key):
            result.setdefault(variable, own_folder)
    crates = [os.path.dirname(path) for path in files if os.path.basename(path) == "Cargo.toml"]
    for key, variables in _CARGO_VARIABLES.items():
        is_overridden = any(name in result for name in variables)
        if not is_overridden and any(_is_shared(top, crate, key, environ) for crate in crates):
            result[variables[0]] = _prepare_target_folder(top, crates[0])
    return result


def drop_worktree_builds(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment for a checkout that is no worktree, when its caller may have been in one."""
    return {
        name: value
        for name, value in environ.items()
        if name not in _VARIABLES or not paths.split_worktree_path(value)[0]
    }


def _stays_inside(top: str, base: str, value: str) -> bool:
    """Return whether a setting, which is relative to `base`, names a folder in the checkout."""
    # This is one of the templates of Cargo's `build-dir`, and always leads to the user's home.
    if not value or "{cargo-cache-home}" in value:
        return False
    return os.path.realpath(os.path.join(base, value)).startswith(f"{os.path.realpath(top)}/")


def _names_own_folder(top: str, settings_file: str, key: str) -> bool:
    """Return whether a JSON file, which may have comments, sets `key` to a folder in the checkout."""
    try:
        text = os.fsdecode(Disk().read_with_size_limit(settings_file, _MAX_BYTES))
    except OSError:
        return False
    match = re.search(rf'"{key}"\s*:\s*"(.*?)"', re.sub(r"(?m)^\s*//.*", "", text)) if key else None
    return match is not None and _stays_inside(top, os.path.dirname(settings_file), match[1])


def _is_shared(top: str, crate: str, key: str, environ: Mapping[str, str]) -> bool:
    """Return whether Cargo, when run in `crate`, would take a folder outside the checkout for a key of `[build]`."""
    files = list(_list_cargo_settings(crate, environ))
    for path in files:  # the list grows during the loop, as included files are found
        settings, error = toml_file.read_toml(path, Disk()) if os.path.exists(path) else (None, "")
        if error:
            return True
        if not settings:
            continue
        build = settings.get("build")
        if isinstance(build, dict) and key in build:
            value = str(build[key]).replace("{workspace-root}", crate)
            return not _stays_inside(top, os.path.dirname(os.path.dirname(path)), value)
        includes = settings.get("include")
        for entry in includes if isinstance(includes, list) else ():
            name = entry.get("path") if isinstance(entry, dict) else entry
            included = os.path.normpath(os.path.join(os.path.dirname(path), str(name)))
            if included not in files:
                files.insert(files.index(path) + 1, included)
    if key == "build-dir":  # by default, it is the target folder
        return False
    # A user who has moved the default folder with a variable may not ignore it. It can also be a link.
    was_moved = any(name in environ for name in _CARGO_VARIABLES[key])
    return was_moved or not _stays_inside(top, crate, "target")


def _list_cargo_settings(folder: str, environ: Mapping[str, str]) -> Iterator[str]:
    """Yield the files that Cargo reads in a folder, the one that counts most first."""
    folders = [folder]
    while folders[-1] != "/":
        folders.append(os.path.dirname(folders[-1]))
    cargo_home = environ.get("CARGO_HOME") or f"{paths.home_folder(environ)}/.cargo"
    for place in (*(os.path.join(parent, ".cargo") for parent in folders), cargo_home):
        yield f"{place}/config" if os.path.exists(f"{place}/config") else f"{place}/config.toml"


def _prepare_target_folder(top: str, workspace: str) -> str:
    """Return Cargo's usual folder if git ignores it, and otherwise one inside a folder that ignores itself."""
    if (
        _stays_inside(top, workspace, "target")
        and runner.run_git(top, "check-ignore", "-q", f"{workspace}/target/debug").ok
    ):
        return f"{workspace}/target"
    # `cargo clean` deletes the target folder, so the .gitignore lies above it.
    folder = f"{top}/{OWN_BUILD_FOLDER}"
    if os.path.islink(folder):
        os.unlink(folder)
    os.makedirs(folder, exist_ok=True)
    with suppress(FileExistsError), open(f"{folder}/.gitignore", "xb") as rule:
        rule.write(b"*\n")
    return f"{folder}/target"
