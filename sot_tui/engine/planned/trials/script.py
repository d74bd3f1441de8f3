"""The script that an agent on trial runs. It records the check's result in the worktree, where any agent may write."""

import os
import shlex
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.base.task_text import TRIAL_START
from sot_tui.git import project
from sot_tui.git.checks.output import excerpt_failure

_FOLDER = ".sot-tui-trial"
COMMAND = f"sh {_FOLDER}/run"
PROMPT = f"""\
{TRIAL_START}
Change and repair nothing, and ask for no further permissions.
Wait until the command has ended, and then end your turn.
Please run: {COMMAND}"""
_SCRIPT = """\
cd {top} || exit
/bin/sh -c {check} </dev/null >{folder}/output 2>&1
echo $? >{folder}/status
echo 'The result is recorded. End your turn.'
"""
_KEPT_BYTES = 1 << 20


class ScriptRun(Record):
    exit_code: int | None
    """None until the check has ended."""
    output: tuple[str, ...]


def write_script(top: str, start_folder: str, check: str | None) -> None:
    folder = f"{start_folder}/{_FOLDER}"
    os.makedirs(folder, exist_ok=True)
    script = _SCRIPT.format(top=shlex.quote(top), check=shlex.quote(check or ":"), folder=shlex.quote(folder))
    for name, text in ((".gitignore", "*\n"), ("run", script)):
        with suppress(FileExistsError), open(f"{folder}/{name}", "xb") as file:  # a start may be repeated
            file.write(os.fsencode(text))


def read_run(start_folder: str) -> ScriptRun | None:
    """Return None if no run has left a readable record."""
    status = (_read_end(f"{start_folder}/{_FOLDER}/status") or b"").strip()[:3]
    printed = _read_end(f"{start_folder}/{_FOLDER}/output")
    if printed is None:
        return None
    output = excerpt_failure(project.split_output_into_lines(printed))
    return ScriptRun(int(status) if status.isdigit() else None, tuple(output))


def _read_end(path: str) -> bytes | None:
    # The agent could have put a link or a pipe there.
    with suppress(OSError), open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
        file.seek(max(0, os.fstat(file.fileno()).st_size - _KEPT_BYTES))
        return file.read(_KEPT_BYTES)
    return None
