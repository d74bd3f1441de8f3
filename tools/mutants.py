"""Mutation testing: weaken each guard of the critical packages in a copy of the tree, and see whether a test fails.

`python -m tools.mutants [PATH ...]` mutates each file of `ROOMS`, or the files named: it drops a call, negates a
condition or shifts a bound. It then runs the quick tests that cover that line, those of its own file first, until one
fails. Accepted survivors are listed with reasons in `docs/internals/mutants/accepted.toml`. With `--write`, each file's
counts and survivors replace its old ones in `docs/internals/mutants/README.md`. Nothing else is changed.
"""

from __future__ import annotations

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
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import coverage
import pytest

from tools import mutations, trier

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

ROOT = Path(__file__).parents[1]
_WHOLE = ("base", "comm", "wire", "agents", "session", "fleet", "work", "hooks", "setup", "wake")
ROOMS = (*(f"sot_tui/{room}" for room in _WHOLE), "sot_tui/notify/claims.py")
QUICK = ("tests/unit", "tests/contract", "tests/faults", "tests/properties", "tests/notify/test_claims.py")
"""The tests that may notice: those that run in the process of pytest, so that it is known which lines each runs."""
ENOUGH_SECS = 20.0
"""What the tests that are tried on one mutant take together, at most: as many of the shortest as that."""
HANGING_SECS, HANGING_TIMES = 10.0, 6.0
"""After so many seconds, and so many times what they took without it, the tests of a mutant count as hanging."""
SECONDS = 240.0
"""The same for what runs in processes of its own."""
PROCESS = {
    "sot_tui/wire/bridge.py": ("tests/e2e/verbs/test_wire_process.py", "tests/e2e/test_sotd.py"),
    **{
        str(path.relative_to(ROOT)): ("tests/e2e/verbs/test_json.py", "tests/e2e/verbs/test_verbs_process.py")
        for path in ROOT.glob("sot_tui/setup/checks/*.py")
    },
    "sot_tui/fleet/scan.py": ("tests/e2e/verbs/test_verbs_process.py", "tests/e2e/verbs/test_json.py"),
    "sot_tui/base/disk.py": ("tests/unit/comm/test_mount_watch.py", "tests/e2e/verbs/test_flushes.py"),
    "sot_tui/wire/endpoints.py": ("tests/unit/wire/test_endpoints.py",),
    # What is run when the module is read passes in no test.
    "sot_tui/comm/registry_lock.py": (
        "tests/unit/comm/test_registry_lock.py::test_turn_when_forked_inside_then_the_child_has_its_own",
    ),
    "sot_tui/base/text.py": ("tests/unit/base/test_text.py",),
}
"""What notices the guards of a file in processes of its own, and is tried on what the quick tests have not noticed."""
ACCEPTED = ROOT / "docs" / "internals" / "mutants" / "accepted.toml"
LISTED = ROOT / "docs" / "internals" / "mutants" / "README.md"

_BOUNDS = {ast.Lt: ("<", "<="), ast.LtE: ("<=", "<"), ast.Gt: (">", ">="), ast.GtE: (">=", ">")}
_IGNORED = shutil.ignore_patterns(".venv", ".git", "__pycache__", "snapshots", ".*cache")


class Mutant(NamedTuple):
    """One weakened guard."""

    file: str
    line: int
    kind: str
    """What was done: `dropped`, `negated`, `shifted`."""
    was: str
    """The guard as it stands, on one line."""
    start: int
    """Where in the file's bytes the changed text begins."""
    end: int
    now: str
    """What stands there instead."""
    where: str
    """The function it is in."""

    @property
    def key(self) -> str:
        """What names it in the list of the accepted: its place without a line number."""
        return f"{self.file}:{self.where}:{self.kind}:{self.was}"


def mutants_of(file: str, source: str) -> list[Mutant]:
    """Return each guard of a file, weakened."""
    reader = _Reader(file, source.encode())
    reader.visit(ast.parse(source))
    return reader.found


