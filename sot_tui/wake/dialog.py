"""Detects a dialog that is waiting for the user on an agent's screen, with its kind, title and position. No I/O.

There is a dialog if no input box is visible and a frame reaches the bottom of the screen: below a horizontal rule
(Claude Code), below the transcript (Codex), in a box (Gemini CLI, Copilot CLI) or next to a bar (opencode). Its kind is
determined from the frame alone, never from the transcript above. Menus and pickers that the user opened do not count. A
single look at the screen is unreliable, so callers look twice and compare (`DialogDebouncer`).

For example, a screen of Codex that ends like this has a `PERMISSION` dialog with the line "approve: make test":

      Would you like to run the following command?

      $ make test

    › 1. Yes, proceed (y)
      2. No, and tell Codex what to do differently (esc)

      Press enter to confirm or esc to cancel
"""

import re
from collections.abc import Sequence
from enum import Enum
from itertools import pairwise

from sot_tui.agents import catalog
from sot_tui.agents.report import BLOCKED, SCREEN, StatusReport
from sot_tui.base.records import Record
from sot_tui.wake.screen_lines import is_horizontal_rule, read_screen_lines
lazy from sot_tui.wake.terminal import ScreenSnapshot

RECHECK_SECS = 0.5
"""The delay before the second read. An answered dialog may stay on screen for this long."""

_INPUT_GLYPH = "❯\u00a0"
"""The prefix of the main input box. Menus use an ASCII space instead."""


class DialogKind(Enum):
    """What an agent's dialog asks about. The value is the word shown to the user."""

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
    """The agent asks how to resume an old session."""
    OTHER = "dialog"
    """Any other question with numbered answers."""


class OpenDialog(Record):
    """The kind and title of a dialog that is waiting for the user."""

    kind: DialogKind
    line: str
    """The dialog's title line."""

    def to_status_report(self, since: float) -> StatusReport:
        """Convert the dialog to a `blocked` status report."""
        return StatusReport(BLOCKED, self.line, SCREEN, since, self.kind.value)


class DialogDebouncer(Record):
    """Debounces dialog detection: a change only counts after two consecutive equal reads."""

    settled: OpenDialog | None = None
    """The last result on which two consecutive reads agreed."""
    last: OpenDialog | None = None

    def record_detected_dialog(self, seen: OpenDialog | None) -> DialogDebouncer:
        """Return the debouncer's new state, given the dialog detected in the latest read of the screen."""
        return DialogDebouncer(seen if seen == self.last else self.settled, seen)


class DialogLines(Record):
    """A dialog's lines, and the position of its first option."""

    lines: tuple[str, ...]
    options: int
    """The index of the first option's line; `len(lines)` if there is none."""
    has_menu: bool
    """Whether it has a list of at least two options."""
    partial: bool = False
    """Part of the dialog may be off screen, although it shows no truncation note."""
    is_horizontal: bool = False
    """On the screen, the options stand side by side."""


_MARKED = re.compile(r" *❯ \S")
"""The selected option, such as `❯ Yes`."""
_NUMBERED = re.compile(r" *(?:❯ )?[1-9]\. \S")
"""A numbered option, selected or not, such as `❯ 1. Yes` or `2. No`."""
_HINT = re.compile(r"[Ee]nter to |[Ee]sc to |ctrl\+g to edit|\(esc\)")
"""A dialog's key hint, such as `Esc to cancel`."""
_KEY_HINTS = re.compile(r"[Ee]nter to .*[Ee]sc to ")
"""Matches the last line of a dialog that is answered with named keys instead of options."""
ARROW_OPTION = re.compile(r"^( *)([↑↓]) (?=\D)")
"""An option of a menu in which nothing is selected yet, with the key that selects it, such as `↑ No, exit`."""
_ARROWS_CHOOSE = "↑/↓ to choose"
"""The key hint of such a menu."""
_TRUNCATED = re.compile(r" *↑ \d+ more lines?$")
"""Matches the note in a dialog that is taller than the screen."""
_TABS = re.compile(r"^ *(?:(?:← +)?[☐☒✔] |Ask ·)")
"""Matches a question's first line, which has a checkbox for each of its parts."""
_GENERIC = "Do you want to proceed?"
_ASKS = re.compile(r"(?:Do you want|Would you like|Allow|Apply) .*\?")
"""A question that asks for permission, such as `Do you want to proceed?`"""
_HINT_LINES = 4
"""The maximum number of hint lines below the last option."""
_OPENING = 4
"""The number of lines at the top of a dialog that may hold its heading."""

