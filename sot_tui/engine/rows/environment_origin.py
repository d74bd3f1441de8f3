"""Where a row's environment comes from: the process that asked for it, at that moment.

The daemon's own environment may be days old. It is used only when nobody on this machine asked, and under a service
manager the login shell completes it. Environments hold secrets, so they are never sent, logged or stored.
"""

from __future__ import annotations

import os
import select
import signal
import subprocess
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, custom_agents
from sot_tui.base import paths, processes, runner
from sot_tui.session import person
from sot_tui.setup.services import LAUNCHD_LABEL

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import Home

ASK_SECS = 4.0
"""How long a login shell or tmux may take to answer."""
_PLACES = frozenset({"HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"})
"""With `SOT_*`, these say where our files are, so a row and its daemon have to agree on them."""
_SET_BY_AGENTS = person.MARKS - {processes.ROW_VARIABLE}
_MARK = "--sot-tui-environment--"
_OUTPUT_LIMIT = 1 << 22


def environment(home: Home, own: Mapping[str, str], asker: int) -> dict[str, str]:
    """Return the environment for a start that process `asker` wants (0: none); `own` is the engine's."""
    found = _of_asker(home, own, asker) or dict(own)
    if _is_service(found):
        found = _of_login_shell(home, found)
    if "TMUX" in found and "SSH_AUTH_SOCK" in found and not os.path.exists(found["SSH_AUTH_SOCK"]):
        found |= _ssh_agent_of_tmux(found)
    fixed = set[str]()
    if processes.ROW_VARIABLE in found:  # that row's account and agent settings are not passed on
        fixed.add(catalog.DEFAULT.folder_variable)
        fixed.update(
            name for table in custom_agents.read(home.disk, own).tables.values() for name, _ in table.environment
        )
    return _aligned(found, own, fixed)


def of_capsule(home: Home, own: Mapping[str, str], pid: int) -> dict[str, str]:
    """Return the environment of a row that an earlier engine started; empty if it cannot be read."""
    found = of_process(home, pid)
    return found and _aligned(found, own, set())


def _aligned(found: Mapping[str, str], own: Mapping[str, str], more: set[str]) -> dict[str, str]:
    fixed = {*_PLACES, *more, *(name for name in (*own, *found) if name.startswith("SOT_"))}
    return {name: found[name] for name in found.keys() - fixed} | {name: own[name] for name in own.keys() & fixed}


def of_process(home: Home, pid: int) -> dict[str, str]:
    """Return the environment that a process was started with; empty if the system does not show it."""
    try:
        return _parsed(home.disk.read(f"/proc/{pid}/environ"))
    except OSError:
        return {}


def _of_asker(home: Home, own: Mapping[str, str], asker: int) -> dict[str, str]:
    """Return the asker's environment; for an agent's command, the agent's own, without what it sets for its tools."""
    found = of_process(home, asker)
    if not _same_home(found, own):
        return {}
    if _SET_BY_AGENTS.isdisjoint(found):
        return found
    above = (of_process(home, pid) for pid in processes.above(asker))
    return next((one for one in above if _SET_BY_AGENTS.isdisjoint(one) and _same_home(one, own)), found)


def _same_home(found: Mapping[str, str], own: Mapping[str, str]) -> bool:
    return "HOME" in found and os.path.realpath(found["HOME"]) == os.path.realpath(paths.home_folder(own))


def _is_service(environ: Mapping[str, str]) -> bool:
    by_systemd = "NOTIFY_SOCKET" in environ or ("INVOCATION_ID" in environ and "TERM" not in environ)
    return by_systemd or environ.get("XPC_SERVICE_NAME") == LAUNCHD_LABEL


def _of_login_shell(home: Home, environ: Mapping[str, str]) -> dict[str, str]:
    """Return an environment as the person's profile leaves it; unchanged if the shell fails or hangs."""
    try:
        found = _parsed(_ask_shell(home, environ, home.clock.monotonic() + ASK_SECS))
    except OSError:
        found = {}
    if "PATH" not in found:
        return dict(environ)
    folders = f"{found['PATH']}:{environ.get('PATH', os.defpath)}".split(":")  # /etc/profile may have reset it
    return found | {"PATH": ":".join(dict.fromkeys(folders))}


def _ask_shell(home: Home, environ: Mapping[str, str], deadline: float) -> bytes:
    shell, command = environ.get("SHELL") or "/bin/sh", f"echo {_MARK}; /usr/bin/env -0; echo {_MARK}"
    words = [shell, "-l", "-i", "-c", command]
    if shell.endswith("csh"):  # it accepts -l only on its own
        words = ["/bin/sh", "-c", 'echo "$1" | "$0" -l', shell, command]
    mark, output, nowhere = f"{_MARK}\n".encode(), b"", subprocess.DEVNULL
    with subprocess.Popen(
        words, env=environ, cwd=paths.home_folder(environ), start_new_session=True,
        stdin=nowhere, stdout=subprocess.PIPE, stderr=nowhere,
    ) as process:  # fmt: skip
        # Up to the second mark, not to the end: something that the profile started may keep the pipe open.
        while process.stdout and len(output) < _OUTPUT_LIMIT and (left := deadline - home.clock.monotonic()) > 0:
            ready = select.select([process.stdout], [], [], left)[0]
            if not ready or not (part := os.read(process.stdout.fileno(), 1 << 16)):
                break
            output += part
            if b"\0" + mark in output:
                process.kill()
                return output.partition(b"\0" + mark)[0].partition(mark)[2]
        os.killpg(process.pid, signal.SIGKILL)
    return b""


def _ssh_agent_of_tmux(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the ssh agent of the latest login: a dashboard inside tmux outlives the login that it was started in."""
    line = runner.output_of(["tmux", "show-environment", "SSH_AUTH_SOCK"], ASK_SECS, env=environ)
    return {name: path for name, path in _parsed(os.fsencode(line)).items() if os.path.exists(path)}


def _parsed(data: bytes) -> dict[str, str]:
    pairs = (os.fsdecode(pair).partition("=") for pair in data.split(b"\0"))
    return {name: value for name, equals, value in pairs if name and equals}
