"""The Textual app: it holds the window's state, tells the screens when the agents change, and exits cleanly.

Only `main` creates the connection to the engine. The engine and every screen but the agent list are loaded after the
first frame. SIGTERM, SIGHUP and SIGINT restore the terminal and end the app. A crash is raised from `main`.
"""

from __future__ import annotations

import asyncio
import gc
import os
import signal
import sys
from contextlib import suppress
from time import monotonic
from typing import TYPE_CHECKING, ClassVar

from textual.app import App
from textual.css.query import NoMatches
from textual.events import AppBlur, Event, InputEvent, Key, MouseDown, MouseEvent, Paste
from textual.message import Message
from textual.notifications import Notify
from textual.worker import Worker, WorkerFailed, WorkerState

from sot_tui.base import config as settings
from sot_tui.base.config import SettingSource
from sot_tui.base.text import is_utf8_locale, sanitize_line
from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.window.connection import EngineConnection
from sot_tui.fleet.user_marks import MarksFile
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions, alerts, clipboard, opener, show, terminal_tab, themes
from sot_tui.screens.actions import KeyContext, key_label_for, make_bindings
from sot_tui.screens.base_screen import OPENING, BaseScreen, format_worker_error
from sot_tui.screens.glyphs import AsciiFilter
from sot_tui.screens.key_queue import KeyQueue, PostponableUpdate
from sot_tui.screens.list.nav import NavScreen
from sot_tui.screens.live_settings import LiveSettings
from sot_tui.screens.machines.connections import MachineConnections
from sot_tui.screens.output.frame_encoder import ScreenUpdate
from sot_tui.screens.quiet_terminal import redirect_diagnostics
from sot_tui.screens.terminal import key_values
from sot_tui.screens.terminal.cells import UnderlineStyleFilter
from sot_tui.screens.terminal_driver import TerminalDriver, get_original_key_press
from sot_tui.screens.window_state import WindowState

if TYPE_CHECKING:
    from collections.abc import Callable

    from rich.console import RenderableType
    from textual.binding import BindingType
    from textual.screen import Screen

    from sot_tui.base.config import Config
    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import EngineClient
    from sot_tui.fleet.overview import Overview
    from sot_tui.fleet.values import EngineRole
    from sot_tui.screens.terminal.live import LiveTerminal

_SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
"""Signals that close the dashboard. While it runs, Ctrl+C is an ordinary key."""
_TERMINAL_POLL_SECS = 1.0
"""How often to check that the terminal still exists."""
_PRELOAD_DELAY_SECS = 0.5
"""Delay between the engine being ready and importing the other screens. The agent list is drawn by then."""
_ACTIVE_TICKS = 11
"""After input or a message, the screen is updated every second for this many seconds. Messages expire by then."""
_IDLE_TICKS = 5
"""When idle, ages are updated at this interval in seconds. Other windows' marks are reloaded at it too."""
_UNPAINTED_SECS = 1.0
"""Seconds after which the engine starts even if no paint was reported."""
_PREVIEW_SECS = 0.5
_SWITCH_SECS = 0.001
"""How long a busy UI thread may hold the GIL. The engine thread needs it back after every system call."""
_LONG_LIST = 200
"""With more agents than this, an update of the list takes long enough to delay keys."""
_KEY_PRIORITY_SECS = 0.1
"""How long after a key such an update waits, so that the key's effect is painted first."""
_TOAST_SECS = 6.0


class FleetChanged(Message):
    """Posted when the engine has a newer snapshot of all agents (the fleet). The handler reads the latest one."""

    def can_replace(self, message: Message) -> bool:
        """Return True for another `FleetChanged`, so that Textual merges queued ones into a single message."""
        return isinstance(message, FleetChanged)


