"""Forms that show an agent's permission request or question to the user, with the reply for each answer.

A form omits nothing: unknown fields are shown like any other. No I/O; all text is untrusted.
"""

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from sot_tui.agents.channels.effects import CHOICE, classify_option_effect_by_label
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base.records import Record

PERMISSION = "permission"
QUESTION = "question"
YES = "Yes"
NO = "No"
STOP = "No, and stop the turn"
WHY_NOT = "No, and say what to do instead"
OWN_WORDS = "Answer in your own words"
DECLINED = "The user declined to answer."
VALUE_BAR = "  | "
"""Stands in front of each line of a value that has several."""

MAX_OPTIONS = 8
"""One number key is reserved for a free-text answer."""
MAX_CHARS = 100_000
"""A longer request is truncated and must be answered in its terminal, so nothing is approved unseen."""


class ReplyToAgentRequest(Record):
    """The response that is sent to an agent when the user answers its request."""

    data: Mapping[str, object]
    words: str = ""
    """The user's free text, if `data` has no field for it."""


class PermissionDialogContext(Record):
    """Information about a permission dialog that is not in the hook's input."""

    labels: tuple[str, ...] = ()
    """The dialog's numbered options; empty if the screen could not be read."""
    config_folder: str = ""
    """The agent's config folder."""
    rules_are_managed: bool = False
    """Only administrator-managed rules are allowed, so the dialog may lack "don't ask again"."""


class RequestForm(Record):
    """A permission request or question to show to the user, with its possible answers."""

    kind: str
    """`PERMISSION` or `QUESTION`."""
    title: str
    """A short description of the request, for lists."""
    lines: tuple[str, ...]
    """The request's full text."""
    options: tuple[str, ...]
    """The labels of the numbered answers."""
    words: str
    """The label of the free-text answer; empty if the form takes none."""
    submit: Callable[[Sequence[int], str], RequestForm | ReplyToAgentRequest]
    """Takes the chosen options (0-based) or free text, and returns the reply or the next question."""
    is_multi_select: bool = False
    """Whether several options may be chosen together."""
    effects: tuple[str, ...] = ()
    """This field and those below it are copied to `PendingAgentRequest` in `fleet/values/`, which describes them."""
    body_format: str = ""
    body_start: int = 0
    action: str = ""
    command: str = ""
    paths: tuple[str, ...] = ()
    folder: str = ""
    escalates: bool = False
    refusal: ReplyToAgentRequest | None = None
    """The reply for answer 0. None only if the form cannot be answered from the dashboard."""

    @property
    def fits_size_limits(self) -> bool:
        """Whether the form is small enough to be shown in full, with all of its options."""
        chars = len("\n".join(self.lines)) + sum(map(len, self.options))
        return len(self.options) <= MAX_OPTIONS and chars <= MAX_CHARS

    @property
    def is_answerable(self) -> bool:
        """Whether the form accepts a numbered option or free text."""
        return bool(self.options or self.words)

    def as_read_only(self) -> RequestForm:
        """Return a copy of the form that cannot be answered, with its text cut to `MAX_CHARS`.

        A question's options are kept as plain text.
        """
        options = (f"- {option}" for option in self.options if self.kind == QUESTION)
        lines = (*self.lines, *options)
        form = self.replace(lines=lines, options=(), effects=(), words="", is_multi_select=False)
        if form.fits_size_limits:
            return form
        note = "This request is too long to show here in full."
        kept_text = "\n".join(lines)[: MAX_CHARS - len(note) - 1]
        lines = (note, *kept_text.split("\n"))
        return form.replace(lines=lines, body_format="", body_start=0, action="", command="")


