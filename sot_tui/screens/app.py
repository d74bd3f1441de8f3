"""The Textual app: it holds the window's state, passes fleet changes on to the screens, and ends cleanly.

`main` is the only place that makes a `Connection`. The engine and every screen but the list are loaded after the first
frame. SIGTERM, SIGHUP and SIGINT restore the terminal and end the app. A crash is raised from `main`.
"""

from __future__ import annotations

import asyncio
import gc
import os
import signal
import sys
from contextlib import suppress
from typing import TYPE_CHECKING, ClassVar

from textual.app import App
from textual.css.query import NoMatches
from textual.events import Event, InputEvent, Key, MouseDown, MouseEvent, Paste
from textual.message import Message
from textual.notifications import Notify
from textual.worker import Worker, WorkerFailed, WorkerState

from sot_tui.base import config as settings
from sot_tui.base.config import Source
from sot_tui.base.text import speaks_utf8, visible
from sot_tui.comm.home import home_here
from sot_tui.engine.client import What
from sot_tui.engine.window.connection import Connection
from sot_tui.fleet import glance
from sot_tui.fleet.own_marks import MarksFile
from sot_tui.screens import alerts, opener, show, themes
from sot_tui.screens.actions import Where, bindings
from sot_tui.screens.base_screen import Place, fault_words
from sot_tui.screens.desk import Desk
from sot_tui.screens.event_reader import EventLog
from sot_tui.screens.glyphs import AsciiSigns
from sot_tui.screens.key_queue import KeyQueue
from sot_tui.screens.list.nav import NavScreen
from sot_tui.screens.quiet_terminal import redirect_diagnostics
from sot_tui.screens.terminal import own_keys
from sot_tui.screens.terminal.cells import UnderlineKinds
from sot_tui.screens.terminal_driver import TerminalDriver, key_for_row

if TYPE_CHECKING:
    from collections.abc import Callable

    from rich.console import RenderableType
    from textual.binding import BindingType
    from textual.screen import Screen

    from sot_tui.base.config import Config
    from sot_tui.comm.home import Home
    from sot_tui.engine.client import Client
    from sot_tui.fleet.values import Stance
    from sot_tui.screens.terminal.live import LiveTerminal

_SIGNALS = (signal.SIGTERM, signal.SIGHUP, signal.SIGINT)
"""Signals that close the dashboard. While it runs, Ctrl+C is an ordinary key."""
_GONE_SECS = 1.0
"""How often to check that the terminal still exists."""
_FURTHER_AFTER_SECS = 0.5
"""Delay between the engine being ready and importing the other screens. The agent list is drawn by then."""
_USED_TICKS = 11
"""After input or a message, the screen is updated every second for this many seconds. Messages expire by then."""
_REST_TICKS = 5
"""When idle, ages are updated at this interval in seconds. Other windows' marks are reloaded at it too."""
_UNPAINTED_SECS = 1.0
"""Seconds after which the engine starts even if no paint was reported."""
_PREVIEW_SECS = 0.5
_SWITCH_SECS = 0.001
"""How long a busy UI thread may hold the GIL. The engine thread needs it back after every system call."""
_TOAST_SECS = 6.0
_KEEP_TITLE, _GIVE_TITLE_BACK = "\x1b[22;2t", "\x1b]2;\x07\x1b[23;2t"
"""Escape sequences that save and restore the window title. A terminal that cannot restore it shows an empty one."""


class FleetChanged(Message):
    """Posted when the engine has a newer fleet snapshot. The handler reads the latest one."""

    def can_replace(self, message: Message) -> bool:
        """Merge with a pending message of the same type."""
        return isinstance(message, FleetChanged)


