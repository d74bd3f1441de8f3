"""Finds out whether a list's line is planned, running, merged or rejected. It may run git, so call it in a thread."""

import difflib
import os
import re
from collections.abc import Container, Iterable, Iterator, Sequence
from contextlib import suppress

from sot_tui.base.errors import SotError
from sot_tui.base.text import sanitize_line
from sot_tui.engine.planned.lists.reading import EarlierTask, ReadTask
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.fleet.planned.warnings import lists as warnings
from sot_tui.git.outcomes import judging, lost_folders
from sot_tui.git.outcomes.judging import Whereabouts
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, TaskRecords
from sot_tui.servers.outcomes import find_server_of_task
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning

_MIN_LIKENESS = 0.85
"""How much of two titles must be the same for one to pass for an edit of the other."""


class EarlierTasks:
    """Looks up one project's tasks by the fingerprints of their lines, so that a list does not repeat work.

    Those that wait or run come from the engine, and all others from the repository's records.
    """

    def __init__(
        self, project: str, active: Sequence[StoredTask], records: TaskRecords | None, listed_folders: Container[str]
    ) -> None:
        """`listed_folders` has the folders that are gone, although their agents are still listed."""
        self._listed_folders = listed_folders
        self._project_name = os.path.basename(project)
        self._active = [stored for stored in active if stored.task.project == project]
        self._active_by_key = {
            key: stored for stored in self._active for key in stored.keys or (fingerprint(stored.task.text),)
        }
        self._records = records
        self._described: dict[str, EarlierTask | None] = {}
        """By record id. A line has several keys, and git is asked about its task only once."""
        self._listed: set[str | None] = set()
        """The ids of the tasks whose lines `find` has met unchanged."""
        self._server = ""
        self._at_home: dict[str, EarlierTask] = {}
        self.found: dict[str, EarlierTask] = {}
        """What `find` has returned so far, by key."""

    def consider_other_machine(self, server: str, lines_at_home: Iterable[tuple[str, str, str]]) -> None:
        """At home, leave the unmerged tasks of the plan's `server` to that. On a server, add what has run at home."""
        self._server = server
        self._at_home = {key: EarlierTask(state, name) for key, state, name in lines_at_home}

    def _list_records(self, key: str) -> Sequence[TaskRecord]:
        records = self._records.list_with_key(key) if self._records else ()
        return [record for record in records if not self._is_left_to_server(record)]

    def _is_left_to_server(self, record: TaskRecord) -> bool:
        return record.outcome is not Outcome.LANDED and find_server_of_task(record) == self._server

    def find(self, key: str) -> EarlierTask | None:
        """Return what became of the task with this fingerprint, or None if it may be planned.

        Work that was discarded but not rejected also gives None, so that it can be tried again.
        """
        records = self._list_records(key)
        self._listed.update(record.task_id for record in records)
        stored = self._active_by_key.get(key)
        if stored:
            self._listed.add(stored.task.id)
            earlier: EarlierTask | None = _describe_active_task(stored)
        else:
            earlier = next(filter(None, map(self._describe_record, reversed(records))), self._at_home.get(key))
        if earlier:
            self.found[key] = earlier
        return earlier

    def list_warnings(self, new_tasks: Iterable[ReadTask]) -> Iterator[PlanWarning]:
        """Warn of each line that may have been done before. Call it once `find` has seen the whole list."""
        if self._records and self._records.damage:
            yield warnings.warn_of_damaged_records(self._records.damage)
        unknown_lines = []
        for new in new_tasks:
            records = [record for key in new.keys for record in self._list_records(key)]
            doubt = self._find_doubt(new, records[-1]) if records else None
            if doubt:
                yield doubt
            elif not records and self._active_by_key.keys().isdisjoint(new.keys):
                unknown_lines.append(new)  # any other was put back by the user, or its work was discarded
        if unknown_lines:
            yield from self._warn_of_resemblance(unknown_lines)

    def _find_doubt(self, new: ReadTask, record: TaskRecord) -> PlanWarning | None:
        """Say what the user should know before a task's line is planned again."""
        if record.outcome is Outcome.UNKNOWN:
            return warnings.warn_of_unknown_outcome(quote_title(new.title), new.line)
        if self._records and record.has_kept_work and lost_folders.is_lost(self._records, record):
            command = lost_folders.format_restore_command(record.name)
            return warnings.warn_of_kept_work(quote_title(new.title), new.line, command)
        return None

    def _warn_of_resemblance(self, new_tasks: Iterable[ReadTask]) -> Iterator[PlanWarning]:
        """Warn of each line that may be an earlier task's, edited."""
        records = {
            record.title.casefold(): record
            for record in self._records or ()
            if record.keys and record.task_id not in self._listed
        }
        active = {stored.task.title.casefold(): stored for stored in self._active if stored.task.id not in self._listed}
        titles = [*records, *active]
        for new in new_tasks:
            title = _find_similar_title(new.title.casefold(), titles)
            if title is None:
                continue
            old_title = active[title].task.title if title in active else records[title].title
            earlier = _describe_active_task(active[title]) if title in active else self._describe_record(records[title])
            if earlier:
                yield warnings.warn_of_resemblance(
                    quote_title(new.title), new.line, quote_title(old_title), earlier.state
                )

    def _describe_record(self, record: TaskRecord) -> EarlierTask | None:
        if record.id not in self._described and self._records:
            self._described[record.id] = self._judge(self._records, record)
        return self._described[record.id]

    def _judge(self, records: TaskRecords, record: TaskRecord) -> EarlierTask | None:
        if record.outcome is Outcome.OPEN:
            with suppress(SotError, OSError):  # without evidence of a merge, it is still open
                record = judging.judge_task(records, record)
        server = find_server_of_task(record)
        machine = server or record.machine
        name = sanitize_line(f"{self._project_name}/{record.name}" + (f"@{machine}" if machine else ""))
        if record.outcome in {Outcome.LANDED, Outcome.NO_CHANGE}:
            return EarlierTask("merged", name)
        if record.outcome not in {Outcome.OPEN, Outcome.REJECTED}:
            return None
        if record.machine:  # no task here can wait for it
            if record.outcome is Outcome.REJECTED:
                return EarlierTask("rejected", name)
            return EarlierTask("started", name) if server else None
        whereabouts = judging.locate_worktree(records, record)
        is_original = whereabouts is Whereabouts.IN_ORIGINAL  # no task of a copy may wait for the original's
        if record.outcome is Outcome.REJECTED:  # its folder holds its followers, whether or not that is still there
            return EarlierTask("rejected", name, "" if is_original else records.get_folder(record))
        # Whoever has removed both its agent and its folder may want to try again. A warning tells of its work.
        is_given_up = whereabouts is Whereabouts.GONE and records.get_folder(record) not in self._listed_folders
        if is_original or is_given_up:
            return None
        return EarlierTask("started", name, records.get_folder(record))


def _describe_active_task(stored: StoredTask) -> EarlierTask:
    return EarlierTask("running" if stored.stage == RUNNING else "planned", stored.task.listed_as, stored.task.folder)


def _find_similar_title(title: str, others: Iterable[str]) -> str | None:
    # Comparing the letters of every pair would take seconds for a long list.
    words = set(re.findall(r"\w+", title))
    candidates = [other for other in others if sum(word in other for word in words) >= len(words) // 2]
    return next(iter(difflib.get_close_matches(title, candidates, n=1, cutoff=_MIN_LIKENESS)), None)
