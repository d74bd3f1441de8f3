"""The state that outlives any screen: `DashboardState` for the whole window, and a `MachineState` for each machine.

A draft stays here until its message is in the recipient's inbox, and a command's result is shown even if its screen has
closed. A screen about one agent is given the state of that agent's machine, and so works the same for a local agent and
a remote one.
"""

import asyncio
import operator
from collections.abc import Callable, Iterable, Sequence
from dataclasses import InitVar, dataclass, field
from typing import Literal

lazy from textual.widget import AwaitMount

from sot_tui.base.records import Record
from sot_tui.engine.client import Command, CommandOutcome, EngineClient, MarkTurnSeen, SnoozeWaitingAgent
from sot_tui.fleet import labels, overview
from sot_tui.fleet.machine_keys import prefix_key_with_machine, split_machine_and_key
from sot_tui.fleet.overview import AgentListEntry, AgentListSnapshot
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import CONVERSATION, UserMarks, UserPreferencesFile
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.requests import NON_BLOCKING
from sot_tui.fleet.values.states import State
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.answers.ticks import TickedOptions
from sot_tui.screens.checks.pauses import InputPauses
from sot_tui.screens.copying import TextCopier
from sot_tui.screens.list.overview_cache import OverviewCache
from sot_tui.screens.mail.drafts import Draft, DraftStore
from sot_tui.screens.terminals.reserved_keys import KeysReservedForDashboard
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.screens.machines.status import MachineOutage
lazy from sot_tui.screens.start_form.form import StartAgentForm

SharedScreen = Literal["lock_recovery", "drafts", "new_message", "broadcast"]
"""The screens that are opened by name, through `MachineState.open`. Their own base classes open them, and could not
import them without a cycle."""


class GivenAnswer(Record):
    """Records that the user has answered a blocked agent."""

    statement: object
    """The agent's status statement at that time. Once it changes, this record no longer applies."""
    at: float


class _UnsavedMarks(Record):
    key: str
    values: dict[str, object]


