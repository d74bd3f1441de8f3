"""The `sotd` entry point. Clients find the daemon by this name (docs/reference/socket.md).

Scripts run it for single queries, so imports are deferred and only `run` loads the engine. Results go to stdout, and an
error is one line on stderr.
"""

import gc
import os
import sys
from contextlib import suppress

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode, SotError, UsageError
from sot_tui.cli.shared.console import print_stderr, write_stdout
from sot_tui.client import endpoints, start_lock, topology
from sot_tui.comm import names
from sot_tui.comm.home import get_current_comm_home
lazy from sot_tui.base.about import get_package_version
lazy from sot_tui.cli import dispatch
lazy from sot_tui.client import bridge
lazy from sot_tui.client.rpc import PROTOCOL
lazy from sot_tui.engine.daemon import foreground, moving, restart
lazy from sot_tui.setup import other_sotd
lazy from sot_tui.setup.libraries import describe_library_conflict
lazy from sot_tui.setup.scripts import SCRIPTS

USAGE = """\
The background service (daemon) of sot-tui: it runs your agents and delivers their messages.

Examples:
  sotd run                        run it in this terminal until Ctrl-C or SIGTERM
  sotd stop                       stop the background service; your agents keep running
  sotd restart                    restart it with this shell's environment
  sotd moved /home/old            find your projects again after your home folder has moved
  sotd session-socket-path sot    print the path of its socket
  sotd stdio-bridge               talk to it over stdin and stdout
  sotd topology relay-endpoint    print how this machine reaches the hub
  sotd comm poll                  do what comm-poll.sh does
Usage: sotd run [--socket PATH] [--while-rows] [--replace]
       sotd stop
       sotd restart
       sotd moved OLD [NEW]
       sotd session-socket-path LABEL
       sotd stdio-bridge [--endpoint unix:PATH | --host MACHINE | --start]
       sotd topology relay-endpoint
       sotd topology plan --self MACHINE
       sotd comm VERB [ARGS...]
       sotd --version

It logs to sotd.log in $XDG_STATE_HOME/sot (default: ~/.local/state/sot), and supports systemd's readiness and watchdog
notifications (NOTIFY_SOCKET, WATCHDOG_USEC).
"""

USAGES = {
    "run": """\
Run the background service in this terminal until Ctrl-C or SIGTERM. Your agents keep running after it stops.

Usage: sotd run [--socket PATH] [--while-rows] [--replace]

  --socket PATH    listen on this absolute path (default: $SOT_SOCKET, or what sotd session-socket-path prints)
  --while-rows     exit a minute after the last agent and the last dashboard have closed, unless you are away
  --replace        take over from a background service of an older version
""",
    "stop": """\
Stop the background service and wait for it to exit. Agents keep running; `sotd run` or the dashboard picks them up.

Usage: sotd stop
""",
    "restart": """\
Stop the background service if one is running, and start the installed version. Agents keep running.

Usage: sotd restart
""",
    "moved": """\
Tell sot-tui that a folder has moved, so that its projects keep their agents, tasks, decisions and approvals.

Usage: sotd moved OLD [NEW]

NEW defaults to your home folder. Close the dashboard and stop the background service first.
It also repairs git's links to the worktrees. If you have copied your home to a new machine, OLD is the old one's name.
""",
    "session-socket-path": """\
Print the path of a background service's socket.

Usage: sotd session-socket-path [LABEL]

The default LABEL is sot.
""",
    "stdio-bridge": """\
Talk to a background service over stdin and stdout. The default is this machine's.

Usage: sotd stdio-bridge [--endpoint unix:PATH | --host MACHINE | --start]

  --start    first start this machine's background service if none is running
""",
    "topology": """\
Print how this machine reaches the hub, or how a machine reaches all the others, according to hosts.toml.

Usage: sotd topology relay-endpoint
       sotd topology plan --self MACHINE
""",
    "comm": """\
Run one of the protocol's scripts, with the same output and exit code.

Usage: sotd comm VERB [ARGS...]

VERB is the script's name without comm- and .sh: sotd comm poll does what comm-poll.sh does.
Any other VERB is passed on to another sotd on PATH, such as the protocol's reference, if there is one.
""",
}


