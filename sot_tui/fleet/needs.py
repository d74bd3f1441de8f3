"""Builds the output of `sot-tui needs`: the requests, questions and agents that wait for the user. No I/O.

Each item has an id, its full text and its possible answers.
"""

import os
import re
from collections.abc import Mapping, Sequence
from typing import Any

from sot_tui.agents.channels.effects import CHOICE, classify_option_effect_by_label
from sot_tui.agents.channels.request_form import OWN_WORDS, QUESTION
from sot_tui.base.clock import format_timestamp
from sot_tui.base.text import short_hash
from sot_tui.fleet import explanation, labels
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.wording import describe_check_in_full, needs_a_look
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.attention import AttentionItem, AttentionReason, collect_attention_items
from sot_tui.fleet.status.display import build_display_status
from sot_tui.fleet.terminals import get_terminal_program_name
from sot_tui.fleet.values.requests import MAIL, NON_BLOCKING, PROMPT, PendingAgentRequest
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

TERMINAL = ""
"""The answer channel of a request whose hook has exited: it can only be answered in the agent's own dialog."""
REGISTRY_NAME = "the registry"
"""The `name` of an item that is about the registry's lock, not about an agent."""
_SUBJECT_CHARS = 200
UNLISTED_SECS = 86400
"""How long a question that was read stays listed if its sender is not in the list and may have left for good."""


def make_attention_item_id(*facts: object) -> str:
    """Return a short id for an item that awaits the user. It is a hash, so it is stable across engine restarts."""
    return short_hash(ascii(facts))[:8]


def identify_need(need: AttentionItem) -> str:
    """Return the id of a need that has no request."""
    facts = (need.agent.wire_key, need.why.name, need.since) if need.agent else ("", need.why.name, None)
    return make_attention_item_id(*facts)


def is_answered_by_prompt(need: AttentionItem, now: float) -> bool:
    """Return whether a need is the question with which an agent has ended its turn, and a prompt can answer it."""
    agent = need.agent
    if agent is None or need.why is not AttentionReason.BLOCKED:
        return False
    return agent.status(now).fact == "question" and agent.takes_answer_as_prompt


def get_request_command_or_file(command: str, paths: Sequence[str]) -> str:
    """Return the text that identifies a permission request on screen: its command, its first file's name, or ""."""
    return command[:_SUBJECT_CHARS] or (os.path.basename(paths[0]) if paths else "")


def dialog_contains_text(lines: Sequence[str], subject: str) -> bool:
    """Return whether a dialog's lines contain `subject`, ignoring line wrapping and borders."""
    return re.sub(r"[\s│]", "", subject) in re.sub(r"[\s│]", "", "".join(lines))


def list_items_needing_user(
    fleet: Fleet, by_keys: Mapping[str, PendingAgentRequest], now: float
) -> list[dict[str, Any]]:
    """Return a JSON object for each request, question or agent that is waiting for the user.

    Items that the user can answer come first. `by_keys` maps an agent's id to the dialog on its screen.
    """
    needs = []
    for need in collect_attention_items(fleet, now):
        agent = need.agent
        dialog = by_keys.get(agent.id) if agent else None
        requests = _merge_dialog_into_matching_request(list(agent.all_requests), dialog) if agent else []
        # A need without a request, such as a finished turn, is listed as a request that has no answers.
        if not requests and not (agent and agent.status(now).source in NON_BLOCKING):
            summary = (build_display_status(fleet, agent, now).summary if agent else "") or need.why.value
            check = get_current_check(agent, now) if agent else None
            task = get_task_status(fleet, agent, now) if agent else None
            is_warning = check is not None and needs_a_look(check, task)
            lines = (summary, describe_check_in_full(check, task)) if check and is_warning else (summary,)
            plain = PendingAgentRequest(
                identify_need(need),
                session="",
                channel="",
                since=need.since or 0.0,
                kind=need.why.name.lower(),
                title=summary,
                lines=lines,
                options=(),
            )
            if is_answered_by_prompt(need, now):
                plain = plain.replace(channel=PROMPT, free_text_meaning=OWN_WORDS)
            requests = [dialog or plain]
        if agent:
            requests += agent.open_questions
        needs += [
            _serialize_pending_request(fleet, agent, request, is_blocked=need.why is AttentionReason.BLOCKED)
            for request in requests
        ]
    # Questions from senders that are not listed are kept with the user's own inbox.
    operator = get_roster(fleet).find(fleet.operator)
    if operator:
        listed_ids = {need["id"] for need in needs}
        recent = (question for question in operator.mailed_questions if now - question.since < UNLISTED_SECS)
        needs += [
            _serialize_pending_request(fleet, operator, question, is_blocked=False)
            for question in recent
            if question.id not in listed_ids
        ]
    return sorted(needs, key=lambda need: not need["door"])


def _merge_dialog_into_matching_request(
    requests: list[PendingAgentRequest], dialog: PendingAgentRequest | None
) -> list[PendingAgentRequest]:
    """Return `requests` with `dialog` in place of its duplicate, so that one request is not listed twice.

    `dialog` is the request as read from the agent's screen. Its duplicate is the request whose command or file name
    appears in the dialog, or else the first request.
    """
    if dialog is None or not requests:
        return requests
    matches = [
        request
        for request in requests
        if dialog_contains_text(dialog.lines, get_request_command_or_file(request.command, request.paths))
    ]
    # One command can contain another, so the longest match wins.
    same = max(
        matches,
        key=lambda request: len(get_request_command_or_file(request.command, request.paths)),
        default=requests[0],
    )
    return [dialog.replace(asker=same.asker), *(request for request in requests if request is not same)]


def _serialize_pending_request(
    fleet: Fleet, agent: AgentView | None, request: PendingAgentRequest, *, is_blocked: bool
) -> dict[str, Any]:
    """Return one item of `sot-tui needs --json`.

    `door` is the channel through which an answer reaches the agent. It is null if the request takes no answer.
    """
    if request.channel == MAIL:
        agent = get_roster(fleet).at_address(request.session)
    row = agent.row if agent else None
    session = agent.session if agent else None
    if session:
        program = session.agent
        folder = session.folder
    else:
        program = get_terminal_program_name(row)
        folder = agent.root if agent else ""
    where = _describe_where_to_answer(agent) if agent and is_blocked else ""
    channel = request.channel if request.options or request.free_text_meaning else ""
    return {
        "id": request.id,
        "kind": request.kind,
        "name": labels.display_name(fleet, agent) if agent else REGISTRY_NAME,
        "handle": agent.address if agent and agent.is_registered else None,
        "row": row.id if row else None,
        "agent": program if session or program else None,
        "session": session.id if session else None,
        "folder": folder or None,
        "subagent": request.asker or None,
        "since": format_timestamp(request.since) if request.since else None,
        "title": request.title,
        "text": "\n".join(line.replace("\n", "␊") for line in request.lines),
        "answers": _serialize_answers(request),
        "several": request.is_multi_select,
        "words": request.free_text_meaning or None,
        "door": channel or None,
        "where": where or None,
    }


def _describe_where_to_answer(agent: AgentView) -> str:
    if agent.row:
        return f"terminal '{agent.row.label}'"
    if agent.session:
        return explanation.describe_where_session_runs(agent.session)
    return agent.host


def _serialize_answers(request: PendingAgentRequest) -> list[dict[str, Any]]:
    effects = request.effects or [
        CHOICE if request.kind == QUESTION else classify_option_effect_by_label(option) for option in request.options
    ]
    numbered = enumerate(zip(request.options, effects, strict=False), 1)
    return [{"number": number, "label": label, "effect": effect} for number, (label, effect) in numbered]
