"""Handlers for the commands that answer or snooze a waiting agent, mark a turn as seen, or set away mode."""

from sot_tui.agents.report import DONE
from sot_tui.agents.sessions import seen_turns
from sot_tui.comm import registry
from sot_tui.command_types import answers
from sot_tui.engine.answers import async_questions, away, mail_questions, screen_dialogs
from sot_tui.engine.answers.pending import PendingRequests
from sot_tui.engine.answers.review_questions import ReviewQuestions
from sot_tui.engine.client import CommandOutcome, EventTopic
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.sessions.session_watch import create_session_watcher
from sot_tui.engine.terminals.remote_screens import RemoteScreenClient
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import snoozes
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import capture_state_for_snooze, get_reason_agent_needs_user, is_snoozed
from sot_tui.fleet.values.mail import MailCountStatus
lazy from sot_tui.fleet.values.fleet import Fleet


@command_handler(answers.AnswerAgentRequest, log=EventTopic.ANSWER)
async def _answer_agent_request(context: CommandContext, command: answers.AnswerAgentRequest) -> CommandOutcome:
    """Deliver the user's answer to the agent's request that has the given id.

    The id is looked up among pending requests first, then questions that do not block, then dialogs on agents' screens.
    """
    core = context.core
    terminals = context.get(TerminalServices)
    return (
        await context.get(PendingRequests).answer(command)
        or await async_questions.answer_async_question(core, context.get(create_session_watcher), command)
        or await mail_questions.answer_mail_question(core, context.get(create_mail_service), command)
        or await mail_questions.answer_reported_question(core, command)
        # After the mailed questions: an agent chooses their ids, so an answer to one must never start a review.
        or await context.get(ReviewQuestions).answer(command, context.origin.pid)
        or await screen_dialogs.answer_dialog_by_typing_keys(
            terminals.dialogs, terminals.require_rows(), core.fleet, core.home.clock.now(), command
        )
    )


@command_handler(answers.AnswerDialog, log=EventTopic.ROW)
async def _answer_dialog(context: CommandContext, command: answers.AnswerDialog) -> CommandOutcome:
    terminals = context.get(TerminalServices)
    return await terminals.dialogs.answer_dialog(terminals.require_rows(), command)


@command_handler(answers.ReadTerminalDialog, rescan=False)
async def _read_dialog_on_agent_screen(
    context: CommandContext, command: answers.ReadTerminalDialog
) -> answers.TerminalDialogContent:
    terminals = context.get(TerminalServices)
    return await terminals.dialogs.read_dialog(terminals.require_rows(), command.row, enlarge=False)


@command_handler(answers.ReadDialogInEnlargedTerminal)
async def _enlarge_and_read_dialog(
    context: CommandContext, command: answers.ReadDialogInEnlargedTerminal
) -> answers.TerminalDialogContent:
    terminals = context.get(TerminalServices)
    return await terminals.dialogs.read_dialog(terminals.require_rows(), command.row, enlarge=True)


@command_handler(answers.ReadKeyboardOnlyDialogs)
async def _read_keyboard_only_dialogs(
    context: CommandContext, _command: answers.ReadKeyboardOnlyDialogs
) -> answers.KeyboardOnlyDialogs:
    terminals = context.get(TerminalServices)
    rows = terminals.rows
    if rows is None:
        return answers.KeyboardOnlyDialogs()
    requests = await screen_dialogs.read_screen_dialogs_as_requests(
        terminals.dialogs, rows, context.core.fleet, context.home.clock.now()
    )
    return answers.KeyboardOnlyDialogs(tuple(requests.items()))


@command_handler(answers.SetAwayMode, log=EventTopic.OPERATOR)
async def _set_away_mode(context: CommandContext, command: answers.SetAwayMode) -> CommandOutcome:
    return await away.set_away_mode(context.core, away=command.away)


