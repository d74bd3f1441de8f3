"""The process that runs one command between a project's home and its server, on either of them, and exits."""

from functools import partial

from sot_tui.engine.client import (
    CloneWarnings,
    CommandOutcome,
    CompareWithClone,
    FetchedArrival,
    FetchOffer,
    LandOffer,
    LocateCopy,
    LocatedCopy,
    ReceiveBranch,
    SecretsTakenBack,
    SendBranches,
    SendProject,
    SendSecrets,
    SentBranches,
    TakeBackSecrets,
)
from sot_tui.engine.jobs.worker_main import WorkerConnection, receive_and_run_one_job
from sot_tui.engine.servers.forwarding import forward_plan
from sot_tui.engine.servers.worker_jobs import CopyJob, ForwardPlan, ServerWorkerJob
from sot_tui.git.merges.context import MergeContext
from sot_tui.servers import first_copy, plan_warnings, receiving, secrets, sending
from sot_tui.servers.connection import Server
from sot_tui.servers.fetching import FetchedOffer


def _run_job(engine: WorkerConnection, job: ServerWorkerJob) -> object:
    end_row = partial(engine.call_engine_function, "end")
    context = MergeContext(engine.home, engine.list_agents_with_folders, end_row, lambda _: None, engine.requester)
    if isinstance(job, ReceiveBranch):
        return receiving.receive_branch(context, job.update)
    machine = job.command.machine if isinstance(job, ForwardPlan) else job.machine
    with Server(engine.home, machine) as server:
        match job:
            case ForwardPlan(command, draft, attachment_tags):
                return forward_plan(server, command, draft, attachment_tags)
            case CompareWithClone():
                warnings = plan_warnings.warn_of_clone(server, job.root, job.clone, job.base, job.list_path)
                return CloneWarnings(tuple(warnings))
            case TakeBackSecrets():
                return SecretsTakenBack(*secrets.take_back_secrets(server))
            case LocateCopy():
                return LocatedCopy(first_copy.locate_copy(server, sending.find_branch(job.root, job.base)))
            case SendProject():
                link = first_copy.create_copy(server, sending.find_branch(job.root, job.base), job.folder)
                return CommandOutcome(succeeded=True, message=f"Sent {link.project} to {link.machine}:{link.copy}")
            case _:
                return _run_with_copy(context, server, job)


def _run_with_copy(context: MergeContext, server: Server, command: CopyJob) -> object:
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


if __name__ == "__main__":
    receive_and_run_one_job(ServerWorkerJob, _run_job)
