"""Shows a finished task: what was asked, the answer, the check, findings, conflicts and changed files."""

from __future__ import annotations

import re
from itertools import islice
from typing import TYPE_CHECKING

from textual import work
from textual.content import Content

from sot_tui.base.git.check import CheckState
from sot_tui.base.light_typing import NamedTuple
from sot_tui.fleet.checks.current import get_current_check
from sot_tui.fleet.checks.wording import describe_check_in_full
from sot_tui.screens import show
from sot_tui.screens.changes import status_text
from sot_tui.screens.conversation.values import transcript_for_agent
from sot_tui.screens.list.wording import quote_task_in_folder
from sot_tui.screens.merging.progress_text import format_merge_summary_for_agent_list
from sot_tui.screens.results.exchanges import Exchange, read_first_and_last_exchange
from sot_tui.work import summary

if TYPE_CHECKING:
    from collections.abc import Sequence

    from sot_tui.base.git.status import GitStatus, PredictedConflict
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.fleet.values import Fleet
    from sot_tui.screens.conversation.values import Transcript
    from sot_tui.screens.window_state import WindowState

_LABEL_CELLS, _MAX_TEXT_CELLS = 13, 110
_MARKUP = re.compile(r"\*\*|^ *```.*\n|^#+ ", re.MULTILINE)
_FILE_STYLES = {"added": "$state-done", "removed": "$state-error", "dim": "$faint"}


class _Part(NamedTuple):
    label: str
    text: str
    style: str = ""
    is_optional: bool = False
    """It is left out where not every part can have a row."""


class TaskResultView(show.SanitizedTextWidget):
    """The result of one task. Long parts are cut, so that every part stays in sight."""

    def __init__(self, *, is_in_review: bool = False) -> None:
        """`is_in_review` leaves out what the review shows by itself."""
        super().__init__(id="result")
        self._is_in_review = is_in_review
        self._shown: tuple[WindowState, AgentListEntry, int, int] | None = None
        self._read_for: object = None
        self._exchanges: tuple[Transcript | None, list[Exchange]] = (None, [])

    def show_result(self, machine: WindowState, line: AgentListEntry, width: int, max_rows: int) -> None:
        self._shown = machine, line, min(width, _MAX_TEXT_CELLS), max(1, max_rows)
        transcript, session = transcript_for_agent(machine, line), line.agent.session
        if transcript and session and self._read_for != (turn := (transcript, session.finished, session.answer)):
            self._read_for = turn
            self._read_exchanges(machine, transcript, session.answer)
        self._draw()

    @work(group="result", exclusive=True, exit_on_error=False)
    async def _read_exchanges(self, machine: WindowState, transcript: Transcript, last_answer: str) -> None:
        exchanges = await read_first_and_last_exchange(machine.client, transcript)
        if not any(exchange.answer for exchange in exchanges):
            exchanges.append(Exchange("", last_answer))
        self._exchanges = transcript, exchanges
        self._draw()

    def _draw(self) -> None:
        if self._shown is None:
            return
        machine, line, width, max_rows = self._shown
        exchanges = self._exchanges[1] if self._exchanges[0] == transcript_for_agent(machine, line) else []
        parts = [*_list_exchanges(line, exchanges), *_list_facts(machine, line)]
        git = status_text.find_git_status(machine.fleet, line)
        if self._is_in_review:
            git, parts = None, [part for part in parts if part.label != "Review"]
        self.set_content(_fit_parts(parts, _format_files(git, width - _LABEL_CELLS), width, max_rows))


def _list_exchanges(line: AgentListEntry, exchanges: Sequence[Exchange]) -> list[_Part]:
    parts = []
    for at, (prompt, answer, _) in enumerate(exchanges or [Exchange(line.agent.row.task if line.agent.row else "")]):
        parts += [
            _Part("Then you" if at else "You asked", prompt, "$second", is_optional=True),
            _Part(line.label.kind or "Answer", _MARKUP.sub("", answer), is_optional=at < len(exchanges) - 1),
        ]
    return parts


