"""Builds the push for an agent's question or permission request, and chooses and encodes its buttons. No I/O.

ntfy hands a push to Firebase as JSON with every field twice, for Android and for iOS. If that exceeds 4,000 bytes it
truncates the text but keeps the buttons.

A permission request gets an allow button only if its full text reaches the phone, and that button allows it just once.
There is never a button for an option that grants lasting rights, changes the agent's mode or is not recognised.
"""

import json
import re
from collections.abc import Iterable
from typing import NamedTuple

from sot_tui.agents.channels import blanks, effects
from sot_tui.agents.channels.dialog_frames import fit_dialog_frames
from sot_tui.agents.channels.request_form import NO, PERMISSION, QUESTION
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.notify import sender, text
from sot_tui.notify.phone.risk import PhoneApprovalLevel, RiskAssessment
lazy from sot_tui.notify.settings import PushTarget

TEXT_BYTES = 950
"""The maximum size of a push's text. Escapes, a third button, a long URL or credentials leave less space."""
FIREBASE_BYTES = 4000
_OTHER_FIELDS_BYTES = 1000
"""An allowance for field names, ids, tags and the topic name, all twice, and the alert's own fields."""
_ALERT_BYTES = 100
_CODE = "0" * 32
_ACTION_ID = "0" * 10
_RULE_CELLS = 3
MAX_BUTTONS = 3
LABEL_CHARS = 40
ASK_TO_ALLOW = "Allow…"
CONFIRM = "Confirm"

_LASTING = re.compile(
    r"(?i)always (allow|approve|accept|block|deny)|allow (always|all)|(n.?t|not|never) ask (me )?again"
)
"""An option that also applies to later requests, such as `Always allow` or `Yes, and don't ask again`."""
_OPENS_INPUT = re.compile(r"Type (something|your own)|Tell \w+ what|Chat about|Enter a custom|\[.\] ")
"""An option that needs further input, such as `Type something` or the checkbox `[ ] Tests`."""
_AT_DESK = "Answer this at your desk."
_MORE_AT_DESK = "To choose anything else, go to your desk."
_TOO_LONG = "This is too long to show here."
_ALLOW_AT_DESK = "To allow it, go to your desk."


class PushTitleAndReplyTopic(Record):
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
        repeated_fields = [self.numbered_title, body, actions]  # once for Android and once for iOS
        firebase_fields = [*repeated_fields, *repeated_fields, self.numbered_title, alert]
        size = len(_encode_json_like_go(firebase_fields).encode())
        return len(body.encode()) <= TEXT_BYTES and size + _OTHER_FIELDS_BYTES <= FIREBASE_BYTES

    def _build_ntfy_button_action(self, label: str, code: str) -> dict[str, object]:
        headers = sender.build_auth_headers(self.answer_topic)
        login = {"headers": headers} if headers else {}
        action = {"action": "http", "method": "POST", "url": self.answer_topic.url, "clear": True, **login}
        return {**action, "label": f"{label} ({self.tag})" if self.tag else label, "body": code}


def _encode_json_like_go(value: object) -> str:
    """Encode JSON as the ntfy server does. Go escapes a few more characters than Python, which takes more bytes."""
    text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    return re.sub("[<>&\u2028\u2029]", lambda match: f"\\u{ord(match[0]):04x}", text)


class PushContent(NamedTuple):
    """The body and button labels of a push."""

    body: str
    labels: dict[int, str]
    """Button labels by answer number. Button `-n` requests the confirmation push for answer `n`."""


def build_push_content(
    request: PendingAgentRequest,
    assessment: RiskAssessment,
    envelope: PushTitleAndReplyTopic,
    *,
    confirming: bool = False,
) -> PushContent:
    """Build the push for an agent's question or permission request.

    With `confirming`, build the second push that asks the user to confirm, if the request needs one.
    """
    # The channel `KEYS` means a dialog that was read from the agent's terminal.
    on_screen = request.channel == KEYS
    options = {
        number: label
        for number, label in enumerate(request.options, 1)
        if label.strip() and not _LASTING.search(label) and not (on_screen and _OPENS_INPUT.match(label))
    }
    lines = _list_marked_lines(request)
    option_effects = dict(
        enumerate(request.effects or map(effects.classify_option_effect_by_label, request.options), 1)
    )
    if on_screen and effects.ALLOW_ONCE in map(effects.classify_option_effect_by_label, request.options):
        # A permission dialog that was mistaken for a question must not become a one-tap choice.
        option_effects |= {
            position: effects.classify_option_effect_by_label(item)
            for position, item in options.items()
            if option_effects.get(position) == effects.CHOICE
        }
    can_allow = bool(on_screen or request.effects) and effects.ALLOW_ONCE in option_effects.values()
    if request.kind != QUESTION or can_allow:
        first, second = _build_permission_pushes(
            _sanitize_and_join_lines(lines),
            _find_allow_and_deny_options(request, options, option_effects),
            assessment,
            envelope,
        )
        return second if confirming else first
    if not on_screen:
        lines += [f"{number}. {label}" for number, label in enumerate(request.options, 1)]
    if on_screen or request.effects:
        options = {
            position: item
            for position, item in options.items()
            if option_effects.get(position) in {effects.CHOICE, effects.DENY}
        }
    return _build_question_push(request, _sanitize_and_join_lines(lines), options, envelope)


