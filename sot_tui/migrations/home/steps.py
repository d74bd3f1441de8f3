"""The steps of a home, by number. docs/internals/formats.md lists them, and has the rules for a new one."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.migrations.home import past_tasks

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.migrations.files import BackedUpFiles

STEPS: Mapping[int, Callable[[BackedUpFiles, Mapping[str, str]], None]] = {
    60: past_tasks.set_past_tasks_aside,
}
"""Each gets the environment. The last number is `FORMAT` in `start.py`."""
