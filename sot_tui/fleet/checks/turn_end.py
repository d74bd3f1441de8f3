"""Reads how an agent's turn ended. No I/O."""

from __future__ import annotations

import re

from sot_tui.base.git.check import TurnEnd
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.facts import QUESTION_REPORT

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView

_QUESTION = re.compile(
    r"[?？؟][\s\"'”’)\]*_]*(?:\([^()?]*\)|(?:Please |Just )?(?:let me know|tell me)[^.?]*\.?)?\W*$", re.IGNORECASE
)
"""A question at the end of an answer, such as `Shall I go on?` or `Which one? Let me know.`"""


def read_turn_end(agent: AgentView, earlier: TurnEnd) -> TurnEnd:
    """Return how the agent's last turn ended: its answer, whether that asks something, and any hanging command.

    Return `earlier` if the agent's conversation cannot be read, as after it has exited.
    """
    session = agent.session
    if not session:
        return earlier
    hanging = (part for part in agent.evidence.best_status_report.parts if part.command and not part.port)
    return TurnEnd(
        session.turn_started or earlier.began,
        session.answer_end,
        session.answer_end.startswith(QUESTION_REPORT) or bool(_QUESTION.search(session.answer_end)),
        next((part.says or "a command" for part in hanging), ""),
        session.answer,
        session.prompted_at,
    )
