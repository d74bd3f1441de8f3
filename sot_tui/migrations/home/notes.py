"""Keeps what a step has to tell the user until they next run a command, since a daemon may have run the step."""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from sot_tui.migrations.files import BackedUpFiles


def get_notes_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/migration-notes"


def save_notes(files: BackedUpFiles, environ: Mapping[str, str], notes: Sequence[str]) -> None:
    path = get_notes_path(environ)
    data = os.fsencode("\n".join(notes))
    if notes and files.read(path) != data:
        files.write(path, data)


def take_notes(environ: Mapping[str, str]) -> list[str]:
    """Return the notes, and forget them."""
    with suppress(OSError):
        notes = os.fsdecode(Disk().read(get_notes_path(environ))).splitlines()
        os.unlink(get_notes_path(environ))
        return notes
    return []
