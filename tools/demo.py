#!/usr/bin/env python3
"""`make demo`: open the dashboard on simulated agents in real terminals, and on a night's list of tasks.

    tools/demo.py                           open the dashboard: Codex reviews Claude Code's work, then more agents come
    tools/demo.py --headless 60             run them for 60 seconds without the dashboard
    tools/demo.py --lock-after 5            seconds of quiet in the registry until a process dies holding its lock (2)

The dashboard starts first, and the agents arrive while the user looks. So this file imports nothing slow.

Everything is in one temporary folder: comm home, state root, runtime folder, settings, HOME and the projects. None of
the user's files are read or written. However the demo ends, its processes are stopped and the folder is removed.
"""

import argparse
import fcntl
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

import demo_night
from demo_agent import HOST

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.comm import mounts
from sot_tui.comm.home import CommHome, ensure_comm_home
from sot_tui.identity import ancestry

TOOLS = Path(__file__).resolve().parent
TEMP_FOLDERS = ("/tmp", "/dev/shm")  # noqa: S108  (a private folder is created in one of them)
"""Candidates for the demo's parent folder. One in which a dead process's lock can be cleared is preferred."""
SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
EXIT_GRACE_SECS = 3.0
"""How long the dashboard may take to exit before it is killed."""
_REMOVED_ENV_PREFIXES = (
    "SOT_",
    "COMM_",
    "CLAUDE",
    "CODEX",
    "COPILOT",
    "GEMINI",
    "DBUS_",
    "STEWARD_",
    "GIT_",
    "GH_",
    "GITHUB_",
    "ZDOTDIR",
    "HISTFILE",
    "XDG_",
)
"""Variables that would make a demo agent act as the session that started the demo, or use the user's own files."""


class Demo:
    """One run of the demo, with its folder and its processes."""

    def __init__(self, lock_quiet_secs: float) -> None:
        self.received_signals: list[int] = []
        self._lock_quiet_secs = lock_quiet_secs
        self._dashboard: subprocess.Popen[bytes] | None = None
        self._alive_descriptor = -1
        """A locked file that tells the agents that the demo still runs. The kernel unlocks it when this process exits.
        """
        for number in SIGNALS:
            signal.signal(number, lambda received, _: self.received_signals.append(received))
        self.folder = _create_demo_folder()
        self.home = CommHome(f"{self.folder}/comm")
        self._project = self.folder / "home/src" / demo_night.PROJECT
        """Where the dashboard opens, and so where it proposes to start an agent or a list."""

    def set_up(self) -> None:
        """Create the folders and set the environment. Raises SotError."""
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
        (self.folder / "home/.codex").mkdir()
        (self.folder / "home/.gitconfig").write_text("[user]\nname = Demo\nemail = demo@example.com\n", "utf-8")
        self._project.mkdir(parents=True)
        self._alive_descriptor = os.open(self.folder / "alive", os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        fcntl.flock(self._alive_descriptor, fcntl.LOCK_EX)
        settings = self.folder / _FOLDERS["XDG_CONFIG_HOME"] / "sot"
        settings.mkdir()
        # The agents end with the demo, so no daemon needs to stay behind. With the usual number of places, the
        # night's tasks would wait for the day's agents.
        (settings / "tui.toml").write_text('on_leave = "never"\nmax_working = 20\n', encoding="utf-8")
        self._describe_agents(settings / "agents")
        os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ.get('PATH', os.defpath)}"
        ensure_comm_home(self.home)
        if error := mounts.write_lock_manager_file_if_hub(self.home, named_hub=True).error:
            raise RefusedError(error)

    def _describe_agents(self, agents_folder: Path) -> None:
        """Write the agent files that make the engine start the simulated Claude Code and Codex."""
        python = _to_toml(sys.executable)
        start = _to_toml(["-E", "-s", "-X", "utf8", str(TOOLS / "demo_claude.py"), str(self.folder)])
        agents_folder.mkdir()
        (agents_folder / "claude.toml").write_text(f"program = {python}\nstart = {start}\n", encoding="utf-8")
        # Where there is no /proc, the engine looks for a thread only in processes with this name.
        (self.folder / "codex").symlink_to(TOOLS / "demo_codex.py")
        program = _to_toml(str(TOOLS / "demo_codex.sh"))
        variables = f"DEMO_PYTHON = {python}\nDEMO_FOLDER = {_to_toml(str(self.folder))}\n"
        (agents_folder / "codex.toml").write_text(f"program = {program}\n[environment]\n{variables}", encoding="utf-8")

    def run_with_dashboard(self) -> int:
        """Open the dashboard and play the demo until it closes. Return its exit code."""
        command = [sys.executable, str(TOOLS / "demo_dashboard.py")]
        dashboard = self._dashboard = subprocess.Popen(command, cwd=self._project)
        # A dashboard that an agent has started is read-only, so it runs no engine.
        is_read_only = bool(ancestry.explain_why_process_is_not_user(self.home, os.getpid()))
        self._play(lambda: dashboard.poll() is None, hosts_engine=is_read_only)
        return dashboard.returncode or 0

    def run_headless(self, seconds: float) -> None:
        print(f"comm home: {self.home.path}", flush=True)
        deadline = time.monotonic() + seconds
        self._play(lambda: time.monotonic() < deadline, hosts_engine=True)

    def _play(self, is_running: Callable[[], bool], *, hosts_engine: bool) -> None:
        import asyncio  # noqa: PLC0415  (slow: after the dashboard has started)

        import demo_play  # noqa: PLC0415  (see above)

        def goes_on() -> bool:
            return is_running() and not self.received_signals

        asyncio.run(demo_play.play(self.home, self._lock_quiet_secs, goes_on, hosts_engine=hosts_engine))

    def has_dashboard_quit(self) -> bool:
        """Return whether the dashboard has ended by itself, or does so in a moment."""
        if self._dashboard is None:
            return False
        with suppress(subprocess.TimeoutExpired):
            self._dashboard.wait(EXIT_GRACE_SECS)
        return self._dashboard.returncode is not None

    def clean_up(self) -> None:
        """End all processes and remove the demo's folder."""
        for number in SIGNALS:
            signal.signal(number, signal.SIG_IGN)
        import asyncio  # noqa: PLC0415  (slow: after the dashboard has started)

        import demo_play  # noqa: PLC0415  (see above)

        if self._dashboard is not None and self._dashboard.poll() is None:
            self._dashboard.terminate()
        if self._alive_descriptor >= 0:
            os.close(self._alive_descriptor)
        asyncio.run(demo_play.end_terminals(self.home))
        if self._dashboard is not None and not self.has_dashboard_quit():
            self._dashboard.kill()
            self._dashboard.wait()
        asyncio.run(demo_play.end_terminals(self.home))  # a terminal that was starting had no socket the first time
        demo_play.wait_for_workers(self.home)
        shutil.rmtree(self.folder, ignore_errors=True)


