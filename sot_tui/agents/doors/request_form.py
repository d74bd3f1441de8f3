"""What an agent asks through a door, and what each answer sends back. Pure; all words in it are foreign.

A form leaves nothing out: a field that is not known here is shown like any other.
"""

from __future__ import annotations

import json

from sot_tui.agents.doors.effects import CHOICE, effect_of_label
from sot_tui.agents.sessions.session import at
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Any

PERMISSION, QUESTION = "permission", "question"
YES, NO, STOP = "Yes", "No", "No, and stop the turn"
WHY_NOT, OWN_WORDS = "No, and say what to do instead", "Answer in your own words"
DECLINED = "The user declined to answer."

MOST_OPTIONS = 8
"""One number key is left for words."""
MOST_CHARS = 100_000
"""A longer request is shown cut, and answered in its terminal: a part of one is never approved."""


class Reply(NamedTuple):
    """What the agent is sent."""

    data: Mapping[str, object]
    words: str = ""
    """The person's words, where the data has no place for them."""


class Form(NamedTuple):
    """One thing that is asked."""

    kind: str
    title: str
    lines: tuple[str, ...]
    options: tuple[str, ...]
    words: str
    """What an answer in words means."""
    after: Callable[[Sequence[int], str], Form | Reply]
    """Takes the chosen options, from 0, or else words; returns the reply, or the next question."""
    several: bool = False
    effects: tuple[str, ...] = ()
    """This field and those below it are copied to `fleet.values.Request`, which describes them."""
    body_format: str = ""
    body_start: int = 0
    action: str = ""
    command: str = ""
    paths: tuple[str, ...] = ()
    folder: str = ""
    escalates: bool = False
    refusal: Reply | None = None
    """What the answer 0 sends. Only a form that cannot be answered from here has none."""

    @property
    def is_whole(self) -> bool:
        """Tell whether all of it can be offered."""
        return len(self.options) <= MOST_OPTIONS and sum(map(len, ("\n".join(self.lines), *self.options))) <= MOST_CHARS

    @property
    def has_answers(self) -> bool:
        """Tell whether it takes a number or words."""
        return bool(self.options or self.words)

    def without_answers(self) -> Form:
        """Return it for reading only, with its options as text and cut to `MOST_CHARS`."""
        options = (f"- {option}" for option in self.options if self.kind == QUESTION)
        lines = (*self.lines, *options)
        form = self._replace(lines=lines, options=(), effects=(), words="", several=False)
        if form.is_whole:
            return form
        note = "This request is too long to show here in full."
        lines = (note, *"\n".join(lines)[: MOST_CHARS - len(note) - 1].split("\n"))
        return form._replace(lines=lines, body_format="", body_start=0, action="", command="")


def permission(
    what: str, fields: Mapping[str, Any], options: Mapping[str, Mapping[str, object]], refusal: Callable[[str], Reply]
) -> Form:
    """Return the form of a permission; `options` has the data for each label, and the answer 0 is `refusal("")`."""
    replies = list(options.values())
    first = next((value for value in fields.values() if isinstance(value, str) and value), "")
    return Form(
        PERMISSION,
        f"approve {what}: {first}".removesuffix(": "),
        (f"Allow {what}?", *spelled(fields)),
        tuple(options),
        WHY_NOT,
        lambda chosen, words: Reply(replies[chosen[0]]) if chosen else refusal(words),
        effects=tuple(map(effect_of_label, options)),
        refusal=refusal(""),
    )


def questions(
    asked: Sequence[Any],
    finish: Callable[[Sequence[list[str]]], Reply],
    given: Sequence[list[str]] = (),
    refusal: Reply | None = None,
) -> Form:
    """Return the form of the first question without an answer; the agent hears nothing before the last one.

    Without a `refusal`, the answer 0 tells the agent that the remaining questions were declined.
    """
    one = asked[len(given)]
    offered, question = listed(at(one, "options")), as_text(at(one, "question"))
    labels = [as_text(at(option, "label")) for option in offered]
    place = f" ({len(given) + 1} of {len(asked)})" if len(asked) > 1 else ""

    def after(chosen: Sequence[int], words: str) -> Form | Reply:
        so_far = [*given, [labels[number] for number in chosen] or [words]]
        return finish(so_far) if len(so_far) == len(asked) else questions(asked, finish, so_far, refusal)

    previews = spelled({as_text(at(option, "label")): at(option, "preview") for option in offered})
    options = (": ".join(filter(None, (as_text(at(it, "label")), as_text(at(it, "description"))))) for it in offered)
    lines = (*f"{question}{place}".split("\n"), *previews)
    return Form(
        QUESTION,
        question + place,
        lines,
        tuple(options),
        OWN_WORDS,
        after,
        several=at(one, "multiSelect") is True,
        effects=(CHOICE,) * len(offered),
        refusal=refusal or finish([*given, *([DECLINED] for _ in asked[len(given) :])]),
    )


def spelled(fields: Mapping[str, Any]) -> list[str]:
    """Return each field with all of its value. Further lines stand behind a bar, so none passes for a field."""
    found = []
    for name, value in fields.items():
        lines = as_text(value).split("\n")
        if len(lines) > 1:
            found += [f"{name}:", *(f"  | {line}" for line in lines)]
        elif value is not None:
            found.append(f"{name}: {lines[0]}")
    return found


def as_text(value: object) -> str:
    """Return any value of JSON as a text, uncut."""
    said = value if isinstance(value, str) else "" if value is None else json.dumps(value, ensure_ascii=False)
    return said.encode("utf-8", "replace").decode()


def listed(value: object) -> list[Any]:
    """Return a list, and an empty one for anything else."""
    return value if isinstance(value, list) else []
