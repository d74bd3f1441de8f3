"""The dashboard from exec to its first frame on a terminal, beside a Textual app that shows one word."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from bench.shared.fleets import Fleet
from bench.shared.measure import BARE_TEXTUAL, Figure
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

BARE = """\
from textual.app import App
from textual.widgets import Static


class Bare(App):
    def compose(self):
        yield Static("ready")


Bare().run()
"""
"""The least that Textual can show."""
_HANDLES = 1000
_ROUNDS = 5


def figures(folder: Path) -> Iterator[Figure]:
    """Yield two figures of the same starts: until the frame with its keys is there, and until the names are."""
    fleet = Fleet(folder, _HANDLES)
    script = folder / "bare.py"
    script.write_text(BARE)
    bare, frames, lists = [], [], []
    for _ in range(_ROUNDS + 1):
        with Pane([sys.executable, str(script)], fleet.environ, str(folder)) as pane:
            bare.append(pane.until("ready") - pane.began)
        with fleet.dashboard() as pane:
            frames.append(pane.until("quit") - pane.began)
            lists.append(pane.until("Project-") - pane.began)
    for name, ours in (("start to the first frame", frames), (f"start to all {_HANDLES:,} names in the list", lists)):
        yield Figure(name, iter(ours).__next__, iter(bare).__next__, 1, "", rounds=_ROUNDS, peer=BARE_TEXTUAL)