class _Reader(ast.NodeVisitor):
    """Finds the guards of one file, in their order."""

    def __init__(self, file: str, data: bytes) -> None:
        self.file, self.data, self.where = file, data, ""
        self.found: list[Mutant] = []
        self._starts = [0]
        for line in data.splitlines(keepends=True):
            self._starts.append(self._starts[-1] + len(line))

    def visit(self, node: ast.AST) -> None:
        """Take down what of a node is a guard, then what lies in it."""
        if isinstance(node, ast.If) and "TYPE_CHECKING" in ast.unparse(node.test):
            return
        around = self.where
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            self.where = f"{around}.{node.name}".lstrip(".")
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Call | ast.Await):
            self._add(node, "dropped", self._place(node), "pass")
        for test in _tests(node):
            start, end = self._place(test)
            self._add(test, "negated", (start, end), f"(not ({self.data[start:end].decode()}))")
        if isinstance(node, ast.Compare):
            self._shift(node)
        self.generic_visit(node)
        self.where = around

    def _shift(self, node: ast.Compare) -> None:
        sides = [node.left, *node.comparators]
        for number, operator in enumerate(node.ops):
            if type(operator) in _BOUNDS:
                start, end = self._place(sides[number])[1], self._place(sides[number + 1])[0]
                was, now = _BOUNDS[type(operator)]
                self._add(node, "shifted", (start, end), self.data[start:end].decode().replace(was, now, 1))

    def _place(self, node: ast.expr | ast.stmt) -> tuple[int, int]:
        last, column = node.end_lineno or node.lineno, node.end_col_offset or 0
        return self._starts[node.lineno - 1] + node.col_offset, self._starts[last - 1] + column

    def _add(self, node: ast.expr | ast.stmt, kind: str, at: tuple[int, int], now: str) -> None:
        start, end = self._place(node)
        was = " ".join(self.data[start:end].decode().split())
        was = was if len(was) <= 90 else f"{was[:89]}…"
        self.found.append(Mutant(self.file, node.lineno, kind, was, *at, now, self.where))


def _tests(node: ast.AST) -> list[ast.expr]:
    if isinstance(node, ast.If | ast.While | ast.IfExp):
        return [node.test]
    return node.ifs if isinstance(node, ast.comprehension) else []


# -- which test runs which line ----------------------------------------------------------------------------------------

_LISTENER = """
import json, time
import coverage, pytest
_took = {}
@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_protocol(item):
    coverage.Coverage.current().switch_context(item.nodeid)
    began = time.monotonic()
    yield
    _took[item.nodeid] = time.monotonic() - began
    coverage.Coverage.current().switch_context("")
def pytest_sessionfinish():
    with open("took.json", "w") as file:
        json.dump(_took, file)
"""


class Passing(NamedTuple):
    """Which tests pass through which line, and how long each took."""

    lines: dict[str, dict[int, list[str]]]
    """The tests by file and line; "" stands for what runs when the tests are collected."""
    took: dict[str, float]

    def at_import(self, mutant: Mutant) -> bool:
        """Tell whether a mutant's line has done its work before any test begins."""
        return "" in self.lines.get(mutant.file, {}).get(mutant.line, [""])

    def through(self, mutant: Mutant) -> list[str]:
        """Return the tests that run a mutant's line: those that are named after its file first, then the shortest."""
        near = self.lines.get(mutant.file, {})
        lines = range(mutant.line, mutant.line + 4)  # one that is run at import alone, or a condition over several
        found = next((tests for line in lines if (tests := list(filter(None, near.get(line, []))))), [])
        chosen: list[str] = []
        left = ENOUGH_SECS
        own = f"test_{Path(mutant.file).stem}.py"
        for test in sorted(found, key=lambda test: (own not in test, self.took.get(test, 9.0))):
            left -= self.took.get(test, 9.0)
            if left < 0 and chosen:
                break
            chosen.append(test)
        return chosen

    def seconds(self, tests: Sequence[str]) -> float:
        """Return after how many seconds tests count as hanging: far more than they took, on a busy machine too."""
        return HANGING_SECS + HANGING_TIMES * sum(self.took.get(test, 9.0) for test in tests)


