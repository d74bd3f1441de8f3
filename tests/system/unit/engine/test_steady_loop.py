"""A pause of the engine lets none of its deadlines pass."""

import asyncio
import subprocess
import sys

import pytest

from sot_tui.engine import steady_loop

PAUSE_AND_ANSWER = "kill -STOP $PPID; sleep 3; echo answer; kill -CONT $PPID"
PROGRAM = f"""
import asyncio, subprocess
from sot_tui.engine.steady_loop import SteadyEventLoop

async def ask():
    async with asyncio.timeout(2):
        other = await asyncio.create_subprocess_shell({PAUSE_AND_ANSWER!r}, stdout=subprocess.PIPE)
        print((await other.communicate())[0].decode(), end="")

with asyncio.Runner(loop_factory=SteadyEventLoop) as runner:
    runner.run(ask())
"""


@pytest.mark.slow
def test_answer_that_arrives_during_a_pause_is_in_time():
    result = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True, check=False)
    assert result.stdout == "answer\n", result.stderr


def test_deadline_still_passes_if_every_round_stalls(monkeypatch):
    async def wait_in_vain():
        with pytest.raises(TimeoutError):
            async with asyncio.timeout(2):
                await asyncio.Event().wait()

    monkeypatch.setattr(steady_loop, "STALL_SECS", -100.0)
    with asyncio.Runner(loop_factory=steady_loop.SteadyEventLoop) as runner:
        runner.run(wait_in_vain())
