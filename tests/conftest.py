"""What every test stands on: a home of its own, Hypothesis as wanted here, and a Textual that always looks the same.

No test may touch the person's own folders, so the environment is turned away from them before each test, and cleared of
every word that would make a test behave as the session it was started from.
"""

from __future__ import annotations

import gc
import os
import shutil
import signal
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from hypothesis import HealthCheck, settings

if TYPE_CHECKING:
    from collections.abc import Iterator

# Textual reads these when it is imported, which is after this file.
os.environ["TEXTUAL_ANIMATIONS"] = "none"
os.environ.pop("TEXTUAL_THEME", None)

pytest.register_assert_rewrite("tests.screens.pictures")  # so that a picture that differs is shown

# A flush takes as long as the disk needs, so no example has a deadline. In CI the same examples come each time.
# How long it takes to draw one says how busy the machine is, and fails no test.
settings.register_profile("here", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("ci", settings.get_profile("here"), derandomize=True, print_blob=True)
settings.load_profile("ci" if os.environ.get("CI") else "here")

# Who starts the tests in the background may have them ignore these, and every program below them would do so too.
for _number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
    if signal.getsignal(_number) is signal.SIG_IGN:
        signal.signal(_number, signal.default_int_handler if _number == signal.SIGINT else signal.SIG_DFL)

_SAID_BY_A_SESSION = ("SOT_", "COMM_", "CLAUDE", "CODEX", "STEWARD_")


def _in_memory():
    """Return a folder in memory, where a file costs a fraction of the time; None where there is none that will do."""
    try:
        found = os.statvfs("/dev/shm")
    except OSError:
        return None
    fits = not found.f_flag & os.ST_NOEXEC and found.f_bavail * found.f_frsize > 2**31
    return "/dev/shm" if fits and os.access("/dev/shm", os.W_OK) else None


_MEMORY = _in_memory()
gc.set_threshold(3_000_000, 2, 2)


def pytest_collection_finish():
    """Keep the collector off ten thousand tests and their modules: a pass over them stalls a test for seconds."""
    gc.freeze()


def pytest_runtest_logfinish():
    """Collect between tests, where a pause runs into nobody's deadline."""
    young, passes, _ = gc.get_count()
    if young > 200_000:
        gc.collect(2 if passes >= 12 else 0)


@pytest.fixture(autouse=True)
def _away_from_home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Give the test folders of its own, on a path short enough for a socket (107 bytes at most)."""
    for name in list(os.environ):
        if name.startswith(_SAID_BY_A_SESSION):
            monkeypatch.delenv(name)
    # As after `make install`: a command that is shown names this one.
    monkeypatch.setenv("PATH", os.path.dirname(sys.executable), prepend=os.pathsep)
    folder = Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-", dir="/tmp")))
    monkeypatch.setenv("SOT_COMM_HOME", str(folder / "comm"))
    for name, below in (
        ("HOME", "home"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_STATE_HOME", "state"),
        ("XDG_RUNTIME_DIR", "run"),
    ):
        (folder / below).mkdir(mode=0o700)
        monkeypatch.setenv(name, str(folder / below))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def comm_home(_away_from_home: Path) -> Path:
    """Return where the comm home of this test is; nothing is there until something makes it."""
    return _away_from_home / "comm"


@pytest.fixture
def tmp_path(request: pytest.FixtureRequest) -> Iterator[Path]:
    """Return a folder that goes with its test; pytest's own stay, and a later run takes minutes to remove them.

    It is in memory, but for the long forms. The comm home is not: there, no session would append to an inbox itself.
    """
    base = None if request.node.get_closest_marker("torture") else _MEMORY
    folder = Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-test-", dir=base)))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)
