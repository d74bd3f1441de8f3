"""Sends the prompt "continue" to agents that a usage limit, an expired login, a reboot or a kill has stopped.

An agent gets this prompt at most once per interruption. It can also be moved to another account, or handed over.

A move copies the conversation to that account. A different copy that is already there is backed up first.
"""

import asyncio
import errno
import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError, UnreadableError
from sot_tui.base.plurals import pluralize
from sot_tui.engine.client import (
    ChangeAccount,
    CommandOutcome,
    ContinueStoppedAgents,
    EventTopic,
    HandOverPlan,
    HandOverWork,
    PlanHandOver,
)
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.limits.auto_continue import AutoContinuer
from sot_tui.engine.limits.successors import HandOverService
from sot_tui.engine.prompts import escape_key
from sot_tui.engine.prompts.dispatcher import PromptDispatcher
from sot_tui.engine.terminals.environment import agent_accounts
from sot_tui.engine.terminals.row import Row, TerminalRequestRefused
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet import labels
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import (
    list_local_interrupted_agents,
    list_local_logged_out_agents,
    list_local_usage_limited_agents,
)
from sot_tui.fleet.values.prompts import CONTINUE_PROMPT, Continuation
from sot_tui.fleet.values.states import State
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.engine.terminals.row_manager import RowManager
lazy from sot_tui.fleet.agent_view import AgentView


class UsageLimitHandler:
    """Handles the user's commands for agents that hit a usage limit: tell them to continue, or switch their account."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._prompts = core.get(PromptDispatcher)
        self._blocking = core.pool.run
        self._continued: dict[str, float | None] = {}
        """For each agent that was told to continue, the time at which it had stopped."""

    async def continue_stopped_agents(self, rows: RowManager, command: ContinueStoppedAgents) -> CommandOutcome:
        """Send "continue" to the stopped agents that the command selects."""
        fleet = self._core.fleet
        now = self._core.home.clock.now()
        stopped = [
            *list_local_usage_limited_agents(fleet, now),
            *list_local_logged_out_agents(fleet, now),
            *list_local_interrupted_agents(fleet, now),
        ]
        chosen = get_roster(fleet).find(command.only)
        if chosen and chosen.status(now).is_temporary_stop:
            stopped.append(chosen)
        includes_limited = command.early or command.at_reset
        due = {
            agent: max(agent.status(now).since or 0.0, agent.evidence.session.turn_started)
            for agent in stopped
            if (includes_limited or agent.status(now).until <= now) and command.only in {"", agent.address, agent.id}
        }
        due = {agent: since for agent, since in due.items() if not self._was_told(agent, since)}
        if not due:
            return CommandOutcome(succeeded=False, message="No agent is ready to continue")
        later = {agent for agent in due if command.at_reset and agent.status(now).until > now}
        self._continued |= {agent.id: since for agent, since in due.items() if agent not in later}
        outcomes = await asyncio.gather(
            *(
                self._continue_at_reset(agent)
                if agent in later
                else self._resume_and_send_continue_prompt(rows, agent, command.caller_pid)
                for agent in due
            )
        )
        failures = []
        for agent, outcome in zip(due, outcomes, strict=True):
            if not outcome.succeeded:
                self._continued.pop(agent.id, None)
                failures.append(f"{labels.display_name(fleet, agent)} ({outcome.message})")
        count = pluralize(len(due), "agent")
        if failures:
            count = f"{len(due) - len(failures)} of {count}"
        message = f"{count} will continue when the limit resets" if later else f"Told {count} to continue"
        if failures:
            message += f". Not continued: {', '.join(failures)}"
        return CommandOutcome(not failures, message)

    def _was_told(self, agent: AgentView, stopped_at: float) -> bool:
        """Return whether an agent has already been sent "continue" for this stop, or has one queued that will stay."""
        is_queued = any(prompt.text == CONTINUE_PROMPT for prompt in agent.queue.prompts[:1])
        is_replaced = agent.status(self._core.home.clock.now()).is_temporary_stop
        return self._continued.get(agent.id) == stopped_at or (is_queued and not is_replaced)

    async def _continue_at_reset(self, agent: AgentView) -> CommandOutcome:
        outcome = await self._core.get(AutoContinuer).continue_at_reset(agent)
        return CommandOutcome(outcome.succeeded, outcome.reason)

    async def _resume_and_send_continue_prompt(
        self, rows: RowManager, agent: AgentView, caller_pid: int
    ) -> CommandOutcome:
        """Restart an agent that has ended, or close its limit's dialog, and then send it "continue"."""
        row = agent.row
        if row and agent.end_reason:
            resumed = await rows.restarts.restart_agent(row.id, caller_pid)
            if isinstance(resumed, TerminalRequestRefused):
                return CommandOutcome(succeeded=False, message=resumed.message)
            queue = (await self._prompts.wait_until_running()).queues.get(agent.queue_key)
            if queue and queue.prompts[0].first_task and not queue.pause_reason:  # it never began
                return CommandOutcome(succeeded=True)
        elif row:
            await escape_key.close_usage_limit_dialog(rows, row.id)
        now = self._core.home.clock.now()
        session = agent.evidence.session
        outcome = await self._prompts.send_continue(
            agent.id,
            Continuation(now, session.id) if agent.status(now).is_temporary_stop else None,
            ignores_limit=True,
            wait=True,
        )
        return CommandOutcome(outcome.succeeded, outcome.reason)

    async def change_account(self, rows: RowManager, command: ChangeAccount) -> CommandOutcome:
        """Restart an agent under another account, and tell it to continue if a usage limit had stopped it."""
        core = self._core
        row = rows.find_terminal(command.row)
        if row is None:
            return CommandOutcome(succeeded=False, message="That agent is gone")
        environ = rows.get_start_environment(row.id) or core.environ
        if error := await self._blocking(explain_account_change_refusal, core.home, row, command.account, environ):
            return CommandOutcome(succeeded=False, message=error)
        agent = get_roster(core.fleet).find_in_terminal(row.id)
        was_limited = agent and agent.status(core.home.clock.now()).state is State.LIMITED
        copy_conversation = partial(copy_conversation_to_account, core.home, row, command.account)
        if refused := await rows.restarts.change_account(
            row.id, command.account, command.caller_pid, copy_conversation
        ):
            return CommandOutcome(succeeded=False, message=refused.message)
        if was_limited:
            outcome = await self._prompts.send_continue(
                make_terminal_agent_id(row.id), None, ignores_limit=True, wait=True
            )
            if not outcome.succeeded:
                return CommandOutcome.failure(f"Moved {row.label}, but did not continue it. {outcome.message}")
        return CommandOutcome(succeeded=True, message=f"Moved {row.label} to the account {command.account}")


