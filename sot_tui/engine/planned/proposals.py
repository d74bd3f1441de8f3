"""Shows the agents' open proposals, records what the user decides, and tells each proposer the outcome once."""

import asyncio
from collections.abc import Callable, Sequence

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.client import routes
from sot_tui.engine.checks.service import CheckService
from sot_tui.engine.client import CommandOutcome, DeclineProposal, EventTopic, PlanTasks
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.commands import CommandContext, command_handler
from sot_tui.engine.features import add_service
from sot_tui.engine.planned.store import TaskStore
from sot_tui.engine.reviews.reviewers import ReviewerService
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.engine.terminals.services import TerminalServices
from sot_tui.fleet.planned import proposal_file
from sot_tui.fleet.planned.proposals import Proposal, ProposedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.registry import RegistryReadStatus
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.proposal_outcomes import describe_outcome
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.fleet import Fleet

POLL_SECS = 2.0
_NO_LONGER_OPEN = "this proposal is no longer open, since it has been replaced or decided"


class ProposalStore:
    """Keeps the fleet's proposals in step with the file. Its methods raise RefusedError."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._lock = asyncio.Lock()
        self.proposals: tuple[Proposal, ...] = ()
        self.changed = asyncio.Event()

    async def reload(self) -> None:
        core = self._core
        async with self._lock:
            try:
                proposals = await core.run_in_thread(
                    "storage", proposal_file.PROPOSAL_FILE.load, core.home.disk, core.environ
                )
            except SotError as error:
                raise RefusedError(error.message) from error
            if proposals != self.proposals:
                self.proposals = proposals
                lists = [proposal for proposal in proposals if not proposal.reviewer]
                core.update_fleet(
                    proposals={proposal.address: proposal for proposal in lists if proposal.is_open},
                    proposed_reviews={proposal.address: proposal for proposal in proposals if proposal.reviewer},
                )
                self.changed.set()

    async def require_open(self, proposal_id: str) -> Proposal:
        await self.reload()
        found = next((proposal for proposal in self.proposals if proposal.id == proposal_id), None)
        if found is None or not found.is_open:
            raise RefusedError(_NO_LONGER_OPEN)
        return found

    async def check_request(self, request: PlanTasks) -> Proposal:
        """Return the proposal that a request names, if it is still open and the request has exactly its text."""
        proposal = await self.require_open(request.proposal)
        if request.machine:
            raise RefusedError("a proposed list runs on its agent's machine")
        if request.source is None or (request.source.text, request.source.path) != (proposal.text, ""):
            raise RefusedError("this is not the list that was proposed")
        return proposal

    async def record_plan(self, proposal: Proposal, tasks: Sequence[PlannedTask]) -> None:
        planned = tuple(ProposedTask(task.id, task.listed_as) for task in tasks)
        try:
            await self.replace(proposal.id, proposal.replace(text="", tasks=planned))
        except RefusedError as error:  # the tasks are stored already, so the plan has not failed
            text = f"@{proposal.address} will not be notified of how its tasks end: {error.message}"
            self._core.log_event(EventTopic.ROW, text, succeeded=False)

    async def replace(self, proposal_id: str, replacement: Proposal | None) -> None:
        """With None, only remove it. A proposal that its agent has made meanwhile stays."""
        core = self._core

        def change(stored: tuple[Proposal, ...]) -> list[Proposal]:
            others = [proposal for proposal in stored if proposal.id != proposal_id]
            return [*others, replacement] if replacement else others

        try:
            await core.pool.run(proposal_file.update_proposals, core.home, core.environ, change)
        except SotError as error:
            raise RefusedError(error.message) from error
        await self.reload()


@command_handler(DeclineProposal, log=EventTopic.ROW, rescan=False)
async def _decline_proposal(context: CommandContext, command: DeclineProposal) -> CommandOutcome:
    store = context.get(ProposalStore)
    proposal = await store.require_open(command.id)
    await store.replace(proposal.id, proposal.replace(text="", is_declined=True))
    return CommandOutcome(succeeded=True, message="Declined the list. Its agent is notified")


class ProposerMessenger:
    """Sends each decided proposal's one message, and then forgets the proposal."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._store = core.get(ProposalStore)

    async def run(self, mark_healthy: Callable[[], None]) -> None:
        store = self._store
        await store.reload()
        mark_healthy()
        await self._core.get(TerminalServices).checked.wait()
        while True:
            store.changed.clear()
            await self._tell_proposers()
            if store.proposals:
                await wait_for_next_poll(POLL_SECS)
            else:
                await store.changed.wait()

    async def _tell_proposers(self) -> None:
        core = self._core
        if not self._store.proposals or core.fleet.registry.status is not RegistryReadStatus.PRESENT:
            return
        # Until these are loaded, a task would seem to be gone, or to have no check.
        async with core.get(TaskStore):
            pass
        await core.get(CheckService).wait_for_stored_results()
        for proposal in self._store.proposals:
            agent = get_roster(core.fleet).at_address(proposal.address)
            if _has_lost_its_agent(core.fleet, proposal):
                await self._store.replace(proposal.id, None)
            elif proposal.is_from(agent.address, agent.workspace_id):
                await self._tell_if_due(proposal)

    async def _tell_if_due(self, proposal: Proposal) -> None:
        core = self._core
        now = core.home.clock.now()
        reviews = core.get(ReviewerService)
        if proposal.reviewer:
            message = await reviews.describe_outcome(proposal)
        else:
            message = describe_outcome(core.fleet, proposal, now)
        # An agent that is offline is told when it is back.
        if message is None or not get_roster(core.fleet).at_address(proposal.address).is_live(now):
            return
        outcome = await core.run_in_thread(
            "send", lambda: routes.send_notice(core.home, proposal.address, message, environ=core.environ)
        )
        if isinstance(outcome, routes.SendFailure):
            raise RefusedError(outcome.message)  # the supervisor shows that, and tries again later
        # The agent waits for its review, and then for this message. It must not seem finished in between.
        await core.get(MessageFolderScanner).scan_now()
        await self._store.replace(proposal.id, None)
        await reviews.drop_delivered_findings(proposal)


def _has_lost_its_agent(fleet: Fleet, proposal: Proposal) -> bool:
    """An agent in our terminals may be without its address for a while, as when it is run again."""
    if proposal.row:
        return proposal.row not in fleet.rows and proposal.row not in fleet.hidden_rows
    return proposal.address not in fleet.registry_entries


add_service("proposals", lambda core, healthy: ProposerMessenger(core).run(healthy))
