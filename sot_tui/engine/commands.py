"""Runs commands: checks access, calls the registered handler, and logs the result.

Commands are declared in `engine/asks/`. Each handler lives beside its subject and registers with `@handles`;
`engine/service.py` imports those modules.
"""

from __future__ import annotations

import asyncio
from copy import copy
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from sot_tui.base.errors import Refused
from sot_tui.engine import event_log
from sot_tui.engine.client import IN_PROCESS, Command, Origin, What
from sot_tui.engine.limits.continuing import Limits
from sot_tui.engine.next_fleet import Happened
from sot_tui.engine.prompts.first_task import FirstTasks
from sot_tui.engine.remote_rows import Elsewhere
from sot_tui.fleet.values import Stance

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from sot_tui.engine.core import Core
    from sot_tui.engine.desk_store import DeskStore
    from sot_tui.engine.doors.requests import Requests
    from sot_tui.engine.executors import InThread
    from sot_tui.engine.mail.mailroom import Mailroom
    from sot_tui.engine.prompts.dispatcher import Dispatcher
    from sot_tui.engine.registry_observer import Observer
    from sot_tui.engine.rows.dialogs import Dialogs
    from sot_tui.engine.rows.supervisor import Rows
    from sot_tui.engine.waking import Wakes

T = TypeVar("T")
C = TypeVar("C", bound=Command[Any])


class Handler(NamedTuple):
    """A command's handler function, with its log topic and whether to rescan the comm home afterwards."""

    run: Callable[[Context, Any], Awaitable[Any]]
    log: What | None
    rescan: bool


HANDLERS: dict[type, Handler] = {}


def handles(
    command_type: type[C], *, log: What | None = None, rescan: bool = True
) -> Callable[[Callable[[Context, C], Awaitable[T]]], Callable[[Context, C], Awaitable[T]]]:
    """Register a command's handler. It returns the result, or raises Refused, which becomes `command.failed(...)`.

    `log` is the topic under which results go to the event log. With `rescan`, the engine reads the comm home again
    right after the command; turn it off for frequent commands that change nothing there.
    """

    def register(run: Callable[[Context, C], Awaitable[T]]) -> Callable[[Context, C], Awaitable[T]]:
        if command_type in HANDLERS:
            raise TypeError(f"{command_type.spec.name} has two handlers")
        HANDLERS[command_type] = Handler(run, log, rescan)
        return run

    return register


class Unavailable(Refused):
    """The engine cannot start the command, so nothing was done."""


class Running(NamedTuple):
    """The parts of an engine that exist only while its services run."""

    rows: Callable[[], Rows | None]
    wakes: Callable[[], Wakes | None]
    requests: Requests
    prompts: Callable[[], Dispatcher]
    forget_turn: Callable[[str], None]
    """Marks a row's turn as over, after the user ended it deliberately."""
    dialogs: Dialogs


class Context:
    """The context passed to a command handler: the parts of the engine, and the origin of the command."""

    def __init__(
        self, core: Core, observer: Observer, mailroom: Mailroom, store: DeskStore, running: Running, work: InThread
    ) -> None:
        self.origin = IN_PROCESS
        self.core, self.home, self.environ = core, core.home, core.environ
        self.observer, self.mailroom, self.store, self.running = observer, mailroom, store, running
        self.in_thread = work
        self.remote = Elsewhere(core.home, core.environ)
        self.dialogs = running.dialogs
        self.limits = Limits(core, running.prompts(), work)
        self.first_tasks = FirstTasks(core, self.do, running.prompts())
        self.opening_shell = asyncio.Lock()

    def close(self) -> None:
        """Stop the background work that commands have started."""
        self.remote.close()
        self.first_tasks.close()

    def with_origin(self, origin: Origin) -> Context:
        """Return a copy of this context for another caller. All parts of the engine are shared."""
        context = copy(self)
        context.origin = origin
        return context

    def require_rows(self) -> Rows:
        """Return the row supervisor. Raises EngineUnavailable if it is not running."""
        if (rows := self.running.rows()) is None:
            raise Unavailable(self.core.fleet.stance_why or "the agents on this machine are not known yet")
        return rows

    async def do(self, command: Command[T]) -> T:
        """Run a command and log its result. A command that a handler sends from here keeps the caller's origin."""
        handler = HANDLERS[type(command)]
        try:
            if command.writes() and self.core.fleet.stance is not Stance.HOST:
                result = command.refused(self.core.fleet.stance_why)
            else:
                result = await handler.run(self, command)
        except Unavailable as error:
            result = command.refused(error.sentence)
        except Refused as error:
            result = command.failed(error.sentence)
        finally:
            if handler.rescan:
                self.core.look_hint.set()
        for line in event_log.of_command(command, result, handler.log, self.origin):
            self.core.tell(Happened(*line))
        return result
