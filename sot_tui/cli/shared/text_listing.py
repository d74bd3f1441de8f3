"""Formats this machine's part of `sot-tui list` for a model or a script. Each agent has one entry.

Scripts rely on the first two lines of a registered agent's entry, which are those of the protocol's shell client
(VRB-11). All else that we know goes on further lines:

      @docs               mac          docs           live         []  <- me
        [idle] · just now
        docs · Explain refunds  (Codex)

A model gets one line for each agent, which needs no legend:

    @docs: Codex in /src/docs; [idle] · just now; title: Explain refunds  <- me

A sandbox hides the engine and the other processes. A state is then marked as a last report, or as unknown.
"""

import os
from functools import cached_property
from typing import Any

from sot_tui.agents import catalog
from sot_tui.base.clock import format_age, parse_timestamp
from sot_tui.base.jsonline import get_str
from sot_tui.base.text import sanitize_line, sanitize_line_for_stdout
from sot_tui.cli.shared import fleet_snapshot
from sot_tui.comm import registry
from sot_tui.comm.registry import Registry
from sot_tui.fleet import labels
from sot_tui.fleet.evidence import NONE, PROCESS, REGISTRY, DerivedAgentState
from sot_tui.fleet.notice_policy import find_stalled_mail
from sot_tui.fleet.planned.values import STARTING_NOTE, PlannedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.states import State
lazy from sot_tui.cli.shared.sibling_list import format_sibling_tasks
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.lifecycle.phases import UNKNOWN_PHASE, Cause, Phase
lazy from sot_tui.fleet.lifecycle.status import get_task_status, is_phase_unknown
lazy from sot_tui.fleet.planned.siblings import find_own_task
lazy from sot_tui.fleet.planned.task_file import StoredTask
lazy from sot_tui.fleet.reading.stored_terminals import StoredAgent, read_stored_agents
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.identity.session_identity import SessionIdentity

_TERMINAL_HEADING = "Agents by address, machine and project (live: seen recently; stale: not):"
_ADDRESS_ADVICE = "Ask the agent to run that. For Claude Code, run sot-tui setup and restart it."
_USERS_MOVE = " (it waits for your user, not for you)"
_UNKNOWN_STATE = f"    [{State.SILENT.value}] its state is unknown from here"


