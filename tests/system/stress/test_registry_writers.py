"""Many real processes that write one registry at once, some of them killed: nothing is lost, nobody meets another."""

import json
import os
import random
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path

import pytest

from sot_tui.comm.home import CommHome, ensure_comm_home
from tests.support.lock_process import make_reclaimable_home

pytestmark = [pytest.mark.lock, pytest.mark.stress]

PROGRAM = Path(__file__).with_name("registry_writer.py")
# On two cores forty writers wait for one another for longer than the bound of one.
PATIENT = {"SOT_LOCK_WAIT_SECS": "60"}


def book(home: CommHome) -> dict[str, dict[str, int]]:
    agents: dict[str, dict[str, int]] = json.loads(Path(home.registry_path).read_text(encoding="utf-8"))["agents"]
    return agents


def test_forty_concurrent_writers_give_forty_entries(tmp_path: Path) -> None:
    home = CommHome(str(tmp_path / "comm"))
    ensure_comm_home(home)
    with ExitStack() as stack:
        commands = [[sys.executable, "-P", str(PROGRAM), home.path, f"p{number}", "1"] for number in range(40)]
        writers = [
            stack.enter_context(subprocess.Popen(words, stdout=subprocess.PIPE, env={**os.environ, **PATIENT}))
            for words in commands
        ]
        assert [writer.communicate()[0] for writer in writers] == [b"1\n"] * 40
    assert book(home) == {"all": {"n": 40}} | {f"p{number}": {"n": 1} for number in range(40)}
    assert sorted(os.listdir(home.path)) == ["inbox", "read", "registry.json", "self"]


def test_killed_writers_cause_no_lost_write_and_never_two_lock_holders(tmp_path: Path) -> None:
    home = make_reclaimable_home(tmp_path)
    chance = random.Random(7)
    writes = 60
    killed_after = [chance.randrange(1, 50) if number < 6 else 0 for number in range(14)]
    writers = [
        subprocess.Popen(
            [sys.executable, "-P", str(PROGRAM), home.path, f"p{number}", str(writes)],
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            env={**os.environ, **PATIENT},
        )
        for number in range(len(killed_after))
    ]
    told = [0] * len(writers)
    killed = 0
    for number, (writer, limit) in enumerate(zip(writers, killed_after, strict=True)):
        assert writer.stdout is not None
        assert writer.stderr is not None
        if limit:
            for _ in range(limit):
                writer.stdout.readline()
            writer.kill()
        told[number] = limit + len(writer.stdout.readlines())
        err = writer.stderr.read().decode()
        writer.stdout.close()
        writer.stderr.close()
        killed += writer.wait() < 0
        assert writer.returncode == 0 or limit, err
        assert "two inside" not in err
    assert killed
    found = book(home)
    assert found["all"]["n"] == sum(entry["n"] for name, entry in found.items() if name != "all")
    for number, count in enumerate(told):
        # A killed one may have written once more than it could tell.
        assert found[f"p{number}"]["n"] - count in ({0, 1} if killed_after[number] else {0})