def passing(copy: Path) -> Passing:
    """Run the quick tests once in a copy, and take down where each passes."""
    (copy / "listener.py").write_text(_LISTENER, encoding="utf-8")
    settings = "[run]\nsource = sot_tui\ndata_file = lines.db\n"
    (copy / "coverage.ini").write_text(settings, encoding="utf-8")
    words = ["-m", "coverage", "run", "--rcfile=coverage.ini", "-m", "pytest", "-q", "-p", "listener", "-p",
             "no:cacheprovider", "-p", "no:randomly", "--timeout=600", *QUICK]  # fmt: skip
    ran = subprocess.run(
        [sys.executable, *words], cwd=copy, env=_environ(copy), capture_output=True, text=True, check=False
    )
    if ran.returncode:
        raise SystemExit(f"the quick tests do not pass as they are:\n{ran.stdout[-3000:]}{ran.stderr[-3000:]}")
    data = coverage.CoverageData(str(copy / "lines.db"))
    data.read()
    lines = {str(Path(file).relative_to(copy)): data.contexts_by_lineno(file) for file in data.measured_files()}
    return Passing(lines, json.loads((copy / "took.json").read_text(encoding="utf-8")))


def _environ(copy: Path) -> dict[str, str]:
    return {**os.environ, "PYTHONPATH": str(copy), "CI": "true"}


# -- one mutant --------------------------------------------------------------------------------------------------------


class Verdict(NamedTuple):
    """What became of a mutant."""

    mutant: Mutant
    test: str
    """The test that noticed it; "" when none did."""
    tried: int
    """How many tests passed through its line."""


