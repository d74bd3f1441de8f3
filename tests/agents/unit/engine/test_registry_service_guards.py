"""The services that write the registry or watch the comm home: when they hold back, and what they report."""

import asyncio
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.agents.report import FILE, StatusReport
from sot_tui.agents.sessions.handle_links import HandleSessionLink
from sot_tui.agents.sessions.session import Session
from sot_tui.base.errors import UnreadableError
from sot_tui.comm import registry_lock
from sot_tui.engine.client import LockRecoveryStatus, RemoveStaleAddress
from sot_tui.engine.command_types.locks import PauseRegistryWrites
from sot_tui.engine.commands import CommandContext
from sot_tui.engine.fleet_events import RegistryLoadFailed
from sot_tui.engine.home import commands  # noqa: F401  (registers its handlers)
from sot_tui.engine.home.heartbeats import DEAD_LOCK_SECS, PASS_SECS, RegistryHeartbeatSender
from sot_tui.engine.home.home_scan import MessageFolderScanner
from sot_tui.engine.home.initializer import MailFolderInitializer
from sot_tui.engine.home.registry_observer import RegistryAndLockReader
from sot_tui.engine.mail.mail_service import create_mail_service
from sot_tui.engine.terminals import dialog_facts
from sot_tui.engine.window_state_store import open_window_store
from sot_tui.fleet.values import EngineRole, RegistryReadResult
from tests.support.state_scene import (
    NOW,
    StateScene,
    in_fake_time,
    make_entry,
    make_fleet,
    make_row,
    read_log,
    running,
    stamp,
)

pytestmark = pytest.mark.guard


@pytest.fixture
def scene(tmp_path, monkeypatch):
    return StateScene(tmp_path, monkeypatch)


def load_registry(scene, *rows, **fields):
    core = scene.make_core(make_fleet(*rows, **fields), operator="me")
    core.apply_event(RegistryAndLockReader(scene.home).read_registry())
    core.home_ready.set()
    return core


def lock_registry(scene, *, is_dead=True):
    holder = scene.processes.machine.start()
    path = Path(scene.home.registry_lock_path)
    path.write_text(holder.record().serialized_lock_file_line)
    if is_dead:
        scene.processes.machine.end(holder.pid())
    return path


@pytest.fixture(autouse=True)
def forget_cleared_locks():
    yield
    registry_lock.pop_holders_of_removed_stale_locks()  # or a later test's engine would log them


# -- heartbeats -------------------------------------------------------------------------------------------------------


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


@in_fake_time
async def test_heartbeat_when_writes_are_paused_then_it_waits_and_stamps_only_our_entries(scene):
    scene.write_registry(h={}, far={"host": "atlas"})
    core, before = load_registry(scene), scene.read_registry()
    await CommandContext(core).run_command(PauseRegistryWrites(rest=True))
    async with stamp_agents(open_dashboard(core), "h", "far", "unknown"):
        await asyncio.sleep(5)
        assert scene.read_registry() == before
        await CommandContext(core).run_command(PauseRegistryWrites(rest=False))
        await asyncio.sleep(1)
    assert scene.read_registry() == before | {"h": {"host": "box", "last_seen": stamp(5)}}


@pytest.mark.parametrize(
    ("is_open", "last_seen", "waited", "is_kept"),
    [(True, -30, 0, True), (False, -30, 0, False), (True, -590, 0, False), (True, -30, DEAD_LOCK_SECS, False)],
)
@in_fake_time
async def test_dead_lock_when_the_user_can_decide_in_time_then_no_heartbeat_clears_it(
    scene, is_open, last_seen, waited, is_kept
):
    scene.write_registry(h={"last_seen": stamp(last_seen)})
    core, lock = load_registry(scene), lock_registry(scene)
    core.apply_event(RegistryAndLockReader(scene.home).inspect_registry_lock())
    scene.clock.advance(waited)
    async with stamp_agents(open_dashboard(core, is_open=is_open), "h"):
        await asyncio.sleep(1)
    assert lock.exists() == is_kept


@in_fake_time
async def test_heartbeats_when_they_fail_then_the_log_says_so(scene):
    scene.write_registry(h={})
    core = load_registry(scene)
    sender = open_dashboard(core)
    async with running(sender.send_user_heartbeats):
        await asyncio.sleep(1)
        scene.write(scene.home.registry_path, "{")
        await asyncio.sleep(PASS_SECS)
    async with stamp_agents(sender, "h"):
        await asyncio.sleep(5)
    assert "your stamp was missed" in read_log(core)
    assert "(handles: h)" in read_log(core)


