"""`sot-tui send`: send a message to one agent or to all (VRB-07, DEL-11, RES-01, RES-02)."""

import os

from sot_tui.base import options, paths, text_encoding, user_input
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.cli.shared import addressing, lost_folder
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.client import routes
from sot_tui.comm import names, registry
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.identity import handle_spelling, session_identity
from sot_tui.identity.session_identity import SessionIdentity

USAGE = """\
Examples:
  sot-tui send @Docs-mac 'the schema is on main'    send a message to one agent
  sot-tui send @Docs-mac --file notes.md            send the text of a file (- reads stdin)
  sot-tui send --broadcast 'the build is green'     send to every other agent

Usage: sot-tui send @ADDRESS MESSAGE... | @ADDRESS --file PATH | --broadcast MESSAGE...

Options go before the message. Put -- before a message that starts with a dash.
Only the first word is the recipient, so a message can start with @. In place of an address, give @operator for the
user, or an agent's name in the list, as in @shop/tax.
A shell needs an address for replies first: run sot-tui join.
"""
USAGE_ERROR_PREFIX = "comm-send"

BROADCAST = "--broadcast"

BODY_LIMIT = 64 << 20
"""Maximum message size in bytes. It stops reads from endless devices, and readers hold a whole line in memory."""


def main(argv: list[str]) -> int:
    """Run `sot-tui send`: send a message, and print `filed -> @name` or `FAILED -> @name: <reason>`.

    Exit codes: 0, 1 (failed), 2 (usage).
    """
    args = options.parse_args(argv, USAGE, text_after(argv))
    if args.has_option(BROADCAST) and (text_after(argv) or args.has_option("--file")):
        raise options.CommandLineError("one target, and a file for a handle only")
    if args.has_option(BROADCAST):
        return send_message(BROADCAST, " ".join(args.positionals))
    target = parse_recipient(args.positionals)
    operands = args.positionals[1:]
    if not target:
        return report_failure("no target; use @name or --broadcast")
    if not args.has_option("--file"):
        return send_message(target, " ".join(operands))
    if operands or len(args.options) > 1:
        raise options.CommandLineError("--file takes one path, and no further words")
    return _send_file_as_message(
        target, user_input.resolve_typed_path(args.values_by_option_name["--file"], os.environ)
    )


def text_after(argv: list[str]) -> int:
    """Return how many arguments precede the message: 1 for the recipient, or 0 for a broadcast."""
    return 0 if argv[:1] == [BROADCAST] else 1


def parse_recipient(operands: list[str]) -> str:
    """Return the first argument as a recipient (`@address`), or "" if it is not one.

    An argument without `@` could be message text, so it counts only if it is a registered address, or a name
    like `shop/tax` that text follows.
    """
    first = operands[0].strip() if operands else ""
    if not first or first.startswith("@"):
        return first
    if operands[1:] and first.count("/") == 1 and all(map(names.is_valid_handle, first.split("/"))):
        return f"@{first}"
    snapshot = registry.read_registry(get_current_comm_home())
    if not isinstance(snapshot, registry.Registry):
        return ""
    handles = snapshot.entries_by_handle
    return f"@{first}" if user_input.parse_handle(first, handles) in handles else ""


def send_message(target: str, body: str) -> int:
    """Send `body` from this session to the target, which is `@handle` or `--broadcast`."""
    home = get_current_comm_home()
    caller = identify_caller(home)
    error = caller.refusal or session_identity.explain_why_cannot_send(caller)
    if error or isinstance(caller.registry_snapshot, registry.RegistryReadFailed):
        return report_failure(f"FAILED -> {target}: {error}")
    if not body:
        return report_failure(f"FAILED -> {target}: the message is empty")
    if not body.isascii() and body.encode("utf-8", "replace").decode() != body:
        print_stderr("note: the message has bytes that are not UTF-8; each is sent as U+FFFD")
    sent = (
        _broadcast_message(home, caller, caller.registry_snapshot, body)
        if target == BROADCAST
        else _send_direct_message(home, caller, caller.registry_snapshot, target, body)
    )
    if sent or target == BROADCAST:
        registry.update_last_seen(home, caller.name)
    return ExitCode.OK if sent else ExitCode.FAILED


def _send_direct_message(
    home: CommHome, caller: SessionIdentity, snapshot: registry.Registry, target: str, body: str
) -> bool:
    try:
        exact = addressing.resolve_address(home, snapshot, target)
    except RefusedError as refused:
        report_failure(f"FAILED -> {target}: {refused.message}")
        return False
    listed = handle_spelling.resolve_handle_spelling(home, snapshot, f"@{exact}")
    lost_folder.note_address(snapshot, listed)
    is_local = listed.lower().endswith(f"-{names.build_handle_host_suffix(caller.handle_host).lower()}")
    if exact == listed or is_local or not os.path.lexists(paths.hosts_file_path(os.environ)):
        return _deliver_to_handle(home, caller, listed, body)
    sent = _deliver_to_handle(home, caller, exact, body)  # another machine may have exactly this spelling
    if not sent:
        print_stderr(f"note: did you mean @{listed}?")
    return sent


def _broadcast_message(home: CommHome, caller: SessionIdentity, snapshot: registry.Registry, body: str) -> bool:
    others = sorted(handle for handle in snapshot.entries_by_handle if handle != caller.name)
    filed = sum(_deliver_to_handle(home, caller, handle, body, broadcast=True) for handle in others)
    all_sent = filed == len(others)
    print_result(f"Broadcast to {filed} agent(s)." if all_sent else f"Broadcast to {filed} of {len(others)} agent(s).")
    return all_sent


def _deliver_to_handle(
    home: CommHome, caller: SessionIdentity, handle: str, body: str, *, broadcast: bool = False
) -> bool:
    if not names.is_file_safe_handle(handle):
        print_stderr(f"FAILED -> @{handle}: {names.format_invalid_handle_error(handle)}")
        return False
    outcome = routes.send_message(home, caller.name, caller.project.repo, handle, body, broadcast=broadcast)
    if outcome.note:
        print_stderr(*outcome.note.split("\n"))
    if isinstance(outcome, routes.SendFailure):
        report_failure(outcome.message)
        return False
    print_result(outcome.message if outcome.by_daemon else f"  {outcome.message}")
    return True


def _send_file_as_message(target: str, path: str) -> int:
    """Send the text of a file, or of stdin if `path` is `-`. A file that is too long is refused, never truncated."""
    try:
        descriptor = 0 if path == "-" else os.open(path, os.O_RDONLY)
        with open(descriptor, "rb", closefd=path != "-") as file:
            body = file.read(BODY_LIMIT + 1)
    except OSError as error:
        return report_failure(f"FAILED -> {target}: {path} could not be read: {error.strerror}; nothing was sent")
    if len(body) > BODY_LIMIT:
        return report_failure(f"FAILED -> {target}: {path} holds more than {BODY_LIMIT >> 20} MiB; nothing was sent")
    try:
        text = text_encoding.decode_text(body)
    except ValueError as error:
        return report_failure(f"FAILED -> {target}: {'stdin' if path == '-' else path}: {error}; nothing was sent")
    return send_message(target, text)
