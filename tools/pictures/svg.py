"""Draws screens of the dashboard as one SVG. Several screens play in a loop, by CSS alone.

GitHub shows an SVG as an image, so it may have no script and load no font. Where animation does not play, or the reader
has asked for less motion, the first screen stays.
"""

import re
from collections.abc import Iterator, Sequence
from itertools import accumulate, groupby
from statistics import mode
from typing import NamedTuple
from xml.sax.saxutils import escape

from rich.cells import cell_len
from rich.segment import Segment
from rich.style import Style
from textual.strip import Strip

CELL_WIDTH = 12
LINE_HEIGHT = 24
BASELINE = 19
MARGIN = 12
CAPTION_HEIGHT = 56
FONTS = 'ui-monospace,"SF Mono",Menlo,"DejaVu Sans Mono",Consolas,"Liberation Mono",monospace'
FONT_PIXELS = 20
CAPTION_BACKGROUND = "#2f3747"
CAPTION_COLOUR = "#ffffff"
_DEFAULT_STYLE = Style(color="#d8dee9", bgcolor="#000000")
_RUN = re.compile(r"[!-~]+(?: [!-~]+)*|(\S)\1*")
"""Text that is placed as one piece. A symbol may come from another font, and must not move the words after it."""


class Frame(NamedTuple):
    """One screen. In a recording, it has a caption and is shown for `secs`."""

    lines: Sequence[Strip]
    caption: str = ""
    secs: float = 0.0


class Cell(NamedTuple):
    character: str
    foreground: str
    """The CSS of the character."""
    background: str


def _split_into_cells(line: Strip) -> list[Cell]:
    cells = []
    for text, own_style, _control in Segment.simplify(line):
        style = _DEFAULT_STYLE + own_style
        assert style.color  # noqa: S101  (the default has both)
        assert style.bgcolor  # noqa: S101
        colour = style.color.get_truecolor().hex
        background = style.bgcolor.get_truecolor().hex
        if style.reverse:
            colour, background = background, colour
        options = {"font-weight:bold": style.bold, "font-style:italic": style.italic, "fill-opacity:.6": style.dim}
        css = ";".join([f"fill:{colour}", *(option for option, is_set in options.items() if is_set)])
        if cell_len(text) != len(text):
            raise ValueError(f"only characters that are one cell wide can be drawn: {text!r}")
        cells += [Cell(character, css, background) for character in text]
    return cells


def _iter_stretches(values: Sequence[str]) -> Iterator[tuple[str, int, int]]:
    """Yield each stretch of equal values, with its start and end."""
    start = 0
    for value, group in groupby(values):
        end = start + len(list(group))
        yield value, start, end
        start = end


class _Drawing:
    """Turns lines into SVG elements, and collects the styles that they use."""

    def __init__(self) -> None:
        self.class_by_css: dict[str, str] = {}

    def draw_line(self, row: int, cells: Sequence[Cell], background: str) -> str:
        top = row * LINE_HEIGHT
        elements = []
        for colour, start, end in _iter_stretches([cell.background for cell in cells]):
            if colour == background:
                continue
            place = f'x="{start * CELL_WIDTH}" y="{top}" width="{(end - start) * CELL_WIDTH}" height="{LINE_HEIGHT}"'
            elements.append(f'<rect {place} fill="{colour}"/>')
        text = "".join(cell.character for cell in cells)
        for css, start, end in _iter_stretches([cell.foreground for cell in cells]):
            for run in _RUN.finditer(text, start, end):
                name = self.class_by_css.setdefault(css, f"c{len(self.class_by_css)}")
                place = f'x="{run.start() * CELL_WIDTH}" y="{top + BASELINE}" textLength="{len(run[0]) * CELL_WIDTH}"'
                elements.append(f'<text class="{name}" {place}>{escape(run[0])}</text>')
        return "".join(elements)


def _draw_caption(text: str, top: int, width: int) -> str:
    bar = f'<rect y="{top}" width="{width}" height="{CAPTION_HEIGHT}" rx="8" fill="{CAPTION_BACKGROUND}"/>'
    return f'{bar}<text class="caption" x="{width // 2}" y="{top + 37}">{escape(text)}</text>'


def _write_animation(frames: Sequence[Frame]) -> list[str]:
    """Return the CSS that shows each later frame from its time until the loop starts again."""
    *starts, total = accumulate(frame.secs for frame in frames)
    rules = [f".caption{{font:26px system-ui,sans-serif;text-anchor:middle;fill:{CAPTION_COLOUR}}}"]
    for number, start in enumerate(starts, 1):
        rules.append(f"@keyframes frame{number}{{{start / total:.2%},to{{opacity:1}}}}")
        rules.append(f"#frame{number}{{animation:frame{number} {total:g}s step-end infinite}}")
    return [*rules, "@media (prefers-reduced-motion:reduce){g{animation:none!important}}"]


def draw_svg(frames: Sequence[Frame]) -> str:
    """Return the frames as an SVG. They lie on top of each other, and each hides those before it once it appears."""
    screens = [[_split_into_cells(line) for line in frame.lines] for frame in frames]
    is_recording = len(frames) > 1
    width = len(screens[0][0]) * CELL_WIDTH
    height = len(screens[0]) * LINE_HEIGHT
    outer_width = width + 2 * MARGIN
    outer_height = height + 2 * MARGIN + (MARGIN + CAPTION_HEIGHT if is_recording else 0)
    drawing = _Drawing()
    body = []
    for number, screen in enumerate(screens):
        background = mode(cell.background for cells in screen for cell in cells)
        place = f'x="{-MARGIN}" y="{-MARGIN}" width="{outer_width}" height="{outer_height}"'
        body.append(f'<g id="frame{number}" opacity="{0 if number else 1}">')
        body.append(f'<rect {place} rx="12" fill="{background}"/>')
        body += [drawing.draw_line(row, cells, background) for row, cells in enumerate(screen)]
        if is_recording:
            body.append(_draw_caption(frames[number].caption, height + MARGIN, width))
        body.append("</g>")
    rules = [f"text{{font:{FONT_PIXELS}px {FONTS}}}", "rect:not([rx]){shape-rendering:crispEdges}"]
    rules += [f".{name}{{{css}}}" for css, name in drawing.class_by_css.items()]
    if is_recording:
        rules += _write_animation(frames)
    start = f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="{-MARGIN} {-MARGIN} {outer_width} {outer_height}">'
    return "\n".join([start, "<style>", *rules, "</style>", *body, "</svg>\n"])
