"""Mutation testing: change the critical packages in small ways, in a copy, and check that a test fails each time.

`python -m tools.mutants [PATH ...]` mutates each file of `DEFAULT_PATHS`, or the files named: it drops a call, negates
a condition or shifts a bound. It then runs the quick tests that cover that line, those of its own file first, until one
fails. Accepted survivors are listed with reasons in `tools/accepted_mutants.toml`. With `--write`, each file's
counts and survivors replace its old ones in `tools/mutants.md`. Nothing else is changed.

For code whose tests are not among `QUICK_TESTS`, name those that run in pytest's own process:

    python -m tools.mutants sot_tui/engine/terminals/typist.py --tests tests/terminals/typist tests/prompts/unit
"""

import argparse
import ast
import itertools
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import tomllib
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

import coverage
import pytest

from tools import mutant_worker, mutations

ROOT = Path(__file__).parents[1]
_PACKAGES = ("base", "comm", "client", "agents", "identity", "spawn", "fleet", "git", "hooks", "setup", "wake")
DEFAULT_PATHS = (*(f"sot_tui/{package}" for package in _PACKAGES), "sot_tui/notify/claims.py")
QUICK_TESTS = (
    *sorted(str(path.relative_to(ROOT)) for kind in ("unit", "properties") for path in ROOT.glob(f"tests/*/{kind}")),
    "tests/protocol/contract",
    "tests/protocol/faults",
    "tests/notify/test_claims.py",
)
"""Tests that run inside the pytest process, so that coverage shows which lines each one executes."""
TEST_BUDGET_SECS = 20.0
"""The time budget for one mutant's tests. The shortest tests are chosen until it is used up."""
HANGING_SECS = 10.0
HANGING_FACTOR = 6.0
"""A mutant counts as hanging after this many seconds plus this multiple of its tests' normal time."""
PROCESS_TIMEOUT_SECS = 240.0
"""The time limit for tests that run in a new process."""
PROCESS_TESTS = {
    "sot_tui/client/bridge.py": ("tests/protocol/e2e/test_wire_process.py", "tests/system/e2e/test_sotd.py"),
    **{
        str(path.relative_to(ROOT)): ("tests/system/e2e/test_json.py", "tests/protocol/e2e/test_verbs_process.py")
        for path in ROOT.glob("sot_tui/setup/doctor/*.py")
    },
    "sot_tui/fleet/reading/scan.py": ("tests/protocol/e2e/test_verbs_process.py", "tests/system/e2e/test_json.py"),
    "sot_tui/base/disk.py": ("tests/protocol/unit/comm/test_mount_watch.py", "tests/protocol/e2e/test_flushes.py"),
    "sot_tui/client/endpoints.py": ("tests/protocol/unit/client/test_endpoints.py",),
    # Coverage attributes code that runs at import to no test.
    "sot_tui/comm/registry_lock.py": (
        "tests/protocol/unit/comm/test_registry_lock.py::test_child_forked_inside_a_turn_has_its_own_turn",
    ),
    "sot_tui/base/text.py": ("tests/system/unit/base/test_text.py",),
}
"""For each file, the tests that need a new process. They run on mutants that survive the quick tests."""
ACCEPTED_FILE = ROOT / "tools" / "accepted_mutants.toml"
REPORT_FILE = ROOT / "tools" / "mutants.md"

_BOUNDS = {ast.Lt: ("<", "<="), ast.LtE: ("<=", "<"), ast.Gt: (">", ">="), ast.GtE: (">=", ">")}
_IGNORED = shutil.ignore_patterns(".venv", ".git", "__pycache__", "snapshots", ".*cache")


class Mutant(NamedTuple):
    """One small change to a source file that a test should detect."""

    file: str
    line: int
    kind: str
    """`dropped` (a call), `negated` (a condition) or `shifted` (a bound)."""
    original: str
    """The original code, on one line."""
    start: int
    """The byte offset at which the replaced text begins."""
    end: int
    replacement: str
    scope: str
    """The qualified name of the enclosing function or class."""

    @property
    def key(self) -> str:
        """The mutant's key in accepted_mutants.toml. It has no line number, so it survives edits."""
        return f"{self.file}:{self.scope}:{self.kind}:{self.original}"


def generate_mutants(file: str, source: str) -> list[Mutant]:
    generator = _MutantGenerator(file, source.encode())
    generator.visit(ast.parse(source))
    return generator.mutants


