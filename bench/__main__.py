"""`python -m bench [name ...]`: run all benchmarks, or the named parts (modules here), and print the table.

With `--write`, the figures that docs/internals/benchmarks.md shows are replaced as soon as their part is measured.
`--quick` runs three rounds of each, to check that all of them work. If a figure fails, its row gives the reason, the
others still run, and the exit code is 1. Each part has its own process, so a crash loses only that part.
"""

import importlib
import os
import pkgutil
import platform
import signal
import subprocess
import sys
import tempfile
import textwrap
import time
import traceback
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from bench.shared import table
from bench.shared.measure import Figure, chain_independent_figures, measure_figure

_MODULES = {module.name for module in pkgutil.iter_modules([str(Path(__file__).parent)])} - {"__main__", "shared"}
_PARTS = sorted(_MODULES)
_RESULTS_PAGE = Path(__file__).parent.parent / "docs" / "internals" / "benchmarks.md"
_QUICK_ROUNDS = 3
_TIMEOUT_SECS = 900
"""The time limit for measuring one figure, and separately for its set-up."""


class _BenchmarkTimeoutError(Exception):
    """Not a TimeoutError, which is an OSError: the measured code must not mistake it for a disk error."""


def main() -> int:
    if other_flags := {argument for argument in sys.argv[1:] if argument.startswith("-")} - {"--write", "--quick"}:
        print(__doc__)
        return 0 if other_flags <= {"-h", "--help"} else 2
    names = [argument for argument in sys.argv[1:] if not argument.startswith("-")] or _PARTS
    if unknown := set(names) - set(_PARTS):
        print(f"no such part: {', '.join(sorted(unknown))}; there are {', '.join(_PARTS)}")
        return 2
    if len(names) == 1:
        return _measure_part(names[0])
    print(_describe_machine(), table.format_terminal_row(table.TITLES), sep="\n", flush=True)
    began = time.time()
    flags = [argument for argument in sys.argv[1:] if argument.startswith("-")]
    failed = [name for name in names if subprocess.call([sys.executable, "-m", "bench", name, *flags])]
    print(f"{len(names)} parts in {time.time() - began:.0f} s; incomplete: {', '.join(failed) or 'none'}")
    return 1 if failed else 0


def _measure_part(name: str) -> int:
    """Print a part's rows, write them if asked to, and return the exit code."""
    began = time.time()
    load = os.getloadavg()[0]
    rows = []
    parent = os.environ.get("TMPDIR", "/tmp")
    with tempfile.TemporaryDirectory(prefix="bench-", dir=parent, ignore_cleanup_errors=True) as folder:
        for row in _measure_rows(name, Path(folder, name)):
            print(table.format_terminal_row(row), flush=True)
            if note := table.find_profile_note(row[0]):
                print(textwrap.fill(note, width=120, initial_indent="    ", subsequent_indent="    "), flush=True)
            rows.append(row)
    day = time.strftime("%Y-%m-%d", time.localtime(began))
    run_details = f"{day}, load {load:.1f} to {os.getloadavg()[0]:.1f}, {_describe_machine()}"
    print(f"{name}: {time.time() - began:.0f} s, {run_details}", flush=True)
    if "--write" in sys.argv:
        old_page = _RESULTS_PAGE.read_text(encoding="utf-8") if _RESULTS_PAGE.exists() else ""
        _RESULTS_PAGE.write_text(table.update_results_page(old_page, name, run_details, rows), encoding="utf-8")
    return 1 if any(map(table.is_missing, rows)) else 0


def _measure_rows(name: str, folder: Path) -> Iterator[tuple[str, ...]]:
    """Yield a table row for each figure of a part, including those that failed."""
    figures = chain_independent_figures({name: _load_figures(name, folder)})
    while figure := _call_with_timeout(partial(next, figures, None)):
        rounds = min(figure.rounds, _QUICK_ROUNDS) if "--quick" in sys.argv else figure.rounds
        try:
            yield table.format_result_cells(_call_with_timeout(partial(measure_figure, figure._replace(rounds=rounds))))
        except Exception as error:  # noqa: BLE001  (the other figures must still be measured)
            traceback.print_exception(error)
            yield table.format_failure_cells(figure.name, error)


def _load_figures(name: str, folder: Path) -> Iterator[Figure]:
    yield from importlib.import_module(f"bench.{name}").figures(folder)


def _call_with_timeout[T](work: Callable[[], T]) -> T:
    def raise_timeout(*_: object) -> None:
        raise _BenchmarkTimeoutError(f"timed out after {_TIMEOUT_SECS} s")

    signal.signal(signal.SIGALRM, raise_timeout)
    signal.alarm(_TIMEOUT_SECS)
    try:
        return work()
    finally:
        signal.alarm(0)


def _describe_machine() -> str:
    cpu = platform.processor() or platform.machine()
    try:
        lines = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
        cpu = next((line.partition(":")[2].strip() for line in lines if line.startswith("model name")), cpu)
    except OSError:
        pass  # not Linux: keep Python's name for the processor
    return f"{cpu}, {os.cpu_count()} cores, {platform.system()}, Python {platform.python_version()}"


if __name__ == "__main__":
    sys.exit(main())
