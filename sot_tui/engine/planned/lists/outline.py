"""Turns Markdown into a tree of headings, list items and other blocks, each with its lines.

markdown-it finds the blocks. Items are nested by their indentation, because people indent less than CommonMark asks.

For example:

    # Shop                       HEADING "Shop"
    1. [ ] Add a cart              ITEM "Add a cart", with an open box
      - Keep it in a cookie          ITEM "Keep it in a cookie"; CommonMark would need three spaces to nest it

    Later:                         LABEL "Later:"
    - [x] Add search                 ITEM "Add search", with a ticked box
"""

import re
import textwrap
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from markdown_it import MarkdownIt

from sot_tui.base.errors import UsageError
from sot_tui.engine.planned.lists import vocabulary

HEADING = "heading"
LABEL = "label"
ITEM = "item"
TEXT = "text"
"""The kinds of block. A label is a line such as `Later:` or `**Phase 1**`, which heads only the list below it."""

_MAX_BLOCKS = 3000
_MAX_DEPTH = 60
_BULLET = re.compile(
    r"^(?:(?:[-*+•◦▪‣●○–—]|\d{1,3}[.)])(?:\s+|$)(?![-*] [-*])"
    r"|[-*](?=\[.?\])|-(?=[^\W\d]{2}|\w$)|(?=\[[ xX]\] |[☐⬜☑☒✅]))"
)
_LINE_START = re.compile(r"(?m)^[^\w\n]*(?:\d{1,3}[.)][^\w\n]*)?(?:[xX][^\w\n]*)?")
"""What comes before a line's words: its indentation, bullet or number, and box."""
_TIGHT_HEADING = re.compile(r"(?m)^(#{2,6}|#(?=[A-Z][a-z]))(?=\w)")
_BOX = re.compile(
    r"(?:\[(?P<mark>[ xX~/!?>✓✔✅-]?| ?[xX] ?)\](?![(\[:])|(?P<sign>[☐⬜🔲☑☒]))\ufe0f?(?P<star>\\?\*(?=\s))?\s*"
)
_LABEL = re.compile(r"(\*\*|__)[^*]{1,80}\1[^\w]{0,3}|.{1,80}[:：][*_]*")
_FRONT_MATTER = re.compile(r"\A(\s*)---(\n\w[\w-]*:.*?\n)---(?=\n)", re.DOTALL)
_TABLE_RULE = re.compile(r"(?=.*\|)(?=.*-)[\s|:-]+")


class Box(Enum):
    OPEN = auto()
    TICKED = auto()
    CANCELLED = auto()


def _read_box(mark: str, number: str) -> Box:
    if mark.strip() in set("xX✓✔✅☑"):
        return Box.TICKED
    # Kiro marks a numbered task that is under way with `[-]`. Others mean "cancelled" by it.
    if mark in {"-", "☒"} and not number:
        return Box.CANCELLED
    return Box.OPEN


@dataclass(eq=False)
class Block:
    """A node of the outline: a heading, a label, a list item or a piece of text, with the blocks nested in it.

    Blocks compare by identity, so they serve as keys although they are mutable.
    """

    kind: str
    line: int
    """The number of the block's first line, counted from 1. The root, which is the whole document, has 0."""
    lines: dict[int, str]
    """The block's own lines by number, without those of its children."""
    depth: int = 0
    """A heading's level, or an item's indentation."""
    parent: Block | None = None
    children: list[Block] = field(default_factory=list)

    def __post_init__(self) -> None:
        first = self.lines.get(self.line, "")
        words = first.lstrip()
        if self.kind == ITEM:
            words = _BULLET.sub("", words)
        elif self.kind == HEADING:
            words = words.lstrip("#").lstrip()
        self._margin = len(first) - len(words) if self.kind == ITEM else 0
        box = _BOX.match(words)
        self.words = words[box.end() if box else 0 :].strip()
        """The first line, without its marker and checkbox."""
        self.number = vocabulary.read_number(self.words)
        """The number in the block's text, such as `2.1` or `T004`. An ordered list's own numbers do not count."""
        self.box = _read_box(box["mark"] or box["sign"] or "", self.number) if box else None
        self.is_starred = bool(box and box["star"])
        """Whether a star follows the checkbox, which marks the task as optional."""
        self.is_title = False
        """Whether this heading spans the whole list. A title such as "Ideas" or "Notes" leaves nothing out."""

    @property
    def is_section(self) -> bool:
        return self.kind in {HEADING, LABEL}

    @property
    def is_table(self) -> bool:
        return self.kind == TEXT and bool(_TABLE_RULE.fullmatch(self.lines.get(self.line + 1, "")))

    def begins_with(self, pattern: re.Pattern[str]) -> bool:
        return pattern.match(vocabulary.to_plain(self.words)) is not None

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
    joined = []
    for number, line in sorted(lines.items()):
        if number - 1 not in lines:
            joined.append("")
        joined.append(re.sub(rf"^ {{0,{margin}}}", "", line))
    return "\n".join(joined).strip("\n")


