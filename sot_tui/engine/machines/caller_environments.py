"""Finds the environment variables that apply to a command from a local or remote dashboard.

They determine where the engine looks for agent programs, settings and conversations.
"""

import asyncio
from collections.abc import Mapping
from functools import partial

from sot_tui.agents.definition import expand_home
from sot_tui.engine.terminals.environment import agent_shell, environment_origin
lazy from sot_tui.engine.client import CommandOrigin
lazy from sot_tui.engine.core import EngineCore

KEPT_SECS = 60.0
SHELL_KEPT_SECS = 10.0


class CallerEnvironmentResolver:
    """Finds the environment variables that a new agent would get from the dashboard that starts it.

    For a dashboard on another machine, this means running a login shell. That is too slow to repeat on every keystroke,
    so the result is cached briefly.
    """

    def __init__(self, core: EngineCore) -> None:
        self._home = core.home
        self._engine_environ = core.environ
        self._in_thread = core.pool.run
        self._by_pid: dict[int, asyncio.Task[dict[str, str]]] = {}
        self._shells: dict[tuple[int, str, str], asyncio.Task[agent_shell.AgentShell]] = {}

    async def read_shell(self, caller_pid: int, folder: str, agent: str, *, preview: bool) -> agent_shell.AgentShell:
        """Return the variables, and any alias, that the user's shell would give an agent in `folder`.

        A form asks for a preview at each key press, so previews share one result for `SHELL_KEPT_SECS`.
        """

        def read() -> agent_shell.AgentShell:
            environ = environment_origin.resolve_agent_environment(self._home, self._engine_environ, caller_pid)
            return agent_shell.read_agent_shell(self._home, environ, expand_home(folder.strip(), environ), agent)

        if not preview:
            return await self._in_thread(read)
        key = (caller_pid, folder, agent)
        if key not in self._shells:
            self._shells[key] = asyncio.create_task(self._in_thread(read), name="sot-project-shell")
            asyncio.get_running_loop().call_later(SHELL_KEPT_SECS, self._shells.pop, key)
        # The task is shared, so a caller that gives up must not cancel it.
        return await asyncio.shield(self._shells[key])

    async def get_environment(self, origin: CommandOrigin, caller_pid: int) -> Mapping[str, str]:
        if not caller_pid:
            return self._engine_environ
        resolve = partial(environment_origin.resolve_agent_environment, self._home, self._engine_environ, caller_pid)
        if not origin.machine:
            return await self._in_thread(resolve)
        if caller_pid not in self._by_pid:
            self._by_pid[caller_pid] = asyncio.create_task(self._in_thread(resolve), name="sot-login-environment")
            asyncio.get_running_loop().call_later(KEPT_SECS, self._by_pid.pop, caller_pid)
        return await asyncio.shield(self._by_pid[caller_pid])
