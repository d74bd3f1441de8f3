"""Finds content for Git LFS in a server's commits. Only pointers travel, so that content would stay on the server.

Raises RefusedError or OSError.
"""

import os
import re
from collections.abc import Iterable
lazy import tempfile

from sot_tui.git import repos, runner
from sot_tui.git.merges import hooks, inspection
from sot_tui.git.untrusted import trees

_MAX_POINTER_BYTES = 1024
_POINTER = re.compile(rb"\s*version http.*?\noid sha256:([0-9a-f]{64})\s", re.DOTALL)


def list_added_content(project: str, old: str, new: str) -> list[str]:
    """List the files in `old..new` whose content belongs in LFS, and which this machine's LFS does not have."""
    entries = trees.list_entries(project, new)
    known = {entry.id for entry in trees.list_entries(project, old)}
    changes = inspection.list_changed_paths(project, old, new)
    arrived = {change.name: change.id for change in changes if change.mode in trees.FILE_MODES}
    in_lfs = _list_paths_in_lfs(project, new, arrived)
    if not in_lfs and "filter=lfs" not in trees.list_chosen_drivers(project, entries):
        return []
    # A later push needs the content of every commit, and not only that of the last.
    listing = runner.read_git(project, "rev-list", "--objects", new, f"^{old}", "--").split("\n")
    names = {blob: name for blob, _, name in (line.partition(" ") for line in listing) if name}
    names |= {blob: name for name, blob in arrived.items()}
    sizes = trees.read_blob_sizes(project, names.keys() - known)
    small = trees.read_blobs(project, (blob for blob, size in sizes.items() if size <= _MAX_POINTER_BYTES))
    pointers = {blob: match[1].decode() for blob, data in small.items() if (match := _POINTER.match(data))}
    store = _find_store(project)
    lacking = {
        names[blob] for blob, oid in pointers.items() if not os.path.isfile(f"{store}/{oid[:2]}/{oid[2:4]}/{oid}")
    }
    # A server without LFS commits the content itself. Here, git would show such a file as modified for ever.
    unconverted = {name for name in in_lfs if sizes.get(arrived[name]) and arrived[name] not in pointers}
    return sorted(lacking | unconverted)


def _list_paths_in_lfs(project: str, commit: str, paths: Iterable[str]) -> list[str]:
    """Return the paths that have the attribute `filter=lfs` in a commit."""
    with tempfile.TemporaryDirectory(prefix="sot-attributes-") as folder:
        environ = {"GIT_INDEX_FILE": f"{folder}/index"}
        options = (
            *hooks.list_options_without_hooks(project),
            "-c",
            "core.splitIndex=false",
            "-c",
            "index.sparse=false",
        )
        runner.read_git(project, *options, "read-tree", commit, extra_env=environ)
        question = ("check-attr", "--cached", "-z", "--stdin", "filter")
        answer = runner.read_git(
            project, *options, *question, stdin_data=runner.join_with_nul(paths), extra_env=environ
        )
    fields = answer.split("\0")
    return [path for path, value in zip(fields[::3], fields[2::3], strict=False) if value == "lfs"]


def _find_store(project: str) -> str:
    storage = runner.read_git_or_empty(project, "config", "lfs.storage") or "lfs"
    return os.path.join(repos.find_common_git_folder(project), storage, "objects")
