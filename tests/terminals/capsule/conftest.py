"""Fixtures for tests of real capsule processes, which run in temporary folders and are killed afterwards."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.forking.preloaded import forked_subprocesses
from tests.terminals.capsule.process import CapsuleRow

__all__ = ["forked_subprocesses"]


@pytest.fixture
def row(comm_home: Path) -> Iterator[CapsuleRow]:
    """Return a terminal's state folder and project, with no process started yet."""
    capsule_row = CapsuleRow(comm_home.parent)
    yield capsule_row
    capsule_row.kill_all_processes()
