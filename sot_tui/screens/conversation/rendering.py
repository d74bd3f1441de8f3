"""Renders conversation entries to lines. The text is untrusted: no control character, link or markup gets through."""

import os
import time
from collections.abc import Mapping, Sequence
from io import StringIO
from itertools import starmap
from typing import Any, ClassVar

from pygments.token import Comment, Generic, Keyword, Number, String
from rich import markdown
from rich.console import Console, ConsoleOptions, RenderResult
from rich.segment import Segment
from rich.style import Style
from rich.syntax import ANSISyntaxTheme, Syntax
from rich.table import Table
from rich.theme import Theme
from textual.strip import Strip

from sot_tui.agents.transcripts.reading import entries
from sot_tui.agents.transcripts.reading.entries import TRIED, TranscriptEntry
from sot_tui.base.plurals import pluralize
from sot_tui.screens import show
lazy from sot_tui.screens.conversation.values import RenderOptions

MARKDOWN_CHARS = 30_000
MARKDOWN_TOKENS = 5000
"""Size limits for Markdown. A larger message would take seconds to render, so it is shown as plain text."""
OUTPUT_LINES = 12
INDENT = "  "
BLANK = Strip([], 0)
_NOUNS = {entries.READ: "file", entries.EDITED: "file", entries.RAN: "command", entries.SEARCHED: "time"}


class _LeftAlignedHeading(markdown.Heading):
    LEVEL_ALIGN: ClassVar = {}


class _ThemedCodeBlock(markdown.CodeBlock):
    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        roles = {Keyword: "keyword", String: "literal", Number: "literal", Comment: "note"}
        roles |= {Generic.Inserted: "added", Generic.Deleted: "failed"}
        theme = ANSISyntaxTheme({token: console.get_style(role) for token, role in roles.items()})
        code = str(self.text).rstrip()
        yield Syntax(code, self.lexer_name, theme=theme, word_wrap=True, padding=(0, 0, 0, len(INDENT)))


class _CompactTable(markdown.TableElement):
    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        for table in super().__rich_console__(console, options):
            if isinstance(table, Table):
                table.show_edge = False
                for column in table.columns:
                    column.overflow = "fold"
            yield table


class _ChatMarkdown(markdown.Markdown):
    """Markdown as in a chat: line breaks are kept, and HTML and images are shown as text."""

    elements: ClassVar = markdown.Markdown.elements | {
        "heading_open": _LeftAlignedHeading,
        "fence": _ThemedCodeBlock,
        "code_block": _ThemedCodeBlock,
        "table_open": _CompactTable,
    }

    def __init__(self, text: str) -> None:
        super().__init__(text, hyperlinks=False)
        for block in self.parsed:
            if block.type == "html_block":
                block.type = "code_block"
            _restore_signs_of_code(block.children or [])
            for token in block.children or ():
                if token.type == "image":
                    token.content = f"{token.content} ({token.attrs.get('src')})"
                if token.type in {"html_inline", "image"} or token.markup == "autolink":
                    token.type = "text"
                    token.tag = ""
                    token.nesting = 0
                    token.children = None
                elif token.type == "softbreak":
                    token.type = "hardbreak"
                token.content = _sanitize_text(token.content)  # the parser has decoded entities such as &#x202e;


def _restore_signs_of_code(tokens: Sequence[Any]) -> None:
    """Show as text what the parser has taken for emphasis in `__init__.py`, `a*b*c` or `src/*.ts and test/*.ts`."""
    is_code: list[bool] = []
    for position, token in enumerate(tokens):
        if token.type in {"em_open", "strong_open"}:
            before = tokens[position - 1].content[-1:] if position else ""
            after = tokens[position + 1].content[:1]
            is_inside_name = before == "/" or (before.isascii() and before.isalnum())
            is_pattern = (token.markup, after) in {("*", "."), ("*", "/")}
            is_code.append(token.markup == "__" or is_inside_name or is_pattern)
            is_restored = is_code[-1]
        else:
            is_restored = token.type in {"em_close", "strong_close"} and is_code.pop()
        if is_restored:
            token.type = "text"
            token.tag = ""
            token.nesting = 0
            token.content = token.markup


def _sanitize_text(text: str) -> str:
    return "\n".join(map(show.sanitize_long_line, text.replace("\r\n", "\n").split("\n")))


def preload_markdown_renderer() -> None:
    """Preload the Markdown parser and syntax highlighter, so that the first message renders quickly."""
    _ChatMarkdown("*a* [b](c)\n\n- `d`")
    Syntax("", "python").highlight("pass")


