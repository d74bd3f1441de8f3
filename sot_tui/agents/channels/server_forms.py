"""Converts the requests of a Codex server to forms that the user can answer. No I/O.

Options are in the same order as in Codex's own dialog, so a digit picks the same option in the form and in Codex. The
only options that a form adds are refusals, and they come last.

For example, `item/commandExecution/requestApproval` with the parameters

    {"command": "/bin/bash -lc 'make test'", "availableDecisions": ["accept", "cancel"]}

becomes the form "approve: make test". Its options send the decisions `accept`, `cancel` and, added by us, `decline`.
"""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from sot_tui.agents.channels import diffs, request_form
from sot_tui.agents.channels.effects import ALLOW_LASTING, ALLOW_ONCE, DENY
from sot_tui.agents.channels.request_form import (
    NO,
    PERMISSION,
    STOP,
    YES,
    ReplyToAgentRequest,
    RequestForm,
    list_or_empty,
    string_or_empty,
)
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base.records import Record

COMMAND = "item/commandExecution/requestApproval"
EDIT = "item/fileChange/requestApproval"
RIGHTS = "item/permissions/requestApproval"
QUESTION = "item/tool/requestUserInput"
TOOL = "mcpServer/elicitation/request"

NONE_OF_THE_ABOVE = "None of the above"

_INTERNAL_FIELDS = frozenset({"threadId", "turnId", "itemId", "approvalId", "startedAtMs", "commandActions"})
_PROPOSALS = frozenset({"availableDecisions", "proposedExecpolicyAmendment", "proposedNetworkPolicyAmendments"})
_DEFAULTS = (("kind", "command"), ("environmentId", "local"), ("mode", "form"))
_ORDINARY_FIELDS = frozenset({"command", "cwd", "reason"})
"""Any other field of a command or an edit, known or not, counts as a request for further rights."""


class _CodexDialogOption(Record):
    """One option of Codex's dialog: its text, its kind of effect, and the result that is sent to the server for it."""

    label: str
    effect: str
    result: Mapping[str, object]


_ACCEPT = _CodexDialogOption(YES, ALLOW_ONCE, {"decision": "accept"})
_DECLINE = _CodexDialogOption(NO, DENY, {"decision": "decline"})
_CANCEL = _CodexDialogOption(STOP, DENY, {"decision": "cancel"})


def form_from_codex_request(
    method: str, params: Mapping[str, Any], changes: Sequence[Any] = (), folder: str = ""
) -> RequestForm | None:
    """Build the form for a Codex server's request, or return None if the request is not meant for the user.

    For a file edit, the caller must supply `changes` (the file changes) and `folder` (the thread's working directory).
    A change that overwrites a file may hold that file's current text under the key `replaces`.
    """
    fields = {
        name: value
        for name, value in params.items()
        if name not in _INTERNAL_FIELDS | _PROPOSALS and (name, value) not in _DEFAULTS and value is not None
    }
    if method == COMMAND:
        return _build_command_approval_form(fields, list_or_empty(params.get("availableDecisions")))
    if method == EDIT:
        return _build_file_edit_form(fields, changes, folder)
    if method == RIGHTS:
        return _build_extra_permissions_form(fields)
    if method == TOOL:
        return _build_mcp_input_form(fields)
    return _build_question_form(list_or_empty(params.get("questions"))) if method == QUESTION else None


def _build_permission_form(
    subject: str, fields: Mapping[str, Any], options: Sequence[_CodexDialogOption], refusal: _CodexDialogOption
) -> RequestForm:
    # The refusal is added last, unless the dialog offers it already.
    unique = {option.label: option for option in (*options, refusal)}
    results = {label: option.result for label, option in unique.items()}
    form = request_form.build_permission_form(
        subject, fields, results, lambda reason: ReplyToAgentRequest(refusal.result, reason)
    )
    return form.replace(effects=tuple(option.effect for option in unique.values()))


def _build_deny_only_request_form(
    kind: str, title: str, details: Sequence[str], refusal: ReplyToAgentRequest
) -> RequestForm:
    """Build a form for a Codex request that the user can deny, but not accept, from the dashboard.

    To accept the request, the user must use the agent's terminal.
    """
    return RequestForm(
        kind=kind,
        title=title,
        lines=(*title.split("\n"), *details),
        options=(),
        words="",
        submit=lambda *_: refusal,
        refusal=refusal,
    )


