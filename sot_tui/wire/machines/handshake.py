"""The first exchange with the daemon on another machine, shared by the dashboard and the subcommands."""

from __future__ import annotations

import os

from sot_tui.base import about, jsonline
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.text import sanitize_line
from sot_tui.wire import client as wire
from sot_tui.wire.machines import ssh
from sot_tui.wire.machines.status import MachineNeedsUpgrade, MachineUnreachable

if TYPE_CHECKING:
    from typing import Any

    from sot_tui.wire.machines.stored import RemoteMachine

REMOTE_PROTOCOL = 1
"""The version of the requests for other machines. It rises only if ignoring an unknown field would not be enough."""


class RemoteDaemonInfo(NamedTuple):
    """What the daemon on another machine says about itself."""

    version: str
    host: str
    session: str
    """Changes whenever the daemon restarts."""


def build_hello(own_host: str, *, is_dashboard: bool) -> dict[str, object]:
    """Return the payload of the first frame that this machine sends."""
    return {
        "client_id": "sot-tui",
        "protocol": wire.PROTOCOL,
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
    response = wire.DaemonResponse(payload)
    version = sanitize_line(jsonline.get_str(payload, "app_version"), 60)
    if response.error_code == "protocol_mismatch":
        raise MachineNeedsUpgrade(sanitize_line(response.error_message, 200))
    if response.error_message:
        raise MachineUnreachable(
            f"its background service refused the connection: {sanitize_line(response.error_message, 200)}"
        )
    theirs = payload.get("remote_protocol")
    if not isinstance(theirs, int) or theirs < REMOTE_PROTOCOL:
        raise ssh.build_daemon_too_old_error(machine, version)
    if theirs > REMOTE_PROTOCOL:
        raise MachineNeedsUpgrade(
            f"it runs sot-tui {version}; upgrade sot-tui on this machine ({about.get_package_version()})"
        )
    host = sanitize_line(jsonline.get_str(payload, "host"), 100)
    session = sanitize_line(jsonline.get_str(payload, "session_id"), 100)
    return RemoteDaemonInfo(version, host, session)


def describe_missing_feature(machine: RemoteMachine, daemon: RemoteDaemonInfo) -> str:
    """Return the message that tells the user to upgrade a machine whose daemon has refused a command as unknown."""
    return (
        f"{machine.name} runs sot-tui {daemon.version}, which cannot do this; "
        f"`sot-tui machine add {machine.target}` upgrades it"
    )
