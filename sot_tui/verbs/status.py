"""`sot-tui status`: record this session's status, or an event from its hooks (WRK-05).

Until a session joins, its events are ignored and its status updates fail (WRK-16, WRK-17). A daemon reports for a row
through `$SOT_COMM_ROW_HANDLE`: the caller must be a child of `sotd`, and the verb `dialog` or `resumed` (WRK-12).
"""

from __future__ import annotations

import os

from sot_tui.agents.sessions import handle_links
from sot_tui.base import options
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm import facts, names
from sot_tui.comm.facts import EVENTS, ROW_EVENTS, Verb
from sot_tui.comm.home import home_here
from sot_tui.comm.registry import NotWritten, Unread
from sot_tui.comm.registry_lock import Wait
from sot_tui.session import ancestry, identity, scratch, stamping, turns
from sot_tui.session.stamping import Discarded, Said
from sot_tui.verbs.shared.console import failed, tell

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.session.identity import Context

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
ASKED_BY = "SOT_COMM_ASKQ_ID"
"""The variable in which the scripts' hook passes the id of the tool call that asked a `blocked` question."""
_VERBS = "|".join(verb.value for verb in Verb)


def main(argv: list[str]) -> int:
    """Write the status to the registry. Exit codes: 0, 1 (update discarded), 2 (usage)."""
    _, operands, error = options.read(argv, USAGE, text_after(argv))
    if error:
        tell(f"comm-status.sh: {error}")
        return Exit.USAGE
    if not operands:
        tell(f'usage: comm-status.sh <{_VERBS}> ["text"]')
        return Exit.USAGE
    try:
        verb = Verb(operands[0])
    except ValueError:
        tell(f"comm-status.sh: invalid verb '{operands[0]}' (want {_VERBS})")
        return Exit.USAGE
    text = " ".join(operands[1:]) if operands[1:] else None
    if text and len(text) > facts.TEXT_LIMIT and verb not in EVENTS:
        tell(f"note: a status holds {facts.TEXT_LIMIT} characters; the rest was cut")
    home = home_here()
    row_handle = os.environ.get("SOT_COMM_ROW_HANDLE", "")
    return _for_row(home, row_handle, verb, text) if row_handle else _for_session(home, verb, text)


def text_after(_argv: list[str]) -> int:
    """Return how many arguments precede the status text: one, the verb."""
    return 1


def _for_session(home: Home, verb: Verb, text: str | None) -> Exit:
    caller = identity.who_am_i(home, os.environ, identity.working_folder())
    is_event = verb in EVENTS
    if not is_event:
        tell(*caller.notes)
    if caller.refusal:
        return _discarded(verb, caller.refusal)
    _keep_turn(home, caller, verb)
    if not caller.name:
        return _discarded(verb, "no registry row for this session; stamp discarded")
    if isinstance(caller.book, Unread):
        return failed("FAILED: the registry could not be read; stamp discarded")
    tool_call_id = os.environ.get(ASKED_BY, "")
    handle_links.note(
        home, os.environ, caller.name, asked=(tool_call_id and text) or "" if verb is Verb.BLOCKED else None
    )
    if verb is Verb.BLOCKED and tool_call_id:
        scratch.write(home, scratch.asking(tool_call_id))  # lets the heartbeat after the answer find its question
    return _write(home, caller.name, caller.row, verb, text)


def _keep_turn(home: Home, caller: Context, verb: Verb) -> None:
    """Record a turn's start or end, even before the session has joined, since it may join mid-turn."""
    if verb is Verb.PROMPT:
        by_user = os.environ.get("COMM_STATUS_ORIGIN", "") == facts.USER
        turns.begin(home, caller.self_file, scratch.session_key(os.environ), facts.USER if by_user else facts.MACHINE)
    elif verb is Verb.STOP:
        turns.end(home, caller.self_file)


def _for_row(home: Home, handle: str, verb: Verb, text: str | None) -> Exit:
    """Record a dialog event that a daemon detected on a row's screen."""
    if verb not in ROW_EVENTS:
        tell(f"comm-status.sh: SOT_COMM_ROW_HANDLE takes only dialog and resumed, not {verb.value}")
        return Exit.USAGE
    if not names.is_handle(handle):
        tell(f"comm-status.sh: SOT_COMM_ROW_HANDLE: {names.not_a_handle(handle)}")
        return Exit.USAGE
    if ancestry.parent_name(home, home.procs.pid()) != "sotd":
        tell("comm-status.sh: SOT_COMM_ROW_HANDLE is taken only from a process whose parent is sotd; stamp discarded")
        return Exit.FAILED
    return _write(home, handle, None, verb, text)


def _write(home: Home, handle: str, row: str | None, verb: Verb, text: str | None) -> Exit:
    """Write the status under the registry lock. `row` is the caller's verified row, or None for a daemon."""
    origin = os.environ.get("COMM_STATUS_ORIGIN", "")
    result = stamping.say(home, handle, row, [Said(verb, text, origin)], Wait.RULED)
    if isinstance(result, NotWritten):
        return failed(result.sentence)
    return _discarded(verb, result.why) if isinstance(result, Discarded) else Exit.OK


def _discarded(verb: Verb, reason: str) -> Exit:
    if verb in EVENTS:
        return Exit.OK
    return failed(f"comm-status.sh: {reason}")
