"""Maps each option of a Claude Code permission dialog to the hook output that selects it. No I/O.

The options keep the dialog's order. A hook's input does not list them, so they are read from the screen if possible,
and predicted otherwise. The dialog has several variants, so a predicted option 2 (say) is a "Yes" only if option 2 is a
"Yes" in all of them.
"""

import os
import re
from collections.abc import Mapping, Sequence
from typing import Any

from sot_tui.agents.channels.effects import (
    ALLOW_LASTING,
    ALLOW_ONCE,
    CHANGE_MODE,
    DENY,
    classify_option_effect_by_label,
)
from sot_tui.agents.channels.request_form import NO, YES, PermissionDialogContext, list_or_empty, string_or_empty
from sot_tui.agents.sessions.session import get_nested_value
from sot_tui.base.records import Record

PLAN_TOOL = "ExitPlanMode"
EDIT_TOOLS = frozenset({"Edit", "MultiEdit", "Write", "NotebookEdit"})
REFUSED = "The user refused this."

_PREDICTABLE_TOOLS = EDIT_TOOLS | {"Bash", "Read", "WebFetch", "WebSearch"}
"""For these tools and MCP tools, the second option applies the request's permission suggestions."""
_SCOPES = {
    "session": "in this session",
    "localSettings": "in this project (.claude/settings.local.json)",
    "projectSettings": "in this project, for everybody (.claude/settings.json)",
    "userSettings": "in all your projects",
}
_MODE_NAMES = {"acceptEdits": "accept edits (file edits and common file commands run unasked)", "auto": "auto mode"}
_MODE_LABELS = (
    (r"Yes, and switch to auto mode\b.*", "auto", "Yes, and switch to auto mode"),
    (r"Yes, and use auto mode", "auto", "Yes, and use auto mode"),
    (r"Yes, auto-accept edits", "acceptEdits", "Yes, auto-accept edits"),
    (r"Yes, manually approve edits", "default", "Yes, manually approve edits"),
    (r"Yes, and switch to default\b.*", "default", "Yes, and switch to default (ask each time)"),
)
"""The dialog's label, the mode that it switches to, and our label."""
_REFUSING_LABEL = re.compile(r"No\b|Tell Claude what")
"""An option that refuses the request, such as `No` or `Tell Claude what to change`."""
_LASTING_LABEL = re.compile(r"Yes, (?:and )?(?:don.t ask again|(?:always )?allow|switch to accept edits)")
"""An option that also allows later requests, such as `Yes, and don't ask again`."""
_PREFIX_LABEL = re.compile(r"Yes, and don.t ask again for: (.+) \*")
"""Captures the command prefix in a label such as `Yes, and don't ask again for: npm test *`."""


class PermissionChoice(Record):
    """One option of a permission dialog, and the reply that our hook gives Claude Code when the user picks it."""

    label: str
    effect: str
    decision: Mapping[str, object]


def build_deny_decision(event: Mapping[str, Any]) -> dict[str, object]:
    """Build the hook decision for "No", which ends the main agent's turn but lets a sub-agent continue."""
    decision: dict[str, object] = {"behavior": "deny", "message": REFUSED}
    is_subagent = bool(event.get("agent_id"))
    if not is_subagent:
        decision["interrupt"] = True
    return decision


def is_last_option_refusal(labels: Sequence[str]) -> bool:
    """Return whether the last of a dialog's option labels is a "No". Until it is, the dialog is not fully drawn."""
    return bool(labels and _REFUSING_LABEL.match(labels[-1]))


def build_permission_choices(event: Mapping[str, Any], dialog: PermissionDialogContext) -> list[PermissionChoice]:
    """Return the options of a Claude Code permission dialog, each with the hook output that selects it.

    Returns [] if the dialog has an option that no hook output can select.
    """
    labels = dialog.labels or _predict_dialog_options(event, dialog)
    choices = (_build_choice_from_label(label, event, dialog) for label in labels)
    options = [choice for choice in choices if choice]
    # A missing or merged option would shift the numbers, and a digit would then pick another answer than on screen.
    is_exact = len({choice.label for choice in options}) == len(labels)
    return options if is_exact else []


def _predict_dialog_options(event: Mapping[str, Any], dialog: PermissionDialogContext) -> tuple[str, ...]:
    tool = string_or_empty(event.get("tool_name"))
    if tool == PLAN_TOOL:
        has_plan = string_or_empty(get_nested_value(event, "tool_input", "plan")).strip()
        yeses = ("Yes, auto-accept edits", "Yes, manually approve edits")
        return (*yeses, NO) if has_plan else ("Yes, and switch to default", NO)
    is_predictable = (tool in _PREDICTABLE_TOOLS or tool.startswith("mcp__")) and event.get("permission_mode") != "auto"
    if is_predictable and not dialog.rules_are_managed and _predict_dont_ask_again_changes(event, dialog):
        return YES, "Yes, and don't ask again", NO
    return YES, NO