def _list_marked_lines(request: PendingAgentRequest) -> list[str]:
    """Return a request's text with its white space marked. A dialog's rules are shortened, to save space."""
    if request.channel == KEYS:
        lines = fit_dialog_frames(request.lines, _RULE_CELLS)
        return list(blanks.mark_blanks_in_lines(lines, is_code=False))
    diff_start = request.body_start if request.body_format == "diff" else None
    is_code = request.kind == PERMISSION and request.body_format != "markdown"
    return blanks.mark_blanks_in_request(request.lines, diff_start, is_code=is_code)


def _build_question_push(
    request: PendingAgentRequest, full_text: str, options: dict[int, str], envelope: PushTitleAndReplyTopic
) -> PushContent:
    """Return the push for a question, with a button for each of the first options.

    A button sends a single option, so for a question with several answers it reads "Only …". A question that would be
    truncated gets no buttons.
    """
    labels = _format_button_labels(
        {number: f"Only {label}" if request.is_multi_select else label for number, label in options.items()}
    )
    has_more = request.is_multi_select or len(labels) < len(request.options)
    if not labels:
        body = f"{full_text}\n{_AT_DESK}"
    elif has_more:
        body = f"{full_text}\n{_MORE_AT_DESK}"
    else:
        body = full_text
    if envelope.can_send_body_untruncated(body, labels.values()):
        return PushContent(body, labels)
    return _build_truncated_push(_TOO_LONG, full_text, {}, envelope)


def _find_allow_and_deny_options(
    request: PendingAgentRequest, options: dict[int, str], option_effects: dict[int, str]
) -> tuple[dict[int, str], dict[int, str]]:
    """Return the option that allows the request once, if there is one, and the options that refuse it."""
    allowing = [
        (number, label) for number, label in options.items() if option_effects.get(number) == effects.ALLOW_ONCE
    ]
    refusing = {number: label for number, label in options.items() if option_effects.get(number) == effects.DENY}
    if request.options and not refusing and request.channel != KEYS:
        refusing = {effects.NO_NUMBER: NO}
    return dict(allowing[:1] if request.kind in {PERMISSION, QUESTION} else ()), refusing


def _build_permission_pushes(
    full_text: str,
    options: tuple[dict[int, str], dict[int, str]],
    assessment: RiskAssessment,
    envelope: PushTitleAndReplyTopic,
) -> tuple[PushContent, PushContent]:
    """Return the push that asks for a permission, and the push that asks to confirm the answer.

    If the answer needs no confirmation, the same push is returned twice.
    """
    allowing, refusing = options
    approval, reason = assessment
    first_refusal = dict([*refusing.items()][:1])
    can_allow = bool(allowing) and approval is not PhoneApprovalLevel.DESK_ONLY
    # A third button leaves less space for text, so drop it if the Yes button would otherwise be lost.
    refusal_choices = (refusing, first_refusal) if can_allow else ()
    for refusals in refusal_choices:
        first = second = PushContent(full_text, _format_button_labels(allowing | refusals))
        if approval is PhoneApprovalLevel.CONFIRM:
            (number,) = allowing
            first = PushContent(
                f"Takes two taps: {reason}.\n{full_text}", _format_button_labels({-number: ASK_TO_ALLOW, **refusals})
            )
            # No comes first, so that tapping the same place twice allows nothing.
            second = PushContent(
                f"Really allow this?\n{full_text}", _format_button_labels({**first_refusal, number: CONFIRM})
            )
        if all(envelope.can_send_body_untruncated(push.body, push.labels.values()) for push in (first, second)):
            return first, second
    note = _ALLOW_AT_DESK if refusing else ""
    if allowing:
        is_risky = approval is PhoneApprovalLevel.DESK_ONLY and reason
        note = f"This is risky ({reason}). {_ALLOW_AT_DESK}" if is_risky else f"{_TOO_LONG} {_ALLOW_AT_DESK}"
    push = _build_truncated_push(note, full_text, _format_button_labels(refusing), envelope)
    return push, push


def _build_truncated_push(
    note: str, full_text: str, labels: dict[int, str], envelope: PushTitleAndReplyTopic
) -> PushContent:
    """Return a push with the request truncated to what the phone can receive."""
    body = ""
    # The encoded size depends on the characters, so shorten the text step by step until it fits.
    for size in range(TEXT_BYTES, 0, -50):
        body = "\n".join(filter(None, (note, text.truncate_end(full_text, size), "" if labels else _AT_DESK)))
        if envelope.can_send_body_untruncated(body, labels.values()):
            break
    return PushContent(body, labels)


def _sanitize_and_join_lines(lines: list[str]) -> str:
    """Join lines into one text, with control characters made visible.

    The text is cut only where it already exceeds the size limit of a push.
    """
    return "\n".join(sanitize_line(line.expandtabs(4), TEXT_BYTES + 1) for line in lines[: TEXT_BYTES + 2])


def _format_button_labels(options: dict[int, str]) -> dict[int, str]:
    return {
        number: sanitize_line(label if len(label) <= LABEL_CHARS else f"{number}. {label}", LABEL_CHARS)
        for number, label in list(options.items())[:MAX_BUTTONS]
    }
