"""Proof of death: a table of every kind of holder, and this process's own record."""

import multiprocessing
import os
import subprocess
import sys
from pathlib import Path

import pytest

from sot_tui.base.process_proof import (
    ProcessLiveness,
    ProcessRecord,
    SystemProcessInfo,
    _read_boot_id,
    _read_machine_id,
    _read_pid_namespace,
    _read_process_start_time,
    build_record_for_this_process,
    check_process_liveness,
    is_current_process,
    parse_process_record,
)
from sot_tui.comm.home import CommHome
from sot_tui.comm.mounts import comm_home_guarantees_fresh_reads
from tests.support.fake_system import FakeMachine

ME = ProcessRecord("box", "m1", "b1", "4026531836", "10", "100")
NOBODY = ProcessRecord("box", "-", "-", "-", "10", "-")
D = ProcessRecord("box", "m1", "b1", "4026531836", "42", "77")


def never_asked(pid: int) -> str | None:
    raise AssertionError(f"pid {pid} of another namespace, boot or machine says nothing about the holder")


TABLE = [
    # the holder's record, who judges, what its pid's start is now, the proof
    pytest.param(D, ME, None, ProcessLiveness.GONE, id="same boot, pid gone"),
    pytest.param(D, ME, "78", ProcessLiveness.REUSED, id="same boot, another start"),
    pytest.param(D, ME, "77", ProcessLiveness.RUNNING, id="same boot, same start"),
    pytest.param(D, ME, "-", ProcessLiveness.RUNNING, id="same boot, its start now unreadable"),
    pytest.param(D.replace(start="-"), ME, "77", ProcessLiveness.RUNNING, id="no start in the record, pid runs"),
    pytest.param(D.replace(start="-"), ME, None, ProcessLiveness.GONE, id="no start in the record, pid gone"),
    pytest.param(D.replace(start="077"), ME, "77", ProcessLiveness.REUSED, id="starts are compared as text"),
    pytest.param(D.replace(name="renamed"), ME, None, ProcessLiveness.GONE, id="same boot, whatever the name"),
    pytest.param(D.replace(machine="-"), ME, None, ProcessLiveness.GONE, id="same boot, no machine id in the record"),
    pytest.param(D, ME.replace(machine="-"), "77", ProcessLiveness.RUNNING, id="same boot, no machine id here"),
    pytest.param(D.replace(namespace="4026532200"), ME, ..., ProcessLiveness.NAMESPACE, id="another pid namespace"),
    pytest.param(D.replace(namespace="-"), ME, ..., ProcessLiveness.NAMESPACE, id="no pid namespace in the record"),
    pytest.param(D, ME.replace(namespace="-"), ..., ProcessLiveness.NAMESPACE, id="no pid namespace here"),
    pytest.param(D.replace(boot="b0"), ME, ..., ProcessLiveness.REBOOTED, id="same machine and name, another boot"),
    pytest.param(
        D.replace(boot="b0", namespace="1"), ME, ..., ProcessLiveness.REBOOTED, id="a reboot, whatever the namespace"
    ),
    pytest.param(D.replace(boot="b0", start="-"), ME, ..., ProcessLiveness.REBOOTED, id="a reboot, whatever the start"),
    pytest.param(
        D.replace(boot="b0", name="twin"), ME, ..., ProcessLiveness.ELSEWHERE, id="another boot and name: a clone"
    ),
    pytest.param(
        D.replace(boot="b0", machine="m2"), ME, ..., ProcessLiveness.ELSEWHERE, id="another machine of one name"
    ),
    pytest.param(
        D.replace(machine="m2"), ME, ..., ProcessLiveness.ELSEWHERE, id="one boot, two machines: a resumed snapshot"
    ),
    pytest.param(
        D.replace(boot="b0", machine="-"), ME, ..., ProcessLiveness.ELSEWHERE, id="another boot, no machine id"
    ),
    pytest.param(D.replace(boot="-"), ME, ..., ProcessLiveness.ELSEWHERE, id="no boot in the record"),
    pytest.param(D.replace(boot="b0"), ME.replace(machine="-"), ..., ProcessLiveness.UNABLE, id="no machine id here"),
    pytest.param(D.replace(boot="b0"), ME.replace(boot="-"), ..., ProcessLiveness.UNABLE, id="no boot id here"),
    pytest.param(D, NOBODY, ..., ProcessLiveness.UNABLE, id="this box has no proof fields here"),
    pytest.param(NOBODY, ME, ..., ProcessLiveness.NO_FIELDS, id="the record has no proof fields"),
    pytest.param(NOBODY, NOBODY, ..., ProcessLiveness.NO_FIELDS, id="neither has: - equals nothing, itself included"),
]


