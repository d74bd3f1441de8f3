"""The time from starting the dashboard to its first frame, compared with a Textual app that shows one word."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import BARE_TEXTUAL, Figure
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

BARE_APP = """\
from textual.app import App
from textual.widgets import Static


class Bare(App):
    def compose(self):
        yield Static("ready")


Bare().run()
"""
"""The smallest Textual app."""
_HANDLES = 1000
_ROUNDS = 5


def figures(folder: Path) -> Iterator[Figure]:
    """Yield two figures from the same starts: the time to the first frame, and to the list of agents."""
    fleet = SimulatedAgents(folder, _HANDLES)
    script = folder / "bare.py"
    script.write_text(BARE_APP)
    bare, frames, lists = [], [], []
    for _ in range(_ROUNDS + 1):
        with Pane([sys.executable, str(script)], fleet.environ, str(folder)) as pane:
            bare.append(pane.wait_for("ready") - pane.started_at)
        with fleet.open_dashboard() as pane:
            frames.append(pane.wait_for("quit") - pane.started_at)
            lists.append(pane.wait_for("Project-") - pane.started_at)
    for name, ours in (("start to the first frame", frames), (f"start to all {_HANDLES:,} names in the list", lists)):
        yield Figure(name, iter(ours).__next__, iter(bare).__next__, 1, "", rounds=_ROUNDS, peer=BARE_TEXTUAL)
