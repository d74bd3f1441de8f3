"""Which process counts as the agent of a row's last run, and what is done about one that does not end."""

import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from sot_tui.base.disk import Disk
from sot_tui.base.process_proof import SystemProcessInfo
from sot_tui.base.processes import UNKNOWN
from sot_tui.engine.terminals.capsule import orphans, run_folder
from sot_tui.engine.terminals.capsule.orphans import stop_orphan_and_record_exit, stop_orphaned_agent
from sot_tui.engine.terminals.capsule.run_folder import AgentRunRecord, RunFolderWriter
from tests.support.fake_system import JumpingClock

RUN = "0190aaaa-0000-7000-8000-000000000001"


class Told(SystemProcessInfo):
    """The machine, but for what it is told to say of a boot and a start."""

    def __init__(self, boot: str, start: str | None) -> None:
        self._boot = boot
        self._start = start

    def boot_id(self) -> str:
        return self._boot

    def read_process_start_time(self, pid: int) -> str | None:  # noqa: ARG002  (there is one process here)
        return self._start

    def read_process_status(self, pid: int):
        return super().read_process_status(pid) if pid <= 1 << 22 else UNKNOWN  # no real process has a higher pid


@pytest.fixture
def process() -> Iterator[subprocess.Popen[bytes]]:
    """Return a process that leads a group of its own."""
    with subprocess.Popen(
        [sys.executable, "-IS", "-c", "input()"],
        stdin=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
        start_new_session=True,
    ) as one:
        yield one
        one.kill()


def recorded(folder: Path, pid: int, boot: str, start: str) -> str:
    """Return a row whose last run has such an agent, and no end."""
    kept = RunFolderWriter(Disk(), str(folder), RUN)
    assert kept.open() is None
    kept.write_record(AgentRunRecord(RUN, ("sh",), "/", 1.0, agent=pid, agent_start=start, boot=boot))
    kept.mark_as_current_run()
    kept.close()
    return str(folder)


@pytest.mark.parametrize(
    ("boot", "start"),
    [("-", "7"), ("b1", "-"), ("b2", "7"), ("b1", "8"), ("b1", None)],
    ids=["no boot", "no start", "another boot", "another start", "gone"],
)
def test_process_that_may_not_be_the_agent_is_left_alone(
    tmp_path: Path, process: subprocess.Popen[bytes], boot: str, start: str | None
) -> None:
    """As in LCK-04, an unreadable value matches nothing, not even itself."""
    said_boot = "-" if boot == "-" else "b1"
    said_start = "-" if start == "-" else "7"
    row = recorded(tmp_path, process.pid, said_boot, said_start)
    assert stop_orphaned_agent(Disk(), JumpingClock(), Told(boot, start), row) == ""
    assert process.poll() is None


@pytest.mark.parametrize("pid", [0, 1, -1])
def test_no_group_is_signalled_if_the_record_names_no_agent(tmp_path: Path, pid: int) -> None:
    row = recorded(tmp_path, pid, "b1", "7")
    assert stop_orphaned_agent(Disk(), JumpingClock(), Told("b1", "7"), row) == ""


def test_process_that_is_certainly_the_agent_is_ended(tmp_path: Path, process: subprocess.Popen[bytes]) -> None:
    row = recorded(tmp_path, process.pid, "b1", "7")
    assert stop_orphaned_agent(Disk(), RealTime(), Told("b1", "7"), row) == ""
    assert process.wait() < 0


class RealTime(JumpingClock):
    """Waits for real: the process has to have the time to end."""

    def sleep(self, seconds: float) -> None:
        import time

        time.sleep(seconds)


def test_start_is_told_why_an_agent_does_not_end_and_does_not_wait_forever(tmp_path: Path) -> None:
    """A process that no signal reaches (it waits for a disk) keeps its row; the wait has a bound."""
    row = recorded(tmp_path, 2**22 + 5, "b1", "7")
    clock = JumpingClock()
    began = clock.monotonic()
    assert (
        stop_orphaned_agent(Disk(), clock, Told("b1", "7"), row)
        == f"the agent of its last run (pid {2**22 + 5}) does not end"
    )
    assert clock.monotonic() - began <= 2 * orphans.SIGNAL_WAIT_SECS + 0.1


def test_row_that_never_ran_or_cannot_be_read_has_no_orphan(tmp_path: Path) -> None:
    assert stop_orphaned_agent(Disk(), JumpingClock(), SystemProcessInfo(), str(tmp_path)) == ""
    (tmp_path / "drawer.voyage").write_text("nonsense")
    assert stop_orphaned_agent(Disk(), JumpingClock(), SystemProcessInfo(), str(tmp_path)) == ""


@pytest.mark.parametrize(
    ("boot", "start", "over"),
    [
        ("b1", None, True),
        ("b2", "7", True),
        ("b1", "8", True),
        ("b2", "-", True),
        ("-", "7", False),
        ("b1", "-", False),
    ],
    ids=["gone", "another boot", "another start", "another boot alone", "no boot", "no start"],
)
def test_only_a_proof_of_its_end_counts_for_an_agent_that_cannot_be_identified(
    tmp_path: Path, process: subprocess.Popen[bytes], boot: str, start: str | None, *, over: bool
) -> None:
    """Not proved dead is alive."""
    row = recorded(tmp_path, process.pid, "b1", "7")
    said = stop_orphan_and_record_exit(Disk(), JumpingClock(), Told(boot, start), row, "for the test")
    record = run_folder.read_run_record(Disk(), row, RUN)
    assert record is not None
    assert process.poll() is None
    if over:
        assert said == ""
        assert (record.reason, record.exit_description) == ("for the test", "it has ended (for the test)")
    else:
        assert said == f"whether the agent of its last run (pid {process.pid}) lives cannot be told"
        assert record.ended is None


def test_end_is_not_claimed_without_any_record_of_the_run(tmp_path: Path) -> None:
    row = str(tmp_path)
    clock = JumpingClock()
    procs = Told("b1", None)
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == "", "it has never run"
    (tmp_path / "drawer.voyage").write_text(RUN)
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == "its run belongs to another implementation"
    (tmp_path / "drawer.voyage").write_text("nonsense")
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == f"{row}/drawer.voyage names no run"


def test_end_is_not_claimed_if_it_cannot_be_written(tmp_path: Path) -> None:
    row = recorded(tmp_path, 2**22 + 5, "b1", "7")
    draft = tmp_path / "voyages" / RUN / "run.json.draft"
    draft.mkdir()
    clock = JumpingClock()
    procs = Told("b1", None)
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == "its end is not on disk yet: Is a directory"
    draft.rmdir()
    held = RunFolderWriter(Disk(), row, RUN)
    assert held.open() is None
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == "another process writes its run"
    held.close()
    assert stop_orphan_and_record_exit(Disk(), clock, procs, row, "") == ""
