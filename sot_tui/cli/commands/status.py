"""`sot-tui status`: record this session's status, or an event from its hooks (WRK-05).

Until a session joins the registry, its events are ignored and its status updates fail (WRK-16, WRK-17).

A daemon can run this command on an agent's behalf, with the agent's address in `$SOT_COMM_ROW_HANDLE`. That is accepted
only from a child process of `sotd`, and only for the events `dialog` and `resumed` (WRK-12).
"""

import os

from sot_tui.agents.sessions import handle_links
from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.caller import print_identity_notes
from sot_tui.cli.shared.console import is_typed_at_terminal, print_stderr, report_failure
from sot_tui.comm import facts, names, scratch
from sot_tui.comm.facts import EVENTS, ROW_EVENTS, StatusSubcommand
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.comm.registry import RegistryReadFailed, RegistryWriteFailed
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.identity import ancestry, entry_updates, session_identity, turns

USAGE = """\
Examples:
  sot-tui status working 'rebuilding the index'    say what this session is working on
  sot-tui status blocked 'which branch?'           it needs an answer from the user
  sot-tui status waiting 'for CI'                  it is waiting for something else
  sot-tui status done                              it has finished and is ready for review

Usage: sot-tui status VERB [TEXT]

VERB is working, idle, blocked, waiting or done. Put -- before text that starts with a dash.
An agent shows as working only during a turn, which the hooks report (sot-tui hooks install); otherwise it shows as idle
with the same text. Without TEXT, blocked and waiting keep the previous text.
Hooks also send the events prompt, stop, dialog, resumed and join. $COMM_STATUS_ORIGIN says who started the turn: user,
or anything else for a program.
"""
QUESTION_ID_VARIABLE = "SOT_COMM_ASKQ_ID"
"""The variable in which the scripts' hook passes the id of the tool call that asked a `blocked` question."""
_VERBS = "|".join(verb.value for verb in StatusSubcommand)


def main(argv: list[str]) -> int:
    """Run `sot-tui status`: record this session's status. Exit codes: 0, 1 (update discarded), 2 (usage)."""
    try:
        operands = options.parse_args(argv, USAGE, text_after(argv)).positionals
    except options.CommandLineError as error:
        print_stderr(f"comm-status.sh: {error.message}")
        return ExitCode.USAGE
    if not operands:
        print_stderr(f'usage: comm-status.sh <{_VERBS}> ["text"]')
        if is_typed_at_terminal():
            print_stderr("Agents report their status with this command. To see it: sot-tui list")
        return ExitCode.USAGE
    try:
        verb = StatusSubcommand(operands[0])
    except ValueError:
        print_stderr(f"comm-status.sh: invalid verb '{operands[0]}' (want {_VERBS})")
        return ExitCode.USAGE
    text = " ".join(operands[1:]) if operands[1:] else None
    if text and len(text) > facts.TEXT_LIMIT and verb not in EVENTS:
        print_stderr(f"note: a status holds {facts.TEXT_LIMIT} characters; the rest was cut")
    home = get_current_comm_home()
    row_handle = os.environ.get("SOT_COMM_ROW_HANDLE", "")
    if row_handle:
        return _update_terminal_status(home, row_handle, verb, text)
    return _update_session_status(home, verb, text)


def text_after(_argv: list[str]) -> int:
    """Return 1: the status text starts after one argument, the name of the status or event."""
    return 1


def _update_session_status(home: CommHome, verb: StatusSubcommand, text: str | None) -> ExitCode:
    """Record a status or a hook event for the calling session, in its link file and then in the registry."""
    caller = session_identity.resolve_identity(home, os.environ, session_identity.get_working_folder())
    is_event = verb in EVENTS
    if not is_event:
        print_identity_notes(caller)
    if caller.refusal:
        return _report_discarded_status_update(verb, caller.refusal)
    _record_turn_start_or_end(home, caller, verb)
    if not caller.name:
        return _report_discarded_status_update(verb, "no registry row for this session; stamp discarded")
    if isinstance(caller.registry_snapshot, RegistryReadFailed):
        return report_failure("FAILED: the registry could not be read; stamp discarded")
    tool_call_id = os.environ.get(QUESTION_ID_VARIABLE, "")
    # `asked` is the question of an open dialog, which has a tool call id. "" clears it, and None keeps the stored one.
    asked = None
    if verb is StatusSubcommand.BLOCKED:
        asked = text if tool_call_id and text else ""
    handle_links.link_handle_to_session(home, os.environ, caller.name, asked=asked)
    if verb is StatusSubcommand.WAITING:
        handle_links.set_answered_wait(home, os.environ, caller.name, None)
    if verb is StatusSubcommand.BLOCKED and tool_call_id:
        # The marker lets the heartbeat after the answer find its question.
        scratch.write_file(home, scratch.question_marker_name(tool_call_id))
    return _write_status_to_registry(home, caller.name, caller.row, verb, text)


def _record_turn_start_or_end(home: CommHome, caller: session_identity.SessionIdentity, verb: StatusSubcommand) -> None:
    """Record a turn's start or end, even if the session is not registered yet, since it may register mid-turn."""
    if verb is StatusSubcommand.PROMPT:
        by_user = os.environ.get("COMM_STATUS_ORIGIN", "") == facts.USER
        turns.record_turn_start(
            home,
            caller.self_file,
            scratch.get_file_safe_session_id(os.environ),
            facts.USER if by_user else facts.MACHINE,
        )
    elif verb is StatusSubcommand.STOP:
        turns.record_turn_end(home, caller.self_file)


def _update_terminal_status(home: CommHome, handle: str, verb: StatusSubcommand, text: str | None) -> ExitCode:
    """Record that a dialog opened or closed in an agent's terminal, as reported by the daemon."""
    if verb not in ROW_EVENTS:
        print_stderr(f"comm-status.sh: SOT_COMM_ROW_HANDLE takes only dialog and resumed, not {verb.value}")
        return ExitCode.USAGE
    if not names.is_valid_handle(handle):
        print_stderr(f"comm-status.sh: SOT_COMM_ROW_HANDLE: {names.format_invalid_handle_error(handle)}")
        return ExitCode.USAGE
    if ancestry.read_parent_program_name(home, home.procs.pid()) != "sotd":
        return report_failure(
            "comm-status.sh: SOT_COMM_ROW_HANDLE is taken only from a process whose parent is sotd; stamp discarded"
        )
    return _write_status_to_registry(home, handle, None, verb, text)


def _write_status_to_registry(
    home: CommHome, handle: str, row: str | None, verb: StatusSubcommand, text: str | None
) -> ExitCode:
    """Write an agent session's status to the registry, under the registry lock.

    `row` is the id of the agent terminal that this command runs in, or None if a daemon reports for the agent.
    """
    origin = os.environ.get("COMM_STATUS_ORIGIN", "")
    result = entry_updates.apply_status_updates(
        home, handle, row, [entry_updates.StatusUpdate(verb, text, origin)], RegistryLockTimeout.RULED
    )
    if isinstance(result, RegistryWriteFailed):
        return report_failure(result.message)
    if isinstance(result, entry_updates.EntryUpdateDiscarded):
        return _report_discarded_status_update(verb, result.reason)
    return ExitCode.OK


def _report_discarded_status_update(verb: StatusSubcommand, reason: str) -> ExitCode:
    # Hooks send events for every session, joined or not, so that is no error (WRK-16).
    if verb in EVENTS:
        return ExitCode.OK
    return report_failure(f"comm-status.sh: {reason}")
