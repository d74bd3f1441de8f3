"""A flood in one row: its memory stays flat, its lag is told, and whoever types or looks is served all the same."""

import os
import sys
import time
from pathlib import Path

import pytest

from sot_tui.engine.terminals.capsule.agent_process import READ_BYTES
from sot_tui.engine.terminals.capsule.emulation import LAG_LIMIT
from tests.support.polling import until
from tests.terminals.capsule.process import CapsuleRow

pytestmark = [pytest.mark.e2e, pytest.mark.stress, pytest.mark.daemon]

RANDOM = """\
import os, random, sys
mixer = random.Random(7)
pieces = [bytes([mixer.randrange(256)]) * mixer.randrange(1, 50) for _ in range(100)]
pieces += [b'\\x1b[%d;%dH' % (mixer.randrange(30), mixer.randrange(90)) for _ in range(50)]
pieces += [b'\\x1b[38;2;%d;%d;%dm' % tuple(mixer.randrange(256) for _ in range(3)) for _ in range(50)]
pieces += [b'\\x1b]0;' + b't' * 300, b'\\x1bP' + b'd' * 300, '漢字 ❤️ e\\u0301'.encode()]
pieces += [b'\\x1b[?1049h', b'\\x1b[?1049l', b'\\x1b[?2026h', b'\\x1b[3J', b'\\x1bc']
os.write(1, b'up')
while True:
    os.write(1, os.urandom(200) + b''.join(mixer.choice(pieces) for _ in range(100)))
"""
UNENDED = """\
import os
os.write(1, b'\\x1b]0;')
while True:
    os.write(1, b'a title without an end ' * 1000)
"""
FLOODS = {
    "yes": ("yes", "a line without an end to its kind"),
    "random": (sys.executable, "-I", "-c", RANDOM),
    "unended": (sys.executable, "-I", "-c", UNENDED),
}


def worked(pid: int) -> float:
    """Return a process's CPU seconds: they measure a flood alike on an idle machine and a busy one."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


def resident(pid: int) -> int:
    """Return a process's resident KiB."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return next(int(line.split()[1]) for line in lines if line.startswith("VmRSS:"))


@pytest.mark.parametrize("flood", FLOODS.values(), ids=FLOODS)
@pytest.mark.parametrize("secs", [0.7, pytest.param(4.0, marks=pytest.mark.torture)])
def test_memory_stays_flat_during_a_flood_and_the_lag_is_reported(
    row: CapsuleRow, flood: tuple[str, ...], secs: float
) -> None:
    """A flood shows up as lag. It costs no extra memory and never stalls the agent permanently."""
    wire = row.start_and_connect(*flood)
    pid = row.pids[0]
    until(lambda: wire.status()["lag"] > 0, "it lags")
    until(lambda: resident(pid) and wire.status()["phase"] == "ready", "it is under way")
    warm = worked(pid) + secs
    until(lambda: worked(pid) >= warm, "the history fills, and with it what it may hold")
    before = resident(pid)
    most = 0
    lags = list[int]()
    end = worked(pid) + secs
    while worked(pid) < end or len(lags) <= 20:  # whoever asks is answered all the while
        time.sleep(0.005)
        lags.append(wire.status()["lag"])
        most = max(most, resident(pid))
    assert most - before < 4096, f"{before} KiB became {most} KiB"
    assert max(lags) <= LAG_LIMIT + READ_BYTES
    assert max(lags) > 0
    assert wire.ask("keys", keys=[["c", "c"]])["accepted"] is True
    ended = row.wait_for_end()
    assert 2 in {ended.signal, ended.exit, (ended.exit or 0) - 128}, "Ctrl+C ends it at once"


def test_screen_settles_on_the_last_output_after_a_flood(row: CapsuleRow) -> None:
    """Nothing is skipped: the agent waits for the model instead, and never for good."""
    wire = row.start_and_connect("sh", "-c", "seq 1 200000; echo the end; exec cat")
    until(lambda: wire.status()["lag"] > 0, "it lags")
    shown = wire.wait_for_text("the end", 120)
    assert "200000" in shown
    assert wire.status()["lag"] == 0
    history = wire.ask("history", start=0, count=1)
    assert history["total"] > 199_000


def test_flood_in_one_row_does_not_delay_another(row: CapsuleRow, comm_home: Path) -> None:
    from tests.terminals.capsule.process import CapsuleRow as Row

    quiet = Row(comm_home.parent, "ws-2")
    try:
        flooded = row.start_and_connect("yes")
        wire = quiet.start_and_connect("sh", "-c", "stty -echo; echo up; exec cat")
        wire.wait_for_text("up")
        until(lambda: flooded.status()["lag"] > 0, "the one is flooded")
        for number in range(10):
            wire.type(f"typed {number}\n")
            wire.wait_for_text(f"typed {number}")
            assert flooded.ask("snapshot", since=-1)["lag"] >= 0
    finally:
        quiet.kill_all_processes()


def test_agent_is_never_blocked_while_nobody_watches(row: CapsuleRow) -> None:
    """The pump needs no viewer: the agent writes as much as it likes and ends by itself."""
    row.start("sh", "-c", "seq 1 50000; exit 3")
    assert row.wait_for_end().exit == 3
