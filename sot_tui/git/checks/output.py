"""Reads what common test runners print. No I/O, and all text is untrusted.

For example, pytest's lines

    FAILED tests/test_cart.py::test_total - assert 7 == 9
    1 failed, 5 passed, 2 skipped in 0.31s

give the failed test `tests/test_cart.py::test_total` and two skipped tests. The first line is the one to show.
"""

import re
from collections.abc import Callable, Sequence
from itertools import groupby

from sot_tui.base.text import sanitize_line

SUMMARY_CHARS = 300
_FAILURE_LINES = (r"^\s*(?:--- )?(?:FAIL|ERROR\b|not ok\b|[✗✕●] )|\bFAILED$", r"(?i)error\b|\bfail")
_EXCEPTION_LINE = r"^[\w.]+Error: "
"""A traceback quotes code before this, which may well speak of an error."""
_WRAPPER_LINE = r"g?make\S*: |npm (?:ERR!|error|warn|WARN)(?: |$)"
_PASSED_TEST = r"\s*(?:[✔✓√] |ok |--- PASS|PASS )|.*(?: PASSED\b|\.\.\. ok$)"
"""Its name may well speak of an error."""
_NPM_CAUSE = r"npm (?:ERR!|error) (?!(?:code|errno|syscall|path) |A complete log)\S"
_SKIPPED = re.compile(
    r"(?:^\s*|[,;|:=] +)(\d{1,9}) (?:(?:tests? )?skip(?:ped)?|pending|ignored(?=;))(?=$|[,;]| in | \()"
    r"|(?:skipped=|Skipped: |^\W+skip(?:ped)? +)(\d{1,9})|^\s*--- SKIP"
)
"""A runner's report of skipped tests, such as `5 passed, 2 skipped`, `OK (skipped=2)` or `--- SKIP`."""
_FAILED_TEST = re.compile(
    r"(?:FAILED|ERROR) (\S+\.py.*?)(?: - .*)?$"  # pytest
    r"|(?:FAIL|ERROR): (\w+ \(.*\))|--- FAIL: (\S+)|test (\S+) \.\.\. FAILED"  # unittest, Go, Cargo
    r"|not ok \d+ (?:- )?(.+)|FAIL +(.+ > .+)|● (?!Console)(.+)"  # TAP, Vitest, Jest
    r"|(?:✖|\(fail\)) (.+) [(\[][\d.]+ms.$"  # Node, Bun
    r"|\[ERROR\] (\S+).*Time elapsed.*<<< \w+!$|(.+ > .+) FAILED$"  # Maven, Gradle
)


_DIAGNOSTIC = re.compile(
    r"Traceback \(|E   |.*?(?:(?:Error|Exception):|\berror(?:\[\w+\]| TS\d+)?:|\bpanic(?::|ked ))|\S+:\d+:\d+: "
)
"""The start of what a compiler, a linter or an exception says."""
_TAIL_LINES = 40
_PLACES_PER_KIND = 3
_LINES_BEFORE = 5
_LINES_AFTER = 12
_EXCERPT_LINE_CHARS = 500
_GAP = "[…]"


def excerpt_failure(output: Sequence[str]) -> list[str]:
    """Return the end of a failed command's output, after the earlier places that most likely hold the cause."""
    lines = [line[:_EXCERPT_LINE_CHARS] for line in output]
    marked, mentioned = map(re.compile, _FAILURE_LINES)
    kept = set[int]()
    for matches in (_FAILED_TEST.match, _DIAGNOSTIC.match, marked.search):
        kept |= _select_places(lines, matches)
    if not kept:
        kept = _select_places(lines, mentioned.search) | set(range(_LINES_AFTER))
    kept.update(range(len(lines) - _TAIL_LINES, len(lines)))
    excerpt = []
    for is_kept, numbers in groupby(range(len(lines)), kept.__contains__):
        excerpt += [lines[number] for number in numbers] if is_kept else [_GAP]
    return excerpt


def _select_places(lines: Sequence[str], matches: Callable[[str], object]) -> set[int]:
    """Return the numbers of the lines around the first few matches. A log line that repeats counts once."""
    numbers = set[int]()
    seen = set[str]()
    for number, line in enumerate(lines):
        if len(seen) == _PLACES_PER_KIND:
            break
        if number in numbers or not matches(line.strip()):
            continue
        shape = re.sub(r"\d+", "", line)
        if shape not in seen:
            seen.add(shape)
            numbers.update(range(number - _LINES_BEFORE, number + _LINES_AFTER + 1))
    return numbers


def count_skipped_tests(output: Sequence[str]) -> int:
    """Add up the totals that the runners print. Go prints none, and names its skipped tests only with `-v`."""
    lines = (line for line in output if not re.search(r"Test (?:Files|Suites)|Time elapsed", line))
    matches = filter(None, (_SKIPPED.search(line[:SUMMARY_CHARS]) for line in lines))
    return sum(int("".join(match.groups("")) or 1) for match in matches)


def list_failed_tests(output: Sequence[str]) -> list[str]:
    matches = filter(None, (_FAILED_TEST.match(line.strip()[:SUMMARY_CHARS]) for line in output))
    names = (sanitize_line("".join(match.groups("")), SUMMARY_CHARS) for match in matches)
    return [name for name in dict.fromkeys(names) if name != "Tests"]  # Maven's line for a whole class


def pick_failure_line(output: Sequence[str]) -> str:
    """Return the line of a failed command's output that most likely says what failed, or ""."""
    lines = [line for line in output if line.strip() and not re.match(_WRAPPER_LINE, line)]
    if not lines:  # only make or npm has printed anything
        npm_causes = [line for line in output if re.match(_NPM_CAUSE, line)]
        lines = npm_causes[:1] or list(output)
    suspects = [line for line in lines if not re.match(_PASSED_TEST, line)]
    marked, mentioned = _FAILURE_LINES
    matches = (
        line for pattern in (marked, _EXCEPTION_LINE, mentioned) for line in suspects if re.search(pattern, line)
    )
    line = next(matches, lines[-1] if lines else "").strip()[:4000]
    # The scratch worktree's long path would push a file's name off the line.
    return sanitize_line(re.sub(r"(?<![^\s(])/[^\s(]*/(?=[^\s/]+/[^\s/])", "…/", line), SUMMARY_CHARS)
