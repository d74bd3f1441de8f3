"""Starts the dashboard: reads the settings, connects the app to an engine, runs it and exits cleanly.

Only this module creates the connection to the engine. The engine and every screen but the agent list are loaded after
the first frame. SIGTERM, SIGHUP and SIGINT restore the terminal and end the app. A crash is raised from `main`.
After an upgrade, the process becomes the new build instead of exiting (`screens/upgrade/`).
"""

import asyncio
import gc
import logging
import os
import signal
import sys
import threading
import warnings
from contextlib import suppress

from sot_tui.base import about, config as settings, crash_log, preload
from sot_tui.base.errors import RefusedError, describe_error
from sot_tui.base.text import sanitize_line
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.engine.window.connection import (
    EngineConnection,
    restart_after_early_upgrade,
    take_over_from_previous_build,
)
from sot_tui.fleet.user_marks import UserMarks, UserPreferencesFile
from sot_tui.screens import opener
from sot_tui.screens.app import SotApp
from sot_tui.screens.glyphs import AsciiFilter
from sot_tui.screens.internals.app import get_terminal_driver
from sot_tui.screens.live_settings import LiveSettings
from sot_tui.screens.machines.connections import MachineConnections
from sot_tui.screens.terminals.window_colours import ColourReporter
from sot_tui.screens.upgrade import restart
from sot_tui.setup import raw_terminal
from sot_tui.setup.terminal_locale import is_utf8_locale
lazy from sot_tui.fleet.moved_projects import describe_move
lazy from sot_tui.screens.dialogs import set_up
lazy from sot_tui.screens.upgrade.position import UserPosition

_SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
"""Signals that close the dashboard. While it runs, Ctrl+C is an ordinary key."""
_TERMINAL_POLL_SECS = 1.0
"""How often to check that the terminal still exists."""
_PRELOAD_DELAY_SECS = 0.5
"""Delay between the engine being ready and importing the other screens. The agent list is drawn by then."""
_PREVIEW_SECS = 0.5
_GC_THRESHOLD = 10_000
"""New objects between garbage collections. With Python's 700, opening a long diff causes a full collection."""
_SWITCH_SECS = 0.001
"""How long a busy UI thread may hold the GIL. The engine thread needs it back after every system call."""


def main(*, readonly: bool = False, on: str = "") -> int:
    """Run the dashboard, with the engine in this process, and return the exit code.

    Environment variables choose the directory that holds the agents' shared data. If `on` names another machine, only
    that machine's agents are shown.
    """
    if not os.environ.get("TEXTUAL_DRIVER"):
        # A size exported by the shell goes stale on resize, so ask the terminal instead.
        os.environ.pop("COLUMNS", None)
        os.environ.pop("LINES", None)
    redirect_python_warnings_to_log()
    sys.setswitchinterval(_SWITCH_SECS)
    position = restart.take_position_from_environment()
    if position is not None:
        take_over_from_previous_build()
    about.get_package_version()  # cached now, before an upgrade can change it
    try:
        return asyncio.run(_run_dashboard(position, readonly=readonly, on=on))
    except Exception:
        if not opener.everything_imported.is_set():
            restart_after_early_upgrade()
        raise


