"""Tracks the selection in the agent list, applies the filter, and chooses the next agent that needs the user."""

from collections.abc import Callable, Collection, Mapping, Sequence
from time import monotonic

from sot_tui.base.records import Record
from sot_tui.fleet import overview
from sot_tui.fleet.overview import AgentListEntry
from sot_tui.fleet.queries import filters
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.values.mail import MailCountStatus
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.list import accepted, layout
from sot_tui.screens.list.agent_list import AgentList
from sot_tui.screens.terminals.typing_session import can_type_to
from sot_tui.screens.widgets.filter import FilterLine
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.screens.window_state import MachineState

_FOLLOW_TOP_SECS = 3.0
"""How long the selection follows the top entry at startup, while terminals, sessions and mail are still being read."""

_NOTHING_MARKED = "Nothing is marked"
_EFFECTS_ON_MARKED = {
    "reply": "writes to them",
    "wall": "shows them",
    "end": "ends them",
    "back": "unmarks",
}


class NextAgentCandidate(Record):
    """One entry of the agent list, reduced to the fields that `choose_next_agent` needs."""

    key: str
    needs_user: bool
    asking_since: float | None
    """When its open question was asked. None if it has none, or if the user has just answered it."""


class NextAgentChoice(Record):
    """The agent to select next, and the agents whose questions the user has skipped so far."""

    key: str = ""
    """Empty if no agent needs the user."""
    skipped: frozenset[NextAgentCandidate] = frozenset()


def choose_next_agent(
    agents: Sequence[NextAgentCandidate], selected: str, skipped: frozenset[NextAgentCandidate]
) -> NextAgentChoice:
    """Choose which of the agents that need the user to select next.

    Agents with an open question come first. Moving on from a question adds it to `skipped`, and it is not offered again
    until the other agents have been visited. Repeated calls therefore reach every agent that needs the user.
    """
    start = next((index + 1 for index, agent in enumerate(agents) if agent.key == selected), 0)
    is_on_question = start > 0 and agents[start - 1].asking_since is not None
    if is_on_question:
        skipped |= {agents[start - 1]}
    wrapped = [*agents[start:], *agents[:start]]
    remaining = agents if is_on_question else agents[start:]
    questions = [agent for agent in wrapped if agent.asking_since is not None and agent not in skipped]
    others = [agent for agent in remaining if agent.needs_user and agent.asking_since is None]
    if questions or others:
        return NextAgentChoice((questions or others)[0].key, skipped)
    # Every agent has had its turn, so start again with nothing skipped.
    return NextAgentChoice(next((agent.key for agent in wrapped if agent.needs_user), ""))


