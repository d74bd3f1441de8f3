"""Snapshots of the screens: the text of each, and an SVG of the few whose colours matter.

They are stored in the top-level `snapshots/<test module>/`.
"""

import re
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from syrupy.assertion import SnapshotAssertion
from syrupy.extensions.single_file import SingleFileSnapshotExtension, WriteMode
from syrupy.location import PyTestLocation

from tests.support.screens.pilot import patient_pilot

__all__ = ["patient_pilot"]

SNAPSHOTS = Path(__file__).parents[3] / "snapshots"


@pytest.fixture
def one_time_zone(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Use UTC, because screens show local time and snapshots must be the same everywhere."""
    monkeypatch.setenv("TZ", "UTC")
    time.tzset()
    yield
    monkeypatch.undo()
    time.tzset()


class TextSnapshot(SingleFileSnapshotExtension):
    """Stores each snapshot as plain text, which is readable in a diff."""

    file_extension = "txt"
    _write_mode = WriteMode.TEXT

    @classmethod
    def dirname(cls, *, test_location: PyTestLocation) -> str:
        return str(SNAPSHOTS / test_location.basename)


class SvgSnapshot(TextSnapshot):
    """Stores each snapshot as one SVG file."""

    file_extension = "svg"

    def serialize(self, data: str, **_options: object) -> str:
        """Remove the number that Rich puts in the name of each style, so that a diff shows only real changes."""
        return re.sub(r"\bterminal-\d+-", "terminal-", data)


@pytest.fixture
def svg(snapshot: SnapshotAssertion) -> SnapshotAssertion | None:
    """Return the stored SVG snapshot to compare a screen with, or None if this test keeps only the text.

    To add one, create an empty `.svg` file beside the `.txt` file and run `make snapshots`.
    """
    path = Path(SvgSnapshot.get_location(test_location=snapshot.test_location, index=0))
    return snapshot.use_extension(SvgSnapshot) if path.exists() else None


@pytest.fixture
def txt(snapshot: SnapshotAssertion) -> SnapshotAssertion:
    """Return the stored text snapshot to compare a screen with."""
    return snapshot.use_extension(TextSnapshot)
