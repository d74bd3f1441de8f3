"""Selecting a session with a transcript of 100 MB, beside one with a small transcript: time and memory.

Both end with the same records, so the same screen is drawn. Each is shown by a dashboard of its own.
"""

import json
import re
import subprocess
import time
import uuid
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench.shared import transcripts
from bench.shared.fleets import SimulatedAgents
from bench.shared.measure import Figure, require_kernel_file
from bench.shared.pane import Pane

_LARGE_BYTES = 100 << 20
_SMALL_BYTES = 1 << 20
_ANSWER = (
    "Limits now apply **per API key**.\n\n" + "- `limits.py` counts by key, and the tests cover a burst.\n" * 12
) + "\n```python\nlimit = bucket(request.key).take()\n```\n\n"
_PEER = "1 MB"


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the time from a key to the last answer, and the dashboard's memory after scrolling."""
    require_kernel_file("/proc/self/status")
    with ExitStack() as stack:
        large, small = (
            _open_dashboard_with_transcript(stack, folder / str(size), size) for size in (_LARGE_BYTES, _SMALL_BYTES)
        )
        name = "selection to the last answer of a 100 MB transcript"
        yield Figure(
            name, partial(_time_selection, large), partial(_time_selection, small), 1, "<= 150 ms", rounds=5, peer=_PEER
        )
        name = "peak memory after scrolling in 100 MB, beyond that for 1 MB"
        yield Figure(
            name,
            lambda: _memory_after_scrolling(large) - _memory_after_scrolling(small),
            None,
            1,
            "",
            rounds=2,
            sample_unit="MB",
        )


def _open_dashboard_with_transcript(stack: ExitStack, folder: Path, size: int) -> Pane:
    """Open a dashboard on two idle sessions of Claude Code. The second has a transcript of this size."""
    fleet = SimulatedAgents(folder, 0)
    home = folder / "home"
    (home / ".claude/sessions").mkdir(parents=True)
    for project, length in (("first", 0), ("second", size)):
        session = str(uuid.uuid4())
        process = stack.enter_context(subprocess.Popen(["cat"], stdin=subprocess.PIPE))
        answer = f"{_ANSWER}{'Filler. ' * 40}End of the {project}."
        path = transcripts.write_transcript(
            home, "claude", f"/src/{project}", "Limit by key", session=session, answered=answer
        )
        turns = path.read_bytes()
        with path.open("ab") as file:
            file.writelines(turns for _ in range(length // len(turns)))
        record = {"pid": process.pid, "sessionId": session, "cwd": f"/src/{project}", "status": "idle"}
        (home / f".claude/sessions/{process.pid}.json").write_text(json.dumps(record | {"kind": "interactive"}))
    pane = stack.enter_context(fleet.open_dashboard())
    pane.wait_for("second")
    pane.drain(2.0)
    pane.press(b"g")
    pane.drain(1.0)
    return pane


def _time_selection(pane: Pane) -> float:
    pane.discard_output()
    began = time.perf_counter()
    pane.press(b"j")
    seconds = pane.wait_for("End of the second") - began
    pane.press(b"k")
    pane.wait_for("End of the first")
    pane.drain(0.2)
    return seconds


def _memory_after_scrolling(pane: Pane) -> float:
    pane.press(b"jv")
    for key in (*[b"\x1b[5~"] * 50, b"g", *[b"\x1b[6~"] * 50, b"G"):
        pane.press(key)
        pane.drain(0.02)
    pane.press(b"\x1b[Dk")
    pane.drain(1.0)
    peak = re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{pane.pid}/status").read_text(encoding="ascii"))
    assert peak is not None
    return int(peak[1]) / 1024
