"""`sot-tui service`: the file by which systemd or launchd runs this person's daemon.

It writes and removes that one file and speaks to no manager: what is to be done next is printed as a command.
"""

from __future__ import annotations

import os

from sot_tui.base import options
from sot_tui.base.errors import Exit, SotError
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.base.program import refuse_cache
from sot_tui.comm.home import home_here
from sot_tui.setup import services
from sot_tui.setup.services import Manager, Stand
from sot_tui.verbs.shared.console import answer, failed, misused
from sot_tui.wire import daemon_lock

if TYPE_CHECKING:
    from sot_tui.comm.home import Home
    from sot_tui.setup.services import Service

USAGE = """\
Examples:
  sot-tui service install     write a service file that runs the daemon at login, and show how to start it
  sot-tui service status      show whether the file is up to date, and which process acts as the daemon
  sot-tui service uninstall   remove the file

Usage: sot-tui service install [--force] | uninstall | status

On Linux this is the systemd user unit sotd.service in ~/.config/systemd/user (or below $XDG_CONFIG_HOME); on macOS, a
launch agent in ~/Library/LaunchAgents. It records your PATH, $SOT_COMM_HOME, $STEWARD_NTFY_URL_FILE and
$STEWARD_NTFY_TOKEN_FILE, but no secrets; install it again when they change. A file that you wrote or edited is
overwritten only with --force. status exits with 1 if install would change something.

Agents keep running when the daemon stops. On Linux both end at your last logout, unless you run loginctl enable-linger.
"""


def main(argv: list[str]) -> int:
    """Do one of the three; the exit code is 0, 1 (refused, a fault, or not installed) or 2 (usage)."""
    given = options.read(argv, USAGE)
    if given.wrong:
        return misused(USAGE, f"sot-tui service: {given.wrong}")
    words, force = given.words, given.has("--force")
    if len(words) != 1 or words[0] not in {"install", "uninstall", "status"} or (force and words[0] != "install"):
        return misused(USAGE, "sot-tui service: expected install, uninstall or status")
    home, command = home_here(), services.daemon_command()
    if not command:
        return failed("sot-tui service: cannot find `sotd` next to this program or on your PATH")
    try:
        one = services.service(os.environ, command)
        if words[0] == "install":
            return _install(home, one, force=force)
        return _uninstall(home, one) if words[0] == "uninstall" else _status(home, one)
    except SotError as error:
        return failed(f"sot-tui service: {error.sentence}")


def _install(home: Home, one: Service, *, force: bool) -> Exit:
    refuse_cache(os.environ)
    written = services.install(home, one, force=force)
    answer(f"wrote {one.path}" if written else f"{one.path} is up to date")
    left = services.left_out(os.environ)
    if left:
        answer(f"  {services.said_of(left)}, and install again")
    answer(f"  next: {services.start_command(one)}")
    if one.manager is Manager.SYSTEMD and services.lingers(home.disk) is False:
        answer("  linger is off, so the daemon and its agents end at your last logout; next: loginctl enable-linger")
    return Exit.OK


def _uninstall(home: Home, one: Service) -> Exit:
    if services.uninstall(home, one):
        answer(f"removed {one.path}")
        answer(f"  next: {services.forget_command(one)}")
    else:
        answer(f"{one.path} does not exist; nothing was removed")
    return Exit.OK


def _status(home: Home, one: Service) -> Exit:
    found = services.look(home.disk, one)
    answer(f"{one.path}: {found.stand.value}{', enabled' if found.enabled else ''}")
    if found.stand is not Stand.MISSING:
        answer(f"  its daemon {services.sender(home.disk, one, found.text).value}")
        left = services.left_out(os.environ)
        if left:
            answer(f"  {services.said_of(left)}")
    said = daemon_lock.holder(home, os.environ)
    if said.pid:
        answer(f"  running now: {said.what or 'process'}, pid {said.pid}")
    else:
        answer("  the daemon is not running; the dashboard or `sotd run` starts it")
    return Exit.OK if found.stand is Stand.INSTALLED else Exit.FAILED
