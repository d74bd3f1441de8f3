"""The requests of Codex' server, and the result for each answer. Pure."""

from __future__ import annotations

import shlex

from sot_tui.agents.doors import request_form
from sot_tui.agents.doors.request_form import NO, STOP, YES, Form, Reply, as_text, listed
from sot_tui.agents.sessions.session import at
from sot_tui.agents.transcripts.summaries import wording
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

COMMAND, EDIT = "item/commandExecution/requestApproval", "item/fileChange/requestApproval"
RIGHTS, QUESTION = "item/permissions/requestApproval", "item/tool/requestUserInput"
TOOL = "mcpServer/elicitation/request"

_PLUMBING = frozenset({"threadId", "turnId", "itemId", "approvalId", "startedAtMs", "commandActions"})
_PROPOSALS = frozenset({"availableDecisions", "proposedExecpolicyAmendment", "proposedNetworkPolicyAmendments"})
_USUAL = (("kind", "command"), ("environmentId", "local"))


def form_of(method: str, params: Mapping[str, Any], changes: Sequence[Any] = ()) -> Form | None:
    """Return the form of a request; None for one that only its terminal can answer. An edit needs its `changes`."""
    hidden = _PLUMBING | _PROPOSALS
    fields = {name: value for name, value in params.items() if name not in hidden and (name, value) not in _USUAL}
    if method == COMMAND:
        offered = listed(params.get("availableDecisions")) or ["accept"]
        form = _decided("this command", {"command": None, **fields}, offered)
        command = wording.without_shell(as_text(fields.get("command")))  # its lines keep the whole command
        return form._replace(title=f"approve: {command}") if command else form
    if method == EDIT and changes:
        names = [as_text(at(one, "path")) for one in changes]
        diffs = {f"{name} ({_how(at(one, 'kind'))})": at(one, "diff") for name, one in zip(names, changes, strict=True)}
        return _decided("these edits", {"files": ", ".join(names), **fields, **diffs}, ["accept", "acceptForSession"])
    if method == RIGHTS:
        none: dict[str, object] = {"permissions": {}}
        wanted = {"permissions": params.get("permissions")}
        options = {f"Yes, for this {scope}": {**wanted, "scope": scope} for scope in ("turn", "session")}
        return request_form.permission("more rights", fields, {**options, NO: none}, lambda words: Reply(none, words))
    if method == TOOL and at(params, "requestedSchema", "properties") == {}:  # a form without fields is a yes or no
        options = {YES: {"action": "accept", "content": {}}, NO: {"action": "decline"}}
        fields = {"message": None, **fields, "requestedSchema": None}
        return request_form.permission("this tool", fields, options, lambda words: Reply(options[NO], words))
    asked = listed(params.get("questions"))
    if method != QUESTION or not asked or any(at(one, "isSecret") for one in asked):
        return None

    def answered(answers: Sequence[list[str]]) -> Reply:
        pairs = zip(asked, answers, strict=True)
        return Reply({"answers": {as_text(at(one, "id")): {"answers": labels} for one, labels in pairs}})

    return request_form.questions(asked, answered)


def _how(kind: object) -> str:
    return " to ".join(filter(None, (as_text(at(kind, "type")), as_text(at(kind, "move_path")))))


def _decided(what: str, fields: Mapping[str, Any], offered: Sequence[object]) -> Form:
    noes = {NO: "decline", STOP: "cancel"}
    decisions = {**{_named(one): one for one in offered if one not in noes.values()}, **noes}
    options = {label: {"decision": one} for label, one in decisions.items()}
    return request_form.permission(what, fields, options, lambda words: Reply(options[NO], words))


def _named(decision: object) -> str:
    match decision:
        case "accept":
            return YES
        case "acceptForSession":
            return "Yes, and don't ask again for the same in this session"
        case {"acceptWithExecpolicyAmendment": {"execpolicy_amendment": list(words)}}:
            start = shlex.join(map(as_text, words))
            return f"Yes, and don't ask again, in any project, for commands that start with {start}"
        case {"applyNetworkPolicyAmendment": {"network_policy_amendment": {"action": str(action), "host": str(host)}}}:
            return f"Always {action} connections to {host}"
        case _:
            return as_text(decision)
