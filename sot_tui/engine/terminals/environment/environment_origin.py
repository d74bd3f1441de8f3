"""Chooses a new agent's environment variables, which normally come from the process that requested the agent.

The daemon's own environment may be days old, so it is used only when no local process made the request. Under a service
manager, or for a request over ssh, it is completed from the login shell. Environments hold secrets, so they are never
sent, logged or stored. `agent_shell` adds what the shell has in the project's folder.
"""

import os
from collections.abc import Mapping

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import paths, processes, runner
from sot_tui.engine.terminals.environment.agent_environment import is_user_variable
from sot_tui.git.shell import running, variables
from sot_tui.identity import user_check
from sot_tui.setup.services import LAUNCHD_LABEL
lazy from sot_tui.comm.home import CommHome

COMMAND_TIMEOUT_SECS = 4.0
"""How long tmux may take to answer."""
_SET_BY_AGENTS = user_check.AGENT_VARIABLES - {processes.ROW_VARIABLE}


def resolve_agent_environment(home: CommHome, engine_env: Mapping[str, str], caller_pid: int) -> dict[str, str]:
    """Return the environment for an agent requested by process `caller_pid`, or by the engine itself if that is 0."""
    resolved = _read_caller_environment(engine_env, caller_pid) or _mark_own_environment(engine_env)
    if _runs_under_service_manager(resolved) or is_non_login_ssh_session(resolved):
        resolved = _read_login_environment(resolved)
    # tmux outlives the ssh login whose key agent it has inherited.
    if "TMUX" in resolved and "SSH_AUTH_SOCK" in resolved and not os.path.exists(resolved["SSH_AUTH_SOCK"]):
        resolved |= _read_ssh_auth_sock_from_tmux(resolved)
    fixed = set[str]()
    if processes.ROW_VARIABLE in resolved:  # do not inherit the calling row's account and agent settings
        fixed.add(catalog.DEFAULT.folder_variable)
        fixed.update(
            name
            for definition in custom_agents.load_agent_definitions(home.disk, engine_env).tables.values()
            for name, _ in definition.environment
        )
    return _override_with_engine_variables(resolved, engine_env, fixed)


def mark_exports(pid: int, environ: Mapping[str, str]) -> dict[str, str]:
    """Return a process's environment, with a list of what its parent has exported, if that is the user's shell.

    The kernel shows a shell's environment as it was at its start, so whatever differs from that was set later.
    """
    parent = next(processes.iter_ancestors(pid), 0)
    argv = processes.read_arguments_or_process_name(parent) if parent else []
    # Only a shell that we can ask gets the variables of its start-up files back in another project.
    if not (catalog.is_interactive_shell(argv) and running.UserShell(environ).is_supported):
        return dict(environ)
    inherited = processes.read_environment(parent) or {}
    names = {name for name in filter(is_user_variable, environ) if environ[name] != inherited.get(name)}
    names.update(environ.get(running.EXPORTS_VARIABLE, "").split())
    return {**environ, running.EXPORTS_VARIABLE: " ".join(sorted(names))}


def continue_in_session(start_env: Mapping[str, str], caller_env: Mapping[str, str]) -> dict[str, str]:
    """Return the environment that an agent was started with, but with the caller's ssh-agent, display and bus."""
    renewed = caller_env.keys() & {"SSH_AUTH_SOCK", "DISPLAY", "WAYLAND_DISPLAY", "DBUS_SESSION_BUS_ADDRESS"}
    return {**(start_env or caller_env), **{name: caller_env[name] for name in renewed}}


def read_capsule_environment(engine_env: Mapping[str, str], pid: int) -> dict[str, str]:
    """Return the environment of a capsule that an earlier engine started; empty if it cannot be read."""
    resolved = processes.read_environment(pid) or {}
    if not resolved:
        return {}
    return _override_with_engine_variables(resolved, engine_env, extra_names=set())