def _build_choice_from_label(
    label: str, event: Mapping[str, Any], dialog: PermissionDialogContext
) -> PermissionChoice | None:
    """Return the choice that does what the dialog's option `label` does; None if a hook cannot reproduce that.

    An option refuses, changes the permission mode, allows the call once, or allows it and stores a rule. A plan can
    only be refused, or approved together with a mode.
    """
    is_plan = event.get("tool_name") == PLAN_TOOL
    allow: dict[str, object] = {"behavior": "allow"}
    if is_plan:  # Claude Code requires this field to approve a plan
        allow["updatedInput"] = event["tool_input"]
    if _REFUSING_LABEL.match(label):
        return PermissionChoice("No, keep planning" if is_plan else NO, DENY, build_deny_decision(event))
    for pattern, mode, our_label in _MODE_LABELS:
        if re.fullmatch(pattern, label):
            change = {"type": "setMode", "mode": mode, "destination": "session"}
            return PermissionChoice(our_label, CHANGE_MODE, {**allow, "updatedPermissions": [change]})
    if is_plan:
        return None
    if classify_option_effect_by_label(label) == ALLOW_ONCE:
        return PermissionChoice(YES, ALLOW_ONCE, allow)
    changes = _parse_allowed_prefix_from_label(label, event) or _predict_dont_ask_again_changes(event, dialog)
    if not changes or not _LASTING_LABEL.match(label):
        return None
    effect = CHANGE_MODE if any(get_nested_value(change, "type") == "setMode" for change in changes) else ALLOW_LASTING
    return PermissionChoice(
        f"Yes, and {', and '.join(map(_describe_permission_change, changes))}",
        effect,
        {**allow, "updatedPermissions": changes},
    )


def _parse_allowed_prefix_from_label(label: str, event: Mapping[str, Any]) -> list[Any]:
    """Return the rule that allows the command prefix (such as `python3 *`) named in a permission option's label.

    The result is a list of one rule, or [] if the label names no prefix of the requested command. The label is used
    because it may allow more commands than the rule suggested in the hook's input.
    """
    match = _PREFIX_LABEL.fullmatch(label)
    command = string_or_empty(get_nested_value(event, "tool_input", "command"))
    # The spaces make the prefix match only whole words.
    if not match or not f"{command} ".startswith(f"{match[1]} "):
        return []
    return [_build_allow_rule(string_or_empty(event.get("tool_name")), f"{match[1]} *", "localSettings")]


def _predict_dont_ask_again_changes(event: Mapping[str, Any], dialog: PermissionDialogContext) -> list[Any]:
    """Return the permission changes that Claude Code makes when the user picks "don't ask again".

    These are not always the changes that Claude Code suggests in the hook's input.
    """
    tool = string_or_empty(event.get("tool_name"))
    suggestions = list_or_empty(event.get("permission_suggestions"))
    if tool not in EDIT_TOOLS:
        return [change for change in suggestions if get_nested_value(change, "type") != "setMode"]
    rules = [change for change in suggestions if get_nested_value(change, "type") == "addRules"]
    if rules:
        return rules
    if not suggestions:
        return []
    # For a file in its own settings folder, Claude Code allows edits to that folder instead of what it suggested.
    path = string_or_empty(
        get_nested_value(event, "tool_input", "file_path") or get_nested_value(event, "tool_input", "notebook_path")
    )
    folders = ((dialog.config_folder, "~/.claude/**"), (f"{string_or_empty(event.get('cwd'))}/.claude", "/.claude/**"))
    for folder, pattern in folders:
        if os.path.basename(folder) == ".claude" and os.path.normpath(path).startswith(f"{folder}/"):
            return [_build_allow_rule("Edit", pattern, "session")]
    return suggestions


def _build_allow_rule(tool: str, content: str, destination: str) -> dict[str, object]:
    rules = [{"toolName": tool, "ruleContent": content}]
    return {"type": "addRules", "rules": rules, "behavior": "allow", "destination": destination}


def _describe_permission_change(change: object) -> str:
    """Describe a permission change and its scope, for use in an option's label."""
    scope = _SCOPES.get(string_or_empty(get_nested_value(change, "destination")))
    match change:
        case {"type": "addRules", "behavior": "allow", "rules": list(rules)} if scope:
            return f"don't ask again for {', '.join(map(_describe_permission_rule, rules))} {scope}"
        case {"type": "setMode", "mode": str(mode)} if scope:
            return f"switch to {_MODE_NAMES.get(mode, f'the mode {mode}')} {scope}"
        case {"type": "addDirectories", "directories": list(folders)} if scope:
            return f"allow access to {', '.join(map(string_or_empty, folders))} {scope}"
        case _:
            return f"change the permissions: {string_or_empty(change)}"


def _describe_permission_rule(rule: object) -> str:
    tool = string_or_empty(get_nested_value(rule, "toolName"))
    content = string_or_empty(get_nested_value(rule, "ruleContent"))
    return f"{tool}({content})" if content else f"any use of {tool}"
