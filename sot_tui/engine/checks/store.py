"""What the engine remembers about checks, and the file that keeps it across restarts (`tui/checks.json`)."""

import asyncio
import json
import os
from functools import partial
from typing import Any

from sot_tui.base import json_values
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine.store import refusing_file_errors
from sot_tui.fleet.checks.check_file import open_check_file
from sot_tui.fleet.merges import MergedTask
from sot_tui.git.checks.results import MAX_TRIES, CheckState, WorkCheck
from sot_tui.git.checks.values import CheckDetails, CheckReport
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.agent_view import AgentView

_BASE_FIELDS = ("branch", "base", "commit", "conflicts", "has_base_moved")
_RESULT_FIELDS = ("state", "summary", "changed_tests", "project_has_no_check", "evidence", "doubts", "is_merged")


class CheckRequest(Record):
    """The user's wish to have the work in a folder checked. It is kept until an agent there takes it over."""

    folder: str
    tries: int
    at: float

    def is_for(self, agent: AgentView) -> bool:
        """Return whether an agent in the folder may take over this request.

        Tries are for a task that runs in our terminal, and must not prompt the user's other agents in its folder.
        """
        row = agent.row
        is_running_in_our_terminal = row is not None and row.is_agent and not agent.end_reason
        return not self.tries or is_running_in_our_terminal


class CheckRecord(Record):
    """What the engine stores about the checks of one agent. Dashboards see only `check`.

    A *try* is one attempt of the agent at passing the check. After a failure, a prompt asks it for the next.
    """

    agent: str
    folder: str
    check: WorkCheck = WorkCheck()
    details: CheckDetails = CheckDetails()
    """The inputs and the output of the last check that finished."""
    is_requested: bool = False
    """Whether the work is checked on request, even if its project does not check every turn."""
    finds_untested: bool = False
    """Whether passed work is searched for untested changes, even if its project did not choose that."""
    reruns: int = 0
    """How often the work was checked again since its last turn, because its files changed."""
    tried: tuple[str, ...] = ()
    """The git trees that have failed and were sent back. If one fails again, the tries end."""
    prompt_id: str = ""
    """The id of the last try's prompt. It is stored before sending, so a restart cannot send the prompt twice."""
    is_prompt_queued: bool = False
    is_base_unread: bool = False
    """Whether the base has moved. The result stands, but conflicts and the merged state must be read again."""
    before_mail: WorkCheck | None = None
    """The result before the last turn. It is restored if mail began that turn and the files are unchanged."""

    @property
    def is_search_due(self) -> bool:
        return self.check.state is CheckState.PASSED and bool(self.details.pending)

    def restart(self, state: CheckState) -> CheckRecord:
        """Return this record without its result. If a try was on its way, that attempt begins."""
        attempt = self.check.attempt + 1 if self.check.will_retry else self.check.attempt
        check = self.check.without_result(state).replace(will_retry=False, attempt=attempt)
        return self.replace(check=check, is_base_unread=False)

    def with_result(self, report: CheckReport) -> CheckRecord:
        names = _BASE_FIELDS if report.keeps_result else (*_BASE_FIELDS, *_RESULT_FIELDS)
        reported = {name: getattr(report.check, name) for name in names}
        return self.replace(check=self.check.replace(**reported), details=report.details, is_base_unread=False)


class StoredChecks(Record):
    records: tuple[CheckRecord, ...] = ()
    requests: tuple[CheckRequest, ...] = ()
    merged: tuple[tuple[str, MergedTask], ...] = ()


def _parse(fields: dict[str, Any]) -> StoredChecks:
    stored: StoredChecks = json_values.decode_stored(StoredChecks, json.loads(fields["checks"]))
    return stored


class CheckStore:
    """Holds the check records, by agent id, and the open requests, by folder.

    Callers change `records` and `requests` directly, and then call `save`. Failures raise RefusedError.
    """

    def __init__(self, core: EngineCore) -> None:
        self._core = core
        self._file = open_check_file(core.home, core.environ)
        self.records: dict[str, CheckRecord] = {}
        self.requests: dict[str, CheckRequest] = {}
        self.changed = asyncio.Event()
        """Wakes the service."""
        self._saved: StoredChecks | None = None
        self._lock = asyncio.Lock()

    async def request_checks(self, folder: str, tries: int = 0) -> None:
        """Have the work in a folder checked after each turn, even if its project did not choose that.

        Neither the folder nor its agent need exist yet. An agent that has already finished is checked now. `tries`
        counts the first attempt, and 0 leaves an earlier number as it is.
        """
        if not 0 <= tries <= MAX_TRIES:
            raise RefusedError(f"a task has up to {MAX_TRIES} tries")
        await self.load()
        folder = await self._core.pool.run(partial(os.path.realpath, folder))
        if tries or folder not in self.requests:
            self.requests[folder] = CheckRequest(folder, tries, self._core.home.clock.now())
        await self.save()
        self.changed.set()

    async def load(self) -> None:
        async with self._lock:
            if self._saved is None:
                read = partial(self._file.read_or_default_only_if_missing, _parse, StoredChecks())
                with refusing_file_errors():
                    self._saved = await self._core.run_in_thread("storage", read)
                self.records = {record.agent: record for record in self._saved.records}
                self.requests = {request.folder: request for request in self._saved.requests}
                self._core.update_fleet(merged_tasks=dict(self._saved.merged))

    async def save(self) -> None:
        async with self._lock:
            merged = tuple(self._core.fleet.merged_tasks.items())
            current = StoredChecks(tuple(self.records.values()), tuple(self.requests.values()), merged)
            if current != self._saved:
                # As ASCII text, because a path that is not UTF-8 has no form in strict JSON.
                fields = {"checks": json.dumps(json_values.encode_value(current))}
                with refusing_file_errors():
                    await self._core.run_in_thread("storage", partial(self._file.write_or_raise_user_error, fields))
                self._saved = current
