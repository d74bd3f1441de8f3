"""A worker for mutation testing that collects the tests once and then runs them against one mutant after another.

`python -m tools.mutant_worker TEST ...` reads one line of JSON for each mutant, with the mutated `file`, the names of
the `tests` and a time limit in `seconds`. It answers with one line: the test that failed, nothing if all passed, or `?`
if more than the file's functions changed, which only a new process would see. Each mutant runs in a fork in which the
loaded functions are given the mutated code, so it takes only as long as its tests.
"""

import gc
import json
import os
import select
import signal
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from pathlib import Path
from types import CodeType, FunctionType
from typing import TextIO

import pytest

NEEDS_NEW_PROCESS = "?"
"""The answer for a mutant that must be tested in a new process."""
READY = "ready"
"""The first line of output, once the tests are collected. No file may change before it."""
TIMED_OUT = "a time limit"
"""Reported in place of a test's name when a mutant hangs."""
_OPTIMIZED = 1
"""inspect.CO_OPTIMIZED: set for a function's code, but not for the body of a module or a class."""


class MutantTestLoop:
    """A pytest plugin that replaces the test loop with one that serves requests."""

    def __init__(self, requests: TextIO, answers: TextIO) -> None:
        self._requests = requests
        self._answers = answers
        self._failed_test = ""

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        """Remember the first test that failed."""
        if report.failed and not self._failed_test:
            self._failed_test = report.nodeid

    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        """Answer requests until the input is closed."""
        items = {item.nodeid: item for item in session.items}
        root = str(session.config.rootpath / "sot_tui")
        originals = {file: Path(file).read_bytes() for file in _list_loaded_files(root)}
        functions: dict[str, list[FunctionType]] = {}
        gc.unfreeze()  # tests/conftest.py has frozen the loaded functions, which hides them from `get_objects`
        for obj in gc.get_objects():
            if isinstance(obj, FunctionType) and obj.__code__.co_filename in originals:
                functions.setdefault(obj.__code__.co_filename, []).append(obj)
        gc.freeze()
        print(READY, file=self._answers, flush=True)
        for line in self._requests:
            request = json.loads(line)
            file = str(session.config.rootpath / request["file"])
            chosen = [items[name] for name in request["tests"] if name in items]
            answer = NEEDS_NEW_PROCESS
            if file in originals and len(chosen) == len(request["tests"]):
                answer = self._run_tests_in_fork(
                    file, originals[file], functions.get(file, []), chosen, request["seconds"]
                )
            print(answer, file=self._answers, flush=True)
        return True

    def _run_tests_in_fork(
        self, file: str, original: bytes, functions: list[FunctionType], items: Sequence[pytest.Item], seconds: float
    ) -> str:
        """Run the tests in a fork and return the answer. A crash or a timeout also counts as catching the mutant."""
        read_end, write_end = os.pipe()
        child = os.fork()
        if not child:
            os.setsid()
            null = os.open(os.devnull, os.O_RDWR)
            for number in (0, 1, 2):
                os.dup2(null, number)
            try:
                answer = (
                    self._run_until_first_failure(items)
                    if _patch_loaded_functions(file, original, functions)
                    else NEEDS_NEW_PROCESS
                )
            except BaseException as error:  # noqa: BLE001  (a mutant may raise anything)
                answer = type(error).__name__
            os.write(write_end, f"{answer}\n".encode())
            os._exit(0)
        os.close(write_end)
        ready = select.select([read_end], [], [], seconds)[0]
        answer = os.read(read_end, 65536).decode() if ready else f"{TIMED_OUT}\n"
        os.close(read_end)
        with suppress(ProcessLookupError):
            os.killpg(child, signal.SIGKILL)
        os.waitpid(child, 0)
        return " ".join(answer.split()) if answer else "an interpreter crash"

    def _run_until_first_failure(self, items: Sequence[pytest.Item]) -> str:
        for item, following in zip(items, [*items[1:], None], strict=True):
            item.config.hook.pytest_runtest_protocol(item=item, nextitem=following)
            if self._failed_test:
                break
        return self._failed_test


def _list_loaded_files(root: str) -> Iterator[str]:
    for module in tuple(sys.modules.values()):
        file = getattr(module, "__file__", None)
        if isinstance(file, str) and file.startswith(f"{root}/"):
            yield file


def _patch_loaded_functions(file: str, original: bytes, functions: list[FunctionType]) -> bool:
    """Replace the code of a file's loaded functions with that on disk. Return False if anything else changed."""
    before, after = (
        list(_walk_code_objects(compile(source, file, "exec"))) for source in (original, Path(file).read_bytes())
    )
    if [code.co_qualname for code in before] != [code.co_qualname for code in after]:
        return False
    for old, new in zip(before, after, strict=True):
        if not old.co_flags & _OPTIMIZED and _describe_body(old) != _describe_body(new):
            return False
    changed = {old: new for old, new in zip(before, after, strict=True) if old != new}
    try:
        for function in functions:
            if function.__code__ in changed:
                function.__code__ = changed[function.__code__]
    except ValueError:  # it closes over fewer names than before
        return False
    return True


def _walk_code_objects(code: CodeType) -> Iterator[CodeType]:
    yield code
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _walk_code_objects(constant)


def _describe_body(code: CodeType) -> tuple[object, ...]:
    """Return what a module or class body does, apart from the functions that it defines."""
    return (
        code.co_code,
        code.co_names,
        [constant for constant in code.co_consts if not isinstance(constant, CodeType)],
    )


def main(tests: list[str]) -> int:
    """Collect the tests, then serve requests until stdin is closed."""
    requests = os.fdopen(os.dup(0))
    answers = os.fdopen(os.dup(1), "w")
    os.dup2(os.open(os.devnull, os.O_RDWR), 1)
    options = ["-q", "-p", "no:cacheprovider", "-p", "no:randomly", "-p", "no:xdist", "--capture=no"]
    return int(pytest.main([*options, *tests], plugins=[MutantTestLoop(requests, answers)]))


if __name__ == "__main__":
    raise SystemExit(main(sys.argv[1:]))
