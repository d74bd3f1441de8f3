"""A container for a list and the text of its selected entry."""

from textual.containers import Container
lazy from textual import events

SPLIT_MIN_WIDTH = 100
"""Minimum width, in columns, for the side-by-side layout."""


class SplitView(Container):
    """Sets the CSS class `split` on itself when it is wide enough for two columns."""

    def on_resize(self, event: events.Resize) -> None:
        self.set_class(event.size.width >= SPLIT_MIN_WIDTH, "split")
