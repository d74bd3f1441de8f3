"""What a push carries besides its text, and how much text then reaches a phone.

ntfy hands a push to Firebase as JSON with every field twice, for Android and for iOS. If that exceeds 4,000 bytes it
cuts the text, and the buttons stay.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.notify import sender

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.notify.settings import Target

TEXT_BYTES = 950
"""The most text in a push. Escaped characters, a third button, a long address or a login leave less room."""
FIREBASE_BYTES = 4000
_OTHER_FIELDS_BYTES = 1000
"""Field names, ids, tags and the topic's name, twice, and the alert's own fields."""
_ALERT_BYTES = 100
_CODE, _ACTION_ID = "0" * 32, "0" * 10


class Envelope(NamedTuple):
    """The title of one push, and the topic to which its buttons post."""

    title: str
    answers: Target
    tag: str = ""
    """Such as `#7`. It ties the buttons to the title, where a phone may show them on another push."""

    @property
    def heading(self) -> str:
        """The title as it is sent."""
        return f"{self.tag} {self.title}".lstrip()

    def header(self, buttons: Iterable[tuple[str, str]]) -> str:
        """Return ntfy's `Actions` header for labels and their codes."""
        actions = [self._action(label, code) for label, code in buttons]
        # ntfy decodes =?…?= words before it parses the JSON, so a label could add a button of its own.
        return json.dumps(actions).replace("=?", "=\\u003f") if actions else ""

    def fits(self, body: str, labels: Iterable[str]) -> bool:
        """Tell whether all of a text reaches the phone together with these buttons."""
        actions = _as_go_json([{"id": _ACTION_ID, **self._action(label, _CODE)} for label in labels])
        alert = body.encode()[:_ALERT_BYTES].decode(errors="ignore")
        size = len(_as_go_json([*2 * [self.heading, body, actions], self.heading, alert]).encode())
        return len(body.encode()) <= TEXT_BYTES and size + _OTHER_FIELDS_BYTES <= FIREBASE_BYTES

    def _action(self, label: str, code: str) -> dict[str, object]:
        login = {"headers": headers} if (headers := sender.login(self.answers)) else {}
        post = {"action": "http", "method": "POST", "url": self.answers.url, "clear": True, **login}
        return {**post, "label": f"{label} ({self.tag})" if self.tag else label, "body": code}


def _as_go_json(value: object) -> str:
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return re.sub("[<>&\u2028\u2029]", lambda match: f"\\u{ord(match[0]):04x}", text)
