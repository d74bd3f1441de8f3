"""`sot-tui notify`: send a push notification from an agent's hook (NFY-01, NAK-09).

The hook's input on stdin becomes one event. The daemon has 250 ms to accept it; otherwise this process delivers it,
once. The hook must never fail, so the exit code is 0 except for usage errors.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.base import options as command_line, typed_values
from sot_tui.base.errors import Exit
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import Home, home_here
from sot_tui.notify import event as events, hook, settings
from sot_tui.verbs.shared.console import misused, say, tell

if TYPE_CHECKING:
    from sot_tui.notify.settings import Target
    from sot_tui.notify.socket_lines import Frame

USAGE = """\
Examples:
  sot-tui notify --harness claude-code < hook.json     send a push for a hook event
  sot-tui notify --harness pi --dry-run < hook.json    print the push instead of sending it
  sot-tui notify test                                  send a test push and show the server's reply
  sot-tui notify answers on                            answer your agents with buttons on the push
  sot-tui hooks install --notify                       get a push when Claude Code finishes or needs you

Usage: sot-tui notify [--harness claude-code|pi] [--dry-run] [--state-base FOLDER]
       sot-tui notify test
       sot-tui notify answers [on|off] [--share-login]

Set $STEWARD_NTFY_URL to your ntfy topic, or $STEWARD_NTFY_URL_FILE to a file that contains it. If it needs a token, set
$STEWARD_NTFY_TOKEN or $STEWARD_NTFY_TOKEN_FILE. STEWARD_NTFY_DISABLED=true turns pushes off.
--share-login puts that token into each button, for servers that accept no posts without it.
"""

TOTAL_SECS = 80
"""Time limit for the whole hook. Agents kill their hooks after 90 seconds."""
STDIN_BYTES = 16 * 1024 * 1024
"""Far more than any real hook input. The rest is not read."""

_NAME = "steward notify"
"""The prefix of error messages."""
_NOBODY = f"{_NAME}: no ntfy URL configured, skipping"


class Options:
    def __init__(self, harness: str = "") -> None:
        self.harness = harness
        self.base = ""
        self.dry_run = False
        self.others: list[str] = []


def main(argv: list[str]) -> int:
    """Send a push for the hook input on stdin. Exit codes: 0, 2 (usage)."""
    if argv == ["test"]:
        return _test(home_here())
    if argv[:1] == ["answers"]:
        from sot_tui.verbs.shared import answers_switch  # noqa: PLC0415  (a hook does not need it)

        return answers_switch.main(argv[1:])
    options = options_of(argv, USAGE)
    if isinstance(options, str):
        return misused(USAGE, f"sot-tui notify: {options}")
    _notify(options)
    return Exit.OK


def push(data: bytes, harness: str) -> None:
    """Send a push for hook input that another subcommand has already read."""
    _notify(Options(harness), data)


def _notify(options: Options, data: bytes | None = None) -> None:
    home = home_here()
    target = None if options.dry_run else settings.target(home, os.environ)
    if target is None and not options.dry_run and not _is_served_row():
        tell(_NOBODY)
    elif options.others:
        tell(f"{_NAME}: does not accept positional arguments")
    else:
        _bound()
        _run(home, options, target, data)


def options_of(argv: list[str], usage: str) -> Options | str:
    """Parse the arguments, or return an error message. Options may start with one dash or two."""
    known = command_line.declared(usage)
    normalized: list[str] = []
    for arg in argv:
        name, equals, value = (f"-{arg}" if f"-{arg}".partition("=")[0] in known else arg).partition("=")
        if name != "--dry-run" or not equals:
            normalized.append(name + equals + value)
        elif (dry_run := typed_values.truth(value)) is None:
            return "--dry-run is true or false"
        else:
            normalized = [*normalized, name] if dry_run else [other for other in normalized if other != name]
    args = command_line.read(normalized, usage)
    if args.wrong:
        return args.wrong
    options = Options(args.values.get("--harness", ""))
    options.base = typed_values.path(args.values.get("--state-base", ""), os.environ)
    options.dry_run, options.others = args.has("--dry-run"), args.words
    return options


def _run(home: Home, options: Options, target: Target | None, data: bytes | None) -> None:
    from sot_tui.notify.socket_lines import Frame  # noqa: PLC0415  (not needed when pushes are not configured)

    try:
        harness = hook.known_harness(options.harness)
        payload = hook.parse(_stdin() if data is None else data, harness)
    except hook.Unusable as error:
        tell(f"{_NAME}: parsing hook input: {error.sentence}")
        return
    try:
        event = hook.prepare(home, payload)
        frame = Frame(event, settings.workspace(os.environ), options.dry_run)
        if not events.is_metadata(frame.workspace, events.ID_BYTES):
            frame = frame._replace(workspace="")  # a window name is untrusted; a bad one must not lose the push
    except events.InvalidEvent:
        tell(f"{_NAME}: invalid event")
        return
    if _is_put_off(home, options, payload, event):
        return
    if not options.dry_run:
        from sot_tui.notify.client import hand_over  # noqa: PLC0415  (a dry run does not contact the daemon)

        if hand_over(frame, settings.socket_path(os.environ), home.clock):
            return
        if target is None:
            tell(_NOBODY)
            return
    _deliver_here(home, options, target, frame)


def _is_served_row() -> bool:
    """Return whether a daemon may push for this row. Rows are not given the ntfy topic, which is a secret."""
    is_off = settings.is_disabled(os.environ)
    return "SOT_WORKSPACE_ID" in os.environ and not is_off and os.path.exists(settings.socket_path(os.environ))


def _is_put_off(home: Home, options: Options, payload: hook.Payload, event: events.Event) -> bool:
    """Return whether background work continues after the turn, and log that.

    The daemon's message format cannot express this, so the caller sends nothing.
    """
    base = options.base or settings.state_base(os.environ)
    seen_path = f"{base}/background/{payload.session_id}"
    if event.kind == events.CLEANUP:
        with suppress(OSError):
            home.disk.unlink(seen_path)
    if event.kind != events.COMPLETION or not payload.background:
        return False
    from sot_tui.notify import background_work, decide, decision_log  # noqa: PLC0415  (most turns leave nothing running)

    if not background_work.goes_on(home, seen_path, payload):
        return False
    decision_log.append(
        home, base, event, decision_log.Entry(decide.SILENT, background_work.REASON, dry_run=options.dry_run)
    )
    return True


def _deliver_here(home: Home, options: Options, target: Target | None, frame: Frame) -> None:
    """Deliver the event from this process, without a model summary or session labels."""
    # Imported only when the daemon did not take the event.
    from sot_tui.notify.delivery import Channel, deliver  # noqa: PLC0415

    host, base = settings.host(home), options.base or settings.state_base(os.environ)
    if target is None:
        deliver(Channel(home, base, host, None, say, tell), frame)
        return
    from sot_tui.notify import quiet_queue  # noqa: PLC0415  (a dry run ignores quiet hours)
    from sot_tui.notify.sender import Sender  # noqa: PLC0415

    send = Sender.sharing(home, base, target, host).send
    gate = quiet_queue.gate_of(home, os.environ, base)
    deliver(Channel(home, base, host, lambda notice: gate.send(send, notice), say, tell), frame)
    with suppress(OSError):  # a later process will send the digest if it is unreadable now
        gate.release(host, send)


def _test(home: Home) -> int:
    """Send a test push and print the result."""
    target = settings.target(home, os.environ)
    tell(*(f"sot-tui notify: {warning}" for warning in settings.doubts(home, os.environ)))
    if settings.is_disabled(os.environ):
        tell("sot-tui notify: pushes are turned off; unset STEWARD_NTFY_DISABLED to turn them on")
        return Exit.FAILED
    if target is None:
        tell("sot-tui notify: no ntfy URL configured: set STEWARD_NTFY_URL, or STEWARD_NTFY_URL_FILE to a file with it")
        return Exit.FAILED
    from sot_tui.notify import sample_push, sender  # noqa: PLC0415  (a hook does not need it)

    sent, logged, limited = sample_push.push(home, os.environ, target)
    if not logged:
        tell("sot-tui notify: the decision log could not be written")
    if sent.delivered:
        say(f"delivered: the server answered {sent.status}\n")
        return Exit.OK
    tell(f"sot-tui notify: not delivered: {sender.explain(sent)}")
    if limited:
        tell(f"sot-tui notify: {limited}")
    return Exit.FAILED


def _stdin() -> bytes:
    parts: list[bytes] = []
    remaining = STDIN_BYTES
    try:
        while remaining > 0 and (part := os.read(0, min(remaining, 1 << 20))):
            parts.append(part)
            remaining -= len(part)
    except OSError as error:
        raise hook.Unusable("stdin could not be read") from error
    return b"".join(parts)


def _bound() -> None:
    """Exit with 0 after `TOTAL_SECS`, because a hanging hook blocks its agent."""
    import signal  # noqa: PLC0415  (only a hook that delivers needs it)

    signal.signal(signal.SIGALRM, lambda *_: os._exit(Exit.OK))
    signal.alarm(TOTAL_SECS)
