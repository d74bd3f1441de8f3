"""Starts the agent of an existing terminal again: as it was, under another account, or as another agent."""

from collections.abc import Callable, Mapping
from functools import partial
from typing import Any

from sot_tui.agents import catalog
from sot_tui.agents.installed import AgentUnavailable
from sot_tui.base.errors import RefusedError
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.command_types.terminals import ResumeCommandLine
from sot_tui.engine.terminals import last_session, launch
from sot_tui.engine.terminals.row import (
    FINAL_PHASES,
    Row,
    TerminalPhase,
    TerminalRequestRefused,
    build_unknown_terminal_refusal,
)
from sot_tui.git.project_environment import strip_other_project_variables
lazy from sot_tui.agents.sessions.session import Session
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.engine.terminals.capsule.capsule_manager import CapsuleManager
lazy from sot_tui.engine.terminals.row_table import RowTable


class RowRestarts:
    """Stops and starts the agents of existing terminals, each under its terminal's lock. It keeps no state."""

    def __init__(self, home: CommHome, table: RowTable, capsules: CapsuleManager, blocking: ThreadRunner) -> None:
        self._home = home
        self._table = table
        self._capsules = capsules
        self._blocking = blocking

    async def restart_agent(
        self,
        key: str,
        caller_pid: int = 0,
        size: tuple[int, int] | None = None,
        *,
        accepted: str | None = None,
        environ: Mapping[str, str] | None = None,
    ) -> Row | TerminalRequestRefused:
        """Restart an agent in its previous conversation, with the environment that it had, or else with `environ`.

        `accepted` is as in `ResumeRow`. Process `caller_pid` may have the secrets that the agent needs.
        """
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            phase = managed.row.phase
            if phase not in FINAL_PHASES and phase is not TerminalPhase.STOPPED:
                return TerminalRequestRefused(
                    "capsule_not_ready", f"agent '{managed.row.slug}' has not ended (phase: {phase.value})"
                )
            is_chosen = accepted is not None or environ is not None
            if environ is None:
                is_shell = managed.row.agent == catalog.SHELL.key  # it always gets the caller's environment
                restored = await self._capsules.restore_environment(managed, caller_pid, by_user=is_chosen or is_shell)
                obstacle = restored.describe_obstacle()
                if obstacle and obstacle != accepted:
                    return self._capsules.hold(managed, obstacle)
                environ = restored.environ
            managed.crashes.clear()
            managed.environ = environ
            managed.size = size or managed.size
            refused = await self._capsules.start_capsule(managed, resumes=bool(managed.row.run), is_chosen=is_chosen)
        return refused or managed.row

    async def start_with_task(self, key: str, task: str) -> TerminalRequestRefused | None:
        """Stop an agent, and start it in a new conversation with a task on its command line."""
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            if managed.row.phase is not TerminalPhase.READY:  # ended while this call waited for the lock
                return TerminalRequestRefused("capsule_not_ready", "it is not running")
            if stop_error := await self._capsules.stop_agent_and_verify_exit(managed, "started with its task"):
                return TerminalRequestRefused("capsule_end_not_reached", stop_error)
            self._table.update(managed, task_argument=task)
            try:
                return await self._capsules.start_capsule(managed, resumes=False)
            finally:
                self._table.update(managed, task_argument=None)

    async def rest_agent(self, key: str, session: Session, is_still_finished: Callable[[], bool]) -> bool:
        """Stop an agent, but keep it listed with its session until it is restarted. Return whether it was stopped.

        `is_still_finished` is asked just before the stop, and can call it off.
        """
        managed = self._table.find(key)
        if managed is None:
            return False
        async with managed.lock:
            session = session.replace(pid=0, channel="", maybe_left=False, unseen=False)
            folder = self._capsules.get_terminal_state_folder(managed)
            try:
                await self._blocking(last_session.write, self._home.disk, folder, managed.row.run, session)
            except OSError:
                return False
            # A prompt may have arrived while the file was written.
            if is_still_finished():
                self._table.update(managed, last_session=session)  # from here on, a prompt waits for a restart
                stop_error = await self._capsules.stop_agent_and_verify_exit(managed, last_session.REASON)
                if stop_error:
                    self._table.update(managed, last_session=None)
            return managed.row.last_session is not None

    async def change_account(
        self, key: str, account: str, caller_pid: int, copy_conversation: Callable[[Mapping[str, str]], None]
    ) -> TerminalRequestRefused | None:
        """Stop an agent, copy its conversation to another account, and resume it there.

        If copying or saving fails, the agent is resumed under its old account.
        """
        managed = self._table.find(key)
        refused = None
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            if managed.row.id not in self._table.by_id:  # removed while this call waited for the lock
                return build_unknown_terminal_refusal(key)
            try:
                environ = await self.choose_successor_environment(key, managed.row.agent, caller_pid)
            except RefusedError as error:
                return TerminalRequestRefused("capsule_spawn_failed", error.message)
            stop_error = await self._capsules.stop_agent_and_verify_exit(managed, "moved to another account")
            if stop_error:
                return TerminalRequestRefused(
                    "capsule_end_not_reached", f"agent '{managed.row.slug}' has not ended: {stop_error}"
                )
            managed.environ = environ
            try:
                await self._blocking(copy_conversation, managed.environ)
                await self._table.save_changes(managed, account=account)
            except OSError as error:
                refused = TerminalRequestRefused(
                    "persist_failed", f"{managed.row.label} keeps its account: {error.strerror or error}"
                )
            start_refused = await self._capsules.start_capsule(managed, resumes=True)
            return start_refused or refused

    async def replace_agent(
        self, key: str, changes: Mapping[str, Any], caller_pid: int, *, resumes: bool
    ) -> TerminalRequestRefused | None:
        """Stop what runs in a terminal, save other launch settings, and start the agent that they name."""
        managed = self._table.find(key)
        if managed is None:
            return build_unknown_terminal_refusal(key)
        async with managed.lock:
            if managed.row.id not in self._table.by_id:  # removed while this call waited for the lock
                return build_unknown_terminal_refusal(key)
            try:
                environ = await self.choose_successor_environment(key, changes["agent"], caller_pid)
            except RefusedError as error:
                return TerminalRequestRefused("capsule_spawn_failed", error.message)
            stop_error = await self._capsules.stop_agent_and_verify_exit(managed, "handed over")
            if stop_error:
                return TerminalRequestRefused("capsule_end_not_reached", stop_error)
            try:
                await self._table.save_changes(managed, **changes)
            except OSError as error:
                return TerminalRequestRefused("persist_failed", f"the terminal could not be saved: {error.strerror}")
            notify_test_of_race_point("row.replaced")
            managed.crashes.clear()
            managed.environ = environ
            return await self._capsules.start_capsule(managed, resumes=resumes, is_chosen=True)

    async def choose_successor_environment(self, key: str, agent: str, caller_pid: int) -> Mapping[str, str]:
        """Return the environment for the agent that takes over a terminal.

        It keeps the terminal's variables, so the work stays with its provider. Only an agent of another kind also
        gets the caller's. Raises RefusedError if the terminal's are lost.
        """
        caller_env = await self._capsules.resolve_agent_environment(caller_pid)
        managed = self._table.find(key)
        if not managed:
            return caller_env
        strip = partial(strip_other_project_variables, caller_env, managed.row.root)
        more = {} if agent == managed.row.agent else await self._blocking(strip)
        return more | dict(await self._capsules.require_environment(managed, caller_pid))

    async def build_resume_command(self, key: str, caller_pid: int = 0) -> ResumeCommandLine:
        """Return the command that would resume an agent, for display, or an error message."""
        managed = self._table.find(key)
        if managed is None:
            return ResumeCommandLine("", build_unknown_terminal_refusal(key).message)
        row = managed.row
        restored = await self._capsules.restore_environment(managed, caller_pid, by_user=True)
        shell = await self._capsules.read_shell(restored.environ, row)
        plan = partial(launch.plan_launch, self._home, row, shell, self._capsules.engine_info, resumes=bool(row.run))
        try:
            return ResumeCommandLine(
                (await self._blocking(plan)).display_command, obstacle=restored.describe_obstacle()
            )
        except AgentUnavailable as error:
            return ResumeCommandLine("", str(error))
