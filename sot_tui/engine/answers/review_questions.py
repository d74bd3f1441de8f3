"""Takes the user's answer to an agent that has asked for a review of its changes."""

import asyncio

from sot_tui.agents.channels.request_form import YES
from sot_tui.engine.answers import pending
from sot_tui.engine.client import AnswerAgentRequest, CommandOutcome
from sot_tui.engine.planned.proposals import ProposalStore
from sot_tui.engine.reviews.reviewers import ReviewerService
from sot_tui.fleet.async_questions import convert_review_to_request
lazy from sot_tui.engine.core import EngineCore


class ReviewQuestions:
    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._lock = asyncio.Lock()
        """Of two answers that arrive together, only the first counts."""

    async def answer(self, command: AnswerAgentRequest, caller_pid: int) -> CommandOutcome | None:
        """Start or decline the review. Return None if the id is unknown; raise RefusedError if it cannot start."""
        core = self._core
        for proposal in core.fleet.proposed_reviews.values():
            request = convert_review_to_request(proposal)
            if request.id == command.id:
                break
        else:
            return None
        indexes = pending.parse_chosen_option_indexes(request, command)
        store = core.get(ProposalStore)
        async with self._lock:
            await store.require_open(proposal.id)
            if indexes != [request.options.index(YES)]:
                await store.replace(proposal.id, proposal.replace(is_declined=True))
                return CommandOutcome(succeeded=True, message="Declined the review. Its agent is notified")
            review = await core.get(ReviewerService).request(
                proposal.root, proposal.reviewer, caller_pid=caller_pid, proposal=proposal
            )
            await store.replace(proposal.id, proposal.replace(has_review_started=True))
        return CommandOutcome(succeeded=True, message=review.describe())
