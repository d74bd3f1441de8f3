"""Converts the request that an agent passes to a hook into a form that the user can answer. No I/O.

For each possible answer, the form holds the output that the hook must print to give that answer.

For example, Codex's request

    {"hook_event_name": "PermissionRequest", "tool_name": "Bash", "tool_input": {"command": "make test"}}

becomes the form "approve Bash: make test", with the options Yes and No. For Yes, the hook prints

    {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": {"behavior": "allow"}}}
"""

from collections.abc import Mapping, Sequence
from typing import Any

from sot_tui.agents import claude, copilot
from sot_tui.agents.channels import claude_choices, file_edits, request_form
from sot_tui.agents.channels.claude_choices import EDIT_TOOLS, PLAN_TOOL, REFUSED, PermissionChoice
from sot_tui.agents.channels.effects import ALLOW_ONCE, DENY
from sot_tui.agents.channels.file_edits import FileSnapshot
from sot_tui.agents.channels.request_form import (
    NO,
    QUESTION,
    STOP,
    YES,
    PermissionDialogContext,
    ReplyToAgentRequest,
    RequestForm,
    format_name_value_lines,
    list_or_empty,
    string_or_empty,
)
from sot_tui.agents.sessions.session import get_nested_value

MCP_FORM_EVENT = "Elicitation"

_ACTIONS = {"Bash": "command", "bash": "command", "Read": "read"}
_NO_DIALOG = PermissionDialogContext()


def form_from_hook_request(
    agent: str, event: Mapping[str, Any], dialog: PermissionDialogContext = _NO_DIALOG, file: FileSnapshot | None = None
) -> RequestForm | None:
    """Build the form that shows an agent's permission request or question, from the input of the agent's hook.

    Returns None if the input is not recognised. For a request to edit a file, pass that file's current contents as
    `file`. `get_edited_file_path` gives its path.
    """
    if event.get("hook_event_name") == MCP_FORM_EVENT:
        return _build_mcp_input_form(event)
    # Copilot CLI writes these keys in camel case.
    tool = event.get("tool_name", event.get("toolName"))
    tool_input = event.get("tool_input", event.get("toolInput"))
    if not isinstance(tool, str) or not isinstance(tool_input, dict):
        return None
    if tool == claude.ASK_TOOL:
        return _build_question_form(agent, event, tool_input)
    if tool == PLAN_TOOL and agent == claude.TABLE.key:
        return _build_plan_approval_form(event, tool_input, dialog)
    if file:
        return _build_file_edit_form(event, tool, tool_input, dialog, file)
    form = _build_permission_form(agent, event, tool, {"command": None, **tool_input}, dialog)  # show the command first
    action = _ACTIONS.get(tool, "")
    path = file_edits.path_from_tool_input(tool_input)
    return form.replace(
        action=action,
        command=string_or_empty(tool_input.get("command")) if action == "command" else "",
        paths=(path,) if path else (),
        escalates=bool(tool_input.get("dangerouslyDisableSandbox")),
    )


def get_edited_file_path(agent: str, event: Mapping[str, Any]) -> str:
    """Return the file that a request would change, or "" if it is not an edit that can be previewed."""
    is_edit = agent == claude.TABLE.key and string_or_empty(event.get("tool_name")) in EDIT_TOOLS
    if is_edit and isinstance(event.get("tool_input"), dict):
        return file_edits.path_from_tool_input(event["tool_input"])
    return ""


def reply_allows_tool(reply: ReplyToAgentRequest) -> bool:
    """Return whether a hook reply allows the tool call."""
    return "allow" in (
        reply.data.get("behavior"),
        get_nested_value(reply.data, "hookSpecificOutput", "decision", "behavior"),
    )


def _format_hook_output(agent: str, decision: Mapping[str, object]) -> Mapping[str, object]:
    # Copilot CLI takes the decision itself. Claude Code and Codex want it wrapped.
    if agent == copilot.TABLE.key:
        return decision
    return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}}


def _build_permission_choices(
    agent: str, event: Mapping[str, Any], dialog: PermissionDialogContext
) -> list[PermissionChoice]:
    """Return the options that the user can pick for an agent's permission request.

    Claude Code's options follow its own dialog. Codex and Copilot get one "Yes" followed only by refusals. They show no
    dialog while a hook waits, so their real options are unknown, except that the first is always "Yes".
    """
    if agent == claude.TABLE.key:
        return claude_choices.build_permission_choices(event, dialog)
    deny = {"behavior": "deny", "message": REFUSED}
    choices = [PermissionChoice(YES, ALLOW_ONCE, {"behavior": "allow"}), PermissionChoice(NO, DENY, deny)]
    if agent == copilot.TABLE.key:
        choices.append(PermissionChoice(STOP, DENY, {**deny, "interrupt": True}))
    return choices


