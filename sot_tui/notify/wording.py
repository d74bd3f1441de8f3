"""The words that a composer made for a push, or why it made none."""

from __future__ import annotations

from sot_tui.base.light_typing import NamedTuple

NO_COMPOSER = "composer unavailable"

NO_HELPER = "helper unavailable"

BAD_CONFIGURATION = "invalid configuration"


class Words(NamedTuple):
    """What was found or made for one event beyond what it says itself."""

    label: str = ""
    """The session's name; empty for none."""
    body: str = ""
    """A composed body; empty when nobody composed one."""
    error: str = ""
    """Why not, as one of the fixed categories."""
    labels_failed: bool = False
    """Whether the store of labels could not be read or written."""
