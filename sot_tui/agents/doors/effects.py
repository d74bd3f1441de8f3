"""Classifies an answer by its effect, so that the dashboard and the phone apply the same precautions. Pure."""

from __future__ import annotations

import re

ALLOW_ONCE, ALLOW_LASTING, CHANGE_MODE = "allow", "lasting", "mode"
DENY, CHOICE = "deny", "choice"
"""`CHOICE` is an option of a question: it grants and refuses nothing."""

NO_NUMBER = 0
"""The number that refuses every request."""

_DENY = re.compile(r"(no|deny|reject|decline|cancel|quit|exit|don.t (allow|trust))\b", re.IGNORECASE)
_MODE = re.compile(r"\bmode\b|accept.edits|all edits|bypass|autopilot", re.IGNORECASE)
_LASTING = re.compile(r"always|don.t ask|\bsession\b|\btrust\b|remember|permanent|future", re.IGNORECASE)
_ALLOW = re.compile(r"(yes|allow|approve|accept|proceed)\b", re.IGNORECASE)


def effect_of_label(label: str) -> str:
    """Return the effect of an option that is known only by its label, as in a dialog read from a screen."""
    if _DENY.match(label):
        return DENY
    if _MODE.search(label):
        return CHANGE_MODE
    if _LASTING.search(label):
        return ALLOW_LASTING
    return ALLOW_ONCE if _ALLOW.match(label) else CHOICE


def needs_confirmation(effect: str) -> bool:
    """Tell whether the answer outlasts the request, so that the dashboard asks once more."""
    return effect in {ALLOW_LASTING, CHANGE_MODE}
