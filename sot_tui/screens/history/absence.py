"""The first section of the finished work: each task of the user's last absence, with its check, time and cost."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents.transcripts import text_search
from sot_tui.agents.transcripts.reading.entries import ANSWER, NOTE, PROMPT, TranscriptEntry
from sot_tui.base.clock import format_duration
from sot_tui.fleet.checks import morning
from sot_tui.fleet.checks.morning import TaskOutcome
from sot_tui.screens import show
from sot_tui.screens.checks.summary import find_absence
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.widgets.lines import StyledTextSpan

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.engine.client import FinishedTask
    from sot_tui.screens.window_state import WindowState

HEADING = "away"
"""The list key of the heading, with which those of the tasks begin."""
_MAX_FILES = 200
_SHORT = {TaskOutcome.BASE_FAILS: "base fails", TaskOutcome.NO_CHANGES: "no changes"}
_STYLES = {
    TaskOutcome.MERGED: "done",
    TaskOutcome.PASSED: "done",
    TaskOutcome.FAILED: "warn",
    TaskOutcome.STOPPED: "warn",
}


class _AbsenceTask(NamedTuple):
    name: str
    kind: str
    result: morning.TaskResult
    turns: list[FinishedTask]
    """Oldest first."""

    @property
    def time(self) -> str:
        return format_duration(sum(turn.secs for turn in self.turns)) if self.turns else ""

    @property
    def cost(self) -> str:
        return morning.format_total_cost([self.result])

    @property
    def word(self) -> str:
        outcome = self.result.outcome
        return (
            "tests changed"
            if outcome is TaskOutcome.PASSED and self.result.detail
            else _SHORT.get(outcome, outcome.value)
        )

    def list_entries(self) -> list[TranscriptEntry]:
        agent = self.result.agent
        check = agent.check if agent else None
        attempt = f"try {check.attempt} of {check.tries}" if check and check.tries > 1 else ""
        facts = " · ".join(filter(None, (self.result.outcome.value.capitalize(), attempt, self.time, self.cost)))
        entries = [TranscriptEntry(NOTE, f"{facts}\n{self.result.detail}".strip())]
        if not self.turns:
            if agent is None:
                return entries
            task = agent.planned.text if agent.planned else agent.row.task if agent.row else ""
            return [*entries, TranscriptEntry(PROMPT, task)]
        first, last = self.turns[0].conversation, self.turns[-1]
        files = sorted({show.sanitize(name) for turn in self.turns for name in turn.files})[:_MAX_FILES]
        return [
            *entries,
            TranscriptEntry(PROMPT, first.text, first.at),
            TranscriptEntry(ANSWER, last.answer, last.ended),
            TranscriptEntry(NOTE, "\n".join(("Changed", *files)) if files else ""),
        ]


class AbsenceSection:
    """`tasks` has those that match the search terms, by list key, in the order of the agent list, merged last."""

    def __init__(self, machine: WindowState, turns: Sequence[FinishedTask], terms: tuple[str, ...]) -> None:
        absence, self._terms = find_absence(machine), terms
        self._title = machine.prefix_title_with_machine(morning.format_absence(absence, machine.now()))
        results = morning.list_results(machine.fleet, absence, machine.now())
        by_id = {result.agent.id: result for result in results if result.agent}
        lines = machine.agents_on_this_machine.entries.items()
        named = [(line.label.name_and_title, line.agent.kind, by_id[key]) for key, line in lines if key in by_id]
        named += [(result.merged.name, result.merged.kind, result) for result in results if result.merged]
        recent = sorted((turn for turn in turns if turn.ended >= int(absence.since)), key=lambda turn: turn.ended)
        self.tasks: dict[str, _AbsenceTask] = {}
        for name, kind, result in named:
            task = _AbsenceTask(name, kind, result, [turn for turn in recent if _is_turn_of(turn, result)])
            text = "\n".join((task.name, task.word, *(entry.text for entry in task.list_entries())))
            if not terms or text_search.contains_all_terms(text, terms):
                self.tasks[f"{HEADING}/{len(self.tasks)}"] = task

    def _format_totals(self) -> str:
        secs = sum(turn.secs for task in self.tasks.values() for turn in task.turns)
        cost = morning.format_total_cost(task.result for task in self.tasks.values())
        return " · ".join(filter(None, (f"{format_duration(secs)} of work" if secs else "", cost)))

    def get_transcript(self, key: str) -> Transcript:
        if task := self.tasks.get(key):
            entries = tuple(entry for entry in task.list_entries() if entry.text)
            return Transcript(task.kind, excerpt=entries, search_terms=self._terms)
        counts = ", ".join(morning.format_counts([task.result for task in self.tasks.values()]))
        return Transcript("", excerpt=(TranscriptEntry(NOTE, f"{counts}\n{self._format_totals()}"),))

    def paint(self, key: str, width: int) -> tuple[StyledTextSpan, ...]:
        if (task := self.tasks.get(key)) is None:
            return StyledTextSpan(f"{self._title}  ", "strong"), StyledTextSpan(self._format_totals(), "dim")
        return (
            StyledTextSpan(show.fit_to_width(f" {show.sanitize(task.name)}", width - 30)),
            StyledTextSpan(f"{task.cost:>7}{task.time:>7} ", "dim"),
            StyledTextSpan(task.word, _STYLES.get(task.result.outcome, "second")),
        )


def _is_turn_of(turn: FinishedTask, result: morning.TaskResult) -> bool:
    agent = result.agent
    if agent is None:
        return result.merged is not None and not turn.is_headless and turn.conversation.folder == result.merged.folder
    if agent.session:
        return turn.conversation.id == agent.session.id
    return not (agent.planned or turn.is_headless) and turn.conversation.folder == agent.work_folder
