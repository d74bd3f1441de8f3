"""Notices that the project in a folder was renamed or moved, and names the command that finds its tasks again."""

import os
from collections.abc import Mapping

from sot_tui.base import paths
from sot_tui.base.program import shell_quote
from sot_tui.base.records import Record
from sot_tui.git.outcomes.known_repositories import find_former_location


class ProjectMove(Record):
    """A move that sot-tui has not been told of."""

    sentence: str
    command: str

    @property
    def advice(self) -> str:
        return f"Close the dashboard, and run: {self.command}"


def describe_move(environ: Mapping[str, str], folder: str) -> ProjectMove | None:
    """Return None unless the project at or above `folder` was known under a path that is now gone. It runs no git."""
    new = os.path.realpath(folder)
    while not os.path.isdir(f"{new}/.git"):
        if new == os.path.dirname(new):
            return None
        new = os.path.dirname(new)
    former = find_former_location(environ, f"{new}/.git")
    if former is None:
        return None
    old = os.path.dirname(former)
    shown = paths.abbreviate_home(old, paths.home_folder(environ))
    sentence = f"This project has moved from {shown}, and its agents and decisions have not followed yet"
    # If a folder above it has moved, one command finds all the projects and worktrees in there.
    while os.path.basename(old) == os.path.basename(new) and not os.path.exists(os.path.dirname(old)):
        old = os.path.dirname(old)
        new = os.path.dirname(new)
    return ProjectMove(sentence, f"sotd stop; sotd moved {shell_quote(old)} {shell_quote(new)}")
