"""Classifies the answers to an agent's dialog by their effect, such as granting a lasting permission. No I/O.

The dashboard and the phone interface share this module, so that both treat the same answers as risky.
"""

import re

ALLOW_ONCE = "allow"
ALLOW_LASTING = "lasting"
CHANGE_MODE = "mode"
DENY = "deny"
CHOICE = "choice"
"""`CHOICE` is an answer to a question, which neither grants nor denies a permission."""

NO_NUMBER = 0
"""The answer number that refuses any request."""

_DENY = re.compile(
    r"(no|deny|reject|decline|cancel|quit|exit|back to|continue without|(don.t|do not) (allow|trust|use))\b",
    re.IGNORECASE,
)
"""The start of an option that refuses, such as `No` or `Don't allow`."""
_MODE = re.compile(r"\bmode\b|(accept|approve).edits|all edits|bypass|autopilot", re.IGNORECASE)
"""Words in an option that changes the permission mode, such as `Yes, auto-accept edits`."""
_LASTING = re.compile(r"always|don.t ask|\bsession\b|\btrust\b|remember|permanent|future", re.IGNORECASE)
"""Words in an option that also applies to later requests, such as `Allow for this session`."""
_ALLOW = re.compile(r"(yes|allow|approve|accept|proceed)\b", re.IGNORECASE)
"""The start of an option that agrees, such as `Yes` or `Allow once`."""
_ONCE = re.compile(
    _ALLOW.pattern + r"(,? (proceed|(allow |just this )?once|this time))?( \(\w+\))?( {2}.*)?", re.IGNORECASE
)
"""A plain Yes, perhaps followed by its shortcut or by a column with its description."""


def classify_option_effect_by_label(label: str) -> str:
    """Return what choosing a dialog option would do, such as deny or allow once, judging by its label alone.

    A "Yes" with unrecognised wording counts as a lasting permission.
    """
    if _DENY.match(label):
        return DENY
    if _MODE.search(label):
        return CHANGE_MODE
    if _LASTING.search(label):
        return ALLOW_LASTING
    if _ALLOW.match(label):
        return ALLOW_ONCE if _ONCE.fullmatch(label) else ALLOW_LASTING
    return CHOICE


def classify_dialog_option_effect(kind: str, label: str) -> str:
    """Return what choosing a dialog option would do, such as deny, allow once or allow permanently.

    This depends on the option's label and on the kind of dialog. In a trust dialog, for example, even a plain Yes is
    permanent.
    """
    effect = classify_option_effect_by_label(label)
    if kind == "question" or (kind, label) == ("trust", "Review hooks"):  # Codex only opens its list of hooks
        return CHOICE
    # Every way of approving a plan also leaves plan mode.
    if kind == "plan" and effect not in {DENY, CHOICE}:
        return CHANGE_MODE
    return ALLOW_LASTING if kind in {"trust", "api-key", "mcp"} and effect != DENY else effect


def effect_needs_confirmation(effect: str) -> bool:
    """Return whether an answer has a lasting effect, so that the dashboard must ask for confirmation."""
    return effect in {ALLOW_LASTING, CHANGE_MODE}
