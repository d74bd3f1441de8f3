"""Decides whether an input box shows a text that we pasted, and nothing else. No I/O.

An agent may wrap the text, scroll its beginning out of view, or replace it with a placeholder such as
`[Pasted text #1 +59 lines]`. Everything that is visible must be ours, and a placeholder must fit what it hides.
"""

import re
import unicodedata
from collections.abc import Sequence
from itertools import accumulate

lazy from sot_tui.agents.input_boxes import InputBoxStyle
lazy from sot_tui.wake.box_contents import BoxContents

_SHORTEST_COLLAPSED_LINE = 60
"""A shorter line is never taken to be behind a placeholder. The known agents show at least 150 characters."""
_SCROLLING_ROWS = 3
"""A box that grows with its text has at least this many rows before it scrolls."""
_ARGUMENT_HINT = re.compile(r"[<\[].*[>\]…]")
"""What agents show behind a slash command, such as `[focus instructions]`."""
_CUT_FROM_MIDDLE = "Truncatedtext"
"""Marks the placeholder with which Claude Code shortens a very full box, however the text got there."""
_IMAGE_LABEL = re.compile(r"\[(?:Image|PDF)#?\d")
_IMAGE_PATH_END = re.compile(r"(?i)\.(?:png|jpe?g|gif|webp|pdf)['\"]?\s*\Z")
_STATED_SIZE = re.compile(r"(?i)(?<![#\d])(?P<number>\d[\d,]*(?:\.\d+)?)(?P<unit>line|char|kb)")
_DECORATION = re.compile("[↑↓─-▟\ufffd]")
"""Scroll arrows, borders, scrollbars, and the replacement for a character that the agent could not draw."""


def shows_only(contents: BoxContents, text: str, images: int | None) -> bool:
    """Return whether a box holds just `text` and `images` pasted images, with the cursor at the end."""
    style = contents.style
    shown = _remove_spaces("".join(contents.read_lines_to_cursor()))
    if not shown or _has_additions(contents, text):
        return False
    if _has_foreign_characters(re.sub(style.collapsed, "", shown), text):
        return False
    return _shows_literally(contents, shown, text) or _shows_with_placeholders(contents, shown, text, images)


def normalize(text: str) -> str:
    """Reduce text to the characters that every agent displays unchanged, for comparing with the screen.

    Spaces, emoji, accents and right-to-left text are removed.
    """
    return "".join(
        char
        for char in unicodedata.normalize("NFKD", text)
        if "!" <= char <= "~" or (char.isalnum() and unicodedata.bidirectional(char) == "L")
    )


def _remove_spaces(shown: str) -> str:
    """A space of no width keeps a paste's number apart from its size, as in `[paste #1 1654 chars]`."""
    return "".join(re.sub(r"(#\d+)\s+(?=\d)", "\\1\u200b", shown).split())


def _has_additions(contents: BoxContents, text: str) -> bool:
    """Return whether the box has a line break before the cursor, or anything typed behind it."""
    if contents.box.has_more_below or contents.ends_with_line_break():
        return True
    behind = contents.read_text_behind_cursor()
    if text.startswith("/") and _ARGUMENT_HINT.fullmatch(behind):
        return re.search(contents.style.collapsed, behind) is not None
    return bool(behind)


def _has_foreign_characters(shown: str, text: str) -> bool:
    """Check the characters that `normalize` drops. Their order on the screen is unknown, but they must be ours."""
    others = set(unicodedata.normalize("NFKD", shown)) - set(unicodedata.normalize("NFKD", text))
    return any(unicodedata.category(char)[0] in "LNPS" and not _DECORATION.match(char) for char in others)


def _shows_literally(contents: BoxContents, shown: str, text: str) -> bool:
    visible = normalize(shown)
    expected = normalize(text)
    if visible == expected:
        return not _has_lines_in_front(contents, text)
    if not visible:
        return False
    if _may_have_scrolled(contents) and expected.endswith(visible):
        return True
    return contents.style.may_repeat_mark and visible == normalize(_read_as_marked_lines(text, contents.style))


def _read_as_marked_lines(text: str, style: InputBoxStyle) -> str:
    """Return what is read of a text in a box without a margin, where a quoted line passes for the start of the box."""
    first, *others = text.split("\n")
    kept = [first]
    is_previous_marked = True
    for line in others:
        mark = re.match(style.mark, line)
        if mark and not is_previous_marked:
            kept = []
        kept.append(line[mark.end() :] if mark else line)
        is_previous_marked = mark is not None
    return "\n".join(kept)


def _has_lines_in_front(contents: BoxContents, text: str) -> bool:
    """Given that all of `text` is visible, return whether the box begins above it."""
    box = contents.box
    first_word = re.split(r"\s", text, maxsplit=1)[0]
    # Our own text explains an empty or hidden first row if it starts with no word, or with one that had to wrap.
    if not normalize(first_word) or 2 * len(first_word) >= box.right - box.left:
        return False
    return box.is_scrolled or not contents.read_lines()[0].strip()


