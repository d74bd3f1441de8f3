"""When a running process may move to what its installation holds."""

import os
from types import SimpleNamespace

import pytest

from sot_tui.base import about
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.core import EngineCore
from sot_tui.engine.daemon import build_switch, installed_build
from sot_tui.engine.jobs.worker_process import BusyWorkers, WorkerLauncher
from sot_tui.engine.merges.worker_jobs import LandMerges
from sot_tui.fleet.merges import MergeQueueEntry, MergeState
from sot_tui.fleet.values.fleet import Fleet
from tests.support.fake_system import JumpingClock

RUNNING = about.Build("1.0.0+ga", "100")
NEWER = about.Build("1.0.0+gb", "101")
POLLS = 40


class NothingFoundError(Exception):
    pass


async def watch(monkeypatch, probe_results, running=RUNNING):
    """Install something and poll for a while. Return the version to move to, and the number of probes."""
    clock = JumpingClock()
    probes = []

    async def wait_for_next_poll(secs):
        if len(clock.slept) == POLLS:
            raise NothingFoundError
        clock.sleep(secs)

    def probe():
        probes.append(probe_results[min(len(probes), len(probe_results) - 1)])
        return probes[-1]

    loop = SimpleNamespace(time=clock.monotonic)
    monkeypatch.setattr(installed_build, "asyncio", SimpleNamespace(get_running_loop=lambda: loop))
    monkeypatch.setattr(installed_build, "wait_for_next_poll", wait_for_next_poll)
    monkeypatch.setattr(installed_build, "_probe_installed_build", probe)
    monkeypatch.setattr(installed_build, "_read_stamp", lambda: installed_build._Stamp("", (bool(clock.slept),)))
    monkeypatch.setattr(about, "get_running_build", lambda: running)
    try:
        return await installed_build.wait_for_new_build(), len(probes)
    except NothingFoundError:
        return None, len(probes)


@pytest.mark.parametrize(
    ("probe_results", "version", "probes"),
    [
        pytest.param([NEWER], NEWER.version, 1, id="upgrade"),
        pytest.param([None, None, NEWER], NEWER.version, 3, id="libraries come later"),
        pytest.param([about.Build("1.0.0+gb", "100")], "1.0.0+gb", 1, id="same commit time"),
        pytest.param([RUNNING], None, 1, id="reinstall"),
        pytest.param([about.Build("1.0.0+gb", "99")], None, 1, id="downgrade"),
        pytest.param([None], None, 5, id="broken or uninstalled"),
    ],
)
async def test_process_moves_only_to_a_new_build_that_starts(monkeypatch, probe_results, version, probes):
    assert await watch(monkeypatch, probe_results) == (version, probes)


async def test_process_moves_after_any_install_if_builds_were_made_without_git(monkeypatch):
    build = about.Build("1.0.0", "")
    assert await watch(monkeypatch, [build], running=build) == ("1.0.0", 1)


LANDING = Fleet(merges={"m": MergeQueueEntry("m", "a", "a", "topic", "main", state=MergeState.RUNNING)})


def test_engine_waits_for_any_landing_but_only_for_a_while_for_other_workers():
    clock = JumpingClock()
    rule = build_switch.SwitchRule(clock)
    workers = BusyWorkers(None)
    engine = SimpleNamespace(core=SimpleNamespace(get=lambda _: workers), fleet=Fleet())
    assert rule.allows_switch(engine)
    with workers.counting_one():
        assert not rule.allows_switch(engine)
        clock.sleep(build_switch.CHECK_WAIT_SECS)
        assert rule.allows_switch(engine)
        engine.fleet = LANDING
        assert not rule.allows_switch(engine)


@pytest.mark.e2e
@pytest.mark.usefixtures("comm_home")
async def test_engine_does_not_wait_for_a_landing_that_waits_for_the_new_build(monkeypatch):
    monkeypatch.setattr(about, "get_package_version", lambda: RUNNING.version)
    core = EngineCore(get_current_comm_home(), os.environ, LANDING)
    engine = SimpleNamespace(core=core, fleet=LANDING)
    rule = build_switch.SwitchRule(core.home.clock)
    allowed = []

    async def show_progress(_):
        allowed.append(rule.allows_switch(engine))
        raise RefusedError("Cancelled")

    launcher = WorkerLauncher(core, "sot_tui.engine.merges.worker")
    with pytest.raises(RefusedError, match="has changed"):
        await launcher.run(object, os.environ, LandMerges(()), progress=show_progress)
    await core.close()
    assert allowed == [True]
