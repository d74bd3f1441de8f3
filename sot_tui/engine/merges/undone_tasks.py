"""Lists the tasks of an undone landing again, from what `checks/merged_tasks.py` has kept of them."""

from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.agents.conversations import PastConversation
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.checks.store import CheckStore
from sot_tui.engine.client import CreateRow
from sot_tui.engine.planned.store import TaskStore
lazy from sot_tui.engine.commands import CommandContext
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.merges import MergedTask
lazy from sot_tui.fleet.values.fleet import Fleet


def list_resumable_tasks(fleet: Fleet, commit: str) -> dict[str, MergedTask]:
    return {key: task for key, task in fleet.merged_tasks.items() if task.commit == commit and task.conversation}


async def resume_undone_tasks(context: CommandContext, commit: str, caller_pid: int) -> int:
    """List the tasks of an undone landing again, each in its conversation and with no prompt. Return how many."""
    core = context.core
    count = 0
    for key, task in list_resumable_tasks(core.fleet, commit).items():
        folder = task.account or catalog.get_agent_definition(task.kind).default_folder(core.environ)
        past = PastConversation(task.conversation, folder)
        started = await context.run_command(
            CreateRow("", task.folder, task.kind, past=past, title=task.title, caller_pid=caller_pid)
        )
        if started.succeeded:
            count += 1
            still_merged = {agent_id: other for agent_id, other in core.fleet.merged_tasks.items() if agent_id != key}
            core.update_fleet(merged_tasks=still_merged)
            await _relist_planned_task(core, task, started.row)
            with suppress(RefusedError):  # the landing checks it in any case
                await core.get(CheckStore).request_checks(task.folder)
    return count


async def _relist_planned_task(core: EngineCore, task: MergedTask, row: str) -> None:
    """Let the new agent carry on the task's id, and with it the user's acceptance."""
    store = core.get(TaskStore)
    with suppress(SotError):
        async with store:
            await store.relist(task.task_id, row)
