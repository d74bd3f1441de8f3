"""Lists the questions that an agent has asked with its own tool, without waiting, like its other requests. No I/O."""

from sot_tui.agents import catalog
from sot_tui.agents.channels.effects import ALLOW_ONCE, DENY
from sot_tui.agents.channels.request_form import MAX_CHARS, MAX_OPTIONS, NO, OWN_WORDS, PERMISSION, QUESTION, YES
from sot_tui.agents.transcripts.summaries.wording import markdown_to_one_line
from sot_tui.base.text import short_hash
from sot_tui.fleet.values.requests import PROMPT, PendingAgentRequest
lazy from sot_tui.agents.sessions.session import AsyncQuestion, Session
lazy from sot_tui.fleet.planned.proposals import Proposal


def convert_to_request(session: Session, question: AsyncQuestion) -> PendingAgentRequest:
    # Options that get no number key are shown as text, and can be given in words.
    further_options = (f"- {option}" for option in question.options[MAX_OPTIONS:])
    return PendingAgentRequest(
        id=short_hash(f"{session.id} {question.id}")[:8],
        session=session.id,
        channel=PROMPT,
        since=question.since,
        kind=QUESTION,
        title=markdown_to_one_line(question.text),
        lines=(*question.text[:MAX_CHARS].split("\n"), *further_options),
        options=question.options[:MAX_OPTIONS],
        free_text_meaning=OWN_WORDS,
    )


def convert_review_to_request(proposal: Proposal) -> PendingAgentRequest:
    """Return the question whether the review that an agent has asked for may start."""
    reviewer = catalog.get_agent_definition(proposal.reviewer)
    title = f"Have {reviewer.name} review its changes?"
    lines = [
        title,
        f"{reviewer.name} reads a copy of {proposal.root}, without the files that your rules deny. It cannot write.",
        f"Your prompts, the changes and the files it reads go to its provider, by default {reviewer.vendor}.",
    ]
    if proposal.text:
        lines += ["The agent's request:", *(f"> {line}" for line in proposal.text.split("\n"))]
    return PendingAgentRequest(
        id=short_hash(ascii((proposal.id, lines)))[:8],  # so that an answer is about the text that was shown
        session=proposal.address,
        channel=PROMPT,
        since=proposal.proposed_at,
        kind=PERMISSION,
        title=title,
        lines=tuple(lines),
        options=(YES, NO),
        effects=(ALLOW_ONCE, DENY),
    )
