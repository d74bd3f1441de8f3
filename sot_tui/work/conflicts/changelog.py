"""Merges changelogs by their entries instead of by lines. No I/O.

Git splits two entries that share a line, and files an entry under a version that was released meanwhile without even
reporting a conflict. Here the entries that a branch adds go whole into their sections of the target's text.
"""

from __future__ import annotations

import re
from collections import Counter
from itertools import pairwise

from sot_tui.base.light_typing import NamedTuple

_NAME = r"change[-_ ]?log|changes|history|news|release[-_ ]?notes|releases|whatsnew"
_FILE_NAME = re.compile(rf"(?i)(?:.*/)?(?:{_NAME})(?:\.(?:md|markdown|rst|txt))?")
_BULLET = re.compile(r"\s*(?:[-*+•]|\d+[.)])\s")
_RULE = re.compile(r"([#*=~^+\"'-])\1{2,}\s*")
_RULE_LEVELS = {"#": 0, "*": 0, "=": 1, "-": 2, "~": 3}
_PLAIN_HEADINGS = (
    (7, re.compile(r"(?i)\[?(?:(?:v|version )?\d+\.\d+|(?:un)?released\b).{0,40}\s*")),
    (8, re.compile(r"(?:\*\*[^*]+\*\*:?|\w[\w &/]{0,30}:)\s*")),
)
_LINK = re.compile(r"\[[^]]+\]:\s|\.\. _")
_OPEN = re.compile(r"unreleased|\btbd\b|in development|\d.dev|^(?:dev|master|main|head|next\b.*|upcoming\b.*)$")
_PLACEHOLDER = re.compile(r"(?i)\W+|\W*(?:nothing|none|no \w*\s?(?:changes|entries)|n/a|tbd)\b.{0,30}")
"""Both sides may have replaced such an entry."""
_TITLE, _LINKS = "changelog", ("\0links",)

_Section = tuple[str, ...]
"""The headings above a block, from the outermost, each in lower case and without punctuation."""


class _Block(NamedTuple):
    """A heading, or an entry with its continuation lines."""

    section: _Section
    """A heading is the first block of its own section."""
    text: str
    is_heading: bool
    gap: str
    """The blank lines above it."""

    @property
    def key(self) -> tuple[_Section, str]:
        return self.section, "" if self.is_heading else self.text.rstrip()


class _ReleasedMeanwhileError(Exception):
    """The version that an entry was written for is released, and it is not known where the entry belongs now."""


def is_changelog(path: str) -> bool:
    return bool(_FILE_NAME.fullmatch(path))


def merge_changelog(base: str, ours: str, theirs: str, by_git: str | None) -> str | None:
    """Return the target's text `ours` with the entries that the branch added, or None if that takes judgement.

    `by_git` is git's result if it found no conflict. It is kept unless it puts an entry in another section.
    """
    old, target, branch = _parse(base), _parse(ours), _parse(theirs)
    removed = _count(old) - _count(branch)
    if removed & _count(target) or not all(_PLACEHOLDER.fullmatch(text) for _, text in removed):
        added = _count(branch) - _count(old)
        unreleased = Counter({key: n for key, n in added.items() if _find_open(key[0]) or not _find_version(key[0])})
        return by_git if by_git is not None and unreleased <= _count(_parse(by_git)) else None
    try:
        merged = _add_new_blocks(old, target, branch)
    except _ReleasedMeanwhileError:
        return None
    if by_git is not None and _count(_parse(by_git)) == _count(merged):
        return by_git
    return _format(merged, target, branch) + ours[len(ours.rstrip()) :].partition("\n")[2]


def _count(blocks: list[_Block]) -> Counter[tuple[_Section, str]]:
    return Counter(block.key for block in blocks)


def _find_open(section: _Section) -> _Section:
    """Return a section's headings down to the one that marks it as unreleased, or () if none does."""
    return next((section[: depth + 1] for depth, name in enumerate(section) if _OPEN.search(name)), ())


def _find_version(section: _Section) -> _Section:
    return next((section[: depth + 1] for depth, name in enumerate(section) if re.search(r"\d", name)), ())


def _parse(text: str) -> list[_Block]:
    lines, blocks, gap = re.findall(r".*\n|.+", text), list[_Block](), ""
    headings: list[tuple[int, str]] = []
    index, is_in_fence = 0, False
    while index < len(lines):
        line, length, last = lines[index], 1, blocks[-1] if blocks and not blocks[-1].is_heading else None
        if not line.strip():
            gap, index = gap + line, index + 1
            continue
        if not is_in_fence and (heading := _read_heading(lines[index : index + 3], is_apart=bool(gap or not last))):
            level, name, length = heading
            headings = [*(item for item in headings if item[0] < level), (level, _name_section(name))]
            section = tuple(name for _, name in headings)
            blocks.append(_Block(section, "".join(lines[index : index + length]), is_heading=True, gap=gap))
        elif last and (is_in_fence or _continues(last.text, line, gap)):
            blocks[-1] = last._replace(text=last.text + gap + line)
        else:
            section = _LINKS if _LINK.match(line) else tuple(name for _, name in headings)
            blocks.append(_Block(section, line, is_heading=False, gap=gap))
        is_in_fence ^= line.lstrip().startswith("```") and line.count("```") == 1
        gap, index = "", index + length
    return blocks


