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
"""What ends the dashboard; Ctrl+C is a key like any other while it runs."""
_GONE_SECS = 1.0
"""Seconds between two looks at whether there still is a terminal."""
_FURTHER_AFTER_SECS = 0.5
"""Seconds after the engine has come; by then the handles are drawn."""
_USED_TICKS = 11
"""Seconds after input or a notice in which the screen is brought up to date every second; notices expire by then."""
_REST_TICKS = 5
"""Seconds between two updates of the ages after that, and between two looks at what other windows have marked."""
_UNPAINTED_SECS = 1.0
"""Seconds after which the engine starts even if no paint was reported."""
_PREVIEW_SECS = 0.5
_SWITCH_SECS = 0.001
"""How long a busy UI thread may keep the interpreter from the engine thread, which asks after every system call."""
_TOAST_SECS = 6.0
_KEEP_TITLE, _GIVE_TITLE_BACK = "\x1b[22;2t", "\x1b]2;\x07\x1b[23;2t"
"""Ask the terminal to remember the title of its window, and to put it back; one that cannot shows an empty one."""


class FleetChanged(Message):
    """The engine holds a newer fleet; it is read when convenient."""

    def can_replace(self, message: Message) -> bool:
        """A newer notice says the same as an older one that was not handled yet."""
        return isinstance(message, FleetChanged)


