"""Turns Markdown into a tree of headings, list items and other blocks, each with its lines.

markdown-it finds the blocks. Items are nested by their indentation, because people indent less than CommonMark asks.
"""

from __future__ import annotations

import re
import textwrap
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from markdown_it import MarkdownIt

from sot_tui.base.errors import UsageError

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

HEADING, LABEL, ITEM, TEXT = "heading", "label", "item", "text"
"""The kinds of block. A label is a line such as `Later:` or `**Phase 1**`, which heads only the list below it."""

_MAX_BLOCKS, _MAX_DEPTH = 3000, 60
_BULLET = re.compile(
    r"^(?:(?:[-*+•◦▪‣●○–—]|\d{1,3}[.)])(?:\s+|$)(?![-*] [-*])"
    r"|[-*](?=\[.?\])|-(?=[^\W\d]{2}|\w$)|(?=\[[ xX]\] |[☐⬜☑☒✅]))"
)
_TIGHT_HEADING = re.compile(r"(?m)^(#{2,6}|#(?=[A-Z][a-z]))(?=\w)")
_BOX = re.compile(
    r"(?:\[(?P<mark>[ xX~/!?>✓✔✅-]?| ?[xX] ?)\](?![(\[:])|(?P<sign>[☐⬜🔲☑☒]))\ufe0f?(?P<star>\\?\*(?=\s))?\s*"
)
_LABEL = re.compile(r"(\*\*|__)[^*]{1,80}\1[^\w]{0,3}|.{1,80}[:：][*_]*")
_FRONT_MATTER = re.compile(r"\A(\s*)---(\n\w[\w-]*:.*?\n)---(?=\n)", re.DOTALL)


@dataclass(eq=False)
class Block:
    kind: str
    line: int
    """Counted from 1. It is 0 for the whole document."""
    lines: dict[int, str]
    """Its own lines by number, without those of its children."""
    depth: int = 0
    """A heading's level, or an item's indentation."""
    parent: Block | None = None
    children: list[Block] = field(default_factory=list)

    def __post_init__(self) -> None:
        first = self.lines.get(self.line, "")
        words = re.sub({ITEM: _BULLET.pattern, HEADING: r"^#+\s*"}.get(self.kind, "^$"), "", first.lstrip())
        box = _BOX.match(words)
        self.words = words[box.end() if box else 0 :].strip()
        """The first line, without its marker and checkbox."""
        self.box = box and ((box["mark"] or box["sign"] or "").strip() or " ")
        self.is_starred = bool(box and box["star"])
        self._margin = len(first) - len(words) if self.kind == ITEM else 0

    def walk(self) -> Iterator[Block]:
        """Yield the blocks below this one, in the order of the text."""
        for child in self.children:
            yield child
            yield from child.walk()

    @property
    def ancestors(self) -> list[Block]:
        return [*self.parent.ancestors, self.parent] if self.parent else []

    @property
    def items(self) -> list[Block]:
        return [child for child in self.children if child.kind == ITEM]

    def adopt(self, child: Block) -> None:
        if child.parent:
            child.parent.children.remove(child)
        child.parent = self
        self.children.append(child)

    def collect_lines(self, without: Container[Block] = ()) -> dict[int, str]:
        lines = dict(self.lines)
        for child in self.children:
            if child not in without:
                lines |= child.collect_lines(without)
        return lines

    def format(self, without: Container[Block] = ()) -> str:
        """Return the block and its children as a text of its own."""
        return join_lines(self.collect_lines(without) | {self.line: self.words}, self._margin)


def join_lines(lines: Mapping[int, str], margin: int = 0) -> str:
    """Join numbered lines, with an empty one wherever some are missing."""
    dedented = {number: re.sub(rf"^ {{0,{margin}}}", "", line) for number, line in sorted(lines.items())}
    return "\n".join("\n" * (number - 1 not in lines) + line for number, line in dedented.items()).strip("\n")


def split_lines(text: str) -> list[str]:
    """Return the lines, indented with spaces. A code fence around them all, as a chat adds it, is removed."""
    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    text = re.sub(r"\x1b\[[\d;]*m", "", text)  # colours, in a list that a command printed
    if fenced := re.fullmatch(r"(?s)(\s*)(`{3,})(?:md|markdown)?(\n.*\n)\2\s*", text):
        text = fenced[1] + fenced[3]
    text = re.sub(r"(?m)^[^\S\n]+", lambda space: " " * len(space[0].expandtabs(4)), text)
    return [line.rstrip() for line in textwrap.dedent(text).split("\n")]


def parse_outline(lines: list[str]) -> Block:
    """Return the document as a block. Comments and rules are dropped. Raises UsageError."""
    root = Block(HEADING, 0, {})
    path, blocks = [root], _find_blocks(lines)
    if len(blocks) > _MAX_BLOCKS:
        raise UsageError(f"the list has more than {_MAX_BLOCKS:,} items and paragraphs; split it")
    for block, following in zip(blocks, [*blocks[1:], root], strict=False):
        if block.kind == TEXT and following.kind == ITEM and _LABEL.fullmatch(last := block.lines[max(block.lines)]):
            label = Block(LABEL, max(block.lines), {max(block.lines): last})
            del block.lines[label.line]
            parts = [block, label] if block.lines else [label]
        else:
            parts = [block]
        for part in parts:
            while len(path) > 1 and not _can_contain(path[-1], part):
                path.pop()
            if len(path) > _MAX_DEPTH:
                raise UsageError(f"line {part.line} is nested too deeply")
            path[-1].adopt(part)
            path.append(part)
    return root


def _can_contain(outer: Block, inner: Block) -> bool:
    if outer.kind == HEADING:
        return inner.kind != HEADING or inner.depth > outer.depth
    if outer.kind == TEXT or inner.kind == HEADING:
        return False
    if inner.kind == ITEM:
        # Numbers may be aligned at their right end.
        return outer.kind == LABEL or inner.depth >= outer.depth + 2
    return outer.kind == ITEM and (inner.depth > outer.depth or inner.words.startswith(("```", "~~~")))


def _find_blocks(lines: list[str]) -> list[Block]:
    """The parser sees each line without its indentation, and every item as `- `."""
    source = "\n".join(_BULLET.sub("- ", line.lstrip()) for line in lines)
    source = _FRONT_MATTER.sub(r"\1````\2````", _TIGHT_HEADING.sub(r"\1 ", source))
    blocks: list[Block] = []
    for token in MarkdownIt("commonmark").enable("table").disable(["code", "reference", "inline"]).parse(source):
        is_comment = token.type == "html_block" and token.content.startswith("<!--")
        if is_comment or not token.map or token.type in {"inline", "hr"} or token.type.endswith("list_open"):
            continue
        start, end = token.map
        own = {number + 1: lines[number] for number in range(start, min(end, len(lines)))}
        indent = len(lines[start]) - len(lines[start].lstrip())
        is_unclosed = token.type == "fence" and end - start - len(token.content.splitlines()) < 2
        if is_unclosed and re.search(r"(?m)^[-#]+ ", token.content):
            raise UsageError(f"the code block on line {start + 1} is not closed")
        if blocks and start + 1 in blocks[-1].lines:
            blocks[-1].lines |= own
        elif token.type == "list_item_open":
            blocks.append(Block(ITEM, start + 1, {start + 1: lines[start]}, indent))
        elif token.type == "heading_open" and indent < 2:
            blocks.append(Block(HEADING, start + 1, {start + 1: lines[start]}, int(token.tag[1])))
        else:
            blocks.append(Block(TEXT, start + 1, own, indent))
    return blocks
