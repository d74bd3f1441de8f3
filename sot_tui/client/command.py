"""The command table: every command's name on the socket, access level and result type.

A command enters the table when its class is defined. Handlers are registered separately (`engine/commands.py`), so a
dashboard whose engine runs in another process does not import them.
"""

import re
from enum import Enum
from typing import Any, ClassVar, Self, cast, get_args, get_origin

from msgspec import StructMeta, field

from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record

REPLY_LOST = "reply_lost"
"""The `code` of a command that may have run. If that was on another machine, a notice will tell whether it did."""


class AccessLevel(Enum):
    """Which callers may run a command, and whether a read-only engine must refuse it."""

    READS = "reads"
    """Changes nothing, so it also runs in a read-only dashboard."""
    WRITES = "writes"
    """Runs only in the engine that holds the daemon lock."""
    USER_ONLY = "user only"
    """Writes, and acts in the user's name: the caller must also pass the check in `identity.user_check`."""


READS = AccessLevel.READS
WRITES = AccessLevel.WRITES
USER_ONLY = AccessLevel.USER_ONLY


class CommandSpec(Record):
    """A command's wire name, access level, result type and refusal text."""

    name: str
    """The name on the wire. It is documented, so it never changes."""
    access: AccessLevel
    result: Any
    if_refused: str
    """The text that follows the reason in a refusal, such as "nothing was sent"."""


COMMANDS: dict[str, type[Command[Any]]] = {}
"""Every command by its wire name. Importing `engine.client` fills it."""


class _CommandType(StructMeta):
    """Enters each command in the table. It is a metaclass, since a record's own refuses keywords of ours."""

    def __new__(
        cls,
        class_name: str,
        bases: tuple[type, ...],
        namespace: dict[str, Any],
        *,
        name: str = "",
        access: AccessLevel = USER_ONLY,
        if_refused: str | None = None,
    ) -> Any:
        command: Any = super().__new__(cls, class_name, bases, namespace)
        if not any(isinstance(base, cls) for base in bases):
            return command  # `Command` itself
        if not name or name in COMMANDS:
            raise TypeError(f"{class_name} needs a wire name of its own, not {name!r}")
        # The result type is the `T` of `Command[T]` in the list of bases.
        (result,) = next(get_args(base) for base in namespace["__orig_bases__"] if get_origin(base) is Command)
        if if_refused is None:
            if_refused = "" if access is READS else "nothing was written"
        command.spec = CommandSpec(name, access, result, if_refused)
        COMMANDS[name] = command
        return command


class Command[T](Record, metaclass=_CommandType):
    """A request to the engine; the type parameter is its result."""

    spec: ClassVar[CommandSpec]

    def needs_write_access(self) -> bool:
        """Return whether this command may change state, so that a read-only engine must refuse it.

        This is True for every access level other than `READS`.
        """
        return self.spec.access is not READS

    def is_user_only(self) -> bool:
        """Return whether only the user, and not an agent, may send this command.

        This is True for every access level other than `READS` and `WRITES`.
        """
        return self.spec.access not in (READS, WRITES)

    def build_failure(self, reason: str) -> T:
        """Return a result saying that this command failed for `reason`, possibly after doing part of its work.

        Use `build_refusal` if it was not run at all.
        """
        result: T = self.spec.result.failure(reason)
        return result

    def build_lost_reply(self, reason: str) -> T:
        """Return a failure with the code `REPLY_LOST`, if this command's result has a code."""
        result = self.build_failure(reason)
        if isinstance(getattr(result, "code", None), str):
            return cast("T", cast("Any", result).replace(code=REPLY_LOST))
        return result

    def build_refusal(self, reason: str) -> T:
        """Return a failure result that says the command was not run at all."""
        return self.build_failure(f"{reason}; {self.spec.if_refused}" if self.spec.if_refused else reason)


def format_command_failure(action: str, reason: str, code: str) -> str:
    """Format a failure, such as "Not sent: REASON", or "Perhaps not sent: REASON" if the command may have run."""
    return f"{'Perhaps not' if code == REPLY_LOST else 'Not'} {action}: {reason}"


class CommandResult(Record):
    """Base class of all command results."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        """Return a result of this type that reports the error `reason`.

        Raises RefusedError instead if the type has no field for an error.
        """
        raise RefusedError(reason)


class CommandOutcome(CommandResult):
    """Success or failure, with a message for the user. An empty message is not shown."""

    succeeded: bool = field(name="good")
    message: str = field(default="", name="sentence")
    code: str = ""
    """Identifies a failure that callers handle. Never test the message instead."""
    around_name: tuple[str, ...] = ()
    """The message for a dashboard, before and after an agent's name. Each dashboard has its own name for the agent."""
    refusal: str = ""
    """Why the command was refused, without the words that `message` puts around it. Read it through `reason`."""

    OMITTED_IF_EMPTY = ("code", "around_name", "refusal")

    @property
    def reason(self) -> str:
        """Why the command failed, as a clause for use in another sentence."""
        return self.refusal or self.message

    @classmethod
    def about_agent(cls, before: str, name: str, after: str, *, succeeded: bool) -> Self:
        return cls(succeeded, f"{before}{name}{after}", around_name=(before, after))

    def format_with_name(self, name: str, mention: str) -> str:
        """Return an answer's message with `name` in place of the agent's @address or its terminal's label."""
        if self.around_name:
            return name.join(self.around_name)
        # The protocol prescribes the sentence of a failed mail, so that has no `around_name`.
        return name.join(re.split(rf"{re.escape(mention)}(?![\w-])", self.message, maxsplit=1))

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(succeeded=False, message=reason)


class ResultWithErrorField(CommandResult, rename={"error": "fault"}):
    """A result that carries its error message in the field `error`."""

    @classmethod
    def failure(cls, reason: str) -> Self:
        return cls(error=reason)  # each subclass declares the field


class CommandOriginChannel(Enum):
    """The channel through which a command reached the engine."""

    HOST = "host"
    """A call inside the engine's process: the dashboard that hosts it, or one of its services."""
    WINDOW = "window"
    """Another dashboard, through the control socket."""
    SOCKET = "socket"
    """Any other client of the control socket, such as `sot-tui answer`."""
    PHONE = "phone"
    """A button on a phone notification."""


class CommandOrigin(Record):
    """Who sent a command. The engine determines it; it is never read from the command's fields."""

    via: CommandOriginChannel = CommandOriginChannel.HOST
    pid: int = 0
    """The process at the other end of the socket, as the kernel reports it; 0 if there is none or it is hidden."""
    terminal: str = ""
    """That process's controlling terminal, such as `pts/3`; empty if it has none or that is unknown."""
    machine: str = ""
    """The name that the caller's machine gives itself, if the process only relays for it over ssh."""


IN_PROCESS = CommandOrigin()
