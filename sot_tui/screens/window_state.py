"""State shared by all screens of one dashboard: the engine client, the drafts and the last status message.

It outlives any screen: a draft stays here until its message is in the recipient's inbox, and a command's result is
shown even if its screen has closed.

There is one `WindowState` for each machine in the list. A screen about one agent is given the state of that agent's
machine, and so works the same for a local agent and a remote one.
"""

from __future__ import annotations

import asyncio
import operator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Literal

from sot_tui.engine.client import Command, CommandOutcome, EngineClient, MarkTurnSeen, SnoozeWaitingAgent
from sot_tui.fleet import labels, overview
from sot_tui.fleet.machine_keys import prefix_key_with_machine, split_machine_and_key
from sot_tui.fleet.overview import AgentListEntry, AgentListSnapshot
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import CONVERSATION, UserMarks, UserPreferencesFile
from sot_tui.fleet.values import EngineRole, Fleet, State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.checks.pauses import InputPauses
from sot_tui.screens.list.overview_cache import OverviewCache
from sot_tui.screens.merging.progress_text import format_merge_queue_status
from sot_tui.screens.messages.drafts import Draft, DraftStore
from sot_tui.screens.requests.ticks import TickedOptions
from sot_tui.screens.terminal.reserved_keys import KeysReservedForDashboard

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from textual.widget import AwaitMount

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.screens.dialogs.spawn_form import StartAgentForm
    from sot_tui.screens.machines.status import MachineOutage

SharedScreen = Literal["lock_recovery", "drafts", "new_message", "broadcast", "mail_search", "threads", "sent"]
"""The screens that their own base classes open."""

MESSAGE_SECS = 8.0
"""How long an outcome stays on the message line: long enough to read twice, but gone before it is stale."""


_WAIT_SECS, _WAIT_POLLS = 3.0, 60
"""How long to wait for a command's effect, and how many times to poll. The engine may be another process."""
_SERVICE_ADVICE = {
    "watch": "the list may be up to two seconds late",
    "look": "the list may be out of date; run sot-tui doctor",
    "mail": "message counts may be out of date; run sot-tui doctor",
    "home": "run sot-tui doctor",
    "log": "events are shown here but not saved",
    "checks": "no turn is checked until this is fixed",
    "merges": "queued merges wait until this is fixed",
    "operator": "you cannot send or receive messages for now",
    "socket": "other windows are read-only for now",
}
"""For each background service, what its failure means for the user or how to fix it."""


class _PerMachineState:
    """The attributes of `WindowState` that each machine has its own copy of.

    All other attributes are stored in one `__dict__`, which the states of all machines share.
    """

    __slots__ = ("__dict__", "_overview_cache", "answered", "client", "machine", "outage")

    def _init_state_for_machine(self, machine: str, client: EngineClient) -> None:
        self.machine, self.client = machine, client
        self.answered: dict[str, tuple[object, float]] = {}
        """For each blocked agent that the user has answered: its verdict at that time, and the time."""
        self.outage: MachineOutage | None = None
        """Set while there is no connection to this machine."""
        self._overview_cache = OverviewCache(machine)


