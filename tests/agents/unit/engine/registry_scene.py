"""Loads a registry into an engine's core, and locks it."""

from pathlib import Path

import pytest

from sot_tui.comm import registry_lock
from sot_tui.engine.comm.registry_observer import RegistryAndLockReader
from tests.support.state_scene import make_fleet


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