class _MutantGenerator(ast.NodeVisitor):
    """Generates the mutants of one file, in source order."""

    def __init__(self, file: str, data: bytes) -> None:
        self.file = file
        self.data = data
        self.scope = ""
        self.mutants: list[Mutant] = []
        self._line_offsets = [0]
        for line in data.splitlines(keepends=True):
            self._line_offsets.append(self._line_offsets[-1] + len(line))

    def visit(self, node: ast.AST) -> None:
        outer_scope = self.scope
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            self.scope = f"{outer_scope}.{node.name}".lstrip(".")
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call | ast.Await):
            self._add_mutant(node, "dropped", self._get_byte_span(node), "pass")
        for test in _list_conditions(node):
            start, end = self._get_byte_span(test)
            self._add_mutant(test, "negated", (start, end), f"(not ({self.data[start:end].decode()}))")
        if isinstance(node, ast.Compare):
            self._add_shifted_bounds(node)
        self.generic_visit(node)
        self.scope = outer_scope

    def _add_shifted_bounds(self, node: ast.Compare) -> None:
        sides = [node.left, *node.comparators]
        for number, operator in enumerate(node.ops):
            if type(operator) in _BOUNDS:
                start = self._get_byte_span(sides[number])[1]
                end = self._get_byte_span(sides[number + 1])[0]
                original, replacement = _BOUNDS[type(operator)]
                self._add_mutant(
                    node, "shifted", (start, end), self.data[start:end].decode().replace(original, replacement, 1)
                )

    def _get_byte_span(self, node: ast.expr | ast.stmt) -> tuple[int, int]:
        last = node.end_lineno or node.lineno
        column = node.end_col_offset or 0
        return self._line_offsets[node.lineno - 1] + node.col_offset, self._line_offsets[last - 1] + column

    def _add_mutant(self, node: ast.expr | ast.stmt, kind: str, span: tuple[int, int], replacement: str) -> None:
        start, end = self._get_byte_span(node)
        original = " ".join(self.data[start:end].decode().split())
        original = original if len(original) <= 90 else f"{original[:89]}…"
        self.mutants.append(Mutant(self.file, node.lineno, kind, original, *span, replacement, self.scope))


def _list_conditions(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.If | ast.While | ast.IfExp):
        return [node.test]
    return node.ifs if isinstance(node, ast.comprehension) else []


# -- which test runs which line ----------------------------------------------------------------------------------------

_COVERAGE_PLUGIN = """
import json, time
import coverage, pytest
_durations = {}
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    coverage.Coverage.current().switch_context(item.nodeid)
    began = time.monotonic()
    yield
    _durations[item.nodeid] = time.monotonic() - began
    coverage.Coverage.current().switch_context("")
def pytest_sessionfinish():
    with open("durations.json", "w") as file:
        json.dump(_durations, file)
"""


class LineCoverage(NamedTuple):
    """Which tests execute each line, and how long each test took."""

    lines: dict[str, dict[int, list[str]]]
    """Test ids by file and line. "" stands for code that runs while the tests are collected."""
    durations: dict[str, float]

    def runs_at_import(self, mutant: Mutant) -> bool:
        """Return whether a mutant's line runs at import, before any test starts."""
        return "" in self.lines.get(mutant.file, {}).get(mutant.line, [""])

    def select_tests(self, mutant: Mutant) -> list[str]:
        """Return the tests that run a mutant's line: first those named after its file, then the shortest."""
        tests_by_line = self.lines.get(mutant.file, {})
        lines = range(mutant.line, mutant.line + 4)  # it may run only at import, or span several lines
        covering = next((tests for line in lines if (tests := list(filter(None, tests_by_line.get(line, []))))), [])
        chosen: list[str] = []
        budget = TEST_BUDGET_SECS
        own_file = f"test_{Path(mutant.file).stem}.py"
        for test in sorted(covering, key=lambda test: (own_file not in test, self.durations.get(test, 9.0))):
            budget -= self.durations.get(test, 9.0)
            if budget < 0 and chosen:
                break
            chosen.append(test)
        return chosen

    def compute_timeout(self, tests: Sequence[str]) -> float:
        """Return the time after which tests count as hanging. It leaves room for a busy machine."""
        return HANGING_SECS + HANGING_FACTOR * sum(self.durations.get(test, 9.0) for test in tests)