_KIND_PATTERNS = [
    (DialogKind(kind), re.compile(words, re.MULTILINE), early)
    for early in (True, False)
    for table in catalog.BUILT_IN.values()
    for kind, words in (table.headings if early else table.phrases)
]
"""Each dialog kind, its pattern, and whether the pattern applies only to the opening lines."""

_WITHOUT_MENU = frozenset({DialogKind.AUTO_MODE, DialogKind.TRUST, DialogKind.LOGIN, DialogKind.MCP})
_NAMED_BY_HEADING = frozenset(
    {DialogKind.TRUST, DialogKind.AUTO_MODE, DialogKind.LOGIN, DialogKind.MCP, DialogKind.LIMIT, DialogKind.RESUME}
)

APPROVAL = "Press enter to confirm or esc to cancel"
"""The last line of Codex's approval dialogs."""

OPTION = re.compile(r" *(?:(?P<mark>[❯›●]) +)?(?P<number>[1-9])\. +(?P<label>\S.*)")
"""A numbered option with its selection mark, if it has one, such as `❯ 1. Yes`."""

_CODEX_MARKED = re.compile(r" *› [1-9]\. \S")
"""The selected option in a Codex dialog, such as `› 1. Yes, proceed`."""
_CODEX_ENDS = re.compile(r"enter(?:/esc)? (?:to )?(?:confirm|submit|continue|select)")
"""The key hint that ends a Codex dialog, such as `Press enter to confirm`."""
_OFFERS_TO_QUIT = re.compile(r"\benter\b.* · \S+ (?:to )?quit$")
"""The key hints of a menu that Codex shows before its conversation, so that there is nothing to go back to."""
_CODEX_BEGINS = re.compile(
    r" {0,2}(?:Would you like to |Do you want to |(?:Question|Field) \d+/|Folder access|Hooks need review"
    r"|Implement this plan)"
)
"""The first line of a Codex dialog, such as `Would you like to run the following command?` or `Question 1/2`."""
_EXPAND_HINT = re.compile(r" *Press Ctrl\+O to ")
"""Matches the line that Gemini CLI draws below a dialog when it has hidden some lines."""
_FORM_KEYS = re.compile(r"↑/↓ select .*ctrl\+d decline")
"""The key hints of Copilot CLI's form, while its current field is a choice."""
_BAR_ENDS = re.compile(r"enter (?:confirm|submit|toggle)|ctrl\+f |esc dismiss")
"""The key hint that ends a dialog with a bar at its side, such as `enter confirm`."""
_BAR_LINES = 15
"""The height at which opencode silently truncates a permission dialog, whatever the terminal's size."""


def detect_dialog(screen: ScreenSnapshot) -> OpenDialog | None:
    """Return the dialog that is waiting for the user on this screen, or None if there is not clearly one."""
    frame = find_dialog_frame(read_screen_lines(screen), screen.columns)
    if frame is None:
        return None
    kind = classify_dialog(frame)
    if kind is None or (not frame.has_menu and kind not in _WITHOUT_MENU):
        return None
    return OpenDialog(kind, _extract_dialog_title(kind, frame))


