"""The first exchange with the daemon on another machine, shared by the dashboard and the subcommands."""

import os
from typing import Any

from sot_tui.base import about, jsonline
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.client import rpc
from sot_tui.client.machines import releases
from sot_tui.client.machines.status import MachineUnreachable
lazy from sot_tui.client.machines.stored import RemoteMachine

REMOTE_PROTOCOL = 1
"""Reported for other programs (docs/reference/socket.md). Our own machines compare their releases."""


class RemoteDaemonInfo(Record):
    """What the daemon on another machine says about itself."""

    version: str
    host: str
    session: str
    """Changes whenever the daemon restarts."""


def build_hello(own_host: str, *, is_dashboard: bool) -> dict[str, object]:
    """Return the payload of the first frame that this machine sends."""
    return {
        "client_id": "sot-tui",
        "protocol": rpc.PROTOCOL,
        "app_version": about.get_package_version(),
        "lenient": True,
        "remote": True,
        "host": own_host,
        "os_user": f"uid:{os.geteuid()}",
        "role": "fe" if is_dashboard else "cli",
        "name": f"{about.format_dashboard_client_name(os.getpid())}@{own_host}" if is_dashboard else "",
    }


def parse_hello_response(machine: RemoteMachine, payload: dict[str, Any]) -> RemoteDaemonInfo:
    """Parse a remote daemon's response to the hello frame. Raises MachineUnreachable if it is incompatible."""
    response = rpc.DaemonResponse(payload)
    version_key = "backend_version" if response.error_message else "app_version"
    version = sanitize_line(jsonline.get_str(payload, version_key), 60)
    if version or not response.error_message:
        releases.require_same_release(machine, version)
    if response.error_message:
        raise MachineUnreachable(
            f"its background service refused the connection: {sanitize_line(response.error_message, 200)}"
        )
    host = sanitize_line(jsonline.get_str(payload, "host"), 100)
    session = sanitize_line(jsonline.get_str(payload, "session_id"), 100)
    return RemoteDaemonInfo(version, host, session)
