"""`sot-tui notify`: send a push notification from an agent's hook (NFY-01, NAK-09).

The hook's input on stdin becomes one event. The daemon has 250 ms to accept it; otherwise this process delivers it,
once. The hook must never fail, so the exit code is 0 except for usage errors.
"""

import os
from contextlib import suppress
lazy import signal

from sot_tui.base import options as command_line, user_input
from sot_tui.base.errors import ExitCode
from sot_tui.cli.shared.console import print_stderr, report_failure, write_stdout
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import event as events, hook, settings
lazy from sot_tui.cli.shared import phone_answers
lazy from sot_tui.notify import background_work, decide, decision_log, quiet, sample_push, sender
lazy from sot_tui.notify.delivery import PushDeliveryContext, push_and_log_event
lazy from sot_tui.notify.sender import PushSender
lazy from sot_tui.notify.socket_lines import NotifyRequestFrame, submit_to_notify_daemon

USAGE = """\
Examples:
  sot-tui notify --harness claude-code < hook.json     send a push for a hook event
  sot-tui notify --harness pi --dry-run < hook.json    print the push instead of sending it
  sot-tui notify test                                  send a test notification and show the server's reply
  sot-tui notify answers on                            answer your agents with buttons on the push
  sot-tui hooks install --notify                       get a push when Claude Code finishes or needs you

Usage: sot-tui notify [--harness claude-code|pi] [--dry-run] [--state-base FOLDER]
       sot-tui notify test
       sot-tui notify answers [on|off] [--share-login]

Set $STEWARD_NTFY_URL to your ntfy topic, or $STEWARD_NTFY_URL_FILE to a file that contains it. If it needs a token, set
$STEWARD_NTFY_TOKEN or $STEWARD_NTFY_TOKEN_FILE. STEWARD_NTFY_DISABLED=true turns notifications off.
--share-login puts that token into each button, for servers that accept no posts without it.
"""

TOTAL_SECS = 80
"""Time limit for the whole hook. Agents kill their hooks after 90 seconds."""
STDIN_BYTES = 16 * 1024 * 1024
"""Far more than any real hook input. The rest is not read."""

_PREFIX = "steward notify"
"""The prefix of error messages."""
_NO_URL_MESSAGE = f"{_PREFIX}: no ntfy URL configured, skipping"


class NotifyOptions:
    """The command line of `sot-tui notify`."""

    def __init__(self, harness: str = "") -> None:
        self.harness = harness
        """The agent whose hook input is read, such as `claude-code`."""
        self.state_base = ""
        """The folder for the notifier's state; empty for the default."""
        self.dry_run = False
        self.positionals: list[str] = []


def main(argv: list[str]) -> int:
    """Send a push for the hook input on stdin. Exit codes: 0, 2 (usage)."""
    if argv == ["test"]:
        return _send_test_push(get_current_comm_home())
    if argv[:1] == ["answers"]:
        return phone_answers.main(argv[1:])
    _send_push_if_configured(parse_notify_options(argv, USAGE))
    return ExitCode.OK


def send_push_for_hook_input(data: bytes, harness: str) -> None:
    """Send a phone notification for a hook's JSON input, which the calling subcommand has already read from stdin."""
    _send_push_if_configured(NotifyOptions(harness), data)


def _send_push_if_configured(options: NotifyOptions, data: bytes | None = None) -> None:
    home = get_current_comm_home()
    target = None if options.dry_run else settings.read_push_target(home, os.environ)
    if target is None and not options.dry_run and not _can_daemon_push_for_terminal():
        print_stderr(_NO_URL_MESSAGE)
    elif options.positionals:
        print_stderr(f"{_PREFIX}: does not accept positional arguments")
    else:
        _exit_process_after_timeout()
        _parse_input_and_send_push(home, options, target, data)


def parse_notify_options(argv: list[str], usage: str) -> NotifyOptions:
    """Parse the arguments, whose options may start with one dash or two. Raises CommandLineError."""
    known = command_line.read_syntax(usage).options
    # Rewrite `-option` and `--dry-run=BOOL` in the forms that the common parser takes. The last `--dry-run` wins.
    normalized: list[str] = []
    for arg in argv:
        is_single_dash_option = f"-{arg}".partition("=")[0] in known
        spelled = f"-{arg}" if is_single_dash_option else arg
        name, equals, value = spelled.partition("=")
        if name != "--dry-run" or not equals:
            normalized.append(spelled)
            continue
        dry_run = user_input.parse_bool(value)
        if dry_run is None:
            raise command_line.CommandLineError("--dry-run is true or false")
        if dry_run:
            normalized.append(name)
        else:
            normalized = [other for other in normalized if other != name]
    args = command_line.parse_args(normalized, usage)
    options = NotifyOptions(args.values_by_option_name.get("--harness", ""))
    options.state_base = user_input.resolve_typed_path(args.values_by_option_name.get("--state-base", ""), os.environ)
    options.dry_run = args.has_option("--dry-run")
    options.positionals = args.positionals
    return options