def main(argv: list[str] | None = None) -> int:
    """Run `sotd` with the arguments `argv`, and return its exit code.

    If `argv` is None, it uses `sys.argv`. In that case every command except `run` exits through `os._exit` instead of
    returning, as `cli.main` does.
    """
    if argv is not None:
        return _run_command_and_report_errors(argv)
    gc.disable()  # the daemon enables it again after its imports
    code = _run_command_and_report_errors(sys.argv[1:])
    if sys.argv[1:2] == ["run"]:
        return code
    for stream in (sys.stdout, sys.stderr):
        with suppress(AttributeError, OSError, ValueError):  # closed or missing
            stream.flush()
    os._exit(code)


def _run_command_and_report_errors(args: list[str]) -> int:
    try:
        return _parse_args_and_run_command(args)
    except KeyboardInterrupt:
        return ExitCode.INTERRUPTED
    except SotError as error:
        print_stderr(f"sotd: {error.message}")
        return 2 if isinstance(error, UsageError) else 1
    except OSError as error:
        print_stderr(f"sotd: {error.strerror or error}")
        return 1
    except ImportError as error:
        print_stderr(f"sotd: {describe_library_conflict() or error}")
        return 1


def _parse_args_and_run_command(args: list[str]) -> int:
    if not args or args[0] not in USAGES:
        return _dispatch_command(args, {})
    command, *argv = args
    text_after = 0 if command == "comm" else None
    if options.is_help_requested(argv, USAGES[command], text_after):
        write_stdout(USAGES[command])
        return 0
    parsed = options.parse_args(argv, USAGES[command], text_after)
    return _dispatch_command([command, *parsed.positionals], parsed.values_by_option_name)


def _dispatch_command(args: list[str], values: dict[str, str]) -> int:
    queries = {("topology", "relay-endpoint"): _find_hub_endpoint, ("--version",): _format_version}
    if tuple(args) in queries and not values:
        write_stdout(f"{queries[tuple(args)]()}\n")
        return 0
    match args:
        case ["run", *rest]:
            return _run_daemon(rest, values)
        case ["comm", *rest]:
            return _run_comm_subcommand(rest)
        case ["session-socket-path", *rest] if len(rest) <= 1:
            label = rest[0] if rest else endpoints.DEFAULT_LABEL
            write_stdout(f"{endpoints.socket_path_for_label(get_current_comm_home(), os.environ, label)}\n")
            return 0
        case ["stop" | "restart" | "moved", *_]:
            return _run_stop_restart_or_moved_command(args)
        case ["stdio-bridge", *rest]:
            return _run_stdio_bridge(rest, values)
        case ["topology", "plan", *rest]:
            return _print_routes_for_machine(rest, values)
        case [] | ["-h" | "--help" | "help"]:
            write_stdout(USAGE)
            return 0 if args else 2
    is_topology = args[0] == "topology"
    message = (
        "topology is asked for relay-endpoint or for plan" if is_topology else f"there is no command {' '.join(args)!r}"
    )
    raise UsageError(f"{message}; sotd --help lists them")


def _run_comm_subcommand(args: list[str]) -> int:
    commands = {script.removeprefix("comm-").removesuffix(".sh"): command for script, command in SCRIPTS.items()}
    if args and args[0] not in commands:
        other_sotd.exec_other_sotd_if_present(os.environ, ["comm", *args])
    if not args or args[0] not in commands:
        message = f"comm has no command {args[0]!r}" if args else "comm needs a command"
        raise UsageError(f"{message}; use one of {', '.join(commands)}")
    return dispatch.main([commands[args[0]], *args[1:]])


