"""The wording for answers that have a lasting effect: the note beside the answer, and its confirmation."""

import re

from sot_tui.base.records import Record


class AnswerConfirmation(Record):
    """How to describe an answer that has a lasting effect."""

    note: str
    """Shown beside the answer."""
    question: str = ""
    """`{}` stands for the agent's name. Empty if the agent's own dialog asks exactly this, so one step is enough."""
    verb: str = ""
    effect: str = ""


CHANGE_MODE = AnswerConfirmation(
    "changes its permissions",
    "Change the mode of {}?",
    "Change mode",
    "The mode decides what it may do without asking you.",
)
APPROVE_PLAN = AnswerConfirmation(CHANGE_MODE.note)
_PLAN_APPROVAL = re.compile(
    r"Yes, (auto-accept edits|manually approve edits|and use auto mode|and switch to default \(ask each time\).*"
    r"|implement this plan(:? Switch to Default\b.*)?)"  # Codex, whose plan mode is separate from its permissions
)
"""An option that approves a plan and names the next mode. One that bypasses permissions or clears context is not."""
ALLOW_LATER_REQUESTS = AnswerConfirmation(
    "also allows later requests", "Allow {} from now on?", "Allow", "This answer also covers later requests."
)
_TRUST_FOLDER = AnswerConfirmation("trusts the folder")
_TRUST_HOOKS = AnswerConfirmation("trusts the hooks")
_BY_HEADING = {
    "Folder access": _TRUST_FOLDER,
    "Trust this folder?": _TRUST_FOLDER,
    "Trust this repository": _TRUST_FOLDER,
    "Accessing workspace": _TRUST_FOLDER,
    "Confirm folder trust": _TRUST_FOLDER,
    "Do you trust the files in this folder": _TRUST_FOLDER,
    "Hooks need review": _TRUST_HOOKS,
}
_TRUSTING_LABEL = re.compile(
    r"(yes, (I )?)?trust\b|yes(, proceed|, continue)?$|yes, and remember this folder", re.IGNORECASE
)
"""An option that trusts a folder, such as `Yes, I trust this folder` or `Yes, continue`."""


def describe_mode_change(label: str, *, has_plain_yes: bool) -> AnswerConfirmation:
    """Return the wording for an answer that changes the mode.

    A plan has no plain Yes: it asks which mode comes next, so a confirmation would only repeat the question.
    """
    is_plan_approval = not has_plain_yes and _PLAN_APPROVAL.fullmatch(" ".join(label.split()))
    return APPROVE_PLAN if is_plan_approval else CHANGE_MODE


def describe_lasting_answer(dialog_lines: tuple[str, ...], label: str) -> AnswerConfirmation:
    """Return the wording for a lasting Yes in a terminal dialog.

    A command quoted in a permission dialog can imitate a heading, so the answer's label must fit too.
    """
    if re.match(r"Yes, (I )?trust this (folder|repository)\b", label):  # in a low terminal, no heading is visible
        return _TRUST_FOLDER
    if not _TRUSTING_LABEL.match(label.partition("\n")[0]):
        return ALLOW_LATER_REQUESTS
    heading = next(filter(None, (line.strip(" ╌") for line in dialog_lines)), "")
    return next((text for start, text in _BY_HEADING.items() if heading.startswith(start)), ALLOW_LATER_REQUESTS)
