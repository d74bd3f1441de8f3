"""Handlers of the commands that answer a need, mark it as seen or snooze it, and of away mode."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents.sessions import seen_turns
from sot_tui.comm import registry
from sot_tui.engine.asks import needs
from sot_tui.engine.client import Outcome, What
from sot_tui.engine.commands import Context, handles
from sot_tui.engine.doors import away, key_door, mail_door
from sot_tui.fleet import set_aside, state as rules
from sot_tui.fleet.values import MailCount

if TYPE_CHECKING:
    from sot_tui.fleet.values import Fleet


@handles(needs.AnswerNeed, log=What.ANSWER)
async def _answer_need(context: Context, command: needs.AnswerNeed) -> Outcome:
    """Answer a need by id. Look among pending requests first, then mailed questions, then on-screen dialogs."""
    core = context.core
    return (
        await context.running.requests.answer(command)
        or await mail_door.answer(core, context.mailroom, command)
        or await key_door.answer(context.dialogs, context.require_rows(), core.fleet, core.home.clock.now(), command)
    )


@handles(needs.AnswerDialog, log=What.ROW)
async def _answer_dialog(context: Context, command: needs.AnswerDialog) -> Outcome:
    return await context.dialogs.answer(context.require_rows(), command)


@handles(needs.ReadDialog, rescan=False)
async def _read_dialog(context: Context, command: needs.ReadDialog) -> needs.RowDialog:
    return await context.dialogs.read(context.require_rows(), command.row, whole=False)


@handles(needs.ReadWholeDialog)
async def _read_whole_dialog(context: Context, command: needs.ReadWholeDialog) -> needs.RowDialog:
    return await context.dialogs.read(context.require_rows(), command.row, whole=True)


@handles(needs.ReadScreens)
async def _read_screens(context: Context, _command: needs.ReadScreens) -> needs.OnScreens:
    if (rows := context.running.rows()) is None:
        return needs.OnScreens()
    requests = await key_door.read(context.dialogs, rows, context.core.fleet, context.home.clock.now())
    return needs.OnScreens(tuple(requests.items()))


@handles(needs.SetAway, log=What.OPERATOR)
async def _set_away(context: Context, command: needs.SetAway) -> Outcome:
    return await away.say(context.core, away=command.away)


@handles(needs.ClearDone, log=What.DONE)
async def _mark_seen(context: Context, command: needs.ClearDone) -> Outcome:
    """Clear a finished turn wherever it is recorded: another machine, our marks, a row's terminal or the registry."""
    core, key = context.core, command.handle
    fleet, rows = core.fleet, context.running.rows()
    if rules.clears_elsewhere(fleet, key):
        return await context.remote.clear_done(fleet, key)
    agent = rules.line_of(fleet, key)
    row, session = (rules.row_of(fleet, agent), rules.session_of(fleet, agent)) if agent else (None, None)
    is_in_registry = agent is None or agent.done or not rules.has_done(fleet, agent, core.home.clock.now())
    if session and session.unseen:
        try:
            await core.run("sessions", lambda: seen_turns.mark(core.home, core.environ, [session]))
        except OSError as error:
            if not is_in_registry:
                return Outcome.failure(f"it could not be marked as seen: {error.strerror}")
        sessions = {
            line: other._replace(unseen=False)
            if (other.id, other.finished) == (session.id, session.finished)
            else other
            for line, other in core.fleet.sessions.items()
        }
        core.update(sessions=sessions)
    if agent is None or is_in_registry:
        written = await core.written(
            "our own write (clear done)", lambda: registry.clear_done(core.home, key, fleet.host)
        )
        if isinstance(written, registry.NotWritten):
            return Outcome.failure(written.sentence)
        return Outcome(good=True, sentence=f"marked @{key} as seen" if written is not None else "")
    if rows and row:
        await rows.viewed(row.id)
    return Outcome(good=True, sentence=f"marked {row.label if row else rules.called(agent)} as seen")


@handles(needs.SetAside, log=What.ASIDE, rescan=False)
async def _snooze(context: Context, command: needs.SetAside) -> Outcome:
    core, fleet, handle = context.core, context.core.fleet, command.handle
    agent = rules.line_of(fleet, handle)
    if agent is None or (command.aside and rules.need(fleet, agent, core.home.clock.now()) is None):
        return Outcome.failure(f"@{handle} does not need you")
    name, marks = rules.named(agent), {key: mark for key, mark in fleet.aside.items() if _may_be_snoozed(fleet, key)}
    if command.aside:
        marks[handle] = rules.aside_of(fleet, agent)
    else:
        marks.pop(handle, None)
    if error := await core.run("desk", lambda: set_aside.write(core.home, core.environ, marks)):
        return Outcome.failure(f"{name} was not snoozed: {error}")
    core.update(aside=marks)
    return Outcome(True, f"set {name} aside until something changes" if command.aside else f"{name} needs you again")


def _may_be_snoozed(fleet: Fleet, handle: str) -> bool:
    """Return whether a snooze mark may still apply. That is unknown until the agent's mail has been counted."""
    agent = rules.line_of(fleet, handle)
    if agent is None:
        return False
    return rules.is_set_aside(fleet, agent) or (
        not agent.label and fleet.mail_of(handle).trust is not MailCount.COUNTED
    )
