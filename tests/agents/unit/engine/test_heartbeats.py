"""Heartbeats for the user and the agents: when they are written, and when they wait."""

import asyncio
from types import SimpleNamespace

import pytest

import sot_tui.engine.service  # noqa: F401  (it registers the handlers of the commands)
from sot_tui.agents.sessions.session import Session
from sot_tui.command_types.locks import PauseRegistryWrites
from sot_tui.engine.client import RemoveStaleAddress
from sot_tui.engine.comm.heartbeats import DEAD_LOCK_SECS, PASS_SECS, RegistryHeartbeatSender
from sot_tui.engine.comm.registry_observer import RegistryAndLockReader
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.fleet_events import RegistryLoadFailed
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from tests.agents.unit.engine.registry_scene import forget_cleared_locks, load_registry, lock_registry
from tests.support.state_scene import make_row, running, scene, stamp

__all__ = ["forget_cleared_locks", "scene"]

pytestmark = pytest.mark.guard


def open_dashboard(core, *, is_open=True):
    sender = RegistryHeartbeatSender(core)
    sender.set_dashboard_open(is_open)
    sender.on_registry_scanned()
    return sender


def stamp_agents(sender, *handles):
    async def read_addresses():
        return handles

    return running(
        sender.send_agent_heartbeats,
        SimpleNamespace(addresses=SimpleNamespace(read_running_agent_addresses=read_addresses)),
    )


async def test_heartbeat_waits_while_writes_are_paused_and_stamps_only_our_entries(scene):
    scene.write_registry(h={}, far={"host": "atlas"})
    core = load_registry(scene)
    before = scene.read_registry()
    await CommandContext(core).run_command(PauseRegistryWrites(paused=True))
    async with stamp_agents(open_dashboard(core), "h", "far", "unknown"):
        await asyncio.sleep(5)
        assert scene.read_registry() == before
        await CommandContext(core).run_command(PauseRegistryWrites(paused=False))
        await asyncio.sleep(1)
    assert scene.read_registry() == before | {"h": {"host": "box", "last_seen": stamp(5)}}


@pytest.mark.parametrize(
    ("is_open", "last_seen", "waited", "is_kept"),
    [(True, -30, 0, True), (False, -30, 0, False), (True, -590, 0, False), (True, -30, DEAD_LOCK_SECS, False)],
)
async def test_heartbeat_does_not_clear_a_dead_lock_while_the_user_has_time_to_decide(
    scene, is_open, last_seen, waited, is_kept
):
    scene.write_registry(h={"last_seen": stamp(last_seen)})
    core = load_registry(scene)
    lock = lock_registry(scene)
    core.apply_event(RegistryAndLockReader(scene.home).inspect_registry_lock())
    scene.clock.advance(waited)
    async with stamp_agents(open_dashboard(core, is_open=is_open), "h"):
        await asyncio.sleep(1)
    assert lock.exists() == is_kept


async def test_failed_heartbeats_are_logged(scene):
    scene.write_registry(h={})
    core = load_registry(scene)
    sender = open_dashboard(core)
    async with running(sender.send_user_heartbeats):
        await asyncio.sleep(1)
        scene.write(scene.home.registry_path, "{")
        await asyncio.sleep(PASS_SECS)
    async with stamp_agents(sender, "h"):
        await asyncio.sleep(5)
    assert "your stamp was missed" in core.log
    assert "(handles: h)" in core.log


@pytest.mark.parametrize("obstacle", ["absent", "paused", "unreadable"])
async def test_user_is_not_joined_if_absent_or_if_the_registry_must_not_be_written(scene, obstacle):
    scene.write_registry()
    core = load_registry(scene)
    core.set_writes_paused(paused=obstacle == "paused")
    if obstacle == "unreadable":
        core.apply_event(RegistryLoadFailed(missing=False, reason="damaged"))
    async with running(open_dashboard(core, is_open=obstacle != "absent").send_user_heartbeats):
        await asyncio.sleep(5)
    assert scene.read_registry() == {}
    assert bool(core.fleet.service_failures) == (obstacle == "unreadable")
    assert "not joined" in (await CommandContext(core).run_command(RemoveStaleAddress("h"))).message


@pytest.mark.parametrize("obstacle", ["", "left", "paused", "dead lock"])
async def test_user_is_stamped_after_leaving_but_not_while_asked_about_a_lock(scene, obstacle):
    scene.write_registry()
    core = load_registry(scene)
    sender = open_dashboard(core)
    async with running(sender.send_user_heartbeats):
        await asyncio.sleep(1)
        sender.set_dashboard_open(obstacle != "left")
        core.set_writes_paused(paused=obstacle == "paused")
        if obstacle == "dead lock":
            lock_registry(scene)
        await asyncio.sleep(PASS_SECS)
    assert (scene.read_registry()["me"]["last_seen"] == stamp()) == (obstacle in {"paused", "dead lock"})
    assert core.get(create_mail_service).user is not None


async def test_user_rejoins_after_being_removed_from_the_registry(scene):
    scene.write_registry()
    sender = open_dashboard(load_registry(scene))
    async with running(sender.send_user_heartbeats):
        await asyncio.sleep(1)
        scene.write_registry()
        for _ in range(2):
            sender.on_registry_scanned()
        await asyncio.sleep(1)
    assert "me" in scene.read_registry()


@pytest.mark.parametrize(
    ("reading", "faults"),
    [
        (RegistryReadStatus.NOT_YET, []),
        (RegistryReadStatus.UNREADABLE, ["you are not joined while the registry cannot be read"]),
    ],
)
async def test_slow_first_read_of_the_registry_is_not_reported_as_a_failure(scene, reading, faults):
    scene.write_registry()
    core = load_registry(scene)
    core.update_fleet(registry=RegistryReadResult(reading))
    async with running(open_dashboard(core).send_user_heartbeats):
        await asyncio.sleep(10)
        assert [fault.message for fault in core.fleet.service_failures] == faults


async def test_heartbeat_waits_if_a_dead_lock_guards_a_damaged_registry(scene):
    scene.write(scene.home.registry_path, "{")
    core = load_registry(scene)
    lock = lock_registry(scene)
    async with stamp_agents(open_dashboard(core), "h"):
        await asyncio.sleep(1)
    assert lock.exists()


async def test_last_session_of_a_stopped_terminal_keeps_no_address_alive(scene):
    scene.write_registry(h={"workspace_id": "r"})
    core = load_registry(
        scene, make_row(phase="stopped"), sessions={"row:r": Session("codex", "s", row="r", channel="server")}
    )
    async with stamp_agents(open_dashboard(core)):
        await asyncio.sleep(1)
    assert scene.read_registry()["h"]["last_seen"] == stamp(-30)