def split_lines(text: str) -> list[str]:
    """Return the lines, indented with spaces. A code fence around them all, as a chat adds it, is removed."""
    text = re.sub(r"\r\n?", "\n", text.removeprefix("\ufeff"))
    text = re.sub(r"\x1b\[[\d;]*m", "", text)  # colours, in a list that a command printed
    if fenced := re.fullmatch(r"(?s)(\s*)(`{3,})(?:md|markdown)?(\n.*\n)\2\s*", text):
        text = fenced[1] + fenced[3]
    text = re.sub(r"(?m)^[^\S\n]+", lambda space: " " * len(space[0].expandtabs(4)), text)
    # Text that was copied from a web page has no-break spaces. Those in the words themselves are the user's.
    text = _LINE_START.sub(lambda start: re.sub(r"[^\S\t]", " ", start[0]), text)
    return [line.rstrip() for line in textwrap.dedent(text).split("\n")]


def parse_outline(lines: list[str]) -> Block:
    """Return the document as a block. Comments and rules are dropped. Raises UsageError."""
    root = Block(HEADING, 0, {})
    # The path from the root to the last block. A new block goes below the deepest one that can contain it.
    path = [root]
    blocks = _find_blocks(lines)
    if len(blocks) > _MAX_BLOCKS:
        raise UsageError(f"the list has more than {_MAX_BLOCKS:,} items and paragraphs; split it")
    for block, following in zip(blocks, [*blocks[1:], root], strict=False):
        for part in _split_off_label(block, following):
            while len(path) > 1 and not _can_contain(path[-1], part):
                path.pop()
            if len(path) > _MAX_DEPTH:
                raise UsageError(f"line {part.line} is nested too deeply")
            path[-1].adopt(part)
            path.append(part)
    outermost = [block for block in root.children if block.kind != TEXT]
    if len(outermost) == 1 and outermost[0].is_section:
        outermost[0].is_title = True
    return root


def _split_off_label(block: Block, following: Block) -> list[Block]:
    """Make a paragraph's last line a block of its own, if it heads the list that follows."""
    number = max(block.lines)
    if not (block.kind == TEXT and following.kind == ITEM and _LABEL.fullmatch(block.lines[number])):
        return [block]
    label = Block(LABEL, number, {number: block.lines.pop(number)})
    return [block, label] if block.lines else [label]


def _can_contain(outer: Block, inner: Block) -> bool:
    """Return whether `inner`, which comes later in the text, is nested in `outer`.

    A heading contains everything up to the next heading of its level. A label contains only items. An item contains
    what is indented below it, and a code fence at any indentation.
    """
    if outer.kind == HEADING:
        return inner.kind != HEADING or inner.depth > outer.depth
    if outer.kind == TEXT or inner.kind == HEADING:
        return False
    if inner.kind == ITEM:
        # Numbers may be aligned at their right end.
        return outer.kind == LABEL or inner.depth >= outer.depth + 2
    return outer.kind == ITEM and (inner.depth > outer.depth or inner.words.startswith(("```", "~~~")))


def _find_blocks(lines: list[str]) -> list[Block]:
    """Return the blocks in the order of the text, not yet nested. Raises UsageError.

    The Markdown parser sees each line without its indentation and every bullet as `- `, so it only finds where blocks
    begin and end. Front matter is disguised as a code fence.
    """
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
        # An unclosed fence would silently swallow the headings and items after it.
        is_unclosed = token.type == "fence" and end - start - len(token.content.splitlines()) < 2
        if is_unclosed and re.search(r"(?m)^[-#]+ ", token.content):
            raise UsageError(f"the code block on line {start + 1} is not closed")
        # A token that begins inside the previous block, such as an item's paragraph, only extends that block.
        if blocks and start + 1 in blocks[-1].lines:
            blocks[-1].lines |= own
        elif token.type == "list_item_open":
            blocks.append(Block(ITEM, start + 1, {start + 1: lines[start]}, indent))
        elif token.type == "heading_open" and indent < 2:
            blocks.append(Block(HEADING, start + 1, {start + 1: lines[start]}, int(token.tag[1])))
        else:
            blocks.append(Block(TEXT, start + 1, own, indent))
    return blocks
