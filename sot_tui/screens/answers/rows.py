"""Pure functions that render a question to rows: its text as plain lines, a diff or Markdown, and its answers.

Nothing is cut off: long lines wrap. Untrusted text is indented and never reaches the column of the answer keys.
"""

from __future__ import annotations

import re
from functools import lru_cache
from typing import TYPE_CHECKING

from rich.cells import chop_cells
from textual.content import Content

from sot_tui.base.light_typing import NamedTuple
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, format_answer_key
from sot_tui.screens.answers.edits import shorten_edit
from sot_tui.screens.answers.questions import NO_KEY, SUBMIT_KEY, TERMINAL_KEY, TICK

if TYPE_CHECKING:
    from collections.abc import Collection, Iterator, Sequence

    from sot_tui.screens.answers.questions import AgentQuestion, AnswerOption

_INDENT = " " * 4
_FRAME = " ─╌╭╮╰╯"
_KEY_STYLE = "b $state-blocked"
_DIFF_COLOURS = {"+": "$state-done", "-": "$state-error"}


class RenderedQuestionLine(NamedTuple):
    """One rendered row of a question, and the answer key that clicking it presses."""

    content: Content
    key: str = ""
    cells: int = 0
    """The clickable width of the row; 0 for all of its text."""


@lru_cache(16)
def render_question_text(
    question: AgentQuestion, width: int, *, tinted: bool = True
) -> tuple[RenderedQuestionLine, ...]:
    """Render a question's text as screen rows. With `tinted`, the changed lines of a diff get a coloured background."""
    room = max(8, width - len(_INDENT) - 1)
    request = question.request
    body_format = request.body_format
    # The head is plain text, and the body is the diff or Markdown after it. Any other question is all head.
    start = request.body_start if body_format in {"diff", "markdown"} else len(question.lines)
    rendered = []
    if request.asker:
        rendered += _render_plain_text([f"Asked by {request.asker}, not by the main agent"], room, "b")
    head = question.lines[:start]
    body = question.lines[start:]
    if body_format == "diff":
        head, body = shorten_edit(request, question.project)
    rendered += _render_plain_text(head[:1], room, "$state-blocked") + _render_plain_text(head[1:], room)
    if body:
        rendered += _render_diff(body, room, tinted=tinted) if body_format == "diff" else _render_markdown(body, room)
    while rendered and not rendered[-1].plain.strip():
        rendered.pop()
    return tuple(RenderedQuestionLine(Content(_INDENT) + line) for line in rendered)


def _sanitize_line(line: str) -> str:
    return show.sanitize_long_line(line.replace("\n", "␊"))


def _render_plain_text(lines: Sequence[str], room: int, style: str = "") -> list[Content]:
    """Wrap plain text to `room` cells. No words are dropped, but horizontal rules and padding are shortened."""
    wrapped: list[str] = []
    for line in map(_sanitize_line, lines):
        # Drop the dialog's right border, and shorten long runs of padding.
        short = re.sub(r"(?<=\S) {8,}", "    ", line.removesuffix("│")).rstrip()
        wrapped += show.wrap_text(short if short.strip(_FRAME) else short[:room], room)
    return [Content.styled(line, style) if style else Content(line) for line in wrapped]


def _render_diff(lines: Sequence[str], room: int, *, tinted: bool) -> Iterator[Content]:
    """Render a diff. Each row of a wrapped line repeats its `+` or `-`, so that it cannot be misread."""
    # The indexes of the `---` and `+++` header lines. Only the `@@` after them tells them apart from changed lines.
    file_names = {
        index + offset
        for index in range(len(lines) - 2)
        if (lines[index][:4], lines[index + 1][:4], lines[index + 2][:2]) == ("--- ", "+++ ", "@@")
        for offset in (0, 1)
    }
    for index, line in enumerate(map(_sanitize_line, lines)):
        sign = line[:1]
        if index in file_names or sign not in {"+", "-", " "}:
            yield from (Content.styled(part, "$faint") for part in show.wrap_text(line, room))
            continue
        colour = _DIFF_COLOURS.get(sign)
        for number, part in enumerate(chop_cells(line[1:], room - 2) or [""]):
            text = f"{sign}{show.ELLIPSIS if number else ' '}{part}"
            if colour and tinted:
                yield Content.styled(show.fit_to_width(text, room), f"on {colour} 11%").stylize(f"b {colour}", 0, 1)
            else:
                yield Content.styled(text, colour) if colour else Content(text)


def _render_markdown(lines: Sequence[str], room: int) -> list[Content]:
    from sot_tui.screens.answers import plan  # noqa: PLC0415  (the parser is slow to import)

    return plan.render_plan("\n".join(lines), room) or _render_plain_text(lines, room)


