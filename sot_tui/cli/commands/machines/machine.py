"""`sot-tui machine`: add, list and remove the other machines whose agents this machine shows."""

import os
import sys

from sot_tui.base import about, options, program
from sot_tui.base.errors import ExitCode, RefusedError, SotError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import listings, remote_agents
from sot_tui.cli.commands.machines.survey import MultiMachineQuery
from sot_tui.cli.shared.console import print_json, print_result, print_stderr, write_stdout
from sot_tui.client import bridge, endpoints
from sot_tui.client.machines import adding, ssh, stored
from sot_tui.client.machines.removal import REMOVAL_FACTS
from sot_tui.client.machines.status import LoginFailed, MachineUnreachable, NotInstalledOnMachine
from sot_tui.comm.home import CommHome, get_current_comm_home
lazy from sot_tui.servers import links, secrets
lazy from sot_tui.servers.connection import Server

USAGE = """\
Examples:
  sot-tui machine add atlas                     show the agents on atlas in this machine's list
  sot-tui machine add me@10.0.0.7 --name gpu    choose the name under which it is listed
  sot-tui machine list                          show the machines, and whether they answer
  sot-tui machine remove atlas                  take back your secrets, and stop showing its agents

Usage: sot-tui machine add HOST [--name NAME] [--install]
       sot-tui machine list [--json]
       sot-tui machine remove NAME
       sot-tui machine serve [--no-start]

HOST is anything that ssh reaches: your ssh config, jump hosts and agent are used. No port is opened on either side.
add starts the background service there, and offers to install this version of sot-tui if it is missing or older;
--install does so at once. Both machines need the same release, and a newer one is never replaced.
serve is what other machines run here over ssh, and the forced command for a dedicated key (docs/guide/machines.md).
"""

_MAX_FACT_CHARS = 1000
_FORMS = {
    "add": (1, {"--name", "--install"}),
    "list": (0, {"--json"}),
    "remove": (1, set()),
    "serve": (0, {"--no-start"}),
}
"""The number of operands and the options of each action."""


def main(argv: list[str]) -> int:
    """Run the `machine` subcommand. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.parse_args(argv, USAGE)
    action, *operands = args.positionals or ["list"]
    error = _find_usage_error(action, operands, args)
    if error:
        raise options.CommandLineError(error)
    home = get_current_comm_home()
    if action == "serve":
        return _bridge_stdio_to_daemon(home, may_start=not args.has_option("--no-start"))
    if action == "list":
        return _print_machines(home, as_json=args.has_option("--json"))
    reason = remote_agents.explain_why_caller_is_not_user(home)
    if reason:
        raise RefusedError(f"only you can {action} a machine, and not this process: {reason}")
    if action == "add":
        return _add_machine(
            home, operands[0], args.values_by_option_name.get("--name", ""), install=args.has_option("--install")
        )
    return _remove_machine(home, operands[0])


def _remove_machine(home: CommHome, name: str) -> int:
    machine = stored.find_machine(stored.list_machines(home, os.environ), name)
    # First, since a link finds its machine in the list.
    copies = _take_back_secrets(home, machine.name) if machine else []
    removed = stored.remove_machine(home, os.environ, name)
    ssh.close_shared_connection(home, os.environ, removed)
    print_result(f"Removed {removed.name}")
    for label, text in (*copies, *REMOVAL_FACTS):
        print_result(f"  {label:<10} {sanitize_line(text, _MAX_FACT_CHARS)}")
    return ExitCode.OK


def _take_back_secrets(home: CommHome, machine: str) -> list[tuple[str, str]]:
    """Return labelled lines that name the machine's copies, and say what has become of their secrets."""
    try:
        on_machine = [link for link in links.read_links(os.environ) if link.machine == machine]
        if not on_machine:
            return []
        with Server(home, machine) as server:
            removed, remaining = secrets.take_back_secrets(server)
    except SotError as error:
        return [("Copies", f"Not known, so any secrets in them remain: {error.message}")]
    return [
        *(("Copy", f"{link.copy}, of {link.project}") for link in on_machine),
        *(("Deleted", line) for line in removed),
        *(("Remains", line) for line in remaining),
    ]


def _find_usage_error(action: str, operands: list[str], args: options.ParsedArgs) -> str | None:
    if action not in _FORMS:
        return "say add, list or remove"
    count, allowed = _FORMS[action]
    if len(operands) != count:
        return f"{action} takes {'one machine' if count else 'no machine'}"
    return next(
        (f"{action} has no option {option}" for option in args.values_by_option_name if option not in allowed), None
    )


