"""Plays the demo while its dashboard is open, and ends its processes afterwards. Slow to import."""

import asyncio
import os
import signal
import time
from collections.abc import Callable
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path

import demo_fleet
import demo_lock

from sot_tui.base import paths, processes
from sot_tui.comm.home import CommHome
from sot_tui.engine.service_supervisor import cancel_and_wait
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch

POLL_SECS = 0.1
WORKER_EXIT_SECS = 15.0
EXIT_GRACE_SECS = 3.0
"""How long a terminal may take to exit before it is killed."""


async def play(home: CommHome, lock_quiet_secs: float, is_running: Callable[[], bool], *, hosts_engine: bool) -> None:
    """Fill the engine, and then offer a dead lock, for as long as `is_running`. Raises SotError if filling fails."""
    async with AsyncExitStack() as stack:
        send: demo_fleet.CommandSender = partial(demo_fleet.send_to_dashboard, home)
        if hosts_engine:
            from sot_tui.engine.service import Engine  # noqa: PLC0415  (usually the dashboard's)

            engine = await stack.enter_async_context(Engine(home, os.environ))
            while engine.rows is None and is_running():  # noqa: ASYNC110  (another task sets it)
                await asyncio.sleep(POLL_SECS)
            send = partial(demo_fleet.send_to_own_engine, engine)
        script = asyncio.create_task(_run_script(home, send, lock_quiet_secs))
        stack.push_async_callback(cancel_and_wait, script)
        while is_running():
            if script.done():
                script.result()
            await asyncio.sleep(POLL_SECS)


async def _run_script(home: CommHome, send: demo_fleet.CommandSender, lock_quiet_secs: float) -> None:
    await demo_fleet.fill(Path.home(), send)
    await demo_lock.keep_dead_lock_until_recovered(home, os.environ["SOT_SELF_HOST"], lock_quiet_secs)


async def end_terminals(home: CommHome) -> None:
    """End all terminals, including those that the user started."""
    folder = os.path.dirname(paths.row_folder(os.environ, "any"))
    with suppress(FileNotFoundError):
        names = home.disk.listdir(folder)
        await asyncio.gather(*(_end_terminal(paths.capsule_socket_path(f"{folder}/{name}")) for name in names))


async def _end_terminal(socket_path: str) -> None:
    with suppress(CapsuleUnreachable, CapsuleVersionMismatch):
        client = await CapsuleClient.open(socket_path)
        capsule_pid = (await client.fetch_terminal_status()).pid
        try:
            await client.request_agent_stop("the demo is over")
            async with asyncio.timeout(EXIT_GRACE_SECS):
                await client.closed.wait()
        except TimeoutError:
            os.kill(capsule_pid, signal.SIGKILL)
        finally:
            await client.close()


def wait_for_workers(home: CommHome) -> None:
    """Wait for the workers of checks. One outlives its engine for a moment, and would write to the removed folder."""
    deadline = time.monotonic() + WORKER_EXIT_SECS
    while _has_workers(home) and time.monotonic() < deadline:
        time.sleep(POLL_SECS)


def _has_workers(home: CommHome) -> bool:
    own_home = {"SOT_COMM_HOME": home.path}
    for pid in processes.list_all_pids() or ():
        is_worker = any(word.endswith(".worker") for word in processes.read_arguments(pid) or ())
        if is_worker and processes.read_selected_env_vars(pid, own_home) == own_home:
            return True
    return False
