"""Handlers for the hooks that update a session's status in the agent registry during a turn.

UserPromptSubmit records the start of a turn (`prompt`). PreToolUse records a question asked with AskUserQuestion
(WRK-14). PermissionRequest records an open dialog (`dialog`), and PostToolUse records that it closed (`resumed`,
WRK-10). PostToolUse is also the heartbeat: it refreshes `status_at`, unless the registry lock is busy (WRI-06).

Nothing here prints. A failed update is returned as a line for stderr, and the agent's turn continues.
"""

import os
from typing import Any

from sot_tui.agents.transcripts import senders
from sot_tui.base.clock import Timestamp, format_timestamp, has_timestamp_format
from sot_tui.base.text import MAX_LINE_CHARS
from sot_tui.comm import facts, scratch
from sot_tui.comm.facts import MACHINE, USER, StatusSubcommand
from sot_tui.comm.registry import RegistryWriteFailed
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.hooks import heartbeat, stop_feedback
from sot_tui.identity import entry_updates, turns
from sot_tui.identity.entry_updates import StatusUpdate
lazy from sot_tui.agents.sessions import handle_links
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.hooks.hook_input import HookInput
lazy from sot_tui.identity.session_identity import SessionIdentity

STATUS_REFRESH_SECS = 60.0
"""The age at which a running turn's status timestamp is refreshed (golden test `hook-heartbeat-fresh`)."""


# -- Prompts -----------------------------------------------------------------------------------------------------------


def classify_prompt_sender(prompt: str) -> str:
    """Return `machine` if sot-tui or an agent generated a prompt (such as a new-mail notice), otherwise `user`."""
    is_generated = senders.starts_machine_turn(prompt) or stop_feedback.is_stop_hook_feedback(prompt)
    return MACHINE if is_generated else USER


def record_turn_start(home: CommHome, context: SessionIdentity, prompt: str, session: str, turn_id: str = "") -> str:
    """Record that a turn has started. Returns an error message, or "" on success.

    Does nothing if the prompt only continues the current turn: a notice from sot-tui's Stop hook, or a machine's
    message that bears the running turn's `turn_id`. A turn is recorded even if the session is not in the agent
    registry, because the session may register before the turn ends.
    """
    entry = entry_updates.get_own_registry_entry(context)
    is_notice = stop_feedback.is_stop_hook_feedback(prompt, stop_feedback.read_stop_hook_notices(home, session))
    origin = classify_prompt_sender(prompt)
    joins_turn = origin == MACHINE and turns.is_turn_running(home, context.self_file, session, turn_id)
    # An entry has a `floor` while a turn is running.
    has_floor = entry is not None and entry.get("floor") is not None
    if has_floor and (is_notice or joins_turn):
        return ""
    stop_feedback.clear_stop_hook_notices(home, session)
    turns.record_turn_start(home, context.self_file, session, origin, turn_id)
    wait = entry.get("waiting") if entry else None
    if origin == USER and isinstance(wait, str):
        handle_links.set_answered_wait(home, os.environ, context.name, wait)
    return _update_session_status(home, context, StatusUpdate(StatusSubcommand.PROMPT, origin=origin))


# -- Questions to the user ---------------------------------------------------------------------------------------------


def summarize_question(event: HookInput) -> str:
    """Summarize an AskUserQuestion call in one line."""
    questions = [
        text
        for item in event.get_object_field("tool_input").get_object_list_field("questions")
        if (text := item.get_str("question"))
    ]
    suffix = f" (and {len(questions) - 1} more)" if len(questions) > 1 else ""
    return questions[0] + suffix if questions else "a question is open"


def record_question(home: CommHome, context: SessionIdentity, event: HookInput) -> str:
    """Record that the agent has asked the user a question, and that the turn is paused until it is answered."""
    if entry_updates.get_own_registry_entry(context) is None:
        return ""
    if tool_use_id := event.get_str("tool_use_id"):
        # Written first, because a stray marker is harmless.
        scratch.write_file(home, scratch.question_marker_name(tool_use_id))
    return _update_session_status(
        home,
        context,
        StatusUpdate(StatusSubcommand.BLOCKED, summarize_question(event)),
        StatusUpdate(StatusSubcommand.STOP),
    )


def record_question_answered(home: CommHome, context: SessionIdentity, event: HookInput) -> str:
    """Record that the user answered, which resumes the turn. Does nothing if no hook recorded the question."""
    tool_use_id = event.get_str("tool_use_id")
    if not tool_use_id or not scratch.file_exists(home, scratch.question_marker_name(tool_use_id)):
        return ""
    error = _update_session_status(home, context, StatusUpdate(StatusSubcommand.PROMPT, origin=USER))
    if not error:
        scratch.remove_file(home, scratch.question_marker_name(tool_use_id))
    return error


