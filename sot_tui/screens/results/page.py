"""A task's page: what the user asked, the whole answer, and what we know about the work.

The review shows it above the diff, and the pane beside the list shows its start. To add a section, add a `PagePart` in
`TaskPage.list_parts`.
"""

from collections.abc import Iterable, Sequence
from enum import Enum, auto
from functools import lru_cache

from sot_tui.base.records import Record
from sot_tui.base.task_text import CONTEXT_START
from sot_tui.comm.report_line import remove_keyword
from sot_tui.fleet.checks.turn_end import describe_missing_report
from sot_tui.fleet.checks.wording import describe_check_in_full, needs_a_look
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.fleet.queries import predecessors
from sot_tui.fleet.queries.branch_titles import list_tasks_below, name_tasks_in
from sot_tui.git import summary
from sot_tui.git.checks.results import CheckState, CheckStep
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext, key_label_for
from sot_tui.screens.conversation.values import Transcript, transcript_for_agent
from sot_tui.screens.list import accepted
from sot_tui.screens.list.wording import quote_task_in_folder
from sot_tui.screens.merges import obstacle_text
from sot_tui.screens.merges.progress_text import format_merge_summary_for_agent_list
from sot_tui.screens.results.exchanges import Exchange, describe_failure_in_prompt, read_first_and_last_exchange
from sot_tui.screens.results.messages import describe_messages, read_task_messages
from sot_tui.screens.reviews import status_text
from sot_tui.screens.reviews.threads import run_in_daemon_thread
from sot_tui.screens.widgets.lines import StyledTextSpan
lazy from sot_tui.engine.client import InboxMessage
lazy from sot_tui.fleet.values.fleet import Fleet
lazy from sot_tui.git.status import GitStatus, PredictedConflict
lazy from sot_tui.screens.results.markdown import render_markdown
lazy from sot_tui.screens.window_state import MachineState

PageRow = tuple[StyledTextSpan, ...]
"""One row on the screen. A span's `part` may name several styles, separated by spaces."""

_LABEL_CELLS = 13
_LABELS_BESIDE_FROM = 54
"""On a narrower page, a label takes a row above its text."""
_MAX_PAGE_CELLS = 110
_MAX_PREFACE_ROWS = 6
_PAGE_ROWS_PER_PREFACE_ROW = 6
"""The failure and the prompt above the answer each take at most a sixth of the visible rows."""
_EXCHANGE_PARTS = 2
"""A prompt and its answer."""
_CHECK_STEPS = {
    CheckStep.WAITING: "waits in line, behind other checks or a merge",
    CheckStep.SETUP: "running the project's set-up first",
    CheckStep.BASE: "failed; trying whether the base fails too",
    CheckStep.BASE_TESTS: "passed; now trying the base's version of the changed tests",
}


class PartRole(Enum):
    """What a part is to the top of a page on the screen, which must have the answer in sight."""

    OBSTACLE = auto()
    FAILURE = auto()
    PROMPT = auto()
    ANSWER = auto()
    OTHER = auto()


class PagePart(Record):
    """One section of a page. Its text is untrusted, and a part without any is left out."""

    label: str
    text: str
    style: str = ""
    is_markdown: bool = False
    role: PartRole = PartRole.OTHER


