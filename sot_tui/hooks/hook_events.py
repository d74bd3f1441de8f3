"""Handlers for the hooks that update a session's status during a turn: prompts, questions, dialogs and tool calls.

UserPromptSubmit records `prompt`, and PreToolUse records an AskUserQuestion's question (WRK-14). PostToolUse is the
heartbeat: it silently refreshes `status_at`, trying the lock once (WRI-06). PermissionRequest records `dialog`, which
the heartbeat ends with `resumed` (WRK-10). Nothing here prints. A failed update is returned as a line for stderr, and
the agent's turn continues.
"""

from __future__ import annotations

from sot_tui.base.clock import is_stamp_shape, stamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import LINE_LIMIT
from sot_tui.comm import facts
from sot_tui.comm.facts import MACHINE, USER, Verb
from sot_tui.comm.registry import NotWritten
from sot_tui.comm.registry_lock import Wait
from sot_tui.hooks import heartbeat, stop_feedback
from sot_tui.session import scratch, stamping, turns
from sot_tui.session.stamping import Said

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.base.clock import Stamp
    from sot_tui.comm.home import Home
    from sot_tui.hooks.hook_input import Input
    from sot_tui.session.identity import Context

_MACHINE_STARTS = ("[sot-comm]", "[relay]", "[SYSTEM NOTIFICATION]", "[peer:", "Another Claude session sent a message:")
"""Prefixes of the wake line (WAK-04) and of prompts that agents generate (golden test `hook-prompt-machine`)."""
_MACHINE_SIGN = "<task-notification>"

BEAT_S = 60.0
"""The age at which a running turn's status timestamp is refreshed (golden test `hook-heartbeat-fresh`)."""


# -- Prompts -----------------------------------------------------------------------------------------------------------


def origin_of(prompt: str) -> str:
    """Return a prompt's origin: `machine` for the wake line and agent-generated prompts, otherwise `user`."""
    machine = prompt.startswith(_MACHINE_STARTS) or _MACHINE_SIGN in prompt or stop_feedback.is_notice(prompt)
    return MACHINE if machine else USER


def begin_turn(home: Home, context: Context, prompt: str, session: str) -> str:
    """Record the start of a turn. Feedback from our Stop hook continues the current turn instead.

    The turn is also recorded for a session that has not joined, because it may join before the turn ends.
    """
    entry = stamping.entry_of(context)
    if stop_feedback.is_notice(prompt, stop_feedback.told(home, session)) and entry and entry.get("floor") is not None:
        return ""
    stop_feedback.forget(home, session)
    origin = origin_of(prompt)
    turns.begin(home, context.self_file, session, origin)
    return _say(home, context, Said(Verb.PROMPT, None, origin))


# -- Questions to the user ---------------------------------------------------------------------------------------------


def question_in(event: Input) -> str:
    """Summarize an AskUserQuestion call in one line."""
    questions = [text for item in event.below("tool_input").objects("questions") if (text := item.text("question"))]
    suffix = f" (and {len(questions) - 1} more)" if len(questions) > 1 else ""
    return questions[0] + suffix if questions else "a question is open"


def ask(home: Home, context: Context, event: Input) -> str:
    """Record that the agent has asked the user a question, and that the turn is paused until it is answered."""
    if stamping.entry_of(context) is None:
        return ""
    if tool_use_id := event.text("tool_use_id"):
        scratch.write(home, scratch.asking(tool_use_id))  # written first, because a stray marker is harmless
    return _say(home, context, Said(Verb.BLOCKED, question_in(event)), Said(Verb.STOP))


def answer(home: Home, context: Context, event: Input) -> str:
    """Record that the user answered, which resumes the turn. Does nothing if no hook recorded the question."""
    tool_use_id = event.text("tool_use_id")
    if not tool_use_id or not scratch.exists(home, scratch.asking(tool_use_id)):
        return ""
    line = _say(home, context, Said(Verb.PROMPT, None, USER))
    if not line:
        scratch.remove(home, scratch.asking(tool_use_id))
    return line


# -- Permission dialogs ------------------------------------------------------------------------------------------------


def show_dialog(home: Home, context: Context, event: Input, session: str) -> str:
    """Record that a permission dialog on the agent's screen needs an answer."""
    tool = event.text("tool_name")
    heartbeat.look_next_time(home, session)
    return _say(home, context, Said(Verb.DIALOG, f"Allow {tool}?" if tool else "a permission is asked for"))


# -- Turns that end without a Stop hook --------------------------------------------------------------------------------


def interrupt(home: Home, context: Context) -> str:
    """Record that the user interrupted the turn. It ends without being marked as finished work to review."""

    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any]:
        updated = facts.apply(entry, Verb.STOP, None, "", now)
        return (
            facts.apply(updated, Verb.IDLE, None, "", now) if updated.get("done") and not entry.get("done") else updated
        )

    turns.end(home, context.self_file)
    if stamping.entry_of(context) is None:
        return ""
    result = stamping.write(home, context.name, context.row, edit, Wait.TOUCH)  # Codex gives this hook three seconds
    return result.sentence if isinstance(result, NotWritten) else ""


def fail(home: Home, context: Context, event: Input) -> str:
    """Record that an error ended the turn. The error is applied before the stop, so that `done` is not set."""
    turns.end(home, context.self_file)
    error = event.text("last_assistant_message") or event.text("error") or "its turn failed"
    return _say(home, context, Said(Verb.BLOCKED, " ".join(error[:LINE_LIMIT].split())), Said(Verb.STOP))


# -- Finished tool calls -----------------------------------------------------------------------------------------------


def beat(home: Home, context: Context, session: str, *, resumes: bool) -> None:
    """Refresh a running turn's timestamp, trying the lock once. With `resumes`, also close any open dialog."""

    def closes_dialog(entry: dict[str, Any]) -> bool:
        return resumes and entry.get("dialog") is not None

    def edit(entry: dict[str, Any], now: Stamp) -> dict[str, Any] | None:
        if closes_dialog(entry):
            return facts.apply(entry, Verb.RESUMED, None, "", now)
        return facts.restamped(entry, now) if _is_old(entry, home.clock.now()) else None

    entry = stamping.entry_of(context)
    if entry is None:
        return
    if entry.get("dialog") is None:
        heartbeat.looked(home, session)
    if closes_dialog(entry) or _is_old(entry, home.clock.now()):
        stamping.write(home, context.name, context.row, edit, Wait.HEARTBEAT)


def _is_old(entry: dict[str, Any], now: float) -> bool:
    """Return whether a turn is running and its timestamp is missing or a minute old. A future one is not stale."""
    status_at = entry.get("status_at")
    return entry.get("floor") is not None and (not is_stamp_shape(status_at) or str(status_at) <= stamp(now - BEAT_S))


def _say(home: Home, context: Context, *said: Said) -> str:
    """Update this session's registry entry, if it has one. Returns an error line for stderr, or empty."""
    if stamping.entry_of(context) is None:
        return ""
    result = stamping.say(home, context.name, context.row, said, Wait.RULED)
    return result.sentence if isinstance(result, NotWritten) else ""
