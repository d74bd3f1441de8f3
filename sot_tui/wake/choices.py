"""What a dialog offers, and which keys give each answer: its numbers, the arrows and Enter, or the keys that it names.

Asked only of a row that is known to be blocked, so a numbered menu without a known frame counts too. All of a dialog is
returned, and whether the agent itself has cut it: no line of a command passes for its frame. Pure.
"""

from __future__ import annotations

import re
import textwrap
from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.doors.effects import DENY, effect_in_dialog
from sot_tui.wake import dialog
from sot_tui.wake.dialog import OPTION, Frame
from sot_tui.wake.prompt import text_of

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.wake.terminal import Screen

_CUT = re.compile(r"[↑↓] \d+ more\b|\[… \d+ lines?\]|\.\.\. (?:\w+ )?\d+ .*hidden|^ *[↑↓] +[1-9]\. | {2}[↑↓]$")
"""How agents say that a part of a dialog has no room."""

_NAMED_KEY = re.compile(r"(enter|esc|shift\+tab) to (.+)", re.IGNORECASE)
_TAKES_TEXT = re.compile(r"Type (?:something|your own)|Tell \w+ what|None of the above +Optionally")
_MORE_THAN_NO = re.compile(r"\(esc\b|always|again|future|\bblock|\btell\b", re.IGNORECASE)
"""A No that is remembered or opens a text field, or whose own key is Esc."""
_SPACE_TICKS = re.compile(r"\bspace (?:to )?(?:toggle|select)", re.IGNORECASE)
_MARK = re.compile(r"^( *)[❯›●] ")
_MOST = 9


class Way(Enum):
    """How an answer is given."""

    NUMBER = "its number"
    DOWN = "up and down, then Enter"
    RIGHT = "left and right, then Enter"
    NAMED = "the key that the dialog names"


class Offer(NamedTuple):
    """A dialog as a person has to see it, with its answers."""

    lines: tuple[str, ...]
    """Without its frame; none at either end is empty."""
    labels: tuple[str, ...]
    way: Way
    focused: int = 0
    """Which answer Enter would take, from 0."""
    matter: tuple[str, ...] = ()
    """The lines above the answers, which stay as they are while the mark moves."""
    numbered: bool = False
    named: tuple[str, ...] = ()
    cut: bool = False
    kind: str = ""
    """The value of its `dialog.Kind`; empty if that is unknown."""
    space_ticks: bool = False
    """It is a multi-select in which Space ticks an option. Enter may submit it."""

    @property
    def effects(self) -> tuple[str, ...]:
        """Return the effect of each answer that has a number."""
        return tuple(effect_in_dialog(self.kind, label) for label in self.labels[:_MOST])

    @property
    def refusal(self) -> int | None:
        """Return the dialog's own plain No, counted from 0; None if Esc has to refuse it."""
        noes = (choice for choice, effect in enumerate(self.effects) if effect == DENY and not self.needs_more(choice))
        return next((choice for choice in noes if not _MORE_THAN_NO.search(self.labels[choice])), None)

    @property
    def keys(self) -> tuple[str, ...]:
        """Return the numbers by which a person chooses."""
        return tuple(str(number) for number in range(1, min(len(self.labels), _MOST) + 1))

    def needs_more(self, choice: int) -> bool:
        """Tell whether an answer only ticks a box or opens a field, so that the dialog goes on."""
        label = self.labels[choice]
        return self.space_ticks or bool(_TAKES_TEXT.match(label) or re.match(r"\[.\] ", label))

    def next_key(self, choice: int) -> tuple[str, bool]:
        """Return the key to press for an answer, counted from 0, and whether it is the one that gives it."""
        if self.way is Way.NUMBER:
            return str(choice + 1), True
        if self.way is Way.NAMED:
            return self.named[choice], True
        if choice == self.focused:
            return ("space" if self.space_ticks else "enter"), True
        back, forth = ("up", "down") if self.way is Way.DOWN else ("left", "right")
        return (forth if choice > self.focused else back), False