class TaskPage:
    """The page of one task at a time. It remembers what it has read of the task's conversation."""

    def __init__(self) -> None:
        self._read_for: object = None
        self._transcript: Transcript | None = None
        self._exchanges: list[Exchange] = []
        self._messages: list[InboxMessage] = []

    def start_reading(self, machine: MachineState, line: AgentListEntry) -> bool:
        """Return whether the caller should call `read`: once for each finished turn, and for each new message."""
        session = line.agent.session
        transcript = transcript_for_agent(machine.dashboard, line)
        if not (session and transcript):
            return False
        turn = (transcript, session.finished, session.answer, line.agent.mail)
        is_new = turn != self._read_for
        self._read_for = turn
        return is_new

    async def read(self, machine: MachineState, line: AgentListEntry, width: int) -> None:
        """Read the task's conversation, and render its answers for a page of this width."""
        transcript = transcript_for_agent(machine.dashboard, line)
        session = line.agent.session
        if not (transcript and session):
            return
        exchanges = await read_first_and_last_exchange(machine.client, transcript)
        if not any(exchange.answer for exchange in exchanges):
            last = exchanges.pop() if exchanges else Exchange("")
            exchanges.append(last.replace(answer=session.answer))
        messages = await read_task_messages(machine.client, line.agent)
        # Markdown is slow to import and to render. This fills the cache, from which the page is then drawn.
        await run_in_daemon_thread(lay_out_page, _list_exchanges(line, exchanges), width)
        self._transcript = transcript
        self._exchanges = exchanges
        self._messages = messages

    @property
    def exchanges(self) -> Sequence[Exchange]:
        return self._exchanges

    @property
    def last_answer(self) -> str:
        return f"{self._exchanges[-1].answer}\n{self._exchanges[-1].after_mail}" if self._exchanges else ""

    def list_parts(self, machine: MachineState, line: AgentListEntry) -> list[PagePart]:
        is_read = self._transcript == transcript_for_agent(machine.dashboard, line)
        fleet = machine.fleet
        now = machine.now()
        exchanges = _list_exchanges(line, self._exchanges if is_read else [])
        return [
            _describe_obstacle(fleet, line, now).replace(role=PartRole.OBSTACLE),
            *exchanges[:_EXCHANGE_PARTS],
            PagePart("Messages", describe_messages(fleet, line.agent, self._messages if is_read else [])),
            PagePart(
                "Later answer", _get_answer_after_mail(line, self._exchanges if is_read else []), is_markdown=True
            ),
            _describe_need(line),
            _describe_missing_report(line, now),
            _describe_check(line),
            PagePart("Left out", "; ".join(line.check.doubts.stray_work) if line.check else "", "blocked"),
            PagePart("Builds on", _name_predecessor(fleet, line)),
            _describe_conflicts(fleet, line),
            _propose_predecessors(fleet, line, self.last_answer if is_read else "", now),
            PagePart("Merge", format_merge_summary_for_agent_list(fleet, line, now)),
            PagePart("Pull request", status_text.describe_pull_request(line, now)),
            *exchanges[_EXCHANGE_PARTS:],
        ]

    def list_closing_parts(self, machine: MachineState, line: AgentListEntry) -> list[PagePart]:
        """Return what stands for the diff and its comments outside the review."""
        git = status_text.find_git_status(machine.fleet, line)
        review = machine.fleet.reviews.get(line.folder)
        has_review = review is not None and review.format_badge(git, line.agent.session)
        return [
            PagePart("Review", review.describe() if review and has_review else ""),
            PagePart("Files", _list_files(git), "second"),
        ]


def _list_files(git: GitStatus | None) -> str:
    if git is None or git.totals is None or not git.totals.files:
        return ""
    rows = [summary.format_change_totals(git.totals)]
    for file in git.largest_files:
        counts = "".join(span.text for span in status_text.format_line_counts_or_git_status(file))
        rows.append(f"{show.sanitize(file.path)}  {' '.join(counts.split())}")
    return "\n".join(rows)


def _list_exchanges(line: AgentListEntry, exchanges: Sequence[Exchange]) -> list[PagePart]:
    """Return a part for each prompt and each answer, the latest pair first.

    Without a conversation, the task's own text is the prompt. A prompt is shown without the context that was appended
    to it, and a prompt about a failure is only named.
    """
    agent = line.agent
    if agent.planned_task:
        exchanges = [Exchange(agent.planned_task.text)]
    elif not exchanges and agent.row:
        exchanges = [Exchange(agent.row.task_first_line)]
    parts = []
    for number, exchange in enumerate(reversed(exchanges)):
        failure = describe_failure_in_prompt(exchange.prompt)
        if failure:
            prompt = PagePart("Sent back", failure, "second")
        else:
            own_words = exchange.prompt.partition(CONTEXT_START)[0]
            prompt = PagePart("At first" if number else "You asked", own_words, "second")
        answer = PagePart(line.label.kind or "Answer", remove_keyword(exchange.answer), is_markdown=True)
        if number:
            parts += [prompt, answer]
        else:
            parts += [prompt.replace(role=PartRole.PROMPT), answer.replace(role=PartRole.ANSWER)]
    return parts


