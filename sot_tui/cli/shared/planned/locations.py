"""Finds where a planned `spawn` runs: here, in a server's own folder, or in the copy of a project that is sent."""

import os

from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_spawn, sent_projects
from sot_tui.cli.shared.console import print_stderr
from sot_tui.cli.shared.planned import project_question
from sot_tui.client.machines.daemon_connection import RemoteDaemonConnection
from sot_tui.git import runner
from sot_tui.identity import session_identity
from sot_tui.servers import links, plan_warnings, sending
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.cli.shared.planned.connection import PlanConnection
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.command_types.planned import TaskPlan
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning
lazy from sot_tui.spawn.spawning import SpawnRequest


class SpawnLocation(Record):
    root: str
    """The folder that the request names. For a project that is sent, it is the one here."""
    is_sent: bool = False


def find_location(
    home: CommHome, connection: PlanConnection, request: SpawnRequest, args: ParsedArgs, *, may_ask: bool
) -> SpawnLocation:
    """A machine without a folder gets the current project, and one's copy stands for that project. Raises SotError."""
    session = connection.engine
    if not isinstance(session, RemoteDaemonConnection):
        return SpawnLocation(os.path.abspath(request.folder))
    machine = session.machine.name
    root = session_identity.get_working_folder()
    if request.folder:
        there, _ = remote_spawn.resolve_remote_folder_and_args(session, request)
        own = links.find_own_folder(os.environ, machine, there)
        if own is None:
            return SpawnLocation(there)
        root = own
    if args.has_option("--dry-run", "--show"):
        return SpawnLocation(root, is_sent=True)
    try:
        _prepare_copy(home, connection, root, machine, may_ask=may_ask)
    except OSError as error:
        raise RefusedError(describe_error(error)) from error
    return SpawnLocation(root, is_sent=True)


def _prepare_copy(home: CommHome, connection: PlanConnection, root: str, machine: str, *, may_ask: bool) -> None:
    sending.find_branch(root)  # what cannot be sent is refused before any question
    # The project's settings come first, since they name the files that are offered with the copy.
    agreed = project_question.settle_project_before_sending(home, root, machine) if may_ask else None
    with sent_projects.open_server(home, machine) as server:
        link = sent_projects.prepare_copy(server, root, may_ask=may_ask)
    connection.renew()
    if may_ask:
        project_question.settle_copy(connection, root, link.copy, machine, agreed)


def warn_of_clone(home: CommHome, machine: str, plan: TaskPlan, list_file: str) -> list[PlanWarning]:
    """Say what a server's own folder lacks, if it is a clone of the current project."""
    folder = session_identity.get_working_folder()
    top = runner.read_git_or_empty(folder, "rev-parse", "--show-toplevel")
    if not (top and plan.tasks and plan.tasks[0].has_worktree):
        return []
    task = plan.tasks[0]
    list_path = os.path.relpath(os.path.realpath(list_file), top) if os.path.isfile(list_file) else ""
    try:
        with sent_projects.open_server(home, machine) as server:
            return plan_warnings.warn_of_clone(server, folder, task.project, task.base, list_path)
    except (SotError, OSError) as error:
        print_stderr(sanitize_line(f"note: whether {machine} has your commits is not known: {describe_error(error)}"))
        return []
