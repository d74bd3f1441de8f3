"""Decides whether a hook notifies its session of mail: after a tool call, at a prompt, or on a mail signal."""

from __future__ import annotations

import os

from sot_tui.agents import catalog
from sot_tui.agents.doors import bell_files
from sot_tui.agents.sessions import handle_links
from sot_tui.base import processes
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.session import announced_mail

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home
    from sot_tui.hooks.hook_input import Input


def watch(home: Home, state: Mapping[str, str], event: Input) -> dict[str, object]:
    """Create the session's mail signal file, and return the hook output that makes the agent watch it.

    The mark of a turn interrupted with Esc, and the record of announced mail, both survive a `/clear`.
    """
    signal_file = bell_files.of(home, state, event.session)
    previous_session = signal_file.hang(handle_links.agent_above(home.procs.pid())[0])
    if previous_session and event.text("source") == "clear":
        announced_mail.hand_on(home, previous_session, event.session)
        if bell_files.of(home, state, previous_session).has(bell_files.TURN):
            signal_file.mark(bell_files.TURN)
    name = event.text("hook_event_name") or "SessionStart"
    return {"hookSpecificOutput": {"hookEventName": name, "watchPaths": [signal_file.path]}}


def is_due(home: Home, handle: str, event: Input) -> bool:
    """Claim any unannounced mail, and return whether to send a notice. Subagents and nested agents get none."""
    if not event.session or event.text("agent_id") or event.text("agentId") or event.is_true("is_interrupt"):
        return False
    count = announced_mail.untold(home, handle, event.session)
    if count is None or _is_nested(home.procs.pid()) or handle_links.is_anothers(home, os.environ, handle):
        return False
    return announced_mail.claim(home, event.session, count)


def as_context(event: Input) -> dict[str, object]:
    """Return hook output that adds the mail notice to the model's context. Copilot CLI sends no event name."""
    name = event.text("hook_event_name")
    context: dict[str, object] = {"additionalContext": announced_mail.NOTICE}
    return {"hookSpecificOutput": {"hookEventName": name, **context}} if name else context


def _is_nested(pid: int) -> bool:
    """Return whether two different agents are among the ancestors. The identity check knows only the protocol's."""
    kinds = set()
    for ancestor in processes.above(pid):
        name = catalog.program_in(processes.words_of(ancestor))
        if name == "sot-capsule":
            break
        if catalog.running(name):
            kinds.add(name)
    return len(kinds) > 1
