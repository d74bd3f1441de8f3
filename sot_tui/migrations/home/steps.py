"""The steps of a home, by number. docs/internals/formats.md lists them, and has the rules for a new one."""

from __future__ import annotations

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from sot_tui.migrations.files import BackedUpFiles

STEPS: Mapping[int, Callable[[BackedUpFiles, Mapping[str, str]], None]] = {}
"""Each gets the environment. The last number is `FORMAT` in `start.py`."""
