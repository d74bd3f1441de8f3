"""One dashboard over ten other machines with a round trip of 100 ms, and a dashboard with one dead machine.

Each machine has a real daemon and 20 agents that are registry entries, without processes. The only terminal is the one
for the echo, which starts last. ssh is a stand-in, so its own CPU time, packet headers and keepalives are not counted.
"""

import random
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from itertools import count, cycle
from pathlib import Path

from bench.idle import measure_cpu_share
from bench.machines.network import AGENTS_PER_MACHINE, Laptop, Server, TimedDisk
from bench.machines.slow_ssh import DELAY_MS
from bench.rowscreen import KEY_COUNTER_AGENT, build_echo_figure
from bench.shared.fleets import BLOCKED, IDLE, get_listed_name
from bench.shared.measure import Figure, chain_independent_figures, require_kernel_file
from bench.shared.pane import Pane
from sot_tui.base.clock import format_timestamp

_MACHINES = 10
_ROUND_TRIP_MS = 2 * DELAY_MS
_SETTLE_SECS = 5.0
_REST_SECS = 10.0
_REST_ROUNDS = 3
"""Together the rounds last 30 s, so they include one of the dashboard's pings."""
_ROUNDS = 30
_STARTS = 5
_PAUSE_SECS = (0.08, 0.12)
"""The pause before a round is random, so that rounds do not fall in step with a timer."""
_DEAD_TARGET = "<= 1.1"
_DEAD_PEER = "no other machine"
_random = random.Random(0)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures for connected machines, then those for a dead one."""
    yield from chain_independent_figures(
        {"ten machines": _connected_figures(folder), "one dead machine": _dead_machine_figures(folder)}
    )


def _connected_figures(folder: Path) -> Iterator[Figure]:
    require_kernel_file("/proc/self/schedstat")
    disk = TimedDisk()
    servers = [Server(folder / f"far{number}", disk) for number in range(_MACHINES)]
    laptop = Laptop(folder / "laptop", 0, [server.host for server in servers])
    with ExitStack() as stack:
        for server in servers:
            stack.callback(server.kill_processes)
        pane = stack.enter_context(laptop.open_dashboard())
        # One agent in five works, so this count means that all machines have connected.
        pane.wait_for(f"{_MACHINES * AGENTS_PER_MACHINE // 5} working")
        pane.drain(_SETTLE_SECS)
        yield from _rest_figures(pane, servers)
        need = partial(_time_remote_need, pane, servers[0], disk, count(1))
        name = f"remote need to the list, {_ROUND_TRIP_MS} ms round trip"
        yield Figure(name, need, None, 1, f"p99 <= {_ROUND_TRIP_MS + 150} ms", partial(_pause, pane), _ROUNDS)
        yield from _echo_figures(pane, laptop, servers[0])


def _rest_figures(pane: Pane, servers: list[Server]) -> Iterator[Figure]:
    before = [server.count_traffic_bytes() for server in servers]
    began = time.perf_counter()
    name = f"dashboard with {_MACHINES} machines of {AGENTS_PER_MACHINE} agents, at rest"
    yield Figure(name, partial(measure_cpu_share, pane, _REST_SECS), None, 1, "", rounds=_REST_ROUNDS, sample_unit="%")
    most = max(server.count_traffic_bytes() - previous for server, previous in zip(servers, before, strict=True))
    rate = most / (time.perf_counter() - began)
    yield Figure(
        "ssh traffic at rest, busiest machine, both ways", lambda: rate, None, 1, "", rounds=2, sample_unit="B/s"
    )


def _time_remote_need(pane: Pane, server: Server, disk: TimedDisk, numbers: Iterator[int]) -> float:
    """Make one agent ask and the previous one idle. The clock starts when the server's registry is replaced."""
    number = next(numbers)
    asking, previous = (server.handles[index % AGENTS_PER_MACHINE] for index in (number, number - 1))
    question = f"asks-{number:05}"
    pane.discard_output()
    server.update_entries(
        {previous: IDLE, asking: BLOCKED | {"summary": question, "status_at": format_timestamp(time.time())}}
    )
    return pane.wait_for(question) - disk.last_write_at


def _echo_figures(pane: Pane, laptop: Laptop, server: Server) -> Iterator[Figure]:
    script = server.folder / "counts.py"
    script.write_text(KEY_COUNTER_AGENT)
    server.start_terminal("echo", [sys.executable, "-I", str(script)])
    pane.drain(1.5)
    echo = build_echo_figure(pane, "echo", f"key to its remote echo painted, {_ROUND_TRIP_MS} ms round trip", count(1))
    pipe = subprocess.PIPE
    with subprocess.Popen([laptop.ssh, server.host, "cat"], stdin=pipe, stdout=pipe, bufsize=0) as cat:
        link = partial(_send_byte_and_wait, cat)
        target = f"p99 <= {_ROUND_TRIP_MS + 20} ms"
        yield echo._replace(run_peer=link, peer="the link alone", target=target, rounds=_ROUNDS)


def _send_byte_and_wait(cat: subprocess.Popen[bytes]) -> None:
    assert cat.stdin is not None
    assert cat.stdout is not None
    cat.stdin.write(b"x")
    assert cat.stdout.read(1) == b"x"


def _dead_machine_figures(folder: Path) -> Iterator[Figure]:
    ours = Laptop(folder / "with", AGENTS_PER_MACHINE, ["dead"])
    peer = Laptop(folder / "without", AGENTS_PER_MACHINE, [])
    name = "one dead machine: start to the local list"
    starts = partial(_time_start, ours), partial(_time_start, peer)
    yield Figure(name, *starts, 1, _DEAD_TARGET, rounds=_STARTS, peer=_DEAD_PEER)
    with ours.open_dashboard() as our_pane, peer.open_dashboard() as peer_pane:
        our_pane.wait_for("dead connecting")
        peer_pane.wait_for("Project-")
        our_pane.drain(2.0)
        peer_pane.drain(0.1)
        first, second = sorted(ours.handles[1::5] + ours.handles[3::5])[:2]  # working and waiting agents are on top
        our_key, peer_key = (
            partial(_time_cursor_move, pane, cycle([(b"j", second), (b"k", first)])) for pane in (our_pane, peer_pane)
        )
        name = "one dead machine: key to the list"
        yield Figure(name, our_key, peer_key, 1, _DEAD_TARGET, rounds=_ROUNDS, peer=_DEAD_PEER)


def _time_start(laptop: Laptop) -> float:
    with laptop.open_dashboard() as pane:
        return pane.wait_for("Project-") - pane.started_at


def _time_cursor_move(pane: Pane, moves: Iterator[tuple[bytes, str]]) -> float:
    key, selected = next(moves)
    _pause(pane)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(key)
    return pane.wait_for(f"▌[●◌] {get_listed_name(selected)}") - began


def _pause(pane: Pane) -> None:
    pane.drain(_random.uniform(*_PAUSE_SECS))
