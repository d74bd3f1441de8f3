"""`sot-tui service`: install, remove or show the systemd or launchd service file for the user's daemon.

It only writes and removes that file. It never calls the service manager, but prints the command for the user to run.
"""

import os

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, SotError
from sot_tui.base.program import require_permanent_install
from sot_tui.cli.shared.console import print_result, report_failure
from sot_tui.client import daemon_lock
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.setup import services

USAGE = """\
Examples:
  sot-tui service install     write a systemd or launchd file that starts the background service at login
  sot-tui service status      show whether the file is up to date, and which process acts as the background service
  sot-tui service uninstall   remove the file

Usage: sot-tui service install [--force] | uninstall | status

On Linux this is the systemd user unit sotd.service in ~/.config/systemd/user (or below $XDG_CONFIG_HOME); on macOS, a
launch agent in ~/Library/LaunchAgents. It records your PATH, $SOT_COMM_HOME, $STEWARD_NTFY_URL_FILE and
$STEWARD_NTFY_TOKEN_FILE, but no secrets; install it again when they change. A file that you wrote or edited is
overwritten only with --force. status exits with 1 if install would change something.

Agents keep running when the background service stops.
On Linux both end at your last logout, unless you run loginctl enable-linger.
"""


def main(argv: list[str]) -> int:
    """Run `sot-tui service`: install, remove or show the daemon's systemd or launchd service file.

    Exit codes: 0, 1 (failed, or `status` found no up-to-date file), 2 (usage).
    """
    args = options.parse_args(argv, USAGE)
    positional = args.positionals
    force = args.has_option("--force")
    allowed_actions = {"install"} if force else {"install", "uninstall", "status"}
    if len(positional) != 1 or positional[0] not in allowed_actions:
        raise options.CommandLineError("expected install, uninstall or status")
    home = get_current_comm_home()
    command = services.find_sotd_executable()
    if not command:
        return report_failure(
            "sot-tui service: cannot find `sotd` next to this program or on your PATH. Install sot-tui again"
        )
    try:
        service_file = services.build_service_file(os.environ, command)
        if positional[0] == "install":
            return _install_service(home, service_file, force=force)
        if positional[0] == "uninstall":
            return _uninstall_service(home, service_file)
        return _print_status(home, service_file)
    except SotError as error:
        return report_failure(f"sot-tui service: {error.message}")


def _install_service(home: CommHome, service_file: services.ServiceFile, *, force: bool) -> ExitCode:
    require_permanent_install(os.environ)
    written = services.install_service_file(home, service_file, force=force)
    print_result(f"wrote {service_file.path}" if written else f"{service_file.path} is up to date")
    secrets = services.find_omitted_secrets(os.environ)
    if secrets:
        print_result(f"  {services.describe_omitted_secrets(secrets)}, and install again")
    print_result(f"  next: {services.format_start_command(service_file)}")
    if service_file.manager is services.ServiceManager.SYSTEMD and services.is_linger_enabled(home.disk) is False:
        print_result(
            "  linger is off, so the background service and its agents end "
            "at your last logout; next: loginctl enable-linger"
        )
    return ExitCode.OK


def _uninstall_service(home: CommHome, service_file: services.ServiceFile) -> ExitCode:
    if services.uninstall_service_file(home, service_file):
        print_result(f"removed {service_file.path}")
        print_result(f"  next: {services.format_unload_command(service_file)}")
    else:
        print_result(f"{service_file.path} does not exist; nothing was removed")
    return ExitCode.OK


def _print_status(home: CommHome, service_file: services.ServiceFile) -> ExitCode:
    """Print the state of the service file and of the daemon. The exit code depends only on the file."""
    status = services.inspect_service_file(home.disk, service_file)
    print_result(f"{service_file.path}: {status.state.value}{', enabled' if status.enabled else ''}")
    if status.state is not services.ServiceFileState.MISSING:
        print_result(
            "  its background service "
            f"{services.read_service_notification_state(home.disk, service_file, status.text).value}"
        )
        secrets = services.find_omitted_secrets(os.environ)
        if secrets:
            print_result(f"  {services.describe_omitted_secrets(secrets)}")
    holder = daemon_lock.find_current_lock_holder(home, os.environ)
    if holder.pid:
        print_result(f"  running now: {holder.process_kind or 'process'}, pid {holder.pid}")
    else:
        print_result("  the background service is not running; the dashboard or `sotd run` starts it")
    return ExitCode.OK if status.state is services.ServiceFileState.INSTALLED else ExitCode.FAILED
