"""The dashboard's dark, light, 16-colour and monochrome themes, offered alongside Textual's.

Each state's colour is its own variable, which a theme may set and which has a default in every other theme. Colour is
never the only cue: symbols and text carry the same information. The 16-colour theme uses the terminal's own colours,
whatever its background. The monochrome theme uses only bold, dim and reverse, and is used for `NO_COLOR`.
"""

from dataclasses import replace

from textual.color import Color
from textual.theme import Theme

from sot_tui.screens.terminals import colours

DEFAULT = "sot-dark"
"""The theme when the configuration names none."""
ANSI = "sot-ansi"
"""The theme of a terminal of 16 colours, when the configuration names none."""
MONO = "sot-mono"
"""The theme without any colour, for `NO_COLOR`."""

_STATE_COLOUR_NUMBERS = {
    "error": 1,
    "done": 2,
    "working": 4,
    "waiting": 4,
    "you": 5,
    "idle": 8,
    "silent": 8,
    "ended": 8,
    "stale": 8,
}
"""The ANSI colour number of each state. Amber is not among them: it is reserved for agents that ask a question."""
_CUSTOM_COLOURS = {
    "state-blocked": ("#f2b45c", "#a84c00"),
    "second": ("#a3aebc", "#4d5661"),
    "faint": ("#8b95a4", "#5f6873"),
    "literal": ("#6fcbd3", "#0d6a76"),
}
"""Custom colours, each for a dark and for a light background."""
_NAMES = (*_CUSTOM_COLOURS, *(f"state-{role}" for role in _STATE_COLOUR_NUMBERS))
_ANSI_NAMES = {
    "blocked": "yellow",
    "error": "red",
    "done": "green",
    "working": "cyan",
    "waiting": "cyan",
    "you": "magenta",
}

_DARK = Theme(
    name="sot-dark",
    dark=True,
    primary="#6cb2f7",
    secondary="#b79df2",
    accent="#6cb2f7",
    warning="#b79df2",
    error="#ff7b7b",
    success="#7fd48a",
    foreground="#d8dee9",
    background="#12151b",
    surface="#171b22",
    panel="#1b2029",
)
_LIGHT = Theme(
    name="sot-light",
    dark=False,
    primary="#1c5fa8",
    secondary="#6a45b5",
    accent="#1c5fa8",
    warning="#6a45b5",
    error="#b3261e",
    success="#1c7030",
    foreground="#22272e",
    background="#fbfbf9",
    surface="#f3f3ef",
    panel="#ecece6",
)
_ANSI = Theme(
    name="sot-ansi",
    ansi=True,
    primary="ansi_blue",
    secondary="ansi_magenta",
    accent="ansi_cyan",
    warning="ansi_magenta",
    error="ansi_red",
    success="ansi_green",
    foreground="ansi_default",
    background="ansi_default",
    surface="ansi_default",
    panel="ansi_default",
    boost="ansi_default",
    variables={
        "ansi-background": "ansi_default",
        "ansi-foreground": "ansi_default",
        "block-cursor-foreground": "ansi_black",
        "block-cursor-background": "ansi_cyan",
        "border": "ansi_blue",
        "border-blurred": "ansi_default",
        "scrollbar": "ansi_blue",
        "scrollbar-background": "ansi_default",
    },
)
_MONO = replace(
    _ANSI,
    name=MONO,
    **dict.fromkeys(("primary", "secondary", "accent", "warning", "error", "success"), "ansi_default"),  # type: ignore[arg-type]
    variables=dict.fromkeys(
        (
            *_NAMES,
            "ansi-background",
            "ansi-foreground",
            "border",
            "border-blurred",
            "scrollbar",
            "scrollbar-hover",
            "scrollbar-active",
            "scrollbar-background",
            "scrollbar-background-hover",
            "scrollbar-background-active",
            "block-cursor-background",
            "block-cursor-foreground",
            "input-cursor-background",
            "input-selection-background",
            "link-color",
            "link-color-hover",
            "link-background-hover",
        ),
        "ansi_default",
    ),
)
CUSTOM_THEMES = (_DARK, _LIGHT, _ANSI, _MONO)
"""The themes that are registered beside Textual's own."""


def get_terminal_palette_for_theme(theme: Theme) -> colours.TerminalPalette | None:
    """Return the palette for agent terminals in a theme, or None if the theme uses the user's terminal colours."""
    if theme.ansi:
        return None
    if theme.name not in _PALETTES:
        variables = theme.to_color_system().generate()
        _PALETTES[theme.name] = colours.make_terminal_palette(
            variables["background"], variables["foreground"], variables["panel"], dark=theme.dark
        )
    return _PALETTES[theme.name]


_PALETTES: dict[str, colours.TerminalPalette] = {}


def build_state_colour_variables(theme: Theme) -> dict[str, str]:
    """Return the dashboard's colour variables for any theme, adjusted to be readable on its background."""
    palette = get_terminal_palette_for_theme(theme)
    if palette is None:
        return {name: f"ansi_{_ANSI_NAMES.get(name.removeprefix('state-'), 'default')}" for name in _NAMES}
    custom = {
        name: colours.ensure_readable_contrast(Color.parse(dark if theme.dark else light), palette.background).hex
        for name, (dark, light) in _CUSTOM_COLOURS.items()
    }
    return custom | {
        f"state-{role}": palette.ansi_colours[number].hex for role, number in _STATE_COLOUR_NUMBERS.items()
    }
