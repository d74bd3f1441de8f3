"""Parses Codex transcripts (`sessions/YYYY/MM/DD/rollout-<time>-<id>.jsonl`).

Codex logs each message twice: as the model sees it and as the screen shows it. The model's copy is read, because its
format is more stable.

The end of a turn, without the records' other fields, and its events:

    {"type": "event_msg", "payload": {"type": "item_completed", "item": {"type": "AgentMessage"}}}
        -> nothing: this is the screen's copy
    {"type": "response_item",
     "payload": {"type": "message", "role": "assistant", "content": [{"type": "output_text", "text": "Done."}]}}
        -> ASSISTANT "Done."
    {"type": "event_msg", "payload": {"type": "task_complete"}}
        -> ENDED
"""

from collections.abc import Iterator
from typing import Any

from sot_tui.agents import codex
from sot_tui.agents.sessions.session import get_nested_text, get_nested_value
from sot_tui.agents.transcripts import codex_items, events, tags
from sot_tui.agents.transcripts.events import extract_message_texts
from sot_tui.base.jsonline import get_str

ARCHIVE = "archived_sessions"
_MAIL_IN_SCRIPT = rb'event_msg",[^{]*+\{[^{]*+\{"type": ?"CommandExecution",(?>.*?"aggregated_output": ?")\[\d'
"""Matches a command's record if its output begins as mail does."""


def _parse_codex_record_events(record: dict[str, Any]) -> Iterator[events.Event]:
    """Yield the events in one record: the session's folder, a message, mail, the end of a turn or changed files."""
    payload = record.get("payload")
    if not isinstance(payload, dict):
        return
    kind = payload.get("type")
    role = payload.get("role")
    item = codex_items.get_item(payload)
    if record.get("type") == "session_meta":
        is_subagent = get_nested_value(payload, "source", "subagent") is not None
        yield (events.SUBAGENT if is_subagent else events.FOLDER), get_str(payload, "cwd")
        yield events.BRANCH, get_nested_text(payload, "git", "branch")
    elif role == "user":
        yield events.event_from_prompt(extract_message_texts(payload.get("content")))
    elif role == "assistant":
        yield events.ASSISTANT, tags.strip_tags("\n".join(extract_message_texts(payload.get("content"))))
    elif kind == "function_call_output":
        output = "\n".join(extract_message_texts(payload.get("output")))
        yield from events.mail_events_from_tool_output(output.partition("Output:\n")[2].strip())
    elif codex_items.is_script_step(item) and "aggregated_output" in item:
        yield from events.mail_events_from_tool_output(get_str(item, "aggregated_output").strip())
    elif kind == "task_complete" and not payload.get("error"):
        yield events.ENDED, ""
    else:
        # An edit is either the payload itself or an item inside it. It counts only once it has been applied.
        edit = item or payload
        changes = edit.get("changes")
        if isinstance(changes, dict) and (edit.get("status") == "completed" or edit.get("success")):
            yield from ((events.CHANGED, path) for path in changes)


FORMAT = events.TranscriptFormat(
    table=codex.TABLE,
    trees=(("sessions", 3), (ARCHIVE, 0)),
    file_name=r"rollout-(?:[\dT-]{19}|[^-]*)-([^._]+)[^.]*\.jsonl",
    noise=rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|session_meta"|'
    + _MAIL_IN_SCRIPT
    + b")"
    + rb'|response_item", ?"payload": ?\{"type": ?"(?:(?!message"|function_call_output")'
    rb'|message", ?(?:"id":[^,]*+, ?)?"role": ?"developer"|function_call_output"' + events.NO_MAIL + b"))",
    work=(b'"task_complete"', b'"changes"'),
    events=_parse_codex_record_events,
    origin=rb'\A[^\n]*?"source": ?"(exec")?',
    header=b'"session_meta"',
)