def _read_heading(lines: list[str], *, is_apart: bool) -> tuple[int, str, int] | None:
    """Return the level, name and number of lines of a heading in Markdown, reStructuredText or plain text."""
    first, second, third = [*lines, "", ""][:3]
    if match := re.match(r"(#{1,6})\s+\S", first):
        return len(match[1]), first, 1
    if not is_apart or _BULLET.match(first) or _LINK.match(first):
        return None
    if _RULE.fullmatch(first) and second.strip() and _RULE.fullmatch(third):
        return -1, second, 3
    if _RULE.fullmatch(second):
        return _RULE_LEVELS.get(second[0], 4), first, 2
    return next(((level, first, 1) for level, pattern in _PLAIN_HEADINGS if pattern.fullmatch(first)), None)


def _name_section(heading: str) -> str:
    name = " ".join(re.findall(r"\w+", re.sub(r"\]\(.*?\)", "", heading).lower()))
    return _TITLE if re.fullmatch(_NAME, name) else name


def _continues(entry: str, line: str, gap: str) -> bool:
    if len(line) - len(line.lstrip()) > len(entry) - len(entry.lstrip()):
        return True
    return not (gap or _BULLET.match(line) or _LINK.match(line))


def _add_new_blocks(old: list[_Block], target: list[_Block], branch: list[_Block]) -> list[_Block]:
    merged, unseen = list(target), _count(old)
    from_target = _count(target) - _count(old)
    for index, block in enumerate(branch):
        unseen[block.key] -= 1
        if unseen[block.key] >= 0:
            continue
        section = _find_section_in_target(block.section, old, target)
        for depth in range(1, len(section) + 1):
            if section != _LINKS and (section[:depth], "") not in _count(merged):
                original = block.section[: len(block.section) - len(section) + depth]
                heading = next(item for item in branch if item.key == (original, ""))
                merged.insert(
                    _place_heading(merged, section[:depth], branch), heading._replace(section=section[:depth])
                )
        entry = block._replace(section=section)
        if not block.is_heading and not from_target[entry.key]:
            above = branch[index - 1] if index else None
            # The branch's own entries stay together.
            to_pass = from_target if above and above.key in _count(old) else Counter()
            merged.insert(_place_entry(merged, section, above, to_pass), entry)
    return merged


def _find_section_in_target(section: _Section, old: list[_Block], target: list[_Block]) -> _Section:
    """Return where an entry of the branch's `section` belongs now. That section may have to be created."""
    before, now = ([block.section for block in blocks if block.is_heading] for blocks in (old, target))
    if written_for := _find_open(section):
        is_still_open = written_for in now or (written_for not in before and _find_version(written_for))
        current = written_for if is_still_open else next(filter(None, map(_find_open, now)), written_for)
        if current not in now and _find_version(current) and (current in before or _lists_new_version(before, now)):
            raise _ReleasedMeanwhileError
        return (*current, *section[len(written_for) :])
    if version := _find_version(section):
        is_newest = version not in before or version == next(filter(None, map(_find_version, before)))
        if (version in before and version not in now) or (is_newest and _lists_new_version([*before, version], now)):
            raise _ReleasedMeanwhileError
    return section


def _lists_new_version(before: list[_Section], now: list[_Section]) -> bool:
    return any(section == _find_version(section) for section in set(now) - set(before))


def _place_heading(merged: list[_Block], section: _Section, branch: list[_Block]) -> int:
    """Return the index for a new section: after the one that precedes it in the branch, or else first in its parent."""
    parent = section[:-1]
    siblings = [block.section[-1] for block in branch if block.is_heading and block.section[:-1] == parent]
    earlier = siblings[: siblings.index(section[-1])] if section[-1] in siblings else []
    for name in reversed(earlier):
        if inside := [index for index, block in enumerate(merged) if block.section[: len(section)] == (*parent, name)]:
            return inside[-1] + 1
    return max((index + 1 for index, block in enumerate(merged) if block.section == parent), default=0)


def _place_entry(
    merged: list[_Block], section: _Section, above: _Block | None, from_target: Counter[tuple[_Section, str]]
) -> int:
    """Return the index for a new entry: below the block `above` it in the branch, or else at its section's end."""
    inside = [index for index, block in enumerate(merged) if block.section == section]
    if not inside:
        return len(merged) if section == _LINKS else 0
    if above is None:
        return inside[0]
    position = next((index + 1 for index in inside if merged[index].key[1] == above.key[1]), inside[-1] + 1)
    if _BULLET.match(above.text) or section == _LINKS:  # a list that grows at its end keeps the order of landing
        while position in inside and from_target[merged[position].key]:
            position += 1
    return position


def _format(merged: list[_Block], target: list[_Block], branch: list[_Block]) -> str:
    """Join the blocks. New neighbours get the blank lines that the file has between blocks of their kinds."""

    def classify(block: _Block) -> tuple[bool, bool, bool]:
        return block.is_heading, bool(_BULLET.match(block.text)), block.section == _LINKS

    newline = "\r\n" if any("\r\n" in block.text for block in (*target[:1], *branch[:1])) else "\n"
    pairs = list(reversed([*pairwise(target), *pairwise(branch)]))
    by_text = {(one.text, other.text): other.gap for one, other in pairs}
    by_kind = {(classify(one), classify(other)): other.gap for one, other in pairs}
    parts = [block.gap + block.text for block in merged[:1]]
    for one, other in pairwise(merged):
        kinds = classify(one), classify(other)
        usual = by_kind.get(kinds, "" if kinds[0] == kinds[1] and not one.is_heading else newline)
        parts += [newline * (not one.text.endswith("\n")), by_text.get((one.text, other.text), usual), other.text]
    return "".join(parts)
