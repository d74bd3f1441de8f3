"""Tells from the totals that common runners print whether a check has run any test. No I/O.

A check may start several runners, so one test anywhere in its output counts. A skipped test has not run.
Output in which no runner is recognised, as that of a build or a linter, neither has tests nor lacks them.

For example, `go test ./...` prints

    ?     shop/cmd    [no test files]
    ok    shop/cart   0.002s

which has tests. Without its second line, it has none.
"""

import re
from collections.abc import Sequence

_LINE_CHARS = 500
_START = r"(?:^|[:|\]] )[ =]*"
"""The start of a line, also after the name with which a tool such as Turborepo or Maven prefixes it."""
_GRADLE_TASK = r"> Task \S*:(?:test|(?!compile|process)\w+Test)"
_SOME_TESTS = "|".join(
    (
        r"\b[1-9]\d* (?:tests? )?(?:x?passed|x?failed|passing|failing|pass$|fail$)",  # pytest, Cargo, Jest and others
        r"\b[1-9]\d* errors? in [\d.]+s|\.[.sx]* +\[100%\]",  # pytest's collection errors, and its `-qq`
        r"Ran ([1-9]\d*) tests? in .*$(?!\nOK \(skipped=\1\))",  # unittest
        r"Tests run: ([1-9]\d*),(?!.* Skipped: \2\b)",  # Maven
        r"[ℹ#] (?:pass|fail) +[1-9]|^(?:not )?ok \d+\b(?!.*# SKIP)",  # Node, TAP
        r"\bok  +\S+ +(?:[\d.]+s|\(cached\))(?!.*\[no tests to run\])|--- (?:PASS|FAIL): ",  # Go
        rf"{_GRADLE_TASK}(?: UP-TO-DATE| FROM-CACHE| FAILED)?$",
        r"\b[1-9]\d* (?:examples?|specs?|runs|tests?), \d+ (?:failure|assertion)",  # RSpec, Jasmine, Minitest, ExUnit
        r"OK \([1-9]\d* tests?|Passed: +[1-9]|tests failed out of [1-9]|DONE [1-9]\d* tests",  # PHPUnit, .NET, CTest
    )
)
_PYTHON_FINDS_NONE = (
    rf"{_START}(?:no tests ran|\d+ (?:skipped|deselected|warnings?)(?:, \d+ \w+)*) in [\d.]+s|Ran 0 tests in "
)
_NODE_FINDS_NONE = (
    r"No tests found, exiting|No test files found|No tests found!|find any files to test|No specs found"
    r"|Error: no test specified$"
)
"""What Jest, Vitest, Mocha, Bun, AVA, Jasmine and the script of `npm init` say. By default they then fail."""
_NO_TESTS = "|".join(
    (
        _PYTHON_FINDS_NONE,
        _NODE_FINDS_NONE,
        r"^OK \(skipped=|[ℹ#] pass +0$|\b0 (?:passed|passing|pass$)|Tests:? +\d+ (?:skipped|todo)",
        r"\[no test files\]|\[no tests to run\]|^ +\S+ +coverage: 0\.0% of statements",  # Go
        rf"No tests to run\.|Tests run: \d|{_GRADLE_TASK} (?:NO-SOURCE|SKIPPED)",  # Maven, Gradle
        r"\b0 (?:examples|runs|tests), 0 |No tests executed!|No tests were found!|No test is available in ",
    )
)
"""A runner's report that counts as one of no tests, unless `_SOME_TESTS` matches somewhere."""
_PYTHON_NO_TESTS_CODE = 5
_MAKE_CODE = 2
_TASK_RUNNER = (
    r"\s*(?:[>$] |g?make\S*: |npm |ELIFECYCLE|\[ELIFECYCLE|error Command failed|error: (?:script|[Rr]ecipe) )"
)
"""A line with which make, npm and their like announce a command, or repeat its failure."""
_OTHER_FAILURE = r"(?i)(?<![/-])(?<!\b0 )\b(?:\w*errors?|fail\w*)\b(?![/-])"


def has_tests(output: Sequence[str]) -> bool:
    return _find(_SOME_TESTS, output) is not None


def has_no_tests(output: Sequence[str], code: int) -> bool:
    """Return whether a runner reports no tests, none reports any, and the exit code tells of nothing else."""
    if not _find(_NO_TESTS, output) or has_tests(output):
        return False
    if code == 0:
        return True
    codes = {code}
    if code == _MAKE_CODE:  # make has one code for every failure, and prints that of the command
        printed = re.findall(r"(?m)^g?make\S*: \*\*\* .* Error (\d{1,3})$", "\n".join(output))
        codes = set(map(int, printed)) - {_MAKE_CODE}
    if codes == {_PYTHON_NO_TESTS_CODE}:
        return _find(_PYTHON_FINDS_NONE, output) is not None
    # Node's runners have no code of their own for this, so any other sign of a failure counts.
    refusals = [line for line in output if re.search(_NODE_FINDS_NONE, line) and not line.endswith("with code 0")]
    others = [line for line in output if line not in refusals and not re.match(_TASK_RUNNER, line)]
    return bool(refusals) and not _find(_OTHER_FAILURE, others)


def keep_totals(output: Sequence[str]) -> list[str]:
    """Return the few lines that must stay when the rest of this output is dropped."""
    line = _find(_SOME_TESTS, output) or _find(_NO_TESTS, output)
    return [line] if line else []


def _find(pattern: str, output: Sequence[str]) -> str | None:
    """Return the first line on which the pattern matches. It may look at the next line too."""
    lines = [line[:_LINE_CHARS].rstrip() for line in output]
    text = "\n".join(lines)
    match = re.search(pattern, text, re.MULTILINE)
    return lines[text.count("\n", 0, match.start())] if match else None