@dataclass(eq=False)
class DashboardState:
    """What all screens and machines of one window share, such as drafts, marks and the status message."""

    local_client: InitVar[EngineClient]
    editor: str = "vi"
    """The command that starts the user's editor."""
    last_outcome: CommandOutcome | None = None
    last_outcome_at: float = 0.0
    on_outcome: Callable[[], None] | None = None
    """Called when there is a new status message."""
    on_open: Callable[[MachineState, SharedScreen], AwaitMount] = field(init=False)
    drafts: DraftStore = field(init=False)
    machines: dict[str, MachineState] = field(init=False)
    """The state of each machine by its name. The dashboard's own is first, and its name is empty."""
    copier: TextCopier = field(default_factory=TextCopier)
    ticks: TickedOptions = field(default_factory=TickedOptions)
    keys: KeysReservedForDashboard = field(default_factory=KeysReservedForDashboard)
    key_warnings: tuple[str, ...] = ()
    """The key settings that are not used. They stay on the message line until they are fixed."""
    typed_at: float = 0.0
    """Monotonic time of the key press or click that is being handled."""
    screen_lag: float = 0.0
    """How many seconds the display was behind at that time, because terminal output was blocked."""
    clicked_at: float | None = None
    """Monotonic time of the last click."""
    pauses: InputPauses = field(default_factory=InputPauses)
    configured_theme: str = ""
    """The theme named in the settings."""
    marks: UserMarks = field(default_factory=UserMarks)
    """The names, notes and pins that the user has given to agents. They are saved, and unrelated to `marked`."""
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
    setup_hints: dict[str, tuple[str, str, str]] = field(default_factory=dict)
    """The setup steps offered on first start, each with its action, and the verb and object after its key."""
    marked: set[str] = field(default_factory=set)
    """Identities of the agents that the user has marked for the wall or for a message."""
    decisions_being_sent: dict[str, asyncio.Task[None]] = field(default_factory=dict)
    """By agent identity: the task that is sending an acceptance, or its withdrawal, to the engine."""
    on_marks: Callable[[], object] = lambda: None
    """Called when `marks` has changed."""
    on_answered: Callable[[str], object] = lambda _: None
    """Called with the identity of a blocked agent that the user has just answered."""
    on_open_prompt: Callable[[Draft], object] = lambda _: None
    """Goes back to the list, and opens the prompt box on a draft."""
    _removed_machines: dict[str, MachineState] = field(default_factory=dict)
    _saving: asyncio.Task[None] | None = None
    _unsaved: list[_UnsavedMarks] = field(default_factory=list)
    _combined_list: AgentListSnapshot = field(default_factory=lambda: AgentListSnapshot({}, 0))
    """The cached value of `all_agents`."""
    _combined_from: Sequence[AgentListSnapshot] = ()
    """The machines' lists from which `_combined_list` was made."""

    def __post_init__(self, local_client: EngineClient) -> None:
        self.machines = {}
        local = self.add_machine("", local_client)
        self.drafts = DraftStore(
            local_client, local.show_command_result, local.record_message_to_agent, self._reachable_clients
        )

    def add_machine(self, name: str, client: EngineClient) -> MachineState:
        """Add a machine's agents to the list."""
        self.machines[name] = MachineState(self, name, client)
        return self.machines[name]

    def remove_machine(self, name: str) -> None:
        """Remove a machine's agents from the list. Its `MachineState` is kept for any screen that still uses it."""
        self._removed_machines[name] = self.machines.pop(name)
        for key in list(self.marked):
            machine, _ = split_machine_and_key(key)
            if machine == name:
                self.marked.remove(key)

    def _reachable_clients(self) -> dict[str, EngineClient]:
        """Return the clients by machine name: the local one, whose name is empty, and those that are connected."""
        return {name: state.client for name, state in self.machines.items() if name == "" or not state.outage}

    @property
    def local(self) -> MachineState:
        """The `MachineState` of the machine that runs the dashboard."""
        return self.machines[""]

    @property
    def listed_machines(self) -> list[MachineState]:
        """All machines, or only the one that `--on` names."""
        return [machine for machine in self.machines.values() if self.only_machine in {"", machine.name}]

    def get_machine(self, entry: AgentListEntry | None) -> MachineState:
        """Return the `MachineState` of the machine that a listed agent runs on.

        If `entry` is None, return that of the machine given with `--on`, or else of the local machine.
        """
        name = entry.machine if entry else self.only_machine
        return self.machines.get(name) or self._removed_machines[name]

    @property
    def was_last_input_a_click(self) -> bool:
        """Whether the latest input was a click rather than a key press."""
        return self.clicked_at == self.typed_at

    def now(self) -> float:
        """Return the time on the machine that runs the dashboard."""
        return self.local.client.now()

    @property
    def all_agents(self) -> AgentListSnapshot:
        """The agents of all machines in list order, by `AgentListEntry.identity`."""
        local, *remote = self.machines.values()
        if not remote:
            return local.agents_on_this_machine
        lists = [state.agents_on_this_machine for state in self.machines.values()]
        previous_lists = self._combined_from
        # A machine's list is the same object until it changes, so comparing identities is enough.
        has_changed = len(previous_lists) != len(lists) or any(
            map(operator.is_not, previous_lists, lists, strict=False)
        )
        if has_changed:
            local_list = AgentListSnapshot({}, 0) if self.only_machine else lists[0]
            remote_lists = ((state.fleet, state.agents_on_this_machine, state.clock_lag_secs) for state in remote)
            self._combined_list = overview.combine_agent_lists(local_list, remote_lists)
            self._combined_from = lists
        return self._combined_list

    @property
    def has_no_agents(self) -> bool:
        """Whether the agent list is empty, apart from the entry for the user's own inbox."""
        return all(key == self.local.fleet.operator and not entry.why for key, entry in self.all_agents.entries.items())

    @property
    def setup_hint_text(self) -> str:
        """The first-start setup hints, joined into one line."""
        hints = []
        last_verb = ""
        for action, verb, subject in self.setup_hints.values():
            key = key_label_for(action)
            hints.append(f"{key} {subject}" if verb == last_verb else f"{key} {verb} {subject}")
            last_verb = verb
        return ", ".join(hints)

    def refresh_status_lines(self) -> None:
        if self.on_outcome is not None:
            self.on_outcome()

    def store_marks(self, key: str, values: dict[str, object]) -> None:
        """Show changed marks at once, and save them in the background. `key` is the one in the file."""
        self.marks = self.marks.with_preferences(key, values)
        self._unsaved.append(_UnsavedMarks(key, values))
        self.on_marks()
        self.sync_agent_marks_with_disk()

    def sync_agent_marks_with_disk(self) -> None:
        """In the background, save this window's marks on agents (such as pins) and load those of other windows."""
        is_syncing = self._saving is not None and not self._saving.done()
        if self.marks_file is not None and not is_syncing:
            self._saving = asyncio.create_task(self._flush_and_reload_agent_marks(self.marks_file))

    async def _flush_and_reload_agent_marks(self, file: UserPreferencesFile) -> None:
        """Write the unsaved marks in order, then read the file. After an error, they stay queued for the next call."""
        while True:
            while self._unsaved:
                if self.local.fleet.role is EngineRole.READ_ONLY:
                    return
                oldest = self._unsaved[0]
                error = await asyncio.to_thread(file.update_preferences, oldest.key, oldest.values)
                if error:
                    if error != self.marks.error:  # each sync tries again, so report an error only once
                        self.marks = self.marks.replace(error=error)
                        self.local.show_error(f"Not saved: {error}")
                    return
                del self._unsaved[0]
            stored = await asyncio.to_thread(file.read)
            # A mark that was set during the read is not in `stored`, so it is saved and the file is read again.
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


