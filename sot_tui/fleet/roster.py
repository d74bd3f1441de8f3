"""Joins a fleet's registry entries, terminals and sessions into one `AgentView` for each agent. No I/O.

A fleet is joined once. The view of an agent whose data has not changed is the same object as in the roster before, so
it keeps its derived state, and `is` tells cheaply that nothing has changed.
"""

from collections.abc import Iterator, Mapping
from itertools import compress, count
from operator import attrgetter, is_not

from sot_tui.base.clock import parse_timestamp
from sot_tui.fleet import agent_keys
from sot_tui.fleet.agent_view import AgentView
from sot_tui.fleet.evidence import NO_ENTRY, NO_LINK
from sot_tui.fleet.lifecycle.records import StartedTask, identify_list
from sot_tui.fleet.planned.values import STARTING_NOTE, PlannedTask
from sot_tui.fleet.terminals import ACTIVE_PHASES, describe_how_program_ended
from sot_tui.fleet.turns.values import NO_TURN
from sot_tui.fleet.values.prompts import NO_QUEUE
from sot_tui.fleet.values.registry import RegistryEntry
from sot_tui.git.pulls.values import NO_PULL_REQUEST
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.fleet.values.mail import PeerQuestion
lazy from sot_tui.fleet.values.requests import PendingAgentRequest
lazy from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.git.checks.results import WorkCheck

# The fleet's "busy" fields change often and its "quiet" ones seldom. While the quiet ones stay, shortcuts apply.
_BUSY_FIELDS = ("rows", "sessions", "mail", "turns")
_QUIET_FIELDS = (
    "session_links",
    "requests",
    "snoozes",
    "queues",
    "pull_requests",
    "checks",
    "planned_tasks",
    "started_tasks",
    "decisions",
    "proposed_reviews",
)
JOINED_FIELDS = ("registry_entries", *_BUSY_FIELDS, *_QUIET_FIELDS)
"""The fields of the fleet that are shared out among the views."""
_read_busy_fields = attrgetter(*_BUSY_FIELDS)
_read_quiet_fields = attrgetter(*_QUIET_FIELDS, "host", "operator", "live_secs", "doubt_secs")
_read_place = attrgetter("host", "workspace_id", "root")
"""The fields of a registry entry that decide what is joined to it."""

_CACHED_REVISIONS = 3
_CACHED_MACHINES = 64
_recent: dict[tuple[str, str], tuple[tuple[Fleet, Roster], ...]] = {}
"""The newest rosters of each machine. A window's thread may be a revision or two behind the engine's."""


def get_roster(fleet: Fleet) -> Roster:
    """Return the agents of a fleet."""
    machine = (fleet.host, fleet.home)
    recent = _recent.get(machine, ())
    for known, roster in recent:
        if known is fleet:
            return roster
    if recent:
        _, latest = recent[0]
        roster = latest.advance_to(fleet)
    else:
        roster = Roster(fleet, {})
    if not recent and len(_recent) >= _CACHED_MACHINES:
        _recent.clear()
    _recent[machine] = ((fleet, roster), *recent[: _CACHED_REVISIONS - 1])
    return roster


def _with_kept_answer(session: Session | None, check: WorkCheck) -> Session | None:
    """Return the session with the task's own answer, if its last turn only replied to mail and changed no file."""
    end = check.turn_end
    if session and check.is_kept and end.answer and session.finished == check.turn_stamp:
        return session.replace(answer=end.answer, answer_end=end.answer_end)
    return session


def _find_asked_peers(fleet: Fleet) -> dict[str, list[tuple[PeerQuestion, float]]]:
    """Return `AgentView.asked_peers`, by the asker's address."""
    by_asker: dict[str, list[tuple[PeerQuestion, float]]] = {}
    for address, mail in fleet.mail.items():
        if not mail.asked:
            continue
        peer = fleet.registry_entries.get(address, NO_ENTRY)
        row = fleet.rows.get(peer.workspace_id)
        has_exited = describe_how_program_ended(row) and not (row and row.last_session)
        if has_exited or fleet.session_links.get(address, NO_LINK).gone:
            continue
        live_until = (parse_timestamp(peer.last_seen) or 0.0) + fleet.live_secs
        for question in mail.asked:
            by_asker.setdefault(question.asker, []).append((question, live_until))
    return by_asker


