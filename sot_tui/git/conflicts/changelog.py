"""Merges a changelog by whole entries instead of by lines, where the result is certain. No I/O.

Git splits two entries that share a line, and files an entry under a version that was released meanwhile without even
reporting a conflict. Here, what a branch adds goes byte for byte into the same section of the target's text. The
result is read again and compared with both sides. Every other shape is a conflict.

For example, the target released 1.1 while the branch added an entry:

    base             target           branch           result

    ## Unreleased    ## Unreleased    ## Unreleased    ## Unreleased

    - Add a cart     ## 1.1           - Add a cart     - Add search
                                      - Add search
                     - Add a cart                      ## 1.1

                                                       - Add a cart

Git would put "Add search" under 1.1.
"""

import re
from collections import Counter
from itertools import groupby, pairwise

from sot_tui.git.conflicts.changelog_blocks import FILE_NAMES, Block, Section, parse_blocks

_FILE_NAME = re.compile(rf"(?i)(?:.*/)?(?:{FILE_NAMES})(?:\.(?:md|markdown|rst|txt))?")
"""The path of a changelog, such as `CHANGELOG.md` or `docs/release-notes.rst`."""
_RELEASE = re.compile(r"^unreleased$|^(?:v|version |release )?\d|\d \d")
"""The normalized heading of a release, such as `unreleased` or `v1 2 0`."""
_PLACEHOLDER = re.compile(r"(?i)\W+|\W*(?:nothing|none|no \w*\s?(?:changes|entries)|n/a|tbd)\b.{0,30}")
"""The text of an empty section, such as `Nothing yet` or `N/A`."""


class _UncertainError(Exception):
    """The merge cannot be done mechanically, and is left as a conflict."""


def is_changelog(path: str) -> bool:
    return bool(_FILE_NAME.fullmatch(path))


def merge_changelog(base: str, ours: str, theirs: str, by_git: str | None) -> str | None:
    """Return the target's text `ours` with the entries that the branch added, or None if that takes judgement.

    `by_git` is git's result if it found no conflict. It is kept if it has everything in the right section.
    """
    old = parse_blocks(base)
    target = parse_blocks(ours)
    branch = parse_blocks(theirs)
    removed = _count(old) - _count(branch)
    only_adds = all(_PLACEHOLDER.fullmatch(text) for _, text in removed) and not removed & _count(target)
    if not only_adds:
        # Only git's merge of lines can combine edits.
        new_lines = (_count_lines(target) | _count_lines(branch)) - _count_lines(old)
        is_sound = by_git is not None and new_lines <= _count_lines(parse_blocks(by_git))
        return by_git if is_sound else None
    try:
        merged = _add_new_blocks(old, target, branch)
    except _UncertainError:
        return None
    if by_git is not None and _count(parse_blocks(by_git)) == _count(merged):
        return by_git
    trailing_blank_lines = ours[len(ours.rstrip()) :].partition("\n")[2]
    text = _join(merged, target, branch) + trailing_blank_lines
    # A paragraph that comes to stand below another side's entry would now read as a part of that entry.
    return text if _count(parse_blocks(text)) == _count(merged) else None


def _count(blocks: list[Block]) -> Counter[tuple[Section, str]]:
    return Counter(block.key for block in blocks)


def _count_lines(blocks: list[Block]) -> Counter[tuple[Section, str]]:
    return Counter((block.section, line) for block in blocks for line in block.text.splitlines())


def _find_release(section: Section) -> Section:
    """Return the headings down to the one that names a version or says "Unreleased", or () if none does."""
    return next((section[: depth + 1] for depth, name in enumerate(section) if _RELEASE.search(name)), ())


def _mark_new_blocks(old: list[Block], side: list[Block]) -> list[bool]:
    """Return for each block of a side whether the common ancestor lacks it."""
    unseen = _count(old)
    marks = []
    for block in side:
        unseen[block.key] -= 1
        marks.append(unseen[block.key] < 0)
    for (above, is_above_new), (below, is_below_new) in pairwise(zip(side, marks, strict=True)):
        ends_new_entry = is_above_new and (above.is_bullet or above.is_link)
        if ends_new_entry and is_below_new and below.section[:-1] == above.section:
            raise _UncertainError  # the heading may be a part of the entry above it
    return marks


