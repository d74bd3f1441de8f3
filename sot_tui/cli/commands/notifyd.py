"""`sot-tui notifyd`: receive events from hooks and send one push for each (NFY-01, NCL-03).

On a stop signal it finishes the accepted events, within a time limit. It refuses to start without an ntfy topic,
because it would accept events and then lose them.
"""

import os
from collections.abc import Callable
from functools import partial
lazy import signal
lazy from threading import Event, Event as Flag, Thread

from sot_tui.base import preload
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.options import CommandLineError
from sot_tui.cli.commands.notify import parse_notify_options
from sot_tui.cli.shared.console import print_stderr, report_failure, write_stdout
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import settings
lazy from sot_tui.client.local_engine import BRIEF_SECS, LocalEngineClient
lazy from sot_tui.notify import delivery, engine_pushes, listening_socket, quiet, running_senders as records, server
lazy from sot_tui.notify.decide import PushNotification
lazy from sot_tui.notify.decision_log import PushSendResult
lazy from sot_tui.notify.phone import switch
lazy from sot_tui.notify.quiet import HeldPushQueue
lazy from sot_tui.notify.sender import PushSender

USAGE = """\
Examples:
  sot-tui notifyd              send notifications for this machine's hooks until stopped
  sot-tui notifyd --dry-run    print the notifications instead of sending them

Usage: sot-tui notifyd [--dry-run] [--state-base FOLDER]

Set the topic as for `sot-tui notify`. It listens on $XDG_RUNTIME_DIR/steward/notifyd.sock, or on a socket passed in by
the service manager. $STEWARD_HELPER_BIN names a program that summarises each finished turn (docs/internals/phone.md).
"""


def main(argv: list[str]) -> int:
    """Run `sot-tui notifyd`, the push notification server. Exit codes: 0 (signalled), 1 (failed), 2 (usage)."""
    options = parse_notify_options(argv, USAGE)
    if options.positionals:
        raise CommandLineError("unknown argument")
    home = get_current_comm_home()
    target = None if options.dry_run else settings.read_push_target(home, os.environ)
    if target is None and not options.dry_run:
        return report_failure("steward notifyd: no ntfy URL configured")
    return _run_push_server(home, options.state_base or settings.notify_state_dir(os.environ), target)


def _will_daemon_notify_about_dialog(home: CommHome, target: settings.PushTarget | None, session: str) -> bool:
    """Return whether the engine sends its own phone notification about this session's open dialog.

    That is true only if it goes to the same ntfy topic as `target`. The engine's notification has answer buttons.
    """
    try:
        is_on = bool(switch.read_phone_answer_settings(home, os.environ, target))
        if not is_on:
            return False
        engine = LocalEngineClient(home, os.environ, BRIEF_SECS)
        return session in engine.send_request("tui.person").get("pushes", ())
    except SotError:
        return False


def _run_push_server(home: CommHome, base: str, target: settings.PushTarget | None) -> int:
    preload.import_reachable_modules(__name__)
    host = settings.short_host_name(home)
    send = None if target is None else PushSender.with_shared_rate_limit(home, base, target, host).send
    gate = quiet.open_held_push_queue(home, os.environ, base)
    served = delivery.create_push_delivery_setup(
        home,
        os.environ,
        base,
        host,
        partial(gate.send_or_hold_push, send) if send else None,
        say=write_stdout,
        warn=print_stderr,
    )
    channel = served.channel.replace(
        has_buttons=lambda event: _will_daemon_notify_about_dialog(home, target, event.session_id)
    )
    push_server = server.NotifyServer(channel, print_stderr, cancel=served.cancel)
    push_server.stop_on_signals(signal.SIGTERM, signal.SIGINT)
    try:
        listening = listening_socket.open_notify_socket(home, os.environ, settings.get_notify_socket_path(os.environ))
    except listening_socket.NotifySocketOpenError as error:
        return report_failure(f"steward notifyd: {error.message}")
    records.record_notifyd_push_topic(home, os.environ, base, target)
    stopped = Flag()
    if send is not None:
        Thread(target=_send_quiet_hours_digests, args=(gate, host, send, stopped), daemon=True, name="digest").start()
    try:
        failure = push_server.serve(listening.listener)
    finally:
        stopped.set()
        listening_socket.close_notify_socket(home, listening)
    if failure:
        return report_failure(f"steward notifyd: {failure}")
    return ExitCode.OK


def _send_quiet_hours_digests(
    gate: HeldPushQueue, host: str, send: Callable[[PushNotification], PushSendResult], stopped: Event
) -> None:
    """Send a digest of held notifications whenever quiet hours end, until `stopped` is set."""
    pause = 0.0
    failures = 0
    while not stopped.wait(pause):
        pause = quiet.RELEASE_SECS
        try:
            released = gate.send_digest(host, send)
        except OSError:
            print_stderr("steward notifyd: what quiet hours held back could not be read")
            continue
        if released is None or released.delivered:
            failures = 0
        else:
            pause = engine_pushes.compute_retry_delay(failures)
            failures += 1
