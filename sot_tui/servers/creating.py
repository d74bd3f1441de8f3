"""On a server: creates a project's copy, and stores the secrets that the user sends. Raises SotError or OSError."""

import hashlib
import os
import re
import shutil
import tempfile
from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.git import copies, runner
from sot_tui.git.copies import ProjectCopy
from sot_tui.git.merges.pending import offers
from sot_tui.notify import settings as push_settings
from sot_tui.servers.surveying import digest_file, is_free, read_object_format
lazy from sot_tui.comm.home import CommHome

_PLAIN_REFS = {"GIT_DEFAULT_REF_FORMAT": "files"}
"""The git that ssh runs may be older than ours, and unable to read a reftable."""


def create_copy(folder: str, copy: ProjectCopy, object_format: str) -> None:
    """Create an empty repository for a project. Repeating this does nothing, and no other folder is touched."""
    if _is_copy_of(folder, copy):
        if read_object_format(folder) == object_format:
            return
        discard_empty_copy(folder, copy)  # the project has changed its hash format
    if not is_free(folder):
        raise RefusedError(f"{folder} is in use; choose a folder that is new or empty")
    # It is built beside its place, so that an interruption leaves no repository that is not marked as a copy.
    draft = f"{folder}.new-{os.urandom(4).hex()}"
    os.makedirs(draft)
    try:
        runner.read_git(draft, "init", "--quiet", f"--object-format={object_format}", extra_env=_PLAIN_REFS)
        runner.read_git(draft, "config", "receive.shallowUpdate", "true")  # home may have a shallow clone
        copies.write_copy(f"{draft}/.git", copy)
        offers.replace_offer(os.environ, folder, None)  # that of a copy which was deleted from this folder
        os.rename(draft, folder)
    finally:
        shutil.rmtree(draft, ignore_errors=True)


def discard_empty_copy(folder: str, copy: ProjectCopy) -> bool:
    """Remove a project's copy unless it holds a commit or a file. Return whether it was removed."""
    if not _is_copy_of(folder, copy) or os.listdir(folder) != [".git"]:
        return False
    if runner.read_git(folder, "rev-list", "--all", "--reflog", "--indexed-objects", "--objects", "--max-count=1"):
        return False
    # As in `create_copy`, an interruption must leave no half of a repository in its place.
    discarded = f"{folder}.old-{os.urandom(4).hex()}"
    os.rename(folder, discarded)
    shutil.rmtree(discarded)
    return True


def _find_copy(folder: str) -> ProjectCopy | None:
    return copies.read_copy(f"{folder}/.git") if os.path.isdir(f"{folder}/.git") else None


def _is_copy_of(folder: str, wanted: ProjectCopy) -> bool:
    copy = _find_copy(folder)
    return copy is not None and (copy.home, copy.project) == (wanted.home, wanted.project)


def require_copy(folder: str) -> ProjectCopy:
    copy = _find_copy(folder)
    if copy is None:
        raise RefusedError(f"{folder} is not the copy of a project")
    return copy


def save_copied_file(folder: str, name: str, data: bytes) -> None:
    """Store a file for the copy's worktrees, which only this user can read.

    It replaces only what was sent before, and not a file that was written or edited here.
    """
    copy = require_copy(folder)
    path = f"{folder}/{name}"
    if os.path.realpath(path) != path or ".git" in name.lower().split("/") or not name.isprintable():
        raise RefusedError(f"{name} is not a file inside the project")
    # At home it may be ignored by a rule that is not committed. Here a task would then commit it.
    if not runner.run_git(folder, "check-ignore", "--quiet", "--", f"./{name}").ok:
        os.makedirs(f"{folder}/.git/info", exist_ok=True)
        pattern = re.sub(r"[][*?\\ ]", r"\\\g<0>", name)
        with open(f"{folder}/.git/info/exclude", "a", encoding="utf-8") as rules:
            rules.write(f"\n/{pattern}\n")
    digest = hashlib.sha256(data).hexdigest()
    if os.path.lexists(path) and digest_file(path) not in {digest, copy.files.get(name, digest)}:
        return
    os.makedirs(os.path.dirname(path), exist_ok=True)
    # The draft is in the git folder, where no task could commit it.
    with tempfile.NamedTemporaryFile(dir=f"{folder}/.git", delete=False) as draft:
        draft.write(data)
    os.replace(draft.name, path)
    copies.write_copy(f"{folder}/.git", copy.replace(files={**copy.files, name: digest}))


def save_phone_address(home: CommHome, environ: Mapping[str, str], folder: str, address: str) -> None:
    """Have this machine push to the user's phone, unless it has an address already."""
    if push_settings.are_pushes_disabled(environ):
        raise RefusedError("notifications are turned off there by STEWARD_NTFY_DISABLED")
    if push_settings.read_push_target(home, environ) is None:
        copy = require_copy(folder)
        push_settings.save_topic(home, environ, address)
        copies.write_copy(f"{folder}/.git", copy.replace(phone=digest_file(paths.ntfy_url_file_path(environ))))
