"""What the tests of living agents stand on."""

from __future__ import annotations

import pytest

from tests.e2e.conftest import open_dashboard
from tests.live.set_ups import set_up
from tests.machine import machine
from tests.notify import ntfy

__all__ = ["machine", "open_dashboard", "set_up"]


@pytest.fixture
def topic(monkeypatch):
    """Return the topic that pushes go to."""
    with ntfy.serving() as serving:
        monkeypatch.setenv("STEWARD_NTFY_URL", serving.url)
        yield serving
