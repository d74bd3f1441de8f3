#!/usr/bin/env python3
"""`make demo`: open the dashboard on simulated agents in real terminals, and on a night's finished tasks.

    tools/demo.py                           open the dashboard on agents that work, ask, finish, crash and send mail
    tools/demo.py --headless 60             run them for 60 seconds without the dashboard
    tools/demo.py --lock-after 5            seconds from your joining until a process dies holding the lock (20)

Everything is in one temporary folder: comm home, state root, runtime folder, settings, HOME and the projects. None of
the user's files are read or written. However the demo ends, its processes are stopped and the folder is removed.
"""

from __future__ import annotations

import argparse
import asyncio
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import demo_code
import demo_conversations
import demo_night
from demo_session import ROLES, USER_ADDRESS, has_joined, stale_lock_exists

from sot_tui.base import paths, processes
from sot_tui.base.errors import SotError
from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import mounts, registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import CreateRow, PlanTasks
from sot_tui.engine.service import Engine
from sot_tui.engine.terminals.capsule.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch
from sot_tui.fleet.lifecycle.status import get_task_status
from sot_tui.fleet.planned.task_list import ListedTask
from sot_tui.fleet.roster import get_roster
from sot_tui.screens.list import layout
from sot_tui.work import git, new_worktree
from sot_tui.work.working_copy import approval

if TYPE_CHECKING:
    from collections.abc import Callable

HOST = "box"
TEMP_FOLDERS = ("/tmp", "/dev/shm")  # noqa: S108  (a private folder is created in one of them)
"""Candidates for the demo's parent folder. One in which a dead process's lock can be cleared is preferred."""
SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
POLL_SECS = 0.2
STALE_LOCK_CHECK_SECS = 3.0
"""If the stale lock disappears sooner than this, a write that was in progress cleared it, so it is created again."""
ENGINE_START_TIMEOUT_SECS = 60.0
"""The time limit for the demo's engine to become ready to start terminals. It normally needs far less."""
NIGHT_TIMEOUT_SECS = 120.0
"""If the night takes longer than this, the dashboard opens anyway and shows the rest of it."""
WORKER_EXIT_SECS = 15.0
EXIT_GRACE_SECS = 3.0
"""How long a process may take to exit before it is killed."""
_REMOVED_ENV_PREFIXES = (
    "SOT_",
    "COMM_",
    "CLAUDE",
    "CODEX",
    "COPILOT",
    "GEMINI",
    "STEWARD_",
    "GIT_",
    "GH_",
    "GITHUB_",
    "ZDOTDIR",
    "HISTFILE",
    "XDG_",
)
"""Variables that would make a demo agent act as the session that started the demo, or use the user's own files."""


class DemoProcessInfo(SystemProcessInfo):
    """Real process information, with the demo's host name."""

    def host_name(self) -> str:
        return HOST


def _exit_holding_registry_lock(folder: Path) -> None:
    home = CommHome(f"{folder}/comm", procs=DemoProcessInfo())
    with open(folder / "command.lock", "rb") as command_lock:
        fcntl.flock(command_lock, fcntl.LOCK_EX)
        held = registry_lock.acquire_registry_lock(home, registry_lock.RegistryLockTimeout.RULED)
        if isinstance(held, registry_lock.HeldRegistryLock):
            (folder / "stale-lock").write_text(
                f"{home.registry_lock_path}\n{held.record.serialized_lock_file_line}", encoding="utf-8"
            )
        os._exit(0)


