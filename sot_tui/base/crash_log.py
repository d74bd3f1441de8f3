"""The dashboard's logs of crashes and of Python warnings: private files of bounded size in the state root.

Users attach these files to bug reports. An entry therefore holds exception types and source lines only. Local variables
are never written, and exception messages only with `SOT_TRACEBACK=1`, because both may contain prompts and secrets.
"""

import os
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import suppress
lazy import traceback

from sot_tui.base import about, log_file, paths
from sot_tui.base.clock import format_timestamp
from sot_tui.base.disk import Disk
from sot_tui.base.text import sanitize_line

MAX_LOG_BYTES = 256 << 10
"""A log that would grow past this is renamed to `NAME.1`, which replaces the previous one."""
_MAX_ENTRY_CHARS = 32 << 10


def crash_log_path(environ: Mapping[str, str]) -> str:
    """Return the path of the crash log, which exists only after a crash."""
    return f"{paths.daemon_state_folder(environ)}/crash.log"


def warnings_log_path(environ: Mapping[str, str]) -> str:
    """Return the path of the log of errors and warnings that the dashboard survived."""
    return f"{paths.daemon_state_folder(environ)}/warnings.log"


def last_crash_time(disk: Disk, environ: Mapping[str, str]) -> float | None:
    """Return the time of the last crash, or None if there was none. Raises OSError if that cannot be determined."""
    try:
        return disk.stat(crash_log_path(environ)).st_mtime
    except FileNotFoundError:
        return None


def report_crash(environ: Mapping[str, str], error: BaseException) -> str:
    """Log a crash and return a message for the user. If logging fails, the message includes the traceback."""
    trace = format_error(environ, error)
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    summary = f"internal error: {_summarize_error(environ, error)}"
    try:
        _append_log_entry(crash_log_path(environ), "crash", trace)
    except OSError as failure:
        return f"{summary}. {sanitize_line(crash_log_path(environ))} could not be written: {failure.strerror}\n{trace}"
    message = f"{summary}. The traceback is in {sanitize_line(crash_log_path(environ))}"
    return f"{message}\n{trace}" if environ.get("SOT_TRACEBACK") else message


def log_warning(environ: Mapping[str, str], source: str, error: BaseException | None = None) -> None:
    """Append a non-fatal problem to the warnings log. `source` labels the entry and must not contain user data."""
    with suppress(OSError):
        _append_log_entry(
            warnings_log_path(environ), sanitize_line(source), format_error(environ, error) if error else ""
        )


def format_error(environ: Mapping[str, str], error: BaseException) -> str:
    """Return the traceback of an exception, followed by those of its causes and group members."""
    parts = (
        f"{_summarize_error(environ, related)}\n{''.join(traceback.format_tb(related.__traceback__, limit=-60))}"
        for related in _iter_chained_exceptions(error, set())
    )
    return "from ".join(parts)[:_MAX_ENTRY_CHARS]


def _iter_chained_exceptions(error: BaseException | None, seen: set[int]) -> Iterator[BaseException]:
    if error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
        for related in (*members, error.__cause__ or error.__context__):
            yield from _iter_chained_exceptions(related, seen)


def _summarize_error(environ: Mapping[str, str], error: BaseException) -> str:
    name = type(error).__name__
    return f"{name}: {sanitize_line(str(error))}" if environ.get("SOT_TRACEBACK") else name


def _append_log_entry(log: str, title: str, trace: str) -> None:
    versions = f"sot-tui {about.get_package_version()}, Python {sys.version.split()[0]}, {sys.platform}"
    entry = f"{format_timestamp(time.time())} {title} ({versions}, pid {os.getpid()})\n{trace}\n"
    log_file.append_with_rotation(Disk(), log, entry.encode(errors="replace"), MAX_LOG_BYTES, os.O_NOFOLLOW)
