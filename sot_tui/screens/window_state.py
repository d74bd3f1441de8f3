"""State shared by all screens of one dashboard: the engine client, the drafts and the last status message.

It outlives any screen: a draft stays here until its message is in the recipient's inbox, and a command's result is
shown even if its screen has closed.
"""

from __future__ import annotations

import asyncio
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import CommandOutcome
from sot_tui.fleet import overview, state as rules
from sot_tui.fleet.user_marks import MarksFile, UserMarks
from sot_tui.fleet.values import EngineRole, State
from sot_tui.screens.messages.drafts import DraftStore
from sot_tui.screens.prompts.sending import PromptSender
from sot_tui.screens.requests.ticks import TickedOptions
from sot_tui.screens.terminal.reserved_keys import ReservedKeys

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import EngineClient
    from sot_tui.fleet.overview import AgentListEntry, Overview
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.changes.git_watch import GitStatusWatcher
    from sot_tui.screens.dialogs.spawn_form import StartAgentForm
    from sot_tui.screens.messages.drafts import Draft
    from sot_tui.screens.opener import ScreenOpener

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
    "operator": "you cannot send or receive messages for now",
    "socket": "other windows are read-only for now",
}
"""For each background service, what its failure means for the user or how to fix it."""


AHEAD_SECS = 20
"""How far ahead the overview is computed. Time alone must not change an entry and change it back within this period."""


class _CachedOverview(NamedTuple):
    """A cached overview of the agents, with its inputs and the seconds for which it is valid."""

    fleet: Fleet
    marks: UserMarks
    seconds: range
    overview: Overview
    ahead_from: int
    """The earliest second at which computing ahead is worth trying."""


def _without_poll_times(fleet: Fleet) -> Fleet:
    """Return a copy of the agents' snapshot without the poll timestamps, which change on every tick."""
    return fleet._replace(registry=fleet.registry._replace(read_at=None), lock=fleet.lock._replace(looked_at=0.0))


