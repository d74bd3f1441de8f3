"""Finds out what an agent would get if the user typed its name in a folder. It runs their shell, so it blocks."""

import os
import shutil
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field

from sot_tui.agents import catalog, custom_agents
from sot_tui.base.errors import SotError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.engine.terminals.environment.agent_environment import may_choose_account
from sot_tui.git.project_environment import find_checkout_above, is_set_by, list_exports_of_other_project
from sot_tui.git.shell import agent_call, variables
from sot_tui.git.shell.running import UserShell
from sot_tui.git.working_copy.environment import find_working_copy
from sot_tui.git.worktrees import join_names_with_limit
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import NewTerminalSpec, Row


@dataclass(frozen=True, slots=True)
class AgentShell:
    """What the user's shell would give an agent in one folder: its variables, and any alias or function for it."""

    variables: variables.ShellVariables = field(repr=False)
    call: agent_call.AgentCall = field(repr=False)
    failure: str = ""
    """Why a shell that we support could not be asked."""
    caller_path: str = ""
    """The caller's PATH. The agent's program is looked for there, but other projects' folders are not passed on."""

    @classmethod
    def without_shell(cls, environ: Mapping[str, str]) -> AgentShell:
        return cls(variables.ShellVariables(dict(environ)), agent_call.AgentCall(dict(environ)))

    @property
    def notes(self) -> tuple[str, ...]:
        return tuple(map(sanitize_line, self.variables.notes))


def read_for_terminal(home: CommHome, environ: Mapping[str, str], row: Row | NewTerminalSpec) -> AgentShell:
    """Read the shell's environment for a terminal's program, unless that program is the user's shell itself."""
    if row.agent == catalog.SHELL.key and not row.command:
        return AgentShell.without_shell(environ)
    return read_agent_shell(home, environ, row.folder or row.root, row.agent, row.program)


def read_agent_shell(
    home: CommHome, environ: Mapping[str, str], folder: str, agent: str, program: str = ""
) -> AgentShell:
    """Ask the user's shell in `folder` about an agent. `program` is the agent's program if the user typed one."""
    if not (folder.startswith("/") and os.path.isdir(folder)):  # the start is refused later
        return AgentShell.without_shell(environ)
    definitions = custom_agents.load_agent_definitions(home.disk, environ).tables
    definition = definitions.get(agent, catalog.SHELL)
    # An agent of the user's own that has start arguments may be a script, whose program is only the interpreter.
    name = program
    if not name and (definition.package or not definition.start):
        name = definition.program
    if "/" in name:  # a path is never an alias or a function
        name = ""
    folder = os.path.realpath(folder)
    copy = None
    with suppress(SotError):  # where git fails, the user needs a terminal all the more
        copy = find_working_copy(folder)
    top = find_checkout_above(folder) or folder
    if copy:
        shell_vars = copy.read_shell(environ, folder, name)
    else:
        shell_vars = variables.read_shell_variables(environ, folder, top, name)
    _keep_agents_on_path(definitions, shell_vars.environ, environ.get("PATH", ""))
    notes = [*shell_vars.notes, *variables.list_unmet_wishes(shell_vars.environ, folder, top)]
    if withheld := _list_withheld_exports(environ, shell_vars.environ, top):
        notes.append(f"Exported in another project, so not passed on: {join_names_with_limit(withheld, 4)}")
    call = agent_call.AgentCall(shell_vars.environ)
    try:
        if shell_vars.definition:
            call = agent_call.try_agent_call(name, shell_vars.definition, shell_vars.environ)
    except OSError as error:
        notes.append(f"Your alias or function {name} is not used: {describe_error(error)}")
    if call.is_wrapped:  # it runs again, and a wrapper such as aws-vault refuses to find its own variables
        account = {key: call.environ[key] for key in call.environ.keys() & {definition.folder_variable}}
        call = call.replace(environ=shell_vars.environ | account)
    failure = "".join(shell_vars.notes) if UserShell(shell_vars.environ).is_supported else ""
    return AgentShell(shell_vars.replace(notes=tuple(notes)), call, failure, environ.get("PATH", ""))


def _list_withheld_exports(caller_env: Mapping[str, str], project_env: Mapping[str, str], top: str) -> list[str]:
    """Return what the user has exported by hand in another project, and might expect the agent to have."""
    return [
        name
        for name in list_exports_of_other_project(caller_env, top)
        if not is_set_by(caller_env, name)
        and (name not in project_env or (may_choose_account(name) and project_env[name] != caller_env[name]))
    ]


def _keep_agents_on_path(definitions: Mapping[str, AgentDefinition], environ: dict[str, str], caller_path: str) -> None:
    """Add back the folders of agents that only the caller's PATH has.

    They are dropped as another project's tools if npm has put the agent into some folder's `node_modules`.
    """
    for definition in definitions.values():
        if shutil.which(definition.program, path=environ.get("PATH", "")):
            continue
        program = shutil.which(definition.program, path=caller_path)
        if program:
            environ["PATH"] = f"{environ.get('PATH', os.defpath)}:{os.path.dirname(program)}"