class Roster:
    """One machine's agents: the registered ones, then the other terminals, then the other sessions.

    It holds one `AgentView` for each, under its id and its wire key. Two threads may read a roster, so it never changes
    once it is in use: `advance_to` returns another.
    """

    def __init__(self, fleet: Fleet, earlier: Mapping[str, AgentView], *, is_rest_same: bool = False) -> None:
        """Join a fleet. The views in `earlier` are reused where they still hold.

        `is_rest_same` promises that only the registry and `_BUSY_FIELDS` have changed since they were joined.
        """
        self._fleet = fleet
        self._by_key: dict[str, AgentView] = {}
        self._agents: list[AgentView] = []
        # Both are built in reverse, so that the first of several with the same key wins.
        self._rows_by_address = {row.handle: row for row in reversed([*fleet.rows.values()]) if row.handle}
        self._stuck = {
            queue.stuck_agent_key: queue for queue in reversed([*fleet.queues.values()]) if queue.stuck_agent_key
        }
        self._rejections_below = {task_id: item for item in fleet.decisions.values() for task_id in item.followers}
        self._questions: dict[str, tuple[PendingAgentRequest, ...]] = {}
        for question in fleet.get_mail(fleet.operator).questions:
            asker = question.session if question.session in fleet.registry_entries else fleet.operator
            self._questions[asker] = (*self._questions.get(asker, ()), question)
        self._asked_peers = _find_asked_peers(fleet)
        self._starting = {task.folder: task for task in fleet.planned_tasks.values() if task.note == STARTING_NOTE}
        self._add_agents(earlier, is_rest_same=is_rest_same)
        self.planned = [
            earlier[key]
            if is_rest_same and key in earlier
            else self._join(key, NO_ENTRY, None).replace(planned_task=task)
            for key, task in fleet.planned_tasks.items()
            if not self._has_terminal(task)
        ]
        """The planned tasks. They can be found and are listed, but iteration leaves them out."""
        self._by_key |= {task.id: task for task in self.planned}

    def _has_terminal(self, task: PlannedTask) -> bool:
        """Return whether a task that is being started already has its terminal, whose line then replaces the task's."""
        rows = self._fleet.rows.values() if task.note == STARTING_NOTE else ()
        in_folder = (row for row in rows if row.root == task.folder and row.task_first_line)
        # A stopped terminal in its worktree is from a failed attempt. In the project's folder, it is an earlier task's.
        return any(task.has_worktree or row.phase in ACTIVE_PHASES for row in in_folder)

    @property
    def listed(self) -> list[AgentView]:
        """Everything that has a line in the list."""
        return self._agents + self.planned

    def __iter__(self) -> Iterator[AgentView]:
        return iter(self._agents)

    def find(self, key: str) -> AgentView | None:
        """Return the agent with this id, address or conversation key, or None if it is gone."""
        agent = self._by_key.get(key)
        if agent is None and agent_keys.is_conversation_key(key):
            for holder, session in self._fleet.sessions.items():
                if agent_keys.make_conversation_key(session) == key:
                    return self._by_key.get(holder)
        return agent

    def find_in_terminal(self, row: str) -> AgentView | None:
        return self._by_key.get(agent_keys.make_terminal_agent_id(row))

    def find_live_address_in_terminal(self, row: str, now: float) -> str:
        """Return the address of the live agent that has joined in a terminal, or "" if there is none.

        An entry with status `spawning` does not count, even though the daemon keeps its heartbeat fresh.
        """
        joined = (agent for agent in self if agent.entry.workspace_id == row and agent.entry.status != "spawning")
        return next((agent.address for agent in joined if agent.is_local and agent.is_live(now)), "")

    def at_address(self, address: str) -> AgentView:
        """Return the agent with this mail address. If there is none, return one that has never been seen."""
        return (
            self._by_key[address]
            if address in self._fleet.registry_entries
            else self._join(address, RegistryEntry(address), None)
        )

    def refresh(self, agent: AgentView) -> AgentView:
        """Return the current view of an agent from an earlier roster. If it is gone, it has no terminal or session."""
        return self.find(agent.wire_key) or self.find(agent.id) or self._join(agent.wire_key, agent.entry, None)

    def advance_to(self, fleet: Fleet) -> Roster:
        """Return the roster of another revision of the fleet, which is this one if no agent's data has changed."""
        is_rest_same = _read_quiet_fields(fleet) == _read_quiet_fields(self._fleet)
        if is_rest_same and _read_busy_fields(fleet) == _read_busy_fields(self._fleet):
            if fleet.registry_entries is self._fleet.registry_entries:
                return self
            # A shallow copy: the other thread may still be reading this roster.
            patched = object.__new__(Roster)
            vars(patched).update(vars(self))
            if patched._replace_entries(fleet):
                return patched
        return Roster(fleet, self._by_key, is_rest_same=is_rest_same)

    def _replace_entries(self, fleet: Fleet) -> bool:
        """Take over new statuses and heartbeats, the most frequent change. Return False if a new join is needed."""
        before = self._fleet.registry_entries
        self._fleet = fleet
        if list(before) != list(fleet.registry_entries):
            return False
        entries = list(fleet.registry_entries.values())
        self._agents = self._agents.copy()
        self._by_key = self._by_key.copy()
        # These iterators find the positions of the replaced entries without a Python loop over all of them.
        for position in compress(count(), map(is_not, entries, before.values(), strict=False)):
            agent = self._agents[position]
            entry = entries[position]
            if _read_place(entry) != _read_place(agent.entry) or agent.mail.asked:  # its askers follow its heartbeat
                return False
            if entry != agent.entry:
                agent = agent.replace(entry=entry)
                self._agents[position] = agent
                self._by_key[agent.wire_key] = self._by_key[agent.id] = agent
        return True

    def _add_agents(self, earlier: Mapping[str, AgentView], *, is_rest_same: bool) -> None:
        """Add a view for each agent, reusing the one from `earlier` if nothing about the agent has changed."""
        for key, entry, row in self._iter_sources():
            agent = earlier.get(key)
            # A shortcut for long registries, in which most agents are only an entry and an inbox.
            if agent is None or not is_rest_same or row or not self._is_unchanged_bare_entry(agent, key, entry):
                joined = self._join(key, entry, row)
                if agent is None or agent != joined:  # an equal view is kept, with the state that it has cached
                    agent = joined
            self._agents.append(agent)
            self._by_key[key] = self._by_key[agent.id] = agent

    def _iter_sources(self) -> Iterator[tuple[str, RegistryEntry, RowSnapshot | None]]:
        """Yield each agent's wire key, registry entry and terminal. Those added meanwhile are not yielded again."""
        fleet = self._fleet
        for address, entry in fleet.registry_entries.items():
            row = fleet.rows.get(entry.workspace_id) if entry.workspace_id else self._rows_by_address.get(address)
            yield address, entry, row if row and fleet.is_local(entry) else None
        for row in fleet.rows.values():
            key = agent_keys.make_terminal_agent_id(row.id)
            if key not in self._by_key:
                yield key, NO_ENTRY, row
        for key in fleet.sessions:
            if agent_keys.is_conversation_key(key) and key not in self._by_key:
                yield key, NO_ENTRY, None

    def _is_unchanged_bare_entry(self, earlier: AgentView, key: str, entry: RegistryEntry) -> bool:
        """Return whether an agent had and has only a registry entry and an inbox, and neither has changed."""
        if earlier.entry is not entry and earlier.entry != entry:
            return False
        if earlier.mail != self._fleet.get_mail(key) or earlier.recorded_turn != self._fleet.turns.get(key, NO_TURN):
            return False
        if earlier.row or earlier.session or earlier.mailed_questions or key in self._questions:
            return False
        if earlier.asked_peers or key in self._asked_peers:
            return False
        return not (self._fleet.sessions and self._find_session(key, entry))

    def _join(self, key: str, entry: RegistryEntry, row: RowSnapshot | None) -> AgentView:
        """Build the view of one agent from its registry entry and terminal, and all that the fleet has for them."""
        fleet = self._fleet
        is_local = entry is NO_ENTRY or fleet.is_local(entry)
        if row and row.last_session:  # a resting agent has no process, and is shown with the session that it had
            session: Session | None = row.last_session
        else:
            session = self._find_session(key, entry) if is_local else None
        # If several registry entries name one terminal, the first is its agent.
        is_terminals_agent = row and not self.find_in_terminal(row.id)
        agent_id = agent_keys.make_terminal_agent_id(row.id) if row and is_terminals_agent else key
        link = fleet.session_links.get(key, NO_LINK) if is_local else NO_LINK
        host = fleet.host if entry is NO_ENTRY else entry.host
        is_user = key == fleet.operator
        mail = fleet.get_mail(key)
        mailed_questions = self._questions.get(key, ())
        requests = self._find_requests(session) if session else ()
        snooze = fleet.snoozes.get(key)
        stuck_queue = self._stuck.get(key)
        queue = fleet.queues.get(agent_keys.make_queue_key(row, session), NO_QUEUE) if fleet.queues else NO_QUEUE
        agent = AgentView(  # by position, which is faster
            agent_id,
            key,
            entry,
            row,
            session,
            link,
            host,
            is_local,
            is_user,
            mail,
            mailed_questions,
            requests,
            snooze,
            fleet.live_secs,
            fleet.doubt_secs,
            stuck_queue,
            queue,
            NO_PULL_REQUEST,
        )
        if key in self._asked_peers:
            agent = agent.replace(asked_peers=tuple(self._asked_peers[key]))
        if agent.id in fleet.turns:
            agent = agent.replace(recorded_turn=fleet.turns[agent.id])
        review = fleet.proposed_reviews.get(key)
        if review and review.is_from(agent.address, agent.workspace_id):
            agent = agent.replace(proposed_review=review)
        if agent.id in fleet.checks:
            check = fleet.checks[agent.id]
            agent = agent.replace(check=check, session=_with_kept_answer(session, check))
        if row and is_terminals_agent and (started := self._find_started_task(agent.id, row)):
            agent = agent.replace(task=started)
        if fleet.decisions and is_local and not agent.is_user and agent.task_id in fleet.decisions:
            agent = agent.replace(decision=fleet.decisions[agent.task_id])
        if self._rejections_below and is_local and not agent.is_user:
            agent = agent.replace(rejection_below=self._rejections_below.get(agent.task_id))
        if fleet.pull_requests and is_local and not agent.is_user:
            return agent.replace(pull_request=fleet.pull_requests.get(agent.work_folder, NO_PULL_REQUEST))
        return agent

    def _find_started_task(self, agent_id: str, row: RowSnapshot) -> StartedTask | None:
        task = self._starting.get(row.root) if row.task_first_line else None
        if task:  # its terminal is stored with it only once the start is complete
            return StartedTask(task.id, identify_list(task), is_looked_after=True, prompt_id=task.prompt_id)
        return self._fleet.started_tasks.get(agent_id)

    def _find_session(self, key: str, entry: RegistryEntry) -> Session | None:
        terminal = entry.workspace_id
        return self._fleet.sessions.get(agent_keys.make_terminal_agent_id(terminal) if terminal else key)

    def _find_requests(self, session: Session) -> tuple[PendingAgentRequest, ...]:
        requests = self._fleet.requests.values()
        return tuple(
            request for request in requests if request.session == session.id and request.pid in {0, session.pid}
        )
