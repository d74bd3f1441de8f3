"""Describes what a confined command may do, in terms that hold on each system."""

import os

from sot_tui.base.records import Record

CANNOT_CONFINE = "A sandboxed task's set-up and check cannot be confined here"
START_ATTEMPTS = 3
"""The confinement does not start if a file or socket that it is to hide has vanished since it was listed."""


class GitFolder(Record):
    """A git folder whose real files a command cannot change."""

    path: str
    copied: tuple[str, ...]
    """The names in it that a command may change in a throwaway copy, where the system can give it one."""


class Access(Record):
    """A command can read all that is not hidden, and write nowhere else than here. All paths are real."""

    writable: tuple[str, ...]
    staging: str
    """An empty folder for this one run. The command gets only `temporary` of it."""
    read_only: tuple[str, ...] = ()
    """What it must be able to read and not to change, even inside a writable or a hidden folder."""
    hidden: tuple[str, ...] = ()
    git_folders: tuple[GitFolder, ...] = ()
    has_network: bool = False

    @property
    def temporary(self) -> str:
        return os.path.join(self.staging, "tmp")