def render_answers(question: AgentQuestion, width: int, ticks: Collection[str] = ()) -> list[RenderedQuestionLine]:
    """Render every answer. If the question has none, render a row that points the user to the agent's terminal."""
    if not question.answers:
        return [
            RenderedQuestionLine(_prefix_with_answer_key("enter", Content("Answer it in its terminal")), TERMINAL_KEY)
        ]
    rows: list[RenderedQuestionLine] = []
    for answer in question.answers_to_display:
        if answer.key == SUBMIT_KEY:
            label = f"Submit {len(ticks)} ticked" if ticks else "Submit, once something is ticked"
            rows.append(
                RenderedQuestionLine(
                    _prefix_with_answer_key(SUBMIT_KEY, Content.styled(label, "b" if ticks else "$second")), SUBMIT_KEY
                )
            )
        else:
            rows += _render_option(answer, max(8, width - len(_INDENT) - 1), ticks, is_dialog=question.is_from_screen)
    return rows


def _render_option(
    answer: AnswerOption, room: int, ticks: Collection[str], *, is_dialog: bool
) -> list[RenderedQuestionLine]:
    """Render one answer: its key, a checkbox if it can be ticked, its wrapped label, and any lasting effect.

    `is_dialog` means that the label was read from the agent's screen, where a line break is only wrapping.
    """
    checkbox = ""
    if answer.effect == TICK:
        checkbox = "[x] " if answer.key in ticks else "[ ] "
    label = _sanitize_line(answer.label.replace("\n", " ") if is_dialog else answer.label)
    first, *others = show.wrap_text(label, room - len(checkbox))
    lines = [Content(checkbox + first), *(Content(" " * len(checkbox) + line) for line in others)]
    if answer.lasting_effect_note:
        warning = Content.styled(f"({answer.lasting_effect_note})", "i $warning")
        if lines[-1].cell_length + 2 + len(warning) <= room:
            lines[-1] = lines[-1] + "  " + warning
        else:
            lines.append(warning)
    return [
        RenderedQuestionLine(_prefix_with_answer_key(answer.key, lines[0]), answer.key),
        *(RenderedQuestionLine(Content(_INDENT) + line, answer.key) for line in lines[1:]),
    ]


def _prefix_with_answer_key(key: str, label: Content) -> Content:
    return Content.assemble(" ", (format_answer_key(key), _KEY_STYLE), "  ", label)


def render_answer_hints_below_dialog(question: AgentQuestion, width: int) -> list[RenderedQuestionLine]:
    """Render the rows to show below a dialog in an agent's terminal.

    They list answer keys that the dialog does not show, and say which answers have a lasting effect.
    """
    if question.lacks_numbers:
        return render_answers(question, width)
    lacks_no = question.answers_to_display == question.answers
    rows = render_answers(question._replace(answers=question.answers[-1:]), width) if lacks_no else []
    warnings = ", ".join(
        f"{format_answer_key(answer.key)} {answer.lasting_effect_note}"
        for answer in question.answers
        if answer.lasting_effect_note
    )
    if not warnings:
        # There is always at least one row, because the pane tells by it whether the dialog's end is visible.
        return rows or [RenderedQuestionLine(Content(_INDENT))]
    note = Content.styled(f"(answer {warnings})", "i $warning")
    if not rows:
        return [RenderedQuestionLine(Content(_INDENT) + note)]
    joined = rows[0].content + "    " + note
    return (
        [RenderedQuestionLine(joined, NO_KEY, rows[0].content.cell_length)]
        if joined.cell_length < width
        else [*rows, RenderedQuestionLine(Content(_INDENT) + note)]
    )


def render_divider_line(text: str, width: int, style: str) -> RenderedQuestionLine:
    """Render the horizontal rule between a question's text and its answers."""
    label = show.fit_to_width(f" {text} ", max(1, width - 4)).rstrip() + " " if text else ""
    line = "$foreground 30%"
    return RenderedQuestionLine(
        Content.assemble((" ──", line), (label, style), ("─" * (width - 4 - show.cell_width(label)), line))
    )


def build_answer_key_hints(
    question: AgentQuestion | None, next_step: str = "", *, can_submit: bool = False
) -> list[tuple[Content, str]]:
    """Return the key hints for answering a question, as (text, click action) pairs.

    If the number keys currently do something other than answer, `next_step` is the label to show for them.
    """
    if question is not None and not question.answers:
        return []
    # Each group is some keys and the label that they share, as in "1 2 3 answer".
    groups: list[tuple[tuple[str, ...], str]]
    if question is None or next_step:
        groups = [(("1",), next_step)]
    elif question.answer_for_key(SUBMIT_KEY):
        groups = [(tuple(answer.key for answer in question.answers if answer.effect == TICK), "tick")]
    else:
        groups = [(question.digit_answer_keys, "answer")]
    if can_submit:
        groups.append(((SUBMIT_KEY,), "submit"))
    return format_answer_hints([*groups, ((NO_KEY,), "no")], KeyContext.AGENTS)


def format_answer_hints(groups: list[tuple[tuple[str, ...], str]], context: KeyContext) -> list[tuple[Content, str]]:
    hints: list[tuple[Content, str]] = []
    for keys, text in groups:
        hints += [
            (Content.styled(f"{format_answer_key(key, context)} ", _KEY_STYLE), f"screen.act('answer', '{key}')")
            for key in keys
        ]
        hints.append((Content.styled(f"{text}  ", "$state-blocked"), ""))
    return hints
