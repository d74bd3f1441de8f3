"""The services that set up and watch the comm home, and clear a dead holder's lock."""

import asyncio
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from sot_tui.base.errors import UnreadableError
from sot_tui.comm import registry_lock
from sot_tui.engine.client import LockRecoveryStatus
from sot_tui.engine.comm.home_scan import MessageFolderScanner
from sot_tui.engine.comm.initializer import MailFolderInitializer
from sot_tui.engine.comm.registry_observer import RegistryAndLockReader
from sot_tui.engine.mail.user_store import open_user_store
from sot_tui.fleet.values.engine import EngineRole
from tests.agents.unit.engine.registry_scene import forget_cleared_locks, load_registry, lock_registry
from tests.support.state_scene import make_fleet, running, scene

__all__ = ["forget_cleared_locks", "scene"]

pytestmark = pytest.mark.guard


async def test_scan_reports_a_lock_that_stays_held_as_stuck(scene):
    scene.write_registry()
    core = load_registry(scene)
    lock_registry(scene, is_dead=False)
    async with running(core.get(MessageFolderScanner).poll_registry):
        await asyncio.sleep(3)
    assert core.fleet.lock.is_stuck


async def test_read_only_watch_waits_for_a_missing_comm_home(scene):
    shutil.rmtree(scene.home.path)
    scanner = scene.make_core(make_fleet(role=EngineRole.READ_ONLY)).get(MessageFolderScanner)
    scanner.first_scan_done.set()
    async with running(scanner.watch_for_file_changes) as watching:
        await asyncio.sleep(5)
        assert not watching.done()


def test_recovery_reports_that_another_process_was_first(scene, monkeypatch):
    lock = lock_registry(scene)
    reader = RegistryAndLockReader(scene.home)
    record = lock.read_text().strip()
    monkeypatch.setattr(registry_lock, "clear_stale_lock", lambda _: SimpleNamespace(by_another=True, message=""))
    assert reader.clear_lock_of_dead_holder(record).outcome is LockRecoveryStatus.ANOTHER
    lock.unlink()
    assert "the registry lock is free" in reader.clear_lock_of_dead_holder(record).message


def test_recovery_does_not_report_a_lock_as_cleared_if_it_cannot_be_removed(scene, monkeypatch):
    lock = lock_registry(scene)

    def refuse(*_):
        raise PermissionError(13, "Permission denied")

    monkeypatch.setattr(scene.home.disk, "unlink", refuse)
    result = RegistryAndLockReader(scene.home).clear_lock_of_dead_holder(lock.read_text().strip())
    assert result.outcome is LockRecoveryStatus.REFUSED


async def test_comm_home_is_not_recreated_after_the_user_deletes_it(scene):
    async with running(MailFolderInitializer(scene.make_core(make_fleet())).keep_mail_folder_initialized):
        await asyncio.sleep(1)
        shutil.rmtree(scene.home.path)
        await asyncio.sleep(5)
    assert not Path(scene.home.path).exists()


@pytest.mark.parametrize("is_file", [True, False])
async def test_failed_comm_home_setup_is_reported_and_scans_continue(scene, is_file):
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


def test_drafts_that_cannot_follow_a_moved_comm_home_are_reported(scene):
    def fail():
        raise OSError("read-only")

    core = scene.make_core(make_fleet(), {open_user_store: SimpleNamespace(migrate_from_old_paths=fail)})
    (event,) = MailFolderInitializer(core).recover_after_folder_move()
    assert "stay where they are" in event.message
