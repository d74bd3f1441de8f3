"""Sends an answer, and reports the outcome under the name that the list shows."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from sot_tui.base.errors import SotError
from sot_tui.engine.client import AnswerDialog, AnswerNeed, Outcome
from sot_tui.fleet import glance, state as rules
from sot_tui.fleet.values import State

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.requests.questions import Question


def is_waiting(desk: Desk, line: Line, question: Question) -> bool:
    """Return whether a question is still open and unchanged. For a dialog, the engine also compares the screen."""
    fleet = desk.fleet
    if question.request:
        return question.request in (*fleet.requests.values(), *fleet.mail_of(fleet.operator).questions)
    current = desk.line(line.one.handle) or desk.line(glance.identity(fleet, line.one))
    return current is not None and current.state is State.BLOCKED


def too_late(line: Line) -> Outcome:
    """Return the outcome for a question that is no longer waiting."""
    return Outcome(good=False, sentence=f"Too late: {line.name}'s question was settled or changed. Nothing was sent")


async def send(desk: Desk, line: Line, question: Question, keys: tuple[str, ...] = (), text: str = "") -> Outcome:
    """Send the chosen keys or free text as the answer, unless the question has changed or closed."""
    row = rules.row_of(desk.fleet, line.one)
    if not is_waiting(desk, line, question):
        return too_late(line)
    try:
        if question.request:
            outcome = await desk.client.do(AnswerNeed(question.request.id, tuple(map(int, keys)), text))
        elif row and question.dialog:
            outcome = await desk.client.do(AnswerDialog(row.id, keys[0], question.dialog.lines))
        else:
            return too_late(line)
    except SotError as error:
        return Outcome(good=False, sentence=error.sentence)
    return Outcome(outcome.good, _with_listed_name(outcome.sentence, line, row.label if row else ""))


def _with_listed_name(message: str, line: Line, row_label: str) -> str:
    """Replace the agent's address or terminal label in an engine message with the name that the list shows."""
    names = [rf"{re.escape(rules.named(line.one))}(?![\w-])"]
    if row_label:
        names.append(rf"(?:^|(?<=” in )){re.escape(row_label)}(?=:)")
    return re.sub("|".join(names), lambda _: line.name, message, count=1)
