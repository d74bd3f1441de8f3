"""Points the common toolchains at a cache of a task's own, since nothing that is confined can write to the user's.

The set-up downloads into that cache. Whatever it has not downloaded is then lent from the user's folders, as links
that can only be read. So a check still finds the user's crates or browsers in a project whose set-up fetches none.
"""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress
from glob import glob

from sot_tui.base import paths
from sot_tui.base.records import Record


class _Store(Record):
    """A folder in which a tool keeps downloads that it cannot do without."""

    name: str
    variable: str
    in_home: str
    """Where the user's own is, unless `variable` names it."""
    settings: tuple[str, ...] = ()
    """The user's files in it that a set-up needs too."""
    lent: str = "*"
    """A pattern for what is lent."""


_STORES = (
    _Store("xdg", "XDG_CACHE_HOME", ".cache"),
    _Store("cargo", "CARGO_HOME", ".cargo", ("config", "config.toml", "credentials", "credentials.toml")),
    _Store("gopath", "GOPATH", "go"),
    _Store("gradle", "GRADLE_USER_HOME", ".gradle", ("gradle.properties", "init.d", "init.gradle"), lent="jdks"),
)
_FOLDERS = {
    "UV_CACHE_DIR": "uv",
    "PIP_CACHE_DIR": "pip",
    "POETRY_CACHE_DIR": "poetry",
    "GOCACHE": "go",
    "GOMODCACHE": "gopath/pkg/mod",
    "GOLANGCI_LINT_CACHE": "golangci-lint",
    "STATICCHECK_CACHE": "staticcheck",
    "npm_config_cache": "npm",
    "pnpm_config_store_dir": "pnpm",
    "YARN_GLOBAL_FOLDER": "yarn",
    "BUN_INSTALL_CACHE_DIR": "bun",
    "CCACHE_DIR": "ccache",
    "SCCACHE_DIR": "sccache",
}
"""The caches that a tool writes to on each run, or that lie elsewhere on macOS. They are never lent."""
OFFLINE_VARIABLES = {"UV_OFFLINE": "1"}
"""For a check. Otherwise uv would ask its index about a package that it already has."""


def build_cache_variables(cache: str) -> dict[str, str]:
    """Return the variables for a sandboxed agent's commands."""
    # After any edit of pyproject.toml, `uv run` would first download the project's build tools again.
    return point_tools_at(cache) | {"UV_NO_SYNC": "1"}


def point_tools_at(cache: str) -> dict[str, str]:
    """Only confined commands may get these. A hook or an MCP server would run what the agent has put there."""
    folders = _FOLDERS | {store.variable: store.name for store in _STORES}
    variables = {name: f"{cache}/{folder}" for name, folder in folders.items()}
    return variables | {"UV_LINK_MODE": "copy"}  # no hard link can lead from one mount to another


def prepare_for_downloads(cache: str, environ: Mapping[str, str]) -> None:
    """Take back what was lent, so that a set-up can download its own. Raises OSError."""
    for store, folder, users_folder in _open_stores(cache, environ):
        for entry in os.scandir(folder):
            if entry.is_symlink():
                os.unlink(entry)
        _link(folder, users_folder, store.settings)


def lend_downloads(cache: str, environ: Mapping[str, str]) -> None:
    """Link what the user has downloaded and the cache lacks. Raises OSError."""
    for store, folder, users_folder in _open_stores(cache, environ):
        _link(folder, users_folder, (*store.settings, *glob(store.lent, root_dir=users_folder)))


def _open_stores(cache: str, environ: Mapping[str, str]) -> Iterator[tuple[_Store, str, str]]:
    """Yield each store with its folder in the cache, which is created, and with the user's."""
    for store in _STORES:
        folder = f"{cache}/{store.name}"
        if os.path.islink(folder) or os.path.isfile(folder):  # a task could lead us into a folder of the user's
            os.unlink(folder)
        os.makedirs(folder, exist_ok=True)
        named = environ.get(store.variable, "").partition(":")[0]  # GOPATH is a list
        yield store, folder, named or f"{paths.home_folder(environ)}/{store.in_home}"


def _link(folder: str, users_folder: str, names: tuple[str, ...]) -> None:
    for name in names:
        if os.path.exists(f"{users_folder}/{name}"):
            with suppress(FileExistsError):
                os.symlink(f"{users_folder}/{name}", f"{folder}/{name}")