def find_dialog_frame(lines: Sequence[str], columns: int) -> DialogLines | None:
    """Find a framed, interactive dialog at the bottom of the screen."""
    lines = strip_trailing_blank_lines(lines)
    # A rule with the session's name is drawn below the dialog.
    if lines and is_horizontal_rule(lines[-1], columns) and lines[-1].strip("─"):
        lines = strip_trailing_blank_lines(lines[:-1])
    if not lines or has_input_box(lines, columns):
        return None
    return (
        _find_dialog_in_box(lines)
        or _find_form_between_rules(lines, columns)
        or _find_dialog_with_left_border(lines)
        or _find_dialog_below_transcript(lines)
        or _find_dialog_below_divider(lines, columns)
    )


def is_codex_approval_dialog(lines: Sequence[str]) -> bool:
    """Return whether the lines end with the key hints of a Codex approval dialog, including a sub-agent's."""
    return bool(lines) and lines[-1].strip().startswith(APPROVAL)


def ends_with_codex_hint(lines: Sequence[str]) -> bool:
    return _CODEX_ENDS.search(join_last_paragraph(lines)) is not None


def strip_trailing_blank_lines(lines: Sequence[str]) -> Sequence[str]:
    return lines[: max((row for row, line in enumerate(lines) if line.strip()), default=-1) + 1]


def has_input_box(lines: Sequence[str], columns: int) -> bool:
    """Return whether the screen shows an input box, including one in shell mode."""
    return any(
        line.lstrip(" ").startswith((_INPUT_GLYPH, "!\u00a0")) and is_horizontal_rule(above, columns)
        for above, line in pairwise(lines)
    )


def _find_dialog_below_divider(lines: Sequence[str], columns: int) -> DialogLines | None:
    """Find a dialog that extends from a horizontal rule to the bottom of the screen (Claude Code).

    Here and in the helpers below, `marked` is the row of the selected option, which starts with `❯`.
    """
    end = len(lines)
    rules = [row for row in range(end) if is_horizontal_rule(lines[row], columns) or lines[row] == "▔" * columns]
    marked = next((row for row in range(end - 1, -1, -1) if _MARKED.match(lines[row])), None)
    if marked is None or (rules and marked < rules[-1] and not _has_option_below_divider(lines, rules[-1])):
        return _find_dialog_without_selection(tuple(lines[rules[-1] + 1 : end])) if rules else None
    first = _find_first_option(lines, marked)
    above = [row for row in rules if row < first]
    top = above[-1] + 1 if above else 0
    inside = tuple(lines[top:end])
    # Without a top rule, only a truncation note shows that this is a dialog taller than the screen.
    if not above and not any(_TRUNCATED.match(line) for line in inside):
        return None
    last = max((row for row in range(marked, end) if _is_option_line(lines, row, marked)), default=marked)
    # A live dialog ends with its key hints. Options that are followed by more text than that are not taken for one.
    hints = [line for line in lines[last + 1 : end] if line]
    if (
        not any(_HINT.search(line) for line in lines[last:end])
        or sum(map(_is_indented_less_than_option_text, hints)) > _HINT_LINES
    ):
        return None
    count = sum(_is_option_line(lines, row, marked) for row in range(first, end))
    return DialogLines(inside, first - top, has_menu=count > 1, partial=not above)


def _find_dialog_without_selection(inside: tuple[str, ...]) -> DialogLines | None:
    """Find a dialog in the lines below the last rule: one that names its keys, or a menu that waits for an arrow."""
    hints = join_last_paragraph(inside)
    if _KEY_HINTS.search(hints):
        return DialogLines(inside, len(inside), has_menu=False)
    options = [row for row, line in enumerate(inside) if ARROW_OPTION.match(line)]
    if len(options) > 1 and hints.startswith(_ARROWS_CHOOSE):
        return DialogLines(inside, options[-2], has_menu=True)
    return None


def join_last_paragraph(lines: Sequence[str]) -> str:
    """Return the lines after the last empty line as one string, so that wrapped key hints can be matched."""
    gap = max((row for row, line in enumerate(lines) if not line), default=-1)
    return " ".join(line.strip() for line in lines[gap + 1 :][-_HINT_LINES:])


