"""`sot-tui notifyd`: take events from hooks, and push each once (NFY-01, NCL-03).

It serves until it is told to stop, then brings what it accepted to its end, within a bound. Without a topic to send to
it does not start: an event that is accepted and goes nowhere would be worse than none.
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
the service manager. $STEWARD_HELPER_BIN can name a program that summarises each finished turn (docs/notify.md).
"""


def main(argv: list[str]) -> int:
    """Serve; the exit code is 0 when told to stop, 1 for what could not be served, 2 for words not understood."""
    options = options_of(argv, USAGE)
    if isinstance(options, str) or options.others:
        return misused(USAGE, f"sot-tui notifyd: {options if isinstance(options, str) else 'unknown argument'}")
    home = home_here()
    target = None if options.dry_run else settings.target(home, os.environ)
    if target is None and not options.dry_run:
        return failed("steward notifyd: no ntfy URL configured")
    return _serve(home, options.base or settings.state_base(os.environ), target)


def _has_buttons(home: Home, target: Target | None, session: str) -> bool:
    """Tell whether the engine says that it pushes this session's dialog to the same topic."""
    from sot_tui.notify.phone import switch  # noqa: PLC0415  (only what serves needs these)
    from sot_tui.wire.own_engine import OwnEngine  # noqa: PLC0415

    try:
        is_on = bool(switch.read(home, os.environ, target))
        return is_on and session in OwnEngine(home, os.environ).ask("tui.person").get("pushes", ())
    except SotError:
        return False


def _serve(home: Home, base: str, target: Target | None) -> int:
    import signal  # noqa: PLC0415  (only what serves needs these)
    from threading import Event as Flag, Thread  # noqa: PLC0415

    from sot_tui.notify import delivery, quiet_queue, running_senders as records, server  # noqa: PLC0415
    from sot_tui.notify.sender import Sender  # noqa: PLC0415

    preload.load(__name__)
    host = settings.host(home)
    send = None if target is None else Sender.sharing(home, base, target, host).send
    gate = quiet_queue.gate_of(home, os.environ, base)
    served = delivery.served(
        home, os.environ, base, host, send and (lambda it: gate.send(send, it)), say=say, warn=tell
    )
    channel = served.channel._replace(has_buttons=lambda event: _has_buttons(home, target, event.session_id))
    serving = server.Server(channel, tell, cancel=served.cancel)
    serving.stop_at(signal.SIGTERM, signal.SIGINT)
    try:
        listening = server.listen(home, os.environ, settings.socket_path(os.environ))
    except server.CannotListen as error:
        return failed(f"steward notifyd: {error.sentence}")
    records.note_notifyd(home, os.environ, base, target)
    over = Flag()
    if send is not None:
        Thread(target=_release, args=(gate, host, send, over), daemon=True, name="digest").start()
    try:
        fault = serving.serve(listening.listener)
    finally:
        over.set()
        server.close(home, listening)
    if fault:
        return failed(f"steward notifyd: {fault}")
    return Exit.OK


def _release(gate: Gate, host: str, send: Callable[[Notice], Sent], over: Event) -> None:
    """Send the digest of what quiet hours held back, each time they are over, until this daemon is."""
    from sot_tui.notify import engine_pushes, quiet_queue  # noqa: PLC0415  (as above)

    pause, refused = 0.0, 0
    while not over.wait(pause):
        pause = quiet_queue.RELEASE_SECS
        try:
            released = gate.release(host, send)
        except OSError:
            tell("steward notifyd: what quiet hours held back could not be read")
            continue
        if released is None or released.delivered:
            refused = 0
        else:
            pause, refused = engine_pushes.pause(refused), refused + 1
