"""The text of a request's push, and which of its answers become buttons. Pure.

A permission can be allowed only once and only if all of it reaches the phone. An answer that grants lasting rights,
changes the mode or is not recognised gets no button.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.doors import effects
from sot_tui.agents.doors.request_form import NO, PERMISSION, QUESTION
from sot_tui.base.text import visible
from sot_tui.fleet.needs import KEYS
from sot_tui.notify import text
from sot_tui.notify.phone.envelope import TEXT_BYTES
from sot_tui.notify.phone.risk import Approval

if TYPE_CHECKING:
    from sot_tui.fleet.values import Request
    from sot_tui.notify.phone.envelope import Envelope
    from sot_tui.notify.phone.risk import Assessment

MOST = 3
LABEL_CHARS = 40
ASK_TO_ALLOW, CONFIRM = "Allow…", "Confirm"

_LASTING = re.compile(
    r"(?i)always (allow|approve|accept|block|deny)|allow (always|all)|(n.?t|not|never) ask (me )?again"
)
_OPENS_INPUT = re.compile(r"Type (something|your own)|Tell \w+ what|Chat about|Enter a custom|\[.\] ")
_AT_DESK, _MORE_AT_DESK = "Answer this at your desk.", "To choose anything else, go to your desk."
_TOO_LONG = "This is too long to show here."
_ALLOW_AT_DESK = "To allow it, go to your desk."


class Content(NamedTuple):
    """What one push shows."""

    body: str
    labels: dict[int, str]
    """The buttons, by the number of their answer. The button `-n` asks for the push that confirms answer `n`."""


def compose(request: Request, assessment: Assessment, envelope: Envelope, *, confirming: bool = False) -> Content:
    """Return the push for a request, or its confirming push if it has one and `confirming` is set."""
    on_screen = request.door == KEYS
    options = {
        number: label
        for number, label in enumerate(request.options, 1)
        if label.strip() and not _LASTING.search(label) and not (on_screen and _OPENS_INPUT.match(label))
    }
    lines = [line for line in (it.strip(" │─╌") for it in request.lines) if line] if on_screen else list(request.lines)
    known = dict(enumerate(request.effects or map(effects.effect_of_label, request.options), 1))
    if on_screen and effects.ALLOW_ONCE in map(effects.effect_of_label, request.options):
        # A permission dialog that was taken for a question must not become a one-tap choice.
        known |= {at: effects.effect_of_label(it) for at, it in options.items() if known.get(at) == effects.CHOICE}
    is_question = request.kind == QUESTION and not (
        (on_screen or request.effects) and effects.ALLOW_ONCE in known.values()
    )
    if not is_question:
        first, second = _permission(_joined(lines), _by_effect(request, options, known), assessment, envelope)
        return second if confirming else first
    if not on_screen:
        lines += [f"{number}. {label}" for number, label in enumerate(request.options, 1)]
    if on_screen or request.effects:
        options = {at: it for at, it in options.items() if known.get(at) in {effects.CHOICE, effects.DENY}}
    return _question(request, _joined(lines), options, envelope)


def _question(request: Request, whole: str, options: dict[int, str], envelope: Envelope) -> Content:
    labels = _labels({number: f"Only {label}" if request.several else label for number, label in options.items()})
    has_more = request.several or len(labels) < len(request.options)
    body = "\n".join([whole, *([_MORE_AT_DESK] * has_more if labels else [_AT_DESK])])
    return Content(body, labels) if envelope.fits(body, labels.values()) else _shortened(_TOO_LONG, whole, {}, envelope)


def _by_effect(
    request: Request, options: dict[int, str], known: dict[int, str]
) -> tuple[dict[int, str], dict[int, str]]:
    """Return the option that allows the request once, if there is one, and the options that refuse it."""
    allowing = [(at, it) for at, it in options.items() if known.get(at) == effects.ALLOW_ONCE]
    refusing = {at: it for at, it in options.items() if known.get(at) == effects.DENY}
    if request.options and not refusing and request.door != KEYS:
        refusing = {effects.NO_NUMBER: NO}
    return dict(allowing[:1] if request.kind in {PERMISSION, QUESTION} else ()), refusing


def _permission(
    whole: str,
    options: tuple[dict[int, str], dict[int, str]],
    assessment: Assessment,
    envelope: Envelope,
) -> tuple[Content, Content]:
    """Return the first push and the confirming one. They are the same where nothing can be confirmed."""
    (allowing, refusing), (approval, reason) = options, assessment
    first_refusal = dict([*refusing.items()][:1])
    # A third button takes room from the text, so it gives way if that keeps the Yes.
    for refusals in (refusing, first_refusal) if allowing and approval is not Approval.DESK_ONLY else ():
        first = second = Content(whole, _labels(allowing | refusals))
        if approval is Approval.CONFIRM:
            (number,) = allowing
            first = Content(f"Takes two taps: {reason}.\n{whole}", _labels({-number: ASK_TO_ALLOW, **refusals}))
            # No comes first, so that tapping the same place twice allows nothing.
            second = Content(f"Really allow this?\n{whole}", _labels({**first_refusal, number: CONFIRM}))
        if all(envelope.fits(push.body, push.labels.values()) for push in (first, second)):
            return first, second
    note = _ALLOW_AT_DESK if refusing else ""
    if allowing:
        is_risky = approval is Approval.DESK_ONLY and reason
        note = f"This is risky ({reason}). {_ALLOW_AT_DESK}" if is_risky else f"{_TOO_LONG} {_ALLOW_AT_DESK}"
    push = _shortened(note, whole, _labels(refusing), envelope)
    return push, push


def _shortened(note: str, whole: str, labels: dict[int, str], envelope: Envelope) -> Content:
    """Return a push with as much of the request as reaches the phone."""
    body = ""
    for size in range(TEXT_BYTES, 0, -50):
        body = "\n".join(filter(None, (note, text.head(whole, size), "" if labels else _AT_DESK)))
        if envelope.fits(body, labels.values()):
            break
    return Content(body, labels)


def _joined(lines: list[str]) -> str:
    """Return the lines with control characters made visible. What is cut off here is too long in any case."""
    return "\n".join(visible(line.expandtabs(4), TEXT_BYTES + 1) for line in lines[: TEXT_BYTES + 2])


def _labels(options: dict[int, str]) -> dict[int, str]:
    return {
        number: visible(label if len(label) <= LABEL_CHARS else f"{number}. {label}", LABEL_CHARS)
        for number, label in list(options.items())[:MOST]
    }