_FOLDERS = {
    "HOME": "home",
    "XDG_CONFIG_HOME": "config",
    "XDG_STATE_HOME": "state",
    "XDG_RUNTIME_DIR": "run",
    "XDG_CACHE_HOME": "cache",
    "XDG_DATA_HOME": "data",
    "TMPDIR": "tmp",
}


def _to_toml(value: str | list[str]) -> str:
    return json.dumps(value, ensure_ascii=False)


def _create_demo_folder() -> Path:
    """Create the demo's folder, if possible on a file system where a dead process's lock can be cleared."""
    bases = [base for base in TEMP_FOLDERS if os.access(base, os.W_OK)] or [tempfile.gettempdir()]
    suitable = [base for base in bases if mounts.comm_home_guarantees_fresh_reads(CommHome(base))]
    return Path(os.path.realpath(tempfile.mkdtemp(prefix="sot-demo-", dir=(suitable or bases)[0])))


def _run_demo(demo: Demo, headless: float | None) -> int:
    demo.set_up()
    if headless is None:
        return demo.run_with_dashboard()
    demo.run_headless(headless)
    return 0


def main() -> int:
    """Run the demo. Return the dashboard's exit code, or 128 plus the number of the signal that ended the demo."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--headless", type=float, metavar="SECONDS", help="run this long, without the dashboard")
    parser.add_argument("--lock-after", type=float, default=2.0, metavar="SECONDS", help="delay of the dead lock")
    options = parser.parse_args()
    if options.headless is None and not (os.isatty(0) and os.isatty(1)):
        print("the demo needs a terminal; --headless SECONDS runs it without one", file=sys.stderr)
        return 2
    demo = Demo(options.lock_after)
    code = 0
    failure = ""
    try:
        code = _run_demo(demo, options.headless)
    except SotError as error:
        if not demo.has_dashboard_quit():  # a dashboard that is closing refuses the agents that are still to start
            failure = error.message
    finally:
        demo.clean_up()
    if failure:
        print(f"The demo cannot run here: {failure}", file=sys.stderr)
        return 1
    with suppress(OSError):  # the terminal may have been closed
        print("The demo is over, so its agents have now been stopped and its files removed.", flush=True)
    return 128 + demo.received_signals[0] if demo.received_signals else code


if __name__ == "__main__":
    sys.exit(main())