def _may_have_scrolled(contents: BoxContents) -> bool:
    """Some agents keep their prompt symbol in view while they scroll, so a well filled box counts too."""
    box = contents.box
    lines = contents.read_lines_to_cursor()
    is_first_row_filled = 2 * len(lines[0].rstrip()) > box.right - box.left
    return box.is_scrolled or len(lines) >= _SCROLLING_ROWS or is_first_row_filled


def _shows_with_placeholders(contents: BoxContents, shown: str, text: str, images: int | None) -> bool:
    style = contents.style
    parts, runs = _split_at_placeholders(shown, style)
    if not runs:
        return False
    labels = [label for run in runs for label in run]
    image_count = sum(1 for label in labels if _IMAGE_LABEL.match(label))
    if images is not None and image_count > images + sum(1 for word in text.split() if _IMAGE_PATH_END.search(word)):
        return False
    # Images divide a text at places that we cannot know here.
    if not (image_count or images) and not _hides_whole_pastes(labels, parts, re.findall(style.piece, text)):
        return False
    hidden = _find_hidden_texts(parts, text, may_have_scrolled=bool(parts[0]) and _may_have_scrolled(contents))
    return hidden is not None and all(_can_stand_for(run, gap, style) for run, gap in zip(runs, hidden, strict=True))


def _hides_whole_pastes(labels: Sequence[str], parts: Sequence[str], pastes: Sequence[str]) -> bool:
    """A paste is collapsed whole or not at all, so the text beside placeholders must be that of other pastes."""
    if any(_CUT_FROM_MIDDLE in label for label in labels):
        return True
    if len(labels) + any(parts) > len(pastes):
        return False
    sizes = [len(normalize(paste)) for paste in pastes]
    return len(parts[0]) in accumulate(sizes, initial=0) and len(parts[-1]) in accumulate(reversed(sizes), initial=0)


def _split_at_placeholders(shown: str, style: InputBoxStyle) -> tuple[list[str], list[list[str]]]:
    """Return the normalized parts of a box's text, and the run of adjacent placeholders between each two of them."""
    parts = []
    runs: list[list[str]] = []
    offset = 0
    for placeholder in re.finditer(style.collapsed, shown):
        before = normalize(shown[offset : placeholder.start()])
        if before or not runs:
            parts.append(before)
            runs.append([])
        runs[-1].append(placeholder[0])
        offset = placeholder.end()
    return [*parts, normalize(shown[offset:])], runs


def _find_hidden_texts(parts: Sequence[str], text: str, *, may_have_scrolled: bool) -> list[str] | None:
    """Return what `text` has between each two of the visible parts, or None if it does not have those in order."""
    if not any(parts):
        return [text]
    expected = normalize(text)
    first, *middle, last = parts
    start = expected.find(first)
    if start < 0 or (start > 0 and not may_have_scrolled):
        return None
    gaps = []
    offset = start + len(first)
    for part in middle:
        position = expected.find(part, offset)
        if position < 0:
            return None
        gaps.append((offset, position))
        offset = position + len(part)
    if not expected[offset:].endswith(last):
        return None
    gaps.append((offset, len(expected) - len(last)))
    # Where each character of `expected` stands in `text`, with a further entry at either end.
    origins = [-1, *(index for index, char in enumerate(text) for _ in normalize(char)), len(text)]
    return [text[origins[begin] + 1 : origins[end + 1]] for begin, end in gaps]


def _can_stand_for(labels: Sequence[str], hidden: str, style: InputBoxStyle) -> bool:
    """Return whether a run of placeholders can be what the agent has made of the text `hidden`."""
    pastes = [label for label in labels if not _IMAGE_LABEL.match(label)]
    if not pastes:
        return not normalize(hidden) or _IMAGE_PATH_END.search(hidden) is not None
    if not hidden.strip() or ("\n" not in hidden and len(hidden) < _SHORTEST_COLLAPSED_LINE):
        return False
    sizes = [size for size in map(_STATED_SIZE.search, pastes) if size]
    units = {size["unit"].lower() for size in sizes}
    if len(sizes) < len(pastes) or len(units) > 1:
        # With no sum to check, a further placeholder is ours only if an image divided the text.
        return len(pastes) <= 1 + len(labels) - len(pastes)
    stated = sum(float(size["number"].replace(",", "")) for size in sizes)
    dropped_spaces = len(labels) - len(pastes)  # the agent adds the space behind an image, so we do not paste it
    return any(least - dropped_spaces <= stated <= most for least, most in _measure(hidden, units.pop(), style))


def _measure(text: str, unit: str, style: InputBoxStyle) -> list[tuple[float, float]]:
    """Return the ranges of the sizes that an agent may state for a pasted text.

    Agents differ in whether they trim it, widen its tabs and count an emoji twice. We may have added a space.
    """
    if unit == "line":
        return [(text.strip().count("\n") + extra, text.count("\n") + extra) for extra in style.lines_beyond_breaks]
    forms = (text, text.replace("\t", "    "))
    if unit == "kb":
        return [(len(form) // 1024, len(form.encode(errors="replace")) / 1000 + 1) for form in forms]
    emoji = sum(char > "\uffff" for char in text)
    return [(len(form.strip()) + extra, len(form) + extra + 1) for form in forms for extra in (0, emoji)]
