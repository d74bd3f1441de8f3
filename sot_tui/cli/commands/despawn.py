"""`sot-tui despawn`: stop an agent, and remove its terminal from the daemon and the registry.

See docs/reference/socket.md.
"""

import os
from contextlib import suppress

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode, RefusedError, UnreadableError
from sot_tui.base.program import shell_quote
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.spawn import report_spawn_outcome
from sot_tui.cli.shared import lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import is_stderr_visible, print_result, print_stderr
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm import names, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.fleet.planned import task_file
from sot_tui.fleet.roster import get_roster
from sot_tui.spawn import despawning
lazy from sot_tui.cli.shared import agent_lookup
lazy from sot_tui.command_types.planned import CancelTask
lazy from sot_tui.fleet import labels
lazy from sot_tui.fleet.agent_view import AgentView
lazy from sot_tui.fleet.reading.current import read_fleet
lazy from sot_tui.fleet.values.fleet import Fleet

USAGE = """\
Examples:
  sot-tui despawn @Docs-mac    stop an agent and remove it from the list
  sot-tui despawn Docs         the same, by its name in the list or its terminal's ID
  sot-tui despawn shop/tax     cancel a planned task; with --list, its whole list

Usage: sot-tui despawn @AGENT [--list] [--endpoint ENDPOINT]

Its messages and the project's files are kept. To remove an agent that sot-tui did not start, use
`sot-tui leave --name ADDRESS`.
"""
USAGE_ERROR_PREFIX = "comm-despawn.sh"


def main(argv: list[str]) -> int:
    """Stop the agent and remove its terminal. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    values = args.values_by_option_name
    operands = args.positionals
    if len(operands) != 1 or operands[0] in {"", "@"}:
        raise options.CommandLineError("name one agent")
    home = get_current_comm_home()
    endpoint = values.get("--endpoint", "")
    whole_list = args.has_option("--list")
    if not endpoint:
        start_service_for_person(home)
    name = user_input.parse_handle(operands[0])
    if not endpoint and _cancel_planned_task(home, name, whole_list=whole_list):
        return ExitCode.OK
    if whole_list:
        suggestions = _suggest_full_names(home, name, " --list") if is_stderr_visible() else []
        raise RefusedError(". ".join((f"no planned task is called {sanitize_line(operands[0])}", *suggestions)))

    def find_listed_row() -> str:
        agent = None if endpoint else _find_listed_agent(home, name)
        return agent.row.id if agent and agent.row else ""

    listed = _find_listed_agent(home, name) if not endpoint and is_stderr_visible() else None
    caller = identify_caller(home, needs_address=False)
    outcome = despawning.despawn_agent(home, os.environ, caller, operands[0], endpoint, listed_row=find_listed_row)
    code = report_spawn_outcome(outcome)
    if listed:
        lost_folder.note_agent(listed)
    if code is not ExitCode.OK and not endpoint and is_stderr_visible():
        print_stderr(*_suggest_full_names(home, name, ""))
    return code


def _cancel_planned_task(home: CommHome, name: str, *, whole_list: bool) -> bool:
    """Cancel the planned task with this name, and return whether there is one. Raises RefusedError."""
    with suppress(UnreadableError):  # that must not keep an agent from being stopped
        planned = task_file.TASK_FILE.load(home.disk, os.environ).planned.values()
        titled = [task for task in planned if task.title == name]
        for task in planned:
            # A title of one word could also be an agent's address, which wins.
            if task.listed_as == name or (titled == [task] and not names.is_valid_handle(name)):
                engine = LocalEngineClient(home, os.environ)
                outcome = engine.run(CancelTask(task.id, whole_list))
                print_result(sanitize_line(outcome.message))
                return True
    return False


def _read_fleet(home: CommHome) -> Fleet | None:
    snapshot = registry.read_registry(home)
    if isinstance(snapshot, registry.RegistryReadFailed):
        return None
    return read_fleet(home, os.environ, snapshot, is_brief=True, waits=True)


def _find_listed_agent(home: CommHome, name: str) -> AgentView | None:
    """Return the one agent in our terminals that the list calls by exactly this name or title.

    A looser match is not safe for stopping an agent.
    """
    fleet = _read_fleet(home)
    if fleet is None:
        return None
    listed = {agent: labels.build_agent_label(fleet, agent) for agent in get_roster(fleet) if agent.row}
    matches = [agent for agent, label in listed.items() if label.name == name]
    matches = matches or [agent for agent, label in listed.items() if label.title == name]
    return matches[0] if len(matches) == 1 else None


def _suggest_full_names(home: CommHome, name: str, option: str) -> list[str]:
    """Return a sentence with the full names of those whom the other commands would find under this name, if any."""
    fleet = _read_fleet(home)
    matches = agent_lookup.find_matching_agents(home, fleet, name) if fleet else []
    full_names = {labels.display_name(fleet, agent) for agent in matches if fleet and (agent.row or agent.planned_task)}
    commands = " or ".join(f"sot-tui despawn {shell_quote(full)}{option}" for full in sorted(full_names - {name}))
    return [sanitize_line(f"Give the full name: {commands}")] if commands else []
