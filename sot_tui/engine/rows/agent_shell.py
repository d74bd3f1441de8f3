"""Finds out what an agent would get if the user typed its name in a folder. It runs their shell, so it blocks."""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from sot_tui.agents import catalog, custom_agents
from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.work.project_environment import find_checkout_above
from sot_tui.work.shell import agent_call, variables
from sot_tui.work.shell.running import UserShell
from sot_tui.work.working_copy.environment import find_working_copy

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.rows.row import NewTerminalSpec, Row


@dataclass(frozen=True, slots=True)
class AgentShell:
    variables: variables.ShellVariables = field(repr=False)
    call: agent_call.AgentCall = field(repr=False)
    failure: str = ""
    """Why a shell that we support could not be asked."""
    caller_path: str = ""
    """Searched for the agent's program, though another project's folders in it are not passed on."""

    @classmethod
    def without_shell(cls, environ: Mapping[str, str]) -> AgentShell:
        return cls(variables.ShellVariables(dict(environ)), agent_call.AgentCall(dict(environ)))

    @property
    def notes(self) -> tuple[str, ...]:
        return tuple(map(sanitize_line, self.variables.notes))


def read_for_terminal(home: CommHome, environ: Mapping[str, str], row: Row | NewTerminalSpec) -> AgentShell:
    """A terminal that runs the user's shell itself needs no second one."""
    if row.agent == catalog.SHELL.key and not row.command:
        return AgentShell.without_shell(environ)
    return read_agent_shell(home, environ, row.folder or row.root, row.agent, row.program)


def read_agent_shell(
    home: CommHome, environ: Mapping[str, str], folder: str, agent: str, program: str = ""
) -> AgentShell:
    """`program` is the agent's as the user typed it, if they did."""
    if not (folder.startswith("/") and os.path.isdir(folder)):  # the start is refused later
        return AgentShell.without_shell(environ)
    table = custom_agents.load_agent_definitions(home.disk, environ).tables.get(agent, catalog.SHELL)
    # An agent of the user's own that has start arguments may be a script, whose program is only the interpreter.
    name = program or table.program * bool(table.package or not table.start)
    name, folder, copy = "" if "/" in name else name, os.path.realpath(folder), None
    with suppress(SotError):  # where git fails, the user needs a terminal all the more
        copy = find_working_copy(folder)
    top = find_checkout_above(folder) or folder
    found = (
        copy.read_shell(environ, folder, name) if copy else variables.read_shell_variables(environ, folder, top, name)
    )
    _keep_agents_on_path(found.environ, environ.get("PATH", ""))
    notes = [*found.notes, *variables.list_unmet_wishes(found.environ, folder, top)]
    call = agent_call.AgentCall(found.environ)
    try:
        call = agent_call.try_agent_call(name, found.definition, found.environ) if found.definition else call
    except OSError as error:
        notes.append(f"Your alias or function {name} is not used: {describe_error(error)}")
    if call.is_wrapped:  # it runs again, and a wrapper such as aws-vault refuses to find its own variables
        account = {key: call.environ[key] for key in call.environ.keys() & {table.folder_variable}}
        call = call._replace(environ=found.environ | account)
    failure = "".join(found.notes) if UserShell(found.environ).is_supported else ""
    return AgentShell(found._replace(notes=tuple(notes)), call, failure, environ.get("PATH", ""))


def _keep_agents_on_path(environ: dict[str, str], caller_path: str) -> None:
    """An agent that npm has put into some folder's `node_modules` is no other project's tool."""
    for table in catalog.BUILT_IN.values():
        if not shutil.which(table.program, path=environ.get("PATH", "")) and (
            found := shutil.which(table.program, path=caller_path)
        ):
            environ["PATH"] = f"{environ.get('PATH', os.defpath)}:{os.path.dirname(found)}"
