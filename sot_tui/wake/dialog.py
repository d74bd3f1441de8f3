"""Does a dialog wait on a person, of which kind is it, which line names it, and where on the screen does it stand.

No input box is on the screen, and a dialog in a frame of its own reaches the screen's end: below a rule (Claude Code),
below the transcript (Codex), in a box (Gemini CLI, Copilot CLI) or beside a bar (opencode). Its kind is told by that
frame alone, never by the transcript above. What a person opened (a menu, a picker) is none. One look proves nothing:
whoever acts on it looks twice and compares (`Looks`). Pure.
"""

from __future__ import annotations

import re
from enum import Enum
from itertools import pairwise
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import catalog
from sot_tui.agents.report import BLOCKED, SCREEN, Report
from sot_tui.wake.prompt import is_rule, text_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.wake.terminal import Screen

AGAIN_SECS = 0.5
"""Seconds until a second look; a dialog that was answered may stay on the screen for as long."""

_INPUT_GLYPH = "❯\u00a0"
"""What the main input box begins with; menus put an ASCII blank there."""


class Kind(Enum):
    """What a dialog is about; the value is the word that is shown."""

    PERMISSION = "permission"
    QUESTION = "question"
    PLAN = "plan"
    TRUST = "trust"
    API_KEY = "api-key"
    MCP = "mcp"
    AUTO_MODE = "auto-mode"
    LOGIN = "login"
    LIMIT = "limit"
    """A usage limit is reached, and the agent asks what to do."""
    RESUME = "resume"
    """The agent asks how an old session is to be taken up."""
    OTHER = "dialog"
    """A question with numbered answers that is none of these."""


class Waiting(NamedTuple):
    """A dialog that waits on a person."""

    kind: Kind
    line: str
    """The line of the dialog that names it."""

    def as_report(self, since: float) -> Report:
        """Return it as evidence of a row's state."""
        return Report(BLOCKED, self.line, SCREEN, since, self.kind.value)


class Looks(NamedTuple):
    """What was seen of a row's dialog: two equal reads before a change."""

    settled: Waiting | None = None
    """What two reads, one after the other, have shown alike."""
    last: Waiting | None = None

    def after(self, seen: Waiting | None) -> Looks:
        """Return the looks after one more."""
        return Looks(seen if seen == self.last else self.settled, seen)


class Frame(NamedTuple):
    """The lines of a dialog, and where in them its options begin."""

    lines: tuple[str, ...]
    options: int
    """The line of the first option; behind the last line where there is none."""
    has_menu: bool
    """Whether one option is marked and there is at least one more."""
    partial: bool = False
    """A part of it may be out of sight, though it does not say so."""


_MARKED = re.compile(r" *❯ \S")
_NUMBERED = re.compile(r" *(?:❯ )?[1-9]\. \S")
_HINT = re.compile(r"[Ee]nter to |[Ee]sc to |ctrl\+g to edit|\(esc\)")
_DECIDES = re.compile(r"[Ee]nter to .*[Ee]sc to ")
"""The last line of a dialog whose answers are keys and no options."""
_CUT = re.compile(r" *↑ \d+ more lines?$")
"""What a dialog says that is taller than its screen."""
_TABS = re.compile(r"^ *(?:(?:← +)?[☐☒✔] |Ask ·)")
"""The first line of a question: one mark for each of its parts."""
_GENERIC = "Do you want to proceed?"
_ASKS = re.compile(r"(?:Do you want|Would you like|Allow|Apply) .*\?")
_HINT_LINES = 4
"""Lines of hints, at most, below the last option."""
_OPENING = 4
"""Lines at a dialog's beginning that may be its heading."""

_NAMED = [
    (Kind(kind), re.compile(words, re.MULTILINE), early)
    for early in (True, False)
    for table in catalog.SHIPPED.values()
    for kind, words in (table.headings if early else table.phrases)
]
"""Which words say of which kind a dialog is, and whether only its opening lines count."""

_WITHOUT_MENU = frozenset({Kind.AUTO_MODE, Kind.TRUST, Kind.LOGIN, Kind.MCP})
_NAMED_BY_HEADING = frozenset({Kind.TRUST, Kind.AUTO_MODE, Kind.LOGIN, Kind.MCP, Kind.LIMIT, Kind.RESUME})

APPROVAL = "Press enter to confirm or esc to cancel"
"""The last line of what Codex asks leave for."""

OPTION = re.compile(r" *(?:(?P<mark>[❯›●]) +)?(?P<number>[1-9])\. +(?P<label>\S.*)")