def measure_line_coverage(copy: Path, tests: Sequence[str]) -> LineCoverage:
    """Run the tests once in a copy of the repository, and record which lines each executes."""
    (copy / "listener.py").write_text(_COVERAGE_PLUGIN, encoding="utf-8")
    # The default core cannot tell which test runs a line.
    settings = "[run]\nsource = sot_tui\ndata_file = lines.db\ncore = ctrace\n"
    (copy / "coverage.ini").write_text(settings, encoding="utf-8")
    arguments = ["-m", "coverage", "run", "--rcfile=coverage.ini", "-m", "pytest", "-q", "-p", "listener", "-p",
                 "no:cacheprovider", "-p", "no:randomly", "--timeout=600", *tests]  # fmt: skip
    result = subprocess.run(
        [sys.executable, *arguments], cwd=copy, env=_build_environ(copy), capture_output=True, text=True, check=False
    )
    if result.returncode:
        raise SystemExit(f"the tests fail without any mutant:\n{result.stdout[-3000:]}{result.stderr[-3000:]}")
    data = coverage.CoverageData(str(copy / "lines.db"))
    data.read()
    lines = {str(Path(file).relative_to(copy)): data.contexts_by_lineno(file) for file in data.measured_files()}
    return LineCoverage(lines, json.loads((copy / "durations.json").read_text(encoding="utf-8")))


def _build_environ(copy: Path) -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(copy), "CI": "true"}


# -- one mutant --------------------------------------------------------------------------------------------------------


class MutantVerdict(NamedTuple):
    """The result of testing one mutant."""

    mutant: Mutant
    test: str
    """The test that caught the mutant; "" if it survived."""
    test_count: int
    """How many tests were selected for it."""


