"""Snapshots of the screens: the text of each, and an SVG of the few whose colours matter.

They are stored in the top-level `snapshots/<test module>/`. We use only the snapshot plug-in's file format: loaded as a
plug-in, it would import Textual before `tests/conftest.py` has set Textual's environment variables.
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from pytest_textual_snapshot import SVGImageExtension
from syrupy.extensions.single_file import SingleFileSnapshotExtension, WriteMode

from tests.support.screens.pilot import patient_pilot

if TYPE_CHECKING:
    from collections.abc import Iterator

    from syrupy.assertion import SnapshotAssertion
    from syrupy.location import PyTestLocation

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


class SvgSnapshot(SVGImageExtension):
    """Stores each snapshot as one SVG file."""

    @classmethod
    def dirname(cls, *, test_location: PyTestLocation) -> str:
        return str(SNAPSHOTS / test_location.basename)


class TextSnapshot(SingleFileSnapshotExtension):
    """Stores each snapshot as plain text, which is readable in a diff."""

    _file_extension = "txt"
    _write_mode = WriteMode.TEXT

    @classmethod
    def dirname(cls, *, test_location: PyTestLocation) -> str:
        return str(SNAPSHOTS / test_location.basename)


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