def build_permission_form(
    subject: str,
    fields: Mapping[str, Any],
    options: Mapping[str, Mapping[str, object]],
    refusal: Callable[[str], ReplyToAgentRequest],
) -> RequestForm:
    """Build the form that asks the user to allow or refuse an agent's action.

    `options` maps each option's label to the reply that it sends to the agent. `refusal` builds a refusing reply from
    the reason that the user typed. The reason is empty if the user refuses with the 0 key.
    """
    replies = list(options.values())
    first = next((value for value in fields.values() if isinstance(value, str) and value), "")
    return RequestForm(
        kind=PERMISSION,
        title=f"approve {subject}: {first}".removesuffix(": "),
        lines=(f"Allow {subject}?", *format_name_value_lines(fields)),
        options=tuple(options),
        words=WHY_NOT,
        submit=lambda chosen, free_text: ReplyToAgentRequest(replies[chosen[0]]) if chosen else refusal(free_text),
        effects=tuple(map(classify_option_effect_by_label, options)),
        refusal=refusal(""),
    )


def build_question_form(
    all_questions: Sequence[Any],
    finish: Callable[[Sequence[list[str]]], ReplyToAgentRequest],
    answers: Sequence[list[str]] = (),
    refusal: ReplyToAgentRequest | None = None,
) -> RequestForm:
    """Build the form for the next question in a series that an agent asked at once.

    The agent gets one reply, after the last question. If the user declines with the 0 key, the reply `refusal` is sent.
    If `refusal` is None, the agent is told that the remaining questions were declined.
    """
    current = all_questions[len(answers)]
    offered = list_or_empty(get_nested_value(current, "options"))
    question = string_or_empty(get_nested_value(current, "question"))
    labels = [string_or_empty(get_nested_value(option, "label")) for option in offered]
    position = f" ({len(answers) + 1} of {len(all_questions)})" if len(all_questions) > 1 else ""

    def answer_current_question(chosen: Sequence[int], free_text: str) -> RequestForm | ReplyToAgentRequest:
        answer = [labels[number] for number in chosen] if chosen else [free_text]
        so_far = [*answers, answer]
        if len(so_far) == len(all_questions):
            return finish(so_far)
        return build_question_form(all_questions, finish, so_far, refusal)

    previews = format_name_value_lines(
        {string_or_empty(get_nested_value(option, "label")): get_nested_value(option, "preview") for option in offered}
    )
    if refusal is None:
        declined = [[DECLINED] for _ in all_questions[len(answers) :]]
        refusal_reply = finish([*answers, *declined])
    else:
        refusal_reply = refusal
    return RequestForm(
        kind=QUESTION,
        title=question + position,
        lines=(*f"{question}{position}".split("\n"), *previews),
        options=tuple(map(_describe_option, offered)),
        words=OWN_WORDS,
        submit=answer_current_question,
        is_multi_select=get_nested_value(current, "multiSelect") is True,
        effects=(CHOICE,) * len(offered),
        refusal=refusal_reply,
    )


def _describe_option(option: object) -> str:
    label = string_or_empty(get_nested_value(option, "label"))
    description = string_or_empty(get_nested_value(option, "description"))
    return ": ".join(filter(None, (label, description)))


def format_name_value_lines(fields: Mapping[str, Any]) -> list[str]:
    """Format fields as `name: value` lines.

    The lines of a multi-line value are prefixed with a bar, so that they cannot imitate a field.
    """
    output = []
    for name, value in fields.items():
        lines = string_or_empty(value).split("\n")
        if len(lines) > 1:
            output += [f"{name}:", *(VALUE_BAR + line for line in lines)]
        elif value is not None:
            output.append(f"{name}: {lines[0]}" if lines[0] else f"{name}:")
    return output


def string_or_empty(value: object) -> str:
    """Convert any JSON value to a string, without truncating it. None becomes ""."""
    if value is None:
        return ""
    string = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    # JSON can hold lone surrogates, which could not be printed or sent on.
    return string.encode("utf-8", "replace").decode()


def list_or_empty(value: object) -> list[Any]:
    """Return `value` if it is a list, otherwise an empty list."""
    return value if isinstance(value, list) else []