@dataclass(slots=True)
class WindowState:
    """The state that all screens of one dashboard window share."""

    client: EngineClient
    editor: str = "vi"
    """The command that starts the user's editor."""
    last_outcome: CommandOutcome | None = None
    last_outcome_at: float = 0.0
    on_outcome: Callable[[], None] | None = None
    open: ScreenOpener = field(init=False)
    drafts: DraftStore = field(init=False)
    prompts: PromptSender = field(init=False)
    answered: dict[str, tuple[object, float]] = field(default_factory=dict)
    """For each blocked handle that the user has answered: its verdict at that time, and the time."""
    unsent_answers: dict[str, str] = field(default_factory=dict)
    """Answer text that was typed but not sent, by request id."""
    ticks: TickedOptions = field(default_factory=TickedOptions)
    form: StartAgentForm | None = None
    """The new-agent form as the user left it. After a start, an empty form for the same kind of agent."""
    keys: ReservedKeys = field(default_factory=ReservedKeys)
    typed_at: float = 0.0
    """Monotonic time of the key press or click that is being handled."""
    screen_lag: float = 0.0
    """How many seconds the display was behind at that time, because terminal output was blocked."""
    clicked_at: float | None = None
    configured_theme: str = ""
    """The theme named in the settings."""
    marks: UserMarks = field(default_factory=UserMarks)
    marks_file: MarksFile | None = None
    home: CommHome | None = None
    """Set only in the real dashboard, which can therefore set up hooks and pushes."""
    git: GitStatusWatcher | None = None
    """Tracks git status. None until the first frame is painted."""
    viewer: str = ""
    """The command that shows changes, if it is not the editor."""
    setup_hints: dict[str, str] = field(default_factory=dict)
    """The setup steps offered on first start, each with its hint text."""
    marked: set[str] = field(default_factory=set)
    """Identities of the agents that the user has marked for the wall or for a message."""
    on_marks: Callable[[], object] = lambda: None
    on_answered: Callable[[str], object] = lambda _: None
    on_open_prompt: Callable[[Draft], object] = lambda _: None
    """Goes back to the list, and opens the prompt box on a draft."""
    _saving: asyncio.Task[None] | None = None
    _unsaved: list[tuple[str, dict[str, object]]] = field(default_factory=list)
    _cached_overview: _CachedOverview | None = None

    def __post_init__(self) -> None:
        self.drafts = DraftStore(self.client, self.show_outcome, self.record_answer)
        self.prompts = PromptSender(self)

    @property
    def fleet(self) -> Fleet:
        return self.client.fleet

    @property
    def was_clicked(self) -> bool:
        """Whether the latest input was a click rather than a key press."""
        return self.clicked_at == self.typed_at

    def now(self) -> float:
        """Return the current time, from which ages are computed."""
        return self.client.now()

    @property
    def overview(self) -> Overview:
        """The sorted overview of all agents. It is cached for as long as the passing of time will not change it."""
        fleet, now, last = self.fleet, self.now(), self._cached_overview
        second = int(now)
        if last and last.fleet is not fleet and _without_poll_times(last.fleet) == _without_poll_times(fleet):
            last = self._cached_overview = last._replace(fleet=fleet)
        if last is None or last.fleet is not fleet or last.marks is not self.marks or second < last.seconds.start:
            ahead_from = second + 2  # a busy fleet has changed again by then
        elif second in last.seconds:
            return last.overview
        elif second < last.ahead_from:
            ahead_from = last.ahead_from
        elif (
            second == last.seconds.stop
            and overview.build_overview(fleet, self.marks, second + AHEAD_SECS) == last.overview
        ):
            self._cached_overview = last._replace(seconds=range(second, second + AHEAD_SECS))
            return last.overview
        else:
            ahead_from = second + AHEAD_SECS
        self._cached_overview = _CachedOverview(
            fleet, self.marks, range(second, second + 1), overview.build_overview(fleet, self.marks, now), ahead_from
        )
        return self._cached_overview.overview

    @property
    def has_no_agents(self) -> bool:
        """Whether the list has no entry other than the user's own."""
        return all(key == self.fleet.operator and not entry.why for key, entry in self.overview.entries.items())

    @property
    def setup_hint_text(self) -> str:
        """The first-start setup hints, joined into one line."""
        return f"Press {', '.join(self.setup_hints.values())}" if self.setup_hints else ""

    def format_names(self, keys: Iterable[str]) -> str:
        """Return the names of the list entries with these keys, sorted and separated by commas."""
        return ", ".join(sorted(line.name for line in map(self.find_entry, keys) if line))

    def find_entry(self, key: str | None) -> AgentListEntry | None:
        """Return the list entry with this key or identity, or None if it is gone."""
        agent = rules.find_agent(self.fleet, key) if key else None
        return agent and self.overview.entries.get(agent.handle)

    def update_marks(self, key: str, **values: object) -> None:
        """Change the user's marks on an agent, such as its pin, and save them unless this window is read-only."""
        self.marks = self.marks.with_values(key, values)
        self._unsaved.append((key, values))
        self.on_marks()
        self.sync_marks()

    def sync_marks(self) -> None:
        """Save the marks that this window put on agents in the background, and load those from other windows."""
        if self.marks_file is not None and (self._saving is None or self._saving.done()):
            self._saving = asyncio.create_task(self._save_and_load_marks(self.marks_file))

    async def _save_and_load_marks(self, file: MarksFile) -> None:
        while True:
            while self._unsaved:
                if self.fleet.stance is EngineRole.READ_ONLY:
                    return
                if error := await asyncio.to_thread(file.update, *self._unsaved[0]):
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

    async def save_pending(self) -> None:
        """Save pending prompts, drafts and marks before the dashboard exits."""
        await self.prompts.wait_for_pending()
        await self.drafts.save_all()
        if self._saving is not None:
            await self._saving

    def record_answer(self, handle: str) -> None:
        """Record that the user has just answered an agent. Ignored unless the agent is blocked."""
        agent = self.fleet.agents.get(handle)
        if agent is not None and rules.get_state_with_source(self.fleet, agent, self.now()).state is State.BLOCKED:
            self.answered[handle] = (rules.get_state_with_source(self.fleet, agent, self.now()), self.now())
            self.on_answered(handle)

    def answered_at(self, handle: str) -> float | None:
        """Return when the user answered an agent, or None if they have not or the agent's status has changed since."""
        answer, agent = self.answered.get(handle), self.fleet.agents.get(handle)
        return (
            answer[1]
            if answer is not None
            and agent is not None
            and answer[0] == rules.get_state_with_source(self.fleet, agent, self.now())
            else None
        )

    def show_outcome(self, outcome: CommandOutcome) -> None:
        """Show a command's result as the status message of the open screen."""
        if outcome.sentence:
            self.last_outcome, self.last_outcome_at = outcome, self.now()
            if self.on_outcome is not None:
                self.on_outcome()

    def show_success(self, text: str) -> None:
        """Show a success message on the message line."""
        self.show_outcome(CommandOutcome(good=True, sentence=text))

    def report_outcome(self, outcome: CommandOutcome, success_text: str) -> None:
        """Show `success_text` if the outcome is good, and otherwise the outcome's own message."""
        self.show_outcome(CommandOutcome(good=True, sentence=success_text) if outcome.good else outcome)

    async def wait_until_listed(self, row: str) -> bool:
        """Wait until a newly started agent terminal (row) is in the list, so that the next key press goes to it."""
        return await self.wait_until(lambda: row in self.fleet.rows)

    async def wait_until(self, condition: Callable[[], bool]) -> bool:
        """Wait briefly for a command's effect to appear in the agents' snapshot, and return whether it did."""
        for _ in range(_WAIT_POLLS):
            if condition():
                return True
            await asyncio.sleep(_WAIT_SECS / _WAIT_POLLS)
        return False

    def show_error(self, reason: str) -> None:
        """Show on the message line why an action did nothing."""
        self.show_outcome(CommandOutcome(good=False, sentence=reason))

    def current_status_message(self, *, in_list: bool) -> CommandOutcome | None:
        """Return the status message to show: a recent command result, else an engine error, else a setup hint."""
        if self.last_outcome is not None and 0 <= self.now() - self.last_outcome_at < MESSAGE_SECS:
            return self.last_outcome
        if self.fleet.faults:
            *others, failure = self.fleet.faults
            more = f" · {len(others)} more: e lists them" if others else ""
            advice = _SERVICE_ADVICE.get(failure.duty, "")
            return CommandOutcome(
                good=False, sentence=f"{failure.duty}: {failure.sentence}{f' · {advice}' if advice else ''}{more}"
            )
        if in_list and self.setup_hints and self.last_outcome is None and not self.has_no_agents:
            return CommandOutcome(good=True, sentence=self.setup_hint_text)
        return None
