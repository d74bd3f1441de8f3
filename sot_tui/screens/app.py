"""The Textual app: it holds the window's state, routes input, and tells the screens when the agents change."""

import asyncio
import os
from collections.abc import Callable
from functools import partial
from time import monotonic
from typing import Any, ClassVar

from textual.events import AppBlur, Event, InputEvent, Key, MouseDown, MouseEvent, Paste
from textual.message import Message
from textual.notifications import Notify, SeverityLevel
from textual.worker import Worker, WorkerState
lazy from textual.binding import BindingType
lazy from textual.screen import Screen

from sot_tui.base.errors import RefusedError
from sot_tui.keys.keymap import Keymap
from sot_tui.screens import actions, alerts, opener, terminal_tab, themes
from sot_tui.screens.actions import KeyContext, key_label_for, make_key_bindings_for_context
from sot_tui.screens.base_screen import OPENING, BaseScreen, format_worker_error
from sot_tui.screens.internals.app import PatchedApp, get_terminal_driver, write_to_terminal
from sot_tui.screens.internals.key_parser import get_original_key_press
from sot_tui.screens.internals.terminal_driver import TerminalDriver
from sot_tui.screens.key_queue import KeyQueue, PostponableUpdate
from sot_tui.screens.keyboard.shortcuts import LayoutAdapter
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.redraw_schedule import ACTIVE_SECS, RedrawSchedule
from sot_tui.screens.terminals import key_values
from sot_tui.screens.terminals.cells import UnderlineStyleFilter
from sot_tui.screens.window_state import DashboardState
lazy from sot_tui.base.config import Config
lazy from sot_tui.engine.client import EngineClient, KeyPress
lazy from sot_tui.fleet.overview import AgentListSnapshot
lazy from sot_tui.fleet.values.engine import EngineRole
lazy from sot_tui.screens.dialogs.help import HelpScreen
lazy from sot_tui.screens.dialogs.palette import DashboardPalette
lazy from sot_tui.screens.dialogs.theme import ThemePicker
lazy from sot_tui.screens.glyphs import AsciiFilter
lazy from sot_tui.screens.live_settings import LiveSettings
lazy from sot_tui.screens.machines.connections import MachineConnections
lazy from sot_tui.screens.terminals.live import AutoConnectingTerminalView

_MARKS_SYNC_SECS = 5
"""How often the names, notes and pins that other windows have saved are reloaded."""
_UNPAINTED_SECS = 1.0
"""Seconds after which the engine starts even if no paint was reported."""
_LONG_LIST = 200
"""With more agents than this, an update of the list takes long enough to delay keys."""
_KEY_PRIORITY_SECS = 0.1
"""How long after a key such an update waits, so that the key's effect is painted first."""
_TOAST_SECS = 6.0


class FleetChanged(Message):
    """Posted when the engine has a newer snapshot of all agents. The handler reads the latest one."""

    def can_replace(self, message: Message) -> bool:
        """Return True for another `FleetChanged`, so that Textual merges queued ones into a single message."""
        return isinstance(message, FleetChanged)


def _translate_rebound_key(event: Key, pressed: KeyPress | None, screen: BaseScreen[Any]) -> Key | None:
    """Return the event that the screen's default bindings expect for a key, or None if the key is to be dropped."""
    key_name = key_values.format_textual_key_name(pressed) if pressed else event.key
    context = screen.get_text_field_key_context() or screen.active_context
    return actions.translate_rebound_key_to_default(
        event, key_name, context, in_text_field=screen.is_text_field_focused
    )