@pytest.mark.parametrize(("holder", "me", "start_now", "proof"), TABLE)
def test_each_kind_of_holder_is_judged_as_the_contract_says(
    holder: ProcessRecord, me: ProcessRecord, start_now: object, proof: ProcessLiveness
) -> None:
    """PRF-01: a holder is dead if its pid has vanished or been reused, or its machine has rebooted."""
    asked = []

    def table(pid: int) -> str | None:
        asked.append(pid)
        return start_now if isinstance(start_now, str) else None

    verdict = check_process_liveness(holder, me, never_asked if start_now is ... else table)
    assert verdict.liveness is proof
    assert verdict.is_dead is (proof in {ProcessLiveness.GONE, ProcessLiveness.REUSED, ProcessLiveness.REBOOTED})
    assert asked == ([] if start_now is ... else [42])


@pytest.mark.parametrize(
    ("holder", "start_now", "words"),
    [
        (D, None, "dead: same boot, pid 42 is gone"),
        (D, "9", "dead: same boot, pid 42 is another process now"),
        (D.replace(boot="b0"), None, "dead: this machine has been restarted since"),
        (D, "77", "alive: pid 42 runs on this machine"),
        (D.replace(machine="m2"), None, "cannot be proved from here: another machine"),
        (D.replace(namespace="1"), None, "cannot be proved from here: another pid namespace of this machine"),
        (NOBODY, None, "cannot be proved anywhere: the record has no proof fields"),
    ],
)
def test_verdict_has_a_plain_wording_for_users(holder: ProcessRecord, start_now: str | None, words: str) -> None:
    assert check_process_liveness(holder, ME, lambda _: start_now).explanation == words


def test_unread_field_never_makes_a_death_easier_to_prove() -> None:
    """Fail closed: taking a field away from either record never turns a live verdict into a death."""
    for holder in (D, D.replace(boot="b0"), D.replace(machine="m2"), D.replace(namespace="1")):
        for start_now in (None, "77", "78"):
            alive = not check_process_liveness(holder, ME, lambda _, now=start_now: now).is_dead  # type: ignore[misc]
            for field in ("name", "machine", "boot", "namespace"):
                for one, other in ((holder.replace(**{field: "-"}), ME), (holder, ME.replace(**{field: "-"}))):
                    judged = check_process_liveness(one, other, lambda _, now=start_now: now)  # type: ignore[misc]
                    # A record without its machine may still be of this very boot and namespace, which says as much.
                    same_boot = field == "machine" and holder.machine == "m2"
                    assert not (alive and judged.is_dead) or same_boot


def test_holder_record_survives_a_round_trip() -> None:
    assert D.serialized_lock_file_line == "box:m1:b1:4026531836:42:77\n"
    assert D.id_for_file_names == "box.m1.b1.4026531836.42.77"
    assert parse_process_record(D.serialized_lock_file_line.encode()) == D
    assert parse_process_record(NOBODY.serialized_lock_file_line.encode()) == NOBODY


@pytest.mark.parametrize(
    "data",
    [
        b"",
        b"\n",
        b"what is this\n",
        b"box:m1:b1:4026531836:42:77",  # cut off, perhaps in the start
        b"box:m1:b1:4026531836:42:77\nmore\n",
        b"box:m1:b1:4026531836:42:77\n\n",
        b"box:m1:b1:4026531836:42\n",
        b"box:m1:b1:4026531836:42:77:88\n",
        b"box::b1:4026531836:42:77\n",
        b"box:m1:b1:4026531836:-:77\n",
        b"box:m1:b1:4026531836:-42:77\n",
        b"box:m1:b1:4026531836:0:77\n",  # a signal to pid 0 is one to a whole group: it would seem to run for ever
        b"box:m1:b1:4026531836:000:77\n",
        b"box:m1:b1:4026531836:4x:77\n",
        b"box:m1:b1:4026531836:" + b"9" * 20 + b":77\n",
        "box:m1:b1:4026531836:４２:77\n".encode(),
        b"../../x:m1:b1:4026531836:42:77\n",
        b"box:m1:b 1:4026531836:42:77\n",
        b"box:m1:b1\x00:4026531836:42:77\n",
        b"b\xffx:m1:b1:4026531836:42:77\n",
        b"box:m1:b1:4026531836:42:77\r\n",
    ],
)
def test_anything_but_one_whole_line_of_six_fields_is_not_a_record(data: bytes) -> None:
    assert parse_process_record(data) is None