# -- Permission dialogs ------------------------------------------------------------------------------------------------


def record_permission_dialog(home: CommHome, context: SessionIdentity, event: HookInput, session: str) -> str:
    """Record that a permission dialog on the agent's screen needs an answer."""
    tool = event.get_str("tool_name")
    heartbeat.reset_heartbeat_rate_limit(home, session)
    return _update_session_status(
        home, context, StatusUpdate(StatusSubcommand.DIALOG, f"Allow {tool}?" if tool else "a permission is asked for")
    )


# -- Turns that end without a Stop hook --------------------------------------------------------------------------------


def record_interrupt(home: CommHome, context: SessionIdentity) -> str:
    """Record that the user interrupted the turn. It ends without being marked as finished work to review."""

    def apply_interrupt_to_entry(entry: dict[str, Any], now: Timestamp) -> dict[str, Any]:
        updated = facts.apply_status_to_registry_entry(entry, StatusSubcommand.STOP, text=None, origin="", now=now)
        # Stopping marks a turn that the user started as done, which an interrupted turn is not.
        if updated.get("done") and not entry.get("done"):
            return facts.apply_status_to_registry_entry(updated, StatusSubcommand.IDLE, text=None, origin="", now=now)
        return updated

    turns.record_turn_end(home, context.self_file)
    if entry_updates.get_own_registry_entry(context) is None:
        return ""
    # Codex gives this hook three seconds.
    result = entry_updates.edit_registry_entry(
        home, context.name, context.row, apply_interrupt_to_entry, RegistryLockTimeout.TOUCH
    )
    return result.message if isinstance(result, RegistryWriteFailed) else ""


def record_turn_failure(home: CommHome, context: SessionIdentity, event: HookInput) -> str:
    """Record in the registry that an error ended the turn, which leaves the agent blocked.

    The error is recorded before the end of the turn, so that the agent is not marked `done`.
    """
    turns.record_turn_end(home, context.self_file)
    error = event.get_str("last_assistant_message") or event.get_str("error") or "its turn failed"
    return _update_session_status(
        home,
        context,
        StatusUpdate(StatusSubcommand.BLOCKED, " ".join(error[:MAX_LINE_CHARS].split())),
        StatusUpdate(StatusSubcommand.STOP),
    )


# -- Finished tool calls -----------------------------------------------------------------------------------------------


def record_heartbeat(home: CommHome, context: SessionIdentity, session: str, *, resumes: bool) -> None:
    """Refresh a running turn's timestamp in the registry, without waiting for the registry lock.

    With `resumes`, also record that the agent's dialog has closed.
    """

    def should_mark_dialog_closed(entry: dict[str, Any]) -> bool:
        return resumes and entry.get("dialog") is not None

    def apply_heartbeat_to_entry(entry: dict[str, Any], now: Timestamp) -> dict[str, Any] | None:
        if should_mark_dialog_closed(entry):
            return facts.apply_status_to_registry_entry(entry, StatusSubcommand.RESUMED, text=None, origin="", now=now)
        return facts.refresh_entry_timestamps(entry, now) if _is_status_stale(entry, home.clock.now()) else None

    entry = entry_updates.get_own_registry_entry(context)
    if entry is None:
        return
    # While a dialog is open there is no rate limit, so that its closing is recorded at once.
    if entry.get("dialog") is None:
        heartbeat.record_heartbeat_check_time(home, session)
    if should_mark_dialog_closed(entry) or _is_status_stale(entry, home.clock.now()):
        entry_updates.edit_registry_entry(
            home, context.name, context.row, apply_heartbeat_to_entry, RegistryLockTimeout.HEARTBEAT
        )


def _is_status_stale(entry: dict[str, Any], now: float) -> bool:
    """Return whether a turn is running and its timestamp is missing or at least a minute old.

    A timestamp in the future is not stale.
    """
    status_at = entry.get("status_at")
    # Timestamps have a fixed format, so they compare correctly as strings.
    return entry.get("floor") is not None and (
        not has_timestamp_format(status_at) or str(status_at) <= format_timestamp(now - STATUS_REFRESH_SECS)
    )


def _update_session_status(home: CommHome, context: SessionIdentity, *updates: StatusUpdate) -> str:
    """Apply status updates to this session's registry entry, if it has one.

    Returns an error message for stderr if the write failed, otherwise "".
    """
    if entry_updates.get_own_registry_entry(context) is None:
        return ""
    result = entry_updates.apply_status_updates(home, context.name, context.row, updates, RegistryLockTimeout.RULED)
    return result.message if isinstance(result, RegistryWriteFailed) else ""
