"""Repaints a widget's changed lines, reusing the rendering of lines that only moved, as when a log scrolls.

Textual caches a widget's rendered lines by their position, so a scroll would discard them all. This module moves the
lines within that cache instead. The cache is private, which is safe because Textual's version is pinned. Textual still
clears the cache when a style changes.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.geometry import Region

if TYPE_CHECKING:
    from collections.abc import Hashable, Mapping, Sequence

    from textual.widget import Widget


def refresh_changed_lines(widget: Widget, painted: Sequence[Hashable], changed: Mapping[int, Hashable]) -> list[int]:
    """Repaint a widget's changed lines, reusing cached lines that have only moved. Return the reused line numbers.

    `painted` and `changed` each map a line number to a value that determines how the line looks: `painted` as last
    rendered, and `changed` as it should be now. Reused lines skip `render_line`. The widget must have no top border or
    padding.
    """
    cache = widget._styles_cache
    strips, dirty = cache._cache, cache._dirty_lines
    may_have_scrolled = len(changed) > 2
    reusable = {painted[y]: strips[y] for y in changed if may_have_scrolled and y in strips and y not in dirty}
    width = widget.size.width
    widget.refresh(*([Region(0, y, width, 1) for y in changed] if len(changed) < len(painted) - 1 else []))
    reused = {y: strip for y, key in changed.items() if reusable and (strip := reusable.get(key)) is not None}
    strips.update(reused)
    dirty.difference_update(reused)
    return list(reused)
