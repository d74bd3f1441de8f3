"""Gives a planned task the environment of its planner, without storing a secret.

The variables live in a small process, the keeper, where any later engine can read them. After a reboot,
`kept_environment` rebuilds them.
"""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress

from sot_tui.agents import catalog
from sot_tui.base.errors import SotError
from sot_tui.engine.terminals.environment import agent_shell, environment_origin, kept_environment
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.planned.task_file import StoredTask
lazy from sot_tui.comm.home import CommHome

KEEPER_POLL_SECS = 10.0
_TOKEN_VARIABLE = "_SOT_KEEPER"  # noqa: S105  (no password)
_KEEPER = """\
import sys, time
sys.stdin.read()
while sys.argv[2].encode() in open(sys.argv[1], "rb").read():
    time.sleep(float(sys.argv[3]))
"""
"""The keeper's program. It waits until the tasks are saved, and ends once the task file no longer has its token."""


@contextmanager
def keep_environment(
    engine_env: Mapping[str, str],
    environ: Mapping[str, str],
    record: kept_environment.EnvironmentRecord,
    tasks: list[StoredTask],
) -> Iterator[list[StoredTask]]:
    """Yield the tasks with all that they need to find their environment again. Save them inside the block."""
    token = os.urandom(8).hex()
    argv = (
        sys.executable,
        "-I",
        "-S",
        "-c",
        _KEEPER,
        task_file.TASK_FILE.get_path(engine_env),
        token,
        str(KEEPER_POLL_SECS),
    )
    keeper = subprocess.Popen(
        argv, env={**environ, _TOKEN_VARIABLE: token}, cwd="/", start_new_session=True,
        stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    kept = record.environment.replace(pid=keeper.pid, token=token)
    try:
        yield [task.replace(variables=record.variables, environment=kept) for task in tasks]
    finally:
        # This closes the keeper's input, which lets it start watching the task file, and reaps it when it ends.
        threading.Thread(target=keeper.communicate, name="sot-keeper-reaper", daemon=True).start()


def restore_environment(
    home: CommHome, engine_env: Mapping[str, str], stored: StoredTask
) -> tuple[dict[str, str], str]:
    """Return a task's environment, and a description of what it lacks compared with the plan, or "". Blocks."""
    root = stored.task.root
    environ = read_keeper(engine_env, stored)
    if environ:
        shell_vars = agent_shell.read_agent_shell(home, environ, root, catalog.SHELL.key).variables
        return shell_vars.environ, kept_environment.describe_shell_failure(stored.environment, shell_vars)
    caller = environment_origin.resolve_agent_environment(home, engine_env, 0)
    record = kept_environment.EnvironmentRecord(stored.environment, stored.variables)
    restored = kept_environment.restore_environment(home, record, root, caller)
    return restored.environ, restored.describe_obstacle("planned")


def read_keeper(engine_env: Mapping[str, str], stored: StoredTask) -> dict[str, str]:
    """Return the environment of a task's planner; empty once its keeper has gone."""
    kept = stored.environment
    environ = environment_origin.read_capsule_environment(engine_env, kept.pid) if kept.pid else {}
    # The token proves that the pid is still the keeper's.
    return environ if environ.pop(_TOKEN_VARIABLE, None) == kept.token else {}


def find_task_in_terminal(home: CommHome, engine_env: Mapping[str, str], row: str) -> StoredTask | None:
    with suppress(SotError):
        contents = task_file.TASK_FILE.load(home.disk, engine_env)
        return next((stored for stored in (*contents.tasks, *contents.finished) if stored.row == row), None)
    return None