def offered(screen: Screen) -> Offer | None:
    """Return the dialog on a screen, None when it is not clear that there is one or how it is answered."""
    texts = text_of(screen)
    frame = dialog.frame_on(texts, screen.columns) or _any_menu(texts, screen.columns)
    if frame is None:
        return None
    below = frame.lines[frame.options :]
    if below:
        offer = _numbered(below) or _marked(below, screen.columns)
    else:
        offer = _named(frame.lines) or _side_by_side(screen, texts)
    if offer is None:
        return None
    cut = frame.partial or any(map(_CUT.search, frame.lines))
    matter, kind = _tidy(frame.lines[: frame.options]), dialog.kind_of(frame)
    if below and _SPACE_TICKS.search(dialog.last_paragraph(below)):
        offer = offer._replace(space_ticks=True)
    return offer._replace(lines=_tidy(frame.lines), matter=matter, cut=cut, kind=kind.value if kind else "")


def _any_menu(texts: Sequence[str], columns: int) -> Frame | None:
    """Return a numbered menu at the end of a screen, with all above it up to a rule at the left edge."""
    lines = dialog.trimmed(texts)
    options = [(row, found) for row, line in enumerate(lines) if (found := OPTION.match(line))]
    first = max((row for row, found in options if found["number"] == "1"), default=len(lines))
    if dialog.has_box(lines, columns) or not any(found["mark"] == "❯" for row, found in options if row >= first):
        return None
    top = max((row + 1 for row in range(first) if re.fullmatch("─{3,}", lines[row])), default=0)
    return Frame(tuple(lines[top:]), first - top, has_menu=True, partial=top == 0 and len(lines) >= len(texts) - 1)


def _numbered(lines: Sequence[str]) -> Offer | None:
    options = [found for line in lines if (found := OPTION.match(line))]
    if len(options) < 2 or [int(found["number"]) for found in options] != list(range(1, len(options) + 1)):
        return None
    focused = next((place for place, found in enumerate(options) if found["mark"]), 0)
    # A number would be text in the field that the last option often is; in most menus of Codex it only moves the mark.
    last = len(options) - 1 - any(line.startswith("───") for line in lines)  # one below a rule is no answer
    in_field = focused >= last or _TAKES_TEXT.match(options[focused]["label"])
    only_moves = options[focused]["mark"] == "›" and not dialog.is_approval(lines)
    way = Way.DOWN if in_field or only_moves else Way.NUMBER
    return Offer((), tuple(found["label"] for found in options), way, focused, numbered=True)


def _marked(lines: Sequence[str], columns: int) -> Offer | None:
    """Return options without numbers: the marked line, and those beside it that begin where its words do."""
    lines = lines[: lines.index("")] if "" in lines else lines
    mark = next(filter(None, map(_MARK.match, lines)), None)
    if mark is None or OPTION.match(mark.string):
        return None
    labels: list[str] = []
    focused = room = 0
    for line in lines:
        if line is mark.string:
            focused = len(labels)
        elif len(line) - len(line.lstrip()) != mark.end():
            continue
        is_wrapped = labels and line is not mark.string and len(line.split()[0]) >= room
        labels.append(f"{labels.pop()} {line.strip()}" if is_wrapped else line[mark.end() :])
        room = columns - len(line)
    return Offer((), tuple(labels), Way.DOWN, focused)


def _named(lines: Sequence[str]) -> Offer | None:
    hints = [found for hint in dialog.last_paragraph(lines).split(" · ") if (found := _NAMED_KEY.fullmatch(hint))]
    named = tuple(found[1].lower().replace("esc", "escape") for found in hints)
    return Offer((), tuple(found[2] for found in hints), Way.NAMED, named=named) if hints else None


def _side_by_side(screen: Screen, texts: Sequence[str]) -> Offer | None:
    """Return buttons in one line, of which the chosen one alone has a ground of its own."""
    for row in reversed(range(len(texts))):
        found = re.match(r" *┃ {3}([A-Z][a-z]+(?: [a-z]+)*(?: {3}[A-Z][a-z]+(?: [a-z]+)*)+)", texts[row])
        if found:
            labels, cells = tuple(found[1].split("   ")), screen.rows[row]
            ground = cells[found.start(1) + len(labels[0]) + 1].bg
            chosen = [place for place, label in enumerate(labels) if cells[texts[row].index(label)].bg != ground]
            return Offer((), labels, Way.RIGHT, chosen[0]) if len(chosen) == 1 else None
    return None


def _tidy(lines: Sequence[str]) -> tuple[str, ...]:
    """Return lines without their common margin, and with at most one empty line in a row."""
    return tuple(re.sub(r"\n{3,}", "\n\n", textwrap.dedent("\n".join(lines))).strip("\n").split("\n"))