def _list_facts(machine: WindowState, line: AgentListEntry) -> list[_Part]:
    fleet, now = machine.fleet, machine.now()
    check, git = get_current_check(line.agent, now), status_text.find_git_status(fleet, line)
    review, verdict, style = fleet.reviews.get(line.folder), "not run yet", "$second"
    if check:
        verdict = describe_check_in_full(check).removeprefix("check ") or "nothing to merge"
        style = "$error" if check.needs_a_look else "$state-done" if check.state is CheckState.PASSED else style
    conflicts = status_text.get_conflicts_unless_agent_is_busy(git, line)
    return [
        _Part("Check", verdict, style),
        _Part("Review", review.describe() if review and review.format_badge(git, line.agent.session) else ""),
        _Part("Builds on", line.follows and (quote_task_in_folder(fleet, line.follows) or (git.base if git else ""))),
        _Part("Conflicts", "\n".join(_describe_conflict(fleet, git, one) for one in conflicts if git), "$error"),
        _Part("Merge", format_merge_summary_for_agent_list(fleet, line, now)),
        _Part("Pull request", status_text.describe_pull_request(line, now)),
    ]


def _describe_conflict(fleet: Fleet, git: GitStatus, conflict: PredictedConflict) -> str:
    owners = (key for key, other in fleet.git.items() if (other.common, other.branch) == (git.common, conflict.branch))
    title = "" if conflict.is_base else quote_task_in_folder(fleet, next(owners, "\0"))
    return summary.describe_conflict(conflict._replace(branch=title or conflict.branch)).removeprefix("conflicts ")


def _format_files(git: GitStatus | None, cells: int) -> list[Content]:
    if git is None or git.totals is None or not git.totals.files:
        return []
    rows = [Content(summary.format_change_totals(git.totals))]
    longest = max((show.cell_width(show.sanitize(file.path)) for file in git.largest_files), default=0)
    for file in git.largest_files:
        spans = status_text.format_line_counts_or_git_status(file)
        counts = Content.assemble(*((text, _FILE_STYLES[part]) for text, part in spans))
        path = show.fit_to_width(show.sanitize(file.path), min(longest + 1, cells - counts.cell_length))
        rows.append(Content.styled(path, "$second") + counts)
    return rows


def _fit_parts(parts: Sequence[_Part], files: list[Content], width: int, max_rows: int) -> Content:
    """Give each part a row, and share the rest out evenly among those that want more."""
    cells, parts = max(1, width - _LABEL_CELLS), [part for part in parts if part.text.strip()]
    while len(parts) + bool(files) > max_rows and (spare := [part for part in parts if part.is_optional]):
        parts.remove(spare[0])
    blocks = [(part.label, _wrap(part, cells, max_rows + 1)) for part in parts] + [("Files", files)] * bool(files)
    gap = int(max_rows >= 3 * len(blocks) and bool(files))
    shares = [1] * len(blocks)
    for _ in range(max_rows - len(blocks) - gap * (len(blocks) - 1)):
        if wanting := [at for at, (_, rows) in enumerate(blocks) if shares[at] < len(rows)]:
            shares[min(wanting, key=lambda at: shares[at] * (1 + (blocks[at][0] == "You asked")))] += 1
    shown = []
    for (label, rows), share in zip(blocks, shares, strict=True):
        kept = rows[:share]
        if rows[share:] and rows is not files:
            kept[-1] = kept[-1].truncate(max(1, cells - 2)) + Content.styled(f" {show.ELLIPSIS}", "$faint")
        labels = (show.fit_to_width(label * (not at), _LABEL_CELLS) for at in range(share))
        shown.append(Content("\n").join(Content.styled(next(labels), "$faint") + row for row in kept))
    return Content("\n" * (1 + gap)).join(shown)


def _wrap(part: _Part, cells: int, max_rows: int) -> list[Content]:
    lines = (show.sanitize_long_line(line.rstrip()) for line in part.text.split("\n") if line.strip())
    rows = (row for line in lines for row in show.wrap_text(line, cells))
    return [Content.styled(row, part.style) for row in islice(rows, max_rows)]
