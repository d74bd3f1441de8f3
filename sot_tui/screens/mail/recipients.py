"""Says whom a message can be sent to, and whether it would reach them. No I/O."""

lazy from textual.content import Content

from sot_tui.base.plurals import pluralize
from sot_tui.fleet.lifecycle.status import can_mail_resume
from sot_tui.fleet.roster import get_roster
from sot_tui.screens import show
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.mail.drafts import Draft


def list_broadcast_recipients(fleet: Fleet, draft: Draft) -> list[str]:
    """Return the addresses to send a broadcast to: every agent or, on a retry, only those that it did not reach."""
    return list(draft.recipients) or [handle for handle in fleet.registry_entries if handle != fleet.operator]


def suggest_recipient_handles(fleet: Fleet, typed: str, now: float) -> list[str]:
    """Return the online agents' addresses that contain the typed text, prefix matches first."""
    query = typed.lower()
    matches = [handle for handle in fleet.registry_entries if query in handle.lower() and handle != fleet.operator]
    online = [handle for handle in matches if fleet.is_live(fleet.registry_entries[handle], now)]
    return sorted(online, key=lambda handle: (not handle.lower().startswith(query), handle.lower(), handle))


def explain_why_not_online(fleet: Fleet, to: str, now: float) -> str:
    """Return a warning about the address `to`, or "" if its agent is running and can get the message."""
    if to == fleet.operator:
        return "This is your own address"
    if to not in fleet.registry_entries:
        return f"@{to} is not known here; other machines will be tried"
    if not _is_agent_live(fleet, to, now):
        return f"@{to} is offline and cannot get messages"
    agent = get_roster(fleet).find(to)
    if agent and can_mail_resume(fleet, agent, now):
        return f"@{to} has finished; your message resumes it"
    if agent and (agent.is_resting or agent.end_reason):
        return f"@{to} has stopped; messages wait until it resumes"
    return ""


def format_broadcast_status(fleet: Fleet, recipients: list[str], now: float, *, is_retry: bool) -> Content:
    """Return the line that says how many of a broadcast's recipients will get it."""
    noun = "remaining agent" if is_retry else "agent"
    audience = f"To {pluralize(len(recipients), noun)}"
    offline = list_offline_recipients(fleet, recipients, now)
    if not offline:
        return show.make_sanitized_content(f"{audience}, all online", "$state-done")
    absent = pluralize(len(offline), "is offline", "are offline")
    return show.make_sanitized_content(f"{audience} · {absent} and will not get it", "$warning")


def list_offline_recipients(fleet: Fleet, recipients: list[str], now: float) -> list[str]:
    return [handle for handle in recipients if not _is_agent_live(fleet, handle, now)]


def _is_agent_live(fleet: Fleet, handle: str, now: float) -> bool:
    agent = fleet.registry_entries.get(handle)
    return agent is not None and fleet.is_live(agent, now)
