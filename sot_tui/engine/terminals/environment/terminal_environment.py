"""Stores the record of a terminal's environment, and applies `kept_environment` to it. All of this blocks."""

import os
from collections.abc import Iterable, Mapping
from glob import escape, glob

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.base.errors import UnreadableError
from sot_tui.base.json_file import JsonFile, stored_as
from sot_tui.base.json_values import encode_value
from sot_tui.engine.terminals.environment import (
    agent_environment,
    environment_origin,
    kept_environment,
    planned_environment,
)
from sot_tui.engine.terminals.environment.kept_environment import ADDED_VARIABLE, EnvironmentRecord, RestoredEnvironment
from sot_tui.fleet.planned.task_file import KeptEnvironment
from sot_tui.git.shell.running import SHELL_VARIABLE
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import Row


class TerminalEnvironments:
    """The environments with which this machine's agents were started, and with which they come back."""

    def __init__(self, home: CommHome, engine_env: Mapping[str, str]) -> None:
        self._home = home
        self._engine_env = engine_env

    def record(self, row: Row, environ: Mapping[str, str]) -> None:
        """Store what the user's shell has given a terminal's agent, also for its conversation. Raises OSError."""
        if row.agent == catalog.SHELL.key:
            return
        fields = encode_value(kept_environment.record_environment(self._home, environ, row.cwd))
        file = self._open_file(row)
        file.write(fields)
        conversation = conversations.read_conversation_id(self._home, os.path.dirname(file.path), row.agent)
        if conversation:
            file.replace(path=f"{file.path}.{conversation}").write(fields)

    def record_if_unknown(self, row: Row, capsule_env: Mapping[str, str]) -> None:
        """Record the provider of a running agent that has no record yet. Raises OSError.

        Its other variables cannot be told from those that we have added, so they are left to the user's shell.
        """
        if not capsule_env or row.agent == catalog.SHELL.key or os.path.lexists(self._open_file(row).path):
            return
        shell = KeptEnvironment(shell=capsule_env.get(SHELL_VARIABLE, ""))
        usual = kept_environment.read_new_shell(self._home, EnvironmentRecord(shell), row.cwd, capsule_env).environ
        folder_variable = catalog.get_agent_definition(row.agent).folder_variable
        own = {
            name: value
            for name, value in capsule_env.items()
            if agent_environment.may_choose_account(name) or name == folder_variable
        }
        unset = set(filter(agent_environment.may_choose_account, usual))
        self.record(row, {name: usual[name] for name in usual.keys() - unset} | own)

    def restore(
        self, row: Row, last: Mapping[str, str], caller_pid: int, *, by_user: bool = False
    ) -> RestoredEnvironment:
        """Return the environment with which a terminal's agent goes on. `last` is that of its last start, if known."""
        caller = environment_origin.resolve_agent_environment(self._home, self._engine_env, caller_pid)
        task = planned_environment.find_task_in_terminal(self._home, self._engine_env, row.id)
        if task and not last:
            last = planned_environment.read_keeper(self._engine_env, task)
        if last and not by_user:
            return RestoredEnvironment(environment_origin.continue_in_session(last, caller))
        if row.agent == catalog.SHELL.key:  # a shell or a command has no account to keep
            return RestoredEnvironment(caller)
        try:
            record = _read_record(self._open_file(row))
        except UnreadableError as error:
            return RestoredEnvironment(caller, failure=error.message)
        if task and not record.is_known:
            record = EnvironmentRecord(task.environment, task.variables)
        if last and not record.is_known:
            return RestoredEnvironment(environment_origin.continue_in_session(last, caller))
        return kept_environment.restore_environment(
            self._home, record, row.cwd, caller, others=(self._engine_env,), last=last, by_user=by_user
        )

    def restore_for_conversation(
        self, agent: str, conversation: str, folder: str, caller_pid: int, running: Iterable[Mapping[str, str]]
    ) -> RestoredEnvironment:
        """Return the environment in which a past conversation goes on in `folder`. Raises SotError and OSError.

        `running` are the environments of the present terminals, one of which may still have its secrets.
        """
        caller = environment_origin.resolve_agent_environment(self._home, self._engine_env, caller_pid)
        rows_folder = os.path.dirname(paths.row_folder(self._engine_env, "x"))
        files = glob(f"{escape(rows_folder)}/*/{conversations.ENVIRONMENT}.{escape(agent)}.{escape(conversation)}")
        if not files:  # it ran in one of the user's own terminals, so it starts as a new agent would
            return RestoredEnvironment(caller)
        record = _read_record(JsonFile(self._home.disk, max(files, key=os.path.getmtime)))
        others = (self._engine_env, *running)
        return kept_environment.restore_environment(self._home, record, folder, caller, others=others, by_user=True)

    def _open_file(self, row: Row) -> JsonFile:
        folder = paths.row_folder(self._engine_env, row.id)
        return JsonFile(self._home.disk, f"{folder}/{conversations.ENVIRONMENT}.{row.agent}")


def mark_additions(launch_env: Mapping[str, str], shell_env: Mapping[str, str]) -> dict[str, str]:
    """Return an agent's environment, with a list of the variables that it does not have from the user's shell."""
    added = {name for name, value in launch_env.items() if value != shell_env.get(name)}
    added.update(shell_env.get(ADDED_VARIABLE, "").split())
    return {**launch_env, ADDED_VARIABLE: " ".join(sorted(added))}


def _read_record(file: JsonFile) -> EnvironmentRecord:
    return file.read_or_default_only_if_missing(stored_as(EnvironmentRecord), EnvironmentRecord())
