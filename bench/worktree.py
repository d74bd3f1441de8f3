"""From `Ctrl+S` in the form to a ready worktree, beside `git worktree add` and the same set-up by hand.

The project has 1,000 files and a `.env`, and its set-up creates a venv. The worktree is ready when the chosen program
starts in it. The target is 1.1 times the steps by hand, plus half a second.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path
from typing import Any

from bench.claude import SETTLE_SECS, private_machine
from bench.shared.measure import Figure
from tests.support.polling import until
from tests.system.live.fake_api import FakeModelApi

_SETUPS = {"an empty venv": "python3 -m venv --without-pip .venv", "a venv with pip": "python3 -m venv .venv"}
_ALLOWANCE_SECS = 0.45
"""Added to the peer, so that the target's factor makes it half a second."""
_numbers = count()


def figures(folder: Path) -> Iterator[Figure]:
    search_path = os.pathsep.join([str(folder / "bin"), os.path.dirname(sys.executable), os.environ["PATH"]])
    with FakeModelApi() as api, private_machine(folder, api, search_path) as machine:
        project = _Project(machine)
        for label, command in _SETUPS.items():
            project.set_up_with(command)
            name = f"Ctrl+S to a worktree with {label}"
            peer = f"by hand, plus {_ALLOWANCE_SECS} s"
            yield Figure(name, project.start_from_form, project.start_by_hand, 1, "<= 1.1", rounds=5, peer=peer)


class _Project:
    def __init__(self, machine: Any) -> None:
        self._machine = machine
        self._ready = machine.folder / "ready"
        files = {f"m{number}.py": "" for number in range(1000)} | {".gitignore": ".env\n.venv\n", ".env": "KEY=1\n"}
        for name, text in files.items():
            (machine.project / name).write_text(text)
        self._run("git add . && git -c user.name=bench -c user.email=bench@example.org commit -qm First")
        # In place of the agent, whose own start the figure "Ctrl+S in the form to the task at the model" covers.
        agent = machine.folder / "bin/claude"
        agent.parent.mkdir()
        agent.write_text(f"#!/bin/sh\ntest -e .env && test -e .venv/bin/python && touch {self._ready} && exec cat\n")
        agent.chmod(0o755)
        self._dashboard = machine.start_in_tmux("sot-tui")
        self._dashboard.wait_for_text("m messages")
        until(lambda: machine.ask("ping"))  # the first frame comes before the engine listens
        self._setup = ""

    def set_up_with(self, command: str) -> None:
        machine = self._machine
        root = str(self._machine.project)
        self._setup = command
        self._ready.unlink(missing_ok=True)
        machine.run_engine_command("save_project_settings", folder=root, answer={"copy": ".env", "setup": command})
        # After this, the form proposes a worktree.
        machine.run_engine_command("create_row", label="", root=root, worktree=f"n{next(_numbers)}")
        until(self._ready.exists)

    def start_from_form(self) -> float:
        self._ready.unlink()
        self._dashboard.type("n")
        self._dashboard.wait_for_text("in a new worktree")
        time.sleep(SETTLE_SECS)
        began = time.time()
        self._dashboard.type("\x13")
        until(self._ready.exists, self._dashboard.text)
        return float(self._ready.stat().st_mtime - began)

    def start_by_hand(self) -> float:
        time.sleep(SETTLE_SECS)
        began = time.time()
        path = f"../by-hand-{next(_numbers)}"
        self._run(f"git worktree add -q {path} && cp .env {path} && cd {path} && {self._setup}")
        return time.time() - began + _ALLOWANCE_SECS

    def _run(self, command: str) -> None:
        subprocess.run(["/bin/sh", "-c", command], cwd=self._machine.project, check=True)
