"""Runs commands: checks access, calls the registered handler, and logs the result.

Commands are declared in `command_types/`. Each handler is defined in the package of its feature, such as
`engine/prompts/`, and uses `@command_handler`. `engine/service.py` imports those modules.
"""

from collections.abc import Awaitable, Callable
from typing import Any

from msgspec.structs import astuple

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.engine import event_log
from sot_tui.engine.client import IN_PROCESS, Command, CommandOrigin, EventTopic
lazy from sot_tui.engine.core import EngineCore


class CommandHandler(Record):
    """A command's handler function, its log topic, and whether to reread the registry and inboxes after it."""

    run: Callable[[CommandContext, Any], Awaitable[Any]]
    log: EventTopic | None
    rescan: bool


HANDLERS: dict[type, CommandHandler] = {}


def command_handler[C: Command[Any], T](
    command_type: type[C], *, log: EventTopic | None = None, rescan: bool = True
) -> Callable[[Callable[[CommandContext, C], Awaitable[T]]], Callable[[CommandContext, C], Awaitable[T]]]:
    """Return a decorator that registers a command's handler.

    The handler returns the result, or raises RefusedError, which is turned into a failure result. `log` is the topic
    under which results go to the event log. With `rescan`, the engine rereads the registry and inboxes right after the
    command; turn it off for frequent commands that change neither.
    """

    def register_handler(
        run: Callable[[CommandContext, C], Awaitable[T]],
    ) -> Callable[[CommandContext, C], Awaitable[T]]:
        if command_type in HANDLERS:
            raise TypeError(f"{command_type.spec.name} has two handlers")
        HANDLERS[command_type] = CommandHandler(run, log, rescan)
        return run

    return register_handler


class EngineUnavailable(RefusedError):
    """The engine cannot start the command, so nothing was done."""


class CommandContext:
    """The context passed to a command handler: the engine's core, and who sent the command."""

    def __init__(self, core: EngineCore, origin: CommandOrigin = IN_PROCESS) -> None:
        self.core = core
        self.origin = origin
        self.home = core.home
        self.environ = core.environ
        self.get = core.get
        self.in_thread = core.pool.run

    async def run_command[T](self, command: Command[T]) -> T:
        """Run a command's handler, log the result and return it.

        A handler may call this to run another command, which then counts as coming from the same sender.
        """
        handler = HANDLERS[type(command)]
        try:
            if command.needs_write_access() and not self.core.fleet.is_host:
                result = command.build_refusal(self.core.fleet.read_only_reason)
            else:
                result = await handler.run(self, command)
        except EngineUnavailable as error:
            result = command.build_refusal(error.message)
        except RefusedError as error:
            result = command.build_failure(error.message)
        finally:
            if handler.rescan:
                self.core.rescan_requested.set()
        # Refusals and failures are logged too.
        for line in event_log.describe_command_result(command, result, handler.log, self.origin):
            self.core.log_event(*astuple(line))
        return result