async def _run_dashboard(position: UserPosition | None, *, readonly: bool, on: str) -> int:
    """`position` is where the user was before a restart."""
    home = get_current_comm_home()
    settings_file = settings.SettingsFile(os.environ)
    config = settings_file.config
    connection = EngineConnection(home, os.environ, readonly=readonly)
    marks_file = UserPreferencesFile(home, os.environ)
    marks = marks_file.read()
    picked_theme = _get_picked_theme(marks, config)

    app = _create_app(connection, config, picked_theme)
    app.cancel_waiting = connection.cancel_waiting
    app.ignores_input = position is not None
    app.dashboard.marks = marks
    app.dashboard.marks_file = marks_file
    app.dashboard.configured_theme = config.get_str("theme")
    app.dashboard.home = home
    app.reports_tab_status = config.get_bool("tab_status")
    app.settings = LiveSettings(settings_file, app.machine_state, app.apply_changed_settings, readonly=readonly)
    app.machine_state.show_error(marks.error)
    for number in _SIGNALS:
        # Nothing needs restoring before this point. A signal before the app starts keeps it from starting.
        asyncio.get_running_loop().add_signal_handler(number, _exit_without_waiting, app, connection)
    if config.sources["theme"] is settings.SettingSource.DEFAULT and not picked_theme:
        app.adapt_theme_to_terminal()

    machines = MachineConnections(app.machine_state, home, os.environ, app.post_fleet_changed, readonly=readonly)
    app.connections = machines
    if on:
        machines.show_only_one_machine(on)

    sync_machines = asyncio.create_task(machines.keep_in_sync_with_machine_list(after=app.shown))
    load_engine = asyncio.create_task(_load_engine_and_screens(app, connection, home))
    reload_settings = asyncio.create_task(app.settings.poll_settings_file_for_changes())
    watch_terminal = asyncio.create_task(_exit_when_terminal_closes(app, connection))
    explain_exit = asyncio.create_task(_explain_slow_exit(app, connection))
    report_colours = asyncio.create_task(ColourReporter(app, app.dashboard.machines).run(after=app.shown))
    follow_upgrades = asyncio.create_task(_follow_upgrades(app, connection, position, after=load_engine))
    tasks = (explain_exit, report_colours, watch_terminal, reload_settings, follow_upgrades, load_engine, sync_machines)
    try:
        await app.run_async(mouse=config.get_bool("mouse"))
    finally:
        for task in tasks:
            task.cancel()
        if app.crash is not None:
            connection.is_restarting = False
        await asyncio.wait([sync_machines])
        try:
            await connection.close()
        finally:
            if driver := get_terminal_driver(app):
                raw_terminal.leave_raw(driver.flags_before_raw_mode)
    if connection.is_restarting and (position := follow_upgrades.result()) is not None:
        _exec_new_build(connection, position)
    return _report_exit(app, connection)


async def _follow_upgrades(
    app: SotApp, connection: EngineConnection, previous_position: UserPosition | None, *, after: asyncio.Task[None]
) -> UserPosition | None:
    """Finish the last restart, if there was one. Then close the app for the next, and return the user's position."""
    if previous_position is not None:
        await app.shown.wait()
        await restart.return_to_position(app, previous_position)
    await asyncio.wait([after])
    position = await restart.close_for_new_build(app, connection.wait_for_new_build)
    connection.is_restarting = position is not None
    return position


def _exec_new_build(connection: EngineConnection, position: UserPosition) -> None:
    try:
        connection.exec_new_build(restart.encode_position_as_environment(position))
    except OSError as error:
        raise RefusedError(
            f"the new version could not be started ({describe_error(error)}). "
            "Agents keep running, but tasks and prompts may wait until you run sot-tui again"
        ) from error


def _get_picked_theme(marks: UserMarks, config: settings.Config) -> str:
    """Return the theme that the user chose in the picker, or "". It holds until the `theme` setting is changed."""
    if marks.get_saved_preference("instead_of") != config.get_str("theme"):
        return ""
    return marks.get_saved_preference("theme")


def _create_app(connection: EngineConnection, config: settings.Config, picked_theme: str) -> SotApp:
    return SotApp(
        connection,
        theme=picked_theme or config.get_str("theme"),
        signs=_make_ascii_filter(config),
        osc=config.get_str("osc"),
        bell=config.get_bool("bell"),
    )


def _report_exit(app: SotApp, connection: EngineConnection) -> int:
    """Print the engine's parting message. Then raise the app's crash if it had one, or else return its exit code."""
    if connection.parting_message:
        _print_after_screen(connection.parting_message)
    if app.crash is not None:
        raise app.crash
    return app.return_code or 0


def _exit_without_waiting(app: SotApp, connection: EngineConnection) -> None:
    connection.is_restarting = False
    connection.cancel_waiting(for_good=True)
    app.exit()


async def _explain_slow_exit(app: SotApp, connection: EngineConnection) -> None:
    """Say why the dashboard has not exited yet, if its engine must first save a draft and does not answer."""
    await app.is_exiting.wait()
    while True:
        await asyncio.sleep(_TERMINAL_POLL_SECS)
        if waiting_for := connection.fleet.waiting_for:
            _print_after_screen(f"{waiting_for}. Your draft is not saved yet. Press Ctrl+C to quit without it")
            return


def _print_after_screen(message: str) -> None:
    with suppress(OSError):  # the terminal may be gone
        print(f"sot-tui: {sanitize_line(message)}", file=sys.stderr)  # noqa: T201


