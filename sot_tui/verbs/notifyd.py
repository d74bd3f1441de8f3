"""`sot-tui notifyd`: receive events from hooks and send one push for each (NFY-01, NCL-03).

On a stop signal it finishes the accepted events, within a time limit. It refuses to start without an ntfy topic,
because it would accept events and then lose them.
"""

from __future__ import annotations

import os

from sot_tui.base import preload
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.comm.home import Home, home_here
from sot_tui.notify import settings
from sot_tui.verbs.notify import options_of
from sot_tui.verbs.shared.console import failed, misused, say, tell

if TYPE_CHECKING:
    from collections.abc import Callable
    from threading import Event

    from sot_tui.notify.decide import Notice
    from sot_tui.notify.decision_log import Sent
    from sot_tui.notify.quiet_queue import Gate
    from sot_tui.notify.settings import Target

USAGE = """\
Examples:
  sot-tui notifyd              send pushes for this machine's hooks until stopped
  sot-tui notifyd --dry-run    print the pushes instead of sending them

Usage: sot-tui notifyd [--dry-run] [--state-base FOLDER]

Set the topic as for `sot-tui notify`. It listens on $XDG_RUNTIME_DIR/steward/notifyd.sock, or on a socket passed in by
the service manager. $STEWARD_HELPER_BIN names a program that summarises each finished turn (docs/internals/phone.md).
"""


def main(argv: list[str]) -> int:
    """Run the notification server. Exit codes: 0 (stopped by a signal), 1 (failed), 2 (usage)."""
    options = options_of(argv, USAGE)
    if isinstance(options, str) or options.others:
        return misused(USAGE, f"sot-tui notifyd: {options if isinstance(options, str) else 'unknown argument'}")
    home = home_here()
    target = None if options.dry_run else settings.target(home, os.environ)
    if target is None and not options.dry_run:
        return failed("steward notifyd: no ntfy URL configured")
    return _serve(home, options.base or settings.state_base(os.environ), target)


def _has_buttons(home: Home, target: Target | None, session: str) -> bool:
    """Return whether the engine already pushes this session's dialog, with buttons, to the same topic."""
    from sot_tui.notify.phone import switch  # noqa: PLC0415  (only needed once the server runs)
    from sot_tui.wire.own_engine import OwnEngine  # noqa: PLC0415

    try:
        is_on = bool(switch.read(home, os.environ, target))
        return is_on and session in OwnEngine(home, os.environ).ask("tui.person").get("pushes", ())
    except SotError:
        return False


def _serve(home: Home, base: str, target: Target | None) -> int:
    import signal  # noqa: PLC0415  (only needed once the server runs)
    from threading import Event as Flag, Thread  # noqa: PLC0415

    from sot_tui.notify import delivery, quiet_queue, running_senders as records, server  # noqa: PLC0415
    from sot_tui.notify.sender import Sender  # noqa: PLC0415

    preload.load(__name__)
    host = settings.host(home)
    send = None if target is None else Sender.sharing(home, base, target, host).send
    gate = quiet_queue.gate_of(home, os.environ, base)
    served = delivery.served(
        home, os.environ, base, host, send and (lambda notice: gate.send(send, notice)), say=say, warn=tell
    )
    channel = served.channel._replace(has_buttons=lambda event: _has_buttons(home, target, event.session_id))
    push_server = server.Server(channel, tell, cancel=served.cancel)
    push_server.stop_at(signal.SIGTERM, signal.SIGINT)
    try:
        listening = server.listen(home, os.environ, settings.socket_path(os.environ))
    except server.CannotListen as error:
        return failed(f"steward notifyd: {error.sentence}")
    records.note_notifyd(home, os.environ, base, target)
    stopped = Flag()
    if send is not None:
        Thread(target=_release, args=(gate, host, send, stopped), daemon=True, name="digest").start()
    try:
        failure = push_server.serve(listening.listener)
    finally:
        stopped.set()
        server.close(home, listening)
    if failure:
        return failed(f"steward notifyd: {failure}")
    return Exit.OK


def _release(gate: Gate, host: str, send: Callable[[Notice], Sent], stopped: Event) -> None:
    """Send a digest of held notifications whenever quiet hours end, until `stopped` is set."""
    from sot_tui.notify import engine_pushes, quiet_queue  # noqa: PLC0415  (as above)

    pause, failures = 0.0, 0
    while not stopped.wait(pause):
        pause = quiet_queue.RELEASE_SECS
        try:
            released = gate.release(host, send)
        except OSError:
            tell("steward notifyd: what quiet hours held back could not be read")
            continue
        if released is None or released.delivered:
            failures = 0
        else:
            pause, failures = engine_pushes.pause(failures), failures + 1
