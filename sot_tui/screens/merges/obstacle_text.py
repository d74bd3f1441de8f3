"""The words for a task that cannot land as the user has decided, and for the key that leads on. No I/O."""

from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.phases import Cause, Phase, Step
from sot_tui.fleet.queries.branch_titles import name_branch, name_tasks_in
from sot_tui.fleet.queries.combined_requests import list_tasks_of_update
from sot_tui.screens.actions import KeyContext, key_label_for
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet


class _WayOn(Record):
    label: str
    description: str


_SEND_BACK = _WayOn("send back", "send it back to its agent")
_WAYS_ON = {
    Step.MOVE: _WayOn("move it", "move its own change off that work, and check it"),
    Step.RESTORE: _WayOn("restore", "bring its folder back"),
}


def describe_obstacle(fleet: Fleet, line: AgentListEntry) -> str:
    """Say why a task cannot land, or has come back from its pull request. Return "" for any other."""
    task = line.task_status
    if task is None:
        return ""
    if task.cause is Cause.RETURNED:
        return task.detail
    if task.cause is Cause.FOLLOWS_REJECTED:
        return f"It builds on {name_branch(fleet, line.agent, task.detail)}, which you rejected"
    if task.cause is Cause.NO_FOLDER:
        return "Its folder is gone, and git has kept its branch or its last turn"
    return name_tasks_in(fleet, line.agent, f"I{task.reason[1:]}") if task.is_blocked else ""


def describe_way_on(line: AgentListEntry) -> str:
    """Name the keys for a task of which `describe_obstacle` has something to say."""
    onward, accept, reject = (key_label_for(name, KeyContext.CHANGES) for name in ("feedback", "accept_task", "end"))
    if not line.is_blocked:
        return f"In its changes, {accept} accepts it to be landed again, and {reject} rejects it"
    return f"Press {onward} to {_get_way_on(line).description}"


def label_key(line: AgentListEntry) -> str:
    return _get_way_on(line).label


def _get_way_on(line: AgentListEntry) -> _WayOn:
    return _WAYS_ON.get(line.task_status.step, _SEND_BACK) if line.task_status else _SEND_BACK


def describe_rejected_work_in_request(fleet: Fleet, line: AgentListEntry, now: float) -> str:
    """Say that an open pull request still has a rejected task's work, and what to do. Otherwise return ""."""
    status = line.agent.pull_request
    is_open = status.pull.is_open if status.pull else status.part is not None
    if not is_open or line.task_status is None or line.task_status.phase is not Phase.REJECTED:
        return ""
    has_others = any(agent.id != line.agent.id for agent in list_tasks_of_update(fleet, [line.agent], now))
    if has_others:
        return f"Its pull request still has it, until you update that with {key_label_for('merge')}"
    return "Its pull request still has it, so close that on the forge"
