"""The status line against a shell that does nothing, with input made from the documented fields, of the real size."""

from __future__ import annotations

import json
import subprocess
import uuid
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from bench.shared.measure import Figure
from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.hooks import status_line

if TYPE_CHECKING:
    from collections.abc import Iterator

_RUNS, _BYTES = 50, 1400


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the one figure."""
    environ = {"XDG_STATE_HOME": str(folder)}
    Path(usage_folder(environ)).mkdir(parents=True)
    said = {"session_id": str(uuid.uuid4()), "context_window": {"used_percentage": 42}}
    run = partial(_run, json.dumps(said).ljust(_BYTES).encode() + b"\n")
    ours = partial(run, status_line.with_status_line({}, environ, str(said["session_id"]))[status_line.KEY]["command"])
    yield Figure("status line, start to exit", ours, partial(run, ":"), _RUNS, "<= 2", peer="sh -c :")


def _run(given: bytes, command: str) -> None:
    for _ in range(_RUNS):
        subprocess.run(["/bin/sh", "-c", command], input=given, stdout=subprocess.PIPE, check=True)
