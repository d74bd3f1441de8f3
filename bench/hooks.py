"""The run time of hooks, compared with an empty Python program. Agents run them on every event of every turn."""

import json
import subprocess
import sys
import uuid
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from bench.shared.measure import BARE_PYTHON, Figure
from bench.verbs import COMMAND, create_private_home, run_verb
from sot_tui.base import paths
from sot_tui.hooks import status_line

SESSION = "bench"
_STATUS_LINE_RUNS = 50
_STATUS_LINE_BYTES = 1400
HOOKS: tuple[tuple[str, dict[str, object]], ...] = (
    ("prompt", {"prompt": "numbers please"}),
    ("heartbeat", {"tool_name": "Bash", "tool_input": {"command": "ls"}, "tool_response": "x" * 10_000}),
    ("after-tool", {"session_id": SESSION, "tool_name": "Bash", "tool_input": {"command": "ls"}}),
    ("blocked", {"tool_use_id": "t", "tool_input": {"questions": [{"question": "which?"}]}}),
    ("subagent", {"tool_name": "Bash", "agent_id": "a", "tool_input": {"command": "comm-poll.sh"}}),
    ("stop", {"stop_hook_active": False, "last_assistant_message": "SITREP: done"}),
)
_TIMED_EVENTS = {"prompt", "after-tool", "stop"}


def figures(folder: Path) -> Iterator[Figure]:
    """Yield a figure for each hook that every turn runs, with two agents registered on this machine."""
    environ = {**create_private_home(folder), "CLAUDE_CODE_SESSION_ID": SESSION}
    project = folder / "project"
    run_verb(environ, project, "join")
    transcript = folder / "transcript.jsonl"
    write_transcript(transcript)
    baseline = partial(run_with_input, [sys.executable, "-I", "-c", "pass"], environ, project, b"")
    for event, fields in HOOKS:
        if event not in _TIMED_EVENTS:
            continue
        stdin = json.dumps({**fields, "transcript_path": str(transcript)}).encode()
        ours = partial(run_with_input, [COMMAND, "hook", event], environ, project, stdin)
        yield Figure(f"hook {event}, start to exit", ours, baseline, 1, "", peer=BARE_PYTHON)
    yield _status_line_figure(folder / "status")


def _status_line_figure(folder: Path) -> Figure:
    """Compare the status line with a shell that does nothing, on input of the real size."""

    def run_repeatedly(command: str) -> None:
        for _ in range(_STATUS_LINE_RUNS):
            subprocess.run(["/bin/sh", "-c", command], input=stdin, stdout=subprocess.PIPE, check=True)

    environ = {"XDG_STATE_HOME": str(folder)}
    session = str(uuid.uuid4())
    Path(paths.usage_data_folder(environ)).mkdir(parents=True)
    fields = {"session_id": session, "context_window": {"used_percentage": 42}}
    stdin = json.dumps(fields).ljust(_STATUS_LINE_BYTES).encode() + b"\n"
    ours = partial(
        run_repeatedly, status_line.with_status_line_installed({}, environ, session)[status_line.KEY]["command"]
    )
    baseline = partial(run_repeatedly, ":")
    return Figure("status line, start to exit", ours, baseline, _STATUS_LINE_RUNS, "", peer="sh -c :")


def write_transcript(transcript: Path) -> None:
    """Write the transcript of a turn with a hundred tool calls."""
    user = {"type": "user", "message": {"role": "user", "content": "go"}}
    result = {"type": "user", "message": {"role": "user", "content": [{"type": "tool_result", "content": "x" * 5000}]}}
    text = {"type": "assistant", "message": {"role": "assistant", "content": [{"type": "text", "text": "on with it"}]}}
    transcript.write_text("".join(json.dumps(line) + "\n" for line in (user, *[text, result] * 100)))


def run_with_input(command: list[str], environ: dict[str, str], cwd: Path, stdin: bytes) -> None:
    subprocess.run(command, env=environ, cwd=cwd, input=stdin, stdout=subprocess.DEVNULL, check=True)