class SotApp(App[None]):
    """The dashboard, on top of one client."""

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
        """`osc` and `bell` are how the terminal is told of a new need, as the settings of these names say."""
        # Without colours the terminal's own are left alone, so that not even a grey is sent to it.
        no_colour = "NO_COLOR" in os.environ
        # A page is drawn by the driver that the environment names (`sot-tui web`).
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
        """How this dashboard stood when it took up the drafts."""
        for ours in themes.OURS:
            self.register_theme(ours)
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
        """How many lines the event log had at the last look for pushes."""
        self._ticks, self._awake = 0, _REST_TICKS
        self._ticked: glance.Glance | None = None
        self.shown = asyncio.Event()
        """Set once the first frame is painted."""
        self.crash: BaseException | None = None
        """The unhandled exception that ended the app."""

    def _begin_in(self, theme: str) -> None:
        """Take a theme while nothing is drawn yet; what Textual does at a change has every style sheet read again."""
        self.set_reactive(App.theme, theme)
        dark = self.current_theme.dark
        self.set_class(dark, "-dark-mode", update=False)
        self.set_class(not dark, "-light-mode", update=False)
        self._refresh_truecolor_filter(self.ansi_theme)
        self.stylesheet.set_variables(self.get_css_variables())

    def get_css_variables(self) -> dict[str, str]:
        """Return the theme's variables; none for the theme that Textual begins with, which is never drawn."""
        return super().get_css_variables() if hasattr(self, "desk") else {}

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return the colours of the states for themes that know none."""
        return themes.state_colours(self.current_theme)

    def get_default_screen(self) -> Screen[None]:
        """Return the nav: the first screen, and the one that is always there."""
        self.nav = NavScreen(self.desk)
        return self.nav

    def suit_terminal(self) -> None:
        """Take the theme of 16 colours where the terminal has no more, and the person has chosen none."""
        if self.console.color_system == "standard" and not self.no_color:
            self._begin_in(themes.ANSI)

    # -- notices -----------------------------------------------------------------------------------------------------

    def on_mount(self) -> None:
        """Listen to the engine and to the clock."""
        self._unlisten = self.desk.client.listen(self._changed)
        self.set_interval(1.0, self._tick)
        self._to_terminal(_KEEP_TITLE)
        self._entitle()
        self._load_drafts()

    def on_ready(self) -> None:
        """Take up the style sheets that the first frame did not need."""
        self.stylesheet.read_all([*opener.later_sheets()])
        self.set_timer(_UNPAINTED_SECS, self.shown.set)

    def post_display_hook(self) -> None:
        """Let what was waiting for the first frame be loaded."""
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
        """Listen no more, and keep what was written."""
        self.shown.set()  # what is kept is kept by the engine, however early the end comes
        if self._unlisten is not None:
            self._unlisten()
        self._keys.close()
        await self.desk.settle()
        self._to_terminal(_GIVE_TITLE_BACK)

    def _load_drafts(self) -> None:
        """Take up the drafts: at the start, and when this dashboard takes another one's place."""
        if self.desk.fleet.stance is not self._loaded_as:
            self._loaded_as = self.desk.fleet.stance
            self.run_worker(self._show_drafts(), group="drafts", exit_on_error=False)

    async def _show_drafts(self) -> None:
        count = len(self.desk.drafts.unsent())
        await self.desk.drafts.load()
        if len(self.desk.drafts.unsent()) != count:
            self._said()

    def follow_git(self, home: Home) -> None:
        """Start keeping the facts of git."""
        from sot_tui.screens.changes.git_watch import GitWatch

        self.desk.git = GitWatch(self.desk, home, self._changed)
        self.run_worker(self.desk.git.run(), group="git", exit_on_error=False)

    def _changed(self) -> None:
        self.post_message(FleetChanged())

    async def on_event(self, event: Event) -> None:
        """Let no key, paste or click overtake another."""
        if not isinstance(event, InputEvent | Paste) or event.is_forwarded:
            await super().on_event(event)
        elif self.screen_stack:  # else it was typed while the dashboard closed
            at_once = isinstance(event, MouseEvent) or (self.nav.takes_keys and not self.nav.router.blockers())
            if at_once and self._keys.is_empty:
                await self._give(event)
            else:
                self._keys.put(event)

    async def _give(self, event: Event) -> None:
        """Hand out an event whose turn it is: to the terminal that is typed into, else as Textual does."""
        self._awake = _USED_TICKS
        if isinstance(self._driver, TerminalDriver):
            self.desk.screen_lag = self._driver.output.lag(event.time)
        if isinstance(event, MouseDown):  # its action can run before the event has bubbled up to the screen
            self.desk.typed_at = self.desk.clicked_at = event.time
        elif isinstance(event, Key | Paste):
            self.desk.typed_at, self.app_focus = event.time, True
            what = event.text if isinstance(event, Paste) else key_for_row(event)
            if self.nav.router.route(what):
                return
        await super().on_event(event)

    def on_live_terminal_copied(self, event: LiveTerminal.Copied) -> None:
        """Pass a program's copy on, and say so: the clipboard never changes silently."""
        self.copy_to_clipboard(event.text)
        self.desk.tell(show.copied(show.counted(len(event.text), "character")))

    def on_fleet_changed(self) -> None:
        """Have every open screen show the newest fleet; what lies below a dialog is seen too."""
        self._load_drafts()
        self._entitle()
        self._alert()
        self._look_for_pushes()
        if self.desk.git:
            self.desk.git.fleet_changed()
        for place in self._places():
            place.fleet_changed()
            place.said()

    def _tick(self) -> None:
        """Let a second pass. A state that changes with the clock is shown at once; ages can wait (decision 0055)."""
        self._ticks += 1
        self._awake -= 1
        was, self._ticked = self._ticked, self.desk.glance
        if due := self._ticks % _REST_TICKS == 0:
            self.desk.share_marks()
        cleared = self.desk.fleet.lock_cleared
        awake = self._awake > 0 or (cleared is not None and self.desk.now() - cleared.at < _USED_TICKS)
        if due or awake or was != self._ticked or len(self.screen_stack) > 1:
            self._time_passed()

    def _time_passed(self) -> None:
        self._entitle()
        self._alert()
        for place in self._places():
            place.time_passed()
            place.said()

    def _entitle(self) -> None:
        """Give the window the counts for a title, when they are others than it has."""
        words = visible(glance.title(self.desk.fleet, self.desk.glance))
        if words != self._entitled:
            self._entitled = self.title = words
            self._to_terminal(f"\x1b]2;{words}\x07")

    def _alert(self) -> None:
        """Have the terminal tell of new needs, in the way the person asked for; a page in a browser has none."""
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
        """Look for pushes among what is new in the event log, whichever engine's it is."""
        if self.desk.fleet.events != self._logged:
            self._logged = self.desk.fleet.events
            if self.desk.drafts.unsent():  # another window may have sent one of them
                self.run_worker(self.desk.drafts.load(again=True), group="drafts", exit_on_error=False)
            self.run_worker(self._toast_pushes(), group="toasts", exclusive=True, exit_on_error=False)

    async def _toast_pushes(self) -> None:
        events = (await self._read_log.new()).lines
        if any(event.what is What.NOTICE for event in events):  # the engine may have turned a queue into drafts
            self.run_worker(self._show_drafts(), group="drafts", exit_on_error=False)
        for words, good in alerts.toasts(self._pushes.new(events)):
            if isinstance(self.screen, Place) and self.screen.tells_push(words, good=good):
                continue
            self.toast(words, good=good)

    def toast(self, words: str, *, good: bool, secs: float = _TOAST_SECS) -> None:
        """Show words in a corner for a while."""
        # Textual takes a toast that expired below another screen out of its holder, and leaves the holder for ever.
        for holder in (one for screen in self.screen_stack for one in screen.query("ToastHolder")):
            if holder.is_mounted and not holder.children:
                holder.remove()
        self.post_message(Notify(alerts.Toast(words, severity="information" if good else "error", timeout=secs)))

    def _to_terminal(self, sequence: str) -> None:
        if self._driver is not None and not self.is_headless:
            self._driver.write(sequence)

    def _said(self) -> None:
        self._awake = _USED_TICKS
        for place in self._places():
            place.said()

    def _places(self) -> list[Place[object]]:
        return [screen for screen in self.screen_stack if isinstance(screen, Place) and screen.is_mounted]

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Tell a fault of work that outlived its screen; it ends nothing else."""
        if event.state is WorkerState.ERROR:
            self.desk.refuse(fault_words(event.worker))

    # -- what works everywhere ----------------------------------------------------------------------------------------

    def action_next_need(self) -> None:
        """Go to the next agent who needs the person, from any screen."""
        self.nav.terminal.go_to_next_need()

    def action_show(self, what: str) -> None:
        """Show what a count of the top bar counts."""
        self.nav.show_counted(what)

    def action_change_theme(self) -> None:
        """Choose a theme."""
        from sot_tui.screens.dialogs.theme import ThemePicker

        if self.no_color:
            self.desk.refuse("NO_COLOR is set, so there are no themes to choose from")
        else:
            self.push_screen(ThemePicker(self.desk))

    def action_command_palette(self) -> None:
        """Open the palette, and say what it finds."""
        from sot_tui.screens.dialogs.palette import Palette

        if not self.screen.has_class("--textual-command-palette"):
            self.push_screen(Palette(self.desk))

    def action_help_quit(self) -> None:
        """Answer Ctrl+C, which ends other programs: name the key that ends this one."""
        self.desk.tell("Press q to close the dashboard (esc first, if you are typing)")

    def action_keys(self) -> None:
        """Show the keys that work here."""
        from sot_tui.screens.dialogs.help import HelpScreen

        screen = self.screen
        if isinstance(screen, Place) and screen.WHERE is not Where.HELP:
            self.push_screen(HelpScreen(self.desk, screen.where, screen.signs(), states=screen.shows_handles()))


def main(*, readonly: bool = False) -> int:
    """Open the dashboard on this environment's comm home, with the engine in this process; return the exit code."""
    for name in () if os.environ.get("TEXTUAL_DRIVER") else ("COLUMNS", "LINES"):
        # A shell that exports its own size says it once and never again; the terminal always knows.
        os.environ.pop(name, None)
    redirect_diagnostics()
    sys.setswitchinterval(_SWITCH_SECS)
    return asyncio.run(_dashboard(readonly=readonly))


