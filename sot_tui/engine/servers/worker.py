"""The process that runs one command between a project's home and its server, on either of them, and exits."""

from functools import partial
from typing import Any

from sot_tui.base.errors import RefusedError
from sot_tui.base.json_values import decode_value
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import (
    COMMANDS,
    CloneWarnings,
    CommandOutcome,
    CompareWithClone,
    FetchedArrival,
    FetchOffer,
    LandOffer,
    LocateCopy,
    LocatedCopy,
    PlanTasks,
    ReceiveBranch,
    SecretsTakenBack,
    SendBranches,
    SendProject,
    SendSecrets,
    SentBranches,
    TakeBackSecrets,
    TaskPlan,
)
from sot_tui.engine.jobs.worker_main import WorkerConnection, receive_and_run_one_task
from sot_tui.engine.servers.forwarding import forward_plan
from sot_tui.git.merges.context import MergeContext
from sot_tui.servers import first_copy, plan_warnings, receiving, secrets, sending
from sot_tui.servers.connection import Server
from sot_tui.servers.fetching import FetchedOffer


def _run_command(engine: WorkerConnection, task: dict[str, Any]) -> object:
    home = CommHome(task["home"])
    end_row = partial(engine.call_engine_function, "end")
    context = MergeContext(home, engine.list_agents_with_folders, end_row, lambda _: None, task["requester"])
    command = decode_value(COMMANDS[task["command"]], task["fields"], lenient=True)
    if isinstance(command, ReceiveBranch):
        return receiving.receive_branch(context, command.update)
    with Server(home, command.machine) as server:
        if isinstance(command, PlanTasks):
            draft = decode_value(TaskPlan, task["draft"], lenient=True)
            return forward_plan(server, command, draft, task["attachment_tags"])
        if isinstance(command, CompareWithClone):
            found = plan_warnings.warn_of_clone(server, command.root, command.clone, command.base, command.list_path)
            return CloneWarnings(tuple(found))
        if isinstance(command, TakeBackSecrets):
            return SecretsTakenBack(*secrets.take_back_secrets(server))
        if isinstance(command, LocateCopy):
            return LocatedCopy(first_copy.locate_copy(server, sending.find_branch(command.root, command.base)))
        if isinstance(command, SendProject):
            link = first_copy.create_copy(server, sending.find_branch(command.root, command.base), command.folder)
            return CommandOutcome(succeeded=True, message=f"Sent {link.project} to {link.machine}:{link.copy}")
        return _run_with_copy(context, server, command)


def _run_with_copy(context: MergeContext, server: Server, command: Any) -> object:
    link = sending.require_link(command.root, server.name)
    match command:
        case SendSecrets():
            return CommandOutcome(succeeded=True, message=secrets.send_secrets(server, link, command.secrets))
        case SendBranches():
            try:
                sending.send_targets(server, link, command.branch, sets_own_work_aside=command.sets_own_work_aside)
            except sending.DivergedError as error:
                return SentBranches(error.message, error.way_on)
            return SentBranches()
        case FetchOffer():
            return FetchedArrival(FetchedOffer(context, server, link, command.into).describe())
        case LandOffer():
            message = FetchedOffer(context, server, link, command.into).land(command.commit)
            return CommandOutcome(succeeded=True, message=message)
    raise RefusedError(f"{command.spec.name} is no command for a server")


if __name__ == "__main__":
    receive_and_run_one_task(_run_command)