def _add_new_blocks(old: list[Block], target: list[Block], branch: list[Block]) -> list[Block]:
    """Return the target's blocks with those that the branch has added. Raises _UncertainError.

    Unreleased entries always go into the section of the same name. Any other addition is uncertain if the target has
    removed its section, or has made another release meanwhile.
    """
    merged = list(target)
    from_target = [block for block, is_new in zip(target, _mark_new_blocks(old, target), strict=True) if is_new]
    new_releases = {_find_release(block.section) for block in from_target if block.is_heading}
    new_releases -= {(), *(_find_release(block.section) for block in old)}
    marked = zip(branch, _mark_new_blocks(old, branch), strict=True)
    above = None
    for (is_new, section), group in groupby(marked, lambda item: (item[1], item[0].section)):
        blocks = [block for block, _ in group]
        if is_new:
            release = _find_release(section)
            # Such entries stay unreleased, whatever the target has released meanwhile.
            is_unreleased = release[-1:] == ("unreleased",)
            is_gone = (section, "") in _count(old) - _count(target)
            if not is_unreleased and (is_gone or new_releases - {release}):
                raise _UncertainError
            _add_missing_headings(merged, section, branch)
            _add_entries(merged, [block for block in blocks if not block.is_heading], above, from_target)
        above = blocks[-1]
    return merged


def _add_missing_headings(merged: list[Block], section: Section, branch: list[Block]) -> None:
    """Put each missing section after the one that precedes it in the branch, or else first in its parent."""
    headings = {block.section: block for block in branch if block.is_heading}
    for depth in range(1, len(section) + 1):
        path = section[:depth]
        if (path, "") in _count(merged):
            continue
        siblings = [other for other in headings if other[:-1] == path[:-1]]
        earlier = siblings[: siblings.index(path)]
        before = [block.section == path[:-1] or block.section[:depth] in earlier for block in merged]
        position = max((index + 1 for index, is_before in enumerate(before) if is_before), default=0)
        merged.insert(position, headings[path])


def _add_entries(merged: list[Block], entries: list[Block], above: Block | None, from_target: list[Block]) -> None:
    """Insert adjacent entries of the branch as one piece, since they may be the blocks of one entry."""
    shared = _count(entries) & _count(from_target)
    # The target has added the same entries, so they are already there.
    if shared == _count(entries):
        return
    if shared:
        raise _UncertainError  # a repeated entry cannot be told from a block that two entries have in common
    inside = [index for index, block in enumerate(merged) if block.section == entries[0].section]
    if inside and above and not above.is_heading and above.section == entries[0].section:
        position = next((index for index in inside if merged[index].key == above.key), inside[-1]) + 1
        # A list that grows at its end keeps the order of landing.
        while position in inside and merged[position] in from_target and (above.is_bullet or above.is_link):
            position += 1
    else:
        position = next((index + 1 for index in inside if merged[index].is_heading), 0)
    merged[position:position] = entries


def _join(merged: list[Block], target: list[Block], branch: list[Block]) -> str:
    """Join the blocks. New neighbours get the blank lines that the file has between blocks of their kinds."""
    newline = "\r\n" if any("\r\n" in block.text for block in (*target[:1], *branch[:1])) else "\n"
    pairs = list(reversed([*pairwise(target), *pairwise(branch)]))
    by_blocks = {(above.key, below.key): below.gap for above, below in pairs}
    by_kinds = {(above.kind, below.kind): below.gap for above, below in pairs}
    parts = [block.gap + block.text for block in merged[:1]]
    for above, below in pairwise(merged):
        is_same_list = above.kind == below.kind and not above.is_heading
        usual = by_kinds.get((above.kind, below.kind), "" if is_same_list else newline)
        if not above.text.endswith("\n"):
            parts.append(newline)
        parts += [by_blocks.get((above.key, below.key), usual), below.text]
    return "".join(parts)