def _build_permission_form(
    agent: str, event: Mapping[str, Any], subject: str, fields: Mapping[str, Any], dialog: PermissionDialogContext
) -> RequestForm:
    def build_refusal_reply(reason: str) -> ReplyToAgentRequest:
        if not reason and agent == claude.TABLE.key:
            return ReplyToAgentRequest(_format_hook_output(agent, claude_choices.build_deny_decision(event)))
        message = f"{REFUSED} They say: {reason}" if reason else REFUSED
        return ReplyToAgentRequest(_format_hook_output(agent, {"behavior": "deny", "message": message}))

    choices = _build_permission_choices(agent, event, dialog)
    options = {choice.label: _format_hook_output(agent, choice.decision) for choice in choices}
    form = request_form.build_permission_form(subject, fields, options, build_refusal_reply)
    form = form.replace(effects=tuple(choice.effect for choice in choices), folder=string_or_empty(event.get("cwd")))
    return form if choices else form.as_read_only()


def _build_file_edit_form(
    event: Mapping[str, Any],
    tool: str,
    tool_input: Mapping[str, Any],
    dialog: PermissionDialogContext,
    file: FileSnapshot,
) -> RequestForm:
    """Build the form that asks the user to approve a file edit, with a diff if one can be made.

    Otherwise the form shows the tool's raw input, and the form's `action` field is left empty so that the edit is never
    classified as harmless.
    """
    try:
        diff = file_edits.preview_edit_as_diff(tool, tool_input, file)
        notes = []
    except file_edits.NoDiffError as error:
        diff = []
        notes = [f"No diff against the current file: {error}."]
    hidden = file_edits.DIFFED_FIELDS if diff else ()
    fields = {key: tool_input[key] for key in ("file_path", "notebook_path") if key in tool_input}
    # A symbolic link could make the edit land in another file than the one named.
    fields["resolves to"] = file.real_path if file.real_path != file.path else None
    fields |= {key: value for key, value in tool_input.items() if key not in hidden and value is not False}
    form = _build_permission_form(claude.TABLE.key, event, tool, fields, dialog)
    lines = (form.lines[0], *notes, *form.lines[1:])
    form = form.replace(lines=(*lines, *diff), paths=(file.path,))
    return form.replace(body_format="diff", body_start=len(lines), action="edit") if diff else form


def _build_plan_approval_form(
    event: Mapping[str, Any], tool_input: Mapping[str, Any], dialog: PermissionDialogContext
) -> RequestForm:
    form = _build_permission_form(claude.TABLE.key, event, "the plan", {}, dialog)
    plan = string_or_empty(tool_input.get("plan")).strip("\n")
    lines = (
        "Ready to code?" if plan else "Exit plan mode?",
        *format_name_value_lines({**tool_input, "plan": None, "planFilePath": None}),
    )
    if not plan:
        return form.replace(title="approve leaving plan mode", lines=lines)
    body = plan.split("\n")
    title = f"approve the plan: {body[0].lstrip('# ')}"
    return form.replace(title=title, lines=(*lines, *body), body_format="markdown", body_start=len(lines))


def _build_question_form(agent: str, event: Mapping[str, Any], tool_input: Mapping[str, Any]) -> RequestForm | None:
    questions = list_or_empty(tool_input.get("questions"))

    def build_reply_from_answers(answers: Sequence[list[str]]) -> ReplyToAgentRequest:
        pairs = zip(questions, answers, strict=True)
        by_question = {
            string_or_empty(get_nested_value(question, "question")): ", ".join(labels) for question, labels in pairs
        }
        return ReplyToAgentRequest(
            _format_hook_output(agent, {"behavior": "allow", "updatedInput": {**tool_input, "answers": by_question}})
        )

    refusal = ReplyToAgentRequest(
        _format_hook_output(agent, {**claude_choices.build_deny_decision(event), "message": request_form.DECLINED})
    )
    return request_form.build_question_form(questions, build_reply_from_answers, refusal=refusal) if questions else None


def _build_mcp_input_form(event: Mapping[str, Any]) -> RequestForm:
    """Build a form that displays an MCP server's request for input. It can be answered only in the agent's terminal."""
    message = string_or_empty(event.get("message"))
    inputs = get_nested_value(event, "requested_schema", "properties")
    fields = {"MCP server": event.get("mcp_server_name"), "url": event.get("url")}
    fields["fields"] = ", ".join(inputs) if isinstance(inputs, dict) and inputs else None
    title = message or "an MCP server asks for input"
    return RequestForm(
        kind=QUESTION,
        title=title,
        lines=(*title.split("\n"), *format_name_value_lines(fields)),
        options=(),
        words="",
        submit=lambda *_: ReplyToAgentRequest({}),
    )
