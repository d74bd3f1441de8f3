"""The warnings about how a list is read, and about lines that may have run before."""

from collections.abc import Iterable, Sequence

from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.planned.task_list import RUNS
from sot_tui.fleet.planned.warnings.values import PlanWarning, Solution, WarningKind

_QUOTE_CHARS = 40
_SKIP = "To leave it out: --skip {line}"

NESTING = WarningKind("nesting", Solution.MAKE_NESTED_ITEMS_TASKS, "Say which: --nested details, or --nested followers")
PROSE = WarningKind(
    "prose", Solution.LEAVE_OUT, f"To go on, give --run with {' or '.join(RUNS)}; --skip {{line}} leaves it out"
)
TABLE = WarningKind("table")
DEPENDENCY = WarningKind(
    "dependency", Solution.RUN_IN_ORDER, "To keep the order of the list: --run in-order", overrides_remedy=True
)
OUTWARD = WarningKind("outward", Solution.LEAVE_OUT, _SKIP)
RED_TEST = WarningKind("red test", Solution.RUN_IN_PHASES, "To give one agent the whole phase: --run phases")
COMMAND = WarningKind("command", Solution.SEND_AS_COMMAND, "To send it as a command: --commands")
RESEMBLES = WarningKind("resembles", Solution.LEAVE_OUT, _SKIP)
HISTORY = WarningKind("history")
KINDS = (NESTING, PROSE, TABLE, DEPENDENCY, OUTWARD, RED_TEST, COMMAND, RESEMBLES, HISTORY)


class QuotedListLine(Record):
    number: int
    text: str


def is_doubt(warning: PlanWarning) -> bool:
    """Return whether the list is planned only once the user has said how to read it."""
    return NESTING.covers(warning) or PROSE.covers(warning)


def _warn_of_line(kind: WarningKind, line: QuotedListLine, problem: str, remedy: str = "") -> PlanWarning:
    quote = sanitize_line(line.text, _QUOTE_CHARS)
    return PlanWarning(kind.topic, f"Line {line.number} ('{quote}') {problem}", remedy, line.number)


def warn_of_nesting(line: QuotedListLine) -> PlanWarning:
    return _warn_of_line(NESTING, line, "may be a detail, or a task of its own")


def warn_of_note(line: QuotedListLine) -> PlanWarning:
    return _warn_of_line(PROSE, line, "may be a note and not a task, like others in this text")


def warn_of_table(line: QuotedListLine) -> PlanWarning:
    remedy = "To plan them, write them as list items"
    return _warn_of_line(TABLE, line, "begins a table, whose rows are not planned", remedy)


def warn_of_dependency(line: QuotedListLine, further_lines: Sequence[int]) -> PlanWarning:
    problem = "says that it depends on other work, but waits for none"
    if further_lines:
        numbers = sanitize_line(", ".join(map(str, further_lines)), _QUOTE_CHARS)
        problem += f" (also: {numbers})"
    return _warn_of_line(DEPENDENCY, line, problem, "Run the list in order, or indent it below the task that it needs")


def warn_of_outward_step(line: QuotedListLine) -> PlanWarning:
    return _warn_of_line(OUTWARD, line, "pushes or deploys, with nobody watching")


def warn_of_failing_test(line: QuotedListLine) -> PlanWarning:
    return _warn_of_line(RED_TEST, line, "may leave a test failing, which would hold the tasks after it")


def warn_of_commands(commands: Iterable[str], line: int) -> PlanWarning:
    names = sanitize_line(", ".join(dict.fromkeys(commands)), 60)
    return PlanWarning(COMMAND.topic, f"{names} will be sent as text, not as a command", line=line)


def warn_of_unknown_outcome(quoted_title: str, line: int) -> PlanWarning:
    problem = f"{quoted_title} has run before, and it is not known whether it landed"
    return PlanWarning(RESEMBLES.topic, sanitize_line(problem), line=line)


def warn_of_kept_work(quoted_title: str, line: int, restore_command: str) -> PlanWarning:
    problem = f"{quoted_title} has run before, and `{restore_command}` brings its work back"
    return PlanWarning(RESEMBLES.topic, sanitize_line(problem), line=line)


def warn_of_resemblance(quoted_title: str, line: int, earlier_title: str, earlier_state: str) -> PlanWarning:
    problem = f"{quoted_title} resembles {earlier_title}, already {earlier_state}"
    return PlanWarning(RESEMBLES.topic, sanitize_line(problem), line=line)


def warn_of_damaged_records(damage: str) -> PlanWarning:
    problem = "It is not known whether some of these tasks have landed before"
    return PlanWarning(HISTORY.topic, problem, sanitize_line(damage[0].upper() + damage[1:]))


def warn_of_moved_project(sentence: str, advice: str) -> PlanWarning:
    return PlanWarning(HISTORY.topic, sentence, advice)
