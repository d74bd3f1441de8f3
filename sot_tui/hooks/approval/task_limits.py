"""What a planned task may do without a question: list, set its status, and write to the user and to its own list."""

from __future__ import annotations

from sot_tui.agents.talk.message_commands import NOT_FOR_TASKS
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.queries import agent_names
from sot_tui.hooks.approval import addressees

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.talk.message_commands import MessageCommand
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.siblings import TaskInList


def check_command(home: CommHome, environ: Mapping[str, str], task: TaskInList, command: MessageCommand) -> None:
    """Raises SotError unless the task may run the command."""
    if not command.is_for_tasks:
        raise RefusedError(NOT_FOR_TASKS)
    is_message = bool(command.recipient or command.question_id)
    if is_message and not _stays_in_list(home, environ, task, command):
        raise RefusedError(
            "a task may write only to @operator and to the tasks of its list, which `sot-tui list` names"
        )


def _stays_in_list(home: CommHome, environ: Mapping[str, str], task: TaskInList, command: MessageCommand) -> bool:
    snapshot = addressees.read_address_book(home)
    try:
        written_to = addressees.find_agents_written_to(home, environ, snapshot, command)
    except agent_names.TaskNotStartedError as error:  # the command will fail and say so, which needs no approval
        return error.task.is_in_list_of(task.own.task)
    rows = (sibling.row for sibling in task.siblings if sibling.row)
    return written_to <= {address for row in rows for address in addressees.list_addresses_in_terminal(snapshot, row)}
