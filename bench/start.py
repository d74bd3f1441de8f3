"""The time from starting the dashboard to its first frame, compared with a Textual app that shows one word."""

import sys
from collections.abc import Iterator
from pathlib import Path

from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import BARE_TEXTUAL, Figure
from bench.shared.pane import Pane

BARE_APP = """\
from textual.app import App
from textual.widgets import Static


class Bare(App):
    def compose(self):
        yield Static("ready")


Bare().run()
"""
"""The smallest Textual app."""
_HANDLES = (60, 1000)
"""The most agents that a user runs, and a long address book."""
_ROUNDS = 11


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the time to the list of agents at each size, and to the first frame."""
    folder.mkdir()
    script = folder / "bare.py"
    script.write_text(BARE_APP)
    for handles in _HANDLES:
        fleet = SimulatedAgents(folder / str(handles), handles)
        bare = []
        frames = []
        lists = []
        for _ in range(_ROUNDS + 1):
            with Pane([sys.executable, str(script)], fleet.environ, str(folder)) as pane:
                bare.append(pane.wait_for("ready") - pane.started_at)
            with fleet.open_dashboard() as pane:
                frames.append(pane.wait_for("quit") - pane.started_at)
                lists.append(pane.wait_for("Project-") - pane.started_at)
        if handles == _HANDLES[0]:
            yield _compare("start to the first frame", frames, bare, "")
        yield _compare(f"start to all {handles:,} names in the list", lists, bare, "<= 1.5")


def _compare(name: str, ours: list[float], bare: list[float], target: str) -> Figure:
    return Figure(name, iter(ours).__next__, iter(bare).__next__, 1, target, rounds=_ROUNDS, peer=BARE_TEXTUAL)