def test_record_is_this_processs_only_if_all_fields_are_read_and_equal() -> None:
    """LCK-04, RCL-07: a process cannot recognise a record as its own if the proof fields are `-`."""
    assert is_current_process(ME, ME)
    assert not is_current_process(NOBODY, NOBODY)
    assert not is_current_process(ME.replace(start="101"), ME)
    for field in ("machine", "boot", "namespace", "start"):
        partly = ME.replace(**{field: "-"})
        assert not is_current_process(partly, partly)


def test_own_record_has_the_last_four_proof_fields_unread_without_fresh_reads() -> None:
    """LCK-05: on a mount that may serve stale data, boot, namespace, pid and start are written as `-`."""
    process = FakeMachine("Box.example.org").start(42)
    assert build_record_for_this_process(process, fresh_reads=True) == ProcessRecord(
        "box", "m1", "b1", "4026531836", "42", "101"
    )
    assert build_record_for_this_process(process, fresh_reads=False) == ProcessRecord("box", "-", "-", "-", "42", "-")


@pytest.mark.parametrize("name", ["", "a:b", "a/b", "a b", "\x1b[31m"])
@pytest.mark.guard
def test_field_that_would_break_the_line_of_the_own_record_counts_as_unread(name: str) -> None:
    record = build_record_for_this_process(FakeMachine(name).start(), fresh_reads=True)
    assert record.name == "-"
    assert parse_process_record(record.serialized_lock_file_line.encode()) == record


# -- the machine itself -----------------------------------------------------------------------------------------------


def start_by_ps(pid: int) -> str:
    """Field 22 as another reader of /proc finds it."""
    return Path(f"/proc/{pid}/stat").read_text(encoding="ascii").rpartition(")")[2].split()[19]


linux_only = pytest.mark.skipif(sys.platform != "linux", reason="reads /proc")


@linux_only
def test_facts_about_this_process_agree_with_the_kernel(tmp_path: Path) -> None:
    procs = SystemProcessInfo()
    assert procs.read_process_start_time(os.getpid()) == start_by_ps(os.getpid())
    assert procs.boot_id() == Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    assert f"pid:[{procs.pid_namespace()}]" == os.readlink("/proc/self/ns/pid")
    record = build_record_for_this_process(procs, fresh_reads=comm_home_guarantees_fresh_reads(CommHome(str(tmp_path))))
    assert parse_process_record(record.serialized_lock_file_line.encode()) == record


@linux_only
def test_start_time_exists_while_a_process_runs_and_is_gone_after_it_ends() -> None:
    procs = SystemProcessInfo()
    child = subprocess.Popen([sys.executable, "-c", "input()"], stdin=subprocess.PIPE)
    try:
        assert procs.read_process_start_time(child.pid) == start_by_ps(child.pid)
    finally:
        child.kill()
        # Killed and not yet waited for, its pid is still taken: that is no death yet.
        os.waitid(os.P_PID, child.pid, os.WEXITED | os.WNOWAIT)
        assert procs.read_process_start_time(child.pid) not in {None, "-"}
        child.communicate()
    assert procs.read_process_start_time(child.pid) is None


@linux_only
@pytest.mark.parametrize(
    ("content", "start"),
    [
        (b"{pid} (python) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4242 20 21", "4242"),
        (b"{pid} (a) b (c) 1 2 3) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 4242 20 21", "4242"),
        (b"{pid} (python) S 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18", "-"),  # cut before its start
        (b"{pid} (cut", "-"),
        (b"", "-"),
        (None, "-"),  # hidden from us (hidepid), but the kernel says that it is there
    ],
)
def test_oddly_named_or_hidden_process_is_never_taken_for_dead(
    tmp_path: Path, content: bytes | None, start: str
) -> None:
    (tmp_path / "self").symlink_to(str(os.getpid()))
    if content is not None:
        (tmp_path / str(os.getpid())).mkdir()
        (tmp_path / str(os.getpid()) / "stat").write_bytes(content)
    assert _read_process_start_time(os.getpid(), str(tmp_path)) == start


