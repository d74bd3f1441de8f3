"""Words the notice of mail for an agent that gets it from its server or its queue."""

from __future__ import annotations

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.talk.message_verbs import ESCALATE
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.caller.announced_mail import NOTICE

if TYPE_CHECKING:
    from sot_tui.agents.sessions.session import Session


def build_server_notice(session: Session) -> str:
    """Return the usual notice, with the way out of the sandbox for an agent that has to ask for it."""
    return f"{NOTICE} {ESCALATE}." if get_adapter(session.agent).escalates_commands else NOTICE
