"""Decides which main screen actions are possible now, which of them get a key hint, and how hints are labelled."""

from collections.abc import Sequence

from sot_tui.comm.names import is_valid_handle
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.wording import needs_a_look
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.planned.permissions import list_identical_requests
from sot_tui.fleet.status.attention import AttentionReason, get_attention_item_ignoring_snooze
from sot_tui.fleet.status.stopped_agents import list_local_interrupted_agents, list_local_usage_limited_agents
from sot_tui.fleet.values.states import State
from sot_tui.keys.everyday import EVERYDAY_ACTIONS
from sot_tui.screens.actions import UserAction, key_label_for
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.list import accepted, pane_actions, replying, wording
from sot_tui.screens.machines.outage import format_no_waiting_agents_text
from sot_tui.screens.merges import obstacle_text
from sot_tui.screens.planned import wording as planned
from sot_tui.screens.prompts.recipients import can_write_to, explain_why_cannot_write_to
from sot_tui.screens.reviews import status_text
lazy from sot_tui.fleet.evidence import DerivedAgentState
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.screens.list.answering import QuestionAnswerer
lazy from sot_tui.screens.list.seen import SeenWorkTracker
lazy from sot_tui.screens.list.selection import AgentSelection
lazy from sot_tui.screens.terminals.pane import AgentPane

ON_SELECTED_MACHINE = frozenset(
    {
        "new_agent",
        "compose",
        "broadcast",
        "continue_agents",
        "account",
        "history",
        "finished_work",
        "locks",
        "events",
        "set_up_terminals",
        "set_up_phone",
    }
)
"""Actions that are about a machine rather than an agent. They apply to the selected agent's machine."""
# The sets below group the actions by what they need. The reading actions also work on a conversation that has no
# terminal, and those in `_FOR_MARKED` apply to the marked agents, if any, instead of the selected one.
_READING = frozenset({"scroll_back", "to_terminal", "zoom", "switch_view"})
_NEED_TERMINAL = frozenset({"end", "run_again", "type"}) | _READING
_FOR_MARKED = frozenset({"reply", "end"})
_NEED_AGENT = _NEED_TERMINAL | {"reply", "queue", "shell", "mark", "rename", "pin", "changes", "merge", "mark_seen"}
_NEED_AGENT |= {"interrupt", "review", "feedback"}
_NEED_LINE = _NEED_AGENT | {"copy", "open", "snooze", "answer", "allow_all", "details"}
_NEED_CONNECTION = (_NEED_LINE - {"mark", "rename", "pin", "details", "copy"}) | ON_SELECTED_MACHINE
_MOST_USEFUL = {
    State.BLOCKED: "allow_all open next_waiting reply snooze",
    State.DONE: "reply changes merge mark_seen open next_waiting",
    State.ERROR: "open reply next_waiting snooze",
    State.LIMITED: "account open next_waiting",
    State.INTERRUPTED: "run_again open next_waiting",
    State.WORKING: "open queue next_waiting reply changes",
    State.WAITING: "open queue next_waiting reply changes",
    State.IDLE: "open queue next_waiting reply changes merge",
    State.ENDED: "run_again end changes merge",
    State.STALE: "end messages",
    State.YOU: "messages",
}
"""The actions that get room in the key line first, in each state. Hints for impossible actions are left out."""