def _build_command_approval_form(fields: Mapping[str, Any], decisions: Sequence[object]) -> RequestForm:
    """Build the form for approving a command, with one option for each of the `decisions` that Codex offers."""
    command = wording.strip_shell_wrapper(string_or_empty(fields.get("command")))
    folder = string_or_empty(fields.get("cwd"))
    options = [
        _codex_decision_to_dialog_option(decision)
        for decision in decisions or ["accept"]
        if not _is_option_hidden_in_codex_dialog(decision)
    ]
    known = [option for option in options if option]
    if len(known) < len(options):  # Codex's dialog may or may not number a decision that we do not know
        details = request_form.format_name_value_lines(fields)
        return _build_deny_only_request_form(
            PERMISSION, f"approve: {command}", details, ReplyToAgentRequest(_DECLINE.result)
        )
    form = _build_permission_form("this command", {"command": None, **fields}, [*known, _CANCEL], _DECLINE)
    is_command = bool(command) and "kind" not in fields  # another kind is, for example, input for a running command
    return form.replace(
        title=f"approve: {command}" if command else form.title,
        action="command" if is_command else "",
        command=command if is_command else "",
        folder=folder,
        escalates=not _ORDINARY_FIELDS.issuperset(fields),
    )


def _is_option_hidden_in_codex_dialog(decision: object) -> bool:
    """Return whether Codex's own dialog hides this option. For a multi-line command it hides "don't ask again"."""
    argv = list_or_empty(get_nested_value(decision, "acceptWithExecpolicyAmendment", "execpolicy_amendment"))
    return any(char in string_or_empty(arg) for arg in argv for char in "\r\n")


def _codex_decision_to_dialog_option(decision: object) -> _CodexDialogOption | None:
    """Return the option that sends a decision that Codex offers; None if the decision is unknown."""
    result = {"decision": decision}
    match decision:
        case "acceptForSession":
            return _CodexDialogOption("Yes, and don't ask again for the same in this session", ALLOW_LASTING, result)
        case {"acceptWithExecpolicyAmendment": {"execpolicy_amendment": list(argv)}}:
            start = shlex.join(map(string_or_empty, argv))
            label = f"Yes, and don't ask again, in any project, for commands that start with {start}"
            return _CodexDialogOption(label, ALLOW_LASTING, result)
        case {"applyNetworkPolicyAmendment": {"network_policy_amendment": {"action": "allow", "host": str(host)}}}:
            return _CodexDialogOption(f"Yes, and always allow connections to {host}", ALLOW_LASTING, result)
        case {"applyNetworkPolicyAmendment": {"network_policy_amendment": {"action": "deny", "host": str(host)}}}:
            return _CodexDialogOption(f"No, and always block connections to {host}", DENY, result)
        case _:
            return next((option for option in (_ACCEPT, _DECLINE, _CANCEL) if option.result == result), None)


def _build_file_edit_form(fields: Mapping[str, Any], changes: Sequence[Any], folder: str) -> RequestForm:
    """Build the form for approving edits, with their diffs. Edits that cannot be shown can only be denied here."""
    if not changes or any(
        get_nested_value(change, "kind", "type") not in ("add", "delete", "update") for change in changes
    ):
        title = "approve edits that only its terminal shows"
        return _build_deny_only_request_form(
            PERMISSION, title, request_form.format_name_value_lines(fields), ReplyToAgentRequest(_DECLINE.result)
        )
    names = (
        name
        for change in changes
        for name in (get_nested_value(change, "path"), get_nested_value(change, "kind", "move_path"))
    )
    paths = tuple(string_or_empty(name) for name in names if name)
    label = "Yes, and don't ask again for these files in this session"
    options = [_ACCEPT, _CodexDialogOption(label, ALLOW_LASTING, {"decision": "acceptForSession"}), _CANCEL]
    form = _build_permission_form("these edits", {"files": ", ".join(paths), **fields}, options, _DECLINE)
    return form.replace(
        lines=(*form.lines, *(line for change in changes for line in _format_change_as_diff(change))),
        body_format="diff",
        body_start=len(form.lines),
        action="edit",
        paths=paths,
        folder=folder,
        escalates=not _ORDINARY_FIELDS.issuperset(fields),
    )


def get_created_or_overwritten_path(change: object) -> str:
    """Return the destination path of a Codex file change that adds or moves a file; "" for any other change."""
    if get_nested_value(change, "kind", "type") == "add":
        return string_or_empty(get_nested_value(change, "path"))
    return string_or_empty(get_nested_value(change, "kind", "move_path"))


