"""Notices where a project asks for something that the user's shell does not give it."""

from __future__ import annotations

import os
import re
from contextlib import suppress

from sot_tui.base import runner
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.work.shell.running import TIME_LIMIT_SECS

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

_NODE_FILES = (".nvmrc", ".node-version")
_VERSION_FILES = (*_NODE_FILES, ".tool-versions", ".ruby-version", ".python-version", "mise.toml", ".mise.toml")


def ask_for_other_versions(folder: str, original: str) -> bool:
    """Return whether a worktree's folder names other versions of tools than the same folder in the main checkout."""
    return any(_read(f"{folder}/{name}") not in {"", _read(f"{original}/{name}")} for name in _VERSION_FILES)


def is_envrc_allowed(environ: Mapping[str, str], folder: str) -> bool:
    status = runner.run_and_capture_stdout(("direnv", "status"), TIME_LIMIT_SECS, env=environ, cwd=folder)
    return bool(re.search(r"^Found RC allowed (?:true|0)$", status, re.MULTILINE))


def list_unmet_wishes(environ: Mapping[str, str], folder: str, top: str) -> Iterator[str]:
    """`environ` is what the shell has for `folder`, which is in the checkout `top`."""
    if (envrc := environ.get("DIRENV_DIR", "").removeprefix("-")) and not is_envrc_allowed(environ, envrc):
        yield f"{envrc}/.envrc is not loaded until you run direnv allow there"
    files = ((name, _read(f"{place}/{name}")) for place in (folder, top) for name in _NODE_FILES)
    name, wanted = next(((name, text.split()[0].removeprefix("v")) for name, text in files if text), ("", ""))
    if re.fullmatch(r"\d+(?:\.\d+){0,2}", wanted):  # only nvm knows what `lts/*` means
        node = runner.run_and_capture_stdout(("node", "--version"), TIME_LIMIT_SECS, env=environ, cwd=environ["PWD"])
        if not f"{node}.".startswith(f"v{wanted}."):
            yield f"{name} asks for Node {wanted}, but your shell has {node or 'none'} in this project"


def _read(path: str) -> str:
    with suppress(OSError):
        if os.path.isfile(path):
            with open(path, encoding="utf-8-sig", errors="replace") as file:
                return file.read(1 << 16).strip()
    return ""
