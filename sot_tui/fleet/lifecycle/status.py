"""Gives the phase of any listed agent's task. Lists, commands, followers, pushes and services all read it here."""

from collections.abc import Iterator

from sot_tui.base.clock import is_within
from sot_tui.fleet import notice_policy
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.lifecycle import waits
from sot_tui.fleet.lifecycle.decide import decide_phase
from sot_tui.fleet.lifecycle.facts import collect_facts, find_offer, is_landing_from_shell
from sot_tui.fleet.lifecycle.first_starts import awaits_first_prompt
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.records import identify_list
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.unmerged import find_unmerged_work
from sot_tui.fleet.values.states import State
from sot_tui.git.checks.results import CheckState, WorkCheck
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

QUIET_SECS = 15.0
"""How long a list must have stood still before its waits are dead ends. It bridges the gap between two steps."""
_DECIDED = frozenset({Phase.ACCEPTED, Phase.LANDING, Phase.LANDED, Phase.REJECTED})
_FINAL_STOPS = frozenset({Cause.STOPPED_BY_USER, Cause.TIME_LIMIT})


def get_task_status(fleet: Fleet, agent: AgentView, now: float) -> TaskStatus | None:
    """Return the phase of an agent's task, or None if it has no work that could land."""
    is_decided = agent.decision or agent.rejection_below
    was_sent = agent.pull_request.part or agent.pull_request.returned or is_landing_from_shell(fleet, agent)
    is_offered = find_offer(fleet, agent) is not None
    has_lost_folder = bool(fleet.missing_folders) and agent.is_local and agent.work_folder in fleet.missing_folders
    is_known = (
        agent.planned_task or agent.task or agent.check or is_decided or was_sent or is_offered or has_lost_folder
    )
    if not (is_known or (fleet.git and agent.is_local and agent.work_folder in find_unmerged_work(fleet))):
        return None
    if agent.is_user or (agent.row and agent.row.beside) or is_phase_unknown(fleet, agent):
        return None
    status = decide_agent_phase(fleet, agent, now)
    return None if status.cause is Cause.NO_WORK else status


def is_phase_unknown(fleet: Fleet, agent: AgentView) -> bool:
    """Return whether an agent has a task whose terminal the reader cannot see, as from inside a sandbox."""
    if agent.row or not (agent.is_local and agent.workspace_id):
        return False
    return make_terminal_agent_id(agent.workspace_id) in fleet.started_tasks


def list_passed_tasks(fleet: Fleet, repository: str, now: float) -> list[AgentView]:
    """List the tasks that may land unread, since they passed their check, in merge order.

    `repository` is the project's git folder.
    """
    weakened = find_weakened_tasks(fleet, repository, now)
    passed = []
    for agent, check in _list_checked_tasks(fleet, repository, now):
        if check.state is CheckState.PASSED and agent not in weakened:
            status = decide_agent_phase(fleet, agent, now)
            # The landing refuses a follower of rejected work by name, so that no script takes it for landed.
            if status.is_sound or status.cause is Cause.FOLLOWS_REJECTED:
                passed.append(agent)
    return passed


def find_weakened_tasks(fleet: Fleet, repository: str, now: float) -> dict[AgentView, str]:
    """Return the tasks that have weakened their check or build on one that has, each with the reason.

    An expectation that was changed on purpose looks like one that was bent to pass. So it counts too, until the user
    has accepted the task.
    """
    reasons = {}
    branches = set[str]()
    for agent, check in _list_checked_tasks(fleet, repository, now):
        changed = check.changed_tests if check.has_doubtful_tests else check.doubts.weakened_files
        files = ", ".join(check.doubts.lost_tests or changed)
        if check.base in branches:
            reasons[agent] = f"it builds on {check.base}, which is left out"
        elif files and decide_agent_phase(fleet, agent, now).phase not in _DECIDED:
            reasons[agent] = f"it has changed its own check in {files}, so read and accept it first"
        else:
            continue
        branches.add(check.branch)
    return reasons


def _list_checked_tasks(fleet: Fleet, repository: str, now: float) -> list[tuple[AgentView, WorkCheck]]:
    """List a repository's tasks with their current checks. A follower comes after the task that it builds on."""
    tasks = []
    for agent in get_roster(fleet):
        check = get_current_check(agent, now)
        if check and check.base and check.repository == repository:
            tasks.append((agent, check))
    return sorted(tasks, key=lambda task: task[1].merge_order)


