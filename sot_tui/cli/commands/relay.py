"""`sot-tui relay send`: send a message by way of the main machine (RT2-01), or a notice to every dashboard.

A message to an agent in this machine's registry is delivered locally, as with `send`; both commands reach local and
remote agents. A notice is not mail: it is published once to the connected clients and is not stored (RES-10).
"""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode
from sot_tui.cli.commands.send import parse_recipient, send_message
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.client import endpoints, routes, rpc
from sot_tui.comm import names
from sot_tui.comm.home import CommHome, get_current_comm_home

USAGE = """\
Examples:
  sot-tui relay send @Docs-laptop 'the schema is on main'    send a message through the hub
  sot-tui relay send --all 'the build is green'              show a notice in every dashboard; it is not stored

Usage: sot-tui relay send @ADDRESS|--all MESSAGE...

Put -- before a message that starts with a dash. To send a file, use sot-tui send --file.
"""
USAGE_ERROR_PREFIX = "comm-relay.sh"
_SHORT_USAGE = 'usage: comm-relay.sh send @to "msg" | --all "msg"'


def main(argv: list[str]) -> int:
    """Run `sot-tui relay`: send a message to an agent, or a notice to every dashboard.

    Exit codes: 0, 1 (failed), 2 (usage).
    """
    args = options.parse_args(argv, USAGE, text_after(argv))
    if args.has_option("--all") and text_after(argv) > 1:
        raise options.CommandLineError("give one recipient, or --all")
    if args.positionals[:1] != ["send"] or args.has_option("--all"):
        return _publish_notice_through_hub(args.positionals[:1] == ["send"], " ".join(args.positionals[1:]))
    target = parse_recipient(args.positionals[1:])
    parts = args.positionals[2:]
    if not target:
        return report_failure(f"{_SHORT_USAGE}  (no recipient)")
    if not any(parts):
        return report_failure(f"{_SHORT_USAGE}  (empty message)")
    return send_message(target, " ".join(parts))


def text_after(argv: list[str]) -> int:
    """Return how many arguments precede the message: `send`, and the recipient unless `--all` is given."""
    return 1 if "--all" in argv[:2] else 2


def _publish_notice_through_hub(is_send: bool, text: str) -> ExitCode:
    """Publish a notice to every dashboard through the daemon on the hub.

    If there is no daemon and the message is also empty, only the missing daemon is reported. The protocol's shell
    scripts do the same.
    """
    home = get_current_comm_home()
    host = names.get_configured_host_name(os.environ, home.procs)
    hub = endpoints.find_hub(home, os.environ, host)
    print_stderr(*hub.warnings)
    if not hub.endpoint:
        return report_failure(f"ERROR: {routes.NO_DAEMON}")
    if not (is_send and text):
        return report_failure(f"{_SHORT_USAGE}  (empty message)" if is_send else _SHORT_USAGE)
    return _publish_notice(home, host, hub.endpoint, text)


def _publish_notice(home: CommHome, host: str, endpoint: str, text: str) -> ExitCode:
    caller = identify_caller(home)
    if caller.refusal:
        return report_failure(f"ERROR: {caller.refusal}")
    request = {"from": caller.name, "to": "", "text": text}
    client = rpc.build_client_identity(os.environ, host, caller.name, home.path)
    reply = rpc.send_request(home.clock, endpoint, client, "agent.send", request, rpc.read_response_timeout(os.environ))
    error = rpc.describe_response_error(reply)
    if isinstance(reply, rpc.NoResponse) or error:
        return report_failure(f"ERROR: {error}")
    receivers = reply.payload.get("receivers")
    receiver_names = [str(name) for name in receivers] if isinstance(receivers, list) else []
    print_result(f"sent -> {', '.join(receiver_names) or 'nobody is connected'}")
    return ExitCode.OK
