"""Decides what `r` writes to the marked agents, or else to the selected one: a prompt, an answer or a message."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.fleet import state as rules
from sot_tui.fleet.prompts import takes_prompts, target_of
from sot_tui.screens.prompts.recipients import gets_mail, recipient_of

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk
    from sot_tui.screens.list.selection import Selection
    from sot_tui.screens.messages.compose import ComposeScreen


def prompt_recipients(desk: Desk, selection: Selection, *, takes_words: bool) -> tuple[str, ...]:
    """Return the recipients of a prompt. There are none if `r` writes a message or an answer instead."""
    if marked := selection.marked:
        recipients = tuple(sorted(recipient_of(desk.fleet, line) for line in marked))
        return () if all(map(gets_mail, recipients)) else recipients
    line = selection.line
    if line is None or takes_words or _mailed_question(desk, line):
        return ()
    return (target,) if (target := target_of(desk.fleet, line.one)) else ()


def message_dialog(desk: Desk, selection: Selection) -> ComposeScreen:
    """Return the dialog for writing to agents that get a message instead of a prompt."""
    from sot_tui.screens.messages import compose  # noqa: PLC0415  (not in the first frame)

    if handles := tuple(sorted(line.one.handle for line in selection.marked)):
        return compose.to_several(desk, handles, "They take no prompts, so this is a message")
    line = selection.require()
    if question := _mailed_question(desk, line):
        return compose.answer(desk, line.one.handle, question)
    return compose.write_to(desk, line.one.handle, "It takes no prompts, so this is a message")


def _mailed_question(desk: Desk, line: Line) -> str:
    """Return the question that a message to this agent would answer. No message answers a dialog in a terminal."""
    if line.why is not rules.Why.BLOCKED or line.one.label:
        return ""
    verdict = rules.verdict(desk.fleet, line.one, desk.now())
    return verdict.summary if verdict.fact == "question" or not takes_prompts(desk.fleet, line.one) else ""
