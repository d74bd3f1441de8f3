"""`sot-tui` without a subcommand: checks that the dashboard can open, opens it, and reports a crash."""

import gc
import os
import signal
from contextlib import nullcontext

from sot_tui.base.errors import ExitCode, RefusedError, SotError
lazy from sot_tui.base import crash_log
lazy from sot_tui.cli import startup
lazy from sot_tui.cli.shared.console import print_stderr
lazy from sot_tui.client import start_lock
lazy from sot_tui.screens import launch
lazy from sot_tui.setup.libraries import describe_library_conflict


def open_dashboard(*, readonly: bool, on: str = "", is_run_by_agent: bool) -> int:
    if not (os.isatty(0) and os.isatty(1)) and not os.environ.get("TEXTUAL_DRIVER"):
        print_stderr(
            "sot-tui: the dashboard needs a terminal; `sot-tui list` lists the agents, `sot-tui --help` says more"
        )
        return ExitCode.USAGE
    # Until the dashboard installs its own handlers. A KeyboardInterrupt raised in an import callback would be lost.
    signal.signal(signal.SIGINT, lambda *_: os._exit(ExitCode.INTERRUPTED))
    gc.disable()  # until the first frame is drawn; startup creates little garbage
    reason = describe_library_conflict(pinned_only=True)
    if reason:
        raise RefusedError(reason)
    if not readonly:
        startup.prepare_for_dashboard(is_run_by_agent=is_run_by_agent)
    try:
        with nullcontext() if readonly else start_lock.holding(os.environ):
            return launch.main(readonly=readonly, on=on) if on else launch.main(readonly=readonly)
    except SotError:
        raise
    except Exception as error:  # noqa: BLE001  (any crash, from the first import on)
        report = crash_log.report_crash(os.environ, error)
        print_stderr(*f"sot-tui: {describe_library_conflict() or report}".splitlines())
        return ExitCode.FAILED
