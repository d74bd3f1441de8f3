"""`python -m tools.hook_time [COMMIT] [ROUNDS]`: time each hook at an earlier commit, now, and with psutil.

The three versions take turns, so they share the machine's load. The default commit is the last one that read /proc
directly. The psutil column is the macOS backend running on this machine.
"""

from __future__ import annotations

import compileall
import json
import statistics
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from bench import hooks, verbs

REPOSITORY = Path(__file__).resolve().parents[1]
DEFAULT_COMMIT, DEFAULT_ROUNDS = "ceb4c765", 31
_USE_PSUTIL = "from sot_tui.base import processes; processes.has_procfs = bool"


def build_command(source: Path, setup: str = "pass") -> list[str]:
    """Return a command that runs `sot-tui` from the package in `source`."""
    compileall.compile_dir(source / "sot_tui", quiet=1)
    code = f"import sys; sys.path.insert(0, {str(source)!r}); {setup}; from sot_tui.cli import main; sys.exit(main())"
    return [sys.executable, "-c", code]


def print_times(folder: Path, commit: str, rounds: int) -> None:
    archive = subprocess.check_output(["git", "archive", commit, "sot_tui"], cwd=REPOSITORY)
    subprocess.run(["tar", "-x"], cwd=folder, input=archive, check=True)
    commands = [build_command(folder), build_command(REPOSITORY), build_command(REPOSITORY, _USE_PSUTIL)]
    environ = {**verbs.create_private_home(folder), "CLAUDE_CODE_SESSION_ID": hooks.SESSION}
    project = folder / "project"
    verbs.run_verb(environ, project, "join")
    hooks.write_transcript(transcript := folder / "transcript.jsonl")
    print(f"{'median ms':12}{commit:>10}{'now':>10}{'psutil':>10}{'now/before':>12}")
    for event, fields in hooks.HOOKS:
        stdin = json.dumps({**fields, "transcript_path": str(transcript)}).encode()
        times: list[list[float]] = [[] for _ in commands]
        for _ in range(rounds):
            for command, samples in zip(commands, times, strict=True):
                start = time.perf_counter()
                hooks.run_with_input([*command, "hook", event], environ, project, stdin)
                samples.append((time.perf_counter() - start) * 1000)
        before, now, with_psutil = map(statistics.median, times)
        print(f"{event:12}{before:10.1f}{now:10.1f}{with_psutil:10.1f}{now / before:12.2f}")


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="hook-time-", dir="/tmp") as scratch:
        arguments = dict(enumerate(sys.argv))
        print_times(Path(scratch), arguments.get(1, DEFAULT_COMMIT), int(arguments.get(2, DEFAULT_ROUNDS)))