def _format_change_as_diff(change: object) -> Iterator[str]:
    """Yield one change as diff lines. Codex sends hunks for an update, but full text for an add or delete."""
    path = string_or_empty(get_nested_value(change, "path"))
    text = string_or_empty(get_nested_value(change, "diff"))
    replaces = get_nested_value(change, "replaces")
    kind = get_nested_value(change, "kind", "type")
    target = get_created_or_overwritten_path(change)
    if kind == "add":
        yield from diffs.build_unified_diff(
            diffs.NO_FILE if replaces is None else path, string_or_empty(replaces), path, text
        )
    elif kind == "delete":
        yield from diffs.build_unified_diff(path, text, diffs.NO_FILE, "")
    else:
        # A move onto an existing file destroys that file, so its text is shown as deleted.
        if replaces is not None:
            yield from diffs.build_unified_diff(target, string_or_empty(replaces), diffs.NO_FILE, "")
        yield from diffs.format_diff_header(path, target or path)
        if target:
            text = text.removesuffix(f"\n\nMoved to: {target}")
        hunks = text.removesuffix("\n")
        if hunks:
            yield from hunks.split("\n")


def _build_extra_permissions_form(fields: Mapping[str, Any]) -> RequestForm:
    turn = {"permissions": fields.get("permissions"), "scope": "turn"}
    options = [
        _CodexDialogOption("Yes, for this turn", ALLOW_LASTING, turn),
        _CodexDialogOption(
            "Yes, for this turn, with strict auto review", ALLOW_LASTING, {**turn, "strictAutoReview": True}
        ),
        _CodexDialogOption("Yes, for this session", ALLOW_LASTING, {**turn, "scope": "session"}),
    ]
    form = _build_permission_form("more rights", fields, options, _CodexDialogOption(NO, DENY, {"permissions": {}}))
    return form.replace(folder=string_or_empty(fields.get("cwd")), escalates=True)


def _build_mcp_input_form(fields: Mapping[str, Any]) -> RequestForm:
    """Build the form for an MCP server's input request, or for approving one of its tools."""
    decline = _CodexDialogOption(NO, DENY, {"action": "decline"})
    cancel = _CodexDialogOption("Cancel", DENY, {"action": "cancel"})
    meta = fields.get("_meta")
    shown = {"message": None, **fields, "requestedSchema": None}
    approval_kind = get_nested_value(meta, "codex_approval_kind")
    inputs = get_nested_value(fields, "requestedSchema", "properties")
    # Only a plain yes-or-no request can be accepted here. Anything that asks for values needs the terminal.
    if inputs != {} or "mode" in fields or approval_kind not in (None, "mcp_tool_call"):
        title = string_or_empty(fields.get("message") or fields.get("title")) or "an MCP server asks for input"
        names = ", ".join(inputs) if isinstance(inputs, dict) and inputs else None
        details = request_form.format_name_value_lines({**shown, "message": None, "fields": names})
        return _build_deny_only_request_form(request_form.QUESTION, title, details, ReplyToAgentRequest(decline.result))
    accept = {"action": "accept", "content": {}}
    persist = get_nested_value(meta, "persist")
    lasting = [
        _CodexDialogOption(label, ALLOW_LASTING, {**accept, "_meta": {"persist": scope}})
        for scope, label in (("session", "Yes, for this session"), ("always", "Yes, always"))
        if scope == persist or scope in list_or_empty(persist)
    ]
    refusals = [cancel] if approval_kind else [decline, cancel]
    return _build_permission_form(
        "this tool", shown, [_CodexDialogOption(YES, ALLOW_ONCE, accept), *lasting, *refusals], decline
    )


def _build_question_form(questions: Sequence[Any]) -> RequestForm | None:
    """Build the form for Codex's questions; None if there are none. A secret must be typed in the terminal."""
    if not questions:
        return None
    if any(get_nested_value(question, "isSecret") for question in questions):
        title = "\n".join(string_or_empty(get_nested_value(question, "question")) for question in questions)
        return _build_deny_only_request_form(
            request_form.QUESTION, title, ["The answer is a secret."], ReplyToAgentRequest({"answers": {}})
        )

    def build_reply_from_answers(answers: Sequence[list[str]]) -> ReplyToAgentRequest:
        pairs = zip(questions, answers, strict=True)
        by_id = {string_or_empty(get_nested_value(question, "id")): {"answers": labels} for question, labels in pairs}
        return ReplyToAgentRequest({"answers": by_id})

    return request_form.build_question_form(
        list(map(_add_none_of_the_above_option, questions)), build_reply_from_answers
    )


def _add_none_of_the_above_option(question: Any) -> Any:
    options = list_or_empty(get_nested_value(question, "options"))
    if options and get_nested_value(question, "isOther"):
        return {**question, "options": [*options, {"label": NONE_OF_THE_ABOVE}]}
    return question
