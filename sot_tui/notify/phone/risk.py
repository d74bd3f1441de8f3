"""Decides whether allowing a request from the phone takes one tap, two, or is refused (docs/internals/phone.md).

A request that the allow-list does not cover is searched for signs that it is destructive. If one is found, the push has
no Yes button. Finding none proves nothing, so Yes still needs a confirming tap.
"""

import os
import re
from collections.abc import Sequence
from enum import Enum
from typing import NamedTuple

from sot_tui.fleet.values.requests import KEYS, PendingAgentRequest
from sot_tui.notify.phone import harmless_commands
lazy from sot_tui.notify.phone.project_paths import ProjectPathChecker

MAX_CHARS = 10_000
"""A longer request is not assessed, since it cannot fit in a push."""
CREDENTIALS = "credentials"
OUTSIDE = "outside the project"
DELETE = "delete"

_RISKY_KEYWORDS = {
    DELETE: r"\b(rm\w{0,4}|rimraf|del|shred|unlink\w*|trash|mkfs|wipe\w*|erase|drop(db)?|truncate|dd|flush(all|db))\b"
    r"|delet|remove|destroy|purge|prune|uninstall|\bgit\b.* (clean|restore|clear|-d|checkout (.* )?(--|\.))(\s|$)"
    r"|\bpush\b.* :\S|\bdown\b.* (-v|--volumes)",
    "force": r"\bforce|--hard|--mirror|--no-verify|-auto-approve|\bpush\b.* \+\S|\b(sudo|doas|p?kill(all)?)\b"
    r"|\b(git|rm|mv|cp|ln|npm)\b.* -[a-z]{0,3}f[a-z]{0,3}\b|\| *(ba|z)?sh\b|dangerously"
    r"|--discard|\bgit\b.* (checkout|switch|branch) (.* )?(?-i:-[BCM])\b",
    CREDENTIALS: r"credential|secret|passw|token(?!i)|(api|access|private)[-_ ]?key|authorization|bearer|keychain"
    r"|\.(env(rc)?|ssh|aws|kube|gnupg|netrc|npmrc|pypirc|pgpass|pem|p12|key)\b|\bid_(rsa|ed25519|ecdsa)|/shadow\b"
    r"|\b(printenv|gpg|ssh-\w+|(gh|gcloud) auth|(docker|npm|az) login)\b|\benv *($|[|>])|://[^\s/]+:[^\s/]+@|ntfy-url"
    r"|\$\{?\w*_(key|pass|pat)\b|\bexport -p|\bcurl\b.* (-u|--user)\b",
}
_OUTSIDE_HINTS = (
    r"\$\{?(HOME|TMPDIR|OLDPWD|XDG_)|\$\{?\w+\}?/|--global|\b(ssh|scp|crontab|systemctl) |\bcd( -)? *($|[;&])"
    r"|\b(p?npm|bun)\b.* -g\b|\brsync\b.* \S+:"
)
_NOT_A_PATH = (
    r"https?://[^\s;|&<>]+|/dev/(null|std\w+)\b|(?:^|(?<=command: ))/(usr/)?bin/\w+(?= )|</\w+>|(?<!\S)//(?= \w)"
)
_ROOT = "'"
"""A placeholder for the project's path. It is unambiguous because quotes have been removed from the text."""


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
"""The question of a dialog that asks to change a file, such as `Do you want to create app.py?`"""


def assess_risk(
    request: PendingAgentRequest, project: ProjectPathChecker, user_allow_list: Sequence[str] = ()
) -> RiskAssessment:
    """Decide how risky it is to allow a permission request from the phone. Reads the disk, so it may block."""
    if sum(map(len, (request.command, *request.lines))) > MAX_CHARS:
        return RiskAssessment(PhoneApprovalLevel.DESK_ONLY)
    try:
        # Only a request that reports its paths or its command can be found harmless. Any other is just searched for
        # warning signs, and needs two taps at best.
        if request.action in {"edit", "read"} and request.paths:
            return _assess_file_access_risk(request, project)
        if request.action == "command" and request.command:
            return _assess_command_risk(request, project, user_allow_list)
        text = _extract_dialog_body_text(request) if request.channel == KEYS else "\n".join(request.lines)
        return _assess_risk_from_warning_signs(
            find_risky_keywords(text),
            is_outside=mentions_location_outside_project(text, project.root),
        )
    except OSError, ValueError, RecursionError:
        return RiskAssessment(PhoneApprovalLevel.DESK_ONLY, "its paths could not be checked")


