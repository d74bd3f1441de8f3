"""`sot-tui service`: install, remove or show the systemd or launchd service file for the user's daemon.

It only writes and removes that file. The service manager is never called: the next command is printed for the user.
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
    """Run the subcommand. Exit with 1 if it fails or `status` finds no current file, and 2 on a usage error."""
    args = options.read(argv, USAGE)
    if args.wrong:
        return misused(USAGE, f"sot-tui service: {args.wrong}")
    positional, force = args.words, args.has("--force")
    if (
        len(positional) != 1
        or positional[0] not in {"install", "uninstall", "status"}
        or (force and positional[0] != "install")
    ):
        return misused(USAGE, "sot-tui service: expected install, uninstall or status")
    home, command = home_here(), services.daemon_command()
    if not command:
        return failed("sot-tui service: cannot find `sotd` next to this program or on your PATH")
    try:
        service_file = services.service(os.environ, command)
        if positional[0] == "install":
            return _install(home, service_file, force=force)
        return _uninstall(home, service_file) if positional[0] == "uninstall" else _status(home, service_file)
    except SotError as error:
        return failed(f"sot-tui service: {error.sentence}")


def _install(home: Home, service_file: Service, *, force: bool) -> Exit:
    refuse_cache(os.environ)
    written = services.install(home, service_file, force=force)
    answer(f"wrote {service_file.path}" if written else f"{service_file.path} is up to date")
    secrets = services.left_out(os.environ)
    if secrets:
        answer(f"  {services.said_of(secrets)}, and install again")
    answer(f"  next: {services.start_command(service_file)}")
    if service_file.manager is Manager.SYSTEMD and services.lingers(home.disk) is False:
        answer("  linger is off, so the daemon and its agents end at your last logout; next: loginctl enable-linger")
    return Exit.OK


def _uninstall(home: Home, service_file: Service) -> Exit:
    if services.uninstall(home, service_file):
        answer(f"removed {service_file.path}")
        answer(f"  next: {services.forget_command(service_file)}")
    else:
        answer(f"{service_file.path} does not exist; nothing was removed")
    return Exit.OK


def _status(home: Home, service_file: Service) -> Exit:
    status = services.look(home.disk, service_file)
    answer(f"{service_file.path}: {status.stand.value}{', enabled' if status.enabled else ''}")
    if status.stand is not Stand.MISSING:
        answer(f"  its daemon {services.sender(home.disk, service_file, status.text).value}")
        secrets = services.left_out(os.environ)
        if secrets:
            answer(f"  {services.said_of(secrets)}")
    holder = daemon_lock.holder(home, os.environ)
    if holder.pid:
        answer(f"  running now: {holder.what or 'process'}, pid {holder.pid}")
    else:
        answer("  the daemon is not running; the dashboard or `sotd run` starts it")
    return Exit.OK if status.stand is Stand.INSTALLED else Exit.FAILED