def _get_answer_after_mail(line: AgentListEntry, exchanges: Sequence[Exchange]) -> str:
    """Return what the agent said after a message, unless it changed no file. Its first answer then stands alone."""
    is_kept = line.check is not None and line.check.is_kept
    return remove_keyword(exchanges[-1].after_mail) if exchanges and not is_kept else ""


def _describe_obstacle(fleet: Fleet, line: AgentListEntry, now: float) -> PagePart:
    """Say what stands against the user's decision. It heads the page, where a long answer cannot hide it."""
    obstacle = obstacle_text.describe_obstacle(fleet, line)
    if obstacle:
        return PagePart("Needs you", f"{obstacle}.\n{obstacle_text.describe_way_on(line)}.", "blocked")
    decision = line.agent.decision
    if decision and decision.is_acceptance_outdated and line.awaits_decision:
        return PagePart("Changed", "Its files are no longer those that you accepted.", "blocked")
    return PagePart("Rejected", obstacle_text.describe_rejected_work_in_request(fleet, line, now), "blocked")


def _describe_need(line: AgentListEntry) -> PagePart:
    """Say why a task has stopped short of a result. What is wrong with a result is told with its check."""
    task = line.task_status
    if task is None or task.phase is not Phase.NEEDS_YOU or task.is_finished:
        return PagePart("", "")
    return PagePart("Needs you", f"I{task.reason[1:]}", "blocked")


def _describe_missing_report(line: AgentListEntry, now: float) -> PagePart:
    is_finished = line.task_status is not None and line.task_status.is_finished
    sentence = describe_missing_report(line.agent, now) if is_finished else None
    return PagePart("Report", f"{sentence}." if sentence else "", "second")


def _describe_check(line: AgentListEntry) -> PagePart:
    """Return the page's part about the check: green if it passed, red if it needs a look, and otherwise grey."""
    check = line.check
    task = line.task_status
    if check is None:
        # A landing runs its own check, whose result is not kept with the agent.
        is_landing = task is not None and task.phase in {Phase.LANDING, Phase.LANDED}
        return PagePart("Check", "not run yet" if line.has_result and not is_landing else "", "second")
    if task and task.cause is Cause.QUESTION:
        task = None  # the question stands right above, at the end of the answer
    if check.state is CheckState.NO_CHANGES and not (check.is_merged or needs_a_look(check, task)):
        return PagePart("Check", "nothing to check, since no file is changed", "second")
    if check.state is CheckState.CHECKING and check.step in _CHECK_STEPS:
        return PagePart("Check", _CHECK_STEPS[check.step], "second")
    verdict = describe_check_in_full(check, task).removeprefix("check ") or "nothing to merge"
    if needs_a_look(check, task):
        role = PartRole.FAILURE if check.state is CheckState.FAILED else PartRole.OTHER
        return PagePart("Check", verdict, "removed", role=role)
    return PagePart("Check", verdict, "added" if check.state is CheckState.PASSED else "second")


def _name_predecessor(fleet: Fleet, line: AgentListEntry) -> str:
    if not line.follows:
        # The list does not indent a follower that has no changes of its own.
        below = [] if line.is_blocked else list_tasks_below(fleet, line.agent)
        return quote_task_in_folder(fleet, below[0].work_folder) if below else ""
    git = status_text.find_git_status(fleet, line)
    return quote_task_in_folder(fleet, line.follows) or (git.base if git else "")


def _describe_conflicts(fleet: Fleet, line: AgentListEntry) -> PagePart:
    """Return the page's part about conflicts. It is red only if the work cannot be merged even on its own."""
    git = status_text.find_git_status(fleet, line)
    if git is None:
        return PagePart("", "")
    conflicts = status_text.get_conflicts_unless_agent_is_busy(git, line)
    text = name_tasks_in(fleet, line.agent, "\n".join(map(_describe_conflict, conflicts)))
    return PagePart("Conflicts", text, "removed" if any(conflict.is_base for conflict in conflicts) else "second")


