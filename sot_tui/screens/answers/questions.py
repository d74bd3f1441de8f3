"""The data model for an agent's question, whether sent by its hook or server or read from its terminal."""

from collections.abc import Sequence
from itertools import pairwise

from sot_tui.agents.channels import effects
from sot_tui.agents.channels.request_form import NO, QUESTION
from sot_tui.base.records import Record
from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.screens.answers import confirmations
lazy from sot_tui.engine.client import TerminalDialogContent
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.wake.dialog import OPTION

NO_KEY = str(effects.NO_NUMBER)
SUBMIT_KEY = "enter"
TERMINAL_KEY = "terminal"
"""`TERMINAL_KEY` is not an answer: it stands for the line that leads to the agent's terminal."""
FREE_TEXT = "words"
TICK = "tick"
"""Effects that exist only here: the answer opens a text field, or toggles an option. Neither sends anything."""
_OPTION_KEYS = "123456789r"


class AnswerOption(Record):
    """One possible answer to a question: its key, its label and its effect."""

    key: str
    label: str
    effect: str
    lasting_wording: confirmations.AnswerConfirmation = confirmations.ALLOW_LATER_REQUESTS
    mode_wording: confirmations.AnswerConfirmation = confirmations.CHANGE_MODE

    @property
    def confirmation(self) -> confirmations.AnswerConfirmation:
        """The wording to use if this answer must be confirmed."""
        return self.mode_wording if self.effect == effects.CHANGE_MODE else self.lasting_wording

    @property
    def needs_confirmation(self) -> bool:
        return bool(self.lasting_effect_note and self.confirmation.question)

    @property
    def lasting_effect_note(self) -> str:
        """What this answer does beyond the present request; empty if nothing."""
        return self.confirmation.note if effects.effect_needs_confirmation(self.effect) else ""


class AgentQuestion(Record):
    """An agent's question and its possible answers. All text is untrusted."""

    lines: tuple[str, ...]
    answers: tuple[AnswerOption, ...]
    """Empty if only the agent's terminal can answer it."""
    request: PendingAgentRequest
    is_from_screen: bool = False
    """Whether the question was read from the terminal. Its request then has no id, and is known by its exact lines."""
    is_cut: bool = False
    """Whether the terminal is too small to show all of it."""
    lacks_numbers: bool = False
    """Whether the terminal shows its options without numbers."""
    unfinished: frozenset[str] = frozenset()
    """The keys after which a dialog stays open, because they only tick a box or open a field in it."""
    project: str = ""
    """The folder to which an edit's paths are shown as relative."""

    def answer_for_key(self, key: str) -> AnswerOption | None:
        """Return the answer for a key, or None if it has none."""
        return next((answer for answer in self.answers if answer.key == key), None)

    @property
    def answers_to_display(self) -> tuple[AnswerOption, ...]:
        """The answers to list below the question.

        The dashboard's own "No" (key 0) is not listed if the agent also offers a "No". Key 0 still works then.
        """
        has_own_no = any(answer.effect == effects.DENY and answer.key != NO_KEY for answer in self.answers)
        return tuple(answer for answer in self.answers if not (has_own_no and answer.key == NO_KEY))

    @property
    def digit_answer_keys(self) -> tuple[str, ...]:
        """The digit keys that have an answer, except 0."""
        return tuple(answer.key for answer in self.answers if answer.key.isdecimal() and answer.key != NO_KEY)

    @property
    def free_text_answer(self) -> AnswerOption | None:
        """The answer that opens the free-text field, if there is one."""
        return next((answer for answer in self.answers if answer.effect == FREE_TEXT), None)


def find_reported_question(agent: AgentView, now: float) -> AgentQuestion | None:
    """Return an agent's next question, if it is known without reading its screen."""
    waiting = agent.answerable_requests(now)
    return question_from_request(waiting[0], agent.work_folder) if waiting else None


_BLANK_REQUEST = PendingAgentRequest(id="", session="", channel="", since=0.0, kind="", title="", lines=(), options=())
"""The basis for a question that the engine has no request for."""