class ActionAvailability:
    """Checks whether actions from `actions.TABLE` apply to the selected agent. It has no side effects.

    Every `explain_why_…` and `_why_…` method returns a sentence for the status line if the action is refused, and "" if
    it is possible. A `line` is an entry of the agent list: an agent, a planned task, or the user's own inbox.
    """

    def __init__(
        self,
        selection: AgentSelection,
        pane: AgentPane,
        seen: SeenWorkTracker,
        answerer: QuestionAnswerer,
    ) -> None:
        self._selection = selection
        self._pane = pane
        self._seen = seen
        self._answerer = answerer

    def list_planned_targets(self, name: str) -> list[AgentListEntry]:
        """Return the planned tasks that an action applies to. Empty if it is about agents."""
        selection = self._selection
        if name not in planned.ACTION_LABELS:
            return []
        lines: Sequence[AgentListEntry | None] = [selection.selected_entry]
        if name in _FOR_MARKED and selection.marked_entries:
            lines = selection.marked_or_selected_entries
        tasks = [line for line in lines if line and line.agent.planned_task]
        # One agent among the marked entries makes it an action on agents.
        return tasks if len(tasks) == len(lines) else []

    def find_task_to_reject(self) -> AgentListEntry | None:
        """Return the selected task if the key that ends agents rejects it first.

        That is a task of a plan which waits for a decision or for its pull request. An agent that the user started by
        hand is ended at once, and so is one at a dialog, because rejecting would stop its turn unconfirmed.
        """
        selection = self._selection
        line = selection.selected_entry
        machine = selection.selected_agent_machine_state
        if line is None or selection.marked_entries or self._pane.is_entered:
            return None
        if line.agent.work_folder in machine.fleet.missing_folders:
            return None  # a rejection is about files, so the key goes on to offer Discard
        is_waiting = line.awaits_decision and line.state is not State.BLOCKED
        is_sent = line.task_status is not None and line.task_status.cause is Cause.PULL_REQUEST
        return line if line.agent.task and (is_waiting or is_sent) else None

    def explain_why_action_unavailable(self, name: str) -> str:
        """Return why an action is refused. Empty if it is possible."""
        selection = self._selection
        line = self._selection.selected_entry
        # These cases need no selected agent that is running, so they come before the checks that demand one.
        if self.list_planned_targets(name) and not selection.selected_agent_machine_state.outage:
            return ""
        if (name == "merge" and selection.entries_to_merge) or (name == "changes" and self._can_open_next_task(line)):
            return ""
        if name == "undo" and accepted.is_rejected(line):
            return ""
        if name == "shell" and (line is None or line.agent.is_local or line.agent.is_user):
            return self._why_unavailable_for_agents("new_agent")  # without an agent's folder, it opens in the project
        if name in {"move_up", "move_down"}:
            return "Select a planned task first"
        is_about_line = name in _NEED_LINE - {"mark"} and not (name in _FOR_MARKED and selection.marked_entries)
        if line and line.agent.planned_task and is_about_line and not selection.selected_agent_machine_state.outage:
            return planned.explain_not_started(line.caption)
        return self._why_unavailable_for_agents(name)

    def _can_open_next_task(self, line: AgentListEntry | None) -> bool:
        """Return whether the changes screen opens although the selected line has no folder."""
        machine = self._selection.selected_agent_machine_state
        if line is None or line.agent.is_user:
            return any(other.awaits_decision for other in machine.dashboard.all_agents.entries.values())
        return line.awaits_decision and not machine.outage

    def _why_unavailable_for_agents(self, name: str) -> str:
        """Check the connection and the actions that need no particular agent, then the marked or selected agents."""
        machine_state = self._selection.selected_agent_machine_state
        selection = self._selection
        line = self._selection.selected_entry
        # Marked agents may be on other machines, so an outage of the selected one does not decide for them.
        if machine_state.outage and name in _NEED_CONNECTION and not (name in _FOR_MARKED and selection.marked_entries):
            return f"{machine_state.outage.format_headline_and_reason(machine_state.dashboard.now())}. Nothing was sent"
        if name in {"continue_agents", "account"}:
            return self._why_usage_limit_action_unavailable(name)
        if name == "next_waiting" and not selection.find_next_waiting_agent(shown_only=True):
            if selection.find_next_waiting_agent(shown_only=False):
                return f"The filter hides those who need you; {key_label_for('back')} shows all"
            return format_no_waiting_agents_text(machine_state)
        if name == "tool_calls" and not self._pane.shows_conversation:
            return f"No conversation is shown. Press {key_label_for('switch_view')} to see it"
        if name == "undo" and not self._seen.can_undo:
            return "There is nothing to undo"
        if name in _FOR_MARKED and selection.marked_entries:
            return self._why_unavailable_for_marked_agents(name)
        return self._why_unavailable_for_selected_agent(name, line)

    def _why_unavailable_for_selected_agent(self, name: str, line: AgentListEntry | None) -> str:
        if name not in _NEED_LINE or (name == "reply" and self._answerer.free_text_key_hint_label):
            return ""
        if line is None or (line.state is State.YOU and name in _NEED_AGENT):
            return "Select an agent first"
        if name in _NEED_TERMINAL:
            return self._why_terminal_action_unavailable(name, line)
        return self._why_agent_action_unavailable(name, line)

    def _why_unavailable_for_marked_agents(self, name: str) -> str:
        """Refuse `end` only if no marked agent can be ended, but `reply` if even one of them cannot be reached."""
        local = self._selection.selected_agent_machine_state.dashboard.local
        marked = self._selection.marked_or_selected_entries
        if name == "end":
            reasons = [self.explain_why_agent_cannot_be_ended(line) for line in marked]
            if all(reasons):
                return f"No marked agent can be ended: {reasons[0]}"
        unreachable = [line.identity for line in marked if name == "reply" and not can_write_to(line)]
        if unreachable:
            return (
                f"{local.format_agent_names(unreachable)} cannot get messages yet. "
                f"Press {key_label_for('mark')} to unmark"
            )
        return ""

    def explain_why_agent_cannot_be_ended(self, line: AgentListEntry) -> str:
        """Return a sentence that says why this agent can be neither ended nor removed, or "" if it can."""
        machine = self._selection.selected_agent_machine_state.dashboard.get_machine(line)
        fleet = machine.fleet
        agent = line.agent
        if machine.outage:
            return f"{line.caption}: {machine.outage.format_headline_and_reason(machine.dashboard.now())}"
        if not fleet.is_host:
            return f"{line.caption}: {fleet.read_only_reason}"
        if agent.planned_task:
            return f"{line.caption} has not started; remove planned tasks on their own"
        # An agent in one of our terminals can be ended. Of the others, only a dead one's registration can be removed.
        if agent.row or (agent.is_registered and not agent.is_live(machine.now())):
            return ""
        return wording.describe_where_agent_runs(line)

    def _why_usage_limit_action_unavailable(self, name: str) -> str:
        """Check `continue_agents`, which needs a stopped agent, or `account`, which needs one started here."""
        fleet = self._selection.selected_agent_machine_state.fleet
        now = self._selection.selected_agent_machine_state.now()
        line = self._selection.selected_entry
        if name == "continue_agents":
            stopped = self._list_usage_limited_agent_states() or list_local_interrupted_agents(fleet, now)
            can_retry = line and line.agent.status(now).is_temporary_stop
            if any(entry.agent.status(now).is_logged_out for entry in self._list_failed_entries()):
                return ""
            return "" if stopped or can_retry else "No agent on this machine is interrupted or stopped by a limit"
        row = line.agent.row if line else None
        return "" if row and row.is_agent else "Select an agent that was started here"

    def _list_failed_entries(self) -> list[AgentListEntry]:
        entries = self._selection.selected_agent_machine_state.agents_on_this_machine.entries
        return [line for line in entries.values() if line.state is State.ERROR]

    def _list_usage_limited_agent_states(self) -> list[DerivedAgentState]:
        """Return the state of each agent on the selected machine that a usage limit has stopped."""
        machine = self._selection.selected_agent_machine_state
        # Usually no agent is limited, and the cached entries tell that sooner than the fleet does.
        if not any(line.state is State.LIMITED for line in machine.agents_on_this_machine.entries.values()):
            return []
        return [agent.status(machine.now()) for agent in list_local_usage_limited_agents(machine.fleet, machine.now())]

    def _why_agent_action_unavailable(self, name: str, line: AgentListEntry) -> str:
        """Check an action that needs a selected entry but no terminal."""
        fleet = self._selection.selected_agent_machine_state.fleet
        agent = line.agent
        if name == "answer":
            return self._answerer.explain_why_cannot_answer(line)
        if name == "allow_all":
            return "" if len(list_identical_requests(fleet, agent)) > 1 else "No other task asks for the same command"
        if name == "merge" and agent.is_setting_up:
            return f"{line.caption} is still being set up, so it has nothing to merge"
        if name == "queue":
            return "" if agent.queue.prompts else f"No prompts are queued for {line.caption}"
        if name == "reply":
            return self._why_cannot_reply(line)
        if name == "mark_seen" and not self._seen.has_unseen_work(line):
            return f"{line.caption} has no finished work to mark as seen"
        if name == "snooze":
            return self._why_cannot_be_snoozed(line)
        if name in {"shell", "changes", "feedback", "review"} and not (agent.is_local and (agent.root or agent.row)):
            return f"{line.caption} has no folder on this machine"
        return self._why_address_cannot_be_copied(line) if name == "copy" else ""

    def _why_cannot_reply(self, line: AgentListEntry) -> str:
        if line.agent.row and line.agent.row.is_held:
            return f"{line.caption} is held. Press {key_label_for('run_again')} to run it again"
        return explain_why_cannot_write_to(line)

    def _why_cannot_be_snoozed(self, line: AgentListEntry) -> str:
        machine = self._selection.selected_agent_machine_state
        now = machine.now()
        if line.agent.status(now).has_usage_limit_reset(now):
            return f"Its limit has reset. Press {key_label_for('continue_agents')} to continue"
        if get_attention_item_ignoring_snooze(machine.fleet, line.agent, now):
            return ""
        return f"Press {key_label_for('mark_seen')} to mark it as seen" if line.why else "There is nothing to snooze"

    def _why_address_cannot_be_copied(self, line: AgentListEntry) -> str:
        if not line.agent.is_registered:
            return f"{line.caption} has no address"
        return "" if is_valid_handle(line.agent.address) else "That is not a valid address"

    def _why_terminal_action_unavailable(self, name: str, line: AgentListEntry) -> str:
        """Check an action that normally needs the agent to run in one of the daemon's terminals."""
        agent = line.agent
        row = line.agent.row
        has_conversation = bool(transcript_for_agent(self._selection.selected_agent_machine_state.dashboard, line))
        has_other_view = has_conversation or (row is not None and line.has_result)
        if name == "switch_view" and not has_other_view:
            if row and row.is_agent and agent.end_reason:  # only a running session tells where its log is
                return f"{line.caption} is not running. Press {key_label_for('history')} to look for its conversation"
            return f"{line.caption} has no conversation to show"
        if row is None:
            # The agent runs elsewhere. Some actions have a substitute: its tmux pane, its conversation, or a view of
            # its terminal on another machine.
            is_possible = (
                (name == "type" and self._selection.selected_external_session)
                or (name in _READING and has_conversation)
                or (name == "end" and not self.explain_why_agent_cannot_be_ended(line))
                or (name in {"scroll_back", "to_terminal"} and agent.has_remote_terminal)
            )
            explain = wording.explain_how_to_end_external_agent if name == "end" else wording.describe_where_agent_runs
            return "" if is_possible else explain(line)
        if name == "run_again" and not agent.end_reason:
            return f"{key_label_for('open')} resumes it" if agent.is_resting else f"{line.caption} is still running"
        if name == "type" and agent.end_reason:
            return f"{line.caption} has ended. Press {key_label_for('run_again')} to run it again"
        return ""

    def should_show_key_hint(self, name: str) -> bool:  # noqa: C901, PLR0911, PLR0912  (one case each)
        """Return whether to list an action in the key hints. Rarely useful actions work but are not listed."""
        line = self._selection.selected_entry
        machine_state = self._selection.selected_agent_machine_state
        match name:
            case _ if self.list_planned_targets(name):
                return bool(planned.ACTION_LABELS[name])
            case "open" if self._answerer.has_ticked_options:
                return False
            case "open" if line and line.why is AttentionReason.PROPOSAL:
                return True
            case "open" | "type" if session := self._selection.selected_external_session:
                return pane_actions.can_jump_to_tmux_pane(self._pane.app, session)
            case "open":
                return self._selection.can_type_into_terminal() or bool(line and line.agent.is_resting)
            case "next_waiting":
                return self._selection.find_next_waiting_agent(shown_only=True) != self._selection.selected_entry_key
            case "wall":
                fleets = [machine.fleet for machine in machine_state.dashboard.machines.values()]
                sessions = (session for fleet in fleets for session in fleet.sessions.values())
                readable = sum(bool(session.transcript and not session.row) for session in sessions)
                return sum(len(fleet.rows) for fleet in fleets) + readable > 1
            case "switch_view":
                return not self._selection.selected_external_session
            case "drafts":
                return bool(machine_state.dashboard.drafts.list_unsent())
            case "undo":
                # After another message, "undo" would seem to refer to that one.
                return self._seen.is_showing_marked_seen_message or accepted.is_rejected(line)
            case "mark_seen":
                return not (line and line.state is State.BLOCKED)
            case "feedback":
                check = get_current_check(line.agent, machine_state.now()) if line else None
                return bool(line and check and needs_a_look(check, line.task_status)) or (
                    line is not None and (line.is_blocked or line.why is AttentionReason.FEEDBACK)
                )
            case "changes" | "merge":
                fleet = machine_state.dashboard.get_machine(line).fleet
                has_tasks = (
                    bool(self._selection.entries_to_merge) if name == "merge" else self._can_open_next_task(line)
                )
                git = status_text.find_git_status(fleet, line)
                pull = line.agent.pull_request.pull if line else None
                return has_tasks or bool(git and (git.top if name == "changes" else git.can_merge or pull))
            case "continue_agents" if not (
                line and wording.was_agent_turn_interrupted(machine_state.fleet, line, machine_state.now())
            ):
                now = machine_state.now()
                can_plan = line and line.agent.status(now).is_temporary_stop and not line.agent.will_continue(now)
                return bool(can_plan) or any(limit.until <= now for limit in self._list_usage_limited_agent_states())
            case "interrupt":
                return line is not None and line.state is State.WORKING and line.agent.accepts_prompts
        return name != "account" or (line is not None and line.state is State.LIMITED)

    def list_most_useful_actions(self) -> tuple[str, ...]:
        """Return the names of the actions that the user most likely wants for the selected agent, likeliest first."""
        line = self._selection.selected_entry
        if self._selection.marked_entries:
            return ("reply", "end", "wall", "mark")
        if line is None:
            return ()
        if line.agent.planned_task:
            return (*planned.ACTION_LABELS, *EVERYDAY_ACTIONS)
        if line.why is AttentionReason.PROPOSAL:
            return ("open", "reply", "to_terminal", *EVERYDAY_ACTIONS)
        if line.is_offered:
            return ("merge", "changes", *EVERYDAY_ACTIONS)
        # A task that awaits review or merging offers those steps first, whatever its agent's state.
        if line.has_result and line.task_status and line.task_status.phase in {Phase.TO_REVIEW, Phase.ACCEPTED}:
            return ("undo", "changes", "merge", *_MOST_USEFUL[State.DONE].split(), *EVERYDAY_ACTIONS)
        return ("undo", "feedback", "continue_agents", *_MOST_USEFUL.get(line.state, "").split(), *EVERYDAY_ACTIONS)

    def _label_merge_key(self) -> str:
        selection = self._selection
        dashboard = selection.selected_agent_machine_state.dashboard
        return status_text.label_merge_key(dashboard, selection.entries_to_merge, selection.selected_entry)

    def _label_end_key(self, line: AgentListEntry | None) -> str:
        if self._selection.marked_entries:
            return f"end {len(self._selection.marked_entries)} marked"
        if self.find_task_to_reject():
            return "reject"
        return "remove" if line and line.state in {State.ENDED, State.STALE} else ""

    def get_key_hint_label(self, action: UserAction) -> str:
        """Return the label of an action's key hint, adapted to its effect on the selected agent."""
        if self.list_planned_targets(action.name):
            return planned.ACTION_LABELS[action.name]
        line = self._selection.selected_entry
        if action.name == "end":
            return self._label_end_key(line) or action.label
        if action.name == "merge":
            return self._label_merge_key()
        if action.name == "open" and line and line.why is AttentionReason.PROPOSAL:
            return "plan"
        if action.name in {"open", "type"} and self._selection.selected_external_session:
            return "go to pane"
        if action.name == "feedback" and line:
            usual = action.label if line.why is AttentionReason.FEEDBACK else "check"
            return obstacle_text.label_key(line) if line.is_blocked else usual
        if action.name == "switch_view" and (self._pane.shows_conversation or self._pane.shows_result):
            return "result" if line and line.has_result and self._pane.shows_conversation else "terminal"
        free_text_label = self._answerer.free_text_key_hint_label
        if action.name == "reply" and not replying.list_agents_to_prompt(
            self._selection, accepts_free_text=bool(free_text_label)
        ):
            return free_text_label if free_text_label and not self._selection.marked_entries else "write"
        return self._label_key_for_task(action.name, line) or action.label

    def _label_key_for_task(self, name: str, line: AgentListEntry | None) -> str:
        return "reopen" if name == "undo" and accepted.is_rejected(line) else ""