class SotApp(PatchedApp):
    """The dashboard application. It talks to the engine through one client."""

    TITLE = "sot"
    CSS_PATH = [*opener.FIRST_STYLESHEETS]  # noqa: RUF012  (as Textual declares it)
    BINDINGS: ClassVar[list[BindingType]] = [*make_key_bindings_for_context(KeyContext.EVERYWHERE)]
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
        """`osc` (a terminal notification) and `bell` (a beep) choose how to announce that an agent needs the user."""
        # With NO_COLOR, use the terminal's default colours, so that not even grey is sent.
        no_colour = "NO_COLOR" in os.environ
        # `sot-tui web` names its own driver in the environment.
        driver = None if os.environ.get("TEXTUAL_DRIVER") else TerminalDriver
        super().__init__(driver_class=driver, ansi_color=True if no_colour else None)
        actions.set_active_keymap(Keymap())
        self.settings: LiveSettings | None = None
        """This and `connections` are set only in the real dashboard."""
        self.connections: MachineConnections | None = None
        self.cancel_waiting: Callable[[], None] = lambda: None
        """Ends the commands that wait for an engine which does not answer."""
        self.last_input_at = 0.0
        """Monotonic time of the last key, paste or mouse event."""
        self.ignores_input = False
        """Set while the dashboard restarts with a new build."""
        self.last_ignored_key_at: float | None = None
        self.is_exiting = asyncio.Event()
        """Set once the screen is gone, while the drafts are still being saved."""
        if signs is not None:
            self.add_line_filter(signs)
        theme = themes.MONO if no_colour else theme
        self.add_line_filter(UnderlineStyleFilter(lambda: self.console, colours=not no_colour))
        self.dashboard = DashboardState(
            client, editor, on_outcome=self._refresh_status_lines, on_marks=self.post_fleet_changed
        )
        self.machine_state = self.dashboard.local
        self.dashboard.on_open = partial(opener.open_shared_screen, self)
        self._layout_adapter = LayoutAdapter(self.machine_state)
        self._keys = KeyQueue(
            self,
            self._deliver_input_event,
            self._get_tasks_blocking_next_key,
            self._is_engine_late,
            self._drop_keys_pressed_blindly,
        )
        self._fleet_update = PostponableUpdate(
            update=lambda: self.post_message(FleetChanged()),
            should_wait=self._should_delay_redraw_for_keys,
            must_wait=lambda: self._keys.is_late,
        )
        self._key_delivered_at = float("-inf")
        self._drafts_loaded_as: EngineRole | None = None
        """The role that this dashboard had when it last loaded the drafts."""
        for custom_theme in themes.CUSTOM_THEMES:
            self.register_theme(custom_theme)
        self.set_initial_theme(theme if theme in self.available_themes else themes.DEFAULT)
        self._unsubscribe: Callable[[], None] | None = None
        self._osc = osc
        self._bell = bell
        self.reports_tab_status = True
        """The `tab_status` setting."""
        self._alerts = {"": alerts.NewNotificationCollector(self.machine_state)}
        """Each machine's collector, by the machine's name. The local machine's name is empty."""
        self._elapsed_secs = 0
        self._redraws = RedrawSchedule()
        self._last_agent_list: AgentListSnapshot | None = None
        self.shown = asyncio.Event()
        """Set once the first frame is painted."""
        if self.theme != theme:
            self._report_unknown_theme(theme)

    def _report_unknown_theme(self, theme: str) -> None:
        key = key_label_for("change_theme", KeyContext.EVERYWHERE)
        self.machine_state.show_error(
            f"There is no theme {theme!r}, so {self.theme} is used. Press {key} to choose one"
        )

    def apply_changed_settings(self, config: Config) -> None:
        """Apply changed theme and alert settings, and redraw the key hints in case keys were rebound."""
        self._osc = config.get_str("osc")
        self._bell = config.get_bool("bell")
        self.reports_tab_status = config.get_bool("tab_status")
        self._update_window_title()
        theme = config.get_str("theme")
        if theme != self.dashboard.configured_theme:
            self.dashboard.configured_theme = theme
            if theme not in self.available_themes:
                self._report_unknown_theme(theme)
            elif not self.no_color:
                self.theme = theme
        for screen in self._list_open_screens():
            screen.redraw_after_keymap_change()

    def get_css_variables(self) -> dict[str, str]:
        """Return the theme's variables. Skip the work for Textual's initial theme, which is never drawn."""
        is_in_textual_constructor = not hasattr(self, "machine_state")
        return {} if is_in_textual_constructor else super().get_css_variables()

    def get_theme_variable_defaults(self) -> dict[str, str]:
        """Return the default colours of the agent states, for themes that do not define them."""
        return themes.build_state_colour_variables(self.current_theme)

    def get_default_screen(self) -> Screen[None]:
        """Create the main screen, which stays at the bottom of the stack."""
        self.nav = AgentListScreen(self.machine_state, self.connections)
        return self.nav

    def adapt_theme_to_terminal(self) -> None:
        """Switch to the 16-colour theme if the terminal has only 16 colours. Called only if no theme is configured."""
        if self.console.color_system == "standard" and not self.no_color:
            self.set_initial_theme(themes.ANSI)

    # -- events --------------------------------------------------------------------------------------------------------

    def on_load(self) -> None:
        """Turn off the eager tasks that Textual turns on.

        An eager worker can get its reply before its screen counts as mounted, and would then drop it as too late.
        """
        asyncio.get_running_loop().set_task_factory(None)

    def on_mount(self) -> None:
        self._unsubscribe = self.machine_state.client.subscribe_to_changes(self.post_fleet_changed)
        self.set_interval(1.0, self._refresh_time_dependent_displays)
        self._update_window_title()
        self._load_drafts()

    def on_ready(self) -> None:
        """Load the style sheets that the first frame did not need."""
        self.stylesheet.read_all([*opener.list_deferred_stylesheets()])
        self.set_timer(_UNPAINTED_SECS, self.shown.set)

    def before_paint(self) -> None:
        self._redraws.record_that_screen_was_painted()

    def post_display_hook(self) -> None:
        """Signal that the first frame is painted, so that deferred loading can start."""
        self.shown.set()

    def on_resize(self) -> None:
        """Redraw the whole screen, even if the size is unchanged.

        The terminal may have shrunk and grown back since the last frame, which erases part of its content.
        """
        driver = get_terminal_driver(self)
        if driver:
            driver.redraw_every_cell()

    async def on_unmount(self) -> None:
        """Stop listening to the engine, and save the user's drafts and per-agent settings before exiting."""
        self.shown.set()  # saving needs the engine, so let it start even on an early exit
        if self._unsubscribe is not None:
            self._unsubscribe()
        self._keys.close()
        self._fleet_update.cancel()
        self.is_exiting.set()
        await self.dashboard.save_before_exit()

    def _load_drafts(self) -> None:
        """Load the unsent drafts at startup, and again when the engine switches between read-only and writing."""
        if self.machine_state.fleet.role is not self._drafts_loaded_as:
            self._drafts_loaded_as = self.machine_state.fleet.role
            self.run_worker(self._reload_drafts(), group="drafts", exit_on_error=False)

    async def _reload_drafts(self, machine: str = "") -> None:
        previous_count = len(self.dashboard.drafts.list_unsent())
        await self.dashboard.drafts.load_stored_drafts(machine=machine)
        self._discard_used_drafts()
        if len(self.dashboard.drafts.list_unsent()) != previous_count:
            self._refresh_status_lines()

    def _discard_used_drafts(self) -> None:
        for machine in self.dashboard.machines.values():
            self.dashboard.drafts.discard_used_messages(machine.fleet.merges.values())

    def post_fleet_changed(self) -> None:
        self._fleet_update.schedule_update()

    def _should_delay_redraw_for_keys(self) -> bool:
        """Return whether to postpone redrawing a long agent list, so that key presses are handled first.

        Returns False if the next key cannot be handled yet anyway, for example because a screen is still opening.
        """
        was_key_just_delivered = monotonic() - self._key_delivered_at < _KEY_PRIORITY_SECS
        if self._keys.is_empty and not was_key_just_delivered:
            return False
        agent_count = sum(len(machine.fleet.registry_entries) for machine in self.dashboard.machines.values())
        if agent_count <= _LONG_LIST or not self.screen_stack:
            return False
        return not self._get_tasks_blocking_next_key()

    def _get_tasks_blocking_next_key(self) -> set[object]:
        return self.nav.router.get_tasks_blocking_next_key()

    async def on_event(self, event: Event) -> None:
        """Queue keys, pastes and clicks so that they are handled in order."""
        is_blur_before_first_frame = isinstance(event, AppBlur) and not self.shown.is_set()
        if is_blur_before_first_frame and self.is_web:
            return  # Textual's web driver starts with an `AppBlur`, which would leave the list without the focus
        is_new_input = isinstance(event, InputEvent | Paste) and not event.is_forwarded
        if not is_new_input:
            await super().on_event(event)
            return
        self.last_input_at = monotonic()
        if self.ignores_input:
            if isinstance(event, Key | Paste):
                self.last_ignored_key_at = self.last_input_at
        elif not self.screen_stack:
            return  # the input arrived while the dashboard was closing
        elif self._may_skip_queue(event):
            await self._deliver_input_event(event)
        elif self._is_request_to_stop_waiting(event):
            self._stop_waiting_for_engine(event)
        else:
            self._keys.enqueue_event(event)

    def _is_engine_late(self) -> bool:
        return bool(self.machine_state.fleet.waiting_for)

    def _is_request_to_stop_waiting(self, event: Event) -> bool:
        is_escape = isinstance(event, Key) and event.key == "escape"
        return is_escape and self._is_engine_late() and not self.nav.is_typing_into_agent_terminal

    def _stop_waiting_for_engine(self, escape: Event) -> None:
        """Cancel the commands that wait. If a screen waits for one, it stays open to say what has become of it."""
        if self._get_tasks_blocking_next_key():
            self._keys.drop_waiting_keys()
        else:
            self._keys.enqueue_event(escape)
        self.cancel_waiting()

    def _drop_keys_pressed_blindly(self) -> None:
        """Keys that were pressed while nothing happened must not act on what the user has yet to see. Text is kept."""
        screen = self.screen
        is_text = isinstance(screen, BaseScreen) and screen.is_text_field_focused
        if not (is_text or self.nav.is_typing_into_agent_terminal):
            self._keys.drop_waiting_keys()
            self.show_toast("Keys pressed during the wait were ignored", succeeded=True)

    def _may_skip_queue(self, event: Event) -> bool:
        """Mouse events and keys for an agent's terminal skip the queue, unless they would overtake a queued key."""
        if not self._keys.is_empty:
            return False
        if isinstance(event, MouseEvent):
            return True
        follows_click = self.dashboard.clicked_at == self.dashboard.typed_at  # the click may still switch terminals
        return self.nav.is_typing_into_agent_terminal and not follows_click and not self._get_tasks_blocking_next_key()

    async def _deliver_input_event(self, event: Event) -> None:
        """Send an input event to the agent terminal that the user is typing in, or else let Textual handle it."""
        self._record_input(event)
        if isinstance(event, Key | Paste):
            self.app_focus = True
            self._key_delivered_at = monotonic()
        if isinstance(event, Key):
            is_for_terminal = self.nav.is_typing_into_agent_terminal
            adapted = self._layout_adapter.adapt_key(event, self.screen, is_for_terminal=is_for_terminal)
            if adapted is None:
                return
            event = adapted
        if isinstance(event, Paste):
            if self.nav.router.route_key(event.text):
                return
        elif isinstance(event, Key):
            pressed = get_original_key_press(event)
            if self.nav.router.route_key(pressed):
                return
            screen = self.screen
            if isinstance(screen, BaseScreen):
                screen.observe_key_before_dispatch(event)
                translated = _translate_rebound_key(event, pressed, screen)
                if translated is None:
                    return
                event = translated
        await super().on_event(event)

    def _record_input(self, event: Event) -> None:
        """Record when the input was made, and how far the display was behind at that time."""
        state = self.machine_state
        self._redraws.record_activity()
        driver = get_terminal_driver(self)
        if driver:
            state.dashboard.screen_lag = driver.output.display_lag_seconds(event.time)
        if isinstance(event, MouseDown | Key):
            state.dashboard.pauses.note_input(state.dashboard.now())
        if isinstance(event, MouseDown | Key | Paste):
            state.dashboard.typed_at = event.time
        # A click is recorded here because its action can run before the event has bubbled up to the screen.
        if isinstance(event, MouseDown):
            state.dashboard.clicked_at = event.time

    def copy_to_clipboard(self, text: str) -> None:
        """Copy text and say how far it got. Textual's text fields call this too."""
        self.dashboard.copier.copy(self, text, self.machine_state.show_command_result)

    def on_auto_connecting_terminal_view_copied(self, event: AutoConnectingTerminalView.Copied) -> None:
        """Put text that a program in an agent's terminal has copied on the user's clipboard.

        A message tells the user, because the clipboard must never change unnoticed.
        """
        self.dashboard.copier.copied_by_program = event.text
        self.copy_to_clipboard(event.text)

    def on_fleet_changed(self) -> None:
        """Update every open screen after the agents have changed, including screens that are visible below a dialog."""
        screens = self._list_open_screens()
        if screens and screens[-1].postpone_fleet_update(self.post_fleet_changed):
            return
        self._load_drafts()
        self._discard_used_drafts()
        self._update_window_title()
        self._announce_waiting_agents()
        self._show_toasts_for_new_pushes()
        for screen in screens:
            screen.refresh_from_agent_snapshot()
            screen.update_status_lines()

    def _refresh_time_dependent_displays(self) -> None:
        """Redraw the ages and other time-dependent text. Called once a second.

        While the dashboard is idle, most calls draw nothing: state changes show at once, but ages can wait.
        """
        self._elapsed_secs += 1
        if self._fleet_update.is_pending:  # that update will redraw everything
            return
        if self._keys.is_late:  # a redraw would make the queued keys wait even longer
            return
        previous_agent_list = self._last_agent_list
        self._last_agent_list = self.dashboard.all_agents
        if self._elapsed_secs % _MARKS_SYNC_SECS == 0:
            self.dashboard.sync_agent_marks_with_disk()
        is_due = self._redraws.count_second_and_check_redraw_due()
        has_list_changed = previous_agent_list is not self._last_agent_list
        is_other_screen_open = len(self.screen_stack) > 1
        if is_due or has_list_changed or is_other_screen_open or self._was_lock_just_cleared():
            self._refresh_screens()

    def _was_lock_just_cleared(self) -> bool:
        """Return whether the banner about a cleared registry lock may still be shown, and has yet to expire."""
        cleared = self.machine_state.fleet.last_lock_removal
        return cleared is not None and self.machine_state.now() - cleared.at < ACTIVE_SECS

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
        content = terminal_tab.build_terminal_tab_title_and_status(self.machine_state)
        driver = get_terminal_driver(self)
        if driver:
            title_only = terminal_tab.TabTitleAndStatus(content.title)
            driver.tab.set_title_and_status(content if self.reports_tab_status else title_only)
        elif content.title != self.title:
            write_to_terminal(self, terminal_tab.encode_title(content.title))
        self.title = content.title

    def watch_app_focus(self, focused: bool) -> None:
        driver = get_terminal_driver(self)
        if focused and driver:
            driver.tab.resend_status_in_tmux()
        if focused and self.screen_stack and self.nav.is_mounted:
            self.nav.focus_list_if_nothing_has_focus()

    def _announce_waiting_agents(self) -> None:
        """Send the configured terminal notification or beep when an agent starts to need the user.

        Does nothing when the dashboard is shown in a browser.
        """
        are_alerts_off = self._osc == alerts.OFF and not self._bell
        if not get_terminal_driver(self) or are_alerts_off:
            return
        self._set_up_newly_connected_machines()
        notices: list[str] = []
        for collector in self._list_notification_collectors():
            notices += collector.take_waiting_agent_notifications()
        for notice in notices:
            write_to_terminal(self, alerts.build_notification_escape_sequence(self._osc, notice, os.environ))
        if notices and self._bell:
            write_to_terminal(self, alerts.BELL)

    def _set_up_newly_connected_machines(self) -> None:
        """Create a notification collector for each machine that has just connected, and load that machine's drafts.

        Agents that are already waiting at that moment get no alert.
        """
        for name, machine in self.dashboard.machines.items():
            # A machine that was removed and added again has a new state, and so needs a new collector.
            has_collector = name in self._alerts and self._alerts[name].machine is machine
            if not machine.outage and not has_collector:
                self._alerts[name] = alerts.NewNotificationCollector(machine)
                self.run_worker(self._reload_drafts(name), group="drafts", exit_on_error=False)

    def _list_notification_collectors(self) -> list[alerts.NewNotificationCollector]:
        """Return each connected machine's collector. Call `_set_up_newly_connected_machines` first."""
        return [self._alerts[name] for name, machine in self.dashboard.machines.items() if not machine.outage]

    def _show_toasts_for_new_pushes(self) -> None:
        """Show toasts for new push notifications if an event log has changed."""
        self._set_up_newly_connected_machines()
        for collector in self._list_notification_collectors():
            if not collector.poll_event_log_for_change():
                continue
            name = collector.machine.name
            drafts = self.dashboard.drafts
            if drafts.list_unsent():  # another window may have sent one of them
                reloading = drafts.load_stored_drafts(reload=True, machine=name)
                self.run_worker(reloading, group="drafts", exit_on_error=False)
            showing = self._show_push_toasts(collector)
            self.run_worker(showing, group=f"toasts{name}", exclusive=True, exit_on_error=False)

    async def _show_push_toasts(self, collector: alerts.NewNotificationCollector) -> None:
        try:
            toasts, may_have_new_drafts = await collector.read_push_toasts_and_check_for_notice()
        except RefusedError:  # the engine is being replaced, and the next one's log is read from its start
            return
        if may_have_new_drafts:
            self.run_worker(self._reload_drafts(collector.machine.name), group="drafts", exit_on_error=False)
        for text, succeeded in toasts:
            if isinstance(self.screen, BaseScreen) and self.screen.show_push_notification_inline(
                text, succeeded=succeeded
            ):
                continue
            self.show_toast(text, succeeded=succeeded)

    def show_toast(self, text: str, *, succeeded: bool, secs: float = _TOAST_SECS) -> None:
        """Show a message in a corner of the screen for `secs` seconds."""
        self._remove_empty_toast_holders()
        severity: SeverityLevel = "information" if succeeded else "error"
        self.post_message(Notify(alerts.ToastNotification(text, severity=severity, timeout=secs)))

    def _remove_empty_toast_holders(self) -> None:
        """When a toast expires below another screen, Textual removes the toast but leaks the widget that held it."""
        for screen in self.screen_stack:
            for holder in screen.query("ToastHolder"):
                if holder.is_mounted and not holder.children:
                    holder.remove()

    def _refresh_status_lines(self) -> None:
        self._redraws.record_activity()
        for screen in self._list_open_screens():
            screen.update_status_lines()

    def _list_open_screens(self) -> list[BaseScreen[object]]:
        return [screen for screen in self.screen_stack if isinstance(screen, BaseScreen) and screen.is_mounted]

    def on_worker_state_changed(self, event: Worker.StateChanged) -> None:
        """Show the error of a worker that outlived its screen. The app keeps running."""
        if event.state is WorkerState.ERROR:
            self.machine_state.show_error(format_worker_error(event.worker))

    # -- global actions ------------------------------------------------------------------------------------------------

    def action_next_waiting(self) -> None:
        self.nav.terminal.go_to_next_waiting_agent()

    def action_review_task(self, identity: str) -> None:
        """Close every screen above the list, and open a task's page."""
        self.nav.go_to(identity)
        self.call_later(self.nav.opening.action_changes)

    def action_show(self, what: str) -> None:
        """Open what a clicked count in the top bar stands for: the messages, the drafts or the agents."""
        self.nav.open_view_for_clicked_counter(what)

    def action_change_theme(self) -> None:
        if self.no_color:
            self.machine_state.show_error("NO_COLOR is set, so there are no themes to choose from")
        else:
            self.push_screen(ThemePicker(self.machine_state))

    def action_command_palette(self) -> None:
        if not self.screen.has_class("--textual-command-palette"):
            self.push_screen(DashboardPalette(self.machine_state))

    def action_help_quit(self) -> None:
        """On Ctrl+C, tell the user which key closes the dashboard."""
        close = key_label_for("quit", KeyContext.EVERYWHERE)
        back = key_label_for("back", KeyContext.PROMPT)
        self.machine_state.show_success(f"Press {close} to close the dashboard ({back} first, if you are typing)")

    def action_open_settings(self) -> None:
        if self.settings is None:
            self.machine_state.show_error("The settings cannot be opened from this window")
        else:
            self.run_worker(self.settings.open_settings_file_in_editor(self), group=OPENING, exit_on_error=False)

    def action_help(self) -> None:
        screen = self.screen
        if isinstance(screen, BaseScreen) and screen.KEY_CONTEXT is not KeyContext.HELP:
            self.push_screen(HelpScreen(screen))
