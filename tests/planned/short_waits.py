"""Marks that keep a real daemon from idling while a script plays the agent."""

import pytest

from sot_tui.engine.planned import resting, scheduler, time_limits
from sot_tui.engine.prompts import routes
from sot_tui.engine.wake import typed_notices

NO_PLUGIN = pytest.mark.shorten(routes, CONNECT_SECS=0.5)
"""Each prompt first waits for the agent's plugin to connect, and a script has none."""

SHORT_WAITS = [
    NO_PLUGIN,
    pytest.mark.shorten(scheduler, POLL_SECS=0.5),
    pytest.mark.shorten(resting, POLL_SECS=0.5),
    pytest.mark.shorten(time_limits, POLL_SECS=0.5),
    pytest.mark.shorten(typed_notices, TICK_SECS=0.5),
]