def _run_daemon(extra: list[str], values: dict[str, str]) -> int:
    socket = user_input.resolve_typed_path(values.get("--socket", ""), os.environ)
    if extra or (socket and not socket.startswith("/")):
        raise UsageError(f"unexpected word {extra[0]}" if extra else "the path of a socket is absolute")
    with start_lock.holding(os.environ):
        return foreground.main(
            get_current_comm_home(), socket, while_rows="--while-rows" in values, replace="--replace" in values
        )


def _run_stop_restart_or_moved_command(args: list[str]) -> int:
    match args:
        case ["stop"]:
            write_stdout(f"{restart.stop_daemon(get_current_comm_home(), os.environ)}\n")
        case ["restart"]:
            write_stdout(f"{restart.restart_daemon(get_current_comm_home(), os.environ)}\n")
        case ["moved", *folders] if len(folders) in {1, 2} and all(folder[:1] not in {"", "-"} for folder in folders):
            write_stdout(f"{moving.rewrite_paths_after_folder_move(get_current_comm_home(), os.environ, *folders)}\n")
        case _:
            takes = "OLD [NEW], two folders" if args[0] == "moved" else "no arguments"
            raise UsageError(f"{args[0]} takes {takes}")
    return 0


def _run_stdio_bridge(extra: list[str], values: dict[str, str]) -> int:
    if extra or len(values) > 1:
        raise UsageError("stdio-bridge takes one of --endpoint and --host, or --start")
    path = _resolve_socket_path_for_bridge(values)
    if "--start" in values:
        restart.start_daemon_if_absent(get_current_comm_home(), os.environ)
    error = bridge.bridge_to_daemon_socket(get_current_comm_home(), path)
    if error:
        print_stderr(error)
    return 1 if error else 0


def _resolve_socket_path_for_bridge(values: dict[str, str]) -> str:
    """Return the path of the local daemon socket that the stdio bridge connects to.

    Raises UsageError if the host or endpoint is invalid or not local.
    """
    if "--host" in values:
        host = values["--host"]
        if not topology.PLAIN_NAME.fullmatch(host):
            raise UsageError(f"{host!r} is not a valid machine name")
        return topology.link_socket_path(topology.default_runtime_dir(), host)
    if "--endpoint" in values:
        endpoint = endpoints.parse_endpoint(values["--endpoint"])
        if not isinstance(endpoint, endpoints.UnixEndpoint):
            raise UsageError(f"cannot bridge to {values['--endpoint']}: only to a unix: socket on this machine")
        return endpoint.path
    path = endpoints.local_socket_path(get_current_comm_home(), os.environ)
    if not path:
        raise UsageError(f"SOT_SOCKET is no absolute path: {os.environ.get('SOT_SOCKET', '')!r}")
    return path


def _find_hub_endpoint() -> str:
    """Return the endpoint at which this machine reaches the hub, the daemon that relays between machines.

    Raises SotError if the configured topology does not provide one.
    """
    home = get_current_comm_home()
    route = endpoints.read_route_to_hub(home, os.environ, names.get_configured_host_name(os.environ, home.procs))
    if isinstance(route, topology.NoRouteToMachine):
        raise SotError(route.reason)
    return route or f"unix:{endpoints.local_socket_path(home, os.environ)}"


def _print_routes_for_machine(extra: list[str], values: dict[str, str]) -> int:
    host = values.get("--self", "")
    if extra or not host:
        raise UsageError("topology plan needs --self MACHINE")
    home = get_current_comm_home()
    hosts = topology.read_topology(os.environ, home.disk)
    if isinstance(hosts, topology.NoRouteToMachine):
        raise SotError(hosts.reason)
    if hosts is None:
        raise SotError("there is no hosts.toml, so no plan")
    own_endpoint = f"unix:{endpoints.local_socket_path(home, os.environ)}"
    routes = topology.format_routes(hosts, host, topology.default_runtime_dir(), own_endpoint)
    write_stdout("".join(f"{line}\n" for line in routes))
    return 0


def _format_version() -> str:
    return f"sotd {get_package_version()} (sot-tui), protocol {PROTOCOL}"
