"""What an agent that is no planned task may do without a question: talk within its project.

A message can make its recipient act, so it needs no question only if that recipient is *guarded*: it is known to run in
a sandbox, or in a mode that asks or judges. An agent that may only read or plan could have another do what it may
not, and two agents could keep each other busy for ever. Both are left to the agent's own rules.
"""

from collections.abc import Mapping

from sot_tui.agents import catalog
from sot_tui.agents.adapters.interface import AgentRights, AgentRun
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.sessions.linked_worktrees import find_repository
from sot_tui.base import paths
from sot_tui.base.errors import RefusedError
from sot_tui.fleet.queries import agent_names
from sot_tui.fleet.reading.current import update_engine
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.hooks.approval import addressees, denied_files
lazy from sot_tui.agents.talk.tool_calls import ToolCall
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.values.fleet import Fleet

_MAY_ONLY_READ = "you may only read or plan, and the other agent could act for you"


class ProjectLimits:
    """The limits of the agent whose environment is `environ`. Methods raise SotError or OSError."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], agent: str) -> None:
        self._home = home
        self._environ = environ
        self._conversation = environ.get(catalog.get_agent_definition(agent).session_variable, "")
        self._root = environ["SOT_WORKSPACE_ROOT"]

    def check_call(self, call: ToolCall, *, is_planning: bool) -> None:
        """Refuse a call that leaves these limits."""
        if call.verb == "show":
            self._check_showing(call.operands["name"])
        elif call.is_message:
            fleet = addressees.wait_for_fleet(self._home, self._environ)
            for address in addressees.find_addresses_written_to(self._home, self._environ, call):
                if is_planning:
                    raise RefusedError(_MAY_ONLY_READ)
                self._check_message_to(fleet, address, call.whole_text)

    def _check_showing(self, name: str) -> None:
        fleet = addressees.wait_for_fleet(self._home, self._environ)
        marks = UserPreferencesFile(self._home, self._environ).read()
        shown = agent_names.resolve_agent_or_task(fleet, marks, name)
        self._check_project(shown)
        if shown.row:  # its answer could quote a file, just as its message could
            reader = addressees.find_caller(fleet, self._environ)
            denied_files.check_message(self._home, self._environ, shown, reader, "")

    def _check_message_to(self, fleet: Fleet, address: str, text: str) -> None:
        sender = addressees.find_caller(fleet, self._environ)
        recipient = addressees.find_recipient(fleet, address)
        self._check_project(sender)
        self._check_project(recipient)
        recipients_rights = self._read_rights(recipient)
        if not (recipients_rights and recipients_rights.is_guarded):
            raise RefusedError(f"@{address} is not known to have a sandbox or to ask for permissions")
        own_rights = self._read_rights(sender, self._conversation)
        if own_rights is None:
            raise RefusedError("your own permission mode is not known")
        if own_rights.may_only_read:
            raise RefusedError(_MAY_ONLY_READ)
        denied_files.check_message(self._home, self._environ, sender, recipient, text)
        if self._is_exchange_idle(fleet, sender, recipient):
            raise RefusedError(f"your exchange with @{address} has gone on without any work")

    def _check_project(self, agent: AgentView) -> None:
        # Its registry entry is only what it has said itself, and a shell's terminal can hold an agent of any project.
        folders = {agent.root, agent.row.root if agent.row else "", agent.stray_folder} - {""}
        if agent.planned_task:
            folders = {agent.planned_task.project}
        if not agent.is_local or set(map(find_repository, folders)) != {find_repository(self._root)}:
            raise RefusedError("that agent is not in your project on this machine")

    def _read_rights(self, agent: AgentView, conversation: str = "") -> AgentRights | None:
        row = agent.row
        session = agent.session
        if session and conversation:
            session = session.replace(id=conversation)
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
        if pair not in (fleet.idle_exchanges or ()):
            return False
        # Either may have changed a file since their last message.
        update_engine(self._home, self._environ, [sender.work_folder, recipient.work_folder])
        return pair in (addressees.wait_for_fleet(self._home, self._environ).idle_exchanges or ())
