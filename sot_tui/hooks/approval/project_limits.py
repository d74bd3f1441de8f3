"""What an agent that is no planned task may do without a question: talk within its project.

A message can make its recipient act, so it needs no question only if that recipient is *guarded*: it is known to run in
a sandbox, or in a mode that asks or judges. An agent that may only read or plan could have another do what it may
not, and two agents could keep each other busy for ever. Both are left to the agent's own rules.
"""

from __future__ import annotations

import os

from sot_tui.agents import catalog, conversations, project_rules
from sot_tui.agents.adapters.interface import AgentRun
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions.linked_worktrees import find_repository
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.queries import agent_names
from sot_tui.fleet.reading.current import read_fleet, update_engine
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.hooks.approval import addressees

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.adapters.interface import AgentRights
    from sot_tui.agents.talk.message_commands import MessageCommand
    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.values.fleet import Fleet


class ProjectLimits:
    """The limits of the agent whose environment is `environ`. Methods raise SotError or OSError."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], agent: str, conversation: str) -> None:
        self._home = home
        self._environ = environ
        self._agent = agent
        self._conversation = conversation
        self._row = environ["SOT_WORKSPACE_ID"]
        self._root = environ.get("SOT_WORKSPACE_ROOT", "")
        if not self._root:
            raise RefusedError("its project is not known")
        self.arguments = conversations.read_extra_arguments(home, paths.row_folder(environ, self._row), agent)
        """Those that the user has given the agent, which may hold permission rules."""

    def check_command(self, command: MessageCommand, folder: str, *, is_planning: bool) -> None:
        """Refuse a command that leaves these limits. It would run in `folder`."""
        if command.list_file:
            self._check_list_file(command.list_file, folder)
        elif command.shown_agent:
            marks = UserPreferencesFile(self._home, self._environ).read()
            self._check_project(agent_names.resolve_agent_or_task(self._read_fleet(), marks, command.shown_agent))
        elif command.recipient or command.question_id:
            snapshot = addressees.read_address_book(self._home)
            for address in addressees.find_agents_written_to(self._home, self._environ, snapshot, command):
                if is_planning:
                    raise RefusedError("its sender may only plan")
                self._check_message_to(address)

    def _check_list_file(self, name: str, folder: str) -> None:
        typed_path = os.path.join(folder, name)
        path = os.path.realpath(typed_path)
        root = os.path.realpath(self._root)
        if not (os.path.isabs(typed_path) and path.startswith(f"{root}/") and os.path.isfile(path)):
            raise RefusedError("the list is no regular file in its folder")
        project = paths.split_worktree_path(root)[1] or root
        agent = project_rules.AgentInProject(self._agent, self._environ, self.arguments, (root,), (project,))
        denied_files = project_rules.DeniedFiles(agent, only_own=True)
        if path in denied_files or os.path.normpath(typed_path) in denied_files:
            raise RefusedError("its rules do not let it read the list")

    def _check_message_to(self, address: str) -> None:
        fleet = self._read_fleet()
        roster = get_roster(fleet)
        sender = roster.find_in_terminal(self._row)
        recipient = roster.find(address)
        if sender is None or recipient is None or recipient.address != address:
            raise RefusedError(f"@{address} or its sender is not listed")
        self._check_project(sender)
        self._check_project(recipient)
        recipients_rights = self._read_rights(recipient)
        if not (recipients_rights and recipients_rights.is_guarded):
            raise RefusedError(f"@{address} is not known to have a sandbox or to ask for permissions")
        own_rights = self._read_rights(sender, self._conversation)
        if own_rights is None or own_rights.may_only_read:
            raise RefusedError("its sender is not known to be allowed to change files")
        if self._is_exchange_idle(fleet, sender, recipient):
            raise RefusedError(f"the exchange with @{address} has gone on without any work")

    def _check_project(self, agent: AgentView) -> None:
        # Its registry entry is only what it has said itself, and a shell's terminal can hold an agent of any project.
        folders = {agent.root, agent.row.root if agent.row else "", agent.stray_folder} - {""}
        if agent.planned_task:
            folders = {agent.planned_task.project}
        if not agent.is_local or set(map(find_repository, folders)) != {find_repository(self._root)}:
            raise RefusedError("that agent is not in its project on this machine")

    def _read_rights(self, agent: AgentView, conversation: str = "") -> AgentRights | None:
        row = agent.row
        session = agent.session
        if session and conversation:
            session = session._replace(id=conversation)
        run = AgentRun(
            definition=catalog.get_agent_definition(agent.kind),
            session=session,
            row_folder=paths.row_folder(self._environ, row.id) if row else "",
            started_at=row.started_at if row else None,
            is_resting=agent.is_resting,
        )
        return get_adapter(agent.kind).read_rights(run, self._environ)

    def _is_exchange_idle(self, fleet: Fleet, sender: AgentView, recipient: AgentView) -> bool:
        pair = tuple(sorted((sender.address, recipient.address)))
        if pair not in _get_idle_exchanges(fleet):
            return False
        # Either may have changed a file since their last message.
        update_engine(self._home, self._environ, [sender.work_folder, recipient.work_folder])
        return pair in _get_idle_exchanges(self._read_fleet())

    def _read_fleet(self) -> Fleet:
        return read_fleet(self._home, self._environ, addressees.read_address_book(self._home), is_brief=True)


def _get_idle_exchanges(fleet: Fleet) -> tuple[tuple[str, ...], ...]:
    if fleet.idle_exchanges is None:
        raise RefusedError("no background service of this release counts the messages")
    return fleet.idle_exchanges
