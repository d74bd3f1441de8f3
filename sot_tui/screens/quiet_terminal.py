"""Keeps Python's own diagnostics off the dashboard's terminal.

By default, log records, warnings and uncaught exceptions in threads go to stderr. That would corrupt the screen. It
would also block the engine thread whenever the terminal stops reading output.
"""

from __future__ import annotations

import logging
import os
import sys
import threading
import warnings

from sot_tui.base import crash_log


class _WarningsLogHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        """Log where a record came from. Its text is left out, because it may quote a task's arguments."""
        source = f"{record.levelname} from {record.name} at {record.pathname}:{record.lineno}"
        crash_log.log_warning(os.environ, source, record.exc_info[1] if record.exc_info else None)


def redirect_python_warnings_to_log() -> None:
    """Send log records, warnings and uncaught thread exceptions to the warnings log until the process exits."""
    logging.getLogger().addHandler(_WarningsLogHandler(logging.WARNING))
    warnings.showwarning = lambda message, category, filename, lineno, file=None, line=None: crash_log.log_warning(  # noqa: ARG005
        os.environ, f"{category.__name__} at {filename}:{lineno}"
    )
    threading.excepthook = lambda args: crash_log.log_warning(os.environ, "a thread failed", args.exc_value)
    sys.unraisablehook = lambda args: crash_log.log_warning(os.environ, "an exception was ignored", args.exc_value)