class SotApp(App[None]):
    """The dashboard application. It talks to the engine through one client."""

    TITLE = "sot"
    CSS_PATH = [*opener.FIRST_SHEETS]  # noqa: RUF012  (as Textual declares it)
    BINDINGS: ClassVar[list[BindingType]] = [*bindings(Where.EVERYWHERE)]
    COMMAND_PALETTE_BINDING = "ctrl+p"

    def __init__(
        self,
        client: Client,
        *,
        theme: str = themes.DEFAULT,
        editor: str = "vi",
        signs: AsciiSigns | None = None,
        osc: str = alerts.OFF,
        bell: bool = False,
    ) -> None:
        """`osc` and `bell` are the settings that choose how the terminal announces that an agent needs the user."""
        # With NO_COLOR, use the terminal's default colours, so that not even grey is sent.
        no_colour = "NO_COLOR" in os.environ
        # `sot-tui web` names its own driver in the environment.
        driver = None if os.environ.get("TEXTUAL_DRIVER") else TerminalDriver
        super().__init__(driver_class=driver, ansi_color=True if no_colour else None)
        if signs is not None:
            self._filters.append(signs)
        theme = themes.MONO if no_colour else theme
        self._filters.append(UnderlineKinds(lambda: self.console, colours=not no_colour))
        self.desk = Desk(client, editor, on_said=self._said, on_marks=self._changed)
        self.desk.open = opener.Opener(self, self.desk)
        self._keys = KeyQueue(self, self._give, lambda: self.nav.router.blockers())  # noqa: PLW0108  (no nav yet)
        self._loaded_as: Stance | None = None
        """The role that this dashboard had when it last loaded the drafts."""
        for custom_theme in themes.OURS:
            self.register_theme(custom_theme)
        self._begin_in(theme if theme in self.available_themes else themes.DEFAULT)
        if self.theme != theme:
            self.desk.refuse(f"There is no theme {theme!r}, so {themes.DEFAULT} is used. Press T to choose one")
        self._unlisten: Callable[[], None] | None = None
        self._entitled = ""
        self._osc, self._bell = osc, bell
        self._needs = alerts.Needs()
        self._pushes = alerts.Pushes(self.desk.now())
        self._read_log = EventLog(client)
        self._logged = 0
        """The length of the event log at the last check for pushes."""
        self._ticks, self._awake = 0, _REST_TICKS
        self._ticked: glance.Glance | None = None
        self.shown = asyncio.Event()
        """Set once the first frame is painted."""
        self.crash: BaseException | None = None
        """The unhandled exception that ended the app."""

    def _begin_in(self, theme: str) -> None:
        """Set the theme before the first frame, without the reload of all style sheets that Textual would do."""
        self.set_reactive(App.theme, theme)
        dark = self.current_theme.dark
        self.set_class(dark, "-dark-mode", update=False)
        self.set_class(not dark, "-light-mode", update=False)
        self._refresh_truecolor_filter(self.ansi_theme)
        self.stylesheet.set_variables(self.get_css_variables())

    def get_css_variables(self) -> dict[str, str]:
        """Return the theme's variables. Skip the work for Textual's initial theme, which is never drawn."""
        return super().get_css_variables() if hasattr(self, "desk") else {}

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return the state colours for themes that do not define them."""
        return themes.state_colours(self.current_theme)

    def get_default_screen(self) -> Screen[None]:
        """Create the main screen, which stays at the bottom of the stack."""
        self.nav = NavScreen(self.desk)
        return self.nav

    def suit_terminal(self) -> None:
        """Switch to the 16-colour theme if the terminal supports no more. Called only if no theme is configured."""
        if self.console.color_system == "standard" and not self.no_color:
            self._begin_in(themes.ANSI)

    # -- events --------------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        self._unlisten = self.desk.client.listen(self._changed)
        self.set_interval(1.0, self._tick)
        self._to_terminal(_KEEP_TITLE)
        self._entitle()
        self._load_drafts()

    def on_ready(self) -> None:
        """Load the style sheets that the first frame did not need."""
        self.stylesheet.read_all([*opener.later_sheets()])
        self.set_timer(_UNPAINTED_SECS, self.shown.set)

    def post_display_hook(self) -> None:
        """Signal that the first frame is painted, so that deferred loading can start."""
        self.shown.set()

    def _display(self, screen: Screen[object], renderable: RenderableType | None) -> None:
        """Skip frames that the terminal cannot take. The driver repaints everything when it can again."""
        skip = renderable is not None and isinstance(self._driver, TerminalDriver) and self._driver.skips_frame()
        super()._display(screen, None if skip else renderable)

    def _handle_exception(self, error: Exception) -> None:
        """End the app, and keep the error for `main`. Textual's own report would print local variables."""
        cause = error.error if isinstance(error, WorkerFailed) else error
        if self._exit and isinstance(cause, NoMatches):
            return  # a screen was opening as the app closed, and Textual no longer mounts its widgets
        self.crash = self.crash or cause
        super()._handle_exception(error)
        self._exit_renderables.clear()

    def _fatal_error(self) -> None:
        self.panic()

    async def on_unmount(self) -> None:
        """Stop listening to the engine, save drafts and marks, and restore the window title."""
        self.shown.set()  # saving needs the engine, so let it start even on an early exit
        if self._unlisten is not None:
            self._unlisten()
        self._keys.close()
        await self.desk.settle()
        self._to_terminal(_GIVE_TITLE_BACK)

    def _load_drafts(self) -> None:
        """Load the drafts at startup, and again when this dashboard's role changes."""
        if self.desk.fleet.stance is not self._loaded_as:
            self._loaded_as = self.desk.fleet.stance
            self.run_worker(self._show_drafts(), group="drafts", exit_on_error=False)

    async def _show_drafts(self) -> None:
        count = len(self.desk.drafts.unsent())
        await self.desk.drafts.load()
        if len(self.desk.drafts.unsent()) != count:
            self._said()

    def follow_git(self, home: Home) -> None:
        """Start tracking the git status of the agents' folders in the background."""
        from sot_tui.screens.changes.git_watch import GitWatch

        self.desk.git = GitWatch(self.desk, home, self._changed)
        self.run_worker(self.desk.git.run(), group="git", exit_on_error=False)

    def _changed(self) -> None:
        self.post_message(FleetChanged())

    async def on_event(self, event: Event) -> None:
        """Queue keys, pastes and clicks so that they are handled in order."""
        if not isinstance(event, InputEvent | Paste) or event.is_forwarded:
            await super().on_event(event)
        elif self.screen_stack:  # else it was typed while the dashboard closed
            at_once = isinstance(event, MouseEvent) or (self.nav.takes_keys and not self.nav.router.blockers())
            if at_once and self._keys.is_empty:
                await self._give(event)
            else:
                self._keys.put(event)

    async def _give(self, event: Event) -> None:
        """Deliver an input event to the terminal being typed into, or else to Textual's normal handling."""
        self._awake = _USED_TICKS
        if isinstance(self._driver, TerminalDriver):
            self.desk.screen_lag = self._driver.output.lag(event.time)
        if isinstance(event, MouseDown):  # its action can run before the event has bubbled up to the screen
            self.desk.typed_at = self.desk.clicked_at = event.time
        elif isinstance(event, Key | Paste):
            self.desk.typed_at, self.app_focus = event.time, True
            key = event.text if isinstance(event, Paste) else key_for_row(event)
            if self.nav.router.route(key):
                return
        await super().on_event(event)

    def on_live_terminal_copied(self, event: LiveTerminal.Copied) -> None:
        """Put text that a program copied on the clipboard, and tell the user: it must never change silently."""
        self.copy_to_clipboard(event.text)
        self.desk.tell(show.copied(show.counted(len(event.text), "character")))

    def on_fleet_changed(self) -> None:
        """Update every open screen, including those visible below a dialog."""
        self._load_drafts()
        self._entitle()
        self._alert()
        self._look_for_pushes()
        if self.desk.git:
            self.desk.git.fleet_changed()
        for screen in self._places():
            screen.fleet_changed()
            screen.said()

    def _tick(self) -> None:
        """Run once a second. Time-based state changes are shown at once; ages can wait (decision 0055)."""
        self._ticks += 1
        self._awake -= 1
        previous, self._ticked = self._ticked, self.desk.glance
        if due := self._ticks % _REST_TICKS == 0:
            self.desk.share_marks()
        cleared = self.desk.fleet.lock_cleared
        awake = self._awake > 0 or (cleared is not None and self.desk.now() - cleared.at < _USED_TICKS)
        if due or awake or previous != self._ticked or len(self.screen_stack) > 1:
            self._time_passed()

    def _time_passed(self) -> None:
        self._entitle()
        self._alert()
        for screen in self._places():
            screen.time_passed()
            screen.said()

    def _entitle(self) -> None:
        """Put the agent counts in the window title, if they have changed."""
        title = visible(glance.title(self.desk.fleet, self.desk.glance))
        if title != self._entitled:
            self._entitled = self.title = title
            self._to_terminal(f"\x1b]2;{title}\x07")

    def _alert(self) -> None:
        """Send a terminal notification or bell for each new need, as configured. Does nothing in a browser."""
        if not isinstance(self._driver, TerminalDriver) or (self._osc == alerts.OFF and not self._bell):
            return
        now = self.desk.now()
        new = self._needs.new(self.desk.fleet, now)
        for need in new:
            notice = alerts.notice(self.desk.fleet, need, now, self.desk.marks)
            self._to_terminal(alerts.sequence(self._osc, notice, os.environ))
        if new and self._bell:
            self._to_terminal(alerts.BELL)

    def _look_for_pushes(self) -> None:
        """Show toasts for new pushes if the event log has changed."""
        if self.desk.fleet.events != self._logged:
            self._logged = self.desk.fleet.events
            if self.desk.drafts.unsent():  # another window may have sent one of them
                self.run_worker(self.desk.drafts.load(again=True), group="drafts", exit_on_error=False)
            self.run_worker(self._toast_pushes(), group="toasts", exclusive=True, exit_on_error=False)

    async def _toast_pushes(self) -> None:
        events = (await self._read_log.new()).lines
        if any(event.what is What.NOTICE for event in events):  # the engine may have turned a queue into drafts
            self.run_worker(self._show_drafts(), group="drafts", exit_on_error=False)
        for text, good in alerts.toasts(self._pushes.new(events)):
            if isinstance(self.screen, Place) and self.screen.tells_push(text, good=good):
                continue
            self.toast(text, good=good)

    def toast(self, text: str, *, good: bool, secs: float = _TOAST_SECS) -> None:
        """Show a message in a corner of the screen for `secs` seconds."""
        # When a toast expires below another screen, Textual removes it but leaks its holder.
        for holder in (holder for screen in self.screen_stack for holder in screen.query("ToastHolder")):
            if holder.is_mounted and not holder.children:
                holder.remove()
        self.post_message(Notify(alerts.Toast(text, severity="information" if good else "error", timeout=secs)))

    def _to_terminal(self, sequence: str) -> None:
        if self._driver is not None and not self.is_headless:
            self._driver.write(sequence)

    def _said(self) -> None:
        self._awake = _USED_TICKS
        for screen in self._places():
            screen.said()

    def _places(self) -> list[Place[object]]:
        return [screen for screen in self.screen_stack if isinstance(screen, Place) and screen.is_mounted]

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Show the error of a worker that outlived its screen. The app keeps running."""
        if event.state is WorkerState.ERROR:
            self.desk.refuse(fault_words(event.worker))

    # -- global actions ------------------------------------------------------------------------------------------------

    def action_next_need(self) -> None:
        self.nav.terminal.go_to_next_need()

    def action_show(self, what: str) -> None:
        """Show the items behind a count in the top bar."""
        self.nav.show_counted(what)

    def action_change_theme(self) -> None:
        from sot_tui.screens.dialogs.theme import ThemePicker

        if self.no_color:
            self.desk.refuse("NO_COLOR is set, so there are no themes to choose from")
        else:
            self.push_screen(ThemePicker(self.desk))

    def action_command_palette(self) -> None:
        from sot_tui.screens.dialogs.palette import Palette

        if not self.screen.has_class("--textual-command-palette"):
            self.push_screen(Palette(self.desk))

    def action_help_quit(self) -> None:
        """On Ctrl+C, tell the user which key closes the dashboard."""
        self.desk.tell("Press q to close the dashboard (esc first, if you are typing)")

    def action_keys(self) -> None:
        from sot_tui.screens.dialogs.help import HelpScreen

        screen = self.screen
        if isinstance(screen, Place) and screen.WHERE is not Where.HELP:
            self.push_screen(HelpScreen(self.desk, screen.where, screen.signs(), states=screen.shows_handles()))


def main(*, readonly: bool = False) -> int:
    """Open the dashboard on this environment's comm home, with the engine in this process; return the exit code."""
    for name in () if os.environ.get("TEXTUAL_DRIVER") else ("COLUMNS", "LINES"):
        # A size exported by the shell goes stale on resize, so ask the terminal instead.
        os.environ.pop(name, None)
    redirect_diagnostics()
    sys.setswitchinterval(_SWITCH_SECS)
    return asyncio.run(_dashboard(readonly=readonly))


