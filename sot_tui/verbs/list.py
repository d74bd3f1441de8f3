"""`sot-tui list`: list every registered agent, live or stale, with its status, and mark this session."""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.clock import format_age, parse_timestamp
from sot_tui.base.errors import ExitCode
from sot_tui.base.jsonline import get_str
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.text import sanitize_line, sanitize_line_for_stdout
from sot_tui.caller import identity, user_check
from sot_tui.comm import registry
from sot_tui.comm.home import get_current_comm_home
from sot_tui.comm.registry import Registry, RegistryReadFailed
from sot_tui.fleet import labels
from sot_tui.fleet.evidence import REGISTRY
from sot_tui.fleet.notice_policy import find_stalled_mail
from sot_tui.fleet.reading.current import read_fleet
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values import State
from sot_tui.verbs.machines import listings
from sot_tui.verbs.machines.survey import MultiMachineQuery
from sot_tui.verbs.shared import fleet_snapshot
from sot_tui.verbs.shared.console import print_json, report_failure, report_usage_error, write_stdout

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.comm.home import CommHome
    from sot_tui.fleet.agent_view import AgentView
    from sot_tui.fleet.values import Fleet
    from sot_tui.wire.machines.stored import RemoteMachine

USAGE = """\
Examples:
  sot-tui list           list the agents and what they are doing
  sot-tui list --json    everything the dashboard shows, as JSON (docs/reference/json.md)

Usage: sot-tui list [--json] [--local]

The agents on your other machines are included; --local leaves them out.
"""
_TERMINAL_HEADING = "Agents by address, machine and project (live: seen recently; stale: not):"
_ADDRESS_ADVICE = "Ask the agent to run that. For Claude Code, run sot-tui setup and restart it."


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Print the agents. Exits with 1 if the registry cannot be read."""
    args = options.parse_args(argv, USAGE)
    if args.error_including_stray_arguments:
        return report_usage_error(USAGE, f"comm-list.sh: {args.error_including_stray_arguments}")
    home = get_current_comm_home()
    # Agents list the addresses that they can send to, and must not wait for ssh.
    is_agent = not args.has_option("--json") and any(map(os.environ.get, user_check.AGENT_VARIABLES))
    remote = MultiMachineQuery(
        home, listings.fetch_agents, on, local_only=args.has_option("--local") or (is_agent and not on)
    )
    if on or (remote.machines and not os.path.lexists(home.path)):
        return _print_remote_agents_only(home, remote, as_json=args.has_option("--json"))
    # Anyone may list agents. Without an identity, only the "<- me" mark is missing.
    caller = identity.resolve_identity(home, os.environ, identity.get_working_folder())
    snapshot = caller.registry_snapshot
    if isinstance(snapshot, RegistryReadFailed):
        snapshot = registry.read_registry(home)  # try once more
    if isinstance(snapshot, RegistryReadFailed):
        return report_failure("FAILED: the registry could not be read; nothing was listed")
    if args.has_option("--json"):
        return _print_all_agents_as_json(home, caller.name, remote)
    write_stdout(_format_agent_list(home, snapshot, caller.name))
    write_stdout(listings.format_remote_agents(remote.collect_replies()))
    remote.print_missing_machine_notes()
    return ExitCode.OK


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
    from sot_tui.fleet import as_json  # noqa: PLC0415  (the text listing does not need it)
    from sot_tui.verbs.worktree.changes import add_git_status_to_agents_json  # noqa: PLC0415  (as above)

    fleet = fleet_snapshot.read_all_agent_states(home)
    if fleet is None:
        return ExitCode.FAILED
    document = as_json.serialize_fleet(fleet, home.clock.now(), fleet_snapshot.read_user_given_agent_names(home))
    add_git_status_to_agents_json(home, document["agents"] + document["sessions"])
    print_json({"me": me or None, **listings.merge_agent_listings(document, remote.collect_replies())})
    remote.print_missing_machine_notes()
    return ExitCode.OK


def _format_agent_list(home: CommHome, snapshot: Registry, me: str) -> str:
    """Format the registered agents, then the local agents without an address, then the tasks. `me` is marked."""
    fleet = read_fleet(home, os.environ, snapshot, is_brief=True)
    now = home.clock.now()
    fleet_snapshot.print_faults(fleet)
    marks = fleet_snapshot.read_user_given_agent_names(home)
    is_terminal = os.isatty(1)  # scripts rely on the exact format
    lines = [_TERMINAL_HEADING if is_terminal else f"sot-comm agents  ({home.registry_path}):"]
    for handle in snapshot.entries_by_handle:
        heading = _format_registry_entry(handle, snapshot.entry(handle) or {}, now)
        if is_terminal:
            heading = heading.removesuffix("[]").rstrip()  # an empty list of topics
        if handle == me:
            heading += "  <- me"
        agent = get_roster(fleet).at_address(handle)
        lines += [heading, _format_status_line(agent, now)]
        lines += _format_agent_title_and_location(labels.build_agent_label(fleet, agent, marks))
        lines += _format_phase(fleet, agent, now)
        if is_terminal and (stall := find_stalled_mail(fleet, agent, now)):
            lines.append(f"    a message waits: {stall.reason}")
    if not snapshot.entries_by_handle:
        lines.append("  (none)")
    others = [agent for agent in get_roster(fleet) if not agent.is_registered]
    if others:
        lines.append("on this machine, without an address (no messages until they run sot-tui join):")
    for agent in others:
        label = labels.build_agent_label(fleet, agent, marks)
        lines += [
            f"  {sanitize_line(label.name):<19} {sanitize_line(agent.root)}",
            _format_status_line(agent, now),
        ]
        lines += _format_agent_title_and_location(label)
        lines += _format_phase(fleet, agent, now)
    if others and is_terminal:
        lines.append(_ADDRESS_ADVICE)
    if fleet.planned_tasks:
        lines.append("planned:")
        lines += [
            sanitize_line(f"  {task.listed_as:<32} {task.describe_wait(now)}") for task in fleet.planned_tasks.values()
        ]
    if fleet.started_tasks:
        from sot_tui.verbs.shared.sibling_list import format_sibling_tasks  # noqa: PLC0415  (slow to import)

        lines += format_sibling_tasks(home, fleet)
    return "\n".join(map(sanitize_line_for_stdout, lines)) + "\n\n"


def _format_agent_title_and_location(label: labels.AgentLabel) -> list[str]:
    """Return the line of `sot-tui list` that shows an agent's title and location; no line if it has neither.

    They need a line of their own because the protocol fixes the format of the agent's other two lines.
    """
    if not label.title and not label.place:
        return []
    location = f"  ({label.kind_and_location})" if label.kind_and_location else ""
    return [sanitize_line(f"    {label.name_and_title}{location}")]


def _format_phase(fleet: Fleet, agent: AgentView, now: float) -> list[str]:
    """Return the line with the phase of an agent's task; no line if it has no task.

    The state alone would mislead: an agent is `done` also when its work has failed the check. Scripts search the
    listing for addresses and states, so this line quotes nothing from an agent or a check.
    """
    if not fleet.has_task_records:
        return []
    from sot_tui.fleet.lifecycle.phases import UNKNOWN_PHASE, Cause  # noqa: PLC0415  (slow to import)
    from sot_tui.fleet.lifecycle.status import get_task_status, is_phase_unknown  # noqa: PLC0415  (as above)

    task = get_task_status(fleet, agent, now)
    if task is None:
        return [f"    task: {UNKNOWN_PHASE}"] if is_phase_unknown(fleet, agent) else []
    is_obvious = task.cause in {Cause.TURN, Cause.CHECK, Cause.ACCEPTED, Cause.REJECTED}
    reason = "" if is_obvious else f", because it {task.cause.value}"
    return [f"    task: {task.phase.label}{reason}"]


def _format_registry_entry(handle: str, entry: dict[str, Any], now: float) -> str:
    expertise = entry.get("expertise")
    topics = "/".join(str(item) for item in expertise) if isinstance(expertise, list) else ""
    return (
        f"  @{handle:<18} {get_str(entry, 'host'):<12} "
        f"{get_str(entry, 'repo'):<14} {_format_liveness(entry, now):<12} [{topics}]"
    )


def _format_liveness(entry: dict[str, Any], now: float) -> str:
    if registry.is_entry_recently_seen(entry, now):
        return "live"
    last_seen = parse_timestamp(entry.get("last_seen"))
    return "stale" if last_seen is None else f"stale {max(0, int(now - last_seen))}s"


def _format_status_line(agent: AgentView, now: float) -> str:
    """Format the status line that `sot-tui list` prints for an agent.

    An agent that has stopped reporting shows its last known status. Another line of the listing marks it "stale".
    """
    if agent.is_user:
        return f"    [{State.YOU.value}]"
    status = agent.status(now)
    if status.reported is State.SILENT and not agent.is_local:
        return "    [idle]"  # the default without evidence, and what other clients print
    is_from_registry = bool(status.fact) or status.source == REGISTRY
    summary = status.summary if is_from_registry else sanitize_line(status.summary)
    line = f"    [{status.reported.value}]"
    if summary:
        line += f" {summary}"
    if status.since is not None:
        line += f" · {_format_time_ago(now - status.since)}"
    return line


def _format_time_ago(seconds: float) -> str:
    return f"{format_age(seconds)} ago" if seconds >= 60 else "just now"