async def _dashboard(*, readonly: bool) -> int:
    home, config = home_here(), settings.read(os.environ)
    connection = Connection(home, os.environ, readonly=readonly)
    marks_file = MarksFile(home, os.environ)
    marks = marks_file.read()
    chosen = marks.text("theme") if marks.text("instead_of") == config.of("theme") else ""
    app = SotApp(
        connection,
        theme=chosen or config.of("theme"),
        editor=config.of("editor"),
        signs=_signs(config),
        osc=config.of("osc"),
        bell=config.switch("bell"),
    )
    app.desk.marks, app.desk.marks_file, app.desk.set_theme = marks, marks_file, config.of("theme")
    app.desk.home, app.desk.viewer = home, config.of("viewer")
    app.desk.keys, fault = own_keys.read(config)
    app.desk.refuse(fault or marks.fault)
    for number in _SIGNALS:
        # Until here nothing was touched that would have to be given back; an app that has not begun begins no more.
        asyncio.get_running_loop().add_signal_handler(number, app.exit)
    if config.sources["theme"] is Source.DEFAULT and not chosen:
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
    """End the app once its terminal is gone; the kernel tells the first process of the session alone (`make run`)."""
    if os.isatty(0):
        while os.isatty(0):  # noqa: ASYNC110  (a terminal that is gone can only be asked)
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
    # Loaded modules stay. Scanning them in every collection would delay a key now and then.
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
    """Return what draws in ASCII: where the person asks for it, or the locale knows nothing else; else nothing."""
    utf8 = speaks_utf8(os.environ)
    asked = config.switch("ascii")
    if asked or (not utf8 and config.sources["ascii"] is Source.DEFAULT):
        return AsciiSigns(every_sign=not utf8)
    return None
