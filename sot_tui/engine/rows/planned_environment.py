"""Gives a planned task the environment of its planner, without storing a secret.

The variables live in a small process, the keeper, where any later engine can read them. After a reboot, they
are rebuilt from the user's shell, and compared by name with those of the plan.
"""

from __future__ import annotations

import os
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.base.errors import SotError
from sot_tui.engine.rows import agent_shell, environment_origin, launch
from sot_tui.fleet.planned import task_file
from sot_tui.work import project_environment
from sot_tui.work.shell.running import COMMANDS_VARIABLE, SHELL_VARIABLE
from sot_tui.work.shell.variables import NEW_VARIABLE
from sot_tui.work.worktrees import join_names_with_limit

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.planned.task_file import StoredTask
    from sot_tui.work.shell.variables import ShellVariables

KEEPER_POLL_SECS = 10.0
_TOKEN_VARIABLE = "_SOT_KEEPER"  # noqa: S105  (no password)
_KEEPER = """\
import sys, time
sys.stdin.read()
while sys.argv[2].encode() in open(sys.argv[1], "rb").read():
    time.sleep(float(sys.argv[3]))
"""
"""Ends once the task file no longer names it."""


@contextmanager
def keep_environment(
    engine_env: Mapping[str, str], found: ShellVariables, tasks: list[StoredTask]
) -> Iterator[list[StoredTask]]:
    """Yield the tasks with all that they need to find their environment again. Save them inside the block."""
    environ, token = found.environ, os.urandom(8).hex()
    argv = (
        sys.executable,
        "-I",
        "-S",
        "-c",
        _KEEPER,
        task_file.task_file_path(engine_env),
        token,
        str(KEEPER_POLL_SECS),
    )
    keeper = subprocess.Popen(
        argv, env=environ | {_TOKEN_VARIABLE: token}, cwd="/", start_new_session=True,
        stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    choices = ("PATH", "VIRTUAL_ENV", "CONDA_PREFIX", *(table.folder_variable for table in catalog.BUILT_IN.values()))
    kept = task_file.KeptEnvironment(
        keeper.pid,
        token,
        environ[SHELL_VARIABLE] if COMMANDS_VARIABLE in environ else "",
        tuple(sorted(filter(_matters, environ))),
        tuple(sorted(filter(_matters, found.overridden.difference(choices)))),
    )
    variables = tuple((name, environ.get(name, "")) for name in choices if name)
    try:
        yield [task._replace(variables=variables, environment=kept) for task in tasks]
    finally:
        threading.Thread(target=keeper.communicate, name="sot-keeper-reaper", daemon=True).start()


def restore_environment(
    home: CommHome, engine_env: Mapping[str, str], stored: StoredTask
) -> tuple[dict[str, str], str]:
    """Return a task's environment, and how it falls short of the planned one, if it does. It blocks."""
    kept, task = stored.environment, stored.task
    environ = environment_origin.read_capsule_environment(engine_env, kept.pid) if kept.pid else {}
    if environ.pop(_TOKEN_VARIABLE, None) == kept.token:
        found = agent_shell.read_agent_shell(home, environ, task.root, catalog.SHELL.key).variables
        missing = set[str]()
    else:
        found = _rebuild_environment(home, engine_env, stored)
        missing = set(kept.names).difference(found.environ).union(set(kept.set_by_hand) - found.overridden)
    if kept.shell and COMMANDS_VARIABLE not in found.environ:
        return found.environ, found.notes[0] if found.notes else "your shell cannot be asked"
    names = join_names_with_limit(sorted(missing), 4)
    return found.environ, f"it would lack {names}, as set when it was planned" if missing else ""


def find_for_terminal(home: CommHome, engine_env: Mapping[str, str], row: str) -> dict[str, str] | None:
    """Return the environment of the planned task in a terminal, if there is one."""
    with suppress(SotError):
        contents = task_file.read_task_file(home, engine_env)
        for stored in (*contents.tasks, *contents.finished):
            if stored.row == row:
                return restore_environment(home, engine_env, stored)[0]
    return None


def _rebuild_environment(home: CommHome, engine_env: Mapping[str, str], stored: StoredTask) -> ShellVariables:
    kept, chosen, root = stored.environment, dict(stored.variables), stored.task.root
    own = environment_origin.resolve_agent_environment(home, engine_env, 0)
    own = project_environment.strip_other_project_variables(own, stored.task.project) | chosen | {"PWD": root}
    own = {name: value for name, value in own.items() if value or name not in chosen}
    own |= {SHELL_VARIABLE: kept.shell, NEW_VARIABLE: "1"}
    found = agent_shell.read_agent_shell(home, own, root, catalog.SHELL.key).variables
    if not kept.names:  # planned by an earlier release
        return found
    # The planner did not have these, and one of them could choose another provider.
    extra = {name for name in filter(_matters, found.environ) if not project_environment.is_set_by(found.environ, name)}
    environ = {name: found.environ[name] for name in found.environ.keys() - extra.difference(kept.names)}
    return found._replace(environ=environ)


def _matters(name: str) -> bool:
    return launch.is_inherited_variable(name) and not environment_origin.is_session_variable(name)
