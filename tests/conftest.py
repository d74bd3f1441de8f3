"""Setup for all tests: a private home, Hypothesis profiles and deterministic Textual settings.

No test may touch the user's own folders. The environment is cleared of personal settings, and before each test it is
pointed at temporary folders. Only live tests can find the installed agents.
"""

import gc
import os
import shutil
import signal
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from sot_tui.agents.talk.trusted_program import WritableFolders
from sot_tui.base import preload
from tests.support import git_3, host
from tests.support.failure_limit import share_failure_count
from tests.support.isolation import build_neutral_environ, hide_agents
from tests.support.programs import describe_missing_programs, require_program
from tests.support.suites import choose_suite, has_only_slow_tests, may_have_slow_tests

# Not a fixture, because Textual and some test modules read their variables when they are imported.
_neutral_environ = build_neutral_environ(os.environ)
os.environ.clear()
os.environ.update(_neutral_environ, TEXTUAL_ANIMATIONS="none")
os.umask(0o022)
if git_3.SWITCH in os.environ:
    if not git_3.can_act_as_git_3():
        raise pytest.UsageError(f"{git_3.SWITCH} needs a newer git")
    os.environ["PATH"] = git_3.build_path_with_git_3()
_FIRST_VARIABLES = {*os.environ, "PYTEST_CURRENT_TEST"}

from tests.support.forking import process as forked_process  # noqa: E402  (it reads the variables that are set above)

pytest.register_assert_rewrite("tests.support.screens.pictures")  # shows the details when a snapshot differs

