"""How fast the list shows an agent's question among sixty busy agents, and an existing session after start-up.

The clock starts when the agent is told to ask, and stops when the question is read from the dashboard's terminal. Each
busy agent draws six frames a second and reports a new status every five seconds. The echo of a key among sixty agents
is measured here too, so that they are started only once.
"""

import json
import os
import random
import time
from collections.abc import Iterator
from functools import partial
from itertools import count
from pathlib import Path

from bench.rowscreen import KEY_COUNTER_AGENT, build_echo_figure
from bench.shared.daemon import PrivateDaemon
from bench.shared.fleets import COMMAND
from bench.shared.measure import Figure
from bench.shared.pane import Pane

ASKING_AGENT = """
import base64, os
orders = os.open({orders!r}, os.O_RDWR)
os.write(1, b"ready")
while words := os.read(orders, 99):
    os.write(1, b"\\x1b]7501;state=blocked:app=claude-code:msg=%s\\a\\r%s" % (base64.b64encode(words), words))
"""
_BUSY_AGENTS = 60
_ROUNDS = 60
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures for a dashboard that runs the engine itself, so that the terminals compete with the list."""
    folder.mkdir()
    os.mkfifo(folder / "asks.fifo")
    (folder / "asks").write_text(ASKING_AGENT.format(orders=str(folder / "asks.fifo")))
    (folder / "echo").write_text(KEY_COUNTER_AGENT)
    daemon = PrivateDaemon(folder, {name: str(folder / name) for name in ("asks", "echo")})
    numbers = count()
    keys = count(1)
    try:
        for label in (*(f"work-{number}" for number in range(_BUSY_AGENTS)), "asks"):
            daemon.create_terminal(label, "claude")
        daemon.create_terminal("echo")
        daemon.wait_until_terminals_ready()
        (folder / "config/sot/tui.toml").write_text('on_leave = "never"\n')
        daemon.stop_daemon()
        with Pane([COMMAND], daemon.environ, str(folder)) as pane:
            pane.wait_for(r"\d\d working")
            pane.drain(3.0)
            time_question = partial(_time_question, pane, folder / "asks.fifo", numbers)
            name = f"a question to the list, {_BUSY_AGENTS} agents at work"
            yield Figure(name, time_question, None, 1, "p99 <= 100 ms", partial(_pause, pane), _ROUNDS)
            yield build_echo_figure(pane, "echo", f"key to its echo painted, {_BUSY_AGENTS} more agents at work", keys)
    finally:
        daemon.close()
    yield Figure(
        "first frame to a session of another terminal",
        partial(_time_session_discovery, folder, numbers),
        None,
        1,
        "p99 <= 1000 ms",
        rounds=5,
    )


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(0.08, 0.12))


def _time_question(pane: Pane, fifo: Path, numbers: Iterator[int]) -> float:
    question = f"asks-{next(numbers):05}"
    pane.discard_output()
    began = time.perf_counter()
    fifo.write_text(question)
    return pane.wait_for(question) - began


def _time_session_discovery(folder: Path, numbers: Iterator[int]) -> float:
    home = folder / f"home-{next(numbers)}"
    (home / ".claude/sessions").mkdir(parents=True)
    home.chmod(0o700)
    session = {"sessionId": "1", "cwd": "/src/there-before", "status": "busy"}
    (home / f".claude/sessions/{os.getpid()}.json").write_text(json.dumps(session))
    environ = {"HOME": str(home), "XDG_RUNTIME_DIR": str(home), "PATH": os.environ["PATH"], "TERM": "xterm-256color"}
    with Pane([COMMAND], environ, str(home)) as pane:
        began = pane.wait_for("quit")
        return pane.wait_for("there-before") - began
