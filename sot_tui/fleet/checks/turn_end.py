"""Reads how an agent's turn ended. No I/O."""

from __future__ import annotations

import re

from sot_tui.base.git.check import TurnEnd
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from sot_tui.fleet.agent_view import AgentView

_QUESTION = re.compile(
    r"[?？؟][\s\"'”’)\]*_]*(?:\([^()?]*\)|(?:Please |Just )?(?:let me know|tell me)[^.?]*\.?)?\W*$", re.IGNORECASE
)


def read_turn_end(agent: AgentView, earlier: TurnEnd) -> TurnEnd:
    """Return `earlier` if the agent's conversation cannot be read, as after it has exited."""
    if not (session := agent.session):
        return earlier
    hanging = (part for part in agent.evidence.best_status_report.parts if part.command and not part.port)
    return TurnEnd(
        session.turn_started or earlier.began,
        session.answer_end,
        bool(_QUESTION.search(session.answer_end)),
        next((part.says or "a command" for part in hanging), ""),
    )