@pytest.mark.parametrize("obstacle", ["absent", "paused", "unreadable"])
@in_fake_time
async def test_user_when_absent_or_the_registry_must_not_be_written_then_is_not_joined(scene, obstacle):
    scene.write_registry()
    core = load_registry(scene)
    core.set_writes_paused(paused=obstacle == "paused")
    if obstacle == "unreadable":
        core.apply_event(RegistryLoadFailed(missing=False, reason="damaged"))
    async with running(open_dashboard(core, is_open=obstacle != "absent").send_user_heartbeats):
        await asyncio.sleep(5)
    assert scene.read_registry() == {}
    assert bool(core.fleet.faults) == (obstacle == "unreadable")
    assert "not joined" in (await CommandContext(core).run_command(RemoveStaleAddress("h"))).sentence


@pytest.mark.parametrize("obstacle", ["", "left", "paused", "dead lock"])
@in_fake_time
async def test_user_when_gone_or_asked_about_a_lock_then_is_not_stamped(scene, obstacle):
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
    assert (scene.read_registry()["me"]["last_seen"] == stamp()) == bool(obstacle)
    assert (core.get(create_mail_service).user is None) == (obstacle == "left")


@in_fake_time
async def test_user_when_removed_from_the_registry_then_joins_again(scene):
    scene.write_registry()
    sender = open_dashboard(load_registry(scene))
    async with running(sender.send_user_heartbeats):
        await asyncio.sleep(1)
        scene.write_registry()
        for _ in range(2):
            sender.on_registry_scanned()
        await asyncio.sleep(1)
    assert "me" in scene.read_registry()


@in_fake_time
async def test_lock_when_it_stays_held_then_the_scan_reports_it_as_stuck(scene):
    scene.write_registry()
    core = load_registry(scene)
    lock_registry(scene, is_dead=False)
    async with running(core.get(MessageFolderScanner).poll_registry):
        await asyncio.sleep(3)
    assert core.fleet.lock.is_stuck


@in_fake_time
async def test_watch_when_read_only_and_there_is_no_comm_home_then_it_waits(scene):
    shutil.rmtree(scene.home.path)
    scanner = scene.make_core(make_fleet(stance=EngineRole.READ_ONLY)).get(MessageFolderScanner)
    scanner.first_scan_done.set()
    async with running(scanner.watch_for_file_changes) as watching:
        await asyncio.sleep(5)
        assert not watching.done()


def test_recovery_when_another_process_was_first_then_that_is_said(scene, monkeypatch):
    lock, reader = lock_registry(scene), RegistryAndLockReader(scene.home)
    record = lock.read_text().strip()
    monkeypatch.setattr(registry_lock, "clear_stale_lock", lambda _: SimpleNamespace(by_another=True, message=""))
    assert reader.clear_lock_of_dead_holder(record).what is LockRecoveryStatus.ANOTHER
    lock.unlink()
    assert "the registry lock is free" in reader.clear_lock_of_dead_holder(record).sentence


@in_fake_time
async def test_heartbeat_when_a_dead_lock_guards_a_damaged_registry_then_it_waits(scene):
    scene.write(scene.home.registry_path, "{")
    core, lock = load_registry(scene), lock_registry(scene)
    async with stamp_agents(open_dashboard(core), "h"):
        await asyncio.sleep(1)
    assert lock.exists()


@in_fake_time
async def test_heartbeat_when_a_terminal_has_stopped_then_its_last_session_keeps_no_address_alive(scene):
    scene.write_registry(h={"workspace_id": "r"})
    core = load_registry(
        scene, make_row(phase="stopped"), sessions={"row:r": Session("codex", "s", row="r", door="server")}
    )
    async with stamp_agents(open_dashboard(core)):
        await asyncio.sleep(1)
    assert scene.read_registry()["h"]["last_seen"] == stamp(-30)


def test_recovery_when_the_lock_cannot_be_removed_then_it_is_not_called_cleared(scene, monkeypatch):
    lock = lock_registry(scene)

    def refuse(*_):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(scene.home.disk, "unlink", refuse)
    result = RegistryAndLockReader(scene.home).clear_lock_of_dead_holder(lock.read_text().strip())
    assert result.what is LockRecoveryStatus.REFUSED


# -- the comm home ----------------------------------------------------------------------------------------------------


