#!/usr/bin/env python3
"""Pretend agents, twelve of them in real terminals, and the dashboard on them: `make demo`.

    tools/demo.py                           open the dashboard on agents that work, ask, finish, crash and write
    tools/demo.py --headless 60             the same for so many seconds without the dashboard
    tools/demo.py --lock-after 5            when a process dies holding the registry lock (20 seconds after you join)

Everything lies in one temporary folder: comm home, state root, runtime folder, settings, HOME and the projects. Nothing
of the person's own is read or written, and at the end, whatever ends it, the processes are gone and so is the folder.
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
from demo_session import CAST, YOU, dead_lock_stands, has_joined

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.process_proof import SystemProcessInfo, build_record_for_this_process
from sot_tui.comm import mounts, registry_lock
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.engine.client import CreateRow
from sot_tui.engine.rows.capsule_client import CapsuleClient, CapsuleUnreachable, CapsuleVersionMismatch
from sot_tui.engine.service import Engine
from sot_tui.screens.list import layout
from sot_tui.work import new_worktree

if TYPE_CHECKING:
    from collections.abc import Callable

BOX = "box"
BASES = ("/tmp", "/dev/shm")  # noqa: S108  (a folder of its own is made below one of them)
"""Where the folder may lie: the first on which this box proves a death, else the first."""
SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
LOOK_SECS = 0.2
STANDS_SECS = 3.0
"""A dead lock that goes sooner fell to a write that was under way, and is planted again."""
ROW_SECS = 60.0
"""How long the demo's own engine may take until it runs rows; it takes a fraction of that."""
GENTLE_SECS = 3.0
"""How long a process is given to end by itself before it is killed."""
_ANOTHERS = (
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
"""What would make a session of the demo behave as the one it was started from, or use the person's own."""


class BoxProcs(SystemProcessInfo):
    """This machine under the name that it has in the demo."""

    def host_name(self) -> str:
        """Return that name."""
        return BOX


def _die_with_the_lock(folder: Path) -> None:
    home = CommHome(f"{folder}/comm", procs=BoxProcs())
    with open(folder / "turn", "rb") as turn:
        fcntl.flock(turn, fcntl.LOCK_EX)
        held = registry_lock.acquire_registry_lock(home, registry_lock.RegistryLockTimeout.RULED)
        if isinstance(held, registry_lock.HeldRegistryLock):
            (folder / "fallen").write_text(
                f"{home.registry_lock_path}\n{held.record.serialized_lock_file_line}", encoding="utf-8"
            )
        os._exit(0)


class Demo:
    """One run: its folder and its processes."""

    def __init__(self, die_after: float) -> None:
        self.told: list[int] = []
        """The signals that asked for the end."""
        self._die_after = die_after
        self._dashboard: subprocess.Popen[bytes] | None = None
        self._alive = -1
        """The file whose lock tells the rows that the demo goes on; the system lets it go with this process."""
        for number in SIGNALS:
            signal.signal(number, lambda told, _: self.told.append(told))
        self.folder = _own_folder()
        self.home = CommHome(f"{self.folder}/comm")

    # -- the stage ---------------------------------------------------------------------------------------------------

    def set_up(self) -> str:
        """Make the folders and the environment, and return why there can be no demo, or nothing."""
        kept = {name: value for name, value in os.environ.items() if not name.startswith(_ANOTHERS)}
        os.environ.clear()
        os.environ.update(kept, SOT_COMM_HOME=self.home.path, SOT_SELF_HOST=BOX, SOT_COMM_TEST_HOST=BOX)
        for name, below in _FOLDERS.items():
            path = self.folder / below
            path.mkdir(mode=0o700)
            os.environ[name] = str(path)
        os.environ["STEWARD_NTFY_DISABLED"] = "true"
        (self.folder / "home/.claude").mkdir()
        (self.folder / "home/.gitconfig").write_text("[user]\nname = Demo\nemail = demo@example.com\n", "utf-8")
        script = Path(__file__).resolve().with_name("demo_session.py")
        (self.folder / "turn").touch()
        self._alive = os.open(self.folder / "alive", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(self._alive, fcntl.LOCK_EX)
        # The rows end with the demo, so nobody has to go on with them.
        settings = self.folder / _FOLDERS["XDG_CONFIG_HOME"] / "sot"
        settings.mkdir()
        (settings / "tui.toml").write_text('on_leave = "never"\n', encoding="utf-8")
        (settings / "agents").mkdir()
        start = json.dumps(["-E", "-s", "-X", "utf8", str(script), str(self.folder)], ensure_ascii=False)
        program = json.dumps(sys.executable, ensure_ascii=False)
        (settings / "agents/claude.toml").write_text(f"program = {program}\nstart = {start}\n", encoding="utf-8")
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ.get('PATH', os.defpath)}"
        ensure_comm_home(self.home)
        return mounts.write_lock_manager_file_if_hub(self.home, named_hub=True).error

    def _project(self, name: str) -> str:
        """Make a repository, or a worktree of one that came before; without git, a plain folder."""
        repo, _, branch = name.partition("-wt-")
        source = self.folder / "home/src"
        path = source / name
        if branch:
            with suppress(SotError):
                path = Path(new_worktree.create_worktree(str(source / repo), branch).path)
        if not path.exists():
            demo_code.start(path, [part.file for other, part in CAST.items() if other.partition("-wt-")[0] == repo])
        task, file = CAST[name].prompt, CAST[name].file
        if branch or name not in {"shop", "billing"}:
            demo_code.work(path, file, task, commit=bool(branch) or name == "docs")
        return str(path)

    def proves_deaths(self) -> bool:
        """Tell whether a dead holder's lock can be cleared here; where it cannot, nobody dies."""
        return build_record_for_this_process(
            self.home.procs, fresh_reads=mounts.comm_home_guarantees_fresh_reads(self.home)
        ).has_all_identity_fields

    # -- the processes -----------------------------------------------------------------------------------------------

    async def start_rows(self) -> str:
        """Start the rows by an engine of our own, which the dashboard's takes them over from; return why not."""
        columns, lines = os.get_terminal_size() if os.isatty(1) else (120, 40)
        size = layout.choose_window_split(columns, lines, len(CAST), 0).get_focused_terminal_size(columns, lines - 3)
        async with Engine(self.home, os.environ, window=False) as engine:
            until = time.monotonic() + ROW_SECS
            while engine.rows is None and time.monotonic() < until:  # noqa: ASYNC110  (a fact of another task)
                await asyncio.sleep(LOOK_SECS / 10)
            for name in CAST:
                if self.told:
                    break
                done = await engine.run_command(CreateRow("", self._project(name), size=size))
                if not done.good:
                    return done.sentence
        demo_conversations.write(self.folder / "home")
        demo_code.start(api := self.folder / "home/src/api", ["limits.py"])
        demo_conversations.finish_in_background(self.folder / "home", api)
        return ""

    async def _end_rows(self) -> None:
        """End every row there is, also one that the person has started."""
        folder = os.path.dirname(paths.row_folder(os.environ, "any"))
        with suppress(FileNotFoundError):
            names = self.home.disk.listdir(folder)
            await asyncio.gather(*(_end_row(paths.capsule_socket_path(f"{folder}/{name}")) for name in names))

    def start_dashboard(self) -> subprocess.Popen[bytes]:
        """Open the dashboard on this terminal, as a person would."""
        self._dashboard = subprocess.Popen([sys.executable, "-m", "sot_tui"], cwd=self.folder / "home/src")
        return self._dashboard

    async def run(self, goes_on: Callable[[], bool]) -> None:
        """Wait for the end, and meanwhile plant one dead lock; the person's own join would clear an earlier one."""

        async def rest(seconds: float) -> bool:
            until = time.monotonic() + seconds
            while goes_on() and not self.told:
                if time.monotonic() >= until:
                    return True
                await asyncio.sleep(LOOK_SECS)
            return False

        while not has_joined(self.folder, YOU) and await rest(LOOK_SECS):
            pass
        pause = self._die_after
        while self.proves_deaths() and await rest(pause) and not dead_lock_stands(self.folder):
            dying = await asyncio.create_subprocess_exec(sys.executable, __file__, "--die-in", str(self.folder))
            await dying.wait()
            pause = STANDS_SECS
        await rest(float("inf"))

    async def run_headless(self, seconds: float) -> None:
        """Do a dashboard's duties for so long."""
        async with Engine(self.home, os.environ):
            print(f"comm home: {self.home.path}", flush=True)
            until = time.monotonic() + seconds
            await self.run(lambda: time.monotonic() < until)

    def end(self) -> None:
        """End every process, and remove everything."""
        for number in SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        if self._dashboard is not None and self._dashboard.poll() is None:
            self._dashboard.terminate()
        if self._alive >= 0:
            os.close(self._alive)
        asyncio.run(self._end_rows())
        if self._dashboard is not None:
            with suppress(subprocess.TimeoutExpired):
                self._dashboard.wait(GENTLE_SECS)
            self._dashboard.kill()
            self._dashboard.wait()
        asyncio.run(self._end_rows())  # one that was just starting did not listen yet
        shutil.rmtree(self.folder, ignore_errors=True)


async def _end_row(lane_socket: str) -> None:
    with suppress(CapsuleUnreachable, CapsuleVersionMismatch):
        lane = await CapsuleClient.open(lane_socket)
        capsule = (await lane.fetch_terminal_status()).pid
        try:
            await lane.request_agent_stop("the demo is over")
            async with asyncio.timeout(GENTLE_SECS):
                await lane.closed.wait()
        except TimeoutError:
            os.kill(capsule, signal.SIGKILL)
        finally:
            await lane.close()


_FOLDERS = {
    "HOME": "home",
    "XDG_CONFIG_HOME": "config",
    "XDG_STATE_HOME": "state",
    "XDG_RUNTIME_DIR": "run",
    "XDG_CACHE_HOME": "cache",
    "XDG_DATA_HOME": "data",
    "TMPDIR": "tmp",
}


def _own_folder() -> Path:
    """Make the folder, where a death can be proved if that is anywhere."""
    bases = [base for base in BASES if os.access(base, os.W_OK)] or [tempfile.gettempdir()]
    proved = [base for base in bases if mounts.comm_home_guarantees_fresh_reads(CommHome(base))]
    return Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-demo-", dir=(proved or bases)[0])))


def _play(demo: Demo, headless: float | None) -> int:
    if headless is None:
        print("Starting the demo agents …", flush=True)
    if fault := demo.set_up() or asyncio.run(demo.start_rows()):
        print(f"The demo cannot run here: {fault}", file=sys.stderr)
        return 1
    if headless is not None:
        asyncio.run(demo.run_headless(headless))
    elif not demo.told:
        dashboard = demo.start_dashboard()
        asyncio.run(demo.run(lambda: dashboard.poll() is None))
        return dashboard.returncode or 0
    return 0


def main() -> int:
    """Run the demo; the exit code is the dashboard's, or that of a process ended by the signal that ended this."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--headless", type=float, metavar="SECONDS", help="open no dashboard, and end after so long")
    parser.add_argument("--lock-after", type=float, default=20.0, metavar="SECONDS", help="when one dies with the lock")
    parser.add_argument("--die-in", type=Path, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.die_in:
        _die_with_the_lock(options.die_in)
    if options.headless is None and not (os.isatty(0) and os.isatty(1)):
        print("the demo needs a terminal; --headless SECONDS runs it without one", file=sys.stderr)
        return 2
    demo = Demo(options.lock_after)
    try:
        code = _play(demo, options.headless)
    finally:
        demo.end()
    with suppress(OSError):  # a terminal that was closed takes no word any more
        print("The demo is over, so its agents have now been stopped and its files removed.", flush=True)
    return 128 + demo.told[0] if demo.told else code


if __name__ == "__main__":
    sys.exit(main())