class Demo:
    """One run of the demo, with its folder and its processes."""

    def __init__(self, stale_lock_delay: float) -> None:
        self.received_signals: list[int] = []
        self._stale_lock_delay = stale_lock_delay
        self._dashboard: subprocess.Popen[bytes] | None = None
        self._alive_descriptor = -1
        """A locked file that tells the agents that the demo still runs. The kernel unlocks it when this process exits.
        """
        for number in SIGNALS:
            signal.signal(number, lambda received, _: self.received_signals.append(received))
        self.folder = _create_demo_folder()
        self.home = CommHome(f"{self.folder}/comm")

    def set_up(self) -> str:
        """Create the folders and set the environment. Return an error message, or an empty string on success."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(_REMOVED_ENV_PREFIXES)}
        os.environ.clear()
        os.environ.update(kept, SOT_COMM_HOME=self.home.path, SOT_SELF_HOST=HOST, SOT_COMM_TEST_HOST=HOST)
        for name, subfolder in _FOLDERS.items():
            path = self.folder / subfolder
            path.mkdir(mode=0o700)
            os.environ[name] = str(path)
        os.environ["STEWARD_NTFY_DISABLED"] = "true"
        os.environ["GIT_CONFIG_NOSYSTEM"] = "1"  # the machine's settings may demand signatures or run hooks
        (self.folder / "home/.claude").mkdir()
        (self.folder / "home/.gitconfig").write_text("[user]\nname = Demo\nemail = demo@example.com\n", "utf-8")
        script = Path(__file__).resolve().with_name("demo_session.py")
        (self.folder / "command.lock").touch()
        self._alive_descriptor = os.open(self.folder / "alive", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(self._alive_descriptor, fcntl.LOCK_EX)
        settings = self.folder / _FOLDERS["XDG_CONFIG_HOME"] / "sot"
        settings.mkdir()
        # The agents end with the demo, so no daemon needs to stay behind. Some of them work without end, and with the
        # usual number of places no planned task would ever start.
        (settings / "tui.toml").write_text('on_leave = "never"\nmax_working = 20\n', encoding="utf-8")
        (settings / "agents").mkdir()
        start = json.dumps(["-E", "-s", "-X", "utf8", str(script), str(self.folder)], ensure_ascii=False)
        program = json.dumps(sys.executable, ensure_ascii=False)
        (settings / "agents/claude.toml").write_text(f"program = {program}\nstart = {start}\n", encoding="utf-8")
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ.get('PATH', os.defpath)}"
        ensure_comm_home(self.home)
        return mounts.write_lock_manager_file_if_hub(self.home, named_hub=True).error

    def _create_project(self, name: str) -> str:
        """Create a repository, or a worktree of an earlier one. Without git, create a plain folder."""
        repo, _, branch = name.partition("-wt-")
        source = self.folder / "home/src"
        path = source / name
        if branch:
            with suppress(SotError):
                path = Path(new_worktree.create_worktree(str(source / repo), branch).path)
        if not path.exists():
            files = [role.file for other, role in ROLES.items() if other.partition("-wt-")[0] == repo]
            demo_code.create_repository(path, demo_code.make_sample_files(files))
        task = ROLES[name].prompt
        file = ROLES[name].file
        if branch or name not in {"shop", "billing"}:
            demo_code.make_changes(path, file, task, commit=bool(branch) or name == "docs")
        return str(path)

    def can_clear_stale_locks(self) -> bool:
        """Return whether a dead process's lock can be cleared here. If not, the demo creates none."""
        return build_record_for_this_process(
            self.home.procs, fresh_reads=mounts.comm_home_guarantees_fresh_reads(self.home)
        ).has_all_identity_fields

    async def start_agents(self) -> str:
        """Start the agents with a temporary engine; the dashboard takes them over. Return an error message, if any."""
        columns, lines = os.get_terminal_size() if os.isatty(1) else (120, 40)
        size = layout.choose_window_split(columns, lines, len(ROLES), 0).get_focused_terminal_size(columns, lines - 3)
        async with Engine(self.home, os.environ, window=False) as engine:
            deadline = time.monotonic() + ENGINE_START_TIMEOUT_SECS
            while engine.rows is None and time.monotonic() < deadline:  # noqa: ASYNC110  (another task sets it)
                await asyncio.sleep(POLL_SECS / 10)
            if error := await self._plan_night(engine, size):
                return error
            for name in ROLES:
                if self.received_signals:
                    break
                outcome = await engine.run_command(CreateRow("", self._create_project(name), size=size))
                if not outcome.succeeded:
                    return outcome.message
            await self._wait_for_morning(engine)
        demo_conversations.write_past_conversations(self.folder / "home")
        api = self.folder / "home/src/api"
        demo_code.create_repository(api, demo_code.make_sample_files(["limits.py"]))
        demo_conversations.simulate_background_session(self.folder / "home", api)
        return ""

    async def _plan_night(self, engine: Engine, size: tuple[int, int]) -> str:
        """Create the night's project, with an approved check, and plan its tasks. Return an error message, if any."""
        if not shutil.which("git"):
            return ""  # the rest of the demo works without it
        project = self.folder / "home/src" / demo_night.PROJECT
        demo_code.create_repository(project, demo_night.FILES)
        git.run(str(project), "config", "sot-tui.check", demo_night.CHECK)
        approval.approve(git.find_common_git_folder(str(project)), demo_night.CHECK)
        tasks = tuple(ListedTask(task.text) for task in demo_night.TASKS)
        plan = await engine.run_command(PlanTasks(root=str(project), tasks=tasks, size=size))
        return "" if plan.succeeded else plan.message

    async def _wait_for_morning(self, engine: Engine) -> None:
        deadline = time.monotonic() + NIGHT_TIMEOUT_SECS
        while _is_night_under_way(engine) and not self.received_signals and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(POLL_SECS)

    async def _end_terminals(self) -> None:
        """End all terminals, including those that the user started."""
        folder = os.path.dirname(paths.row_folder(os.environ, "any"))
        with suppress(FileNotFoundError):
            names = self.home.disk.listdir(folder)
            await asyncio.gather(*(_end_terminal(paths.capsule_socket_path(f"{folder}/{name}")) for name in names))

    def start_dashboard(self) -> subprocess.Popen[bytes]:
        self._dashboard = subprocess.Popen([sys.executable, "-m", "sot_tui"], cwd=self.folder / "home/src")
        return self._dashboard

    async def wait_for_end(self, is_running: Callable[[], bool]) -> None:
        """Wait until the demo ends. Create one stale lock after the user has joined, since joining would clear it."""

        async def sleep_while_running(seconds: float) -> bool:
            deadline = time.monotonic() + seconds
            while is_running() and not self.received_signals:
                if time.monotonic() >= deadline:
                    return True
                await asyncio.sleep(POLL_SECS)
            return False

        while not has_joined(self.folder, USER_ADDRESS) and await sleep_while_running(POLL_SECS):
            pass
        pause = self._stale_lock_delay
        while self.can_clear_stale_locks() and await sleep_while_running(pause) and not stale_lock_exists(self.folder):
            lock_holder = await asyncio.create_subprocess_exec(sys.executable, __file__, "--die-in", str(self.folder))
            await lock_holder.wait()
            pause = STALE_LOCK_CHECK_SECS
        await sleep_while_running(float("inf"))

    async def run_headless(self, seconds: float) -> None:
        """Run the engine without a dashboard for this many seconds."""
        async with Engine(self.home, os.environ):
            print(f"comm home: {self.home.path}", flush=True)
            deadline = time.monotonic() + seconds
            await self.wait_for_end(lambda: time.monotonic() < deadline)

    def clean_up(self) -> None:
        """End all processes and remove the demo's folder."""
        for number in SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        if self._dashboard is not None and self._dashboard.poll() is None:
            self._dashboard.terminate()
        if self._alive_descriptor >= 0:
            os.close(self._alive_descriptor)
        asyncio.run(self._end_terminals())
        if self._dashboard is not None:
            with suppress(subprocess.TimeoutExpired):
                self._dashboard.wait(EXIT_GRACE_SECS)
            self._dashboard.kill()
            self._dashboard.wait()
        asyncio.run(self._end_terminals())  # a terminal that was starting had no socket the first time
        # A check's worker outlives its engine for a moment, and would create its lock in the removed folder.
        deadline = time.monotonic() + WORKER_EXIT_SECS
        while self._has_workers() and time.monotonic() < deadline:
            time.sleep(POLL_SECS)
        shutil.rmtree(self.folder, ignore_errors=True)

    def _has_workers(self) -> bool:
        own_home = {"SOT_COMM_HOME": self.home.path}
        for pid in processes.list_all_pids() or ():
            is_worker = any(word.endswith(".worker") for word in processes.read_arguments(pid) or ())
            if is_worker and processes.read_selected_env_vars(pid, own_home) == own_home:
                return True
        return False


