"""Renders an answer's Markdown as the conversation does, but to named styles, so that the rows suit every theme."""

from rich.style import Style

from sot_tui.screens.conversation.rendering import INDENT, EntryRenderer
from sot_tui.screens.conversation.values import RenderOptions
from sot_tui.screens.widgets.lines import StyledTextSpan

_STYLE_OF_ROLE = {
    "tool": "second",
    "note": "dim",
    "failed": "removed",
    "added": "added",
    "literal": "literal",
    "keyword": "keyword",
}
_FIRST_MARKER = 100
# Rich knows only real styles. So each role is given a colour number of its own, by which it is recognised afterwards.
_MARKERS = {role: Style(color=f"color({number})") for number, role in enumerate(_STYLE_OF_ROLE, _FIRST_MARKER)}
_STYLE_OF_MARKER = {marker.color: _STYLE_OF_ROLE[role] for role, marker in _MARKERS.items()}


def render_markdown(text: str, cells: int) -> list[tuple[StyledTextSpan, ...]]:
    """Return the rows of an untrusted text. There are none if it is too large to render."""
    renderer = EntryRenderer(RenderOptions(cells + len(INDENT), 0, _MARKERS), "")
    return [
        tuple(StyledTextSpan(segment.text, _name_style(segment.style)) for segment in line)
        for line in renderer.render_markdown(text)
    ]


def _name_style(style: Style | None) -> str:
    if style is None:
        return ""
    colour = _STYLE_OF_MARKER.get(style.color, "")
    # A span has one text style, so the one that changes the meaning most comes first.
    emphases = {"struck": style.strike, "strong": style.bold, "italic": style.italic, "underlined": style.underline}
    emphasis = next((name for name, is_set in emphases.items() if is_set), "")
    return f"{colour} {emphasis}".strip()
