"""A faster replacement for Textual's compositor, and readers for the updates that it produces."""

from collections.abc import Iterator

from textual._compositor import ChopsUpdate, Compositor, LayoutUpdate
lazy from textual.geometry import Region
lazy from textual.strip import Strip

ScreenUpdate = LayoutUpdate | ChopsUpdate
"""Textual's update of the whole screen, or of parts of it."""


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


def get_screen_size(update: ScreenUpdate) -> tuple[int, int]:
    if isinstance(update, LayoutUpdate):
        return update.region.width, update.region.height
    return (update.chop_ends[0][-1] if update.chops else 0), len(update.chops)


def iter_strips_with_positions(update: ScreenUpdate) -> Iterator[tuple[int, int, Strip]]:
    """Yield the column, line and content of each rendered line fragment (strip) in a Textual screen update."""
    if isinstance(update, LayoutUpdate):
        for y, strips in enumerate(update.strips):
            x = 0
            for strip in filter(None, strips):
                yield x, y, strip
                x += strip.cell_length
        return
    # A partial update has each line cut into "chops", by their first column. Only those in a changed span count.
    for y, left, right in update.spans:
        if 0 <= y < len(update.chops):
            for (x, chop), end in zip(update.chops[y].items(), update.chop_ends[y], strict=False):
                if chop is not None and x < right and end > left:
                    yield x, y, chop
