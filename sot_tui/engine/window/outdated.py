"""Stands in for the engine after that has moved to a new build, until this dashboard has moved too.

Two builds exchange no fleet and no commands. The exception is what the user types, which must not be lost: it is stored
with documented commands, sent as any script would send them.
"""

from collections.abc import Callable, Mapping

from sot_tui.base.errors import SotError
from sot_tui.client.local_engine import BRIEF_SECS, LocalEngineClient
from sot_tui.engine.client import Command, DeleteDraft, SaveDraft, SaveReviewComment
from sot_tui.fleet.values.engine import ServiceFailure
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.executors import ThreadRunner
lazy from sot_tui.fleet.values.fleet import Fleet

_TEXT_COMMANDS = (SaveDraft, DeleteDraft, SaveReviewComment)
_RESTARTS = "this dashboard is out of date, and restarts when you pause in the list"
_NEEDS_RELOAD = "this page is out of date, so reload it"
_REFUSAL = "sot-tui was being upgraded"
"""A draft keeps this as its error, so it must still be true after the restart."""


class OutdatedClient:
    """Shows the last fleet, stores the user's text, and refuses every other command."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], last: Fleet, blocking: ThreadRunner) -> None:
        self._home = home
        self._environ = environ
        self._blocking = blocking
        advice = _NEEDS_RELOAD if environ.get("TEXTUAL_DRIVER") else _RESTARTS
        notice = ServiceFailure("upgrade", advice, home.clock.now())
        self.fleet = last.replace(revision=last.revision + 1, service_failures=(notice,), waiting_for="")

    def subscribe_to_changes(self, _changed: Callable[[], None]) -> Callable[[], None]:
        """The fleet never changes."""
        return lambda: None

    async def run_command[T](self, command: Command[T]) -> T:
        if type(command) not in _TEXT_COMMANDS:
            return command.build_refusal(_REFUSAL)
        try:
            return await self._blocking(self._send_as_script, command)
        except SotError as error:
            return command.build_failure(error.message)

    def _send_as_script[T](self, command: Command[T]) -> T:
        return LocalEngineClient(self._home, self._environ, BRIEF_SECS).run(command)
