"""Codex' conversations: `sessions/YYYY/MM/DD/rollout-<time>-<id>.jsonl`.

Each message stands there twice, for the model and for the screen. The first is read: its form changes least.
"""

from __future__ import annotations

from sot_tui.agents import codex
from sot_tui.agents.sessions.session import at, text
from sot_tui.agents.transcripts import events
from sot_tui.agents.transcripts.events import texts
from sot_tui.base.jsonline import text_at
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator
    from typing import Any

ARCHIVE = "archived_sessions"


def _events(record: dict[str, Any]) -> Iterator[events.Event]:
    said = record.get("payload")
    if not isinstance(said, dict):
        return
    kind, role = said.get("type"), said.get("role")
    if record.get("type") == "session_meta":
        yield events.FOLDER if at(said, "source", "subagent") is None else events.SUBAGENT, text_at(said, "cwd")
        yield events.BRANCH, text(said, "git", "branch")
    elif role == "user":
        yield events.prompt(texts(said.get("content")))
    elif role == "assistant":
        yield events.ASSISTANT, "\n".join(texts(said.get("content")))
    elif kind == "function_call_output":
        yield from events.mail(text_at(said, "output").partition("Output:\n")[2].strip())
    elif kind == "task_complete" and not said.get("error"):
        yield events.ENDED, ""
    elif isinstance(changes := at(item := said.get("item", said), "changes"), dict) and (
        item.get("status") == "completed" or item.get("success")
    ):
        yield from ((events.CHANGED, path) for path in changes)


FORMAT = events.Format(
    codex.TABLE,
    (("sessions", 3), (ARCHIVE, 0)),
    r"rollout-(?:[\dT-]{19}|[^-]*)-([^._]+)[^.]*\.jsonl",
    rb'\{"timestamp":[^,]*+, ?(?:"ordinal":[^,]*+, ?)?"type": ?"(?:(?!response_item"|session_meta")'
    rb'|response_item", ?"payload": ?\{"type": ?"(?:(?!message"|function_call_output")'
    rb'|message", ?(?:"id":[^,]*+, ?)?"role": ?"developer"|function_call_output"' + events.NO_MAIL + b"))",
    (b'"task_complete"', b'"changes"'),
    _events,
    rb'\A[^\n]*?"source": ?"(exec")?',
    "session_index.jsonl",
    b'"session_meta"',
)
