"""Pure functions that render a question to rows: its text as plain lines, a diff or Markdown, and its answers.

Nothing is cut off: long lines wrap, and white space is kept or marked (`agents/channels/blanks.py`). Untrusted text is
indented and never reaches the column of the answer keys.
"""

from collections.abc import Collection, Iterator, Sequence
from functools import lru_cache

from textual.content import Content

from sot_tui.agents.channels import blanks
from sot_tui.agents.channels.dialog_frames import fit_dialog_frames
from sot_tui.agents.channels.request_form import PERMISSION
from sot_tui.base.records import Record
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, format_answer_key
from sot_tui.screens.answers.code_lines import style_marks, wrap_code_line
from sot_tui.screens.answers.edits import shorten_edit
from sot_tui.screens.answers.questions import NO_KEY, SUBMIT_KEY, TERMINAL_KEY, TICK, AgentQuestion, AnswerOption
lazy from sot_tui.screens.answers import plan

_INDENT = " " * 4
_KEY_STYLE = "b $state-blocked"
_DIFF_COLOURS = {"+": "$state-done", "-": "$state-error"}


class RenderedQuestionLine(Record):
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
    if question.is_from_screen:
        head = fit_dialog_frames(head, room)
    is_code = request.kind == PERMISSION
    # Any line of a dialog may be code, but its blanks are the agent's layout.
    wraps_as_code = is_code or question.is_from_screen
    for lines, style in ((head[:1], "$state-blocked"), (head[1:], "")):
        rendered += _render_plain_text(lines, room, style, is_code=is_code, wraps_as_code=wraps_as_code)
    if body_format == "diff":
        rendered += map(style_marks, _render_diff(body, room, tinted=tinted))
    elif body:
        rendered += _render_markdown(body, room)
    while rendered and not rendered[-1].plain.strip():
        rendered.pop()
    return tuple(RenderedQuestionLine(Content(_INDENT) + line) for line in rendered)


def _sanitize_line(line: str) -> str:
    return show.sanitize_long_line(line.replace("\n", "␊"))


def _render_plain_text(
    lines: Sequence[str], room: int, style: str = "", *, is_code: bool = False, wraps_as_code: bool = False
) -> list[Content]:
    """Wrap plain text to `room` cells. A value of several lines has its bar on every row, and is always code."""
    wrapped: list[str] = []
    for line in blanks.mark_blanks_in_lines(lines, is_code=is_code):
        bar, text = blanks.split_off_margin(_sanitize_line(line))
        if bar or wraps_as_code:
            wrapped += (bar + row for row in wrap_code_line(text, room - len(bar)))
        else:
            wrapped += _wrap_prose(text, room)
    return [style_marks(Content.styled(line, style) if style else Content(line)) for line in wrapped]


def _wrap_prose(line: str, room: int) -> Iterator[str]:
    """Wrap a line at its spaces. An indented one may be code, which the question quotes."""
    is_indented = line.startswith((" ", blanks.TAB_MARK))
    return wrap_code_line(line, room) if is_indented else show.wrap_text(line, room)


def _render_diff(lines: Sequence[str], room: int, *, tinted: bool) -> Iterator[Content]:
    """Render a diff. Each row of a wrapped line repeats its `+` or `-`, so that it cannot be misread."""
    lines = [_sanitize_line(line) for line in blanks.mark_blanks_in_lines(lines, is_diff=True)]
    # The indexes of the `---` and `+++` header lines. Only the `@@` after them tells them apart from changed lines.
    file_names = {
        index + offset
        for index in range(len(lines) - 2)
        if (lines[index][:4], lines[index + 1][:4], lines[index + 2][:2]) == ("--- ", "+++ ", "@@")
        for offset in (0, 1)
    }
    for index, line in enumerate(lines):
        sign, code = blanks.split_off_margin(line, is_diff=True)
        if index in file_names or not sign:
            yield from (Content.styled(part, "$faint") for part in wrap_code_line(line, room))
            continue
        colour = _DIFF_COLOURS.get(sign)
        for part in wrap_code_line(code, room - 2):
            text = f"{sign} {part}"
            if colour and tinted:
                yield Content.styled(show.fit_to_width(text, room), f"on {colour} 11%").stylize(f"b {colour}", 0, 1)
            else:
                yield Content.styled(text, colour) if colour else Content(text)


def _render_markdown(lines: Sequence[str], room: int) -> list[Content]:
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
    label = answer.label.replace("\n", " ") if is_dialog else answer.label
    label = _sanitize_line(blanks.mark_blanks(label, is_code=False))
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
    rows = render_answers(question.replace(answers=question.answers[-1:]), width) if lacks_no else []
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
