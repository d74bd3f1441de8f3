"""The file that marks a repository as a server's copy of a project: `sot-tui/copy.json` in its git folder.

`git/merges/pending/offers.py` explains copies. Without the file, the repository is an ordinary one.
"""

import os
from collections.abc import Mapping

from sot_tui.base.disk import Disk
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.base.records import Record

_FILE = "sot-tui/copy.json"


class ProjectCopy(Record):
    """Where a copy comes from, and what it has been sent."""

    home: str
    project: str
    """The project's folder at home."""
    sent: Mapping[str, str] = frozendict()
    """The commit that was last sent, by branch. What a branch has beyond that is the server's own work."""
    settings: Mapping[str, str] = frozendict()
    """The git settings that were last sent. One that has another value now was chosen here, and stays."""
    files: Mapping[str, str] = frozendict()
    """The digest of each copied file as it was last sent. One that has another now was edited here, and stays."""
    phone: str | None = None
    """The digest of the phone's address, if this project's home has sent it."""


def _open_file(common: str) -> JsonFile:
    return JsonFile(Disk(), f"{common}/{_FILE}")


def is_copy(project: str) -> bool:
    return os.path.lexists(f"{project}/.git/{_FILE}")


def read_copy(common: str) -> ProjectCopy | None:
    """Return None if the repository with this git folder is no copy. Raises UnreadableError."""
    advice = "repair it, or delete it to make this an ordinary repository"
    return _open_file(common).read_or_default_only_if_missing(stored_as(ProjectCopy), None, advice)


def write_copy(common: str, copy: ProjectCopy) -> None:
    _open_file(common).write_or_raise_user_error(encode_value(copy))


def find_home_of_branch(common: str, branch: str) -> str | None:
    """Return the machine on which work for this branch lands, or None if that is this one."""
    copy = read_copy(common)
    return copy.home if copy and branch in copy.sent else None