def _assess_file_access_risk(request: PendingAgentRequest, project: ProjectPathChecker) -> RiskAssessment:
    files = [os.path.join(request.folder, path) for path in request.paths]
    if not all(map(os.path.isabs, files)):
        return _UNKNOWN
    signs = []
    if "+++ /dev/null" in request.lines:  # how a diff shows a deleted file
        signs.append(DELETE)
    if any(map(project.looks_like_credentials_path, files)):
        signs.append(CREDENTIALS)
    # An agent may expand ~, and may resolve `..` before or after it follows symlinks.
    files += [os.path.normpath(path) for path in files]
    is_outside = any(path.startswith("~") for path in request.paths) or not all(map(project.is_inside_project, files))
    if signs or is_outside:
        return _assess_risk_from_warning_signs(signs, is_outside=is_outside)
    if request.action == "edit" and any(map(project.is_protected, files)):
        return RiskAssessment(PhoneApprovalLevel.CONFIRM, "it changes settings, instructions, hooks, Git or CI")
    if request.escalates:
        return _ESCALATES
    return _UNKNOWN if project.contains_home_directory else _HARMLESS


def _assess_command_risk(
    request: PendingAgentRequest, project: ProjectPathChecker, user_allow_list: Sequence[str]
) -> RiskAssessment:
    command = request.command
    folder = request.folder
    runs_in_project = os.path.isabs(folder) and project.is_safe_to_read(folder) and not project.contains_home_directory
    may_be_harmless = runs_in_project and not request.escalates
    if may_be_harmless and harmless_commands.is_harmless_command(command, folder, project):
        return _HARMLESS
    signs = find_risky_keywords("\n".join((command, *request.lines)))
    is_outside = mentions_location_outside_project(command, project.root, folder)
    if signs or is_outside:
        return _assess_risk_from_warning_signs(signs, is_outside=is_outside)
    # The user's list is tried last, so that it cannot allow a command with a warning sign.
    if may_be_harmless and harmless_commands.is_harmless_command(command, folder, project, user_allow_list):
        return _HARMLESS
    return _ESCALATES if request.escalates else _UNKNOWN


def _assess_risk_from_warning_signs(signs: list[str], *, is_outside: bool) -> RiskAssessment:
    """Forbid approval from the phone if the request shows any sign of danger. Otherwise require a confirmation."""
    reasons = [*signs, OUTSIDE] if is_outside else signs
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


def find_risky_keywords(text: str) -> list[str]:
    """Return the categories of risky keywords in a text: delete, force or credentials."""
    text = _strip_quotes(text)
    return [kind for kind, signs in _RISKY_KEYWORDS.items() if re.search(signs, text, re.IGNORECASE | re.MULTILINE)]


def mentions_location_outside_project(text: str, project: str, folder: str = "") -> bool:
    """Return whether a text mentions a location outside the project.

    Relative paths start in `folder`, and symlinks are followed.
    """
    text = _strip_quotes(text)
    if not project.rstrip("/") or re.search(_OUTSIDE_HINTS, text, re.MULTILINE):
        return True
    root = os.path.realpath(project)
    text = re.sub(rf"(?<![\w./]){re.escape(project)}(?![^\s/;])", _ROOT, text)  # the path may contain spaces
    text = re.sub(_NOT_A_PATH, " ", text, flags=re.MULTILINE)
    words = {word.replace(_ROOT, root) for word in re.split(r"\s-\w+(?=[/~.])|[\s\0=:,;|&<>(){}\[\]`@]", text)}
    return any(
        word.startswith("~") or not f"{os.path.realpath(os.path.join(root, folder, word))}/".startswith(f"{root}/")
        for word in words
    )


def _strip_quotes(text: str) -> str:
    text += "\n" + re.sub(r"\\\n(  \| )?", "", text)  # also as a shell joins its lines
    return re.sub(r"[\"'\\]", "", text).replace("\t", " ")
