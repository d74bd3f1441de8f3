"""Encodes a push's title and buttons, and works out how much text still reaches the phone.

ntfy hands a push to Firebase as JSON with every field twice, for Android and for iOS. If that exceeds 4,000 bytes it
truncates the text but keeps the buttons.
"""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.notify import sender

if TYPE_CHECKING:
    from collections.abc import Iterable

    from sot_tui.notify.settings import PushTarget

TEXT_BYTES = 950
"""The maximum size of a push's text. Escapes, a third button, a long URL or credentials leave less space."""
FIREBASE_BYTES = 4000
_OTHER_FIELDS_BYTES = 1000
"""An allowance for field names, ids, tags and the topic name, all twice, and the alert's own fields."""
_ALERT_BYTES = 100
_CODE, _ACTION_ID = "0" * 32, "0" * 10


class PushTitleAndReplyTopic(NamedTuple):
    """The title of one push, and the topic to which its buttons post."""

    title: str
    answer_topic: PushTarget
    tag: str = ""
    """Such as `#7`. Shown in the title and on the buttons, because a phone may attach buttons to the wrong push."""

    @property
    def numbered_title(self) -> str:
        """The push's title, prefixed with the number (such as `#7`) that also appears on its buttons."""
        return f"{self.tag} {self.title}".lstrip()

    def build_ntfy_actions_header(self, buttons: Iterable[tuple[str, str]]) -> str:
        """Return ntfy's `Actions` header, which defines each button's label and the secret code that it posts."""
        actions = [self._build_ntfy_button_action(label, code) for label, code in buttons]
        # ntfy decodes =?…?= words before it parses the JSON, so a label could add a button of its own.
        return json.dumps(actions).replace("=?", "=\\u003f") if actions else ""

    def can_send_body_untruncated(self, body: str, labels: Iterable[str]) -> bool:
        """Return whether the body reaches the phone untruncated when sent with these buttons."""
        actions = _encode_json_like_go(
            [{"id": _ACTION_ID, **self._build_ntfy_button_action(label, _CODE)} for label in labels]
        )
        alert = body.encode()[:_ALERT_BYTES].decode(errors="ignore")
        size = len(
            _encode_json_like_go([*2 * [self.numbered_title, body, actions], self.numbered_title, alert]).encode()
        )
        return len(body.encode()) <= TEXT_BYTES and size + _OTHER_FIELDS_BYTES <= FIREBASE_BYTES

    def _build_ntfy_button_action(self, label: str, code: str) -> dict[str, object]:
        login = {"headers": headers} if (headers := sender.build_auth_headers(self.answer_topic)) else {}
        action = {"action": "http", "method": "POST", "url": self.answer_topic.url, "clear": True, **login}
        return {**action, "label": f"{label} ({self.tag})" if self.tag else label, "body": code}


def _encode_json_like_go(value: object) -> str:
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return re.sub("[<>&\u2028\u2029]", lambda match: f"\\u{ord(match[0]):04x}", text)
