"""The requests that come as a hook's input, and what the hook prints for each answer. Pure."""

from __future__ import annotations

from sot_tui.agents import claude, copilot
from sot_tui.agents.doors import request_form
from sot_tui.agents.doors.request_form import NO, STOP, YES, Form, Reply, as_text, listed
from sot_tui.agents.sessions.session import at
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

_REFUSED = "The user refused this."
_PLAN = "ExitPlanMode"
_ACTIONS = {"Bash": "command", "Edit": "edit", "Write": "edit", "NotebookEdit": "edit", "Read": "read"}
_KEPT = {
    "session": "in this session",
    "localSettings": "in this project (.claude/settings.local.json)",
    "projectSettings": "in this project, for everybody (.claude/settings.json)",
    "userSettings": "in all your projects",
}


def form_of(agent: str, event: Mapping[str, Any]) -> Form | None:
    """Return the form of a request; None for one of an unknown shape."""
    tool, given = event.get("tool_name", event.get("toolName")), event.get("tool_input", event.get("toolInput"))
    if not isinstance(tool, str) or not isinstance(given, dict):
        return None

    def said(behavior: str, **more: object) -> dict[str, object]:
        decision = {"behavior": behavior, **more}
        if agent == copilot.TABLE.key:
            return decision
        return {"hookSpecificOutput": {"hookEventName": "PermissionRequest", "decision": decision}}

    def answered(answers: Sequence[list[str]]) -> Reply:
        pairs = {as_text(at(one, "question")): ", ".join(labels) for one, labels in zip(asked, answers, strict=True)}
        return Reply(said("allow", updatedInput={**given, "answers": pairs}))

    if tool == claude.ASK_TOOL:
        asked = listed(given.get("questions"))
        return request_form.questions(asked, answered) if asked else None
    same = {"updatedInput": given} if tool == _PLAN else {}  # a plan's dialog takes no bare yes
    options = {YES: said("allow", **same)}
    for change in listed(event.get("permission_suggestions"))[: request_form.MOST_OPTIONS - 3]:
        options[f"Yes, and {_named(change)}"] = said("allow", updatedPermissions=[change], **same)
    options[NO] = said("deny", message=_REFUSED)
    if agent in {claude.TABLE.key, copilot.TABLE.key}:
        options[STOP] = said("deny", message=_REFUSED, interrupt=True)
    fields = {"command": None, **given}  # what would run comes first
    form = request_form.permission(
        tool,
        fields,
        options,
        lambda words: Reply(said("deny", message=f"{_REFUSED} They say: {words}" if words else _REFUSED)),
    )
    return _with_action(form, tool, given, as_text(event.get("cwd")))


def _with_action(form: Form, tool: str, given: Mapping[str, Any], folder: str) -> Form:
    action = _ACTIONS.get(tool, "")
    return form._replace(
        action=action,
        command=as_text(given.get("command")) if action == "command" else "",
        paths=tuple(as_text(given[key]) for key in ("file_path", "notebook_path") if key in given),
        folder=folder,
        escalates=bool(given.get("dangerouslyDisableSandbox")),
    )


def _named(change: object) -> str:
    """Say in full what a proposed change of the permissions does, and for how long."""
    where = _KEPT.get(as_text(at(change, "destination")))
    match change:
        case {"type": "addRules", "behavior": "allow", "rules": list(rules)} if where:
            return f"don't ask again for {', '.join(map(_rule, rules))} {where}"
        case {"type": "setMode", "mode": str(mode)} if where:
            return f"switch to the mode {mode} {where}"
        case {"type": "addDirectories", "directories": list(folders)} if where:
            return f"allow access to {', '.join(map(as_text, folders))} {where}"
        case _:
            return f"change the permissions: {as_text(change)}"


def _rule(rule: object) -> str:
    tool, content = as_text(at(rule, "toolName")), as_text(at(rule, "ruleContent"))
    return f"{tool}({content})" if content else f"any use of {tool}"
