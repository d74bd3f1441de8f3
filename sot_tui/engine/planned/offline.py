"""Finds what a task would need the network for, which its sandbox does not have. No I/O."""

import re
from collections.abc import Iterator, Mapping, Sequence

from sot_tui.base.task_text import CONTEXT_START
from sot_tui.base.text import sanitize_line
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.planned.warnings import agents as warnings
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning

_NOT_PROSE = re.compile(r"(?ms)```.*?```|`[^`\n]*`|^> [^\n]*")
"""Code and quotations. A number there is a colour, or belongs to somebody else's text."""
_ISSUE = re.compile(r"(?<![\w&/#])#([1-9]\d{0,5})\b(?![.-]\w)")
_PACKAGES = (
    r"(?:dependenc(?:y|ies)(?! injection)|deps|lock ?files?|pre-commit hooks|(?:npm|pip|python|node|all) packages)"
)
_LOCK_FILE = r"(?:[\w.-]+\.lock|package-lock\.json|pnpm-lock\.yaml|go\.sum)"
_DOWNLOAD = re.compile(
    rf"(?i)\b(?:add|install|update|upgrade|bump|refresh)\b(?: [^\s,;]+){{0,4}} `?(?:{_PACKAGES}|{_LOCK_FILE})\b"
    r"|\b(?:upgrade|bump) (?!(?:the |our )?version\b)(?:\S+ ){1,3}(?:from \S+ )?to (?:v?\d|(?:the )?latest)"
    r"|\b(?:npm|pnpm|yarn|bun|pip|uv|poetry|cargo|go|bundle) (?:add|install|get|update|upgrade)\b"
    r"|(?:^|[.:] )download "
)
_MAX_ISSUES = 20
_TITLE_CHARS = 40


def list_warnings(tasks: Sequence[PlannedTask]) -> Iterator[PlanWarning]:
    """Warn of the issues that sandboxed tasks cannot read, and of the downloads that they cannot make."""
    numbers = dict.fromkeys(number for task in tasks for number in _list_unquoted_issues(task.text))
    for number in list(numbers)[:_MAX_ISSUES]:
        yield warnings.warn_of_unreadable_issue(number)
    for task in tasks:
        if _DOWNLOAD.search(task.text.partition(CONTEXT_START)[0]):
            yield warnings.warn_of_download(quote_title(sanitize_line(task.title, _TITLE_CHARS)))


def add_issues(task: PlannedTask, quotations: Mapping[int, str]) -> PlannedTask:
    """Append the quotation of each issue that a task names, as the prompt box completes `#12`."""
    own = (quotations[number] for number in _list_unquoted_issues(task.text) if number in quotations)
    return task.replace(text="\n\n".join((task.text, *map(str.rstrip, own))))


def _list_unquoted_issues(text: str) -> list[int]:
    prose = _NOT_PROSE.sub("", text.partition(CONTEXT_START)[0])
    return [int(number) for number in dict.fromkeys(_ISSUE.findall(prose)) if f"#{number}\n> " not in text]
