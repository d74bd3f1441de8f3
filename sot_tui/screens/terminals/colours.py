"""The 16 ANSI colours for each theme, and pure functions that keep text readable on any background.

Contrast is measured as the WCAG ratio. An agent may have chosen its colours for another background, since windows of
different themes share its terminal. They are then lightened or darkened until they are readable.
"""

from textual.color import BLACK, WHITE, Color

from sot_tui.base.records import Record

MIN_CONTRAST = 4.5
_MIN_FAINT_CONTRAST = 3.0
"""On a dark background, an exact colour with this much contrast is taken to be faint on purpose."""

_DARK = (
    "7f8997 ff7b7b 7fd48a d9d08f 6cb2f7 b79df2 6fcbd3 d8dee9 8b95a4 ff9d9d a5e6ad efe7b0 9ccbfa d0bdfa 9fe2e8 f5f7fa"
)
_LIGHT = (
    "22272e b3261e 1c7030 6f6200 1c5fa8 6a45b5 0d6a76 59636e 626b76 c4322a 217a37 796b00 2769b3 7650c0 127380 3d454f"
)


class TerminalPalette(Record):
    """The colours used to draw an agent's terminal in one theme."""

    background: Color
    text: Color
    bars: Color
    dark: bool
    ansi_colours: tuple[Color, ...]

    def resolve_cell_colours(self, text: int | Color | None, ground: int | Color | None) -> tuple[Color, Color]:
        """Return the (foreground, background) colours to draw a cell with, adjusted so that the text is readable.

        `text` and `ground` are the colours that the program asked for: an ANSI number, an exact colour, or None for the
        default.
        """
        if isinstance(ground, int):
            # Black in a dark theme, and white in a light one, are drawn in the colour of the theme's own bars.
            bar_colours = {0} if self.dark else {7, 15}
            background = self.bars if ground in bar_colours else self.ansi_colours[ground]
        else:
            background = ground or self.background
        if isinstance(text, Color):
            if isinstance(ground, Color):  # the program has chosen both
                return text, background
            if ground is None:
                return _fit_to_default_background(text, background), background
            return ensure_readable_contrast(text, background), background
        foreground = self.text if text is None else self.ansi_colours[text]
        if contrast_ratio(foreground, background) < MIN_CONTRAST:
            best = max(self.background, self.text, key=lambda candidate: contrast_ratio(candidate, background))
            foreground = ensure_readable_contrast(best, background)
        return foreground, background


class OuterPalette(Record):
    """Leaves the default and the 16 colours to the user's terminal, whose background may be unknown."""

    background: Color | None

    def resolve_cell_colours(
        self, text: int | Color | None, ground: int | Color | None
    ) -> tuple[int | Color | None, int | Color | None]:
        if text is None and isinstance(ground, Color):
            return _choose_black_or_white(ground), ground
        if isinstance(text, Color) and ground is None and self.background is not None:
            return _fit_to_default_background(text, self.background), None
        return text, ground


def _fit_to_default_background(colour: Color, background: Color) -> Color:
    is_dark = _choose_black_or_white(background) == WHITE
    if is_dark and contrast_ratio(colour, background) >= _MIN_FAINT_CONTRAST:
        return colour
    return ensure_readable_contrast(colour, background)


def _choose_black_or_white(background: Color) -> Color:
    return max(BLACK, WHITE, key=lambda candidate: contrast_ratio(candidate, background))


def make_terminal_palette(ground: str, text: str, bars: str, *, dark: bool) -> TerminalPalette:
    """Build the terminal palette from a theme's background, text and panel colours."""
    background = Color.parse(ground)
    ansi_colours = tuple(
        ensure_readable_contrast(Color.parse(f"#{digits}"), background)
        for digits in (_DARK if dark else _LIGHT).split()
    )
    return TerminalPalette(
        background,
        ensure_readable_contrast(background + Color.parse(text), background),
        background + Color.parse(bars),
        dark,
        ansi_colours,
    )


def ensure_readable_contrast(colour: Color, background: Color) -> Color:
    """Lighten or darken a colour just enough to be readable on `background`."""
    extreme = _choose_black_or_white(background)
    steps = (colour.blend(extreme, step / 20) for step in range(20))
    return next((candidate for candidate in steps if contrast_ratio(candidate, background) >= MIN_CONTRAST), extreme)


def contrast_ratio(first: Color, second: Color) -> float:
    """Return the WCAG contrast ratio of two colours, from 1 to 21."""
    darker, lighter = sorted((_luminance(first), _luminance(second)))
    return (lighter + 0.05) / (darker + 0.05)


def _luminance(colour: Color) -> float:
    # The constants are those of WCAG's relative luminance for sRGB.
    red, green, blue = (
        part / 12.92 if part <= 0.04045 else ((part + 0.055) / 1.055) ** 2.4 for part in colour.normalized
    )
    return float(0.2126 * red + 0.7152 * green + 0.0722 * blue)