class TextListing:
    """The entries of one listing. `is_for_model` chooses the form for a model over that for a script."""

    def __init__(
        self, home: CommHome, fleet: Fleet, snapshot: Registry, caller: SessionIdentity, *, is_for_model: bool
    ) -> None:
        self._home = home
        self._fleet = fleet
        self._snapshot = snapshot
        self._is_for_model = is_for_model
        self._now = home.clock.now()
        self._marks = fleet_snapshot.read_user_given_agent_names(home)
        self._is_terminal = os.isatty(1)
        self._is_sandboxed = not os.access(home.path, os.W_OK)
        roster = get_roster(fleet)
        self._registered = [roster.at_address(handle) for handle in snapshot.entries_by_handle]
        unregistered = [agent for agent in roster if not agent.is_registered]
        # A session whose process cannot be seen is not joined to its address, although its conversation is the same.
        conversations = {agent.link.session for agent in self._registered} - {""}
        self._unjoined = {
            agent.session.id: agent
            for agent in unregistered
            if agent.session and agent.session.elsewhere and agent.is_bare_session and agent.session.id in conversations
        }
        self._unregistered = [agent for agent in unregistered if agent not in self._unjoined.values()]
        self._me = self._find_caller(caller)

    def format(self) -> str:
        """Return the registered agents, the caller's fellow tasks, the agents without an address, and planned tasks."""
        siblings = self._list_sibling_tasks()
        sibling_agents = [self._find_agent_of_task(sibling) for sibling in siblings]
        sibling_ids = {sibling.task.id for sibling in siblings}
        lines = [self._format_title()]
        for agent in self._registered:
            if agent not in sibling_agents:
                lines += self._format_agent(agent)
        if not self._registered:
            lines.append("  (none)")
        if siblings:
            entries = [self._format_agent(agent) if agent else [] for agent in sibling_agents]
            lines += format_sibling_tasks(siblings, entries)
        others = [agent for agent in self._unregistered if agent not in sibling_agents]
        if others:
            lines.append("on this machine, without an address (no messages until they run sot-tui join):")
        for agent in others:
            lines += self._format_agent(agent)
        if others and self._is_terminal:
            lines.append(_ADDRESS_ADVICE)
        planned = [task for task in self._list_waiting_tasks() if task.id not in sibling_ids]
        if planned:
            lines.append("planned:")
            lines += map(self._format_planned_task, planned)
        return "\n".join(map(sanitize_line_for_stdout, lines)) + "\n\n"

    def _format_agent(self, agent: AgentView) -> list[str]:
        label = self._build_label(agent)
        if self._is_for_model:
            return [self._format_for_model(agent, label)]
        heading = self._format_heading(agent, label)
        lines = [f"{heading}  <- me" if agent is self._me else heading, self._format_state(agent)]
        if label.title or label.place or label.agent:
            location = f"  ({label.kind_and_location})" if label.kind_and_location else ""
            lines.append(sanitize_line(f"    {label.name_and_title}{location}"))
        if phase := _describe_phase(self._fleet, agent, self._now):
            lines.append(f"    task: {phase}")
        if self._is_terminal and agent.is_registered and (stall := find_stalled_mail(self._fleet, agent, self._now)):
            lines.append(f"    a message waits: {stall.reason}")
        return lines

    def _find_agent_of_task(self, stored: StoredTask) -> AgentView | None:
        if stored.row:
            return self._find_in_terminal(stored.row)
        return self._find_starting_agent(stored.task)

    # -- Who is who ----------------------------------------------------------------------------------------------------

    def _list_local_agents(self) -> list[AgentView]:
        return [agent for agent in (*self._registered, *self._unregistered) if agent.is_local]

    def _find_in_terminal(self, row: str) -> AgentView | None:
        return next((agent for agent in self._list_local_agents() if agent.workspace_id == row), None)

    def _find_caller(self, caller: SessionIdentity) -> AgentView | None:
        """Return the entry to mark. The mark grants nothing, so in a sandbox the caller's variables are believed."""
        if caller.row and caller.refusal:
            return self._find_in_terminal(caller.row) if self._is_sandboxed else None
        by_address = next((agent for agent in self._registered if agent.address == caller.name), None)
        if self._is_sandboxed and not caller.row:
            # The caller's own identity file is found by its processes, so its address may be from the shared one.
            return _find_own_conversation(self._list_local_agents()) or by_address
        if by_address or caller.refusal:
            return by_address
        in_terminal = (agent for agent in self._unregistered if agent.row and agent.row.id == caller.row)
        return next(in_terminal, None) or _find_own_conversation(self._unregistered)

    def _list_sibling_tasks(self) -> tuple[StoredTask, ...]:
        if not self._fleet.started_tasks:
            return ()
        task = find_own_task(self._home, os.environ)
        return task.siblings if task else ()

    def _list_waiting_tasks(self) -> list[PlannedTask]:
        """Return the planned tasks that have no entry as an agent yet."""
        tasks = (agent.planned_task for agent in get_roster(self._fleet).planned)
        return [task for task in tasks if task and not self._find_starting_agent(task)]

    def _find_starting_agent(self, task: PlannedTask) -> AgentView | None:
        """A task is stored with its terminal only once its start is complete. Until then its worktree tells."""
        if task.note != STARTING_NOTE or not task.has_worktree:
            return None
        return next((agent for agent in self._list_local_agents() if agent.root == task.folder), None)

    def _build_label(self, agent: AgentView) -> labels.AgentLabel:
        """Return an agent's label. Where the fleet lacks its program and title, they are taken from files."""
        label = labels.build_agent_label(self._fleet, agent, self._marks)
        if label.agent or agent.row or agent.is_user or not agent.is_local:
            return label
        unjoined = self._unjoined.get(agent.link.session)
        if unjoined:
            known = labels.build_agent_label_from_unique_name(unjoined, label.name, label.title)
            return label.replace(agent=known.agent, title=known.title)
        stored = self._stored_agents.get(agent.workspace_id) if agent.workspace_id else None
        return label.replace(agent=stored.kind, title=label.title or stored.title) if stored else label

    @cached_property
    def _stored_agents(self) -> dict[str, StoredAgent]:
        return read_stored_agents(self._home.disk, os.environ, self._fleet.host)

    # -- The lines -----------------------------------------------------------------------------------------------------

    def _format_title(self) -> str:
        if self._is_for_model:
            return "Agents:"
        return _TERMINAL_HEADING if self._is_terminal else f"sot-comm agents  ({self._home.registry_path}):"

    def _format_for_model(self, agent: AgentView, label: labels.AgentLabel) -> str:
        name = f"@{agent.address}" if agent.is_registered else label.name
        if agent.is_user:
            return f"{name}: your user"
        kind = label.kind or "an agent"
        folder = agent.work_folder or agent.root or "an unknown folder"
        place = f"in {folder}" if agent.is_local else f"in {folder} on {label.machine}"
        facts = [f"{kind} {place}", self._format_state(agent).strip()]
        if agent.is_registered and not self._is_live(agent):
            facts.append("offline, so it takes no messages")
        if label.title:
            facts.append(f"title: {_drop_cut_word(label.title)}")
        if phase := _describe_phase(self._fleet, agent, self._now, is_for_model=True):
            facts.append(f"task: {phase}")
        line = sanitize_line(f"{name}: {'; '.join(facts)}")
        return f"{line}  <- me" if agent is self._me else line

    def _format_heading(self, agent: AgentView, label: labels.AgentLabel) -> str:
        if not agent.is_registered:
            return f"  {sanitize_line(label.name):<19} {sanitize_line(agent.root)}"
        entry = self._snapshot.entry(agent.address) or {}
        liveness = "live" if self._is_live(agent) else _format_staleness(entry, self._now)
        heading = _format_registry_entry(agent.address, entry, liveness)
        return heading.removesuffix("[]").rstrip() if self._is_terminal else heading  # an empty list of topics

    def _is_live(self, agent: AgentView) -> bool:
        # A heartbeat outlasts its agent by up to ten minutes.
        has_ended = agent.status(self._now).reported is State.ENDED and not self._is_terminal_hidden(agent)
        return registry.is_entry_recently_seen(self._snapshot.entry(agent.address) or {}, self._now) and not has_ended

    def _is_terminal_hidden(self, agent: AgentView) -> bool:
        """Return whether an agent runs in one of our terminals, of which the fleet knows nothing."""
        may_lack_terminals = self._fleet.are_terminals_unknown or self._is_sandboxed
        return may_lack_terminals and agent.is_local and bool(agent.workspace_id) and agent.row is None

    def _format_state(self, agent: AgentView) -> str:
        """An agent that has stopped reporting shows its last known state. Its heading marks it "stale"."""
        if agent.is_user:
            return f"    [{State.YOU.value}]"
        status = agent.status(self._now)
        if status.reported is State.SILENT and not agent.is_local:
            return "    [idle]"  # the default without evidence, and what other clients print
        if status.reported is State.ELSEWHERE and self._is_sandboxed:  # it is the caller that is in a container
            return _UNKNOWN_STATE
        is_hidden = self._is_terminal_hidden(agent) or agent.link.session in self._unjoined
        # A finished task has no process either, and only its terminal tells it from an agent that has ended.
        if is_hidden and status.source in {NONE, PROCESS}:
            return _UNKNOWN_STATE
        return format_status_line(status, self._now, is_last_report=is_hidden and status.source == REGISTRY)

    def _format_planned_task(self, task: PlannedTask) -> str:
        program = labels.spell_agent_kind(task.agent)
        return sanitize_line(f"  {task.listed_as:<32} {task.describe_wait(self._now)}  ({program})")