class EntryRenderer:
    """Renders conversation entries for one width and theme."""

    def __init__(self, options: RenderOptions, speaker: str) -> None:
        self._width = max(4, options.width - len(INDENT))
        self._styles = options.styles
        self._speakers = {entries.PROMPT: "You", entries.ANSWER: speaker, entries.MAIL: "Message"}
        self._console = Console(
            file=StringIO(), width=self._width, theme=_build_markdown_theme(options.styles), legacy_windows=False
        )

    def render_message(self, entry: TranscriptEntry) -> list[Strip]:
        """Render a message under a heading with its speaker and time. Notices are rendered without a heading."""
        if entry.kind == entries.NOTE:
            return self._render_plain_text(entry.text, "failed" if entry.failed else "note")
        name = Segment(self._speakers[entry.kind], self._styles["agent" if entry.kind == entries.ANSWER else "you"])
        heading = Strip([name, Segment(_format_time_suffix(entry.at), self._styles["note"])])
        body = [Strip([Segment(INDENT), *line]) for line in self.render_markdown(entry.text)]
        return [heading, *(body or self._render_plain_text(entry.text))]

    def render_markdown(self, text: str) -> list[list[Segment]]:
        """Render Markdown without indent. Returns no lines for a text that is too large."""
        parsed = _ChatMarkdown(_sanitize_text(text)) if len(text) <= MARKDOWN_CHARS else None
        if parsed is None or len(parsed.parsed) > MARKDOWN_TOKENS:
            return []
        lines = self._console.render_lines(parsed, pad=False)
        filled = [number for number, line in enumerate(lines) if any(segment.text.strip() for segment in line)]
        return lines[filled[0] : filled[-1] + 1] if filled else []

    def render_call_summary(self, calls: Sequence[TranscriptEntry], failures: int, *, is_open: bool) -> Strip:
        """Render consecutive tool calls as one line, such as "▸ Read 4 files · Ran pytest -q"."""
        subjects: dict[str, list[str]] = {}
        for call in calls:
            verb_subjects = subjects.setdefault(call.verb, [])
            if _NOUNS.get(call.verb) == "file":
                # A call can name several files, one on each line. A file counts once, however many calls name it.
                new_paths = [path for path in call.text.split("\n") if path not in verb_subjects]
                verb_subjects.extend(new_paths)
            else:
                verb_subjects.append(call.text)
        described = " · ".join(starmap(_describe_tool_calls, subjects.items()))
        text = f"▾ {pluralize(len(calls), 'tool call')}" if is_open else f"▸ {described}"
        failed = f" · {failures} failed" if failures else ""
        text = show.fit_to_width(show.sanitize(text), self._width - len(failed)).rstrip()
        return Strip([Segment(INDENT + text, self._styles["tool"]), Segment(failed, self._styles["failed"])])

    def render_tool_call(self, call: TranscriptEntry, result: TranscriptEntry | None) -> list[Strip]:
        """Render an expanded tool call, with the first and last lines of its output."""
        lines = self._render_plain_text(f"{call.verb} {call.text}", "failed" if call.verb == TRIED else "", depth=2)
        output = self._render_plain_text(result.text, "note", depth=3) if result and result.text.strip() else []
        if len(output) > OUTPUT_LINES + 1:
            output[OUTPUT_LINES // 2 : -OUTPUT_LINES // 2] = self._render_plain_text("…", "note", depth=3)
        return lines + output

    def _render_plain_text(self, text: str, role: str = "", depth: int = 1) -> list[Strip]:
        width = self._width - len(INDENT) * (depth - 1)
        style = self._styles.get(role)
        lines = (
            line for paragraph in _sanitize_text(text.rstrip()).split("\n") for line in show.wrap_text(paragraph, width)
        )
        return [Strip([Segment(INDENT * depth + line, style)]) for line in lines]


def _describe_tool_calls(verb: str, subjects: list[str]) -> str:
    if len(subjects) > 1:
        return f"{verb} {pluralize(len(subjects), _NOUNS.get(verb, 'tool'))}"
    subject = os.path.basename(subjects[0]) if _NOUNS.get(verb) == "file" else subjects[0]
    return " ".join([verb, *subject.split()])


def _format_time_suffix(at: float) -> str:
    if not at:
        return ""
    local = time.localtime(at)
    return time.strftime(", %H:%M" if local[:3] == time.localtime()[:3] else ", %Y-%m-%d %H:%M", local)


def _build_markdown_theme(styles: Mapping[str, Style]) -> Theme:
    bold = Style(bold=True)
    note = styles["note"]
    markdown_styles = {f"h{level}": bold for level in range(2, 7)} | {
        "code": styles["literal"],
        "code_block": Style(),
        "block_quote": styles["tool"] + Style(italic=True),
        "list": Style(),
        "item.number": Style(),
        "hr": note,
        "link": Style(underline=True),
        "link_url": note,
        "table.border": note,
        "table.header": bold,
    }
    return Theme({**styles, **{f"markdown.{name}": style for name, style in markdown_styles.items()}})