_CODEX_MARKED = re.compile(r" *› [1-9]\. \S")
_CODEX_ENDS = re.compile(r"enter (?:to )?(?:confirm|submit|continue|select)")
_CODEX_BEGINS = re.compile(
    r" {0,2}(?:Would you like to |Do you want to |(?:Question|Field) \d+/|Folder access|Hooks need review"
    r"|Implement this plan)"
)
_BAR_ENDS = re.compile(r"enter (?:confirm|submit|toggle)|ctrl\+f |esc dismiss")
_BAR_LINES = 15
"""Lines at which opencode cuts a permission off without a sign, in a terminal of any height."""


def read(screen: Screen) -> Waiting | None:
    """Return the dialog that waits on a person on this screen, None when none clearly does."""
    frame = frame_on(text_of(screen), screen.columns)
    kind = frame and kind_of(frame)
    if frame is None or kind is None or (not frame.has_menu and kind not in _WITHOUT_MENU):
        return None
    return Waiting(kind, _name(kind, frame))


def frame_on(lines: Sequence[str], columns: int) -> Frame | None:
    """Return what stands in a frame of its own at the end of a screen, and takes keys."""
    lines = trimmed(lines)
    if lines and is_rule(lines[-1], columns) and lines[-1].strip("─"):  # a session's name stands below its dialog
        lines = trimmed(lines[:-1])
    if not lines or has_box(lines, columns):
        return None
    return _boxed(lines) or _barred(lines) or _below_transcript(lines) or _below_rule(lines, columns)


def is_approval(lines: Sequence[str]) -> bool:
    """Tell whether lines end as Codex's approvals do. That of a sub-agent names one more key."""
    return bool(lines) and lines[-1].strip().startswith(APPROVAL)


def trimmed(lines: Sequence[str]) -> Sequence[str]:
    """Return lines without the empty ones behind them."""
    return lines[: max((row for row, line in enumerate(lines) if line.strip()), default=-1) + 1]


def has_box(lines: Sequence[str], columns: int) -> bool:
    """Tell whether an input box, of one row or more, is on the screen; a shell's too."""
    return any(
        line.lstrip(" ").startswith((_INPUT_GLYPH, "!\u00a0")) and is_rule(above, columns)
        for above, line in pairwise(lines)
    )


def _below_rule(lines: Sequence[str], columns: int) -> Frame | None:
    """Return a dialog that reaches from a rule to the screen's end."""
    end = len(lines)
    rules = [row for row in range(end) if is_rule(lines[row], columns) or lines[row] == "▔" * columns]
    marked = next((row for row in range(end - 1, -1, -1) if _MARKED.match(lines[row])), None)
    if marked is None or (rules and marked < rules[-1] and not _goes_on(lines, rules[-1])):
        if not rules or not _DECIDES.search(last_paragraph(lines)):
            return None
        inside = tuple(lines[rules[-1] + 1 : end])
        return Frame(inside, len(inside), has_menu=False)
    first = _first_option(lines, marked)
    above = [row for row in rules if row < first]
    top = above[-1] + 1 if above else 0
    inside = tuple(lines[top:end])
    if not above and not any(_CUT.match(line) for line in inside):
        return None
    last = max((row for row in range(marked, end) if _is_option(lines, row, marked)), default=marked)
    hints = [line for line in lines[last + 1 : end] if line]
    if not any(_HINT.search(line) for line in lines[last:end]) or sum(map(_is_no_more_of, hints)) > _HINT_LINES:
        return None
    count = sum(_is_option(lines, row, marked) for row in range(first, end))
    return Frame(inside, first - top, has_menu=count > 1, partial=not above)


def last_paragraph(lines: Sequence[str]) -> str:
    """Return the lines behind the last empty one as one line: hints are wrapped on a narrow screen."""
    gap = max((row for row, line in enumerate(lines) if not line), default=-1)
    return " ".join(line.strip() for line in lines[gap + 1 :][-_HINT_LINES:])


def _goes_on(lines: Sequence[str], rule: int) -> bool:
    """Tell whether a dialog goes on below a rule: with one more of its options."""
    return rule + 1 < len(lines) and _NUMBERED.match(lines[rule + 1]) is not None


def _is_option(lines: Sequence[str], row: int, marked: int) -> bool:
    if row == marked:
        return True
    if _NUMBERED.match(lines[marked]):
        return _NUMBERED.match(lines[row]) is not None
    indent = lines[marked].index("❯") + 2
    return (
        abs(row - marked) <= _OPENING and lines[row][:indent].strip(" ") == "" and lines[row][indent : indent + 1] > " "
    )


