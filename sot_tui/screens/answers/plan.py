"""Renders an agent's plan as Markdown, but only if the result shows every word of the plan.

Markdown has many ways to hide text: link titles, unused link definitions, surplus table cells, words after a code
fence, deep nesting. One check covers them all: it compares the letters and digits of the source with those of the
result.
"""

import re
from collections import Counter

from pygments.lexers import find_lexer_class_by_name
from pygments.util import ClassNotFound
from rich.style import Style
from textual.content import Content
lazy from rich.segment import Segment

from sot_tui.screens import show
from sot_tui.screens.conversation.rendering import INDENT, EntryRenderer
from sot_tui.screens.conversation.values import RenderOptions

_COLOURS = {
    "tool": "$second",
    "note": "$faint",
    "failed": "$state-error",
    "added": "$state-done",
    "literal": "$literal",
    "keyword": "$primary",
}
_STYLES = {role: Style(color=f"color({number})") for number, role in enumerate(_COLOURS)}
"""The renderer needs real colours. These stand in for the theme's variables, so the result suits every theme."""
_VARIABLES = {_STYLES[role].color: variable for role, variable in _COLOURS.items()}
_FENCE = re.compile(r"^ *(?:```+|~~~+)([\w+#-]+) *$", re.MULTILINE)
"""Captures the language of a fenced code block, as in `~~~python`."""
_ITEM_NUMBER = re.compile(r" +\d+ ")
"""The number of a list item as it is rendered, such as ` 1 `."""
_LINK_DEFINITION = re.compile(r"^[\W\d]*\[[^\]]*\]:", re.MULTILINE)
"""A Markdown link definition, such as `[docs]: https://example.com`."""


def render_plan(source: str, width: int) -> list[Content]:
    """Render an agent's plan from Markdown. Return an empty list if that would hide any of its text."""
    # A link definition is not rendered as text.
    if _LINK_DEFINITION.search(source):
        return []
    lines = EntryRenderer(RenderOptions(width + len(INDENT), 0, _STYLES), "").render_markdown(source)
    rows = [
        Content.assemble(
            *((_segment_text_with_list_number_dot(segment), _segment_style(segment)) for segment in line)
        ).rstrip()
        for line in lines
    ]
    # The name of a known language is shown as highlighting, so it does not count as hidden.
    languages = "".join(filter(_is_known_code_language, _FENCE.findall(source)))
    written = _count_alphanumerics("".join(map(show.sanitize_long_line, source.split("\n"))))
    hidden = written - _count_alphanumerics("".join(row.plain for row in rows)) - _count_alphanumerics(languages)
    return [] if hidden else rows


def _segment_text_with_list_number_dot(segment: Segment) -> str:
    """Return a segment's text. If it is a list item's number, add back the dot that rendering dropped.

    Without the dot, a step of a plan would look like a numbered answer.
    """
    return f"{segment.text[1:-1]}. " if _ITEM_NUMBER.fullmatch(segment.text) else segment.text


def _count_alphanumerics(text: str) -> Counter[str]:
    return Counter(filter(str.isalnum, text))


def _is_known_code_language(name: str) -> bool:
    try:
        find_lexer_class_by_name(name)
    except ClassNotFound:
        return False
    return True


def _segment_style(segment: Segment) -> str:
    style = segment.style or Style()
    attributes = [name for name in ("bold", "italic", "underline", "strike") if getattr(style, name)]
    return " ".join(filter(None, [*attributes, _VARIABLES.get(style.color)]))