@linux_only
@pytest.mark.parametrize(
    ("offsets", "start"),
    [
        ("monotonic           0         0\nboottime            0         0\n", "4242"),
        ("monotonic          60         0\nboottime            0         0\n", "4242"),
        ("monotonic           0         0\nboottime         3600         0\n", "-"),
        ("monotonic           0         0\nboottime            0  10000000\n", "-"),
    ],
)
def test_start_time_is_unread_if_the_boot_clock_is_not_the_machines(tmp_path: Path, offsets: str, start: str) -> None:
    """A time namespace moves every start that is read in it: a living process would seem to be another one."""
    (tmp_path / "self").symlink_to(str(os.getpid()))
    (tmp_path / str(os.getpid())).mkdir()
    (tmp_path / str(os.getpid()) / "stat").write_text(f"{os.getpid()} (python) S {'1 ' * 18}4242 20 21")
    (tmp_path / str(os.getpid()) / "timens_offsets").write_text(offsets)
    assert _read_process_start_time(os.getpid(), str(tmp_path)) == start


@linux_only
def test_missing_process_is_gone_unless_proc_is_not_ours(tmp_path: Path) -> None:
    child = subprocess.Popen([sys.executable, "-c", ""])
    child.wait()
    (tmp_path / "self").symlink_to(str(os.getpid()))
    assert _read_process_start_time(child.pid, str(tmp_path)) is None
    assert _read_process_start_time(2**63, str(tmp_path)) == "-"
    (tmp_path / "self").unlink()
    assert _read_process_start_time(child.pid, str(tmp_path)) == "-"


def test_serials_never_repeat() -> None:
    procs = SystemProcessInfo()
    assert (
        len({procs.next_temp_file_number() for _ in range(100)} | {SystemProcessInfo().next_temp_file_number()}) == 101
    )


def _child_record(connection: multiprocessing.connection.Connection) -> None:
    connection.send(build_record_for_this_process(SystemProcessInfo(), fresh_reads=True))


@linux_only
@pytest.mark.filterwarnings("ignore:This process:DeprecationWarning")
def test_forked_child_has_its_own_record() -> None:
    """What is read once is read once in each process, not once before a fork."""
    mine = build_record_for_this_process(SystemProcessInfo(), fresh_reads=True)
    ours, theirs = multiprocessing.Pipe()
    child = multiprocessing.get_context("fork").Process(target=_child_record, args=(theirs,))
    child.start()
    record = ours.recv()
    child.join()
    assert record.pid == str(child.pid) != mine.pid
    assert record.replace(pid=mine.pid, start=mine.start) == mine
    assert record.start != mine.start


@linux_only
def test_nothing_is_proved_if_proc_shows_another_namespace() -> None:
    """In a new pid namespace, /proc may still be the old one's: its pids are other processes (`unshare -p` alone)."""
    code = (
        "import os; from sot_tui.base.process_proof import *; procs = SystemProcessInfo(); "
        "record = build_record_for_this_process(procs, fresh_reads=True); "
        "print(record.namespace, record.start, procs.read_process_start_time(4000000), "
        "procs.read_process_start_time(1))"
    )
    ran = subprocess.run(["unshare", "-Urpf", sys.executable, "-c", code], capture_output=True, text=True, check=False)
    if ran.returncode:
        assert "unshare" in ran.stderr
    else:
        assert ran.stdout.split() == ["-", "-", "-", "-"]


@linux_only
@pytest.mark.parametrize(
    ("text", "said"),
    [("0123abcd\n", "0123abcd"), ("uninitialized\n", "-"), ("\n", "-"), ("", "-"), (None, "-")],
)
def test_machine_id_comes_from_its_file_unless_that_is_a_first_boot_placeholder(
    tmp_path: Path, text: str | None, said: str
) -> None:
    """machine-id(5): every machine whose first boot is not over has the very same placeholder."""
    if text is not None:
        (tmp_path / "machine-id").write_text(text)
    assert _read_machine_id(str(tmp_path / "machine-id")) == said


@linux_only
def test_boot_and_namespace_are_read_afresh_and_match_the_kernel() -> None:
    assert _read_boot_id() == Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    assert f"pid:[{_read_pid_namespace()}]" == os.readlink("/proc/self/ns/pid")
