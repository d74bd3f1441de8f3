"""Keeping the machine awake while tasks wait."""

import asyncio
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import RefusedError
from sot_tui.engine.planned import stay_awake
from sot_tui.fleet.planned.task_file import StoredTask
from tests.planned.stand_ins import engine, make_task
from tests.support.simulated_engine import settle

__all__ = ["engine"]
pytestmark = pytest.mark.guard


@pytest.mark.parametrize(
    ("code", "version", "desktop", "is_known"),
    [(0, 257, "", True), (1, 257, "", False), (0, 252, "", False), (0, 257, "GNOME", False)],
)
def test_plan_promises_no_sleep_only_with_a_lock_that_is_known_to_work(monkeypatch, code, version, desktop, is_known):
    def run(argv, *_, **__):
        return SimpleNamespace(code=code if argv[0] == "systemd-inhibit" else 1)

    runner = SimpleNamespace(run_program=run, run_and_capture_stdout=lambda *_, **__: f"systemd {version}")
    monkeypatch.setattr(stay_awake, "runner", runner)
    monkeypatch.setattr(stay_awake, "sys", SimpleNamespace(platform="linux"))
    assert stay_awake.can_prevent_sleep({"XDG_CURRENT_DESKTOP": desktop}) is is_known


async def test_machine_is_kept_awake_while_a_task_waits_and_a_little_longer(engine):
    guard = stay_awake.SleepGuard(engine.core, is_mac=False)
    needs = []
    await engine.plan(StoredTask(make_task()))
    for _ in range(3):
        needs.append(guard._is_needed())
        await engine.plan(removed=[stored.task.id for stored in engine.on_disk.tasks])
        engine.clock.advance(stay_awake.LINGER_SECS - 1)
    assert needs == [True, True, False]
    engine.show(is_away=True)
    assert stay_awake.SleepGuard(engine.core, is_mac=True)._is_needed()


@pytest.fixture
def sleep_lock(monkeypatch):
    async def start(*_, **__):
        if lock.error:
            raise lock.error
        return lock

    lock = SimpleNamespace(returncode=None, error=None, ends=[], wait=settle, kill=lambda: lock.ends.append("kill"))
    lock.stdin = SimpleNamespace(close=lambda: lock.ends.append("end of input"))
    monkeypatch.setattr(asyncio, "create_subprocess_exec", start)
    return lock


@pytest.mark.shorten(stay_awake, CHECK_SECS=0)
@pytest.mark.parametrize(("error", "words"), [(FileNotFoundError(), "could not be started"), (None, "exited with 1")])
async def test_failed_sleep_lock_is_reported(engine, sleep_lock, error, words):
    sleep_lock.returncode = 1
    sleep_lock.error = error
    await engine.plan(StoredTask(make_task()))
    with pytest.raises(RefusedError, match=f"may fall asleep.*{words}"):
        await engine.core.run_rounds(stay_awake.SleepGuard(engine.core, is_mac=True), 1)


async def test_sleep_lock_program_is_ended_when_no_work_is_left(engine, sleep_lock):
    await stay_awake.SleepGuard(engine.core)._run_while_needed(("cat",), lambda: None)
    assert sleep_lock.ends == ["end of input", "kill"]
