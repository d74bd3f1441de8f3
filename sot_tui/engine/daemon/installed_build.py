"""Notices that the installation this process runs from holds a new build, and restarts the process with that build.

An installer replaces files over several seconds, and may remove the whole environment first. So a change counts only
once the files have settled, and a child process has loaded all of the new code. That child runs this module, so every
build must keep the module's name and its output.
"""

import asyncio
import json
import os
import sys
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import NoReturn

from msgspec.structs import asdict

from sot_tui.base import about, preload, processes, runner
from sot_tui.base.records import Record
from sot_tui.engine.executors import SingleThreadExecutor
from sot_tui.engine.service_supervisor import wait_for_next_poll
from sot_tui.setup.libraries import describe_library_conflict

POLL_SECS = 2.0
_PROBE_TIMEOUT_SECS = 120.0
_MAX_RETRY_SECS = 900.0
_INSTALLER_SECS = 30.0
_PROGRAMS = {"sot-tui": "sot_tui.cli.dashboard", "sotd": "sot_tui.sotd"}
"""Each program, and the module from which its long-running part is reached."""


class _Stamp(Record):
    """What changes with every installation, and with every commit in a clone. It is cheap to read."""

    version: str
    written_ns: tuple[int | None, ...]
    """When the package and the program were written; None for one that is missing."""


async def wait_for_new_build(can_restart: Callable[[], bool] = lambda: True) -> str:
    """Return the version of a newer build once it is installed, is known to start, and `can_restart()` is true.

    It goes on waiting after an uninstall or a downgrade, and while the new build is broken.
    """
    thread = SingleThreadExecutor("installed-build")
    try:
        running = await thread.run(about.get_running_build)
        # The files may have been replaced since this process started.
        stamp = (await thread.run(_read_stamp)).replace(version=running.version)
        installed: about.Build | None = None
        is_new = False
        probe_at = float("inf")
        retry_secs = POLL_SECS
        clock = asyncio.get_running_loop().time
        while True:
            await wait_for_next_poll(POLL_SECS)
            previous, stamp = stamp, await thread.run(_read_stamp)
            if stamp != previous:
                is_new = False
                retry_secs = POLL_SECS
                probe_at = clock() + POLL_SECS / 2
            elif installed and is_new and can_restart():
                return installed.version
            elif clock() >= probe_at:
                installed = await thread.run(_probe_installed_build)
                is_new = installed is not None and _replaces(installed, running)
                # A build that fails is tried again, since its libraries may be installed after it.
                retry_secs = min(retry_secs * 2, _MAX_RETRY_SECS)
                probe_at = float("inf") if installed else clock() + retry_secs
    finally:
        await thread.close(0.1)


def restart_if_replaced() -> None:
    """Become the new build if an upgrade has replaced the files that this process was loading. Otherwise return."""
    if _read_stamp().version != about.get_package_version():
        with suppress(OSError):  # also a timeout, as after an uninstall
            asyncio.run(asyncio.wait_for(wait_for_new_build(), _INSTALLER_SECS))
            exec_installed_build(os.environ)


def get_restart_command() -> list[str]:
    """Return the command line that started this process. After an upgrade, it starts the new build."""
    if os.path.basename(sys.argv[0]) in _PROGRAMS:
        return list(sys.argv)  # without the interpreter, so that the process keeps its name
    return [sys.executable, *sys.orig_argv[1:]]


def exec_installed_build(environ: Mapping[str, str]) -> NoReturn:
    """Replace this process with the installed build, keeping its pid, folder and arguments. Raises OSError."""
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # closed or missing
            stream.flush()
    command = get_restart_command()
    os.execve(command[0], command, environ)  # noqa: S606  (our own program)


def reap_inherited_children() -> None:
    """Wait for the children that the previous build has left, or they would end as zombies. Call it before any fork."""

    def reap(pid: int) -> None:
        with suppress(ChildProcessError):
            os.waitpid(pid, 0)

    for pid in processes.list_children(os.getpid()):
        threading.Thread(target=reap, args=(pid,), name="sot-reaper", daemon=True).start()


def _replaces(installed: about.Build, running: about.Build) -> bool:
    """Return whether a process should move to a build that was just installed. If neither is older, it should."""
    if installed == running:
        return not installed.commit_time  # builds that were made without git all look the same
    return not installed.is_older_than(running)


def _read_stamp() -> _Stamp:
    written_ns = tuple(map(_read_modification_time, (about.__file__, get_restart_command()[0])))
    return _Stamp(about.format_version(about.read_build_commit()), written_ns)


def _read_modification_time(path: str) -> int | None:
    try:
        return os.stat(path).st_mtime_ns
    except OSError:
        return None


def _probe_installed_build() -> about.Build | None:
    """Load the installed code in a child process, and return its build; None if it is missing or does not load."""
    if not runner.run_and_capture_stdout([get_restart_command()[0], "--version"], _PROBE_TIMEOUT_SECS):
        return None
    output = runner.run_and_capture_stdout([sys.executable, "-P", "-m", __name__], _PROBE_TIMEOUT_SECS)
    try:
        report = json.loads(output)
        return about.Build(report["version"], report["commit_time"])
    except ValueError, LookupError, TypeError:
        return None


def _load_and_report_build() -> None:
    if conflict := describe_library_conflict():
        sys.exit(conflict)
    for module in _PROGRAMS.values():
        preload.import_reachable_modules(module)
    json.dump(asdict(about.get_running_build()), sys.stdout)


if __name__ == "__main__":
    _load_and_report_build()
