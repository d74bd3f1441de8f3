"""Runs a job in `worker.py`, where git and ssh have the environment of the dashboard that sent it."""

from sot_tui.engine import event_log
from sot_tui.engine.jobs.worker_process import WorkerLauncher
lazy from sot_tui.engine.commands import CommandContext
lazy from sot_tui.engine.servers.worker_jobs import ServerWorkerJob


async def run_in_worker[T](context: CommandContext, result_type: type[T], caller_pid: int, job: ServerWorkerJob) -> T:
    """Raises RefusedError."""
    workers = WorkerLauncher(context.core, "sot_tui.engine.servers.worker")
    requester = f"the user {event_log.describe_command_origin(context.origin)}"
    return await workers.run(result_type, await workers.read_environment(caller_pid), job, requester)
