"""`sot-tui status`: what this session does, or what happened to it (WRK-05).

Until a session joins, its events are ignored and its declarations fail (WRK-16, WRK-17). A daemon speaks for a row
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
"""The variable by which the scripts' hook says which tool call asked the question that `blocked` tells of."""
_VERBS = "|".join(verb.value for verb in Verb)


def main(argv: list[str]) -> int:
    """Write the facts of a verb; the exit code is 0, 1 (stamp discarded) or 2 (usage)."""
    _, words, wrong = options.read(argv, USAGE, text_after(argv))
    if wrong:
        tell(f"comm-status.sh: {wrong}")
        return Exit.USAGE
    if not words:
        tell(f'usage: comm-status.sh <{_VERBS}> ["text"]')
        return Exit.USAGE
    try:
        verb = Verb(words[0])
    except ValueError:
        tell(f"comm-status.sh: invalid verb '{words[0]}' (want {_VERBS})")
        return Exit.USAGE
    text = " ".join(words[1:]) if words[1:] else None
    if text and len(text) > facts.TEXT_LIMIT and verb not in EVENTS:
        tell(f"note: a status holds {facts.TEXT_LIMIT} characters; the rest was cut")
    home = home_here()
    row_handle = os.environ.get("SOT_COMM_ROW_HANDLE", "")
    return _for_row(home, row_handle, verb, text) if row_handle else _for_session(home, verb, text)


def text_after(_argv: list[str]) -> int:
    """Return how many words come before the text: the verb."""
    return 1


def _for_session(home: Home, verb: Verb, text: str | None) -> Exit:
    here = identity.who_am_i(home, os.environ, identity.working_folder())
    event = verb in EVENTS
    if not event:
        tell(*here.notes)
    if here.refusal:
        return _discarded(verb, here.refusal)
    _keep_turn(home, here, verb)
    if not here.name:
        return _discarded(verb, "no registry row for this session; stamp discarded")
    if isinstance(here.book, Unread):
        return failed("FAILED: the registry could not be read; stamp discarded")
    asked_by = os.environ.get(ASKED_BY, "")
    handle_links.note(home, os.environ, here.name, asked=(asked_by and text) or "" if verb is Verb.BLOCKED else None)
    if verb is Verb.BLOCKED and asked_by:
        scratch.write(home, scratch.asking(asked_by))  # by it the heartbeat after the answer knows its question
    return _write(home, here.name, here.row, verb, text)


def _keep_turn(home: Home, here: Context, verb: Verb) -> None:
    """Note where a turn starts and ends, also in a session that is no agent yet and joins before the turn is over."""
    if verb is Verb.PROMPT:
        by_user = os.environ.get("COMM_STATUS_ORIGIN", "") == facts.USER
        turns.begin(home, here.self_file, scratch.session_key(os.environ), facts.USER if by_user else facts.MACHINE)
    elif verb is Verb.STOP:
        turns.end(home, here.self_file)


def _for_row(home: Home, handle: str, verb: Verb, text: str | None) -> Exit:
    """Write what a daemon saw on a row's screen."""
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
    """Write the facts under the lock; `row` is the row this process is proved to run in, None for a daemon's word."""
    origin = os.environ.get("COMM_STATUS_ORIGIN", "")
    stamped = stamping.say(home, handle, row, [Said(verb, text, origin)], Wait.RULED)
    if isinstance(stamped, NotWritten):
        return failed(stamped.sentence)
    return _discarded(verb, stamped.why) if isinstance(stamped, Discarded) else Exit.OK


def _discarded(verb: Verb, why: str) -> Exit:
    if verb in EVENTS:
        return Exit.OK
    return failed(f"comm-status.sh: {why}")
