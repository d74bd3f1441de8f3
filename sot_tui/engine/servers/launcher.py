"""Runs a command in `worker.py`, where git and ssh have the environment of the dashboard that sent it."""

from typing import Any

from sot_tui.base.json_values import encode_command
from sot_tui.engine import event_log
from sot_tui.engine.jobs.worker_process import WorkerLauncher
lazy from sot_tui.engine.commands import CommandContext


async def run_in_worker[T](context: CommandContext, result_type: type[T], command: Any, **more: object) -> T:
    """`command` must use the caller's environment. Raises RefusedError."""
    workers = WorkerLauncher(context.core, "sot_tui.engine.servers.worker")
    requester = f"the user {event_log.describe_command_origin(context.origin)}"
    task = {"command": command.spec.name, "fields": encode_command(command), "requester": requester, **more}
    return await workers.run(result_type, await workers.read_environment(command.caller_pid), task)