async def _dashboard(*, readonly: bool) -> int:
    home, config = home_here(), settings.read(os.environ)
    connection = Connection(home, os.environ, readonly=readonly)
    marks_file = MarksFile(home, os.environ)
    marks = marks_file.read()
    chosen_theme = marks.text("theme") if marks.text("instead_of") == config.of("theme") else ""
    app = SotApp(
        connection,
        theme=chosen_theme or config.of("theme"),
        editor=config.of("editor"),
        signs=_signs(config),
        osc=config.of("osc"),
        bell=config.switch("bell"),
    )
    app.desk.marks, app.desk.marks_file, app.desk.set_theme = marks, marks_file, config.of("theme")
    app.desk.home, app.desk.viewer = home, config.of("viewer")
    app.desk.keys, error = own_keys.read(config)
    app.desk.refuse(error or marks.fault)
    for number in _SIGNALS:
        # Nothing needs restoring before this point. A signal before the app starts keeps it from starting.
        asyncio.get_running_loop().add_signal_handler(number, app.exit)
    if config.sources["theme"] is Source.DEFAULT and not chosen_theme:
        app.suit_terminal()
    starting = asyncio.create_task(_finish_start(app, connection, home))
    watching = asyncio.create_task(_leave_with_terminal(app))
    try:
        await app.run_async(mouse=config.switch("mouse"))
    finally:
        watching.cancel()
        starting.cancel()
        await connection.close()
    if connection.parting_message:
        with suppress(OSError):  # the terminal may be gone
            print(f"sot-tui: {visible(connection.parting_message)}", file=sys.stderr)  # noqa: T201  (after the screen)
    if app.crash is not None:
        raise app.crash
    return app.return_code or 0


