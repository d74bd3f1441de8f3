"""Starts the background service for a command that needs it. The service exits after a minute without work."""

import os

from sot_tui.base import runner
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.cli.shared.console import is_typed_at_terminal
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.identity import user_check
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.setup import services

_START_SECS = 90.0


def connect_or_start_service(home: CommHome, timeout: float | None = None) -> LocalEngineClient:
    """Raises RefusedError if the service is installed but does not start."""
    if not LocalEngineClient(home, os.environ).endpoint:
        _start_service()
    return LocalEngineClient(home, os.environ, timeout)


def start_service_for_person(home: CommHome) -> None:
    """Start the service if a person has typed the command. Scripts keep the protocol's failure without a daemon."""
    if not is_typed_at_terminal() or LocalEngineClient(home, os.environ).endpoint:
        return
    if not user_check.explain_why_caller_is_not_user(home, os.environ, home.procs.pid()):
        _start_service()


def start_service_in_fresh_home(home: CommHome) -> None:
    """For a command that only reads. In a home that has been used, the service might start tasks that wait."""
    if not os.path.lexists(home.path):
        start_service_for_person(home)


def _start_service() -> None:
    sotd = services.find_sotd_executable()
    if not sotd:
        return
    try:
        started = runner.run_program([sotd, "stdio-bridge", "--start"], _START_SECS)
    except OSError as error:
        raise RefusedError(f"the background service could not be started: {describe_error(error)}") from error
    if started.code:
        raise RefusedError(started.stderr.decode(errors="replace").strip().removeprefix("sotd: "))
