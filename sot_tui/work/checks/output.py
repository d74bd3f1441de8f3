"""Reads what common test runners print. No I/O, and all text is untrusted."""

from __future__ import annotations

import re

from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line

if TYPE_CHECKING:
    from collections.abc import Sequence

SUMMARY_CHARS = 300
_FAILURE_LINES = (r"^\s*(?:--- )?(?:FAIL|ERROR\b|not ok\b|[✗✕●] )|\bFAILED$", r"(?i)error\b|\bfail")
_WRAPPER_LINE = r"g?make\S*: |npm (?:ERR!|error|warn|WARN)(?: |$)"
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
    matches = (line for pattern in _FAILURE_LINES for line in lines if re.search(pattern, line))
    line = next(matches, lines[-1] if lines else "").strip()[:4000]
    # The scratch worktree's long path would push a file's name off the line.
    return sanitize_line(re.sub(r"(?<![^\s(])/[^\s(]*/(?=[^\s/]+/[^\s/])", "…/", line), SUMMARY_CHARS)