def _find_own_conversation(agents: list[AgentView]) -> AgentView | None:
    """Return the agent whose conversation this process's variables name."""
    own_ids = {os.environ.get(definition.session_variable) for definition in catalog.BUILT_IN.values()} - {None, ""}
    for agent in agents:
        conversation = agent.session.id if agent.session else agent.link.session
        if conversation in own_ids:
            return agent
    return None


def _drop_cut_word(title: str) -> str:
    whole_words, space, _ = title.rpartition(" ")
    return f"{whole_words} …" if space and title.endswith("…") else title


def _describe_phase(fleet: Fleet, agent: AgentView, now: float, *, is_for_model: bool = False) -> str:
    """Return the phase of an agent's task; "" if it has no task.

    The state alone would mislead: an agent is `done` also when its work has failed the check. Scripts search the
    listing for addresses and states, so this quotes nothing from an agent or a check.
    """
    if not fleet.has_task_records:
        return ""
    task = get_task_status(fleet, agent, now)
    if task is None:
        return UNKNOWN_PHASE if is_phase_unknown(fleet, agent) else ""
    if is_for_model and not agent.task:  # the phase is that of its folder's work, which may be another agent's
        return ""
    is_obvious = task.cause in {Cause.TURN, Cause.CHECK, Cause.ACCEPTED, Cause.REJECTED}
    reason = "" if is_obvious else f", because it {task.cause.value}"
    remark = _USERS_MOVE if is_for_model and task.phase in {Phase.TO_REVIEW, Phase.NEEDS_YOU} else ""
    return f"{task.phase.label}{reason}{remark}"


def _format_registry_entry(handle: str, entry: dict[str, Any], liveness: str) -> str:
    expertise = entry.get("expertise")
    topics = "/".join(str(item) for item in expertise) if isinstance(expertise, list) else ""
    return f"  @{handle:<18} {get_str(entry, 'host'):<12} {get_str(entry, 'repo'):<14} {liveness:<12} [{topics}]"


def _format_staleness(entry: dict[str, Any], now: float) -> str:
    last_seen = parse_timestamp(entry.get("last_seen"))
    return "stale" if last_seen is None else f"stale {max(0, int(now - last_seen))}s"


def format_status_line(status: DerivedAgentState, now: float, *, is_last_report: bool = False) -> str:
    is_from_registry = (bool(status.fact) and not status.is_from_answer) or status.source == REGISTRY
    summary = status.summary if is_from_registry else sanitize_line(status.summary)
    line = f"    [{status.reported.value}]"
    if summary:
        line += f" {summary}"
    if is_last_report:
        line += " (its last report; unknown since)"
    if status.since is not None:
        line += f" · {_format_time_ago(now - status.since)}"
    return line


def _format_time_ago(seconds: float) -> str:
    return f"{format_age(seconds)} ago" if seconds >= 60 else "just now"