def _has_option_below_divider(lines: Sequence[str], rule: int) -> bool:
    """Return whether a dialog continues with another numbered option below a horizontal rule."""
    return rule + 1 < len(lines) and _NUMBERED.match(lines[rule + 1]) is not None


def _is_option_line(lines: Sequence[str], row: int, marked: int) -> bool:
    if row == marked:
        return True
    if _NUMBERED.match(lines[marked]):
        return _NUMBERED.match(lines[row]) is not None
    # An unnumbered option is near the selected one, and its text starts in the same column.
    indent = lines[marked].index("❯") + 2
    return (
        abs(row - marked) <= _OPENING and lines[row][:indent].strip(" ") == "" and lines[row][indent : indent + 1] > " "
    )


def _find_first_option(lines: Sequence[str], marked: int) -> int:
    """Return the row of the menu's first option, searching upwards from the selected row `marked`."""
    if not _NUMBERED.match(lines[marked]):
        row = marked
        while row > 0 and _is_option_line(lines, row - 1, marked):
            row -= 1
        return row
    for row in range(marked, -1, -1):
        if re.match(r" *(?:❯ )?1\. \S", lines[row]):
            return row
    return marked


def _is_indented_less_than_option_text(line: str) -> bool:
    """Return whether a line below the last option is indented too little to be part of that option."""
    return len(line) - len(line.lstrip(" ")) < _OPENING


def classify_dialog(frame: DialogLines) -> DialogKind | None:
    """Determine a dialog's kind from its text. Returns None for a menu that asks no question."""
    texts = [line.strip(" ") for line in frame.lines if line.strip(" ╌")]
    # The agents' known headings and phrases come first. The general wording below is the fallback.
    for kind, pattern, heading_only in _KIND_PATTERNS:
        if pattern.search("\n".join(texts[:_OPENING] if heading_only else texts)):
            return kind
    above = [line.strip(" ") for line in frame.lines[: frame.options]]
    if is_codex_approval_dialog(texts) or any(_ASKS.match(text) for text in above):
        return DialogKind.PERMISSION
    if texts and ("enter submit" in texts[-1] or "esc dismiss" in texts[-1]):
        return DialogKind.QUESTION
    if _OFFERS_TO_QUIT.search(join_last_paragraph(frame.lines)):
        return DialogKind.OTHER
    return DialogKind.OTHER if any(text.endswith("?") for text in above) else None


def is_startup_dialog(lines: tuple[str, ...]) -> bool:
    """Return whether a dialog may be one of those that an agent shows in a series before its first turn.

    That includes any dialog of an unknown kind, such as an offer to update.
    """
    kind = classify_dialog(DialogLines(lines, len(lines), has_menu=True))
    return kind not in {DialogKind.PERMISSION, DialogKind.QUESTION, DialogKind.PLAN, DialogKind.LIMIT}


def _extract_dialog_title(kind: DialogKind, frame: DialogLines) -> str:
    """Return a dialog's title: its heading, or its question if that is more informative."""
    stripped = (line.strip(" ╌") for line in frame.lines[: frame.options])
    above = [text for text in stripped if text]
    heading = next((text for text in above if not _TABS.match(text)), "")
    question = next((text for text in reversed(above) if _is_question_line(text)), "")
    # The title is the command to approve, else the question. The heading is used if it names the dialog better, or if
    # the question is the generic one. A truncated dialog may have lost its heading, so it keeps even that question.
    command = next((text[2:] for text in above if text.startswith("$ ")), "")
    if kind is DialogKind.PERMISSION and command:
        return f"approve: {command}"
    if (
        kind in _NAMED_BY_HEADING
        or not question
        or (question == _GENERIC and not any(map(_TRUNCATED.match, frame.lines)))
    ):
        return heading or kind.value
    return heading if kind is DialogKind.PLAN else question


def _is_question_line(text: str) -> bool:
    """Return whether a line is the dialog's question, rather than the agent's stated reason for asking."""
    return text.removesuffix(" (select all that apply)").endswith("?") and not text.startswith("Reason:")


