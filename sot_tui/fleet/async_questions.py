"""Lists the questions that an agent has asked with its own tool, without waiting, like its other requests. No I/O."""

from __future__ import annotations

from sot_tui.agents.channels.request_form import MAX_CHARS, MAX_OPTIONS, OWN_WORDS, QUESTION
from sot_tui.agents.transcripts.summaries.wording import markdown_to_one_line
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import short_hash
from sot_tui.fleet.values.requests import PROMPT, PendingAgentRequest

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import AsyncQuestion, Session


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
