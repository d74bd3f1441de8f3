"""Exit codes, and the exception hierarchy, organised by how the caller should react.

Expected outcomes (a held lock, a busy inbox, a refused message) are return values. Exceptions are for unexpected
failures. Each exception carries a one-sentence message that the dashboard, the log and stderr show unchanged.
"""

from enum import IntEnum


class ExitCode(IntEnum):
    """The exit codes shared by all commands."""

    OK = 0
    """The command succeeded or had nothing to do."""
    FAILED = 1
    """The command failed completely or in part. A FAILED line gives the reason."""
    USAGE = 2
    """The command line is invalid."""
    REFUSED = 3
    """The identity slot belongs to another project (VRB-04)."""
    BUSY = 75
    """A writer has locked the inbox; try again (RDR-04)."""
    INTERRUPTED = 130
    """The conventional shell exit code after Ctrl-C."""


class SotError(Exception):
    """The base class of this program's errors. The message is ready to show to the user."""

    def __init__(self, message: str) -> None:
        super().__init__(message)
        self.message = message
        """One sentence for the user, without a trailing newline."""


class UnreadableError(SotError):
    """A file could not be read. Report the error or retry; never treat the file as missing."""


class RefusedError(SotError):
    """The operation is not allowed. Show the reason to the user."""


class UsageError(SotError):
    """A command-line argument or environment variable is invalid. The exit code is 2."""


class StdoutWriteError(SotError):
    """Writing to stdout failed, so the user or calling program did not get the output."""

    def __init__(self, message: str, *, quiet: bool = False) -> None:
        super().__init__(message)
        self.quiet = quiet
        """Whether the reader closed the pipe, as `head` does, so that no error needs to be reported."""


def describe_error(error: Exception) -> str:
    """Return an error's message. For an OSError, use the system's description and the file name, if any."""
    if isinstance(error, OSError) and error.strerror:
        return f"{error.strerror} ({error.filename})" if error.filename else error.strerror
    return str(error)