class MachineState:
    """One machine in a dashboard: the connection to its engine, its agents and its clock."""

    def __init__(self, dashboard: DashboardState, name: str, client: EngineClient) -> None:
        self.dashboard = dashboard
        self.name = name
        """The name under which the user added it; empty for the machine that runs the dashboard."""
        self.client = client
        self.answered: dict[str, GivenAnswer] = {}
        """The blocked agents that the user has answered, by agent id."""
        self.outage: MachineOutage | None = None
        """Set while there is no connection to this machine."""
        self._overview_cache = OverviewCache(name)

    def open(self, screen: SharedScreen) -> AwaitMount:
        """Open a screen for this machine."""
        return self.dashboard.on_open(self, screen)

    def resolve_key(self, key: str) -> tuple[MachineState | None, str]:
        """Split an agent list key into its machine's `MachineState` and the key without the machine prefix.

        The state is None if that machine has been removed. Called on a remote machine's state, this always returns that
        same state: a key from a remote machine is not trusted to refer to other machines.
        """
        machine, own_key = split_machine_and_key(key)
        if not self.name:
            return self.dashboard.machines.get(machine), own_key
        if machine == self.name:
            return self, own_key
        return self, key

    def prefix_title_with_machine(self, title: str) -> str:
        """Return a dialog's title, preceded by the machine's name if this state belongs to a remote machine."""
        return f"On {self.name}: {title}" if self.name else title

    def prefix_key_with_machine(self, key: str) -> str:
        """Prefix one of this machine's keys with the machine's name, as in the list of all machines' agents.

        Keys of the local machine, and keys that already have the prefix, are returned unchanged.
        """
        if not self.name:
            return key
        _, own_key = self.resolve_key(key)
        return prefix_key_with_machine(self.name, own_key)

    @property
    def fleet(self) -> Fleet:
        return self.client.fleet

    def now(self) -> float:
        """Return the current time on this state's machine, which is used to show how old its agents' statuses are.

        The time stands still while that machine is offline.
        """
        return self.outage.since_there if self.outage else self.client.now()

    @property
    def agents_on_this_machine(self) -> AgentListSnapshot:
        """The agent list of this machine alone, in display order. Its keys do not start with the machine's name."""
        return self._overview_cache.get_or_build_overview(self.fleet, self.dashboard.marks, self.now())

    def get_agent_inputs_token(self, agent_id: str) -> object:
        """Return an opaque value that callers compare to tell whether an agent's data has changed.

        A change to the agent's git status alone does not change the value.
        """
        # The tokens are brought up to date together with the list.
        self._overview_cache.get_or_build_overview(self.fleet, self.dashboard.marks, self.now())
        return self._overview_cache.get_inputs_token(agent_id)

    @property
    def clock_lag_secs(self) -> int:
        """How many seconds this machine's clock is behind that of the machine that runs the dashboard."""
        return round(self.dashboard.now() - self.client.now())

    @property
    def unopened_message_count(self) -> int:
        """The number of messages on this machine that the user has not opened."""
        is_listed = self.dashboard.only_machine in {"", self.name}
        return self.fleet.get_mail(self.fleet.operator).unseen_count if is_listed else 0

    def format_agent_names(self, keys: Iterable[str]) -> str:
        """Return the names of the list entries with these keys, sorted and separated by commas."""
        entries = map(self.find_agent_list_entry, keys)
        return ", ".join(sorted(entry.caption for entry in entries if entry))

    def find_agent_list_entry(self, key: str | None) -> AgentListEntry | None:
        """Return the entry of the agent with this id, address or conversation key, or None if it is gone."""
        state, own_key = self.resolve_key(key or "")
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
        current = self.find_agent_list_entry(entry.identity)
        address = entry.agent.address
        if current and current.agent.address == address:
            return current
        return self.find_agent_list_entry(prefix_key_with_machine(entry.machine, address)) or current

    def update_agent_marks(self, key: str, **values: object) -> None:
        """Change the user's marks on an agent, such as its pin, and save them unless this window is read-only."""
        key = self.prefix_key_with_machine(key)
        entry = self.find_agent_list_entry(key)
        if entry:
            fleet = self.dashboard.get_machine(entry).fleet
            key = labels.find_user_marks_key(fleet, entry.agent, self.dashboard.marks, entry.machine)
            conversation = prefix_key_with_machine(entry.machine, entry.agent.conversation_key)
            is_stored_under_other_key = conversation not in {"", key}
            sets_a_mark = any(values.values())
            if is_stored_under_other_key and sets_a_mark:
                values[CONVERSATION] = conversation
        self.dashboard.store_marks(key, values)

    def get_or_add_machine_draft(self, fresh: Draft) -> Draft:
        """Return the draft that this machine already has for the same recipient or reply (`slot`) as `fresh`.

        If there is none, store the new draft `fresh` and return it.
        """
        if self.name:
            fresh.slot = prefix_key_with_machine(self.name, fresh.slot or "new")
        return self.dashboard.drafts.get_or_add_draft(fresh)

    async def mark_turn_seen(self, agent: AgentView) -> CommandOutcome:
        """Tell the engine that the user has seen an agent's result, if it has an unseen one."""
        if not agent.has_unseen_result(self.now()):
            return CommandOutcome(succeeded=True)
        return await self.client.run_command(MarkTurnSeen(agent.wire_key))

    async def set_snoozed(self, agent: AgentView, *, snoozed: bool) -> CommandOutcome:
        return await self.client.run_command(SnoozeWaitingAgent(agent.wire_key, snoozed))

    def record_message_to_agent(self, key: str) -> None:
        """A message counts as an answer, except to a mailed question or a dialog in our terminal, which stay open."""
        entry = self.find_agent_list_entry(key)
        if entry is None:
            return
        now = self.dashboard.get_machine(entry).now()
        shows_dialog = entry.agent.row is not None and entry.agent.has_open_dialog(now)
        if entry.agent.status(now).source not in NON_BLOCKING and not shows_dialog:
            self.record_user_answered_agent(key)

    def record_user_answered_agent(self, key: str) -> None:
        """Record that the user has just answered an agent. Ignored unless the agent is registered and blocked."""
        state, own_key = self.resolve_key(key)
        if state is None:
            return
        agent = get_roster(state.fleet).find(own_key)
        if agent and agent.is_registered:
            status = agent.status(state.now())
            if status.reported is State.BLOCKED:
                state.answered[agent.id] = GivenAnswer(status.statement, at=state.now())
                self.dashboard.on_answered(state.prefix_key_with_machine(agent.id))

    def get_time_user_answered_agent(self, agent: AgentView) -> float | None:
        """Return the time at which the user answered a blocked agent.

        None if the user has not answered it, or if its status has changed since the answer.
        """
        answer = self.answered.get(agent.id)
        if answer is None or answer.statement != agent.status(self.now()).statement:
            return None
        return answer.at

    def show_command_result(self, outcome: CommandOutcome) -> None:
        """Show a command's result as the status message of the open screen. A remote result names its machine."""
        if not outcome.message:
            return
        if self.name and self.name not in outcome.message:
            outcome = CommandOutcome(outcome.succeeded, self.prefix_title_with_machine(outcome.message))
        self.dashboard.last_outcome = outcome
        self.dashboard.last_outcome_at = self.dashboard.now()
        self.dashboard.refresh_status_lines()

    def show_success(self, text: str) -> None:
        """Show a success message on the message line."""
        self.show_command_result(CommandOutcome(succeeded=True, message=text))

    def show_success_or_error(self, outcome: CommandOutcome, success_text: str) -> None:
        """Show `success_text` on the status line if the command succeeded, and its error message if it failed."""
        if outcome.succeeded:
            outcome = CommandOutcome(succeeded=True, message=success_text)
        self.show_command_result(outcome)

    async def run_and_report(self, command: Command[CommandOutcome], success_text: str = "") -> None:
        """Run a command and show its result. `success_text` replaces the engine's words for a success."""
        outcome = await self.client.run_command(command)
        if success_text and outcome.succeeded:
            outcome = CommandOutcome(succeeded=True, message=success_text)
        self.show_command_result(outcome)

    async def run_and_report_about(self, entry: AgentListEntry, command: Command[CommandOutcome]) -> None:
        """Run a command for one agent, and show its result with the name that the list has for that agent."""
        outcome = await self.client.run_command(command)
        if outcome.around_name:
            outcome = CommandOutcome(outcome.succeeded, entry.caption.join(outcome.around_name))
        self.show_command_result(outcome)

    def show_error(self, reason: str) -> None:
        """Show on the message line why an action did nothing."""
        self.show_command_result(CommandOutcome(succeeded=False, message=reason))