class SotApp(App[None]):
    """The dashboard application. It talks to the engine through one client."""

    TITLE = "sot"
    CSS_PATH = [*opener.FIRST_STYLESHEETS]  # noqa: RUF012  (as Textual declares it)
    BINDINGS: ClassVar[list[BindingType]] = [*make_bindings(KeyContext.EVERYWHERE)]
    COMMAND_PALETTE_BINDING = "ctrl+p"

    def __init__(
        self,
        client: EngineClient,
        *,
        theme: str = themes.DEFAULT,
        editor: str = "vi",
        signs: AsciiFilter | None = None,
        osc: str = alerts.OFF,
        bell: bool = False,
    ) -> None:
        """`osc` and `bell` are the settings that choose how the terminal announces that an agent needs the user."""
        # With NO_COLOR, use the terminal's default colours, so that not even grey is sent.
        no_colour = "NO_COLOR" in os.environ
        # `sot-tui web` names its own driver in the environment.
        driver = None if os.environ.get("TEXTUAL_DRIVER") else TerminalDriver
        super().__init__(driver_class=driver, ansi_color=True if no_colour else None)
        actions.set_active_keymap(Keymap())
        self.settings: LiveSettings | None = None
        """Set only in the real dashboard."""
        if signs is not None:
            self._filters.append(signs)
        theme = themes.MONO if no_colour else theme
        self._filters.append(UnderlineStyleFilter(lambda: self.console, colours=not no_colour))
        self.window_state = WindowState(
            client, editor, on_outcome=self._refresh_status_lines, on_marks=self.post_fleet_changed
        )
        self.window_state.open = opener.ScreenOpener(self, self.window_state)
        self._keys = KeyQueue(self, self._deliver_input_event, lambda: self.nav.router.get_tasks_blocking_next_key())  # noqa: PLW0108  (no nav yet)
        self._fleet_update = PostponableUpdate(
            lambda: self.post_message(FleetChanged()), self._should_delay_redraw_for_keys
        )
        self._key_delivered_at = float("-inf")
        self._drafts_loaded_as: EngineRole | None = None
        """The role that this dashboard had when it last loaded the drafts."""
        for custom_theme in themes.CUSTOM_THEMES:
            self.register_theme(custom_theme)
        self._set_initial_theme(theme if theme in self.available_themes else themes.DEFAULT)
        if self.theme != theme:
            self._report_unknown_theme(theme)
        self._unsubscribe: Callable[[], None] | None = None
        self._osc, self._bell = osc, bell
        self.reports_tab_status = True
        """The `tab_status` setting."""
        self._alerts = {"": alerts.MachineAlerts(self.window_state)}
        self._ticks, self._awake = 0, _IDLE_TICKS
        self._last_overview: Overview | None = None
        self.shown = asyncio.Event()
        """Set once the first frame is painted."""
        self.crash: BaseException | None = None
        """The unhandled exception that ended the app."""

    def _set_initial_theme(self, theme: str) -> None:
        """Set the theme before the first frame, without the reload of all style sheets that Textual would do."""
        self.set_reactive(App.theme, theme)
        dark = self.current_theme.dark
        self.set_class(dark, "-dark-mode", update=False)
        self.set_class(not dark, "-light-mode", update=False)
        self._refresh_truecolor_filter(self.ansi_theme)
        self.stylesheet.set_variables(self.get_css_variables())

    def _report_unknown_theme(self, theme: str) -> None:
        key = key_label_for("change_theme", KeyContext.EVERYWHERE)
        self.window_state.show_error(f"There is no theme {theme!r}, so {self.theme} is used. Press {key} to choose one")

    def apply_changed_settings(self, config: Config) -> None:
        """Apply changed theme and alert settings, and redraw the key hints in case keys were rebound."""
        self._osc, self._bell = config.get_str("osc"), config.get_bool("bell")
        self.reports_tab_status = config.get_bool("tab_status")
        self._update_window_title()
        if (theme := config.get_str("theme")) != self.window_state.configured_theme:
            self.window_state.configured_theme = theme
            if theme not in self.available_themes:
                self._report_unknown_theme(theme)
            elif not self.no_color:
                self.theme = theme
        for screen in self._list_open_screens():
            screen.redraw_after_keymap_change()

    def get_css_variables(self) -> dict[str, str]:
        """Return the theme's variables. Skip the work for Textual's initial theme, which is never drawn."""
        return super().get_css_variables() if hasattr(self, "window_state") else {}

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return the default colours of the agent states, for themes that do not define them."""
        return themes.state_colours(self.current_theme)

    def get_default_screen(self) -> Screen[None]:
        """Create the main screen, which stays at the bottom of the stack."""
        self.nav = NavScreen(self.window_state)
        return self.nav

    def adapt_theme_to_terminal(self) -> None:
        """Switch to the 16-colour theme if the terminal supports no more. Called only if no theme is configured."""
        if self.console.color_system == "standard" and not self.no_color:
            self._set_initial_theme(themes.ANSI)

    # -- events --------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._unsubscribe = self.window_state.client.subscribe_to_changes(self.post_fleet_changed)
        self.set_interval(1.0, self._refresh_time_dependent_displays)
        self._update_window_title()
        self._load_drafts()

    def on_ready(self) -> None:
        """Load the style sheets that the first frame did not need."""
        self.stylesheet.read_all([*opener.list_deferred_stylesheets()])
        self.set_timer(_UNPAINTED_SECS, self.shown.set)

    def post_display_hook(self) -> None:
        """Signal that the first frame is painted, so that deferred loading can start."""
        self.shown.set()

    def _display(self, screen: Screen[object], renderable: RenderableType | None) -> None:
        """Draw through sot-tui's own driver, which sends only the changed cells and never waits for the terminal."""
        if isinstance(self._driver, TerminalDriver) and isinstance(renderable, ScreenUpdate):
            if self._running and not self._closed and not self._batch_count:  # Textual's own conditions
                self._driver.draw_frame(renderable)
            renderable = None
        super()._display(screen, renderable)

    def on_resize(self) -> None:
        """Redraw the whole screen, even if the size is unchanged.

        The terminal may have shrunk and grown back since the last frame, which erases part of its content.
        """
        if isinstance(self._driver, TerminalDriver):
            self._driver.redraw_every_cell()

    def _handle_exception(self, error: Exception) -> None:
        """Exit after an unhandled error, and store it for `main` to raise.

        Textual's own crash report is suppressed, because it would print local variables.
        """
        cause = error.error if isinstance(error, WorkerFailed) else error
        if self._exit and isinstance(cause, NoMatches):
            return  # a screen was opening as the app closed, and Textual no longer mounts its widgets
        self.crash = self.crash or cause
        super()._handle_exception(error)
        self._exit_renderables.clear()

    def _fatal_error(self) -> None:
        self.panic()

    async def on_unmount(self) -> None:
        """Stop listening to the engine, and save the user's drafts and per-agent settings before exiting."""
        self.shown.set()  # saving needs the engine, so let it start even on an early exit
        if self._unsubscribe is not None:
            self._unsubscribe()
        self._keys.close()
        self._fleet_update.cancel()
        await self.window_state.save_before_exit()

    def _load_drafts(self) -> None:
        """Load the unsent drafts at startup, and again when this dashboard's role (such as read-only) changes."""
        if self.window_state.fleet.stance is not self._drafts_loaded_as:
            self._drafts_loaded_as = self.window_state.fleet.stance
            self.run_worker(self._reload_drafts(), group="drafts", exit_on_error=False)

    async def _reload_drafts(self, machine: str = "") -> None:
        count = len(self.window_state.drafts.list_unsent())
        await self.window_state.drafts.load(machine=machine)
        if len(self.window_state.drafts.list_unsent()) != count:
            self._refresh_status_lines()

    def post_fleet_changed(self) -> None:
        self._fleet_update.request()

    def _should_delay_redraw_for_keys(self) -> bool:
        """Return whether to postpone redrawing a long agent list, so that key presses are handled first.

        Return False while the next key is held up anyway, for example by a screen that is still opening.
        """
        return (
            (not self._keys.is_empty or monotonic() - self._key_delivered_at < _KEY_PRIORITY_SECS)
            and sum(len(machine.fleet.agents) for machine in self.window_state.machines.values()) > _LONG_LIST
            and bool(self.screen_stack)
            and not self.nav.router.get_tasks_blocking_next_key()
        )

    async def on_event(self, event: Event) -> None:
        """Queue keys, pastes and clicks so that they are handled in order."""
        if isinstance(event, AppBlur) and not self.shown.is_set() and self.is_web:
            return  # Textual's web driver starts with one, which would leave the list without the focus
        if not isinstance(event, InputEvent | Paste) or event.is_forwarded:
            await super().on_event(event)
        elif self.screen_stack:  # else it was typed while the dashboard closed
            at_once = isinstance(event, MouseEvent) or (
                self.nav.is_typing_into_agent_terminal and not self.nav.router.get_tasks_blocking_next_key()
            )
            if at_once and self._keys.is_empty:
                await self._deliver_input_event(event)
            else:
                self._keys.put(event)

    async def _deliver_input_event(self, event: Event) -> None:
        """Deliver an input event to the terminal being typed into, or else to Textual's normal handling."""
        self._awake = _ACTIVE_TICKS
        if isinstance(self._driver, TerminalDriver):
            self.window_state.screen_lag = self._driver.output.display_lag_seconds(event.time)
        if isinstance(event, MouseDown):  # its action can run before the event has bubbled up to the screen
            self.window_state.typed_at = self.window_state.clicked_at = event.time
        elif isinstance(event, Key | Paste):
            self.window_state.typed_at, self.app_focus = event.time, True
            self._key_delivered_at = monotonic()
            key = event.text if isinstance(event, Paste) else get_original_key_press(event)
            if self.nav.router.route_key(key):
                return
            if isinstance(event, Key) and isinstance(screen := self.screen, BaseScreen):
                screen.before_key(event)
                translated = actions.translate_rebound_key_to_default(
                    event,
                    key_values.to_key_name(key) if key and not isinstance(key, str) else event.key,
                    screen.get_text_field_key_context() or screen.active_context,
                    in_text_field=screen.is_in_text_field,
                )
                if translated is None:
                    return
                event = translated
        await super().on_event(event)

    def copy_to_clipboard(self, text: str) -> None:
        """Copy through the terminal, and on a Mac also through `pbcopy`."""
        super().copy_to_clipboard(text)
        clipboard.copy_to_mac_clipboard(self, text)

    def on_live_terminal_copied(self, event: LiveTerminal.Copied) -> None:
        """Put text that a program in an agent's terminal has copied on the user's clipboard.

        A message tells the user, because the clipboard must never change unnoticed.
        """
        self.copy_to_clipboard(event.text)
        self.window_state.show_success(show.format_clipboard_notice(show.pluralize(len(event.text), "character")))

    def on_fleet_changed(self) -> None:
        """Update every open screen after the agents have changed, including screens that are visible below a dialog."""
        self._load_drafts()
        self._update_window_title()
        self._announce_waiting_agents()
        self._check_for_pushes()
        for screen in self._list_open_screens():
            screen.refresh_from_agent_snapshot()
            screen.update_status_lines()

    def _refresh_time_dependent_displays(self) -> None:
        """Redraw the ages and other time-dependent text. Called once a second.

        While the dashboard is idle, most calls draw nothing: state changes show at once, but ages can wait (decision
        0055).
        """
        self._ticks += 1
        self._awake -= 1
        if self._fleet_update.is_pending:  # it redraws everything, as soon as the keys allow
            return
        previous, self._last_overview = self._last_overview, self.window_state.all_agents
        if due := self._ticks % _IDLE_TICKS == 0:
            self.window_state.sync_agent_marks_with_disk()
        cleared = self.window_state.fleet.lock_cleared
        awake = self._awake > 0 or (cleared is not None and self.window_state.now() - cleared.at < _ACTIVE_TICKS)
        if due or awake or previous != self._last_overview or len(self.screen_stack) > 1:
            self._refresh_screens()

    def _refresh_screens(self) -> None:
        self._update_window_title()
        self._announce_waiting_agents()
        for screen in self._list_open_screens():
            screen.refresh_on_clock_tick()
            screen.update_status_lines()

    def _update_window_title(self) -> None:
        """Show the agent counts in the terminal's title, and the most urgent agent state on its tab.

        When the dashboard runs in a browser, only the title is set.
        """
        content = terminal_tab.build_tab_content(self.window_state)
        if isinstance(self._driver, TerminalDriver):
            self._driver.tab.show(content if self.reports_tab_status else terminal_tab.TabContent(content.title))
        elif content.title != self.title:
            self._write_to_terminal(terminal_tab.encode_title(content.title))
        self.title = content.title

    def watch_app_focus(self, focused: bool) -> None:
        if focused and isinstance(self._driver, TerminalDriver):
            self._driver.tab.resend_status_in_tmux()

    def _announce_waiting_agents(self) -> None:
        """Send the configured terminal notification or bell when an agent starts to need the user. Not in a browser."""
        if not isinstance(self._driver, TerminalDriver) or (self._osc == alerts.OFF and not self._bell):
            return
        notices = [
            text
            for source in self._get_alert_detectors_of_machines()
            for text in source.take_waiting_agent_notifications()
        ]
        for notice in notices:
            self._write_to_terminal(alerts.build_notification_escape_sequence(self._osc, notice, os.environ))
        if notices and self._bell:
            self._write_to_terminal(alerts.BELL)

    def _get_alert_detectors_of_machines(self) -> list[alerts.MachineAlerts]:
        """Return the alert detector of each connected machine, creating one when a machine is first connected.

        Agents that are already waiting at that moment get no alert.
        """
        for name, machine in self.window_state.machines.items():
            if not machine.outage and (name not in self._alerts or self._alerts[name].machine is not machine):
                self._alerts[name] = alerts.MachineAlerts(machine)
                self.run_worker(self._reload_drafts(name), group="drafts", exit_on_error=False)
        return [self._alerts[name] for name, machine in self.window_state.machines.items() if not machine.outage]

    def _check_for_pushes(self) -> None:
        """Show toasts for new push notifications if an event log has changed."""
        for source in self._get_alert_detectors_of_machines():
            if source.poll_event_log_for_change():
                name, drafts = source.machine.machine, self.window_state.drafts
                if drafts.list_unsent():  # another window may have sent one of them
                    self.run_worker(drafts.load(reload=True, machine=name), group="drafts", exit_on_error=False)
                self.run_worker(
                    self._show_push_toasts(source), group=f"toasts{name}", exclusive=True, exit_on_error=False
                )

    async def _show_push_toasts(self, source: alerts.MachineAlerts) -> None:
        toasts, may_have_new_drafts = await source.read_push_toasts_and_notice_flag()
        if may_have_new_drafts:
            self.run_worker(self._reload_drafts(source.machine.machine), group="drafts", exit_on_error=False)
        for text, good in toasts:
            if isinstance(self.screen, BaseScreen) and self.screen.show_push_notification_inline(text, good=good):
                continue
            self.show_toast(text, good=good)

    def show_toast(self, text: str, *, good: bool, secs: float = _TOAST_SECS) -> None:
        """Show a message in a corner of the screen for `secs` seconds."""
        # When a toast expires below another screen, Textual removes it but leaks its holder.
        for holder in (holder for screen in self.screen_stack for holder in screen.query("ToastHolder")):
            if holder.is_mounted and not holder.children:
                holder.remove()
        self.post_message(
            Notify(alerts.ToastNotification(text, severity="information" if good else "error", timeout=secs))
        )

    def _write_to_terminal(self, sequence: str) -> None:
        if self._driver is not None and not self.is_headless:
            self._driver.write(sequence)

    def _refresh_status_lines(self) -> None:
        self._awake = _ACTIVE_TICKS
        for screen in self._list_open_screens():
            screen.update_status_lines()

    def _list_open_screens(self) -> list[BaseScreen[object]]:
        return [screen for screen in self.screen_stack if isinstance(screen, BaseScreen) and screen.is_mounted]

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Show the error of a worker that outlived its screen. The app keeps running."""
        if event.state is WorkerState.ERROR:
            self.window_state.show_error(format_worker_error(event.worker))

    # -- global actions ------------------------------------------------------------------------------------------------

    def action_next_waiting(self) -> None:
        self.nav.terminal.go_to_next_waiting_agent()

    def action_show(self, what: str) -> None:
        """Show the messages, drafts or agents that a clicked count in the top bar refers to."""
        self.nav.show_items_behind_clicked_count(what)

    def action_change_theme(self) -> None:
        from sot_tui.screens.dialogs.theme import ThemePicker

        if self.no_color:
            self.window_state.show_error("NO_COLOR is set, so there are no themes to choose from")
        else:
            self.push_screen(ThemePicker(self.window_state))

    def action_command_palette(self) -> None:
        from sot_tui.screens.dialogs.palette import DashboardPalette

        if not self.screen.has_class("--textual-command-palette"):
            self.push_screen(DashboardPalette(self.window_state))

    def action_help_quit(self) -> None:
        """On Ctrl+C, tell the user which key closes the dashboard."""
        close, back = (
            key_label_for("quit", KeyContext.EVERYWHERE),
            key_label_for("back", KeyContext.PROMPT),
        )
        self.window_state.show_success(f"Press {close} to close the dashboard ({back} first, if you are typing)")

    def action_open_settings(self) -> None:
        if self.settings is None:
            self.window_state.show_error("The settings cannot be opened from this window")
        else:
            self.run_worker(self.settings.open_in_editor(self), group=OPENING, exit_on_error=False)

    def action_help(self) -> None:
        from sot_tui.screens.dialogs.help import HelpScreen

        screen = self.screen
        if isinstance(screen, BaseScreen) and screen.WHERE is not KeyContext.HELP:
            self.push_screen(
                HelpScreen(
                    self.window_state,
                    screen.active_context,
                    screen.get_symbol_legend(),
                    states=screen.shows_agent_states(),
                )
            )


def main(*, readonly: bool = False, on: str = "") -> int:
    """Run the dashboard, with the engine in this process, and return the exit code.

    Environment variables choose the directory that holds the agents' shared data. If `on` names another machine, only
    that machine's agents are shown.
    """
    for name in () if os.environ.get("TEXTUAL_DRIVER") else ("COLUMNS", "LINES"):
        # A size exported by the shell goes stale on resize, so ask the terminal instead.
        os.environ.pop(name, None)
    redirect_diagnostics()
    sys.setswitchinterval(_SWITCH_SECS)
    return asyncio.run(_run_dashboard(readonly=readonly, on=on))


async def _run_dashboard(*, readonly: bool, on: str) -> int:
    home, settings_file = get_current_comm_home(), settings.SettingsFile(os.environ)
    config = settings_file.config
    connection = EngineConnection(home, os.environ, readonly=readonly)
    marks_file = MarksFile(home, os.environ)
    marks = marks_file.read()
    chosen_theme = (
        marks.get_saved_preference("theme")
        if marks.get_saved_preference("instead_of") == config.get_str("theme")
        else ""
    )
    app = SotApp(
        connection,
        theme=chosen_theme or config.get_str("theme"),
        signs=_make_ascii_filter(config),
        osc=config.get_str("osc"),
        bell=config.get_bool("bell"),
    )
    app.window_state.marks, app.window_state.marks_file, app.window_state.configured_theme = (
        marks,
        marks_file,
        config.get_str("theme"),
    )
    app.window_state.home, app.reports_tab_status = home, config.get_bool("tab_status")
    app.settings = LiveSettings(settings_file, app.window_state, app.apply_changed_settings, readonly=readonly)
    app.window_state.show_error(marks.error)
    for number in _SIGNALS:
        # Nothing needs restoring before this point. A signal before the app starts keeps it from starting.
        asyncio.get_running_loop().add_signal_handler(number, app.exit)
    if config.sources["theme"] is SettingSource.DEFAULT and not chosen_theme:
        app.adapt_theme_to_terminal()
    machines = app.window_state.connections = MachineConnections(
        app.window_state, home, os.environ, app.post_fleet_changed, readonly=readonly
    )
    if on:
        machines.show_only_one_machine(on)
    following = asyncio.create_task(machines.keep_in_sync_with_machine_list(after=app.shown))
    starting = asyncio.create_task(_load_engine_and_screens(app, connection, home))
    reloading = asyncio.create_task(app.settings.poll_settings_file_for_changes())
    watching = asyncio.create_task(_exit_when_terminal_closes(app))
    try:
        await app.run_async(mouse=config.get_bool("mouse"))
    finally:
        watching.cancel()
        reloading.cancel()
        starting.cancel()
        following.cancel()
        await asyncio.wait([following])
        await connection.close()
    if connection.parting_message:
        with suppress(OSError):  # the terminal may be gone
            print(f"sot-tui: {sanitize_line(connection.parting_message)}", file=sys.stderr)  # noqa: T201  (after the screen)
    if app.crash is not None:
        raise app.crash
    return app.return_code or 0


async def _exit_when_terminal_closes(app: SotApp) -> None:
    """Exit when the terminal closes. SIGHUP is not enough: only the session leader, such as `make run`, gets it."""
    if os.isatty(0):
        while os.isatty(0):  # noqa: ASYNC110  (there is no event for this, so poll)
            await asyncio.sleep(_TERMINAL_POLL_SECS)
        app.exit()


async def _load_engine_and_screens(app: SotApp, connection: EngineConnection, home: CommHome) -> None:
    """After the first frame, start the engine and then load the remaining screens."""
    await app.shown.wait()
    try:
        await _paint_agent_names_early(app, connection)
        connection.start().add_done_callback(lambda _: app.exit())  # `close` raises the error that ended it
        await connection.wait_ready()
        if connection.upgrade_news:
            app.window_state.show_success(connection.upgrade_news)
        await asyncio.sleep(_PRELOAD_DELAY_SECS)
        await opener.import_screens_and_engine()
        from sot_tui.screens.dialogs import set_up

        if not app.window_state.only_machine:
            await set_up.offer_missing_setup(app.window_state, home)
    except Exception as error:  # noqa: BLE001  (`main` raises it)
        app.crash = app.crash or error
        connection.start()  # closing the app waits for commands
        app.exit()
    # Loaded modules are never freed. Scanning them in every collection would sometimes delay a key.
    gc.freeze()
    gc.enable()


async def _paint_agent_names_early(app: SotApp, connection: EngineConnection) -> None:
    """Draw the agents' names from a quick read of the registry, before the slow import of the engine starts.

    Gives up if that takes longer than `_PREVIEW_SECS`.
    """
    painted = asyncio.Event()
    with suppress(TimeoutError):
        async with asyncio.timeout(_PREVIEW_SECS):
            if app.is_running and await connection.load_registry_preview() and app.call_after_refresh(painted.set):
                await painted.wait()


def _make_ascii_filter(config: Config) -> AsciiFilter | None:
    """Return the ASCII-only filter if it is configured or the locale is not UTF-8, else None."""
    utf8 = is_utf8_locale(os.environ)
    requested = config.get_bool("ascii")
    if requested or (not utf8 and config.sources["ascii"] is SettingSource.DEFAULT):
        return AsciiFilter(all_characters=not utf8)
    return None