@dataclass(eq=False)
class WindowState(_PerMachineState):
    """The state shared by all screens of one dashboard, such as drafts and the status message.

    There is one instance for each machine, which also holds that machine's agents and engine connection.
    """

    client: EngineClient
    editor: str = "vi"
    """The command that starts the user's editor."""
    last_outcome: CommandOutcome | None = None
    last_outcome_at: float = 0.0
    on_outcome: Callable[[], None] | None = None
    on_open: Callable[[WindowState, SharedScreen, str], AwaitMount] = field(init=False)
    drafts: DraftStore = field(init=False)
    machines: dict[str, WindowState] = field(init=False)
    """The state of each machine by its name. The dashboard's own is first, and its name is empty."""
    unsent_answers: dict[str, str] = field(default_factory=dict)
    """Answer text that was typed but not sent, by request id."""
    ticks: TickedOptions = field(default_factory=TickedOptions)
    keys: KeysReservedForDashboard = field(default_factory=KeysReservedForDashboard)
    key_warnings: tuple[str, ...] = ()
    """The key settings that are not used. They stay on the message line until they are fixed."""
    typed_at: float = 0.0
    """Monotonic time of the key press or click that is being handled."""
    screen_lag: float = 0.0
    """How many seconds the display was behind at that time, because terminal output was blocked."""
    clicked_at: float | None = None
    pauses: InputPauses = field(default_factory=InputPauses)
    configured_theme: str = ""
    """The theme named in the settings."""
    marks: UserMarks = field(default_factory=UserMarks)
    marks_file: UserPreferencesFile | None = None
    home: CommHome | None = None
    """Set only in the real dashboard, which can therefore set up hooks and pushes."""
    is_loading_machines: bool = False
    """Whether the list of machines has yet to be read for the first time."""
    machines_not_shown: tuple[str, ...] = ()
    """Machines that exchange messages with this one, but whose agents are not listed."""
    machine_list_error: str = ""
    """Why the list of machines cannot be read. The machines that were in it stay connected."""
    form: StartAgentForm | None = None
    """The new-agent form as the user left it. After a start, an empty form for the same kind of agent."""
    only_machine: str = ""
    """The machine that `--on` names. Then no other machine's agents are listed, not even this one's."""
    viewer: str = ""
    """The command that shows changes, if it is not the editor."""
    setup_hints: dict[str, tuple[str, str]] = field(default_factory=dict)
    """The setup steps offered on first start, each with its action and the words after its key."""
    marked: set[str] = field(default_factory=set)
    """Identities of the agents that the user has marked for the wall or for a message."""
    on_marks: Callable[[], object] = lambda: None
    on_answered: Callable[[str], object] = lambda _: None
    on_open_prompt: Callable[[Draft], object] = lambda _: None
    """Goes back to the list, and opens the prompt box on a draft."""
    _removed_machines: dict[str, WindowState] = field(default_factory=dict)
    _saving: asyncio.Task[None] | None = None
    _unsaved: list[tuple[str, dict[str, object]]] = field(default_factory=list)
    _combined: tuple[Sequence[AgentListSnapshot], AgentListSnapshot] = ((), AgentListSnapshot({}, 0))

    def __post_init__(self) -> None:
        self._init_state_for_machine("", self.client)
        self.machines = {"": self}
        self.drafts = DraftStore(
            self.client, self.show_command_result, self.record_user_answered_agent, self._reachable_clients
        )

    def open(self, screen: SharedScreen, owner: str = "") -> AwaitMount:
        """Open a screen for this machine. `owner` is the address whose threads or sent messages it shows."""
        return self.on_open(self, screen, owner)

    def add_machine(self, name: str, client: EngineClient) -> WindowState:
        """Add another machine's agents to the list, and return the new `WindowState` for that machine."""
        state = self.machines[name] = object.__new__(WindowState)
        state.__dict__ = self.__dict__
        state._init_state_for_machine(name, client)
        return state

    def remove_machine(self, name: str) -> None:
        """Remove a machine's agents from the list. Its `WindowState` is kept for any screen that still uses it."""
        self._removed_machines[name] = self.machines.pop(name)
        self.marked -= {key for key in self.marked if split_machine_and_key(key)[0] == name}

    def _reachable_clients(self) -> dict[str, EngineClient]:
        return {name: state.client for name, state in self.machines.items() if not (name and state.outage)}

    @property
    def local_machine_state(self) -> WindowState:
        """The `WindowState` of the machine that runs the dashboard."""
        return self.machines[""]

    def machine_state_for_entry(self, entry: AgentListEntry | None) -> WindowState:
        """Return the `WindowState` of the machine that a listed agent runs on.

        If `entry` is None, return that of the machine given with `--on`, or else of the local machine.
        """
        name = entry.machine if entry else self.only_machine
        return self.machines.get(name) or self._removed_machines[name]

    def split_key_into_machine_state_and_key(self, key: str) -> tuple[WindowState | None, str]:
        """Split an agent list key into its machine's `WindowState` and the key without the machine prefix.

        The state is None if that machine has been removed. Called on a remote machine's state, this always returns that
        same state: a key from a remote machine is not trusted to refer to other machines.
        """
        machine, own_key = split_machine_and_key(key)
        if self.machine:
            return self, own_key if machine == self.machine else key
        return self.machines.get(machine), own_key

    def prefix_title_with_machine(self, title: str) -> str:
        """Return a dialog's title, preceded by the machine's name if this state belongs to a remote machine."""
        return f"On {self.machine}: {title}" if self.machine else title

    def prefix_key_with_machine(self, key: str) -> str:
        """Prefix one of this machine's keys with the machine's name, as in the list of all machines' agents.

        Keys of the local machine, and keys that already have the prefix, are returned unchanged.
        """
        return (
            prefix_key_with_machine(self.machine, self.split_key_into_machine_state_and_key(key)[1])
            if self.machine
            else key
        )

    @property
    def fleet(self) -> Fleet:
        return self.client.fleet

    @property
    def was_last_input_a_click(self) -> bool:
        """Whether the latest input was a click rather than a key press."""
        return self.clicked_at == self.typed_at

    def now(self) -> float:
        """Return the current time on this state's machine, which is used to show how old its agents' statuses are.

        The time stands still while that machine is offline.
        """
        return self.outage.since_there if self.outage else self.client.now()

    def local_machine_time(self) -> float:
        """Return the time on the machine that runs the dashboard."""
        return self.local_machine_state.client.now()

    @property
    def agents_on_this_machine(self) -> AgentListSnapshot:
        """The agent list of this machine alone, in display order. Its keys do not start with the machine's name."""
        return self._overview_cache.get_or_build_overview(self.fleet, self.marks, self.now())

    def get_agent_inputs_token(self, agent_id: str) -> object:
        """Return an opaque value that callers compare to tell whether an agent's data has changed.

        A change to the agent's git status alone does not change the value.
        """
        self._overview_cache.get_or_build_overview(self.fleet, self.marks, self.now())
        return self._overview_cache.get_inputs_token(agent_id)

    @property
    def all_agents(self) -> AgentListSnapshot:
        """The agents of all machines in list order, by `AgentListEntry.identity`."""
        local, *remote = self.machines.values()
        if not remote:
            return local.agents_on_this_machine
        parts = [state.agents_on_this_machine for state in self.machines.values()]
        previous, combined = self._combined
        if len(previous) != len(parts) or any(map(operator.is_not, previous, parts)):
            others = (
                (state.fleet, state.agents_on_this_machine, round(self.local_machine_time() - state.client.now()))
                for state in remote
            )
            own = AgentListSnapshot({}, 0) if self.only_machine else parts[0]
            self._combined = _, combined = parts, overview.combine_agent_lists(own, others)
        return combined

    @property
    def has_no_agents(self) -> bool:
        """Whether the agent list is empty, apart from the entry for the user's own inbox."""
        return all(key == self.fleet.operator and not entry.why for key, entry in self.all_agents.entries.items())

    @property
    def unopened_message_count(self) -> int:
        """The number of messages on this machine that the user has not opened."""
        is_listed = self.only_machine in {"", self.machine}
        return self.fleet.get_mail(self.fleet.operator).unseen_count if is_listed else 0

    @property
    def setup_hint_text(self) -> str:
        """The first-start setup hints, joined into one line."""
        hints = ", ".join(f"{key_label_for(action)} {purpose}" for action, purpose in self.setup_hints.values())
        return hints and f"Press {hints}"

    def format_agent_names(self, keys: Iterable[str]) -> str:
        """Return the names of the list entries with these keys, sorted and separated by commas."""
        return ", ".join(sorted(line.caption for line in map(self.find_agent_list_entry, keys) if line))

    def find_agent_list_entry(self, key: str | None) -> AgentListEntry | None:
        """Return the entry of the agent with this id, address or conversation key, or None if it is gone."""
        state, own_key = self.split_key_into_machine_state_and_key(key or "")
        if state is None or not own_key:
            return None
        entries = state.agents_on_this_machine.entries
        if own_key in entries:
            return entries[own_key]
        agent = get_roster(state.fleet).find(own_key)
        return entries.get(agent.id) if agent else None

    def refresh_entry(self, entry: AgentListEntry) -> AgentListEntry | None:
        """Return the current entry of an agent that was listed earlier, or None if it is gone.

        A registered agent is followed by its address, since its id changes if it loses its terminal or has to share it.
        """
        current, address = self.find_agent_list_entry(entry.identity), entry.agent.address
        if current and current.agent.address == address:
            return current
        return self.find_agent_list_entry(prefix_key_with_machine(entry.machine, address)) or current

    def update_agent_marks(self, key: str, **values: object) -> None:
        """Change the user's marks on an agent, such as its pin, and save them unless this window is read-only."""
        key = self.prefix_key_with_machine(key)
        if entry := self.find_agent_list_entry(key):
            fleet = self.machine_state_for_entry(entry).fleet
            key = labels.find_user_marks_key(fleet, entry.agent, self.marks, entry.machine)
            conversation = prefix_key_with_machine(entry.machine, entry.agent.conversation_key)
            if conversation not in {"", key} and any(values.values()):
                values[CONVERSATION] = conversation
        self.marks = self.marks.with_preferences(key, values)
        self._unsaved.append((key, values))
        self.on_marks()
        self.sync_agent_marks_with_disk()

    def sync_agent_marks_with_disk(self) -> None:
        """In the background, save this window's marks on agents (such as pins) and load those of other windows."""
        if self.marks_file is not None and (self._saving is None or self._saving.done()):
            self._saving = asyncio.create_task(self._flush_and_reload_agent_marks(self.marks_file))

    async def _flush_and_reload_agent_marks(self, file: UserPreferencesFile) -> None:
        while True:
            while self._unsaved:
                if self.local_machine_state.fleet.stance is EngineRole.READ_ONLY:
                    return
                if error := await asyncio.to_thread(file.update_preferences, *self._unsaved[0]):
                    if error != self.marks.error:
                        self.marks = self.marks._replace(error=error)
                        self.show_error(f"Not saved: {error}")
                    return
                del self._unsaved[0]
            stored = await asyncio.to_thread(file.read)
            if not self._unsaved:
                break
        if not stored.error and stored != self.marks:
            self.marks = stored
            self.on_marks()

    async def save_before_exit(self) -> None:
        """Before exit, wait for prompts that are being sent, and save drafts and agent marks such as pins."""
        await self.drafts.save_all()
        if self._saving is not None:
            await self._saving

    def get_or_add_machine_draft(self, fresh: Draft) -> Draft:
        """Return the draft that this machine already has for the same recipient or reply (`slot`) as `fresh`.

        If there is none, store the new draft `fresh` and return it.
        """
        fresh.slot = prefix_key_with_machine(self.machine, fresh.slot or "new") if self.machine else fresh.slot
        return self.drafts.get_or_add_draft(fresh)

    async def mark_turn_seen(self, agent: AgentView) -> CommandOutcome:
        """Tell the engine that the user has seen an agent's result, if it has an unseen one."""
        if not agent.has_unseen_result(self.now()):
            return CommandOutcome(good=True)
        return await self.client.run_command(MarkTurnSeen(agent.wire_key))  # released engines do not take the id

    async def set_snoozed(self, agent: AgentView, *, snoozed: bool) -> CommandOutcome:
        return await self.client.run_command(SnoozeWaitingAgent(agent.wire_key, snoozed))

    def record_user_answered_agent(self, key: str) -> None:
        """Record that the user has just answered an agent. Ignored unless the agent is registered and blocked."""
        state, own_key = self.split_key_into_machine_state_and_key(key)
        if state and (agent := get_roster(state.fleet).find(own_key)) and agent.is_registered:
            status = agent.status(state.now())
            if status.reported is State.BLOCKED:
                state.answered[agent.id] = (status.statement, state.now())
                self.on_answered(state.prefix_key_with_machine(agent.id))

    def get_time_user_answered_agent(self, agent: AgentView) -> float | None:
        """Return the time at which the user answered a blocked agent.

        None if the user has not answered it, or if its status has changed since the answer.
        """
        answer = self.answered.get(agent.id)
        return answer[1] if answer and answer[0] == agent.status(self.now()).statement else None

    def show_command_result(self, outcome: CommandOutcome) -> None:
        """Show a command's result as the status message of the open screen."""
        if outcome.sentence:
            if self.machine not in outcome.sentence:
                outcome = CommandOutcome(outcome.good, self.prefix_title_with_machine(outcome.sentence))
            self.last_outcome, self.last_outcome_at = outcome, self.local_machine_time()
            if self.on_outcome is not None:
                self.on_outcome()

    def show_success(self, text: str) -> None:
        """Show a success message on the message line."""
        self.show_command_result(CommandOutcome(good=True, sentence=text))

    def show_success_or_error(self, outcome: CommandOutcome, success_text: str) -> None:
        """Show `success_text` on the status line if the command succeeded, and its error message if it failed."""
        self.show_command_result(CommandOutcome(good=True, sentence=success_text) if outcome.good else outcome)

    async def run_and_report(self, command: Command[CommandOutcome], success_text: str = "") -> None:
        """Run a command and show its result. `success_text` replaces the engine's words for a success."""
        outcome = await self.client.run_command(command)
        self.show_command_result(
            CommandOutcome(good=True, sentence=success_text) if success_text and outcome.good else outcome
        )

    async def wait_until_terminal_listed(self, row: str) -> bool:
        """Wait until a newly started agent terminal (row) is in the list, so that the next key press goes to it."""
        return await self.poll_briefly_until_true(lambda: row in self.fleet.rows)

    async def poll_briefly_until_true(self, condition: Callable[[], bool]) -> bool:
        """Poll briefly until `condition` is true, and return whether it became true.

        Used to wait until a command's effect shows in the agent list.
        """
        for _ in range(_WAIT_POLLS):
            if condition():
                return True
            await asyncio.sleep(_WAIT_SECS / _WAIT_POLLS)
        return False

    def show_error(self, reason: str) -> None:
        """Show on the message line why an action did nothing."""
        self.show_command_result(CommandOutcome(good=False, sentence=reason))

    def current_status_message(self, *, in_list: bool, ignored: CommandOutcome | None = None) -> CommandOutcome | None:
        """Return the status message to show: a recent result, an engine error, the merge queue or a setup hint.

        `ignored` is a command result that the calling screen does not want to show.
        """
        is_recent = (
            self.last_outcome is not None and 0 <= self.local_machine_time() - self.last_outcome_at < MESSAGE_SECS
        )
        if is_recent and self.last_outcome is not ignored:
            return self.last_outcome
        if self.fleet.faults:
            *others, failure = self.fleet.faults
            more = f" · {len(others)} more: {key_label_for('events')} lists them" if others else ""
            advice = _SERVICE_ADVICE.get(failure.duty, "")
            return CommandOutcome.failure(f"{failure.duty}: {failure.sentence}{f' · {advice}' if advice else ''}{more}")
        if self.key_warnings:
            more = f" · {len(self.key_warnings) - 1} more: run sot-tui doctor" * (len(self.key_warnings) > 1)
            return CommandOutcome(good=False, sentence=self.key_warnings[0] + more)
        for machine in self.machines.values() if in_list else ():
            if machine.fleet.merges and (status := format_merge_queue_status(machine.fleet, machine.now())):
                return status
        if in_list and self.setup_hints and self.last_outcome is None and not self.has_no_agents:
            return CommandOutcome(good=True, sentence=self.setup_hint_text)
        return None
