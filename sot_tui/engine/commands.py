"""Runs commands: checks access, calls the registered handler, and logs the result.

Commands are declared in `engine/command_types/`. Each handler is defined in the package of its feature, such as
`engine/mail/`, and uses `@command_handler`. `engine/service.py` imports those modules.
"""

from __future__ import annotations

import asyncio
from copy import copy
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from sot_tui.base.errors import RefusedError
from sot_tui.engine import event_log
from sot_tui.engine.client import IN_PROCESS, Command, CommandOrigin, EventTopic
from sot_tui.engine.fleet_events import LogOnlyEvent
from sot_tui.engine.history.service import HistoryService
from sot_tui.engine.limits.continuing import UsageLimitHandler
from sot_tui.engine.machines.caller_environments import CallerEnvironmentResolver
from sot_tui.engine.merges.queue import MergeQueue
from sot_tui.engine.prompts.first_task import FirstTaskSender
from sot_tui.engine.pulls.jobs import PullRequestJobRunner
from sot_tui.engine.remote_rows import RemoteScreenClient
from sot_tui.fleet.values import EngineRole

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from sot_tui.engine.core import EngineCore
    from sot_tui.engine.executors import ThreadRunner
    from sot_tui.engine.git.reviews import ReviewService
    from sot_tui.engine.git.status import GitStatusService
    from sot_tui.engine.home.registry_observer import RegistryAndLockReader
    from sot_tui.engine.mail.mail_service import MailService
    from sot_tui.engine.prompts.dispatcher import PromptDispatcher
    from sot_tui.engine.pulls.polling import PullRequestPoller
    from sot_tui.engine.requests.pending import PendingRequests
    from sot_tui.engine.rows.dialogs import TerminalDialogController
    from sot_tui.engine.rows.row_manager import RowManager
    from sot_tui.engine.waking import WakeService
    from sot_tui.engine.window_state_store import WindowStateStore

T = TypeVar("T")
C = TypeVar("C", bound=Command[Any])


class CommandHandler(NamedTuple):
    """A command's handler function, its log topic, and whether to reread the registry and inboxes after it."""

    run: Callable[[CommandContext, Any], Awaitable[Any]]
    log: EventTopic | None
    rescan: bool


HANDLERS: dict[type, CommandHandler] = {}


def command_handler(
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


class RunningServices(NamedTuple):
    """Gives command handlers the parts of the engine that exist only while its background services run."""

    rows: Callable[[], RowManager | None]
    wakes: Callable[[], WakeService | None]
    requests: PendingRequests
    prompts: Callable[[], PromptDispatcher]
    forget_turn: Callable[[str], None]
    """Marks a row's turn as over, after the user ended it deliberately."""
    dialogs: TerminalDialogController
    git: GitStatusService
    reviews: ReviewService
    pull_requests: PullRequestPoller


class CommandContext:
    """The context passed to a command handler: the engine's components, and who sent the command."""

    def __init__(
        self,
        core: EngineCore,
        observer: RegistryAndLockReader,
        mailroom: MailService,
        store: WindowStateStore,
        running: RunningServices,
        work: ThreadRunner,
    ) -> None:
        self.origin = IN_PROCESS
        self.core, self.home, self.environ = core, core.home, core.environ
        self.observer, self.mailroom, self.store, self.running = observer, mailroom, store, running
        self.in_thread = work
        self.remote = RemoteScreenClient(core.home, core.environ)
        self.dialogs = running.dialogs
        self.limits = UsageLimitHandler(core, running.prompts(), work)
        self.first_tasks = FirstTaskSender(core, self.run_command, running.prompts())
        self.merges = MergeQueue(core, self.run_command, work)
        self.history, self.callers = HistoryService(), CallerEnvironmentResolver(core.home, core.environ, work)
        self.pull_request_jobs = PullRequestJobRunner(self.merges, self.run_command, work)
        self.opening_shell = asyncio.Lock()

    def close(self) -> None:
        """Stop the background work that commands have started."""
        self.remote.close()
        self.first_tasks.close()
        self.history.close()
        self.pull_request_jobs.close()

    def copy_for_caller(self, origin: CommandOrigin) -> CommandContext:
        """Return a shallow copy of this context, with `origin` as the sender of the command."""
        context = copy(self)
        context.origin = origin
        return context

    def require_row_supervisor(self) -> RowManager:
        """Return the supervisor of agent terminals (rows). Raises EngineUnavailable if it is not running."""
        if (rows := self.running.rows()) is None:
            raise EngineUnavailable(self.core.fleet.stance_why or "the agents on this machine are not known yet")
        return rows

    async def run_command(self, command: Command[T]) -> T:
        """Run a command's handler, log the result and return it.

        A handler may call this to run another command, which then counts as coming from the same sender.
        """
        handler = HANDLERS[type(command)]
        try:
            if command.needs_write_access() and self.core.fleet.stance is not EngineRole.HOST:
                result = command.build_refusal(self.core.fleet.stance_why)
            else:
                result = await handler.run(self, command)
        except EngineUnavailable as error:
            result = command.build_refusal(error.message)
        except RefusedError as error:
            result = command.build_failure(error.message)
        finally:
            if handler.rescan:
                self.core.rescan_requested.set()
        for line in event_log.describe_command_result(command, result, handler.log, self.origin):
            self.core.apply_event(LogOnlyEvent(*line))
        return result
