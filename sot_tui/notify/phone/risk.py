"""Decides whether allowing a request from the phone takes one tap, two, or is refused (docs/internals/phone.md)."""

from __future__ import annotations

import os
import re
from enum import Enum
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.fleet.values import KEYS
from sot_tui.notify.phone import harmless_commands, warning_signs
from sot_tui.notify.phone.warning_signs import CREDENTIALS, DELETE, OUTSIDE

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.fleet.values import PendingAgentRequest
    from sot_tui.notify.phone.project_paths import ProjectPathChecker


MAX_CHARS = 10_000
"""A longer request is not assessed, since it cannot fit in a push."""


class PhoneApprovalLevel(Enum):
    """How an agent's request can be approved from the phone: with one tap, with two, or not at all."""

    ONE_TAP = "one tap"
    CONFIRM = "confirming push"
    DESK_ONLY = "no Yes"


class RiskAssessment(NamedTuple):
    """Whether an agent's request can be approved from the phone and with how many taps, plus the reason to show."""

    approval: PhoneApprovalLevel
    reason: str = ""


_HARMLESS = RiskAssessment(PhoneApprovalLevel.ONE_TAP)
_UNKNOWN = RiskAssessment(PhoneApprovalLevel.CONFIRM, "not known to be harmless")
_ESCALATES = RiskAssessment(PhoneApprovalLevel.CONFIRM, "it asks for more rights")
_EDIT_DIALOG = re.compile(
    r"(?m)^(Do you want to (make this edit|create|overwrite) |Would you like to make the following)"
)


def assess_risk(
    request: PendingAgentRequest, project: ProjectPathChecker, user_allow_list: Sequence[str] = ()
) -> RiskAssessment:
    """Decide how risky it is to allow a permission request from the phone. Reads the disk, so it may block."""
    if sum(map(len, (request.command, *request.lines))) > MAX_CHARS:
        return RiskAssessment(PhoneApprovalLevel.DESK_ONLY)
    try:
        if request.action in {"edit", "read"} and request.paths:
            return _assess_file_access_risk(request, project)
        if request.action == "command" and request.command:
            return _assess_command_risk(request, project, user_allow_list)
        text = _extract_dialog_body_text(request) if request.door == KEYS else "\n".join(request.lines)
        return _assess_risk_from_warning_signs(
            warning_signs.find_risky_keywords(text),
            is_outside=warning_signs.mentions_location_outside_project(text, project.root),
        )
    except (OSError, ValueError, RecursionError):
        return RiskAssessment(PhoneApprovalLevel.DESK_ONLY, "its paths could not be checked")


def _assess_file_access_risk(request: PendingAgentRequest, project: ProjectPathChecker) -> RiskAssessment:
    files = [os.path.join(request.folder, path) for path in request.paths]
    if not all(map(os.path.isabs, files)):
        return _UNKNOWN
    signs = [DELETE] * ("+++ /dev/null" in request.lines)
    signs += [CREDENTIALS] * any(map(project.looks_like_credentials_path, files))
    # An agent may expand ~, and may resolve `..` before or after it follows symlinks.
    files += [os.path.normpath(path) for path in files]
    is_outside = any(path.startswith("~") for path in request.paths) or not all(map(project.is_inside_project, files))
    if signs or is_outside:
        return _assess_risk_from_warning_signs(signs, is_outside=is_outside)
    if request.action == "edit" and any(map(project.is_protected, files)):
        return RiskAssessment(PhoneApprovalLevel.CONFIRM, "it changes settings, instructions, hooks, Git or CI")
    return _ESCALATES if request.escalates else _UNKNOWN if project.contains_home_directory else _HARMLESS


def _assess_command_risk(
    request: PendingAgentRequest, project: ProjectPathChecker, user_allow_list: Sequence[str]
) -> RiskAssessment:
    command, folder = request.command, request.folder
    is_placed = os.path.isabs(folder) and project.is_safe_to_read(folder) and not project.contains_home_directory
    may_be_harmless = is_placed and not request.escalates
    if may_be_harmless and harmless_commands.is_harmless_command(command, folder, project):
        return _HARMLESS
    signs = warning_signs.find_risky_keywords("\n".join((command, *request.lines)))
    is_outside = warning_signs.mentions_location_outside_project(command, project.root, folder)
    if signs or is_outside:
        return _assess_risk_from_warning_signs(signs, is_outside=is_outside)
    if may_be_harmless and harmless_commands.is_harmless_command(command, folder, project, user_allow_list):
        return _HARMLESS
    return _ESCALATES if request.escalates else _UNKNOWN


def _assess_risk_from_warning_signs(signs: list[str], *, is_outside: bool) -> RiskAssessment:
    """Forbid approval from the phone if the request shows any sign of danger. Otherwise require a confirmation."""
    reasons = signs + [OUTSIDE] * is_outside
    return RiskAssessment(PhoneApprovalLevel.DESK_ONLY, ", ".join(reasons)) if reasons else _UNKNOWN


def _extract_dialog_body_text(request: PendingAgentRequest) -> str:
    """Return a permission dialog's text for risk checks, without its options and hints, which name unrelated paths.

    The result holds the text twice: as shown, and joined into one line. The second copy restores a command that the
    terminal wrapped across lines.
    """
    dialog = "\n".join(filter(None, (line.strip(" │─╌") for line in request.lines)))
    above = re.sub(rf"(?s)(.*)\n\W*1\. {re.escape(request.options[0])}.*", r"\1", dialog) if request.options else dialog
    if _EDIT_DIALOG.search(dialog):
        above = re.sub(r"(?m)^\d+ .*", "", above)  # the numbered lines are the contents of the file
    above = re.sub(r"(?m)^/(permissions|hooks) to ", "", above)
    return f"{above}\n{' '.join(above.split())}"
