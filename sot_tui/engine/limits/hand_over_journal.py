"""The hand-overs in progress, in `tui/hand-overs.json`. Each step is saved before it runs, and can be repeated."""

import asyncio
from collections.abc import Mapping
from functools import partial
from typing import Any

from sot_tui.base import paths
from sot_tui.base.json_file import JsonFile
from sot_tui.base.json_values import decode_stored, encode_value
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.base.records import Record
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


class HandOverJournal:
    """Stores the hand-overs in progress. `load` and `save` raise UnreadableError."""

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._lock = asyncio.Lock()
        self._is_loaded = False
        self._file = JsonFile(core.home.disk, f"{paths.tui_state_folder(core.environ)}/hand-overs.json")
        self.by_row: Mapping[str, HandOver] = {}

    def holds_back(self, row: str, prompt_id: str) -> bool:
        """Return whether a queued prompt must wait until the successor has had its first."""
        hand_over = self.by_row.get(row)
        return hand_over is not None and (hand_over.step, hand_over.prompt_id) != (PROMPTING, prompt_id)

    async def load(self) -> None:
        async with self._lock:
            if not self._is_loaded:
                read = partial(self._file.read_or_default_only_if_missing, _parse, self.by_row)
                self._publish(await self._core.run_in_thread("prompts", read))
                self._is_loaded = True

    async def save(self, row: str, hand_over: HandOver | None) -> None:
        step = hand_over.step if hand_over else "done"
        notify_test_of_race_point(f"hand-over.before-{step}")
        async with self._lock:
            updated = {key: value for key, value in {**self.by_row, row: hand_over}.items() if value}
            write = partial(self._file.write_or_raise_user_error, {"rows": encode_value(updated)})
            await self._core.run_in_thread("prompts", write)
            self._publish(updated)
        notify_test_of_race_point(f"hand-over.{step}")

    def _publish(self, by_row: Mapping[str, HandOver]) -> None:
        self.by_row = by_row
        self._core.update_fleet(hand_overs={row: hand_over.successor.agent for row, hand_over in by_row.items()})


def _parse(fields: dict[str, Any]) -> Mapping[str, HandOver]:
    return {row: decode_stored(HandOver, stored) for row, stored in fields["rows"].items()}