def _add_machine(home: CommHome, target: str, name: str, *, install: bool) -> int:
    """Connect to `target`, which is a new ssh destination or a known machine, and add it to the list.

    sot-tui is installed there only with `install`, or if the user agrees in a terminal. The user is asked when it is
    missing there, and when it has another version.
    """
    known = None if name else stored.find_machine(stored.list_machines(home, os.environ), target)
    machine = known or stored.parse_machine(target, name)
    is_interactive = os.isatty(0) and os.isatty(2)

    def connect_and_add_machine(*, install: bool) -> adding.AddedMachine:
        if install:
            print_stderr(f"Installing sot-tui {about.get_package_version()} on {machine.name} ...")
        return adding.add_machine(home, os.environ, machine, may_prompt=is_interactive, install=install)

    try:
        try:
            added = connect_and_add_machine(install=install)
        except NotInstalledOnMachine as error:
            problem = f"{machine.name}: {error.problem}"
            if not (is_interactive and _confirm_install(problem)):
                raise RefusedError(f"{problem}; add --install to install this version there") from error
            added = connect_and_add_machine(install=True)
        else:
            differs = f"{machine.name} runs sot-tui {added.version}, which works with this version"
            if not added.is_same_version and is_interactive and not install and _confirm_install(differs):
                added = connect_and_add_machine(install=True)
    except MachineUnreachable as error:
        advice = "" if is_interactive else " in a terminal"
        reason = f"{error.problem}; try again{advice}" if isinstance(error, LoginFailed) else error.message
        failure = "is not connected" if known else "was not added"
        raise RefusedError(f"{machine.name} {failure}: {reason}") from error
    print_result(f"Added {added.machine.name} (sot-tui {added.version}). Its agents are now in your list")
    return ExitCode.OK


def _confirm_install(reason: str) -> bool:
    print_stderr(f"{reason}.")
    os.write(
        2,
        f"Install sot-tui {about.get_package_version()} there, for your account ({adding.LOCATION})? [y/N] ".encode(),
    )
    return sys.stdin.readline().strip().lower() in {"y", "yes"}


def _print_machines(home: CommHome, *, as_json: bool) -> int:
    stored.list_machines(home, os.environ)  # an unreadable list is an error here, and only a note in a survey
    survey = MultiMachineQuery(home, lambda session: {})  # noqa: ARG005
    described = listings.machine_states_as_json(survey.collect_replies())
    if as_json:
        print_json({"machines": described})
    elif not described:
        write_stdout("No other machines. Add one with: sot-tui machine add HOST\n")
    else:
        name_width, target_width = (max(len(machine[key]) for machine in described) for key in ("name", "target"))
        for machine in described:
            state = (
                f"{machine['state']}: {machine['reason']}"
                if machine["reason"]
                else f"{machine['state']}, sot-tui {machine['version']}"
            )
            write_stdout(f"{machine['name']:<{name_width}}  {machine['target']:<{target_width}}  {state}\n")
    survey.print_machines_not_yet_added()
    return ExitCode.OK


def _bridge_stdio_to_daemon(home: CommHome, *, may_start: bool) -> int:
    """Connect standard input and output to the daemon, starting it if needed.

    When this runs as an SSH key's forced command, the SSH client must have asked for `machine serve` or `sotd
    stdio-bridge`. Any other command is refused. The client's command itself is never run.
    """
    asked = os.environ.get("SSH_ORIGINAL_COMMAND", "machine serve")
    if not asked.removesuffix(" --no-start").endswith(("machine serve", "sotd stdio-bridge")):
        raise RefusedError(f"{ssh.RESTRICTED_KEY}, and list, needs, answer, prompt, wait, away and spawn")
    write_stdout(f"\n{ssh.SERVING_BANNER}{program.stable_executable_path(os.environ)}\n")
    if may_start and not asked.endswith("--no-start") and not endpoints.is_engine_listening(home, os.environ):
        daemon = f"{program.install_folder()}/sotd"
        os.execv(daemon, [daemon, "stdio-bridge", "--start"])  # noqa: S606  (our own program)
    error = bridge.bridge_to_daemon_socket(home, endpoints.local_socket_path(home, os.environ))
    if error:
        print_stderr(error)
        return ExitCode.FAILED
    return ExitCode.OK
