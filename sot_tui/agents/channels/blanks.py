r"""Makes the white space of a request readable, for the dashboard, the command line and the phone. No I/O.

Ordinary spaces and blank lines stay as they are. What cannot be seen, or would push text out of sight, gets a mark. A
request cannot imitate a mark, because the marks' characters are shown as codes wherever it contains them itself.

For example, `"\tmake" + " " * 90 + "deploy "` is shown as `⇥   make⟦90 spaces⟧deploy␣`.
"""

import re
from collections.abc import Iterable, Iterator, Sequence
from itertools import groupby

from sot_tui.agents.channels.request_form import VALUE_BAR
from sot_tui.base.plurals import pluralize

TAB_MARK = "⇥"
SPACE_MARK = "␣"
CONTINUATION_MARK = "↳"
"""Starts each further row of a line that is wrapped."""
MARKS = re.compile(f"⟦[^⟧]*⟧|[{TAB_MARK}{SPACE_MARK}{CONTINUATION_MARK}]")
MAX_BLANK_CELLS = 40
MAX_BLANK_LINES = 3
"""Longer runs of blanks, and of blank lines, are counted instead of shown."""

_TAB_CELLS = 4
_RESERVED = re.compile(f"[⟦⟧〚〛{TAB_MARK}{SPACE_MARK}{CONTINUATION_MARK}]")
_FALSE_SPACES = "\u00a0\u1680\u2000-\u200a\u202f\u205f\u2800\u3000\u115f\u1160\u3164\uffa0"
"""Characters that look like a space, but separate no words in a shell."""
_SELECTORS = "\u034f\ufe00-\ufe0f\U000e0100-\U000e01ef"
"""Invisible characters that modify the one before. Text has at most one in a row, and none after ASCII."""
_DISGUISED = re.compile(f"[{_FALSE_SPACES}]|(?<![^\x00-\x7f{_SELECTORS}])[{_SELECTORS}]")
_BLANKS = re.compile(f"[ \t{_FALSE_SPACES}]+")
_DIFF_SIGNS = ("+", "-", " ")


def split_off_margin(line: str, *, is_diff: bool = False) -> tuple[str, str]:
    """Return what a form has put in front of a line, which is a bar, a diff's sign or "", and the line's own text."""
    margins = _DIFF_SIGNS if is_diff else (VALUE_BAR,)
    margin = next((margin for margin in margins if line.startswith(margin)), "")
    return margin, line[len(margin) :]


def mark_blanks_in_lines(lines: Iterable[str], *, is_diff: bool = False, is_code: bool = True) -> Iterator[str]:
    """Yield a request's lines with their white space marked. A line behind a margin always counts as code."""
    parts = (split_off_margin(line, is_diff=is_diff) for line in lines)
    for (margin, is_blank), group in groupby(parts, lambda part: (part[0], _is_blank(part[1]))):
        texts = [text for _, text in group]
        if is_blank and len(texts) > MAX_BLANK_LINES:
            yield f"{margin}⟦{len(texts):,} blank lines⟧"
        else:
            yield from (margin + mark_blanks(text, is_code=is_code or bool(margin)) for text in texts)


def mark_blanks_in_request(lines: Sequence[str], diff_start: int | None, *, is_code: bool) -> list[str]:
    """Return all the lines of a request, marked. `diff_start` is the index at which its diff begins, if it has one."""
    start = len(lines) if diff_start is None else diff_start
    return [*mark_blanks_in_lines(lines[:start], is_code=is_code), *mark_blanks_in_lines(lines[start:], is_diff=True)]


def mark_blanks(text: str, *, is_code: bool) -> str:
    """Mark the tabs and the padding in one line. In code, also mark trailing spaces and false ones."""
    text = _RESERVED.sub(_format_code_point, text)
    if not is_code:
        text = text.rstrip(" \t")
    text = _BLANKS.sub(_mark_run, text)
    return _DISGUISED.sub(_format_code_point, text) if is_code else text


def _is_blank(text: str) -> bool:
    return not text or _BLANKS.fullmatch(text) is not None


def _format_code_point(match: re.Match[str]) -> str:
    return f"<U+{ord(match[0]):04X}>"


def _mark_run(match: re.Match[str]) -> str:
    run = match[0]
    is_padding = len(run.replace("\t", " " * _TAB_CELLS)) > MAX_BLANK_CELLS
    is_trailing = match.end() == len(match.string)
    if match.start() == 0 and not is_trailing:
        return _mark_indentation(run)
    if is_padding:
        return _format_count(run)
    marked = run.replace("\t", TAB_MARK)
    return marked.replace(" ", SPACE_MARK) if is_trailing else marked


def _mark_indentation(run: str) -> str:
    """Count only what exceeds the limit, so that a deeper line never stands left of a shallower one."""
    shown = ""
    for index, char in enumerate(run):
        if len(shown) >= MAX_BLANK_CELLS:
            return shown + _format_count(run[index:])
        shown += TAB_MARK.ljust(_TAB_CELLS) if char == "\t" else char
    return shown


def _format_count(run: str) -> str:
    nouns = {frozenset(" "): "space", frozenset("\t"): "tab"}
    noun = nouns.get(frozenset(run), "blank")
    return f"⟦{pluralize(len(run), noun)}⟧"
