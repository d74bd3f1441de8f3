"""Decides whether a hook should tell its agent about new mail.

The hook runs after a tool call, when a prompt is submitted, or when the file that signals new mail changes.
"""

import os
from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.channels import signal_files
from sot_tui.agents.sessions import handle_links
from sot_tui.base import processes
from sot_tui.comm import notice_claims
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.hook_input import HookInput


def set_up_signal_file(home: CommHome, state: Mapping[str, str], event: HookInput) -> dict[str, object]:
    """Create the file that signals new mail to a session, and return hook output that tells the agent to watch it.

    After `/clear`, the new session keeps the old session's claim. It also keeps the flag that marks a turn as
    unfinished, which is still set if the user interrupted the turn with Esc.
    """
    signal_file = signal_files.get_signal_file(home, state, event.session_id)
    previous_session = signal_file.create(handle_links.find_ancestor_agent(home.procs.pid())[0])
    if previous_session and event.get_str("source") == "clear":
        notice_claims.copy_claim(home, previous_session, event.session_id)
        if signal_files.get_signal_file(home, state, previous_session).has_flag_file(signal_files.TURN):
            signal_file.create_flag_file(signal_files.TURN)
    name = event.get_str("hook_event_name") or "SessionStart"
    return {"hookSpecificOutput": {"hookEventName": name, "watchPaths": [signal_file.path]}}


def claim_mail_if_notice_is_due(home: CommHome, handle: str, event: HookInput) -> bool:
    """Return whether to notify the agent of new mail now, and if so claim that mail.

    Subagents, and agents started by another agent, are never notified.
    """
    if (
        not event.session_id
        or event.get_str("agent_id")
        or event.get_str("agentId")
        or event.is_field_true("is_interrupt")
    ):
        return False
    count = notice_claims.count_unread_if_unclaimed(home, handle, event.session_id)
    if (
        count is None
        or _was_started_by_another_agent(home.procs.pid())
        or handle_links.is_handle_used_by_other_agent(home, os.environ, handle)
    ):
        return False
    return notice_claims.try_claim(home, event.session_id, count)


def build_mail_notice_hook_output(event: HookInput) -> dict[str, object]:
    """Return the hook output that tells the model that it has new mail.

    If the event has no name, as with Copilot CLI, the text is not wrapped in `hookSpecificOutput`.
    """
    name = event.get_str("hook_event_name")
    context: dict[str, object] = {"additionalContext": notice_claims.NOTICE}
    return {"hookSpecificOutput": {"hookEventName": name, **context}} if name else context


def _was_started_by_another_agent(pid: int) -> bool:
    """Return whether the ancestors of process `pid` include two different agent programs, one started by the other.

    The usual check of a session's identity can miss this, because it knows only the agents that the protocol names.
    """
    kinds = set()
    for ancestor in processes.iter_ancestors(pid):
        argv = processes.read_arguments_or_process_name(ancestor)
        # Whatever started the terminal is no part of this session.
        if processes.is_capsule_command(argv):
            break
        name = catalog.program_name_from_argv(argv)
        if catalog.find_agent_by_program(name):
            kinds.add(name)
    return len(kinds) > 1