def question_from_request(request: PendingAgentRequest, project: str = "") -> AgentQuestion:
    """Build the question for an agent's request.

    If the request accepts free text, an extra answer after the last option opens the text field.
    """
    if not request.options and not request.free_text_meaning:
        return AgentQuestion(request.lines or (request.title,), (), request, project=project)
    is_question = request.kind == QUESTION
    answers = [
        AnswerOption(key, label, TICK if request.is_multi_select else _classify_answer_option(request, index))
        for index, (key, label) in enumerate(zip(_OPTION_KEYS[:-1], request.options, strict=False))
    ]
    if request.free_text_meaning:
        answers.append(AnswerOption(_OPTION_KEYS[len(answers)], f"{request.free_text_meaning} …", FREE_TEXT))
    answers.append(AnswerOption(NO_KEY, "No, decline to answer" if is_question else NO, effects.DENY))
    if request.is_multi_select:
        answers.append(AnswerOption(SUBMIT_KEY, "Submit", effects.CHOICE))
    return AgentQuestion(request.lines, _word_mode_changes(answers), request, project=project)


def _word_mode_changes(answers: Sequence[AnswerOption]) -> tuple[AnswerOption, ...]:
    has_plain_yes = any(answer.effect == effects.ALLOW_ONCE for answer in answers)
    return tuple(
        answer.replace(mode_wording=confirmations.describe_mode_change(answer.label, has_plain_yes=has_plain_yes))
        for answer in answers
    )


def _classify_answer_option(request: PendingAgentRequest, index: int) -> str:
    if index < len(request.effects):
        return request.effects[index]
    return (
        effects.CHOICE if request.kind == QUESTION else effects.classify_option_effect_by_label(request.options[index])
    )


def question_from_dialog(dialog: TerminalDialogContent) -> AgentQuestion:
    """Build the question for a dialog in an agent's terminal. Every line is kept, as text or as an answer label."""
    shown = dialog.replace(lines=dialog.exact_lines or dialog.lines)
    if dialog.labels:
        lines = shown.lines
        labels = dialog.labels
    else:
        lines, labels = _split_text_and_options(shown)
    known = dialog.effects or [effects.classify_option_effect_by_label(label.partition("\n")[0]) for label in labels]
    wordings = (confirmations.describe_lasting_answer(dialog.lines, label) for label in labels)
    answers = (
        *map(AnswerOption, dialog.keys, labels, known, wordings, strict=False),
        AnswerOption(NO_KEY, NO, effects.DENY),
    )
    request = _BLANK_REQUEST.replace(
        channel=KEYS, kind="dialog", lines=dialog.lines, options=labels, effects=tuple(known)
    )
    return AgentQuestion(
        lines,
        _word_mode_changes(answers),
        request,
        is_from_screen=True,
        is_cut=dialog.cut,
        lacks_numbers=bool(dialog.labels),
    )


def find_line_range_of_each_option(dialog: TerminalDialogContent) -> list[range]:
    """Return the range of line indexes that each numbered option occupies in an agent's terminal dialog.

    A numbered list above the options is treated as part of the question, not as options.
    """
    if dialog.labels or not dialog.keys:
        return []
    starts = [index for index, line in enumerate(dialog.lines) if OPTION.match(line)][-len(dialog.keys) :]
    spans = []
    for start, limit in pairwise([*starts, len(dialog.lines)]):
        indent = " " * dialog.lines[start].index(".")
        end = start + 1
        while end < limit and dialog.lines[end].strip() and dialog.lines[end].startswith(indent):
            end += 1
        spans.append(range(start, end))
    return spans


def _split_text_and_options(dialog: TerminalDialogContent) -> tuple[tuple[str, ...], tuple[str, ...]]:
    spans = find_line_range_of_each_option(dialog)
    labels = ("\n".join(dialog.lines[index].strip() for index in span).partition(".")[2].strip() for span in spans)
    text = (line for index, line in enumerate(dialog.lines) if not any(index in span for span in spans))
    return tuple(text), tuple(labels)
