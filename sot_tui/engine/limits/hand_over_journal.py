"""The hand-overs in progress, in `tui/hand-overs.json`. Each step is saved before it runs, and can be repeated."""

from sot_tui.base.json_file import StateFile
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
from sot_tui.engine.store import Store
lazy from sot_tui.engine.core import EngineCore

STOPPING = "stopping"
STARTING = "starting"
PROMPTING = "prompting"
RETURNING = "returning"


class AgentLaunch(Record):
    """The fields of a terminal that a hand-over replaces."""

    agent: str
    account: str = ""
    arguments: tuple[str, ...] = ()
    program: str = ""


class HandOver(Record):
    """One hand-over of a terminal from its `first` agent to a `successor`, and the step that it has reached.

    The steps are `STOPPING`, `STARTING` and `PROMPTING`. `RETURNING` restores the first agent after a failure.
    """

    row: str
    first: AgentLaunch
    successor: AgentLaunch
    prompt_id: str
    prompt: str
    suggested_prompt: str
    notes: str
    """The path of the file that the prompt points to."""
    resumes_first: bool
    """Whether the first agent runs again after a failure. One that had ended does not."""
    step: str = STOPPING
    run: str = ""
    """The run that this step replaces. Once the terminal has another, the step's agent has been started."""
    conversation: str = ""
    """The id of the first agent's conversation."""
    failure: str = ""


_FILE = StateFile("hand-overs.json", dict[str, HandOver], "rows")


class HandOverJournal(Store[dict[str, HandOver]]):
    """Stores the hand-overs in progress, by terminal. `load` and `save` raise UnreadableError."""

    def __init__(self, core: EngineCore) -> None:
        super().__init__(core, _FILE, "prompts")

    def holds_back(self, row: str, prompt_id: str) -> bool:
        """Return whether a queued prompt must wait until the successor has had its first."""
        hand_over = self.contents.get(row)
        return hand_over is not None and (hand_over.step, hand_over.prompt_id) != (PROMPTING, prompt_id)

    async def save(self, row: str, hand_over: HandOver | None) -> None:
        step = hand_over.step if hand_over else "done"
        notify_test_of_race_point(f"hand-over.before-{step}")
        async with self.lock:
            await self._write({key: value for key, value in {**self.contents, row: hand_over}.items() if value})
        notify_test_of_race_point(f"hand-over.{step}")

    def _publish(self) -> None:
        self._core.update_fleet(hand_overs={row: hand_over.successor.agent for row, hand_over in self.contents.items()})
