"""Validates the push bodies and session labels that the external summary program generates.

Generated text never affects whether or how urgently a push is sent (NFA-07). It is accepted only if it is one line that
is safe to show: no control characters, bidirectional overrides, or Markdown that a phone would show raw. Bodies and
labels differ only in their length limits. Text is accepted unchanged or rejected, never repaired.
"""

from __future__ import annotations

import re

from sot_tui.notify import text

BODY_CHARS = 180
"""The maximum length of a body, in code points."""
LABEL_BYTES = 60
"""The maximum size of a session label, in UTF-8."""
LABEL_WORDS = (3, 4)
"""The allowed word counts of a session label. Fewer say too little, and more make a sentence."""

_WHITESPACE = text.WHITESPACE + "\ufeff"
_WORD = re.compile(rf"[^{_WHITESPACE}]+")
_BIDI_CONTROLS = frozenset("\u061c\u200e\u200f\u202a\u202b\u202c\u202d\u202e\u2066\u2067\u2068\u2069")
_OPENS, _CLOSES = r"(?:^|(?<=[\s(\[{\"']))", r"(?=$|[\s)\]},.!?;:'\"])"
_MARKUP = tuple(
    re.compile(rule)
    for rule in (
        r"^\s{0,3}(?:```|~~~|>)",
        r"`[^`]+`",
        r"^\s{0,3}(?:#{1,6}(?:[ \t]|$)|[-+*][ \t]|[0-9]+[.)][ \t])",
        *(
            rf"{_OPENS}{mark}[^\s{each}](?:.*[^\s{each}])?{mark}{_CLOSES}"
            for mark, each in ((r"\*{1,3}", r"*"), (r"_{1,3}", "_"), ("~~", "~"))
        ),
        r"\[[^\]]+\]\([^)]+\)",
        r"^ *(?:(?:\* *){3,}|(?:- *){3,}|(?:_ *){3,})$",
        r"^(?: {4,}|\t)\S",
        r"<[A-Za-z][A-Za-z0-9+.-]{1,31}:[^<>\s]*>",
        r"<[^<>\s@]+@[^<>\s@]+\.[^<>\s@]+>",
    )
)


def is_valid_push_body(body: str) -> bool:
    """Return whether generated text is short and plain enough to be a push body."""
    return len(body) <= BODY_CHARS and _is_plain_text(body)


def is_valid_session_label(label: str) -> bool:
    """Return whether generated text is short and plain enough to be a session label."""
    return text.utf8_size(label) <= LABEL_BYTES and len(_WORD.findall(label)) in LABEL_WORDS and _is_plain_text(label)


def _is_plain_text(line: str) -> bool:
    if not line.strip(_WHITESPACE) or text.has_control_chars(line) or set(line) & _BIDI_CONTROLS:
        return False
    return not any(rule.search(line) for rule in _MARKUP)