class AgentSelection:
    """Tracks which agent is selected in the list.

    `on_move` is called when another agent is selected, and before it `on_pick` if that was done in the list itself.
    `in_use` returns the agent whose terminal the user is typing into or reading; the filter never hides that agent.
    """

    def __init__(
        self,
        machine_state: MachineState,
        *,
        on_move: Callable[[], None],
        in_use: Callable[[], AgentListEntry | None],
        on_pick: Callable[[str], None] = lambda _: None,
    ) -> None:
        self._machine_state = machine_state
        self._explanation_of_marks = ""
        self._on_move = on_move
        self._on_pick = on_pick
        self._in_use = in_use
        self.lines = AgentList(machine_state)
        self.filter = FilterLine("fleet")
        self.identity = ""
        """The id of the selected agent. It follows the cursor once the pane has been updated."""
        self._remembered_key: str | None = None
        """The cursor's key when the pane was last updated. An agent's id can change without a cursor move."""
        self.by_user = False
        """Whether the user chose this entry, as opposed to the selection moving by itself."""
        self.picked_key: str | None = None
        """The entry that the user last moved to, clicked or typed to. Unlike `by_user`, it outlasts a new question."""
        self._shows_empty_inbox = False
        """Whether the user has gone to their own entry by name, in the palette, and has not left it since."""
        self._last_step = NextAgentChoice()
        self._follows_top_until = float("inf")
        self._followed_key: str | None = None
        """The entry that was selected for being on top. The list reports that move later, just like the user's."""

    @property
    def selected_entry_key(self) -> str | None:
        """The id of the entry under the list's cursor."""
        return self.lines.selected_key

    @property
    def selected_entry(self) -> AgentListEntry | None:
        return self.lines.entry_under_cursor or self._machine_state.find_agent_list_entry(self.identity)

    @property
    def selected_agent_machine_state(self) -> MachineState:
        """The state of the selected agent's machine, or of the dashboard's own if nothing is selected."""
        # The key line asks hundreds of times for each update.
        has_choice = len(self._machine_state.dashboard.machines) > 1
        return self._machine_state.dashboard.get_machine(self.selected_entry if has_choice else None)

    def find_machine_with_unread_mail(self) -> MachineState | None:
        """Return a machine on which the user has a message to read, preferably the selected agent's."""
        machines = (self.selected_agent_machine_state, *self._machine_state.dashboard.machines.values())
        return next((machine for machine in machines if machine.unopened_message_count), None)

    def get_selected_entry_or_raise(self) -> AgentListEntry:
        """Return the selected entry. Raises LookupError if nothing is selected."""
        if self.selected_entry is None:
            raise LookupError("nothing is selected")
        return self.selected_entry

    @property
    def selected_external_session(self) -> Session | None:
        """The selected agent's session, if it runs in a terminal outside the dashboard."""
        line = self.selected_entry
        return line.agent.session if line and not line.agent.row else None

    def can_type_into_terminal(self) -> bool:
        """Return whether the selected agent has a terminal that this window may type into."""
        return can_type_to(self._machine_state.dashboard, self.selected_entry)

    @property
    def marked_entries(self) -> list[AgentListEntry]:
        """The entries that the user has marked with `+`."""
        return [
            line
            for line in map(self._machine_state.find_agent_list_entry, self._machine_state.dashboard.marked)
            if line
        ]

    @property
    def marked_or_selected_entries(self) -> list[AgentListEntry]:
        """The marked entries in list order or, if there are none, the selected one."""
        return sorted(self.marked_entries, key=lambda line: line.sort_key) or [self.get_selected_entry_or_raise()]

    @property
    def entries_to_merge(self) -> list[AgentListEntry]:
        """The accepted tasks. Without any, the merge key takes the selected entry."""
        return accepted.list_tasks_for_merge_key(self._machine_state.dashboard, self.selected_entry)

    def toggle_mark(self, is_possible: Callable[[str], bool] = lambda _: True) -> None:
        """Mark or unmark the selected agent.

        `is_possible` says whether an action would run, so that the message names no key that would be refused.
        """
        state = self._machine_state
        line = self.get_selected_entry_or_raise()
        state.dashboard.marked ^= {line.identity}
        self.lines.set_order_frozen_while_marking(hold=True)
        self.lines.repaint()
        self._explanation_of_marks = _explain_marks(len(state.dashboard.marked), is_possible)
        state.show_success(self._explanation_of_marks)

    def hide_explanation_of_marks(self) -> None:
        """Clear the status line if it lists the keys for marked agents. Any other message stays."""
        dashboard = self._machine_state.dashboard
        if dashboard.last_outcome and dashboard.last_outcome.message == self._explanation_of_marks:
            dashboard.last_outcome = None

    def clear_filter_or_marks(self) -> None:
        if self.filter.display:
            self.filter.clear()
        else:
            had_marks = bool(self._machine_state.dashboard.marked)
            self._machine_state.dashboard.marked.clear()
            if had_marks:
                self._machine_state.show_success(_NOTHING_MARKED)
            self.show_entries_matching_filter()
            self.lines.repaint()

    def remember_entry_under_cursor(self) -> AgentListEntry | None:
        """Remember the entry under the cursor as the selected agent, and return it. None if there is no such entry."""
        line = self.lines.entry_under_cursor
        self.identity = line.identity if line else ""
        self._remembered_key = self.selected_entry_key
        return line

    def stop_auto_selecting_top_entry(self) -> None:
        """Stop keeping the list's top entry selected. The dashboard does that for a short time after it starts."""
        self._follows_top_until = 0.0
        self._followed_key = None

    def show_entries_matching_filter(self) -> None:
        """Fill the list with the entries that match the filter."""
        accepted.send_accepted_marks(self._machine_state)
        fleet = self._machine_state.fleet
        everyone = self._list_entries()
        in_use = self._in_use()
        previous = in_use or self.selected_entry
        shown = self._apply_filter(everyone)
        if in_use is not None and in_use.identity not in shown:
            shown = {**shown, in_use.identity: in_use}
        self.lines.set_entries(shown, previous.identity if previous else "")
        if self._followed_key == fleet.operator:
            self._follows_top_until = float("inf")  # the user's own entry looks like an agent until they have joined
        if shown and monotonic() < self._follows_top_until:
            self._followed_key = next(iter(shown))
            self.lines.select_key(self._followed_key)
            if self._followed_key != fleet.operator:
                self._follows_top_until = min(self._follows_top_until, monotonic() + _FOLLOW_TOP_SECS)
        if previous is None or previous.identity != self.selected_entry_key:
            self.by_user = False
        if self.filter.display:
            self._show_match_count(shown.values(), len(everyone))

    def _list_entries(self) -> Mapping[str, AgentListEntry]:
        """Return all entries, without the user's own unless there is a new message or their inbox cannot be read."""
        fleet = self._machine_state.fleet
        entries = self._machine_state.dashboard.all_agents.entries
        mail = fleet.get_mail(fleet.operator)
        if mail.unseen_count or mail.count_status is MailCountStatus.FAULT or self._shows_empty_inbox:
            return entries
        return {key: entry for key, entry in entries.items() if key != fleet.operator}

    def _apply_filter(self, lines: Mapping[str, AgentListEntry]) -> Mapping[str, AgentListEntry]:
        if not self.filter.text:
            return lines
        matching: set[str] = set()
        for name, machine in self._machine_state.dashboard.machines.items():
            own = (line for line in lines.values() if line.machine == name)
            matching.update(
                line.identity for line in filters.filter_agent_list(machine.fleet, own, self.filter.text, machine.now())
            )
        return {key: line for key, line in lines.items() if key in matching}

    def _show_match_count(self, shown: Collection[AgentListEntry], total: int) -> None:
        """Show how many entries the filter matches, and warn if it hides agents that need the user."""
        hidden = self._machine_state.dashboard.all_agents.needs - overview.count_agents_needing_user(shown)
        text = f"{len(shown)} of {total}"
        style = "$second"
        if hidden:
            verb = "needs" if hidden == 1 else "need"
            text += f" · hides {hidden} that {verb} you"
            style = "$state-blocked"
        error = filters.describe_unknown_filter_field(self.filter.text)
        if self.lines.screen.size.width >= layout.BELOW_FROM:
            text = error or f"{text} · {key_label_for('back')} shows all"
        self.filter.show_match_count(show.make_sanitized_content(text, "$error" if error else style))

    def handle_list_cursor_move(self) -> None:
        """Update the selection after the list's cursor has moved."""
        line = self.lines.entry_under_cursor
        if line is not None and line.identity != self.identity:
            self._on_pick(line.identity)
            self._follow_cursor()

    def _follow_cursor(self) -> None:
        line = self.lines.entry_under_cursor
        if line is not None and line.identity != self.identity:
            if self.selected_entry_key != self._followed_key:
                self.by_user = True
                self.picked_key = line.identity
                self.stop_auto_selecting_top_entry()
            has_left_empty_inbox = self._shows_empty_inbox and not line.agent.is_user
            if has_left_empty_inbox:
                self._shows_empty_inbox = False
            if has_left_empty_inbox or self.lines.has_postponed_reordering:
                self.show_entries_matching_filter()
            self._on_move()

    def handle_unreported_cursor_move(self) -> None:
        """Handle a move that the list has yet to report. After a redraw, it would no longer count as the user's."""
        if self.selected_entry_key != self._remembered_key:
            self.handle_list_cursor_move()

    def select_entry(self, key: str) -> None:
        """Select the agent with this id. If the list filter hides it, clear the filter."""
        line = self._machine_state.find_agent_list_entry(key)
        if line:
            if line.agent.is_user and not line.why:
                self._shows_empty_inbox = True
            self.stop_auto_selecting_top_entry()
            self.show_entries_matching_filter()
            if line.identity not in self.lines.line_keys:
                self.filter.clear()
                self.show_entries_matching_filter()
            self.lines.select_key(line.identity)
            self.picked_key = line.identity
            self._follow_cursor()

    def move_cursor_quietly(self, key: str) -> str:
        """Select an agent without calling `on_move`, and return the id that is selected afterwards."""
        line = self._machine_state.find_agent_list_entry(key)
        if line:
            self.identity = line.identity  # so the cursor's move does not count as one
            if line.identity in self.lines.line_keys:
                self.lines.select_key(line.identity)
            else:
                self.select_entry(key)
            self.by_user = True
            self.picked_key = line.identity
        return self.identity

    def select_entry_named_by_filter(self) -> None:
        """Select the entry whose full name equals the filter text, if there is one."""
        lines = self._machine_state.dashboard.all_agents.entries
        named = [key for key in self.lines.line_keys if key in lines and lines[key].name == self.filter.text]
        if named:
            self.select_entry(named[0])

    def find_next_waiting_agent(self, *, shown_only: bool) -> str:
        """Return the id of the next agent that needs the user, questions first. Empty if there is none."""
        return self._choose_next_waiting_agent(shown_only=shown_only, after_this=True).key

    def step_to_next_waiting_agent(self, *, shown_only: bool, after_this: bool = True) -> str:
        """Return the id of the next agent that needs the user, remembering any question that this skips."""
        self._last_step = self._choose_next_waiting_agent(shown_only=shown_only, after_this=after_this)
        return self._last_step.key

    def select_next_agent_after_answer(self) -> None:
        """After an answer, select the next open question, even a skipped one. Without one, the selection stays."""
        self._last_step = NextAgentChoice()
        line = self._machine_state.find_agent_list_entry(self.find_next_waiting_agent(shown_only=True))
        if line and self._has_open_question(line):
            self.select_entry(line.identity)
            self.picked_key = None
        self.by_user = False

    def _choose_next_waiting_agent(self, *, shown_only: bool, after_this: bool) -> NextAgentChoice:
        lines = self._machine_state.dashboard.all_agents.entries
        waiting = (line for line in lines.values() if line.why)
        candidates = {self.selected_entry_key, *(line.identity for line in waiting)}
        agents = []
        for key in self.lines.line_keys if shown_only else lines:
            if key in candidates and key in lines:
                line = lines[key]
                asking_since = line.sort_key.since if self._has_open_question(line) else None
                agents.append(NextAgentCandidate(key, needs_user=line.why is not None, asking_since=asking_since))
        selected = self.selected_entry_key if after_this and self.selected_entry_key else ""
        # From anywhere but the end of the last step, the questions that were skipped come first again.
        skipped = self._last_step.skipped if selected == self._last_step.key else frozenset()
        return choose_next_agent(agents, selected, skipped)

    def _has_open_question(self, line: AgentListEntry) -> bool:
        machine = self._machine_state.dashboard.get_machine(line)
        return line.why is AttentionReason.BLOCKED and machine.get_time_user_answered_agent(line.agent) is None


def _explain_marks(count: int, is_possible: Callable[[str], bool]) -> str:
    if not count:
        return _NOTHING_MARKED
    hints = (f"{key_label_for(name)} {effect}" for name, effect in _EFFECTS_ON_MARKED.items() if is_possible(name))
    return f"{count} marked: {', '.join(hints)}"
