"""Fixtures for the notifier's tests: a fake ntfy server and a temporary folder."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.notify import ntfy


@pytest.fixture
def topic() -> Iterator[ntfy.ScriptedNtfy]:
    with ntfy.serving() as served:
        yield served


@pytest.fixture
def short_tmp_path(private_folder: Path) -> Path:
    """Return the temporary folder that holds the test's home. Its path is short enough for a Unix socket."""
    return private_folder
