"""`sot-tui session-metadata`: print the title used in a session's push notifications.

The output is always one JSON line, for other programs. It writes no files and does not read stdin. If the session's
stored metadata cannot be read safely, it is reported as unavailable, never as missing.
"""

import os

from sot_tui.base import options, user_input
from sot_tui.base.errors import ExitCode
from sot_tui.base.jsonline import encode_compact
from sot_tui.cli.shared.console import write_stdout
from sot_tui.comm.home import get_current_comm_home
from sot_tui.notify import event as events, hook, labels, settings

USAGE = """\
Examples:
  sot-tui session-metadata --harness claude-code --session-id 6f1c    print the title used in a session's notifications

Usage: sot-tui session-metadata --harness claude-code|pi --session-id ID [--state-base FOLDER]

Prints one line of JSON: version, status (known, missing or unavailable), harness, session_id, label, completion_id,
source_generation and label_generation. A bad request prints {"version":1,"status":"invalid_request"} and exits with 2.
"""

_VERSION = 1


def main(argv: list[str]) -> int:
    """Print the title of a session's push notifications as JSON. Exit codes: 0, 1 (output failed), 2 (usage)."""
    try:
        harness, session, base = _parse_command_line_options(argv)
    except options.CommandLineError:
        _print_json_line({"version": _VERSION, "status": "invalid_request"})
        return ExitCode.USAGE
    try:
        record = labels.read_label_record(
            get_current_comm_home(), base or settings.notify_state_dir(os.environ), harness, session
        )
        status = "missing" if record is None else "known"
    except labels.SessionLabelStoreError:
        record = None
        status = "unavailable"
    _print_json_line(
        {
            "version": _VERSION,
            "status": status,
            "harness": harness,
            "session_id": session,
            "label": record.label if record else "",
            "completion_id": record.latest_completion_id if record else "",
            # As strings, because a JSON parser that uses doubles would round them.
            "source_generation": str(record.source_generation if record else 0),
            "label_generation": str(record.last_successful_refresh_exchange if record else 0),
        }
    )
    return ExitCode.OK


def _parse_command_line_options(argv: list[str]) -> tuple[str, str, str]:
    """Return (kind of agent, session id, state folder). Raises CommandLineError."""
    args = options.parse_options(argv, USAGE)
    values = args.values_by_option_name
    if len(values) < len(args.options):
        raise options.CommandLineError("an option is repeated")
    harness = values.get("--harness", "")
    session = values.get("--session-id", "")
    if harness not in hook.HARNESSES or not events.is_valid_event_id(session) or "\0" in values.get("--state-base", ""):
        raise options.CommandLineError("an option has an invalid value")
    return harness, session, user_input.resolve_typed_path(values.get("--state-base", ""), os.environ)


def _print_json_line(fields: dict[str, object]) -> None:
    write_stdout(encode_compact(fields) + "\n")
