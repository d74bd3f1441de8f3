"""Control socket requests by which a `sot-tui` command on another machine looks up this one's agents and projects.

See docs/reference/socket.md.
"""

from msgspec.structs import asdict

from sot_tui.agents.definition import expand_home
from sot_tui.base.errors import SotError
from sot_tui.engine.control_socket.ops.request import OpContext, OpReply, OpRequest, build_error_reply
from sot_tui.engine.terminals import start_checks
from sot_tui.fleet import notice_policy
from sot_tui.fleet.queries import agent_names, turn_progress
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.user_marks import UserPreferencesFile
from sot_tui.identity import session_identity
from sot_tui.spawn import spawning, start_defaults


async def get_agent_turn_status(context: OpContext, request: OpRequest) -> OpReply:
    """Reply with an agent's status, including whether its current turn has finished.

    The request identifies the agent by `name`, or by the `key` that an earlier reply returned.
    """
    key = request.get_string("key", "")
    if key:
        fleet = context.client.fleet
        agent = next((listed for listed in get_roster(fleet) if listed.id == key), None)
        if agent is None:
            return OpReply({"key": key, "status": "ended", "outcome": "ended", "text": "it is not in the list"})
    else:
        marks = await context.in_thread(UserPreferencesFile(context.home, context.environ).read)
        fleet = context.client.fleet
        try:
            agent = agent_names.resolve_agent(fleet, marks, request.get_string("name"))
        except SotError as error:
            is_unknown = isinstance(error, agent_names.UnknownAgentError)
            return build_error_reply("unknown_agent" if is_unknown else "ambiguous_agent", error.message)
    turn_is_due = bool(agent.mail.unread) and notice_policy.does_new_mail_start_turn(agent)
    progress = turn_progress.check_whether_turn_has_ended(
        fleet, agent, context.client.now(), turn_is_due=turn_is_due, awaits_reply=False
    )
    handle = agent.address if agent.is_registered else None
    checked = turn_progress.include_check(progress, fleet, agent, context.client.now())
    identity = {"key": agent.id, "handle": handle, "folder": agent.work_folder}
    return OpReply({**identity, **asdict(progress), "checked": asdict(checked)})


async def get_project_and_saved_arguments(context: OpContext, request: OpRequest) -> OpReply:
    """Return the project that a folder belongs to, and the agent command-line arguments saved for that project."""
    return await context.in_thread(_build_project_info_reply, context, request.get_string("folder"))


def _build_project_info_reply(context: OpContext, typed: str) -> OpReply:
    folder = expand_home(typed, context.environ)
    refusal = start_checks.check_folder_path_valid(folder)
    if refusal:
        return build_error_reply(refusal.code, f"{context.host}: {refusal.message}")
    project = session_identity.find_project(context.home, {}, folder)
    return OpReply(
        {
            "root": project.root,
            "repo": project.repo,
            "subfolder": spawning.resolve_folder_unless_project_root(project, folder),
            "comm_home": context.home.path,
            "arguments": dict(
                start_defaults.read_start_defaults(context.home, context.environ, project.root).arguments
            ),
        }
    )
