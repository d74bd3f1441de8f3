"""A comm home for mail tests: on the real disk, with a fake mount and machine id that are the same on every host."""

from pathlib import Path

from sot_tui.base.clock import Clock, SystemClock
from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import UNREADABLE_FIELD, SystemProcessInfo
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome
from tests.support.fake_system import MountedDisk

TS = "2026-01-02T03:04:05Z"


class MachineWithId(SystemProcessInfo):
    """This machine with a fixed machine id, so that hosts without one run the same tests."""

    def __init__(self, machine_id: str = "m1") -> None:
        self._machine_id = machine_id

    def machine_id(self) -> str:
        return self._machine_id


MACHINE_WITHOUT_ID = MachineWithId(UNREADABLE_FIELD)
"""A machine without a machine id."""


def mail_home(
    path: Path, *, disk: Disk | None = None, clock: Clock | None = None, procs: SystemProcessInfo | None = None
) -> CommHome:
    """Create a comm home with its folders, and the lock manager record that lets this process append."""
    home = CommHome(str(path), disk or MountedDisk(), clock or SystemClock(), procs or MachineWithId())
    for folder in (path, path / "inbox", path / "read", path / "self"):
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    if procs is not MACHINE_WITHOUT_ID:
        record = path / "inbox-lock-manager"
        record.write_text(f"{mounts.identify_file_locking_system(home)}\nm1\n")
        record.chmod(0o600)
    return home