# No deadlines, because a flush can take any time. The `too_slow` check would only measure how busy the machine is. CI's
# gate uses the same examples in every run, and `make hunt` draws new ones. `make torture` uses the `thorough` profile.
settings.register_profile("thorough", max_examples=100, deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.register_profile("here", settings.get_profile("thorough"), max_examples=30, derandomize=False)
settings.register_profile("ci", settings.get_profile("here"), derandomize=True, print_blob=True)
settings.load_profile("ci" if os.environ.get("CI") else "here")

# A background job may inherit these signals as ignored, and would pass that on to every process that a test starts.
for _number in (signal.SIGINT, signal.SIGQUIT, signal.SIGHUP):
    if signal.getsignal(_number) is signal.SIG_IGN:
        signal.signal(_number, signal.default_int_handler if _number == signal.SIGINT else signal.SIG_DFL)
signal.pthread_sigmask(signal.SIG_SETMASK, ())  # blocked signals are passed on too, and `perf record` blocks SIGWINCH


_GC_THRESHOLDS = (3_000_000, 2, 2)
gc.set_threshold(*_GC_THRESHOLDS)


def pytest_configure(config):
    share_failure_count(config)


def pytest_ignore_collect(collection_path, config):
    """Save each worker the time and memory that it would spend on importing the tests of another suite."""
    if not collection_path.match("test_*.py"):
        return None
    if config.option.markexpr.startswith("not slow and"):
        return has_only_slow_tests(collection_path) or None
    if config.option.markexpr.startswith("slow and not hunt"):
        return None if may_have_slow_tests(collection_path) else True
    return None


def pytest_itemcollected(item):
    suite = choose_suite(item.nodeid, {marker.name for marker in item.iter_markers()})
    if suite != "quick":
        item.add_marker("slow")
    if suite == "hunt":
        item.add_marker("hunt")
    _require_stage_for(item)


def _require_stage_for(item):
    """Refuse a slow test in a file that the slow stage skips. The quick stage imports such a file, and so fails."""
    markers = {marker.name for marker in item.iter_markers()}
    is_in_slow_stage = "slow" in markers and markers.isdisjoint({"hunt", "torture", "live"})
    if is_in_slow_stage and not may_have_slow_tests(item.path):
        raise pytest.UsageError(f"the gate would not run {item.nodeid}; add its mark to tests/support/suites.py")


def pytest_collection_finish():
    """Prepare what all tests of this process share."""
    # A lazy import that is resolved while a test has replaced its source would keep the stand-in for all later tests.
    preload.import_reachable_modules("sot_tui.base.preload")
    if "textual.app" in sys.modules:
        from tests.support.screens import style_cache  # imported late, because many runs need no Textual

        style_cache.install()
    gc.freeze()  # scanning the collected tests and their modules would cost seconds in each garbage collection


def pytest_runtest_setup(item):
    if reason := host.describe_unmet_need({marker.name for marker in item.iter_markers()}):
        pytest.skip(reason)
    for marker in item.iter_markers("needs"):
        for program in marker.args:
            require_program(program)


def pytest_unconfigure(config):
    """End the run's output with the programs that were missing."""
    reporter = config.pluginmanager.get_plugin("terminalreporter")
    skipped = reporter.stats.get("skipped", ()) if reporter else ()
    if sentence := describe_missing_programs(report.longrepr[-1] for report in skipped):
        reporter.write_line(sentence, yellow=True)


def pytest_runtest_logfinish():
    """Collect garbage between tests, where the pause cannot make a test miss its deadline."""
    gc.set_threshold(*_GC_THRESHOLDS)  # a command that the test ran in this process may have set its own
    young, passes, _ = gc.get_count()
    if young > 200_000:
        gc.collect(2 if passes >= 12 else 0)


@pytest.fixture(autouse=True)
def private_folder(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Give the test its own home folders, on a path short enough for a socket (107 bytes at most)."""
    # A command that an earlier test ran in this process may have left variables behind.
    for name in os.environ.keys() - _FIRST_VARIABLES:
        monkeypatch.delenv(name)
    if not request.node.get_closest_marker("live"):
        monkeypatch.setenv("PATH", hide_agents(os.environ["PATH"]))
    # Put the tested commands first on PATH, as after `make install`, so that messages name them without a path.
    monkeypatch.setenv("PATH", os.path.dirname(sys.executable), prepend=os.pathsep)
    folder = Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-", dir=host.DISK_FOLDER or "/tmp")))
    monkeypatch.setenv("SOT_COMM_HOME", str(folder / "comm"))
    for name, subfolder in (
        ("HOME", "home"),
        ("XDG_CONFIG_HOME", "config"),
        ("XDG_STATE_HOME", "state"),
        ("XDG_RUNTIME_DIR", "run"),
    ):
        (folder / subfolder).mkdir(mode=0o700)
        monkeypatch.setenv(name, str(folder / subfolder))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture(autouse=True)
def shortened_waits(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str, float]]:
    """Apply the test's `shorten` marks, and return them as (module, constant, seconds)."""
    waits = []
    for marker in reversed(list(request.node.iter_markers("shorten"))):  # the test's own mark wins over its module's
        (module,) = marker.args
        for name, secs in marker.kwargs.items():
            monkeypatch.setattr(module, name, secs)
            waits.append((module.__name__, name, secs))
    return waits


@pytest.fixture(autouse=True)
def forked_workers(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let engines fork their workers in the gate. The tests that only the hunt runs start them as the product does."""
    if any(marker.name in {"hunt", "torture", "live"} for marker in request.node.iter_markers()):
        monkeypatch.setattr(forked_process, "DAEMONS_FORK", False)
    else:
        monkeypatch.setattr(f"{forked_process.WORKER_STARTER}.subprocess", forked_process.build_forking_subprocess())


@pytest.fixture
def trusted_installation(monkeypatch: pytest.MonkeyPatch) -> None:
    """Trust the tested `sot-tui` even in a clone below the temporary folder, where an agent could replace it."""
    holds = WritableFolders.holds
    clone = str(Path(__file__).parents[1])

    def holds_if_installed_elsewhere(writable, path):
        is_installed = path.startswith((f"{sys.prefix}/", f"{clone}/"))
        return holds(writable.without_temporary() if is_installed else writable, path)

    monkeypatch.setattr(WritableFolders, "holds", holds_if_installed_elsewhere)


@pytest.fixture
def comm_home(private_folder: Path) -> Path:
    """Return the path of this test's comm home, which does not exist yet."""
    return private_folder / "comm"


@pytest.fixture
def tmp_path(request: pytest.FixtureRequest) -> Iterator[Path]:
    """Return a folder that is deleted after the test. pytest keeps its own, and takes minutes to remove them later.

    It is in memory, except for torture tests. The comm home is always on disk, because sessions do not append to an
    inbox directly on tmpfs.
    """
    base = None if request.node.get_closest_marker("torture") else host.MEMORY_FOLDER
    folder = Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-test-", dir=base)))
    yield folder
    shutil.rmtree(folder, ignore_errors=True)
