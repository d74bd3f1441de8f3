"""The words of a push for a request, and which of its answers become buttons.

A permission gets a yes only if that is a plain yes for this once, all of the request fits into the push, and nothing in
it is risky. An answer that is not recognised gets no button.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING

from sot_tui.agents.doors.request_form import PERMISSION, QUESTION
from sot_tui.base.text import visible
from sot_tui.fleet.needs import KEYS
from sot_tui.notify import sender, text
from sot_tui.notify.phone import risk

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.fleet.values import Request
    from sot_tui.notify.settings import Target

MOST = 3
TEXT_BYTES = 2500
"""Phones get about 4,000 bytes of a push, buttons included."""
LABEL_CHARS = 40

_YES = re.compile(r"(?i)(yes|yes, proceed|(yes, )?allow once)( \(y\))?")
_NO = re.compile(r"(?i)(no|deny|reject|cancel)\b")
_LASTING = re.compile(r"(?i)always (allow|approve|accept)|allow (always|all)|(n.?t|not|never) ask (me )?again")
_GOES_ON = re.compile(r"Type (something|your own)|Tell \w+ what|Chat about|Enter a custom|\[.\] ")


def worded(asked: Request, project: str) -> tuple[str, dict[int, str]]:
    """Return the push's body, and the label of each button by the number of its answer."""
    on_screen = asked.door == KEYS
    is_question = asked.kind == QUESTION and not (on_screen and any(map(_YES.fullmatch, asked.options)))
    offered = {number: label for number, label in enumerate(asked.options, 1) if not _LASTING.search(label)}
    lines = list(asked.lines)
    if on_screen:
        offered = {number: label for number, label in offered.items() if not _GOES_ON.match(label)}
        lines = [line for line in (line.strip(" │─╌") for line in lines) if line]
    elif is_question:
        lines += [f"{number}. {label}" for number, label in enumerate(asked.options, 1)]
    whole = "\n".join(visible(line.expandtabs(4), TEXT_BYTES + 1) for line in lines)
    body, notes = text.head(whole, TEXT_BYTES), []
    if not is_question and asked.options:
        if risks := risk.risks(_request_in(body, asked.options[0]) if on_screen else body, project):
            notes.append(f"This is risky ({', '.join(risks)}). To allow it, go to your desk.")
        elif body != whole:
            notes.append("This is too long to show here. To allow it, go to your desk.")
        may_allow = not notes and asked.kind in {PERMISSION, QUESTION}
        offered = {at: it for at, it in offered.items() if _NO.match(it) or (may_allow and _YES.fullmatch(it))}
    elif body != whole:
        notes, offered = ["This is too long to show here."], {}
    labels = {
        number: visible(label if len(label) <= LABEL_CHARS else f"{number}. {label}", LABEL_CHARS)
        for number, label in list(offered.items())[:MOST]
        if label.strip()
    }
    has_more = asked.several or len(labels) < len(asked.options if is_question else offered)
    more = ["To choose anything else, go to your desk."] if has_more else []
    return "\n".join([*notes, body, *(more if labels else ["Answer this at your desk."])]), labels


def _request_in(dialog: str, first: str) -> str:
    """Return a dialog without its answers and hints, which name other paths; then again as one line, as it may wrap."""
    above = re.sub(rf"(?s)(.*)\n\W*1\. {re.escape(first)}.*", r"\1", dialog)
    above = re.sub(r"(?m)^/(permissions|hooks) to ", "", above)
    return f"{above}\n{' '.join(above.split())}"


def header(answers: Target, buttons: Iterable[tuple[str, str]]) -> str:
    """Return ntfy's `Actions` header for labels and their codes."""
    login = {"headers": found} if (found := sender.login(answers)) else {}
    post = {"action": "http", "method": "POST", "url": answers.url, "clear": True, **login}
    actions = [{**post, "label": label, "body": code} for label, code in buttons]
    # ntfy decodes =?…?= words before it parses the JSON, so a label could add a button of its own.
    return json.dumps(actions).replace("=?", "=\\u003f") if actions else ""
