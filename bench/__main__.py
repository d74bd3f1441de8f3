"""`python -m bench [name ...]`: take every figure, or those of the named parts (modules here), and print the table.

With `--write`, each part's rows replace their old ones in docs/internals/benchmarks.md as soon as they are measured.
`--quick` takes three rounds of each, to see that all of them work. A figure that fails loses no other one: its row says
why it is missing, and the exit code is 1 at the end. Each part has its own process, so a crash loses only that part.
"""

from __future__ import annotations

import importlib
import os
import pkgutil
import platform
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING, TypeVar

from bench.shared import table
from bench.shared.measure import apart, take

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from bench.shared.measure import Figure

_T = TypeVar("_T")
_MODULES = {module.name for module in pkgutil.iter_modules([str(Path(__file__).parent)])} - {"__main__", "shared"}
_PARTS = list(dict.fromkeys([*table.HEADLINES.values(), *sorted(_MODULES)]))
_DOCUMENT = Path(__file__).parent.parent / "docs" / "internals" / "benchmarks.md"
_QUICK_ROUNDS = 3
_LATEST_SECS = 240
"""Seconds after which a figure, or what is made for it, counts as hanging."""


class _Hanging(Exception):
    """No OSError as TimeoutError is: nothing on the way may take it for a fault of the disk."""


def main() -> int:
    """Take and print the figures; return the exit code."""
    names = [word for word in sys.argv[1:] if not word.startswith("-")] or _PARTS
    if unknown := set(names) - set(_PARTS):
        print(f"no such part: {', '.join(sorted(unknown))}; there are {', '.join(_PARTS)}")
        return 2
    if len(names) == 1:
        return _measure_part(names[0])
    print(_machine(), table.printed(table.TITLES), sep="\n", flush=True)
    began, flags = time.time(), [word for word in sys.argv[1:] if word.startswith("-")]
    failed = [name for name in names if subprocess.call([sys.executable, "-m", "bench", name, *flags])]
    print(f"{len(names)} parts in {time.time() - began:.0f} s; incomplete: {', '.join(failed) or 'none'}")
    return 1 if failed else 0


def _measure_part(name: str) -> int:
    """Print a part's rows, write them if asked to, and return the exit code."""
    began, load, rows = time.time(), os.getloadavg()[0], []
    parent = os.environ.get("TMPDIR", "/tmp")
    with tempfile.TemporaryDirectory(prefix="bench-", dir=parent, ignore_cleanup_errors=True) as folder:
        for row in _rows(name, Path(folder, name)):
            print(table.printed(row), flush=True)
            rows.append(row)
    when = time.strftime("%Y-%m-%d %H:%M", time.localtime(began))
    took = f"{time.time() - began:.0f} s, load {load:.1f} to {os.getloadavg()[0]:.1f}"
    print(f"{name}: {when}, {took}", flush=True)
    if "--write" in sys.argv:
        old = _DOCUMENT.read_text(encoding="utf-8") if _DOCUMENT.exists() else ""
        _DOCUMENT.write_text(table.document(old, _PARTS, name, (when, took, _machine()), rows), encoding="utf-8")
    return 1 if any(map(table.is_missing, rows)) else 0


def _rows(name: str, folder: Path) -> Iterator[tuple[str, ...]]:
    """Yield the row of each figure of a part, whether it could be taken or not."""
    figures = apart({name: _figures(name, folder)})
    while figure := _bounded(partial(next, figures, None)):
        rounds = min(figure.rounds, _QUICK_ROUNDS) if "--quick" in sys.argv else figure.rounds
        try:
            yield table.row(_bounded(partial(take, figure._replace(rounds=rounds))))
        except Exception as fault:  # noqa: BLE001  (whatever it is, the others are to be taken)
            traceback.print_exception(fault)
            yield table.missing(figure.name, fault)


def _figures(name: str, folder: Path) -> Iterator[Figure]:
    yield from importlib.import_module(f"bench.{name}").figures(folder)


def _bounded(work: Callable[[], _T]) -> _T:
    """Do what may hang, and raise where it does."""

    def end(*_: object) -> None:
        raise _Hanging(f"it was not over after {_LATEST_SECS} s")

    signal.signal(signal.SIGALRM, end)
    signal.alarm(_LATEST_SECS)
    try:
        return work()
    finally:
        signal.alarm(0)


def _machine() -> str:
    """Return what the figures are taken with."""
    cpu = platform.processor() or platform.machine()
    try:
        lines = Path("/proc/cpuinfo").read_text(encoding="utf-8").splitlines()
        cpu = next((line.partition(":")[2].strip() for line in lines if line.startswith("model name")), cpu)
    except OSError:
        pass  # not Linux: the processor's name as Python knows it
    return f"{cpu}, {os.cpu_count()} cores, {platform.system()}, Python {platform.python_version()}"


if __name__ == "__main__":
    sys.exit(main())