def _first_option(lines: Sequence[str], marked: int) -> int:
    if not _NUMBERED.match(lines[marked]):
        row = marked
        while row > 0 and _is_option(lines, row - 1, marked):
            row -= 1
        return row
    for row in range(marked, -1, -1):
        if re.match(r" *(?:❯ )?1\. \S", lines[row]):
            return row
    return marked


def _is_no_more_of(line: str) -> bool:
    """Tell whether a line below the last option is none that belongs to it, by its margin."""
    return len(line) - len(line.lstrip(" ")) < _OPENING


def kind_of(frame: Frame) -> Kind | None:
    """Return what a dialog is about; None for a menu that asks nothing."""
    texts = [line.strip(" ") for line in frame.lines if line.strip(" ╌")]
    for kind, words, early in _NAMED:
        if words.search("\n".join(texts[:_OPENING] if early else texts)):
            return kind
    above = [line.strip(" ") for line in frame.lines[: frame.options]]
    if is_approval(texts) or any(_ASKS.match(text) for text in above):
        return Kind.PERMISSION
    if texts and ("enter submit" in texts[-1] or "esc dismiss" in texts[-1]):
        return Kind.QUESTION
    return Kind.OTHER if any(text.endswith("?") for text in above) else None


def _name(kind: Kind, frame: Frame) -> str:
    """Return the line that names a dialog: its heading, or what it asks where that says more."""
    above = [text for line in frame.lines[: frame.options] if (text := line.strip(" ╌"))]
    heading = next((text for text in above if not _TABS.match(text)), "")
    asked = next((text for text in reversed(above) if _is_asked(text)), "")
    command = next((text[2:] for text in above if text.startswith("$ ")), "")
    if kind is Kind.PERMISSION and command:
        return f"approve: {command}"
    if kind in _NAMED_BY_HEADING or not asked or (asked == _GENERIC and not any(map(_CUT.match, frame.lines))):
        return heading or kind.value
    return heading if kind is Kind.PLAN else asked


def _is_asked(text: str) -> bool:
    """Tell whether a line is the dialog's own question, and not the agent's reason for it."""
    return text.removesuffix(" (select all that apply)").endswith("?") and not text.startswith("Reason:")


def _below_transcript(lines: Sequence[str]) -> Frame | None:
    """Return a dialog that has no frame but the end of the screen; the transcript's entries begin at its left edge."""
    marked = next((row for row in reversed(range(len(lines))) if _CODEX_MARKED.match(lines[row])), None)
    if marked is None or not _CODEX_ENDS.search(last_paragraph(lines)):
        return None
    below = max((row + 1 for row in range(marked) if lines[row].startswith(("•", "›"))), default=0)
    # The first line that may be its heading: a later one may be a line of the command that it asks for.
    top = next((row for row in range(below, marked) if _CODEX_BEGINS.match(lines[row])), None)
    if top is None and not is_approval(lines):
        return None
    return _numbered(lines[below if top is None else top :])._replace(partial=top is None and not below)


def _boxed(lines: Sequence[str]) -> Frame | None:
    """Return a dialog in a box at the screen's end."""
    left = lines[-1].find("╰")
    if left < 0 or lines[-1][:left].strip():
        return None
    top = len(lines) - 1
    while top > 0 and lines[top - 1][left : left + 1] == "│":
        top -= 1
    inside = [line[left + 1 :].removesuffix("│").rstrip() for line in lines[top:-1]]
    if not any(found["mark"] for line in inside if (found := OPTION.match(line))):
        return None
    return _numbered(inside)._replace(partial=top == 0)


def _barred(lines: Sequence[str]) -> Frame | None:
    """Return a dialog beside a bar at the screen's end."""
    top = len(lines)
    while top > 0 and lines[top - 1].lstrip().startswith("┃"):
        top -= 1
    inside = trimmed([line.lstrip()[1:] for line in lines[top:]])
    if not inside or not _BAR_ENDS.search(inside[-1]):
        return None
    if "ctrl+f " not in inside[-1]:
        return _numbered(inside)._replace(partial=top == 0)
    # A permission is answered by its buttons: numbered lines in it are those of the command.
    return Frame(tuple(inside), len(inside), has_menu=True, partial=top <= 1 or len(lines) - top >= _BAR_LINES)


def _numbered(inside: Sequence[str]) -> Frame:
    firsts = (row for row, line in enumerate(inside) if (found := OPTION.match(line)) and found["number"] == "1")
    return Frame(tuple(inside), max(firsts, default=len(inside)), has_menu=True)