def _is_night_under_way(engine: Engine) -> bool:
    fleet = engine.fleet
    tasks = (agent for agent in get_roster(fleet) if agent.planned_task or agent.task)
    statuses = (get_task_status(fleet, agent, engine.now()) for agent in tasks)
    return any(status and status.is_under_way for status in statuses)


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


_FOLDERS = {
    "HOME": "home",
    "XDG_CONFIG_HOME": "config",
    "XDG_STATE_HOME": "state",
    "XDG_RUNTIME_DIR": "run",
    "XDG_CACHE_HOME": "cache",
    "XDG_DATA_HOME": "data",
    "TMPDIR": "tmp",
}


def _create_demo_folder() -> Path:
    """Create the demo's folder, if possible on a file system where a dead process's lock can be cleared."""
    bases = [base for base in TEMP_FOLDERS if os.access(base, os.W_OK)] or [tempfile.gettempdir()]
    suitable = [base for base in bases if mounts.comm_home_guarantees_fresh_reads(CommHome(base))]
    return Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-demo-", dir=(suitable or bases)[0])))


def _run_demo(demo: Demo, headless: float | None) -> int:
    if headless is None:
        print("Starting the demo agents, and letting them work through a night's list …", flush=True)
    if error := demo.set_up() or asyncio.run(demo.start_agents()):
        print(f"The demo cannot run here: {error}", file=sys.stderr)
        return 1
    if headless is not None:
        asyncio.run(demo.run_headless(headless))
    elif not demo.received_signals:
        dashboard = demo.start_dashboard()
        asyncio.run(demo.wait_for_end(lambda: dashboard.poll() is None))
        return dashboard.returncode or 0
    return 0


def main() -> int:
    """Run the demo. Return the dashboard's exit code, or 128 plus the number of the signal that ended the demo."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--headless", type=float, metavar="SECONDS", help="run this long, without the dashboard")
    parser.add_argument("--lock-after", type=float, default=20.0, metavar="SECONDS", help="delay of the stale lock")
    parser.add_argument("--die-in", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.die_in:
        _exit_holding_registry_lock(options.die_in)
    if options.headless is None and not (os.isatty(0) and os.isatty(1)):
        print("the demo needs a terminal; --headless SECONDS runs it without one", file=sys.stderr)
        return 2
    demo = Demo(options.lock_after)
    try:
        code = _run_demo(demo, options.headless)
    finally:
        demo.clean_up()
    with suppress(OSError):  # the terminal may have been closed
        print("The demo is over, so its agents have now been stopped and its files removed.", flush=True)
    return 128 + demo.received_signals[0] if demo.received_signals else code


if __name__ == "__main__":
    sys.exit(main())
