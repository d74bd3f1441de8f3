"""Chooses a new agent's environment variables, which normally come from the process that requested the agent.

The daemon's own environment may be days old, so it is used only when no local process made the request. Under a service
manager, or for a request over ssh, it is completed from the login shell. Environments hold secrets, so they are never
sent, logged or stored.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import paths, processes, runner
from sot_tui.session import user_check
from sot_tui.setup.services import LAUNCHD_LABEL

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome

COMMAND_TIMEOUT_SECS = 4.0
"""How long a login shell or tmux may take to answer."""
_PATH_VARIABLES = frozenset({"HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"})
"""These variables and `SOT_*` locate our files, so a row must have the same values as its daemon."""
_SET_BY_AGENTS = user_check.AGENT_VARIABLES - {processes.ROW_VARIABLE}
_MARKER = "--sot-tui-environment--"
_OUTPUT_LIMIT = 1 << 22


def resolve_agent_environment(home: CommHome, engine_env: Mapping[str, str], caller_pid: int) -> dict[str, str]:
    """Return the environment for an agent requested by process `caller_pid`, or by the engine itself if that is 0."""
    resolved = _read_caller_environment(engine_env, caller_pid) or dict(engine_env)
    if _runs_under_service_manager(resolved) or is_non_login_ssh_session(resolved):
        resolved = _read_login_environment(home, resolved)
    if "TMUX" in resolved and "SSH_AUTH_SOCK" in resolved and not os.path.exists(resolved["SSH_AUTH_SOCK"]):
        resolved |= _read_ssh_auth_sock_from_tmux(resolved)
    fixed = set[str]()
    if processes.ROW_VARIABLE in resolved:  # do not inherit the calling row's account and agent settings
        fixed.add(catalog.DEFAULT.folder_variable)
        fixed.update(
            name
            for table in custom_agents.load_agent_definitions(home.disk, engine_env).tables.values()
            for name, _ in table.environment
        )
    return _override_with_engine_variables(resolved, engine_env, fixed)


def select_choices(environ: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the variables that choose programs and accounts, empty if unset. They hold no secret, so may be stored."""
    names = ("PATH", "VIRTUAL_ENV", "CONDA_PREFIX", *(table.folder_variable for table in catalog.BUILT_IN.values()))
    return tuple((name, environ.get(name, "")) for name in names if name)


def restore_choices(environ: Mapping[str, str], choices: tuple[tuple[str, str], ...]) -> dict[str, str]:
    chosen = dict(choices)
    return {name: value for name, value in {**environ, **chosen}.items() if value or name not in chosen}


def read_capsule_environment(engine_env: Mapping[str, str], pid: int) -> dict[str, str]:
    """Return the environment of a terminal host process that an earlier engine started; empty if it cannot be read."""
    resolved = processes.read_environment(pid) or {}
    return resolved and _override_with_engine_variables(resolved, engine_env, set())


def _override_with_engine_variables(
    resolved: Mapping[str, str], engine_env: Mapping[str, str], extra_names: set[str]
) -> dict[str, str]:
    fixed = {*_PATH_VARIABLES, *extra_names, *(name for name in (*engine_env, *resolved) if name.startswith("SOT_"))}
    return {name: resolved[name] for name in resolved.keys() - fixed} | {
        name: engine_env[name] for name in engine_env.keys() & fixed
    }


def _read_caller_environment(engine_env: Mapping[str, str], caller_pid: int) -> dict[str, str]:
    """Return the environment of the process that requested a new agent.

    If that process is a tool that another agent ran, return that agent's own environment instead. The new agent then
    does not inherit the variables that are meant only for tools.
    """
    resolved = processes.read_environment(caller_pid) or {}
    if not _has_same_home_folder(resolved, engine_env):
        return {}
    if _SET_BY_AGENTS.isdisjoint(resolved):
        return resolved
    ancestor_envs = (processes.read_environment(pid) or {} for pid in processes.iter_ancestors(caller_pid))
    return next(
        (env for env in ancestor_envs if _SET_BY_AGENTS.isdisjoint(env) and _has_same_home_folder(env, engine_env)),
        resolved,
    )


def _has_same_home_folder(resolved: Mapping[str, str], engine_env: Mapping[str, str]) -> bool:
    return "HOME" in resolved and os.path.realpath(resolved["HOME"]) == os.path.realpath(paths.home_folder(engine_env))


def is_non_login_ssh_session(environ: Mapping[str, str]) -> bool:
    """Return whether this is the environment of `ssh HOST COMMAND`, for which no login profile has run."""
    return "SSH_CONNECTION" in environ and not {"SSH_TTY", "TMUX", "STY"} & environ.keys()


def _runs_under_service_manager(environ: Mapping[str, str]) -> bool:
    by_systemd = "NOTIFY_SOCKET" in environ or ("INVOCATION_ID" in environ and "TERM" not in environ)
    return by_systemd or environ.get("XPC_SERVICE_NAME") == LAUNCHD_LABEL


def _read_login_environment(home: CommHome, environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment after the user's login profile has run; unchanged if the shell fails or hangs."""
    try:
        resolved = _parse_environment(_run_login_shell(home, environ, home.clock.monotonic() + COMMAND_TIMEOUT_SECS))
    except OSError:
        resolved = {}
    if "PATH" not in resolved:
        return dict(environ)
    folders = f"{resolved['PATH']}:{environ.get('PATH', os.defpath)}".split(":")  # /etc/profile may have reset it
    return resolved | {"PATH": ":".join(dict.fromkeys(folders))}


def _run_login_shell(home: CommHome, environ: Mapping[str, str], deadline: float) -> bytes:
    shell, command = environ.get("SHELL") or "/bin/sh", f"echo {_MARKER}; /usr/bin/env -0; echo {_MARKER}"
    argv = [shell, "-l", "-i", "-c", command]
    if shell.endswith("csh"):  # csh accepts -l only as its sole argument
        argv = ["/bin/sh", "-c", 'echo "$1" | "$0" -l', shell, command]
    marker, output, devnull = f"{_MARKER}\n".encode(), b"", subprocess.DEVNULL
    with subprocess.Popen(
        argv, env=environ, cwd=paths.home_folder(environ), start_new_session=True,
        stdin=devnull, stdout=subprocess.PIPE, stderr=devnull,
    ) as process:  # fmt: skip
        # Read up to the second marker, not to EOF: a process started by the profile may keep the pipe open.
        while process.stdout and len(output) < _OUTPUT_LIMIT and (remaining := deadline - home.clock.monotonic()) > 0:
            ready = select.select([process.stdout], [], [], remaining)[0]
            if not ready or not (chunk := os.read(process.stdout.fileno(), 1 << 16)):
                break
            output += chunk
            if b"\0" + marker in output:
                process.kill()
                return output.partition(b"\0" + marker)[0].partition(marker)[2]
        runner.signal_process_group(process.pid, signal.SIGKILL)
    return b""


def _read_ssh_auth_sock_from_tmux(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the SSH_AUTH_SOCK that tmux has recorded for the latest login.

    A dashboard in tmux outlives the login that started it, so its own value may be out of date.
    """
    line = runner.run_and_capture_stdout(
        ["tmux", "show-environment", "SSH_AUTH_SOCK"], COMMAND_TIMEOUT_SECS, env=environ
    )
    return {name: path for name, path in _parse_environment(os.fsencode(line)).items() if os.path.exists(path)}


def _parse_environment(data: bytes) -> dict[str, str]:
    pairs = (os.fsdecode(pair).partition("=") for pair in data.split(b"\0"))
    return {name: value for name, equals, value in pairs if name and equals}
