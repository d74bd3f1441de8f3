"""A replacement for Textual's compositor that renders only the widgets visible in the changed area (decision 0082)."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual._compositor import Compositor

if TYPE_CHECKING:
    from collections.abc import Iterator

    from textual.geometry import Region
    from textual.strip import Strip


class CroppingCompositor(Compositor):
    """A compositor that renders only the widgets that are visible in the changed area of the screen.

    Textual's own, in the pinned version, renders every widget whose parent touches that area, which is nearly all.
    """

    def _get_renders(self, crop: Region | None = None) -> Iterator[tuple[Region, Region, list[Strip]]]:
        """Yield (region, clip region, rendered lines) for each widget that overlaps `crop`, from front to back.

        Only a widget's visible lines are rendered. Widgets behind one that covers all of `crop` are skipped.
        """
        for widget, (region, clip) in self.visible_widgets.items():
            visible = region.intersection(clip)
            if not visible or (crop and not crop.overlaps(visible)):
                continue
            yield region, clip, widget.render_lines(visible.translate(-region.offset))
            if crop and visible.contains_region(crop):
                return
