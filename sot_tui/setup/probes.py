"""Read-only probes shared by `info` and `doctor`: environment variables, files, free space and daemon links.

Nothing is created, locked or written. Only this machine's own daemon is contacted.
"""

import os
import stat

from sot_tui.base.clock import read_env_seconds
from sot_tui.base.errors import SotError
from sot_tui.base.records import Record
from sot_tui.client import endpoints, links, topology
from sot_tui.client.endpoints import UnixEndpoint
from sot_tui.client.links import ExpectedHubLinks, LinkStatus
from sot_tui.comm import names, registry
from sot_tui.comm.inbox_lock import DEFAULT_TIMEOUTS, READ_TIMEOUT_VARIABLE, WRITE_TIMEOUT_VARIABLE
from sot_tui.comm.registry_lock import RegistryLockTimeout
from sot_tui.setup.doctor.finding import FreeSpace, PathReadError, PathStatResult
lazy from sot_tui.client import rpc
lazy from sot_tui.client.rpc import NoResponse
lazy from sot_tui.comm.home import CommHome

DAEMON_TIMEOUT_SECS = 2.0
"""Timeout for a request to the local daemon. A healthy one answers within milliseconds."""


class MachineLinksReport(Record):
    """The connections to other machines that this machine should have, and their current state."""

    concern: ExpectedHubLinks
    standing: LinkStatus | None
    error: str = ""
    """Why the state is unknown. If this is empty and `standing` is None, no daemon is running."""


class DurationEnvVariable(Record):
    """An environment variable that sets a duration in seconds."""

    name: str
    default: float
    help: str


DURATION_VARIABLES = (
    DurationEnvVariable("COMM_LIVE_SECS", registry.LIVE_SECS, "how long a silent agent counts as online"),
    DurationEnvVariable(
        "SOT_LOCK_WAIT_SECS", RegistryLockTimeout.RULED.value, "how long a command waits for the address book's lock"
    ),
    DurationEnvVariable(
        WRITE_TIMEOUT_VARIABLE, DEFAULT_TIMEOUTS[WRITE_TIMEOUT_VARIABLE], "how long a send waits for an inbox"
    ),
    DurationEnvVariable(
        READ_TIMEOUT_VARIABLE, DEFAULT_TIMEOUTS[READ_TIMEOUT_VARIABLE], "how long a poll waits for an inbox"
    ),
)


def find_env_variable_error(variable: DurationEnvVariable) -> str:
    """Return the error message if the variable's value is not a valid duration, else ""."""
    try:
        read_env_seconds(os.environ, variable.name, variable.default)
    except SotError as error:
        return error.message
    return ""


def read_host_name(home: CommHome) -> tuple[str, str]:
    """Return this machine's host name and an error message; one of the two is empty."""
    try:
        return names.get_configured_host_name(os.environ, home.procs), ""
    except SotError as error:
        return "", error.message


def ping_daemon(home: CommHome, host: str, endpoint: str) -> NoResponse | None:
    """Ping the local daemon. Return why it did not answer, or None if it did or none is listening."""
    if not isinstance(endpoints.parse_endpoint(endpoint), UnixEndpoint):
        return None
    answer = rpc.send_request(
        home.clock,
        endpoint,
        rpc.build_client_identity(os.environ, host, "", home.path),
        "ping",
        {},
        DAEMON_TIMEOUT_SECS,
    )
    return answer if isinstance(answer, rpc.NoResponse) else None


def query_machine_links(home: CommHome, host: str) -> MachineLinksReport | None:
    """Ask the local daemon about its connections to other machines. Return None if `hosts.toml` requires none."""
    concern = links.find_expected_hub_links(topology.read_topology(os.environ, home.disk), host)
    if concern is None:
        return None
    endpoint = endpoints.find_local_daemon(home, os.environ).endpoint
    if not endpoint:
        return MachineLinksReport(concern, None)
    if not isinstance(endpoints.parse_endpoint(endpoint), UnixEndpoint):
        return MachineLinksReport(concern, None, f"{endpoint} is used instead of this machine's background service")
    caller = rpc.build_client_identity(os.environ, host, "", home.path)
    answer = rpc.send_request(home.clock, endpoint, caller, "version.query", {}, DAEMON_TIMEOUT_SECS)
    if isinstance(answer, rpc.NoResponse):
        return MachineLinksReport(concern, None, answer.reason)
    link_state = links.parse_link_status(answer.payload.get("links"))
    if answer.error_message:
        return MachineLinksReport(concern, None, answer.error_message)
    if link_state is None:
        return MachineLinksReport(concern, None, f"the background service at {endpoint} does not report its links")
    return MachineLinksReport(concern, link_state)


def stat_path(home: CommHome, path: str) -> PathStatResult:
    """Stat a path, following symlinks. Errors are reported in the result, not raised."""
    try:
        stats = home.disk.stat_following_links(path)
    except FileNotFoundError:
        return PathStatResult(broken_symlink=_find_broken_symlink(home, path))
    except (OSError, ValueError) as error:
        return PathStatResult(error=getattr(error, "strerror", "") or str(error))
    return PathStatResult(mode=stats.st_mode, owner=stats.st_uid)


def _find_broken_symlink(home: CommHome, path: str) -> str:
    """Return the broken symlink at or above a missing path, or "" if there is none."""
    while path:
        try:
            is_link = stat.S_ISLNK(home.disk.stat(path).st_mode)
        except FileNotFoundError:
            path = os.path.dirname(path)
        except OSError:
            return ""
        else:
            return path if is_link and not home.disk.exists(path) else ""
    return ""


def read_free_space(home: CommHome, path: str) -> FreeSpace | PathReadError:
    """Return the free space on a path's file system, or the error from reading it."""
    try:
        stats = home.disk.statvfs(path)
    except OSError as error:
        return PathReadError(error.strerror or str(error), error.errno or 0)
    # A file system without a fixed number of inodes reports a total of 0.
    return FreeSpace(stats.f_bavail * stats.f_frsize, stats.f_favail if stats.f_files else None)