async def _exit_when_terminal_closes(app: SotApp, connection: EngineConnection) -> None:
    """Exit the dashboard when its terminal closes.

    Waiting for SIGHUP is not enough. Only the session leader receives it, and that may be a parent such as `make run`.
    """
    if os.isatty(0):
        while os.isatty(0):  # noqa: ASYNC110  (there is no event for this, so poll)
            await asyncio.sleep(_TERMINAL_POLL_SECS)
        _exit_without_waiting(app, connection)


async def _load_engine_and_screens(app: SotApp, connection: EngineConnection, home: CommHome) -> None:
    """After the first frame, start the engine and then load the remaining screens."""
    await app.shown.wait()
    try:
        await _paint_agent_list_before_engine_loads(app, connection)
        deferred = preload.stop_deferring_imports()
        connection.start().add_done_callback(lambda _: app.exit())  # `close` raises the error that ended it
        await connection.wait_ready()
        if connection.upgrade_news:
            app.machine_state.show_success(connection.upgrade_news)
        await asyncio.sleep(_PRELOAD_DELAY_SECS)
        await opener.import_screens_and_engine(deferred)
        if not app.dashboard.only_machine:
            await set_up.offer_missing_setup(app.machine_state, home)
            await _report_moved_project(app)
    except Exception as error:  # noqa: BLE001  (`main` raises it)
        app.crash = app.crash or error
        connection.start()  # closing the app waits for commands
        app.exit()
    # Loaded modules are never freed. Scanning them in every collection would sometimes delay a key.
    gc.freeze()
    gc.set_threshold(_GC_THRESHOLD)
    gc.enable()


async def _report_moved_project(app: SotApp) -> None:
    """Only the window knows in which project the user has opened it. The engine may have been running before."""
    with suppress(OSError):  # the current folder is gone
        if move := await asyncio.to_thread(describe_move, os.environ, "."):
            app.machine_state.show_error(f"{move.sentence}. {move.advice}")


async def _paint_agent_list_before_engine_loads(app: SotApp, connection: EngineConnection) -> None:
    """Show a preview of the agent list before the slow import of the engine starts.

    Registered agents are drawn first, then agents running outside the dashboard. Gives up after `_PREVIEW_SECS`.
    """
    with suppress(TimeoutError):
        async with asyncio.timeout(_PREVIEW_SECS):
            for load_preview in (connection.preload_agents_from_registry, connection.preload_external_agent_sessions):
                painted = asyncio.Event()
                if app.is_running and await load_preview() and app.call_after_refresh(painted.set):
                    await painted.wait()


def _make_ascii_filter(config: settings.Config) -> AsciiFilter | None:
    """Return the ASCII-only filter if it is configured or the locale is not UTF-8, else None."""
    utf8 = is_utf8_locale()
    requested = config.get_bool("ascii")
    if requested or (not utf8 and config.sources["ascii"] is settings.SettingSource.DEFAULT):
        return AsciiFilter(all_characters=not utf8)
    return None


class _WarningsLogHandler(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        """Log where a record came from. Its text is left out, because it may quote a task's arguments."""
        source = f"{record.levelname} from {record.name} at {record.pathname}:{record.lineno}"
        crash_log.log_warning(os.environ, source, record.exc_info[1] if record.exc_info else None)


def redirect_python_warnings_to_log() -> None:
    """Send log records, warnings and uncaught thread exceptions to the warnings log until the process exits.

    By default they go to stderr. That would corrupt the screen, and block the engine thread whenever the terminal stops
    reading output.
    """
    logging.getLogger().addHandler(_WarningsLogHandler(logging.WARNING))
    warnings.showwarning = lambda message, category, filename, lineno, file=None, line=None: crash_log.log_warning(  # noqa: ARG005
        os.environ, f"{category.__name__} at {filename}:{lineno}"
    )
    threading.excepthook = lambda args: crash_log.log_warning(os.environ, "a thread failed", args.exc_value)
    sys.unraisablehook = lambda args: _log_ignored_exception(args.exc_value)


def _log_ignored_exception(error: BaseException | None) -> None:
    # Once Python shuts down, no lazy import can be resolved: neither in a library's finalizer, nor for the log.
    if not sys.is_finalizing():
        crash_log.log_warning(os.environ, "an exception was ignored", error)
