"""Deaths of lock holders, for real: processes killed by `kill -9`, the real settle, comm homes side by side.

Every provably dead holder is reclaimed by the next writer, and nothing that cannot be proved dead is ever touched: a
frozen holder, one in another pid namespace, one on another machine, one whose reclaimer is frozen. Meanwhile no two are
inside and no write is lost.
"""

import json
import os
import subprocess
import sys
from collections import Counter
from contextlib import ExitStack
from itertools import pairwise
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.process_proof import ProcessRecord, SystemProcessInfo, build_record_for_this_process
from sot_tui.comm.home import CommHome
from sot_tui.comm.lock_files import LockFileState
from sot_tui.comm.lock_inspection import inspect_lock
from tests.support.lock_process import NEW_PID_NAMESPACE, LockProcess, make_reclaimable_home
from tests.support.oracles import file_version
from tests.system.stress.dying_lock_holders import WRITER_COUNT

pytestmark = [pytest.mark.lock, pytest.mark.stress]

PROGRAM = Path(__file__).with_name("dying_lock_holders.py")
PROVED = ("killed", "reused", "rebooted", "reclaimer")
"""Deaths that the next writer proves: a pid gone, or another's by now; another boot; reclaimers that die as well."""
UNPROVED = {"frozen": "it is running", "foreign": "it is in another pid namespace"}
"""Holders that nobody may force, and why; the frozen one is killed later, the other one's lock removed by hand."""

BOOT_CLOCK = ("unshare", "-UrT", "--boottime", "3600", "--fork")
"""Puts a process into a time namespace whose machine seems to run an hour longer."""


def refused(*command: str) -> str:
    """Return in whose words the kernel refuses a namespace, or ""."""
    return subprocess.run(command, capture_output=True, text=True, check=False).stderr.strip()