@command_handler(ContinueStoppedAgents, log=EventTopic.ROW)
async def _continue_agents_after_usage_limit(context: CommandContext, command: ContinueStoppedAgents) -> CommandOutcome:
    return await context.get(UsageLimitHandler).continue_stopped_agents(_require_row_manager(context), command)


@command_handler(ChangeAccount, log=EventTopic.ROW)
async def _change_account(context: CommandContext, command: ChangeAccount) -> CommandOutcome:
    return await context.get(UsageLimitHandler).change_account(_require_row_manager(context), command)


@command_handler(PlanHandOver, rescan=False)
async def _plan_hand_over(context: CommandContext, command: PlanHandOver) -> HandOverPlan:
    try:
        return await context.get(HandOverService).plan(command.row, command.caller_pid)
    except UnreadableError as error:
        return command.build_failure(error.message)


@command_handler(HandOverWork, log=EventTopic.ROW)
async def _hand_over_work(context: CommandContext, command: HandOverWork) -> CommandOutcome:
    try:
        return CommandOutcome(succeeded=True, message=await context.get(HandOverService).request(command))
    except UnreadableError as error:
        return command.build_refusal(error.message)


def _require_row_manager(context: CommandContext) -> RowManager:
    rows = context.get(TerminalServices).rows
    if rows is None:
        raise RefusedError("The agents are not known yet; try again in a moment")
    return rows


def explain_account_change_refusal(home: CommHome, row: Row, account: str, environ: Mapping[str, str]) -> str:
    """Return why an agent cannot switch to an account, or "" if it can."""
    if not catalog.get_agent_definition(row.agent).accounts:
        return f"Only {catalog.DEFAULT.name} can change its account here"
    if account not in dict(agent_accounts.list_accounts(environ)):
        return f"There is no account '{account}'"
    with suppress(OSError):  # copying reports it
        current = _find_current_folder(home, row, environ)
        wanted = agent_accounts.get_account_config_folder(environ, account)
        if os.path.realpath(current) == os.path.realpath(wanted):
            return f"{row.label} already uses the account {account}"
    return ""


def _find_current_folder(home: CommHome, row: Row, environ: Mapping[str, str]) -> str:
    definition = catalog.get_agent_definition(row.agent)
    reported = conversations.read_stored_agent_config_folder(home, paths.row_folder(environ, row.id), row.agent)
    return reported or definition.config_folder(agent_accounts.choose_account(definition, environ, row.account))


def copy_conversation_to_account(home: CommHome, row: Row, account: str, environ: Mapping[str, str]) -> None:
    """Copy a stopped agent's conversation, with its sub-agents and checkpoints, to another account. Raises OSError."""
    definition = catalog.get_agent_definition(row.agent)
    row_folder = paths.row_folder(environ, row.id)
    folders = dict(agent_accounts.list_accounts(environ))
    if account not in folders:
        raise FileNotFoundError(errno.ENOENT, "that account is gone")
    source = _find_current_folder(home, row, environ)
    target = folders[account]
    conversation_id = conversations.read_conversation_id(home, row_folder, row.agent) or ""
    files = conversations.find_transcript_files(definition, source, conversation_id) if conversation_id else []
    if not files and conversations.can_resume_conversation(definition, source, conversation_id):
        raise PermissionError(errno.EACCES, f"{source} cannot be read")
    related_folders = [
        related for file in files for related in (os.path.splitext(file)[0], f"{source}/file-history/{conversation_id}")
    ]
    related_files = [
        f"{folder}/{name}" for related in related_folders for folder, _, names in os.walk(related) for name in names
    ]
    for file in (*filter(os.path.isfile, related_files), *files):
        _copy_with_backup(home, file, os.path.join(target, os.path.relpath(file, source)))
    conversations.store_reported_conversation_id(home, row_folder, row.agent, conversation_id, target)


def _copy_with_backup(home: CommHome, source: str, target: str) -> None:
    """Copy a file atomically. An existing target is backed up first, unless the source merely extends it."""
    if os.path.exists(target) and os.path.samefile(source, target):  # accounts may share a folder through a symlink
        return
    paths.make_folder(home.disk, os.path.dirname(target))
    temp_path = f"{target}.sot-tui.tmp"
    shutil.copy2(source, temp_path)
    if os.path.exists(target) and not _file_starts_with(source, target):
        home.disk.rename(target, f"{target}.{home.clock.now():.6f}.bak")
    home.disk.rename(temp_path, target)


def _file_starts_with(path: str, prefix_path: str) -> bool:
    with open(path, "rb") as file, open(prefix_path, "rb") as prefix_file:
        return all(file.read(len(chunk)) == chunk for chunk in iter(lambda: prefix_file.read(1 << 20), b""))
