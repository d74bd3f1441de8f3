"""`sot-tui list`: list every registered agent, live or stale, with its status, and mark this session."""

import os

from sot_tui.base import options, program
from sot_tui.base.errors import ExitCode
from sot_tui.cli.commands.machines import listings
from sot_tui.cli.commands.machines.survey import MultiMachineQuery
from sot_tui.cli.shared import fleet_snapshot
from sot_tui.cli.shared.console import is_script, print_json, report_failure, write_stdout
from sot_tui.cli.shared.text_listing import TextListing
from sot_tui.comm import registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.comm.registry import RegistryReadFailed
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.identity import session_identity, user_check
lazy from sot_tui.cli.commands.worktree.changes import add_git_status_to_agents_json
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.fleet import as_json

USAGE = """\
Examples:
  sot-tui list           list the agents and what they are doing
  sot-tui list --json    everything the dashboard shows, as JSON (docs/reference/json.md)

Usage: sot-tui list [--json] [--local]

The agents on your other machines are included; --local leaves them out.
"""
USAGE_ERROR_PREFIX = "comm-list.sh"
_SYSTEM_PATH = "/usr/bin:/bin:/usr/local/bin:/opt/homebrew/bin:/run/current-system/sw/bin"


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Print the agents. Exits with 1 if the registry cannot be read."""
    args = options.parse_options(argv, USAGE)
    home = get_current_comm_home()
    # Agents list the addresses that they can send to, and must not wait for ssh.
    is_agent = not args.has_option("--json") and any(map(os.environ.get, user_check.AGENT_VARIABLES))
    if is_agent and not on:
        _restrict_programs()
    remote = MultiMachineQuery(
        home, listings.fetch_agents, on, local_only=args.has_option("--local") or (is_agent and not on)
    )
    if on or (remote.machines and not os.path.lexists(home.path)):
        return _print_remote_agents_only(home, remote, as_json=args.has_option("--json"))
    # Anyone may list agents. Without an identity, only the "<- me" mark is missing.
    caller = session_identity.resolve_identity(home, os.environ, session_identity.get_working_folder())
    snapshot = caller.registry_snapshot
    if isinstance(snapshot, RegistryReadFailed):
        snapshot = registry.read_registry(home)  # try once more
    if isinstance(snapshot, RegistryReadFailed):
        return report_failure("FAILED: the registry could not be read; nothing was listed")
    if args.has_option("--json"):
        return _print_all_agents_as_json(home, caller.name, remote)
    fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
    fleet_snapshot.print_faults(fleet)
    write_stdout(TextListing(home, fleet, snapshot, caller, is_for_model=is_agent and not is_script()).format())
    listed = {(entry.handle, entry.host) for entry in fleet.registry_entries.values()}
    write_stdout(listings.format_remote_agents(remote.collect_replies(), listed))
    remote.print_missing_machine_notes()
    return ExitCode.OK


def _restrict_programs() -> None:
    """Allow only the system's git. An agent runs this command without approval, and maybe outside its sandbox."""
    os.environ["PATH"] = _SYSTEM_PATH
    os.environ[program.NO_PROGRAMS_VARIABLE] = "1"
    for name in [name for name in os.environ if name.startswith("GIT_")]:  # some name programs, or files to write
        del os.environ[name]


def _print_remote_agents_only(home: CommHome, remote: MultiMachineQuery, *, as_json: bool) -> ExitCode:
    if as_json:
        print_json(
            {
                "me": None,
                **listings.merge_agent_listings(listings.build_empty_agent_listing(home), remote.collect_replies()),
            }
        )
    else:
        write_stdout(listings.format_remote_agents(remote.collect_replies()))
    remote.print_missing_machine_notes()
    return ExitCode.OK


def _print_all_agents_as_json(home: CommHome, me: str, remote: MultiMachineQuery) -> ExitCode:
    """Print all agents as JSON, in the dashboard's order."""
    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    document = as_json.serialize_fleet(fleet, home.clock.now(), fleet_snapshot.read_user_given_agent_names(home))
    add_git_status_to_agents_json(home, document["agents"] + document["sessions"])
    print_json({"me": me or None, **listings.merge_agent_listings(document, remote.collect_replies())})
    remote.print_missing_machine_notes()
    return ExitCode.OK