class Copy:
    """A copy of the tree in which one mutant at a time lives, and the process that tries the tests on it."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        shutil.copytree(ROOT, folder, ignore=_IGNORED, dirs_exist_ok=True)
        self._moment = int(time.time()) - 10_000_000
        words = [sys.executable, "-m", "tools.trier", *QUICK]
        (asks, asked), (told, tells) = os.pipe(), os.pipe()
        self._asked, self._told = os.fdopen(asked, "w"), os.fdopen(told)
        self._trier = subprocess.Popen(words, cwd=folder, env=_environ(folder), stdin=asks, stdout=tells)
        os.close(asks)
        os.close(tells)

    def collected(self) -> None:
        """Wait until the tests are collected; no mutant may live before."""
        if self._told.readline().strip() != trier.READY:
            raise SystemExit("the tests cannot be collected")

    def verdict(self, mutant: Mutant, passed: Passing) -> Verdict:
        """Let the mutant live while its tests run."""
        path = self.folder / mutant.file
        whole = path.read_bytes()
        try:
            self._write(path, whole[: mutant.start] + mutant.now.encode() + whole[mutant.end :])
            slow = [test for test in PROCESS.get(mutant.file, ()) if (ROOT / test.partition("::")[0]).exists()]
            tests, bound = passed.through(mutant), passed.seconds(passed.through(mutant))
            anew = [*(tests if passed.at_import(mutant) else ()), *slow]
            failed = self.first_failed(mutant.file, tests, bound) or self._failed_anew(anew)
            return Verdict(mutant, failed, len(tests) + len(slow))
        finally:
            self._write(path, whole)

    def first_failed(self, file: str, tests: Sequence[str], seconds: float = SECONDS) -> str:
        """Run tests on a file as it lies there until one fails; return its name, or "" when none did."""
        if not tests:
            return ""
        self._asked.write(json.dumps({"file": file, "tests": tests, "seconds": seconds}) + "\n")
        self._asked.flush()
        said = self._told.readline()
        if not said:
            raise SystemExit("the process that tries the tests has died")
        return self._failed_anew(tests) if said.strip() == trier.ANEW else said.strip()

    def _failed_anew(self, tests: Sequence[str]) -> str:
        """Run tests in a new process, as for what is done when a file is read."""
        if not tests:
            return ""
        whole = dict.fromkeys(test.partition("[")[0] for test in tests)  # a parameter's name is not always to be typed
        words = ["-m", "pytest", "-x", "-q", "-rfE", "-p", "no:cacheprovider", "-p", "no:randomly", *whole]
        environ = _environ(self.folder)
        try:
            ran = subprocess.run(
                [sys.executable, *words], cwd=self.folder, env=environ, capture_output=True, text=True, timeout=SECONDS,
                check=False,
            )  # fmt: skip
        except subprocess.TimeoutExpired:
            return trier.TOO_LONG
        if ran.returncode == pytest.ExitCode.USAGE_ERROR:
            if "found no collectors" in ran.stderr:
                return "what the tests do when they are read"
            raise SystemExit(ran.stderr[-3000:])  # it has tried nothing
        found = re.search(r"^(?:FAILED|ERROR) (\S+)", ran.stdout, re.MULTILINE)
        return found[1] if found else f"pytest ended with {ran.returncode}" if ran.returncode else ""

    def _write(self, path: Path, data: bytes) -> None:
        """Write a file, its time another one each time: what is compiled of it must never be taken for the next."""
        path.write_bytes(data)
        self._moment += 10
        os.utime(path, (self._moment, self._moment))

    def close(self) -> None:
        """End the process."""
        self._asked.close()
        self._trier.wait()
        self._told.close()


# -- the list ----------------------------------------------------------------------------------------------------------


def main(words: list[str]) -> int:
    """Try the mutants; return 1 when one survived that is not accepted."""
    reader = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    reader.add_argument("paths", nargs="*", metavar="PATH", help="a file or folder instead of all rooms")
    reader.add_argument("--write", action="store_true", help=f"write {LISTED.relative_to(ROOT)}")
    reader.add_argument("--line", type=int, help="only the mutants of this line")
    reader.add_argument("--again", metavar="FILE", help="only those that an earlier run has printed into this file")
    asked = reader.parse_args(words)
    files = sorted(file for path in asked.paths or ROOMS for file in _files(path))
    mutants = [one for file in files for one in mutants_of(file, (ROOT / file).read_text(encoding="utf-8"))]
    mutants = [one for one in mutants if asked.line in (None, one.line)]
    if asked.again:
        printed = Path(asked.again).read_text(encoding="utf-8")
        mutants = [one for one in mutants if _unplaced(one) in _without_lines(printed)]
    accepted = _accepted()
    with tempfile.TemporaryDirectory(prefix="mutants-") as folder:
        whole, *copies = [Copy(Path(folder, str(number))) for number in range(1 + (os.cpu_count() or 1))]
        passed = passing(whole.folder)
        for copy in (whole, *copies):
            copy.collected()
        free = list(copies)

        def tried(mutant: Mutant) -> Verdict:
            copy = free.pop()
            try:
                return copy.verdict(mutant, passed)
            finally:
                free.append(copy)

        left = 0
        with ThreadPoolExecutor(len(copies)) as pool:
            for file, found in itertools.groupby(pool.map(tried, mutants), key=lambda one: one.mutant.file):
                verdicts = list(found)
                if failed := whole.first_failed(file, sorted({one.test for one in verdicts if "::" in one.test})):
                    raise SystemExit(f"without any mutant: {failed}")  # it would notice everything
                lines = [_said(verdict, accepted) for verdict in verdicts]
                left += sum(line.endswith(SURVIVED) for line in lines)
                if asked.write:
                    _write(file, lines)
        for copy in (whole, *copies):
            copy.close()
    if not (asked.paths or asked.again or asked.line):
        noticed = [
            f"* `{one.file}` {one.what}{f'{CAUGHT}{one.test}' if seen else SURVIVED}" for one, seen in mutations.tried()
        ]
        left += sum(line.endswith(SURVIVED) for line in noticed)
        if asked.write:
            _write(BY_HAND, noticed)
    sys.stdout.write(f"{len(mutants)} mutants by rule; {left} survived\n")
    return 1 if left else 0


def _files(path: str) -> list[str]:
    full = ROOT / path
    found = sorted(full.rglob("*.py")) if full.is_dir() else [full]
    return [str(one.relative_to(ROOT)) for one in found]


def _accepted() -> dict[str, str]:
    """Return the survivors that are accepted, each with its reason."""
    if not ACCEPTED.exists():
        return {}
    said = tomllib.loads(ACCEPTED.read_text(encoding="utf-8"))
    return {key: reason for reason, keys in said.items() for key in keys}


def _unplaced(mutant: Mutant) -> str:
    return f"{mutant.file} {mutant.where} {mutant.kind} `{mutant.was}`"


def _without_lines(printed: str) -> str:
    """Return an earlier run's lines without their numbers, for a file that was edited since."""
    return re.sub(r"^(\S+?):\d+ ", r"\1 ", printed, flags=re.MULTILINE)


