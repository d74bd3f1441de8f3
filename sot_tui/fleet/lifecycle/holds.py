"""Holds back waiting tasks while started ones show that they would all stop for the same cause. No I/O.

A cause is certain for a whole account (a usage limit, an expired login), or is shown by tasks like this one that keep
stopping the same way. The agents that met it report it. The tasks that it holds need nobody, and start when it ends.
"""

from collections import defaultdict
from collections.abc import Iterable
from functools import cache
from operator import attrgetter

from sot_tui.agents.channels.request_form import PERMISSION
from sot_tui.base.records import Record
from sot_tui.fleet.lifecycle.first_starts import is_starting_up
from sot_tui.fleet.lifecycle.phases import Cause, Phase, TaskStatus
from sot_tui.fleet.lifecycle.start import Hold
from sot_tui.fleet.lifecycle.status import decide_agent_phase
from sot_tui.fleet.planned import readiness
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.permissions import find_command_request
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.status.stopped_agents import find_usage_plan
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.usage import UsagePlan, format_local_time
lazy from sot_tui.agents.sessions.turn_mark import TurnMark
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.planned.task_file import StoredTask
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.values.fleet import Fleet

IN_A_ROW = 4
"""A cause holds the list once this many tasks have stopped for it, and none has finished since."""
SAME_COMMAND = 2
"""A task whose text names a command is held once this many others wait for the permission to run that command."""

_ASKS_PERMISSION = "wait for a permission"
_SHARED_STOPS = {
    Cause.DIALOG: "ask the same question",
    Cause.QUESTION: "ask the same question",
    Cause.ERROR: "have failed the same way",
    Cause.CUT_OFF: "have ended the same way",
    Cause.UNDELIVERED: "cannot be prompted",
}
"""The needs that may have nothing to do with a task's own work."""


class _Stop(Record):
    """One started task that has stopped for a cause that others may share."""

    since: float
    is_open: bool
    """The task has stopped at a dialog that is still open."""
    command: str
    """The command that the task asks to run, if any."""


class _Peers(Record):
    """The started tasks that run one agent in one project and mode."""

    stops: dict[tuple[str, str], list[_Stop]]
    """The stopped tasks, by the key from `_identify_cause`."""
    finished_at: float
    """When a task that has not stopped in this way last finished."""
    is_at_start_up_screen: bool
    """One of them waits for the user before its first prompt, as the next one would."""


_get_kind = attrgetter("agent", "project", "arguments")


class ListHolds:
    """Finds what holds each waiting task, in one snapshot of the fleet.

    It caches its findings for each account and each "kind" of task (agent, project and arguments), so make a new
    instance for each snapshot.
    """

    def __init__(self, fleet: Fleet, started: Iterable[StoredTask], now: float) -> None:
        self._fleet = fleet
        self._started = list(started)
        self._now = now
        # A list has up to 500 tasks, but few accounts and kinds.
        self._get_limit = cache(self._find_limit)
        self._get_refusal = cache(self._find_refusal)
        self._get_peers = cache(self._find_peers)

    def find_hold(self, stored: StoredTask) -> Hold | None:
        """Return what keeps a task from starting: a refused login, a stop that its peers share, or a usage limit."""
        task = stored.task
        account = UsagePlan(task.agent, stored.login)
        # A new login leaves no trace, so a list that was planned after the refusal tries for itself.
        refusal = self._get_refusal(account)
        if refusal and refusal.is_after(stored.planned_after, task.planned_at):
            return Hold(f"{account.display_name} needs a new login")
        return self._find_same_stop(task) or self._get_limit(account)

    def _find_limit(self, account: UsagePlan) -> Hold | None:
        reset = readiness.find_limit_reset(self._fleet, account, self._now)
        if reset == readiness.UNKNOWN_RESET:
            return Hold(f"{account.display_name} is at its limit", ends_by_itself=True)
        return Hold(f"limited until {format_local_time(reset, self._now)}", ends_by_itself=True) if reset else None

    def _find_refusal(self, account: UsagePlan) -> TurnMark | None:
        """Return the last turn in which an account's login was refused; None if a later one has succeeded."""
        agents = [agent for agent in get_roster(self._fleet) if find_usage_plan(agent) == account]
        turns = [get_turn(agent, self._now) for agent in agents]
        refusals = [turn.login_refusal for turn in turns if turn.login_refusal]
        if not refusals:
            return None
        last = max(refusals, key=_get_order)
        # A turn that was already under way may have had its last answer before the login expired.
        successes = (turn for turn in turns if turn.has_finished and turn.answered_at)
        return None if any((turn.began_after or 0) >= _get_order(last) for turn in successes) else last

    def _find_same_stop(self, task: PlannedTask) -> Hold | None:
        """Return a hold if enough tasks of the same kind have stopped for one cause. See `IN_A_ROW`, `SAME_COMMAND`."""
        peers = self._get_peers(_get_kind(task))
        if peers.is_at_start_up_screen:
            return Hold(f"{name_agent(task.agent)} waits for you at its start")
        for (wording, _), stops in peers.stops.items():
            # An open dialog is still true. An older failure may have been fixed before this task was planned.
            current = [stop for stop in stops if stop.is_open or stop.since > task.planned_at]
            in_a_row = sum(stop.since > peers.finished_at for stop in current)
            named = sum(bool(stop.command) and stop.command in task.text for stop in current)
            if in_a_row >= IN_A_ROW or named >= SAME_COMMAND:
                return Hold(f"{len(current)} tasks like it {wording}")
        return None

    def _find_peers(self, kind: tuple[object, ...]) -> _Peers:
        stops = defaultdict(list)
        finished_at = 0.0
        is_at_start_up_screen = False
        roster = get_roster(self._fleet)
        agents = (roster.find_in_terminal(stored.row) for stored in self._started if _get_kind(stored.task) == kind)
        for agent in filter(None, agents):
            status = decide_agent_phase(self._fleet, agent, self._now)
            if status.phase is Phase.NEEDS_YOU and status.cause in _SHARED_STOPS:
                is_at_start_up_screen |= is_starting_up(agent)
                request = find_command_request(agent)
                stop = _Stop(
                    status.since or self._now, status.cause is Cause.DIALOG, request.command if request else ""
                )
                stops[_identify_cause(agent, status)].append(stop)
            elif agent.check and agent.check.turn_ended_at is not None:
                finished_at = max(finished_at, agent.check.turn_ended_at)
        return _Peers(stops, finished_at, is_at_start_up_screen)


def _get_order(mark: TurnMark) -> float:
    return mark.number or float("inf")  # one without a number has only just ended


def _identify_cause(agent: AgentView, status: TaskStatus) -> tuple[str, str]:
    """Return the cause in words, and what tells it from others of its kind."""
    kinds = {agent.evidence.best_status_report.kind, *(request.kind for request in agent.all_requests)}
    if status.cause is Cause.DIALOG and PERMISSION in kinds:
        return _ASKS_PERMISSION, ""  # whatever each asks for, the cause is the permission mode
    return _SHARED_STOPS[status.cause], status.detail
