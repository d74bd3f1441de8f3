"""Converts a hook's input to a request form, including the hook's output for each answer. No I/O."""

from __future__ import annotations

from sot_tui.agents import claude, copilot
from sot_tui.agents.doors import claude_choices, file_edits, request_form
from sot_tui.agents.doors.claude_choices import EDIT_TOOLS, PLAN_TOOL, REFUSED, Choice, Dialog
from sot_tui.agents.doors.effects import ALLOW_ONCE, DENY
from sot_tui.agents.doors.request_form import NO, QUESTION, STOP, YES, Form, Reply, as_text, listed, spelled
from sot_tui.agents.sessions.session import at
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

    from sot_tui.agents.doors.file_edits import CurrentFile

MCP_FORM_EVENT = "Elicitation"

_ACTIONS = {"Bash": "command", "bash": "command", "Read": "read"}
_UNSEEN = Dialog()


def form_of(
    agent: str, event: Mapping[str, Any], dialog: Dialog = _UNSEEN, file: CurrentFile | None = None
) -> Form | None:
    """Build the form for a hook's request, or return None if the input is not recognised.

    For an edit, `file` is a snapshot of the file named by `edited_path`.
    """
    if event.get("hook_event_name") == MCP_FORM_EVENT:
        return _mcp_form(event)
    tool, tool_input = event.get("tool_name", event.get("toolName")), event.get("tool_input", event.get("toolInput"))
    if not isinstance(tool, str) or not isinstance(tool_input, dict):
        return None
    if tool == claude.ASK_TOOL:
        return _question_form(agent, event, tool_input)
    if tool == PLAN_TOOL and agent == claude.TABLE.key:
        return _plan_form(event, tool_input, dialog)
    if file:
        return _edit_form(event, tool, tool_input, dialog, file)
    form = _permission(agent, event, tool, {"command": None, **tool_input}, dialog)  # show the command first
    action = _ACTIONS.get(tool, "")
    return form._replace(
        action=action,
        command=as_text(tool_input.get("command")) if action == "command" else "",
        paths=tuple(filter(None, [file_edits.path_in(tool_input)])),
        escalates=bool(tool_input.get("dangerouslyDisableSandbox")),
    )


def edited_path(agent: str, event: Mapping[str, Any]) -> str:
    """Return the file that a request would change, or "" if it is not an edit that can be previewed."""
    is_edit = agent == claude.TABLE.key and as_text(event.get("tool_name")) in EDIT_TOOLS
    return file_edits.path_in(event["tool_input"]) if is_edit and isinstance(event.get("tool_input"), dict) else ""


def allows(reply: Reply) -> bool:
    """Return whether a hook reply allows the tool call."""
    return "allow" in (reply.data.get("behavior"), at(reply.data, "hookSpecificOutput", "decision", "behavior"))


def _output(agent: str, decision: Mapping[str, object]) -> Mapping[str, object]:
    if agent == copilot.TABLE.key:
        return decision
    return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}}


def _choices(agent: str, event: Mapping[str, Any], dialog: Dialog) -> list[Choice]:
    """Return the options for an agent's permission request.

    Codex and Copilot show no dialog while a hook waits. In their own dialogs, only the first option is always a Yes.
    """
    if agent == claude.TABLE.key:
        return claude_choices.choices(event, dialog)
    deny = {"behavior": "deny", "message": REFUSED}
    choices = [Choice(YES, ALLOW_ONCE, {"behavior": "allow"}), Choice(NO, DENY, deny)]
    return [*choices, Choice(STOP, DENY, {**deny, "interrupt": True})] if agent == copilot.TABLE.key else choices


def _permission(agent: str, event: Mapping[str, Any], subject: str, fields: Mapping[str, Any], dialog: Dialog) -> Form:
    def refuse(reason: str) -> Reply:
        if not reason and agent == claude.TABLE.key:
            return Reply(_output(agent, claude_choices.refusal(event)))
        message = f"{REFUSED} They say: {reason}" if reason else REFUSED
        return Reply(_output(agent, {"behavior": "deny", "message": message}))

    choices = _choices(agent, event, dialog)
    options = {choice.label: _output(agent, choice.decision) for choice in choices}
    form = request_form.permission(subject, fields, options, refuse)
    form = form._replace(effects=tuple(choice.effect for choice in choices), folder=as_text(event.get("cwd")))
    return form if choices else form.without_answers()


def _edit_form(
    event: Mapping[str, Any], tool: str, tool_input: Mapping[str, Any], dialog: Dialog, file: CurrentFile
) -> Form:
    """Build the form for a file edit, with a diff if possible.

    Without a diff, the form shows the tool's input and has no `action`, so that it is never treated as harmless.
    """
    try:
        diff, notes = file_edits.diff(tool, tool_input, file), []
    except file_edits.NoDiffError as error:
        diff, notes = [], [f"No diff against the current file: {error}."]
    hidden = file_edits.DIFFED_FIELDS if diff else ()
    fields = {key: tool_input[key] for key in ("file_path", "notebook_path") if key in tool_input}
    fields["resolves to"] = file.real_path if file.real_path != file.path else None
    fields |= {key: value for key, value in tool_input.items() if key not in hidden and value is not False}
    form = _permission(claude.TABLE.key, event, tool, fields, dialog)
    lines = (form.lines[0], *notes, *form.lines[1:])
    form = form._replace(lines=(*lines, *diff), paths=(file.path,))
    return form._replace(body_format="diff", body_start=len(lines), action="edit") if diff else form


def _plan_form(event: Mapping[str, Any], tool_input: Mapping[str, Any], dialog: Dialog) -> Form:
    form = _permission(claude.TABLE.key, event, "the plan", {}, dialog)
    plan = as_text(tool_input.get("plan")).strip("\n")
    lines = (
        "Ready to code?" if plan else "Exit plan mode?",
        *spelled({**tool_input, "plan": None, "planFilePath": None}),
    )
    if not plan:
        return form._replace(title="approve leaving plan mode", lines=lines)
    body = plan.split("\n")
    title = f"approve the plan: {body[0].lstrip('# ')}"
    return form._replace(title=title, lines=(*lines, *body), body_format="markdown", body_start=len(lines))


def _question_form(agent: str, event: Mapping[str, Any], tool_input: Mapping[str, Any]) -> Form | None:
    questions = listed(tool_input.get("questions"))

    def finish(answers: Sequence[list[str]]) -> Reply:
        pairs = zip(questions, answers, strict=True)
        by_question = {as_text(at(question, "question")): ", ".join(labels) for question, labels in pairs}
        return Reply(_output(agent, {"behavior": "allow", "updatedInput": {**tool_input, "answers": by_question}}))

    refusal = Reply(_output(agent, {**claude_choices.refusal(event), "message": request_form.DECLINED}))
    return request_form.questions(questions, finish, refusal=refusal) if questions else None


def _mcp_form(event: Mapping[str, Any]) -> Form:
    """Build a read-only form for an MCP server's input request, which must be filled in at the terminal."""
    message, inputs = as_text(event.get("message")), at(event, "requested_schema", "properties")
    fields = {"MCP server": event.get("mcp_server_name"), "url": event.get("url")}
    fields["fields"] = ", ".join(inputs) if isinstance(inputs, dict) and inputs else None
    title = message or "an MCP server asks for input"
    return Form(QUESTION, title, (*title.split("\n"), *spelled(fields)), (), "", lambda *_: Reply({}))
