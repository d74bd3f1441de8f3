"""Sends what stopped a merge back to its agents, for `sot-tui merge --ask-agent`."""

import os
from collections.abc import Sequence
from contextlib import suppress

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands import send
from sot_tui.cli.shared.console import print_result
from sot_tui.client import endpoints
from sot_tui.client.local_engine import NOT_JOINED, NOT_RUNNING, EngineRefusal, LocalEngineClient
from sot_tui.fleet.reading.current import update_engine
from sot_tui.git.decisions.decision_file import DECISION_FILE
from sot_tui.git.merges.context import MergeFailureReason, MergeResult
from sot_tui.identity import user_check
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.mail import SendMessage
lazy from sot_tui.command_types.merges import SendBackTasks, TaskToSendBack
lazy from sot_tui.command_types.prompts import SendPrompt
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.identity.session_identity import SessionIdentity


def send_back_in_order(home: CommHome, staying: Sequence[tuple[AgentView, MergeResult]], method: str) -> bool:
    """Have the engine prompt several agents, each on top of the last. Return False if not all of them can be."""
    engine = find_engine_for_user(home)
    if not engine or not all(agent.accepts_prompts for agent, _ in staying):
        return False
    tasks = tuple(
        TaskToSendBack(agent.id, result.fix_prompt, is_conflict=result.failure is MergeFailureReason.CONFLICT)
        for agent, result in staying
    )
    print_result(sanitize_line(engine.run(SendBackTasks(os.urandom(8).hex(), tasks, method)).message))
    return True


def send_task_to_agent(home: CommHome, caller: SessionIdentity, agent: AgentView, task: str) -> None:
    """Send a task as the user's prompt or, failing that, as a message. Raises RefusedError."""
    engine = find_engine_for_user(home) if agent.accepts_prompts else None
    if engine:
        print_result(sanitize_line(engine.run(SendPrompt(agent.id, task)).message))
    elif agent.is_registered:
        _send_task_as_message(home, caller, agent.address, task)
    else:
        raise RefusedError(f"The task was not sent: {agent.mention} has no address")


def return_to_review(home: CommHome, agent: AgentView) -> None:
    """Let a task's phase show that its files are no longer the accepted ones.

    The acceptance stays on record, so that repeating the command does not land what was just refused.
    """
    if endpoints.find_running_engine(home, os.environ):
        update_engine(home, os.environ, [agent.work_folder])
        return
    with suppress(SotError):  # the next engine notices by itself
        decisions = DECISION_FILE.load(home.disk, os.environ)
        if agent.task_id in decisions:
            decisions[agent.task_id] = decisions[agent.task_id].replace(version="")
            DECISION_FILE.save(home.disk, os.environ, decisions)


def find_engine_for_user(home: CommHome, timeout: float | None = None) -> LocalEngineClient | None:
    """Return the engine, unless none is running or this command was not run by the user."""
    engine = LocalEngineClient(home, os.environ, timeout)
    if not engine.endpoint or user_check.explain_why_caller_is_not_user(home, os.environ, home.procs.pid()):
        return None
    return engine


def _send_task_as_message(home: CommHome, caller: SessionIdentity, handle: str, task: str) -> None:
    """Send `task` to an agent as a mail message: from this shell if it has joined, and otherwise from the user."""
    if caller.name and caller.name != handle:
        send.send_message(f"@{handle}", task)
        return
    try:
        print_result(sanitize_line(LocalEngineClient(home, os.environ).run(SendMessage(handle, task)).message))
    except EngineRefusal as refused:
        if refused.code in {NOT_RUNNING, NOT_JOINED}:
            raise RefusedError("The task has no sender. Open the dashboard, or run sot-tui join here") from refused
        raise