@in_fake_time
async def test_comm_home_when_the_user_deletes_it_then_it_is_not_made_again(scene):
    async with running(MailFolderInitializer(scene.make_core(make_fleet())).keep_mail_folder_initialized):
        await asyncio.sleep(1)
        shutil.rmtree(scene.home.path)
        await asyncio.sleep(5)
    assert not Path(scene.home.path).exists()


@pytest.mark.parametrize("is_file", [True, False])
@in_fake_time
async def test_comm_home_when_it_cannot_be_set_up_then_that_is_reported_and_scans_go_on(scene, is_file):
    if is_file:
        shutil.rmtree(scene.home.path)
        scene.write(scene.home.path)
    else:
        Path(scene.home.lock_manager_file_path).unlink()
        Path(scene.home.lock_manager_file_path).mkdir()
    core = scene.make_core(make_fleet())
    with pytest.raises(UnreadableError):
        await asyncio.wait_for(MailFolderInitializer(core).keep_mail_folder_initialized(lambda: None), 5)
    assert core.home_ready.is_set()


def test_drafts_when_they_cannot_follow_a_moved_comm_home_then_that_is_reported(scene):
    def fail():
        raise OSError("read-only")

    core = scene.make_core(make_fleet(), {open_window_store: SimpleNamespace(migrate_from_old_paths=fail)})
    (event,) = MailFolderInitializer(core).recover_after_folder_move()
    assert "stay where they are" in event.message


# -- dialogs ----------------------------------------------------------------------------------------------------------


def in_terminal(fact, row):
    return make_fleet(make_entry(fact=fact, workspace_id="r"), row)


def with_session(state, since=0, **fields):
    session = Session("codex", "s", report=StatusReport(state, "", FILE, NOW + since, **fields))
    return make_fleet(make_entry(fact="dialog"), sessions={"h": session})


DIALOGS = {
    "opened": (in_terminal("floor", make_row("blocked")), ["dialog"]),
    "opened in Codex": (in_terminal("floor", make_row("blocked", agent="codex")), []),
    "left by an ended agent": (in_terminal("floor", make_row("blocked", phase="stopped")), []),
    "registry unread": (in_terminal("floor", make_row("blocked"))._replace(registry=RegistryReadResult()), []),
    "closed": (with_session("working"), ["resumed"]),
    "closed by an end": (in_terminal("dialog", make_row("", phase="stopped")), ["resumed"]),
    "closed by an exit": (
        make_fleet(make_entry(fact="dialog"), links={"h": HandleSessionLink(gone=True)}),
        ["resumed"],
    ),
    "perhaps still open": (with_session("working", unsure=True), []),
    "newer than the report": (with_session("working", -500), []),
}


@pytest.mark.parametrize(("fleet", "verbs"), DIALOGS.values(), ids=DIALOGS)
def test_dialog_when_not_proved_to_have_changed_then_nothing_is_recorded(fleet, verbs):
    assert [update.verb.value for update in dialog_facts.find_unrecorded_dialog_changes(fleet, set()).values()] == verbs


def test_dialog_when_it_was_seen_open_then_any_later_report_closes_it():
    waited = set()
    assert not dialog_facts.find_unrecorded_dialog_changes(with_session("blocked"), waited)
    assert dialog_facts.find_unrecorded_dialog_changes(with_session("working", -500), waited)


@pytest.mark.parametrize("obstacle", ["", "too brief", "paused", "a hook wrote", "damaged"])
@in_fake_time
async def test_dialog_when_it_is_recorded_then_it_has_lasted_and_overwrites_nothing(scene, obstacle):
    entry = {"workspace_id": "r", "floor": "user", "state": "working"}
    scene.write_registry(h=entry)
    core = load_registry(scene, make_row("blocked", says="Run it?"))
    async with running(dialog_facts.record_dialog_changes_forever, core):
        await asyncio.sleep(dialog_facts.DEBOUNCE_SECS / 2)
        core.set_writes_paused(paused=obstacle == "paused")
        if obstacle == "too brief":
            core.update_fleet(rows={"r": make_row("blocked", says="Another?")})
        elif obstacle == "a hook wrote":
            scene.write_registry(h=entry | {"note": "newer"})
        elif obstacle == "damaged":
            scene.write(scene.home.registry_path, "{")
        await asyncio.sleep(dialog_facts.DEBOUNCE_SECS * (4 if obstacle == "damaged" else 1))
    assert ('"dialog"' in Path(scene.home.registry_path).read_text()) == (not obstacle)
    assert read_log(core).count("was not stamped") == (obstacle == "damaged")