class RepositoryCopy:
    """A copy of the repository that holds one mutant at a time, and the worker process that tests it."""

    def __init__(self, folder: Path, tests: Sequence[str]) -> None:
        self.folder = folder
        shutil.copytree(ROOT, folder, ignore=_IGNORED, dirs_exist_ok=True)
        self._mtime = int(time.time()) - 10_000_000
        command = [sys.executable, "-m", "tools.mutant_worker", *tests]
        (request_read, request_write) = os.pipe()
        (answer_read, answer_write) = os.pipe()
        self._requests = os.fdopen(request_write, "w")
        self._answers = os.fdopen(answer_read)
        self._worker = subprocess.Popen(
            command, cwd=folder, env=_build_environ(folder), stdin=request_read, stdout=answer_write
        )
        os.close(request_read)
        os.close(answer_write)

    def wait_until_collected(self) -> None:
        """Wait until the worker has collected the tests. No file may be mutated before that."""
        if self._answers.readline().strip() != mutant_worker.READY:
            raise SystemExit("the tests cannot be collected")

    def test_mutant(self, mutant: Mutant, line_coverage: LineCoverage) -> MutantVerdict:
        """Apply a mutant, run its tests, and restore the file."""
        path = self.folder / mutant.file
        source = path.read_bytes()
        try:
            self._write_source(path, source[: mutant.start] + mutant.replacement.encode() + source[mutant.end :])
            slow = [test for test in PROCESS_TESTS.get(mutant.file, ()) if (ROOT / test.partition("::")[0]).exists()]
            tests = line_coverage.select_tests(mutant)
            timeout = line_coverage.compute_timeout(tests)
            new_process_tests = [*(tests if line_coverage.runs_at_import(mutant) else ()), *slow]
            failed = self.find_failing_test(mutant.file, tests, timeout) or self._find_failing_test_in_new_process(
                new_process_tests
            )
            return MutantVerdict(mutant, failed, len(tests) + len(slow))
        finally:
            self._write_source(path, source)

    def find_failing_test(self, file: str, tests: Sequence[str], seconds: float = PROCESS_TIMEOUT_SECS) -> str:
        """Run tests against the file as it is on disk, and return the first that fails, or "" if all pass."""
        if not tests:
            return ""
        self._requests.write(json.dumps({"file": file, "tests": tests, "seconds": seconds}) + "\n")
        self._requests.flush()
        answer = self._answers.readline()
        if not answer:
            raise SystemExit("the test worker has died")
        return (
            self._find_failing_test_in_new_process(tests)
            if answer.strip() == mutant_worker.NEEDS_NEW_PROCESS
            else answer.strip()
        )

    def _find_failing_test_in_new_process(self, tests: Sequence[str]) -> str:
        """Run tests in a new process, which also sees changes to code that runs at import."""
        if not tests:
            return ""
        # Some parameter ids are not valid as arguments, so each test runs with all its parameters.
        test_functions = dict.fromkeys(test.partition("[")[0] for test in tests)
        arguments = ["-m", "pytest", "-x", "-q", "-rfE", "-p", "no:cacheprovider", "-p", "no:randomly", *test_functions]
        environ = _build_environ(self.folder)
        try:
            result = subprocess.run(
                [sys.executable, *arguments], cwd=self.folder, env=environ, capture_output=True, text=True,
                timeout=PROCESS_TIMEOUT_SECS, check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            return mutant_worker.TIMED_OUT
        if result.returncode == pytest.ExitCode.USAGE_ERROR:
            if "found no collectors" in result.stderr:
                return "an error during test collection"
            raise SystemExit(result.stderr[-3000:])  # no test has run
        match = re.search(r"^(?:FAILED|ERROR) (\S+)", result.stdout, re.MULTILINE)
        return match[1] if match else f"pytest ended with {result.returncode}" if result.returncode else ""

    def _write_source(self, path: Path, data: bytes) -> None:
        """Write a file with a new modification time, so that Python never reuses an earlier mutant's bytecode."""
        path.write_bytes(data)
        self._mtime += 10
        os.utime(path, (self._mtime, self._mtime))

    def close(self) -> None:
        self._requests.close()
        self._worker.wait()
        self._answers.close()


# -- the run -----------------------------------------------------------------------------------------------------------


def main(arguments: list[str]) -> int:
    """Test the mutants. Return 1 if any survived that is not accepted."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("paths", nargs="*", metavar="PATH", help="a file or folder instead of the default packages")
    parser.add_argument("--write", action="store_true", help=f"write {REPORT_FILE.relative_to(ROOT)}")
    parser.add_argument("--line", type=int, help="only the mutants of this line")
    parser.add_argument("--again", metavar="FILE", help="only the mutants in this output of an earlier run")
    parser.add_argument("--tests", nargs="+", default=QUICK_TESTS, metavar="PATH", help="instead of the quick tests")
    options = parser.parse_args(arguments)
    files = sorted(file for path in options.paths or DEFAULT_PATHS for file in _list_python_files(path))
    mutants = [mutant for file in files for mutant in generate_mutants(file, (ROOT / file).read_text(encoding="utf-8"))]
    mutants = [mutant for mutant in mutants if options.line in (None, mutant.line)]
    if options.again:
        printed = Path(options.again).read_text(encoding="utf-8")
        mutants = [mutant for mutant in mutants if _format_without_line_number(mutant) in _strip_line_numbers(printed)]
    accepted = _read_accepted_survivors()
    with tempfile.TemporaryDirectory(prefix="mutants-") as folder:
        numbers = range(1 + (os.cpu_count() or 1))
        unmutated, *copies = [RepositoryCopy(Path(folder, str(number)), options.tests) for number in numbers]
        line_coverage = measure_line_coverage(unmutated.folder, options.tests)
        for copy in (unmutated, *copies):
            copy.wait_until_collected()
        free = list(copies)

        def test_in_free_copy(mutant: Mutant) -> MutantVerdict:
            copy = free.pop()
            try:
                return copy.test_mutant(mutant, line_coverage)
            finally:
                free.append(copy)

        survivors = 0
        with ThreadPoolExecutor(len(copies)) as pool:
            for file, group in itertools.groupby(
                pool.map(test_in_free_copy, mutants), key=lambda verdict: verdict.mutant.file
            ):
                verdicts = list(group)
                if failed := unmutated.find_failing_test(
                    file, sorted({verdict.test for verdict in verdicts if "::" in verdict.test})
                ):
                    raise SystemExit(f"without any mutant: {failed}")  # it would seem to catch every mutant
                lines = [_report_verdict(verdict, accepted) for verdict in verdicts]
                survivors += sum(line.endswith(SURVIVED) for line in lines)
                if options.write:
                    _update_report(file, lines)
        for copy in (unmutated, *copies):
            copy.close()
    if not (options.paths or options.again or options.line):
        listed_lines = [
            f"* `{mutation.file}` {mutation.description}{f'{CAUGHT}{mutation.test}' if caught else SURVIVED}"
            for mutation, caught in mutations.run_mutations()
        ]
        survivors += sum(line.endswith(SURVIVED) for line in listed_lines)
        if options.write:
            _update_report(LISTED_SECTION, listed_lines)
    sys.stdout.write(f"{len(mutants)} generated mutants; {survivors} survived\n")
    return 1 if survivors else 0


def _list_python_files(path: str) -> list[str]:
    full = ROOT / path
    files = sorted(full.rglob("*.py")) if full.is_dir() else [full]
    return [str(file.relative_to(ROOT)) for file in files]


def _read_accepted_survivors() -> dict[str, str]:
    """Return the reason for each accepted survivor, by its key."""
    if not ACCEPTED_FILE.exists():
        return {}
    keys_by_reason = tomllib.loads(ACCEPTED_FILE.read_text(encoding="utf-8"))
    return {key: reason for reason, keys in keys_by_reason.items() for key in keys}


def _format_without_line_number(mutant: Mutant) -> str:
    return f"{mutant.file} {mutant.scope} {mutant.kind} `{mutant.original}`"


def _strip_line_numbers(printed: str) -> str:
    """Remove the line numbers from an earlier run's output, because its files may have been edited since."""
    return re.sub(r"^(\S+?):\d+ ", r"\1 ", printed, flags=re.MULTILINE)


def _report_verdict(verdict: MutantVerdict, accepted: Mapping[str, str]) -> str:
    """Return a verdict as a line of the report, and print it if no test caught the mutant."""
    mutant = verdict.mutant
    reason = accepted.get(verdict.mutant.key, "")
    outcome = f"{CAUGHT}{verdict.test}" if verdict.test else f"{ACCEPTED}{reason}" if reason else SURVIVED
    if not verdict.test:
        place = f"{mutant.file}:{mutant.line} {mutant.scope} {mutant.kind} `{mutant.original}`"
        sys.stdout.write(f"{place}{outcome} ({verdict.test_count} tests)\n")
        sys.stdout.flush()
    guard = mutant.original.replace("`", "'")
    return f"* {mutant.line} `{mutant.scope}` {mutant.kind} `{guard}`{outcome}"


# -- the report --------------------------------------------------------------------------------------------------------

CAUGHT = ": caught by "
ACCEPTED = ": accepted: "
SURVIVED = ": **survived**"
LISTED_SECTION = "listed mutations"
"""The report's section for the mutations in `tools.mutations`."""
_REPORT_INTRO = """# Mutants

Written by `make mutants`; do not edit. A mutant weakens one guard: it drops a call, negates a condition or shifts a
bound. It is *caught* when a test fails, and *accepted* when none does and
[accepted_mutants.toml](accepted_mutants.toml) says why. The "listed mutations" are in `tools/mutations.py`.

The table counts each file as it was when last tested; `python -m tools.mutants --write PATH` tests it again. A mutant
that is neither caught nor accepted is listed below the table, by line and function.
"""


def _update_report(part: str, lines: Sequence[str]) -> None:
    """Replace one file's counts and survivors in the report, and keep those of other files."""
    document = REPORT_FILE.read_text(encoding="utf-8") if REPORT_FILE.exists() else ""
    counts = dict(re.findall(r"^\| ([^|]+) \| (\d[\d |]*) \|$", document, flags=re.MULTILINE))
    counts[part] = " | ".join(str(sum(outcome in line for line in lines)) for outcome in (CAUGHT, ACCEPTED))
    old_sections = (section.partition("\n") for section in re.split(r"^## ", document, flags=re.MULTILINE)[1:])
    uncaught = {name: body.strip().splitlines() for name, _, body in old_sections}
    uncaught[part] = [line for line in lines if SURVIVED in line]
    names = [name for name in sorted(counts) if name == LISTED_SECTION or (ROOT / name).exists()]
    table = ["| | caught | accepted |", "| --- | ---: | ---: |"]
    table += [f"| {name} | {counts[name]} |" for name in names]
    sections = ["\n".join([f"## {name}", "", *uncaught[name]]) for name in names if uncaught.get(name)]
    REPORT_FILE.write_text("\n\n".join([_REPORT_INTRO.strip(), "\n".join(table), *sections]) + "\n", encoding="utf-8")


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    raise SystemExit(main(sys.argv[1:]))