async def _leave_with_terminal(app: SotApp) -> None:
    """Exit when the terminal is gone. The kernel signals only the session leader, such as `make run`."""
    if os.isatty(0):
        while os.isatty(0):  # noqa: ASYNC110  (there is no event for this, so poll)
            await asyncio.sleep(_GONE_SECS)
        app.exit()


async def _finish_start(app: SotApp, connection: Connection, home: Home) -> None:
    """After the first frame, start the engine and then load the remaining screens."""
    await app.shown.wait()
    try:
        await _paint_preview(app, connection)
        connection.start().add_done_callback(lambda _: app.exit())  # `close` raises the error that ended it
        await connection.wait_ready()
        if connection.upgrade_news:
            app.desk.tell(connection.upgrade_news)
        await asyncio.sleep(_FURTHER_AFTER_SECS)
        await opener.import_all()
        from sot_tui.screens.dialogs import set_up

        app.call_later(app.follow_git, home)
        await set_up.offer(app.desk, home)
    except Exception as error:  # noqa: BLE001  (`main` raises it)
        app.crash = app.crash or error
        connection.start()  # closing the app waits for commands
        app.exit()
    # Loaded modules are never freed. Scanning them in every collection would sometimes delay a key.
    gc.freeze()
    gc.enable()


async def _paint_preview(app: SotApp, connection: Connection) -> None:
    """Paint the registry's names before the engine's imports compete for the interpreter, unless the disk is slow."""
    painted = asyncio.Event()
    with suppress(TimeoutError):
        async with asyncio.timeout(_PREVIEW_SECS):
            if app.is_running and await connection.preview() and app.call_after_refresh(painted.set):
                await painted.wait()


def _signs(config: Config) -> AsciiSigns | None:
    """Return the ASCII-only filter if it is configured or the locale is not UTF-8, else None."""
    utf8 = speaks_utf8(os.environ)
    requested = config.switch("ascii")
    if requested or (not utf8 and config.sources["ascii"] is Source.DEFAULT):
        return AsciiSigns(every_sign=not utf8)
    return None