def _said(verdict: Verdict, accepted: Mapping[str, str]) -> str:
    """Return a verdict as a line for `_write`; print what no test noticed."""
    mutant, reason = verdict.mutant, accepted.get(verdict.mutant.key, "")
    told = f"{CAUGHT}{verdict.test}" if verdict.test else f"{KNOWN}{reason}" if reason else SURVIVED
    if not verdict.test:
        place = f"{mutant.file}:{mutant.line} {mutant.where} {mutant.kind} `{mutant.was}`"
        sys.stdout.write(f"{place}{told} ({verdict.tried} tests)\n")
        sys.stdout.flush()
    guard = mutant.was.replace("`", "'")
    return f"* {mutant.line} `{mutant.where}` {mutant.kind} `{guard}`{told}"


# -- the document ------------------------------------------------------------------------------------------------------

CAUGHT, KNOWN, SURVIVED = ": caught by ", ": accepted: ", ": **survived**"
BY_HAND = "chosen by hand"
"""The part of the document that holds the guards of `tools.mutations`."""
_ABOUT = """# Mutants

Written by `make mutants`; do not edit. A mutant weakens one guard: it drops a call, negates a condition or shifts a
bound. It is *caught* when a test fails, and *accepted* when none does and [accepted.toml](accepted.toml) says why.
"chosen by hand" is the list in `tools/mutations.py`.

The table counts each file as it was when last tested; `python -m tools.mutants --write PATH` tests it again. Below the
table are the mutants that no test caught, by line and function.
"""


def _write(part: str, lines: Sequence[str]) -> None:
    """Replace one file's counts and survivors in the document; those of other files stay."""
    document = LISTED.read_text(encoding="utf-8") if LISTED.exists() else ""
    counts = dict(re.findall(r"^\| ([^|]+) \| (\d[\d |]*) \|$", document, flags=re.MULTILINE))
    kinds = [sum(word in line for line in lines) for word in (CAUGHT, KNOWN, SURVIVED)]
    counts[part] = " | ".join(map(str, [len(lines), *kinds]))
    found = (one.partition("\n") for one in re.split(r"^## ", document, flags=re.MULTILINE)[1:])
    uncaught = {name: body.strip().splitlines() for name, _, body in found}
    uncaught[part] = [line for line in lines if CAUGHT not in line]
    names = [name for name in sorted(counts) if name == BY_HAND or (ROOT / name).exists()]
    table = ["| | mutants | caught | accepted | survived |", "| --- | ---: | ---: | ---: | ---: |"]
    table += [f"| {name} | {counts[name]} |" for name in names]
    sections = ["\n".join([f"## {name}", "", *uncaught[name]]) for name in names if uncaught.get(name)]
    LISTED.write_text("\n\n".join([_ABOUT.strip(), "\n".join(table), *sections]) + "\n", encoding="utf-8")


if __name__ == "__main__":
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    raise SystemExit(main(sys.argv[1:]))