def decide_agent_phase(fleet: Fleet, agent: AgentView, now: float) -> TaskStatus:
    """Like `get_task_status`, for an agent that need not have a task yet."""
    facts = collect_facts(fleet, agent, now)
    if facts.wait and facts.wait.cause is Cause.WAIT:
        facts = facts.replace(can_wait_end=not agent.end_reason and _can_anything_move(fleet, agent, now))
    elif facts.wait and facts.wait.cause is Cause.ANSWER:
        can_answer_come = not agent.task or _can_answer_come(fleet, agent, now)
        facts = facts.replace(can_wait_end=not agent.end_reason and can_answer_come)
    return decide_phase(facts)


def explain_why_mail_must_wait(fleet: Fleet, agent: AgentView, now: float) -> str:
    """Return why mail may not start a turn of a planned task, or "" if it may."""
    if not agent.task:
        return ""
    if awaits_first_prompt(agent):  # it would otherwise act on the mail without knowing its task
        return "it has yet to take its task"
    status = decide_agent_phase(fleet, agent, now)
    if status.phase in {Phase.LANDING, Phase.LANDED, Phase.REJECTED} or status.cause in _FINAL_STOPS:
        return status.reason
    return f"it {Cause.LIMIT.value}" if agent.status(now).state is State.LIMITED else ""


def can_mail_resume(fleet: Fleet, agent: AgentView, now: float) -> bool:
    """Return whether a task was stopped only because it had finished, so that mail to it resumes it."""
    if not agent.is_resting or not notice_policy.does_new_mail_start_turn(agent):
        return False
    return not explain_why_mail_must_wait(fleet, agent, now)


def _can_answer_come(fleet: Fleet, asker: AgentView, now: float) -> bool:
    """Follow the open questions from agent to agent, until one of them can move."""
    chain = [asker]
    for agent in chain:  # it grows by the agents that were asked
        if can_move(fleet, agent, now):
            return True
        wait = waits.find_wait(fleet, agent, now)
        if wait and wait.cause is Cause.WAIT and _can_anything_move(fleet, agent, now):
            return True
        awaited = waits.list_awaited_questions(fleet, agent, now)
        asked = (get_roster(fleet).at_address(question.to) for question in awaited)
        chain += {other for other in asked if other not in chain}
    return False


def _can_anything_move(fleet: Fleet, waiter: AgentView, now: float) -> bool:
    """Return whether a task that could end this one's wait goes on without the user, or has only just stopped."""
    # One that was started by hand may have proposed the others. Their outcome is sent only after `QUIET_SECS`.
    extra_secs = 0.0 if waiter.task else QUIET_SECS
    return any(can_move(fleet, agent, now, extra_secs) for agent in (waiter, *_list_peers(fleet, waiter)))


def can_move(fleet: Fleet, agent: AgentView, now: float, extra_secs: float = 0.0) -> bool:
    """Return whether a task goes on without the user, or stopped less than `QUIET_SECS` and `extra_secs` ago.

    A task that only waits for others does not count, or two tasks could keep each other waiting for ever.
    """
    if task := agent.planned_task:
        # A follower gets a note once it no longer waits for its predecessor, which until then counts for both.
        return not (task.is_held or task.held_since) and bool(task.note or not task.when.folder)
    status = decide_phase(collect_facts(fleet, agent, now))
    if status.is_under_way and status.cause not in {Cause.WAIT, Cause.ANSWER, Cause.NO_STATUS}:
        return not agent.status(now).is_doubted
    # A pass can start a follower, and the end of a turn can have sent mail.
    passed_at = agent.check.updated_at if agent.check and status.cause is Cause.PASSED else None
    ended_at = agent.evidence.session.finished or status.since
    quiet_secs = QUIET_SECS + extra_secs
    return is_within(now, ended_at, quiet_secs) or is_within(now, passed_at, quiet_secs)


def _list_peers(fleet: Fleet, waiter: AgentView) -> Iterator[AgentView]:
    """Yield the other tasks of a planned task's list. For a task that was started by hand, yield all other agents."""
    for agent in get_roster(fleet).listed:
        if agent.id == waiter.id or agent.is_user or not agent.is_local:
            continue
        if not waiter.task or _get_list_id(agent) == waiter.task.list_id:
            yield agent


def _get_list_id(agent: AgentView) -> str | None:
    if agent.planned_task:
        return identify_list(agent.planned_task)
    return agent.task.list_id if agent.task else None