def _override_with_engine_variables(
    resolved: Mapping[str, str], engine_env: Mapping[str, str], extra_names: set[str]
) -> dict[str, str]:
    """Return `resolved` with the engine's values for the variables that say where sot-tui's files and sockets are."""
    fixed = {
        *variables.LOCATION_VARIABLES,
        *extra_names,
        *(name for name in (*engine_env, *resolved) if name.startswith("SOT_")),
    }
    kept = {name: resolved[name] for name in resolved.keys() - fixed}
    from_engine = {name: engine_env[name] for name in engine_env.keys() & fixed}
    return kept | from_engine


def _read_caller_environment(engine_env: Mapping[str, str], caller_pid: int) -> dict[str, str]:
    """Return the environment of the process that requested a new agent.

    If that process is a tool that another agent ran, return that agent's own environment instead. The new agent then
    does not inherit the variables that are meant only for tools.
    """
    resolved = processes.read_environment(caller_pid) or {}
    if not _has_same_home_folder(resolved, engine_env):
        return {}
    if _SET_BY_AGENTS.isdisjoint(resolved):
        return mark_exports(caller_pid, resolved) | variables.identify_parent_shell(caller_pid, resolved)
    ancestor_envs = (processes.read_environment(pid) or {} for pid in processes.iter_ancestors(caller_pid))
    return next(
        (env for env in ancestor_envs if _SET_BY_AGENTS.isdisjoint(env) and _has_same_home_folder(env, engine_env)),
        resolved,
    )


def _mark_own_environment(engine_env: Mapping[str, str]) -> dict[str, str]:
    """Return the engine's environment, with the shell that started it: a dashboard that hosts it may have one."""
    pid = os.getpid()
    if not _has_same_home_folder(processes.read_environment(pid) or {}, engine_env):
        return dict(engine_env)
    return mark_exports(pid, engine_env) | variables.identify_parent_shell(pid, engine_env)


def _has_same_home_folder(resolved: Mapping[str, str], engine_env: Mapping[str, str]) -> bool:
    return "HOME" in resolved and os.path.realpath(resolved["HOME"]) == os.path.realpath(paths.home_folder(engine_env))


def is_non_login_ssh_session(environ: Mapping[str, str]) -> bool:
    """Return whether this is the environment of `ssh HOST COMMAND`, for which no login profile has run."""
    return "SSH_CONNECTION" in environ and not {"SSH_TTY", "TMUX", "STY"} & environ.keys()


def _runs_under_service_manager(environ: Mapping[str, str]) -> bool:
    by_systemd = "NOTIFY_SOCKET" in environ or ("INVOCATION_ID" in environ and "TERM" not in environ)
    return by_systemd or environ.get("XPC_SERVICE_NAME") == LAUNCHD_LABEL


def _read_login_environment(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the environment after the user's login profile has run; unchanged if the shell fails or hangs."""
    shell = environ.get("SHELL") or "/bin/sh"
    command = f"{running.PRINT_ENVIRONMENT}; echo {running.END}"
    argv = [shell, "-l", "-i", "-c", command]
    if shell.endswith("csh"):  # csh accepts -l only as its sole argument
        argv = ["/bin/sh", "-c", 'echo "$1" | "$0" -l', shell, command]
    try:
        resolved = running.parse_environment(b"".join(running.read_parts(argv, environ, paths.home_folder(environ))))
    except OSError:
        resolved = {}
    if "PATH" not in resolved:
        return dict(environ)
    folders = f"{resolved['PATH']}:{environ.get('PATH', os.defpath)}".split(":")  # /etc/profile may have reset it
    return resolved | {"PATH": ":".join(dict.fromkeys(folders))}


def _read_ssh_auth_sock_from_tmux(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the SSH_AUTH_SOCK that tmux has recorded for the latest login.

    A dashboard in tmux outlives the login that started it, so its own value may be out of date.
    """
    line = runner.run_and_capture_stdout(
        ["tmux", "show-environment", "SSH_AUTH_SOCK"], COMMAND_TIMEOUT_SECS, env=environ
    )
    return {name: path for name, path in running.parse_environment(os.fsencode(line)).items() if os.path.exists(path)}
