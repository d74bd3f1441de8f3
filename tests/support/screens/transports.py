"""Runs a test of the screens twice: with the engine in the dashboard's process, and over its socket.

Import `either_transport`, and mark the test with `over_both_transports`.
"""

import pytest

from sot_tui.engine.control_socket.ops import window_ops
from tests.support.screens import real_engine

over_both_transports = pytest.mark.usefixtures("either_transport")


@pytest.fixture(params=["embedded", pytest.param("socket", marks=[pytest.mark.slow, pytest.mark.as_user])])
def either_transport(request, monkeypatch):
    if request.param == "socket":
        monkeypatch.setattr(real_engine, "USES_SOCKET", True)
        monkeypatch.setattr(window_ops, "PUSH_PAUSE_SECS", 0.2)  # so that a reply surely overtakes its effect
