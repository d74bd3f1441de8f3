"""Keeps what a step has to tell the user until they next run a command, since a daemon may have run the step."""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.base import paths
from sot_tui.base.disk import Disk
lazy from sot_tui.migrations.files import BackedUpFiles


def _get_note_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/migration-notes"


def save_note(files: BackedUpFiles, environ: Mapping[str, str], note: str) -> None:
    path = _get_note_path(environ)
    data = os.fsencode(note)
    if files.read(path) != data:
        files.write(path, data)


def take_note(environ: Mapping[str, str]) -> str | None:
    """Return the note, and forget it."""
    with suppress(OSError):
        note = os.fsdecode(Disk().read(_get_note_path(environ)))
        os.unlink(_get_note_path(environ))
        return note
    return None
