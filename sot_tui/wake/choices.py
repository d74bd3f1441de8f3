"""Parses the options of an agent's dialog, and how to select each: by number, by arrows and Enter, or by a named key.

It is only called for agents that are known to be waiting for an answer. So any numbered menu counts as a dialog, even
without the usual border. The dialog's whole text is returned, with a flag if the agent cut it short. Lines of a shell
command shown in the dialog are never mistaken for its border. No I/O.

For example, Claude Code shows this in a small terminal:

    ╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌╌
     This command requires approval

     Do you want to proceed?
     ❯ 1. Yes
       2. No

     ↑ 9 more lines
     Esc to cancel · Tab to amend

The labels are "Yes" and "No", each is selected by its number, and the first has focus. "↑ 9 more lines" sets
`is_truncated`: the command itself is not on the screen.
"""

import re
import textwrap
from collections.abc import Sequence
from enum import Enum

from sot_tui.agents.channels.effects import DENY, classify_dialog_option_effect
from sot_tui.base.records import Record
from sot_tui.wake import dialog, plain_menus
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.wake.terminal import ScreenSnapshot

_TRUNCATED = re.compile(r"[↑↓] \d+ more\b|\[… \d+ lines?\]|\.\.\. (?:\w+ )?\d+ .*hidden|^ *[↑↓] +[1-9]\. | {2}[↑↓]$")
"""Matches the notes with which agents mark a truncated dialog."""

_NAMED_KEY = re.compile(r"(enter|esc|shift\+tab) to (.+)", re.IGNORECASE)
"""A hint that names a key and its effect, such as `Esc to cancel`."""
_TAKES_TEXT = re.compile(
    r"Type (?:something|your own)|Tell \w+ what|None of the above +Optionally|Other \(type your|Suggest changes$"
)
"""An option that takes typed text, such as `Type something`."""
_MORE_THAN_NO = re.compile(r"\(esc\b|always|again|future|\bblock|\btell\b", re.IGNORECASE)
"""Matches a No that is remembered, opens a text field, or has Esc as its shortcut."""
_SPACE_TICKS = re.compile(r"\bspace (?:to )?(?:toggle|select)", re.IGNORECASE)
"""The hint of a dialog with checkboxes, such as `Space to toggle`."""
_MARK = re.compile(r"^( *)[❯›●] ")
"""Captures the indent of the selected option, as in `  ❯ Yes`."""
_PLAIN_MARK = re.compile(r"^> (?=[1-9]\. )")
"""The selected option on Codex's first screens."""
_INDENTED_MARK = " +[›●]"
_BELOW_TOOL_CALL = re.compile(rf"{_INDENTED_MARK}| +↑/↓: Navigate")
"""The selected option or the key hints of a menu that is indented under its tool call (Qwen Code)."""
_ESC_CONFIRMS = re.compile(r"\besc (?:to )?confirm")
_CHANGES_NOTHING = re.compile(r"(?i)\b(?:existing|current|keep|skip|not now|no)\b")
_MAX_OPTIONS = 9


class OptionSelectionMethod(Enum):
    """The keys used to select an option in a dialog."""

    NUMBER = "its number"
    DOWN = "up and down, then Enter"
    RIGHT = "left and right, then Enter"
    NAMED = "the key that the dialog names"


class ParsedDialog(Record):
    """A dialog's full text and options, and how to select them."""

    lines: tuple[str, ...]
    """The text without its frame, and without empty lines at either end."""
    labels: tuple[str, ...]
    method: OptionSelectionMethod
    focused: int | None = 0
    """The 0-based index of the option that Enter would select. None until an arrow key has picked one."""
    body: tuple[str, ...] = ()
    """The lines above the options, which do not change when the selection moves."""
    numbered: bool = False
    named_keys: tuple[str, ...] = ()
    is_truncated: bool = False
    kind: str = ""
    """A `dialog.DialogKind` value; empty if unknown."""
    space_ticks: bool = False
    """The dialog is a multi-select in which Space toggles an option. Enter may submit it."""
    exact_lines: tuple[str, ...] = ()
    """For a permission, `lines` with every empty line of the command. `lines` identify the dialog."""

    @property
    def option_effects(self) -> tuple[str, ...]:
        """What choosing each numbered option of the dialog would do."""
        return tuple(classify_dialog_option_effect(self.kind, label) for label in self.labels[:_MAX_OPTIONS])

    @property
    def deny_option_index(self) -> int | None:
        """The 0-based index of the option that declines and does nothing else, or None if Esc must be used instead."""
        if _ESC_CONFIRMS.search(dialog.join_last_paragraph(self.lines)):
            # Esc would accept Codex's offer of a newer model. An offer ends with the option that declines it.
            declining = (choice for choice, label in enumerate(self.labels) if _CHANGES_NOTHING.search(label))
            return next(declining, len(self.labels) - 1)
        noes = (
            choice
            for choice, effect in enumerate(self.option_effects)
            if effect == DENY and not self.does_option_keep_dialog_open(choice)
        )
        return next((choice for choice in noes if not _MORE_THAN_NO.search(self.labels[choice])), None)

    @property
    def option_number_keys(self) -> tuple[str, ...]:
        """The number keys with which the user can choose an option."""
        return tuple(str(number) for number in range(1, min(len(self.labels), _MAX_OPTIONS) + 1))

    def does_option_keep_dialog_open(self, choice: int) -> bool:
        """Return whether an option only toggles a checkbox or opens a text field, leaving the dialog open."""
        label = self.labels[choice]
        return self.space_ticks or bool(_TAKES_TEXT.match(label) or re.match(r"\[.\] ", label))

    def next_key_to_select_option(self, choice: int) -> tuple[str, bool]:
        """Return the next key to press to choose an option (0-based), and whether that key is the last one needed."""
        if self.method is OptionSelectionMethod.NUMBER:
            return str(choice + 1), True
        if self.method is OptionSelectionMethod.NAMED:
            return self.named_keys[choice], True
        if choice == self.focused:
            return ("space" if self.space_ticks else "enter"), True
        back, forth = ("up", "down") if self.method is OptionSelectionMethod.DOWN else ("left", "right")
        # Without a selection, one arrow goes to the first option and the other to the last.
        return (forth if choice > (self.focused or 0) else back), False


