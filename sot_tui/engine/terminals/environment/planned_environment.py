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
from sot_tui.engine.terminals.environment import agent_environment, agent_shell, environment_origin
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
"""The keeper's program. It waits until the tasks are saved, and ends once the task file no longer has its token."""


@contextmanager
def keep_environment(
    engine_env: Mapping[str, str], shell_vars: ShellVariables, tasks: list[StoredTask]
) -> Iterator[list[StoredTask]]:
    """Yield the tasks with all that they need to find their environment again. Save them inside the block."""
    environ = shell_vars.environ
    token = os.urandom(8).hex()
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
    choices = (
        "PATH",
        "VIRTUAL_ENV",
        "CONDA_PREFIX",
        *(definition.folder_variable for definition in catalog.BUILT_IN.values()),
    )
    kept = task_file.KeptEnvironment(
        pid=keeper.pid,
        token=token,
        shell=environ[SHELL_VARIABLE] if COMMANDS_VARIABLE in environ else "",
        names=tuple(sorted(filter(_is_user_variable, environ))),
        set_by_hand=tuple(sorted(filter(_is_user_variable, shell_vars.overridden.difference(choices)))),
    )
    variables = tuple((name, environ.get(name, "")) for name in choices if name)
    try:
        yield [task._replace(variables=variables, environment=kept) for task in tasks]
    finally:
        # This closes the keeper's input, which lets it start watching the task file, and reaps it when it ends.
        threading.Thread(target=keeper.communicate, name="sot-keeper-reaper", daemon=True).start()


def restore_environment(
    home: CommHome, engine_env: Mapping[str, str], stored: StoredTask
) -> tuple[dict[str, str], str]:
    """Return a task's environment, and a description of what it lacks compared with the plan, or "". Blocks."""
    kept = stored.environment
    task = stored.task
    environ = environment_origin.read_capsule_environment(engine_env, kept.pid) if kept.pid else {}
    # The token proves that the pid is still the keeper's.
    if environ.pop(_TOKEN_VARIABLE, None) == kept.token:
        shell_vars = agent_shell.read_agent_shell(home, environ, task.root, catalog.SHELL.key).variables
        missing = set[str]()
    else:
        shell_vars = _rebuild_environment(home, engine_env, stored)
        no_longer_set = set(kept.set_by_hand) - shell_vars.overridden
        missing = set(kept.names).difference(shell_vars.environ) | no_longer_set
    if kept.shell and COMMANDS_VARIABLE not in shell_vars.environ:
        return shell_vars.environ, shell_vars.notes[0] if shell_vars.notes else "your shell cannot be asked"
    names = join_names_with_limit(sorted(missing), 4)
    return shell_vars.environ, f"it would lack {names}, as set when it was planned" if missing else ""


def find_for_terminal(home: CommHome, engine_env: Mapping[str, str], row: str) -> dict[str, str] | None:
    """Return the environment of the planned task in a terminal, if there is one."""
    with suppress(SotError):
        contents = task_file.read_task_file(home, engine_env)
        for stored in (*contents.tasks, *contents.finished):
            if stored.row == row:
                return restore_environment(home, engine_env, stored)[0]
    return None


def _rebuild_environment(home: CommHome, engine_env: Mapping[str, str], stored: StoredTask) -> ShellVariables:
    """Rebuild a task's environment after its keeper has gone, from the stored variables and a fresh shell."""
    kept = stored.environment
    chosen = dict(stored.variables)
    root = stored.task.root
    own = environment_origin.resolve_agent_environment(home, engine_env, 0)
    own = project_environment.strip_other_project_variables(own, stored.task.project) | chosen | {"PWD": root}
    # An empty stored value means that the planner did not have the variable.
    own = {name: value for name, value in own.items() if value or name not in chosen}
    own |= {SHELL_VARIABLE: kept.shell, NEW_VARIABLE: "1"}
    shell_vars = agent_shell.read_agent_shell(home, own, root, catalog.SHELL.key).variables
    if not kept.names:  # planned by an earlier release
        return shell_vars
    # The planner did not have these, and one of them could choose another provider.
    extra = {
        name
        for name in filter(_is_user_variable, shell_vars.environ)
        if not project_environment.is_set_by(shell_vars.environ, name)
    }
    environ = {name: shell_vars.environ[name] for name in shell_vars.environ.keys() - extra.difference(kept.names)}
    return shell_vars._replace(environ=environ)


def _is_user_variable(name: str) -> bool:
    return agent_environment.is_inherited_variable(name) and not environment_origin.is_session_variable(name)
