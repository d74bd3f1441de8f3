"""The run time of subcommands, compared with an empty Python program. Hooks pay this cost on every turn."""

import os
import subprocess
import sys
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.shared.daemon import PrivateDaemon
from bench.shared.measure import BARE_PYTHON, Figure
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import mounts, registry
from sot_tui.comm.home import CommHome, ensure_comm_home

_ROUNDS = 15
_AGENTS = 60
_IDLE_AGENT = """\
import json, os, signal, uuid
folder = os.path.expanduser("~/.claude/sessions")
os.makedirs(folder, exist_ok=True)
with open(f"{folder}/{os.getpid()}.json", "w") as file:
    json.dump({"sessionId": str(uuid.uuid4()), "cwd": os.getcwd(), "status": "idle"}, file)
os.write(1, b"\\x1b]7501;state=idle:app=claude-code\\a")
signal.pause()
"""
COMMAND = os.path.join(os.path.dirname(sys.executable), "sot-tui")
_VERBS = (("send", "@other", "numbers please"), ("poll",), ("list",))


def figures(folder: Path) -> Iterator[Figure]:
    """Yield a figure for each subcommand, with two agents registered on this machine."""
    environ = create_private_home(folder)
    project = folder / "project"
    run_verb(environ, project, "join")
    baseline = partial(_run_quietly, [sys.executable, "-I", "-c", "pass"], environ, project)
    for arguments in _VERBS:
        ours = partial(run_verb, environ, project, *arguments)
        yield Figure(f"sot-tui {arguments[0]}, start to exit", ours, baseline, 1, "", rounds=_ROUNDS, peer=BARE_PYTHON)
    yield from _list_figures_with_daemon(folder / "daemon")


def _list_figures_with_daemon(folder: Path) -> Iterator[Figure]:
    """Time `list` while it takes the fleet of a daemon with idle agents."""
    folder.mkdir()
    (folder / "idle").write_text(_IDLE_AGENT)
    labels = [f"idle-{number}" for number in range(_AGENTS)]
    daemon = PrivateDaemon(folder, dict.fromkeys(labels, str(folder / "idle")))
    try:
        for label in labels:
            daemon.create_terminal(label, "claude")
        daemon.wait_until_terminals_ready()
        ours = partial(run_verb, daemon.environ, folder, "list")
        baseline = partial(_run_quietly, [sys.executable, "-I", "-c", "pass"], daemon.environ, folder)
        name = f"sot-tui list, a daemon with {_AGENTS} agents"
        yield Figure(name, ours, baseline, 1, "", rounds=_ROUNDS, peer=BARE_PYTHON)
    finally:
        daemon.close()


def create_private_home(folder: Path) -> dict[str, str]:
    """Create a project folder and a registry with one online agent, @other. Return the environment that uses them."""
    for name in ("project", "home"):
        (folder / name).mkdir(parents=True)
    home = CommHome(str(folder / "comm"))
    ensure_comm_home(home)
    mounts.write_lock_manager_file_if_hub(home, named_hub=True)

    def add_other(current: registry.Registry) -> bool:
        current.entries_by_handle["other"] = {
            "host": "box",
            "workspace_id": "",
            "last_seen": format_timestamp(home.clock.now()),
        }
        return True

    result = registry.update_registry(home, add_other, registry.RegistryLockTimeout.RULED)
    assert isinstance(result, registry.RegistryWriteSucceeded), result
    return {"PATH": os.defpath, "HOME": str(folder / "home"), "SOT_COMM_HOME": home.path, "LANG": "C.UTF-8"}


def run_verb(environ: dict[str, str], cwd: Path, *arguments: str) -> None:
    """Run a sot-tui subcommand and discard its output. Raise if it fails."""
    _run_quietly([COMMAND, *arguments], environ, cwd)


def _run_quietly(command: list[str], environ: dict[str, str], cwd: Path) -> None:
    quiet = subprocess.DEVNULL
    subprocess.run(command, env=environ, cwd=cwd, stdin=quiet, stdout=quiet, check=True)
