"""Gives a command the running engine's fleet. Only if that cannot be had does the command scan the files itself."""

import json
from collections.abc import Mapping, Sequence
from contextlib import suppress

from sot_tui.client import endpoints
from sot_tui.comm import names
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryReadStatus
lazy from sot_tui.client import rpc, waiting
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.comm.registry import Registry
lazy from sot_tui.fleet.reading import fleet_deltas, scan

OP = "tui.current"
TIMEOUT_SECS = 5.0


class _NoAnswerError(Exception):
    """An engine seems to run, but cannot be reached or is silent."""


def read_fleet(
    home: CommHome, environ: Mapping[str, str], registry: Registry, *, is_brief: bool = False, waits: bool = False
) -> Fleet:
    """Return the fleet as it is now, with all that the caller has written before.

    A command that acts on the fleet `waits` for a slow engine. One that only prints it soon says what is unknown.
    `registry` and `is_brief` are for the scan. Raises UsageError for an invalid environment variable, and RefusedError
    if the machine has no host name.
    """
    is_engine_silent = False
    try:
        fleet = _fetch_fleet(home, environ, (), waits=waits)
    except _NoAnswerError:
        is_engine_silent = True
    else:
        if fleet and fleet.registry.status is RegistryReadStatus.PRESENT:
            return fleet
    return scan.scan_fleet(home, environ, registry, is_brief=is_brief, is_engine_silent=is_engine_silent)


def update_engine(home: CommHome, environ: Mapping[str, str], changed_folders: Sequence[str] = ()) -> None:
    """Have a running engine take in what the caller has written, and look at the work in these folders again."""
    with suppress(_NoAnswerError):  # it also notices by itself, only later
        _fetch_fleet(home, environ, changed_folders)


def _fetch_fleet(
    home: CommHome, environ: Mapping[str, str], changed_folders: Sequence[str], *, waits: bool = False
) -> Fleet | None:
    """Return None if no engine runs, or if its reply holds no readable fleet."""
    endpoint = endpoints.find_running_engine(home, environ)
    if not endpoint:
        return None
    caller = rpc.build_client_identity(environ, names.get_configured_host_name(environ, home.procs), "", home.path)
    payload = {"changed": list(changed_folders)}
    if waits:
        answer = waiting.send_and_wait(home.clock, endpoint, caller, OP, payload)
    else:
        answer = rpc.send_request(home.clock, endpoint, caller, OP, payload, TIMEOUT_SECS)
    if isinstance(answer, rpc.NoResponse):
        raise _NoAnswerError
    try:
        text = "".join(part["json"] for part in (*answer.earlier_parts, answer.payload))
        return fleet_deltas.apply_fleet_delta(Fleet(), json.loads(text))
    except KeyError, TypeError, ValueError:
        return None