@command_handler(answers.MarkTurnSeen, log=EventTopic.DONE)
async def _mark_turn_seen(context: CommandContext, command: answers.MarkTurnSeen) -> CommandOutcome:
    """Record that the user has seen an agent's finished turn.

    For a remote agent, the command is forwarded to its machine. For a local agent, this updates `tui/seen.json` or the
    agent's registry entry.
    """
    core = context.core
    fleet = core.fleet
    rows = context.get(TerminalServices).rows
    agent = get_roster(fleet).find(command.handle)
    if agent and agent.entry.is_done and not agent.is_local:
        return await context.get(RemoteScreenClient).mark_turn_seen(fleet, agent.address)
    row = agent.row if agent else None
    session = agent.session if agent else None
    # A turn that no hook has recorded is not in the registry. Only its session or terminal knows of it.
    is_in_registry = agent is None or agent.entry.is_done or not agent.has_unseen_result(core.home.clock.now())
    if session and session.unseen:
        try:
            await core.run_in_thread(
                "sessions", lambda: seen_turns.mark_last_turns_seen(core.home, core.environ, [session])
            )
        except OSError as error:
            if not is_in_registry:
                return CommandOutcome.failure(f"it could not be marked as seen: {error.strerror}")
        sessions = dict(core.fleet.sessions)
        for key, other in sessions.items():  # a conversation can be open more than once
            if (other.id, other.finished) == (session.id, session.finished):
                sessions[key] = other.replace(unseen=False)
        core.update_fleet(sessions=sessions)
    if agent is None or is_in_registry:
        address = agent.address if agent and agent.address else command.handle
        written = await core.run_registry_write(
            "our own write (clear done)", lambda: registry.clear_done_flag(core.home, address, fleet.host)
        )
        if isinstance(written, registry.RegistryWriteFailed):
            return CommandOutcome.failure(written.message)
        if rows and row and row.report.state == DONE:  # or it would be unseen again after a reboot
            await rows.mark_turn_seen(row.id)
        return CommandOutcome(succeeded=True, message=f"marked @{address} as seen" if written is not None else "")
    if rows and row:
        await rows.mark_turn_seen(row.id)
    name = row.label if row else (agent.label or agent.address)
    return CommandOutcome(succeeded=True, message=f"marked {name} as seen")


@command_handler(answers.SnoozeWaitingAgent, log=EventTopic.ASIDE, rescan=False)
async def _snooze_waiting_agent(context: CommandContext, command: answers.SnoozeWaitingAgent) -> CommandOutcome:
    core = context.core
    fleet = context.core.fleet
    handle = command.handle
    agent = get_roster(fleet).find(handle)
    if agent is None or (command.snoozed and get_reason_agent_needs_user(fleet, agent, core.home.clock.now()) is None):
        return CommandOutcome.failure(f"@{handle} does not need you")
    name = agent.mention
    marks = {key: mark for key, mark in fleet.snoozes.items() if _should_keep_snooze(fleet, key)}
    if command.snoozed:
        marks[handle] = capture_state_for_snooze(agent)
    else:
        marks.pop(handle, None)
    error = await core.run_in_thread("storage", lambda: snoozes.write_snoozes(core.home, core.environ, marks))
    if error:
        return CommandOutcome.failure(f"{name} was not snoozed: {error}")
    core.update_fleet(snoozes=marks)
    message = f"set {name} aside until something changes" if command.snoozed else f"{name} needs you again"
    return CommandOutcome(succeeded=True, message=message)


def _should_keep_snooze(fleet: Fleet, handle: str) -> bool:
    """Return whether the stored record that the user snoozed an agent is still needed.

    It is needed while the snooze lasts. It is also kept until the agent's unread mail has been counted, because the
    count can decide whether the snooze has ended.
    """
    agent = get_roster(fleet).find(handle)
    if agent is None:
        return False
    return is_snoozed(agent) or (
        agent.is_registered and fleet.get_mail(handle).count_status is not MailCountStatus.COUNTED
    )