def _parse_input_and_send_push(
    home: CommHome, options: NotifyOptions, target: settings.PushTarget | None, data: bytes | None
) -> None:
    """Turn the hook's input into an event, and deliver it from here unless the daemon takes it.

    `data` is None if stdin has not been read yet. `target` is None in a dry run, and where only the daemon knows the
    topic.
    """
    try:
        harness = hook.validate_agent_name(options.harness)
        payload = hook.parse_notify_hook_payload(_read_stdin() if data is None else data, harness)
    except hook.InvalidHookPayload as error:
        print_stderr(f"{_PREFIX}: parsing hook input: {error.message}")
        return
    try:
        event = hook.build_event_from_hook_payload(home, payload)
        frame = NotifyRequestFrame(event, settings.tmux_window_name(os.environ), options.dry_run)
        if not events.is_valid_metadata_string(frame.workspace, events.ID_BYTES):
            frame = frame.replace(workspace="")  # a window name is untrusted; a bad one must not lose the push
    except events.InvalidNotifyEvent:
        print_stderr(f"{_PREFIX}: invalid event")
        return
    if _detect_and_log_background_work(home, options, payload, event):
        return
    if not options.dry_run:
        if submit_to_notify_daemon(frame, settings.get_notify_socket_path(os.environ), home.clock):
            return
        if target is None:
            print_stderr(_NO_URL_MESSAGE)
            return
    _send_push_without_daemon(home, options, target, frame)


def _can_daemon_push_for_terminal() -> bool:
    """Return whether a daemon may send phone notifications on behalf of the agent terminal that runs this hook.

    The terminal cannot send them itself: it is not given the ntfy topic, which is a secret.
    """
    is_off = settings.are_pushes_disabled(os.environ)
    return (
        "SOT_WORKSPACE_ID" in os.environ and not is_off and os.path.exists(settings.get_notify_socket_path(os.environ))
    )


def _detect_and_log_background_work(
    home: CommHome, options: NotifyOptions, payload: hook.NotifyHookPayload, event: events.NotifyEvent
) -> bool:
    """Return whether the agent's turn ended with background work still running. If so, write a log entry.

    The caller then sends no "finished" notification, because the event format has no way to say that work continues.
    """
    base = options.state_base or settings.notify_state_dir(os.environ)
    seen_path = f"{base}/background/{payload.session_id}"
    if event.kind == events.CLEANUP:
        with suppress(OSError):
            home.disk.unlink(seen_path)
    if event.kind != events.COMPLETION or not payload.background:
        return False
    if not background_work.has_background_work(home, seen_path, payload):
        return False
    decision_log.append_decision_log_entry(
        home, base, event, decision_log.DecisionLogEntry(decide.SILENT, background_work.REASON, dry_run=options.dry_run)
    )
    return True


def _send_push_without_daemon(
    home: CommHome, options: NotifyOptions, target: settings.PushTarget | None, frame: NotifyRequestFrame
) -> None:
    """Send the push notification from this process, without a model-written summary or session labels."""
    host = settings.short_host_name(home)
    base = options.state_base or settings.notify_state_dir(os.environ)
    if target is None:
        push_and_log_event(
            PushDeliveryContext(home=home, state_dir=base, host=host, send=None, say=write_stdout, warn=print_stderr),
            frame,
        )
        return
    send = PushSender.with_shared_rate_limit(home, base, target, host).send
    held_pushes = quiet.open_held_push_queue(home, os.environ, base)
    push_and_log_event(
        PushDeliveryContext(
            home=home,
            state_dir=base,
            host=host,
            send=lambda notice: held_pushes.send_or_hold_push(send, notice),
            say=write_stdout,
            warn=print_stderr,
        ),
        frame,
    )
    with suppress(OSError):  # a later process will send the digest if it is unreadable now
        held_pushes.send_digest(host, send)


def _send_test_push(home: CommHome) -> int:
    """Send a test push and print the result."""
    target = settings.read_push_target(home, os.environ)
    print_stderr(*(f"sot-tui notify: {warning}" for warning in settings.find_push_config_warnings(home, os.environ)))
    if settings.are_pushes_disabled(os.environ):
        return report_failure(
            "sot-tui notify: notifications are turned off; unset STEWARD_NTFY_DISABLED to turn them on"
        )
    if target is None:
        return report_failure(
            "sot-tui notify: no ntfy URL configured: set STEWARD_NTFY_URL, or STEWARD_NTFY_URL_FILE to a file with it"
        )
    sent, logged, limited = sample_push.send_test_push(home, os.environ, target)
    if not logged:
        print_stderr("sot-tui notify: the decision log could not be written")
    if sent.delivered:
        write_stdout(f"delivered: the server answered {sent.status}\n")
        return ExitCode.OK
    print_stderr(f"sot-tui notify: not delivered: {sender.explain_send_failure(sent)}")
    if limited:
        print_stderr(f"sot-tui notify: {limited}")
    return ExitCode.FAILED


def _read_stdin() -> bytes:
    parts: list[bytes] = []
    remaining = STDIN_BYTES
    try:
        while remaining > 0 and (part := os.read(0, min(remaining, 1 << 20))):
            parts.append(part)
            remaining -= len(part)
    except OSError as error:
        raise hook.InvalidHookPayload("stdin could not be read") from error
    return b"".join(parts)


def _exit_process_after_timeout() -> None:
    """Start a timer that exits this process with 0 after `TOTAL_SECS`, because a hanging hook blocks its agent."""
    signal.signal(signal.SIGALRM, lambda *_: os._exit(ExitCode.OK))
    signal.alarm(TOTAL_SECS)
