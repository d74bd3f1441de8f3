"""Splits a changelog in Markdown, reStructuredText or plain text into its headings and whole entries."""

import re

from sot_tui.base.records import Record

FILE_NAMES = r"change[-_ ]?log|changes|history|news|release[-_ ]?notes|releases|whatsnew"
_BULLET = re.compile(r"\s*(?:[-*+•]|\d+[.)])\s")
"""The start of a list item, such as `- Fixed` or `1. Fixed`."""
_LINK = re.compile(r"\[[^]]+\]:\s|\.\. _")
"""A link definition, such as `[1.2.0]: https://example.com` or `.. _docs:`."""
_FENCE = re.compile(r"\s*(`{3,}|~{3,})[^`]*")
"""The line that opens a code block, such as `~~~python`."""
_TILDE_FENCE = "~~~"
_RULE = re.compile(r"([#*=~^+\"'-])\1{2,}\s*")
"""A rule, or the line above or below a heading, such as `=====`."""
_RULE_LEVELS = {"#": 0, "*": 0, "=": 1, "-": 2, "~": 3}
_PLAIN_VERSION = re.compile(r"(?i)\[?(?:(?:v|version )?\d+\.\d+|(?:un)?released\b).{0,40}\s*")
"""A release's heading without markup, such as `1.2.0 (2026-01-31)` or `Unreleased`."""
_PLAIN_LABEL = re.compile(r"(?:\*\*[^*]+\*\*:?|\w[\w &/]{0,30}:)\s*")
"""A label that serves as a heading, such as `**Fixed**` or `Bug fixes:`."""

Section = tuple[str, ...]
"""The headings above a block, from the outermost, each in lower case and without punctuation."""


class Block(Record):
    """A heading, a link's definition, or an entry with all its paragraphs, code and nested lists."""

    section: Section
    """The headings above the block. A heading is the first block of its own section, so it is included."""
    text: str
    is_heading: bool
    gap: str
    """The blank lines above it."""

    @property
    def key(self) -> tuple[Section, str]:
        """What identifies the block in another version of the file. A heading is identified by its section alone."""
        return self.section, "" if self.is_heading else self.text.rstrip()

    @property
    def is_bullet(self) -> bool:
        return bool(_BULLET.match(self.text))

    @property
    def is_link(self) -> bool:
        return bool(_LINK.match(self.text))

    @property
    def kind(self) -> tuple[bool, bool, bool]:
        """The block's shape, by which the blank lines between new neighbours are chosen."""
        return self.is_heading, self.is_bullet, self.is_link


def parse_blocks(text: str) -> list[Block]:
    """Split a changelog into blocks, keeping each block's text and the blank lines above it unchanged.

    A line continues the entry above it unless it is a heading or begins an entry. Inside fenced code, it always does.
    """
    lines = re.findall(r".*\n|.+", text)
    blocks = list[Block]()
    # The headings above the current line, by level.
    headings: dict[int, str] = {}
    gap = ""
    fence = ""
    index = 0
    while index < len(lines):
        line = lines[index]
        if not line.strip():
            gap += line
            index += 1
            continue
        entry = blocks[-1] if blocks and not blocks[-1].is_heading else None
        heading = None if fence else _read_heading(lines[index : index + 3], is_apart=bool(gap or not entry))
        if heading:
            level, name, length = heading
            headings = {outer: title for outer, title in headings.items() if outer < level}
            headings[level] = _name_section(name)
            source = "".join(lines[index : index + length])
            blocks.append(Block(tuple(headings.values()), source, is_heading=True, gap=gap))
            index += length
        else:
            if entry and (fence or not _begins_entry(line, entry)):
                blocks[-1] = entry.replace(text=entry.text + gap + line)
            else:
                blocks.append(Block(tuple(headings.values()), line, is_heading=False, gap=gap))
            fence = _follow_fence(fence, line)
            index += 1
        gap = ""
    return blocks


def _follow_fence(fence: str, line: str) -> str:
    """Return the marker of the code block that is open after `line`, or ""."""
    if fence:
        return "" if line.strip().startswith(fence) else fence
    opening = _FENCE.fullmatch(line)
    return opening[1] if opening else ""


def _begins_entry(line: str, previous: Block) -> bool:
    indent = len(line) - len(line.lstrip())
    is_nested = previous.is_bullet and indent > len(previous.text) - len(previous.text.lstrip())
    return bool(_BULLET.match(line) or _LINK.match(line)) and not is_nested


def _read_heading(lines: list[str], *, is_apart: bool) -> tuple[int, str, int] | None:
    """Return the level, name and number of lines of the heading with which `lines` begin, or None if there is none.

    A lower level is further out: -1 is a title between two rules, 0 to 6 are underlined and `#` headings, 7 is a bare
    version and 8 a label such as "Fixes:". All but `#` headings must be `is_apart` from the entry above them.
    """
    first, second, third = [*lines, "", ""][:3]
    if match := re.match(r"(#{1,6})\s+\S", first):
        return len(match[1]), first, 1
    if not is_apart or _BULLET.match(first) or _LINK.match(first):
        return None
    if _RULE.fullmatch(first):
        is_overline = third == first and bool(second.strip()) and first.strip() != _TILDE_FENCE
        return (-1, second, 3) if is_overline else None
    if _RULE.fullmatch(second) and second.strip() != _TILDE_FENCE:
        return _RULE_LEVELS.get(second[0], 4), first, 2
    if _PLAIN_VERSION.fullmatch(first):
        return 7, first, 1
    # "Fixes:" heads a list. "Example:" above a paragraph or code is a part of an entry.
    if _PLAIN_LABEL.fullmatch(first) and _BULLET.match(second if second.strip() else third):
        return 8, first, 1
    return None


def _name_section(heading: str) -> str:
    """Reduce a heading to its lower-case words. All the usual titles of a changelog get the same name."""
    name = " ".join(re.findall(r"\w+", re.sub(r"\]\(.*?\)", "", heading).lower()))
    return "changelog" if re.fullmatch(FILE_NAMES, name) else name