def _describe_conflict(conflict: PredictedConflict) -> str:
    text = summary.describe_conflict(conflict).removeprefix("conflicts ")
    return text if conflict.is_base else f"{text}, if both are merged"


def _propose_predecessors(fleet: Fleet, line: AgentListEntry, answer: str, now: float) -> PagePart:
    is_open = line.awaits_decision or accepted.is_accepted(line)
    proposed = predecessors.list_proposed(fleet, line.agent, answer, now) if is_open and not line.is_blocked else []
    names = " and ".join(quote_title(other.title) for other in proposed)
    key = key_label_for("target", KeyContext.CHANGES)
    text = f"In its changes, {key} lets it build on {names}. They then land together."
    return PagePart("Next", text if proposed else "", "second")


def lay_out_page_for_screen(parts: Iterable[PagePart], width: int, height: int) -> list[PageRow]:
    """Return the rows of a task's page, with the start of the answer among the first `height`.

    A failed check and the prompt stand above the answer. One that is too long for that is cut, and follows in full.
    """
    filled = [part for part in parts if part.text.strip()]
    if not any(part.role is PartRole.ANSWER for part in filled):
        return lay_out_page(filled, width)
    max_rows = max(1, min(_MAX_PREFACE_ROWS, height // _PAGE_ROWS_PER_PREFACE_ROW))
    rows = lay_out_page((part for part in filled if part.role is PartRole.OBSTACLE), width)
    below = [part for part in filled if part.role is not PartRole.OBSTACLE]
    for failure in [part for part in below if part.role is PartRole.FAILURE]:
        start = _cut_part(failure, width, max_rows)
        rows += lay_out_page([start], width)
        if start == failure:
            below.remove(failure)
    for prompt in [part for part in below if part.role is PartRole.PROMPT]:
        start = _cut_part(prompt, width, max_rows)
        rows += lay_out_page([start], width)
        below.remove(prompt)
        if start != prompt:
            below.append(prompt.replace(label="Full prompt"))
    return rows + lay_out_page(below, width)


@lru_cache(16)
def _cut_part(part: PagePart, width: int, max_rows: int) -> PagePart:
    """Return a part whose text takes at most `max_rows` rows. If it is cut, it ends with an ellipsis."""
    width = min(width, _MAX_PAGE_CELLS)
    cells = max(1, width if width < _LABELS_BESIDE_FROM else width - _LABEL_CELLS)
    rows = [row[0].text for row in _render_text(part, cells)]
    if len(rows) <= max_rows:
        return part
    *kept, last = rows[:max_rows]
    last = show.fit_to_width(f"{last} {show.ELLIPSIS}".lstrip(), cells)
    return part.replace(text="\n".join((*kept, last)))


def lay_out_page(parts: Iterable[PagePart], width: int) -> list[PageRow]:
    """Return the rows of a page. Each part ends with an empty row."""
    width = min(width, _MAX_PAGE_CELLS)
    return [row for part in parts if part.text.strip() for row in _lay_out_part(part, width)]


@lru_cache(128)
def _lay_out_part(part: PagePart, width: int) -> tuple[PageRow, ...]:
    label = show.sanitize(part.label)
    if width < _LABELS_BESIDE_FROM:
        return ((StyledTextSpan(label, "dim"),), *_render_text(part, max(1, width)), ())
    first, *others = _render_text(part, width - _LABEL_CELLS)
    heading = StyledTextSpan(show.fit_to_width(label, _LABEL_CELLS - 1) + " ", "dim")
    indent = StyledTextSpan(" " * _LABEL_CELLS)
    return ((heading, *first), *((indent, *row) for row in others), ())


def _render_text(part: PagePart, cells: int) -> list[PageRow]:
    if part.is_markdown:
        rows = render_markdown(part.text, cells)
        if rows:  # a very long answer is left as it is
            return rows
    lines = (show.sanitize_long_line(line.rstrip()) for line in part.text.strip().split("\n"))
    return [(StyledTextSpan(row, part.style),) for line in lines for row in show.wrap_text(line, cells)]
