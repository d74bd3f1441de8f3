"""On a server: deletes the secrets that a project's home has sent, when the home removes this machine.

A file is deleted only while it is as we wrote it. One that was edited here is the user's, and is named instead.
"""

import glob
import os
from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.errors import SotError, describe_error
from sot_tui.command_types.copy_values import Secrets
from sot_tui.git import repos, runner, side_folders
from sot_tui.git.working_copy import disposable
from sot_tui.servers.creating import require_copy
from sot_tui.servers.surveying import digest_file


def remove_secrets(environ: Mapping[str, str], folder: str) -> tuple[Secrets, tuple[str, ...]]:
    """Delete the sent files in a copy, its worktrees and its scratch checkout. Raises SotError or OSError.

    Returns what was deleted, and each path that stays with its reason.
    """
    copy = require_copy(folder)
    worktrees = [os.path.realpath(tree.path) for tree in repos.find_repository(folder).linked]
    scratch = side_folders.get_path(side_folders.SCRATCH, repos.find_common_git_folder(folder))
    scratch_checkouts = glob.glob(f"{glob.escape(scratch)}/work/*", include_hidden=True)
    removed = []
    kept = []
    # The copy's own files go first, so that a task which starts now gets none.
    for checkout in (folder, *worktrees, *scratch_checkouts):
        for name, digest in copy.files.items():
            path = f"{checkout}/{name}"
            if not os.path.lexists(path):
                continue
            try:
                reason = _delete_unless_edited(checkout, name, digest, is_scratch=checkout in scratch_checkouts)
            except (SotError, OSError) as error:
                reason = describe_error(error)
            if reason:
                kept.append(f"{path}: {reason}")
            else:
                removed.append(name)
    phone_file = paths.ntfy_url_file_path(environ)
    has_sent_phone = copy.phone is not None and digest_file(phone_file) == copy.phone
    if has_sent_phone:
        os.unlink(phone_file)
    return Secrets(tuple(dict.fromkeys(removed)), has_sent_phone), tuple(kept)


def _delete_unless_edited(checkout: str, name: str, sent_digest: str, *, is_scratch: bool) -> str:
    """Return why the file stays, or "" once it is deleted."""
    path = f"{checkout}/{name}"
    if os.path.realpath(path) != path:
        return "it is reached through a link"
    if not is_scratch:
        is_as_sent = digest_file(path) == sent_digest
        # A worktree may have got an earlier version than the last that was sent.
        if not (is_as_sent or disposable.DisposableFiles(checkout).covers_untracked(name)):
            return "it was edited there"
        if runner.read_git(checkout, "--literal-pathspecs", "ls-files", "--", name):
            return "it was added to git there"
    os.unlink(path)
    return ""
