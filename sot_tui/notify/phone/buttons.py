"""Builds the text of a request's push and chooses which answers become buttons. No I/O.

A permission can only be allowed once, and only if its full text reaches the phone. An answer that grants lasting
rights, changes the mode or is not recognised gets no button.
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
    """The body and button labels of a push."""

    body: str
    labels: dict[int, str]
    """Button labels by answer number. Button `-n` requests the confirmation push for answer `n`."""


def compose(request: Request, assessment: Assessment, envelope: Envelope, *, confirming: bool = False) -> Content:
    """Build the push for a request. With `confirming`, build its confirmation push if it needs one."""
    on_screen = request.door == KEYS
    options = {
        number: label
        for number, label in enumerate(request.options, 1)
        if label.strip() and not _LASTING.search(label) and not (on_screen and _OPENS_INPUT.match(label))
    }
    lines = (
        [line for line in (item.strip(" │─╌") for item in request.lines) if line] if on_screen else list(request.lines)
    )
    option_effects = dict(enumerate(request.effects or map(effects.effect_of_label, request.options), 1))
    if on_screen and effects.ALLOW_ONCE in map(effects.effect_of_label, request.options):
        # A permission dialog that was mistaken for a question must not become a one-tap choice.
        option_effects |= {
            position: effects.effect_of_label(item)
            for position, item in options.items()
            if option_effects.get(position) == effects.CHOICE
        }
    is_question = request.kind == QUESTION and not (
        (on_screen or request.effects) and effects.ALLOW_ONCE in option_effects.values()
    )
    if not is_question:
        first, second = _permission(_joined(lines), _by_effect(request, options, option_effects), assessment, envelope)
        return second if confirming else first
    if not on_screen:
        lines += [f"{number}. {label}" for number, label in enumerate(request.options, 1)]
    if on_screen or request.effects:
        options = {
            position: item
            for position, item in options.items()
            if option_effects.get(position) in {effects.CHOICE, effects.DENY}
        }
    return _question(request, _joined(lines), options, envelope)


def _question(request: Request, full_text: str, options: dict[int, str], envelope: Envelope) -> Content:
    labels = _labels({number: f"Only {label}" if request.several else label for number, label in options.items()})
    has_more = request.several or len(labels) < len(request.options)
    body = "\n".join([full_text, *([_MORE_AT_DESK] * has_more if labels else [_AT_DESK])])
    return (
        Content(body, labels)
        if envelope.fits(body, labels.values())
        else _shortened(_TOO_LONG, full_text, {}, envelope)
    )


def _by_effect(
    request: Request, options: dict[int, str], option_effects: dict[int, str]
) -> tuple[dict[int, str], dict[int, str]]:
    """Return the option that allows the request once, if there is one, and the options that refuse it."""
    allowing = [
        (number, label) for number, label in options.items() if option_effects.get(number) == effects.ALLOW_ONCE
    ]
    refusing = {number: label for number, label in options.items() if option_effects.get(number) == effects.DENY}
    if request.options and not refusing and request.door != KEYS:
        refusing = {effects.NO_NUMBER: NO}
    return dict(allowing[:1] if request.kind in {PERMISSION, QUESTION} else ()), refusing


def _permission(
    full_text: str,
    options: tuple[dict[int, str], dict[int, str]],
    assessment: Assessment,
    envelope: Envelope,
) -> tuple[Content, Content]:
    """Return the initial push and the confirmation push. They are the same if no confirmation applies."""
    (allowing, refusing), (approval, reason) = options, assessment
    first_refusal = dict([*refusing.items()][:1])
    # A third button leaves less space for text, so drop it if the Yes button would otherwise be lost.
    for refusals in (refusing, first_refusal) if allowing and approval is not Approval.DESK_ONLY else ():
        first = second = Content(full_text, _labels(allowing | refusals))
        if approval is Approval.CONFIRM:
            (number,) = allowing
            first = Content(f"Takes two taps: {reason}.\n{full_text}", _labels({-number: ASK_TO_ALLOW, **refusals}))
            # No comes first, so that tapping the same place twice allows nothing.
            second = Content(f"Really allow this?\n{full_text}", _labels({**first_refusal, number: CONFIRM}))
        if all(envelope.fits(push.body, push.labels.values()) for push in (first, second)):
            return first, second
    note = _ALLOW_AT_DESK if refusing else ""
    if allowing:
        is_risky = approval is Approval.DESK_ONLY and reason
        note = f"This is risky ({reason}). {_ALLOW_AT_DESK}" if is_risky else f"{_TOO_LONG} {_ALLOW_AT_DESK}"
    push = _shortened(note, full_text, _labels(refusing), envelope)
    return push, push


def _shortened(note: str, full_text: str, labels: dict[int, str], envelope: Envelope) -> Content:
    """Return a push with the request truncated to what the phone can receive."""
    body = ""
    for size in range(TEXT_BYTES, 0, -50):
        body = "\n".join(filter(None, (note, text.head(full_text, size), "" if labels else _AT_DESK)))
        if envelope.fits(body, labels.values()):
            break
    return Content(body, labels)


def _joined(lines: list[str]) -> str:
    """Join lines, making control characters visible. Text that is cut here is too long for a push anyway."""
    return "\n".join(visible(line.expandtabs(4), TEXT_BYTES + 1) for line in lines[: TEXT_BYTES + 2])


def _labels(options: dict[int, str]) -> dict[int, str]:
    return {
        number: visible(label if len(label) <= LABEL_CHARS else f"{number}. {label}", LABEL_CHARS)
        for number, label in list(options.items())[:MOST]
    }
