"""Whether a hook tells its session of mail now: after a tool, at a turn's start, or because the bell rang."""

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
    """Hang the session's bell, and return what has it watched. An Esc, and what was told, outlast a `/clear`."""
    bell = bell_files.of(home, state, event.session)
    before = bell.hang(handle_links.agent_above(home.procs.pid())[0])
    if before and event.text("source") == "clear":
        announced_mail.hand_on(home, before, event.session)
        if bell_files.of(home, state, before).has(bell_files.TURN):
            bell.mark(bell_files.TURN)
    name = event.text("hook_event_name") or "SessionStart"
    return {"hookSpecificOutput": {"hookEventName": name, "watchPaths": [bell.path]}}


def is_due(home: Home, handle: str, event: Input) -> bool:
    """Claim the mail that the session was not told of; neither a sub-agent nor an agent inside another is told."""
    if not event.session or event.text("agent_id") or event.text("agentId") or event.is_true("is_interrupt"):
        return False
    count = announced_mail.untold(home, handle, event.session)
    if count is None or _is_nested(home.procs.pid()) or handle_links.is_anothers(home, os.environ, handle):
        return False
    return announced_mail.claim(home, event.session, count)


def as_context(event: Input) -> dict[str, object]:
    """Return the notice as the model gets it beside a prompt or a result; Copilot CLI names no event."""
    name = event.text("hook_event_name")
    context: dict[str, object] = {"additionalContext": announced_mail.NOTICE}
    return {"hookSpecificOutput": {"hookEventName": name, **context}} if name else context


def _is_nested(pid: int) -> bool:
    """Tell whether agents of two kinds stand above; the mail's own walk knows only those of the protocol."""
    kinds = set()
    for other in processes.above(pid):
        name = catalog.program_in(processes.words_of(other))
        if name == "sot-capsule":
            break
        if catalog.running(name):
            kinds.add(name)
    return len(kinds) > 1
