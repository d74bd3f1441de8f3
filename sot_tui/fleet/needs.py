"""What waits for the person, as `sot-tui needs` lists it: each with an id, whole, and with its answers. Pure."""

from __future__ import annotations

import os
import re
from hashlib import sha256

from sot_tui.agents.doors.effects import CHOICE, effect_of_label
from sot_tui.agents.doors.request_form import QUESTION
from sot_tui.base.clock import stamp
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet import explanation, labels, state as rules
from sot_tui.fleet.state import Why
from sot_tui.fleet.values import MAIL, Agent, Request

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

    from sot_tui.fleet.values import Fleet

HOOK, SERVER, KEYS = "hook", "server", "keys"
"""The doors of an answer."""
TERMINAL = ""
"""The door of a request whose hook has ended: only its own dialog takes an answer."""
_SUBJECT_CHARS = 200
UNLISTED_SECS = 86400
"""How long a question stays listed though it was read, if its asker has no line: it may have left for good."""


def id_of(*facts: object) -> str:
    """Return the id of what these facts tell from everything else; the next engine comes to the same."""
    return sha256(ascii(facts).encode()).hexdigest()[:8]


def subject_of(command: str, paths: Sequence[str]) -> str:
    """Return the words by which a request is recognised on a screen; empty if it has none."""
    return command[:_SUBJECT_CHARS] or (os.path.basename(paths[0]) if paths else "")


def is_about(lines: Sequence[str], subject: str) -> bool:
    """Tell whether a dialog shows a subject, however its terminal has wrapped it."""
    return re.sub(r"[\s│]", "", subject) in re.sub(r"[\s│]", "", "".join(lines))


def listed(fleet: Fleet, by_keys: Mapping[str, Request], now: float) -> list[dict[str, Any]]:
    """Return the needs, those with answers first; `by_keys` has the dialogs on screens, by their lines."""
    found = []
    for need in rules.needs_you(fleet, now):
        one = rules.line_of(fleet, need.handle)
        asked = _with_dialog(rules.all_requests_of(fleet, one), by_keys.get(need.handle)) if one else []
        if not asked and not (one and rules.verdict(fleet, one, now).source == MAIL):
            words = (rules.derive(fleet, one, now).summary if one else "") or need.why.value
            name = id_of(need.handle, need.why.name, one and need.since)
            plain = Request(name, "", "", need.since or 0.0, need.why.name.lower(), words, (words,), ())
            asked = [by_keys.get(need.handle, plain)]
        asked += rules.questions_of(fleet, one) if one else []
        found += [_object(fleet, one, request, is_blocked=need.why is Why.BLOCKED) for request in asked]
    if you := fleet.agents.get(fleet.operator):
        have = {need["id"] for need in found}
        recent = (it for it in rules.questions_of(fleet, you) if now - it.since < UNLISTED_SECS)
        found += [_object(fleet, you, it, is_blocked=False) for it in recent if it.id not in have]
    return sorted(found, key=lambda need: not need["door"])


def _with_dialog(requests: list[Request], dialog: Request | None) -> list[Request]:
    """Put the dialog that a screen shows in the place of its request, so that it is one need."""
    if dialog is None or not requests:
        return requests
    matches = [asked for asked in requests if is_about(dialog.lines, subject_of(asked.command, asked.paths))]
    same = max(matches, key=lambda asked: len(subject_of(asked.command, asked.paths)), default=requests[0])
    return [dialog._replace(asker=same.asker), *(asked for asked in requests if asked is not same)]


def _object(fleet: Fleet, one: Agent | None, asked: Request, *, is_blocked: bool) -> dict[str, Any]:
    if asked.door == MAIL:
        one = fleet.agents.get(asked.session, Agent(asked.session))
    row, session = (rules.row_of(fleet, one), rules.session_of(fleet, one)) if one else (None, None)
    where = f"row '{row.label}'" if row else explanation.where(session) if session else one and one.host
    return {
        "id": asked.id,
        "kind": asked.kind,
        "name": labels.name_of(fleet, one) if one else "the registry",
        "handle": one.handle if one and not one.label else None,
        "row": row.id if row else None,
        "agent": session.agent if session else rules.program_of(row) or None,
        "session": session.id if session else None,
        "folder": (session.folder if session else one and one.root) or None,
        "subagent": asked.asker or None,
        "since": stamp(asked.since) if asked.since else None,
        "title": asked.title,
        "text": "\n".join(line.replace("\n", "␊") for line in asked.lines),
        "answers": _answers(asked),
        "several": asked.several,
        "words": asked.words or None,
        "door": (asked.door or None) if asked.options or asked.words else None,
        "where": (where or None) if is_blocked else None,
    }


def _answers(asked: Request) -> list[dict[str, Any]]:
    effects = asked.effects or [CHOICE if asked.kind == QUESTION else effect_of_label(it) for it in asked.options]
    numbered = enumerate(zip(asked.options, effects, strict=False), 1)
    return [{"number": number, "label": label, "effect": effect} for number, (label, effect) in numbered]