def parse_dialog(screen: ScreenSnapshot) -> ParsedDialog | None:
    """Parse the dialog on a screen. Returns None unless it is clear that there is one and how to answer it."""
    texts = read_screen_lines(screen)
    frame = (
        dialog.find_dialog_frame(texts, screen.columns) or _find_unframed_menu(screen) or plain_menus.find_menu(screen)
    )
    if frame is None:
        return None
    # A dialog without a menu has no lines here. It names its keys, or has a row of buttons.
    below = frame.lines[frame.options :]
    if below:
        parsed = (
            _parse_numbered_options(below)
            or _parse_unnumbered_options(below, screen.columns)
            or _parse_options_without_selection(below, screen.columns)
        )
    else:
        parsed = _parse_options_from_key_hints(frame.lines) or _parse_dialog_buttons(screen, texts)
    if parsed is None:
        return None
    if frame.is_horizontal:
        parsed = parsed.replace(method=OptionSelectionMethod.RIGHT)
    cut = frame.partial or any(map(_TRUNCATED.search, frame.lines))
    body = _dedent_and_collapse_blank_lines(frame.lines[: frame.options])
    kind = dialog.classify_dialog(frame)
    if below and _SPACE_TICKS.search(dialog.join_last_paragraph(below)):
        parsed = parsed.replace(space_ticks=True)
    return parsed.replace(
        lines=_dedent_and_collapse_blank_lines(frame.lines),
        exact_lines=_dedent(frame.lines) if kind is dialog.DialogKind.PERMISSION else (),
        body=body,
        is_truncated=cut,
        kind=kind.value if kind else "",
    )


def detect_any_menu(screen: ScreenSnapshot) -> dialog.OpenDialog | None:
    """Return any menu, whatever it asks. Only for an agent that says that it waits, or has yet to take its task."""
    menu = parse_dialog(screen)
    if menu is None or len(menu.labels) < 2:
        return None
    return dialog.OpenDialog(dialog.DialogKind.OTHER, dialog.join_last_paragraph(menu.body) or menu.labels[0])


def _find_unframed_menu(screen: ScreenSnapshot) -> dialog.DialogLines | None:
    """Find a numbered menu at the bottom of the screen, including the text above it up to a horizontal rule."""
    texts = [text.removesuffix("█").rstrip(" ") for text in read_screen_lines(screen)]  # without a scrollbar
    lines = dialog.strip_trailing_blank_lines(texts)
    # At the left edge, or while there is a cursor, the other marks may begin a prompt or an answer.
    marked = " *❯" if screen.cursor_visible else f" *❯|{_INDENTED_MARK}"
    # Codex's first screens have nothing to go back to, unlike a menu that the user has opened.
    if dialog.ends_with_codex_hint(lines) and "go back" not in dialog.join_last_paragraph(lines):
        marked = " *›"
        lines = [_PLAIN_MARK.sub("› ", line) for line in lines]
    matches = enumerate(map(dialog.OPTION.match, lines))
    options = [(row, match) for row, match in matches if match]
    first = max((row for row, match in options if match["number"] == "1"), default=len(lines))
    has_selection = any(re.match(marked, lines[row]) for row, _ in options if row >= first)
    if dialog.has_input_box(lines, screen.columns) or not has_selection:
        return None
    top = max((row + 1 for row in range(first) if re.fullmatch("─{3,}", lines[row])), default=0)
    if any(map(_BELOW_TOOL_CALL.match, lines[first:])):
        top = max(top, _find_start_of_entry(lines[:first]))
    # Without a rule above it, a menu that fills the screen may have lost its beginning.
    return dialog.DialogLines(
        tuple(lines[top:]), first - top, has_menu=True, partial=top == 0 and len(lines) >= len(texts) - 1
    )