@pytest.mark.parametrize(
    ("deaths", "homes"),
    [
        pytest.param(12, 6, id="12"),
        pytest.param(1000, 25, marks=[pytest.mark.torture, pytest.mark.timeout(1500)], id="1000"),
    ],
)
def test_only_holders_proved_dead_are_reclaimed_however_they_die(tmp_path: Path, deaths: int, homes: int) -> None:
    """Where the kernel refuses a pid namespace, or to choose a pid in it, the rest is tested, and then it is said."""
    namespace = [*NEW_PID_NAMESPACE, "--kill-child"]
    refusal = refused(*namespace, *namespace, "sh", "-c", "echo 99 > /proc/sys/kernel/ns_last_pid")
    kinds = [kind for kind in (*PROVED, *UNPROVED) if not refusal or kind not in {"reused", "foreign"}]
    paths = [make_reclaimable_home(tmp_path / str(number)).path for number in range(homes)]
    with ExitStack() as stack:
        arenas = []
        for number, path in enumerate(paths):
            words = [sys.executable, "-P", str(PROGRAM), path, str(number), str(deaths // homes), *kinds]
            arena = subprocess.Popen(
                words if refusal else [*namespace, *words],
                stdout=subprocess.PIPE,
                stderr=subprocess.PIPE,
                env={**os.environ, "PYTHONPATH": str(Path(__file__).parents[3]), "SOT_LOCK_WAIT_SECS": "60"},
            )
            arenas.append(stack.enter_context(arena))
            stack.callback(arena.kill)
        found = [one for path, arena in zip(paths, arenas, strict=True) for one in deaths_of(path, arena)]
    assert len(found) == deaths
    waits = [answer["took"] for one in found for answer in one["answers"]]
    reclaimers = sum(len(one["reclaimers"]) for one in found)
    markers = sum(len(list(Path(path).glob(".registry.lock.reclaim.*"))) for path in paths)
    print(dict(Counter(one["kind"] for one in found)))  # noqa: T201  (the figures)
    print(f"{reclaimers} reclaimers died as well; {markers} markers; longest wait {max(waits):.1f} s")  # noqa: T201
    if refusal:
        pytest.skip(f"all but a reused pid and another pid namespace: {refusal}")


def deaths_of(path: str, arena: subprocess.Popen[bytes]) -> list[dict[str, Any]]:
    """Return what became of one comm home's holders, once it is checked."""
    out, err = arena.communicate()
    assert arena.returncode == 0, err.decode()
    found = [json.loads(line) for line in out.splitlines()]
    check_stamps(path)
    check_writes(path, {answer["name"] for one in found for answer in one["answers"] if not answer["said"]})
    for one in found:
        assert [answer["said"] for answer in one["answers"] if answer["said"]] == [], one
        assert one["marked"] == (one["kind"] != "foreign"), one
        if one["kind"] != "foreign":
            assert min(answer["took"] for answer in one["answers"][:WRITER_COUNT]) >= 1.0, (
                one
            )  # the settle is never skipped
        if one["kind"] in UNPROVED:
            assert one["untouched"], one
            assert len(one["refused"]) == WRITER_COUNT
            assert all(f": {UNPROVED[one['kind']]}. " in answer["said"] for answer in one["refused"]), one
    return found


def check_writes(path: str, written: set[str]) -> None:
    """Every write that was told stands; beside them only what a holder wrote before it died."""
    stand = set(json.loads(Path(path, "registry.json").read_bytes())["agents"])
    assert written <= stand
    assert all(".dead" in name for name in stand - written)


def check_stamps(path: str) -> None:
    """No one came while another was inside, by the one clock that all of them have."""
    lines = [line.split() for line in Path(f"{path}.stamps").read_text(encoding="ascii").splitlines()]
    gone = {name: int(at) for at, word, name in lines if word == "out"}
    inside = sorted((int(at), gone[name], name) for at, word, name in lines if word == "in")
    for one, other in pairwise(inside):
        assert one[1] < other[0], f"two inside: {one} and {other}"


# -- what is never touched --------------------------------------------------------------------------------------------


def check_untouched(home: CommHome, why: str, before: tuple[str, ...] = ()) -> None:
    """Nobody takes or clears the lock, whoever asks and however long; the lock is the same file afterwards."""
    stood = file_version(home.registry_lock_path), home.disk.read(home.registry_lock_path)
    with LockProcess(home, before, SOT_LOCK_WAIT_SECS="1") as writer:
        for wait in ("HEARTBEAT", "RULED"):
            answer = writer.request(do="write", wait=wait, name="x")
            assert not answer["written"]
            assert f": {why}" in answer["said"]
        refused = writer.request(do="clear")
        assert refused["cleared"] == "RegistryLockNotCleared"
        assert why in refused["said"]
    assert (file_version(home.registry_lock_path), home.disk.read(home.registry_lock_path)) == stood
    assert "x" not in json.loads(home.disk.read(home.registry_path))["agents"]


def test_frozen_holder_is_never_forced_and_continues(tmp_path: Path) -> None:
    home = make_reclaimable_home(tmp_path)
    with LockProcess(home) as holder, LockProcess(home) as writer:
        assert holder.request(do="write", wait="HEARTBEAT", name="frozen", stop="registry.flushed") == {
            "at": "registry.flushed"
        }
        holder.freeze()
        check_untouched(home, "it is running")
        holder.thaw()
        assert holder.request()["written"]
        assert writer.request(do="write", wait="HEARTBEAT", name="next")["written"]
    assert {"frozen", "next"} <= set(json.loads(home.disk.read(home.registry_path))["agents"])


def test_nobody_else_acts_for_a_frozen_reclaimer(tmp_path: Path) -> None:
    home = make_reclaimable_home(tmp_path)
    with LockProcess(home) as holder, LockProcess(home) as reclaimer:
        assert holder.request(do="take", wait="HEARTBEAT")["taken"]
        holder.kill()
        assert reclaimer.request(do="write", wait="HEARTBEAT", name="r", stop="lock.settled") == {"at": "lock.settled"}
        reclaimer.freeze()
        check_untouched(home, "it is dead, but its reclaim by ")
        reclaimer.thaw()
        assert reclaimer.request()["written"]


def test_holder_in_another_pid_namespace_is_never_forced_alive_or_dead(tmp_path: Path) -> None:
    if refusal := refused(*NEW_PID_NAMESPACE, "true"):
        pytest.skip(refusal)
    home = make_reclaimable_home(tmp_path)
    with LockProcess(home, NEW_PID_NAMESPACE) as holder:
        assert holder.request(do="take", wait="HEARTBEAT")["taken"]
        record = inspect_lock(home).record
        assert record is not None
        assert record.namespace != SystemProcessInfo().pid_namespace()
        check_untouched(home, "it is in another pid namespace")
        holder.kill()
        check_untouched(home, "it is in another pid namespace")


@pytest.mark.parametrize(("of_holder", "of_writer"), [((), BOOT_CLOCK), (BOOT_CLOCK, ())], ids=["writer", "holder"])
def test_holder_is_never_forced_if_one_side_has_a_shifted_boot_clock(
    tmp_path: Path, of_holder: tuple[str, ...], of_writer: tuple[str, ...]
) -> None:
    """In a time namespace each start is read an hour off, and a living holder was taken for another process."""
    if refusal := refused(*BOOT_CLOCK, "true"):
        pytest.skip(refusal)
    home = make_reclaimable_home(tmp_path)
    with LockProcess(home, of_holder) as holder:
        assert holder.request(do="take", wait="HEARTBEAT")["taken"]
        check_untouched(home, "it is running", of_writer)


MINE = build_record_for_this_process(SystemProcessInfo(), fresh_reads=True)


@pytest.mark.parametrize(
    ("record", "why"),
    [
        pytest.param(
            ProcessRecord("otherbox", "f" * 32, "00000000-1111-4222-8333-444444444444", MINE.namespace, "4242", "77"),
            "it is on another machine",
            id="another machine",
        ),
        pytest.param(MINE.replace(machine="e" * 32), "it is on another machine", id="this boot, another machine"),
        pytest.param(
            ProcessRecord(MINE.name, "-", "-", "-", "4242", "-"), "it is on another machine", id="no proof fields"
        ),
        pytest.param(MINE.replace(start="-"), "it is running", id="no start, and its pid runs"),
    ],
)
def test_holder_that_cannot_be_proved_dead_from_here_is_never_forced(
    tmp_path: Path, record: ProcessRecord, why: str
) -> None:
    if record.start == "-" and record.machine != "-":
        record = record.replace(pid=str(os.getpid()))  # this process, wherever the test runs
    home = make_reclaimable_home(tmp_path)
    with open(home.registry_lock_path, "w", encoding="ascii") as file:
        file.write(record.serialized_lock_file_line)
    check_untouched(home, why)
    assert inspect_lock(home).state is LockFileState.HELD