def _find_dialog_below_transcript(lines: Sequence[str]) -> DialogLines | None:
    """Find an unframed dialog below the transcript, whose entries start at the left edge (Codex)."""
    marked = next((row for row in reversed(range(len(lines))) if _CODEX_MARKED.match(lines[row])), None)
    if marked is None or not ends_with_codex_hint(lines):
        return None
    below = max((row + 1 for row in range(marked) if lines[row].startswith(("•", "›"))), default=0)
    # Use the first possible heading, because a later one could be a line of the command to approve.
    top = next((row for row in range(below, marked) if _CODEX_BEGINS.match(lines[row])), None)
    if top is None and _OFFERS_TO_QUIT.search(join_last_paragraph(lines)):
        top = below
    if top is None and not is_codex_approval_dialog(lines):
        return None
    start = below if top is None else top
    # With neither a heading nor a transcript entry above it, the dialog may begin off screen.
    return _build_numbered_dialog_frame(lines[start:]).replace(partial=top is None and not below)


def _find_dialog_in_box(lines: Sequence[str]) -> DialogLines | None:
    """Find a dialog drawn in a box at the bottom of the screen (Gemini CLI, Copilot CLI)."""
    if len(lines) > 1 and _EXPAND_HINT.match(lines[-1]):
        lines = lines[:-1]
    left = lines[-1].find("╰")
    if left < 0 or lines[-1][:left].strip():
        return None
    top = len(lines) - 1
    while top > 0 and lines[top - 1][left : left + 1] == "│":
        top -= 1
    inside = [line[left + 1 :].removesuffix("│").rstrip() for line in lines[top:-1]]
    if not any(match["mark"] for match in map(OPTION.match, inside) if match):
        return None
    return _build_numbered_dialog_frame(inside).replace(partial=top == 0)


def _find_form_between_rules(lines: Sequence[str], columns: int) -> DialogLines | None:
    """Find a question with unnumbered options between two rules at the bottom of the screen (Copilot CLI)."""
    if not is_horizontal_rule(lines[-1], columns) or not _FORM_KEYS.search(join_last_paragraph(lines[:-1])):
        return None
    top = max((row + 1 for row, line in enumerate(lines[:-1]) if is_horizontal_rule(line, columns)), default=0)
    inside = tuple(lines[top:-1])
    first = max((row for row, line in enumerate(inside) if _MARKED.match(line)), default=None)
    if first is None:
        return None
    option_indent = " " * (inside[first].index("❯") + 2)
    while first > 0 and inside[first - 1].startswith(option_indent):
        first -= 1
    return DialogLines(inside, first, has_menu=True, partial=top == 0)


def _find_dialog_with_left_border(lines: Sequence[str]) -> DialogLines | None:
    """Find a dialog drawn next to a vertical bar at the bottom of the screen (opencode)."""
    top = len(lines)
    while top > 0 and lines[top - 1].lstrip().startswith("┃"):
        top -= 1
    inside = strip_trailing_blank_lines([line.lstrip()[1:] for line in lines[top:]])
    if not inside or not _BAR_ENDS.search(inside[-1]):
        return None
    if "ctrl+f " not in inside[-1]:
        return _build_numbered_dialog_frame(inside).replace(partial=top == 0)
    # A permission dialog is answered with buttons, so any numbered lines in it belong to the command.
    return DialogLines(tuple(inside), len(inside), has_menu=True, partial=top <= 1 or len(lines) - top >= _BAR_LINES)


def _build_numbered_dialog_frame(inside: Sequence[str]) -> DialogLines:
    matches = enumerate(map(OPTION.match, inside))
    # The last `1.` starts the options. An earlier one belongs to the dialog's text.
    firsts = (row for row, match in matches if match and match["number"] == "1")
    return DialogLines(tuple(inside), max(firsts, default=len(inside)), has_menu=True)