def _find_start_of_entry(lines: Sequence[str]) -> int:
    """Return the row under which the last line of text is indented, as a question is under its tool call, or 0."""
    indents = {row: len(line) - len(line.lstrip()) for row, line in enumerate(lines) if line}
    question = next(reversed(indents.values()), 0)
    return max((row for row, indent in indents.items() if indent < question), default=0)


def _parse_numbered_options(lines: Sequence[str]) -> ParsedDialog | None:
    options = [match for match in map(dialog.OPTION.match, lines) if match]
    if len(options) < 2 or [int(match["number"]) for match in options] != list(range(1, len(options) + 1)):
        return None
    focused = next((index for index, match in enumerate(options) if match["mark"]), 0)
    last = len(options) - 1
    if any(line.startswith("───") for line in lines):  # an option below a rule is not an answer
        last -= 1
    # The last option is often a text field, where a digit is typed as text.
    in_field = focused >= last or _TAKES_TEXT.match(options[focused]["label"]) is not None
    # In most Codex menus a digit only moves the selection.
    only_moves = options[focused]["mark"] == "›" and not dialog.is_codex_approval_dialog(lines)
    method = OptionSelectionMethod.DOWN if in_field or only_moves else OptionSelectionMethod.NUMBER
    labels = tuple(match["label"] for match in options)
    return ParsedDialog(lines=(), labels=labels, method=method, focused=focused, numbered=True)


def _parse_unnumbered_options(lines: Sequence[str], columns: int) -> ParsedDialog | None:
    """Parse an unnumbered menu: the selected line, and adjacent lines with the same indentation."""
    lines = lines[: lines.index("")] if "" in lines else lines
    mark = next(filter(None, map(_MARK.match, lines)), None)
    if mark is None or dialog.OPTION.match(mark.string):
        return None
    labels: list[str] = []
    focused = 0
    columns_left = 0
    for line in lines:
        if line is mark.string:
            focused = len(labels)
        elif len(line) - len(line.lstrip()) != mark.end():
            continue
        # A line continues the previous label if its first word would not have fitted there.
        if labels and line is not mark.string and len(line.split()[0]) >= columns_left:
            labels[-1] += f" {line.strip()}"
        else:
            labels.append(line[mark.end() :])
        columns_left = columns - len(line)
    return ParsedDialog((), tuple(labels), OptionSelectionMethod.DOWN, focused)


def _parse_options_without_selection(lines: Sequence[str], columns: int) -> ParsedDialog | None:
    """Parse a menu whose first option is marked `↑` and whose last `↓`, until one of those keys is pressed."""
    marks = {"↑": "❯", "↓": " "}
    as_if_selected = [dialog.ARROW_OPTION.sub(lambda match: f"{match[1]}{marks[match[2]]} ", line) for line in lines]
    parsed = _parse_unnumbered_options(as_if_selected, columns)
    return parsed.replace(focused=None) if parsed else None


def _parse_options_from_key_hints(lines: Sequence[str]) -> ParsedDialog | None:
    texts = dialog.join_last_paragraph(lines).split(" · ")
    hints = [match for match in map(_NAMED_KEY.fullmatch, texts) if match]
    if not hints:
        return None
    labels = tuple(match[2] for match in hints)
    keys = tuple(match[1].lower().replace("esc", "escape") for match in hints)
    return ParsedDialog(lines=(), labels=labels, method=OptionSelectionMethod.NAMED, named_keys=keys)


def _parse_dialog_buttons(screen: ScreenSnapshot, texts: Sequence[str]) -> ParsedDialog | None:
    """Parse a line of buttons, in which the selected one has a different background colour."""
    for row in reversed(range(len(texts))):
        match = re.match(r" *┃ {3}([A-Z][a-z]+(?: [a-z]+)*(?: {3}[A-Z][a-z]+(?: [a-z]+)*)+)", texts[row])
        if match:
            labels = tuple(match[1].split("   "))
            cells = screen.rows[row]
            # The gap after the first button has the dialog's own background.
            background = cells[match.start(1) + len(labels[0]) + 1].bg
            chosen = [index for index, label in enumerate(labels) if cells[texts[row].index(label)].bg != background]
            return ParsedDialog((), labels, OptionSelectionMethod.RIGHT, chosen[0]) if len(chosen) == 1 else None
    return None


def _dedent(lines: Sequence[str]) -> tuple[str, ...]:
    return tuple(textwrap.dedent("\n".join(lines)).strip("\n").split("\n"))


def _dedent_and_collapse_blank_lines(lines: Sequence[str]) -> tuple[str, ...]:
    """Dedent the lines, and collapse consecutive empty lines."""
    return tuple(re.sub(r"\n{3,}", "\n\n", "\n".join(_dedent(lines))).split("\n"))
