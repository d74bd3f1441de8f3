"""What the commands ask before they send a project to a server: its folder, its secrets, and a diverged branch."""

from functools import partial

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines.remote_agents import explain_why_caller_is_not_user
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.cli.shared.planned.question import ask
from sot_tui.command_types.copy_values import Secrets
from sot_tui.servers import first_copy, secrets, sending
from sot_tui.servers.connection import Server
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.servers.links import Link


def open_server(home: CommHome, machine: str) -> Server:
    return Server(home, machine, partial(explain_why_caller_is_not_user, home))


def prepare_copy(server: Server, folder: str, *, may_ask: bool) -> Link:
    """Create the copy of the project that `folder` is in, unless it has one. Raises SotError or OSError.

    Secrets are offered only to a user who can answer, and not again once they are declined.
    """
    branch = sending.find_branch(folder)
    location = first_copy.locate_copy(server, branch)
    if not location.is_ready:
        print_result(sanitize_line(f"Send {branch.project} to {server.name}:{location.folder}"))
        for label, text in location.describe():
            print_result(sanitize_line(f"  {label:<10} {text}"))
        if may_ask and not ask("Go ahead?"):
            raise RefusedError("nothing was sent")
        first_copy.create_copy(server, branch, location.folder)
    link = sending.require_link(folder, server.name)
    if location.has_diverged:
        send_targets(server, link, branch.name, may_ask=may_ask)
        link = sending.require_link(folder, server.name)
    if may_ask and not location.secrets.is_empty and not location.has_offered_secrets:
        is_agreed = ask(sanitize_line(f"Also send {location.secrets.describe()} to {server.name}?", 4000))
        if message := secrets.send_secrets(server, link, location.secrets if is_agreed else Secrets()):
            print_result(sanitize_line(message, 4000))
    return link


def send_targets(server: Server, link: Link, branch: str, *, may_ask: bool) -> None:
    """Send `branch`, or those on which the copy's tasks will land. If one has diverged, offer the way on."""
    try:
        sending.send_targets(server, link, branch)
    except sending.DivergedError as error:
        if not may_ask:
            raise RefusedError(f"{error.message}. In a terminal and without --yes, this offers a way on") from error
        print_stderr(f"{error.message}.")
        if not ask(f"{error.way_on}?"):
            raise RefusedError("nothing was sent") from error
        sending.send_targets(server, link, branch, sets_own_work_aside=True)
