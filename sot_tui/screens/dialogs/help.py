"""The help dialog, generated from the action table. Clicking a key runs it, so every action works with a mouse."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual.containers import VerticalScroll
from textual.content import Content
from textual.geometry import Spacing

from sot_tui.fleet.overview import STATE_LABELS
from sot_tui.fleet.values import State
from sot_tui.keys.everyday import EVERYDAY_ACTIONS
from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.terminals.reserved_keys import format_key

if TYPE_CHECKING:
    from collections.abc import Sequence

    from textual.app import ComposeResult
    from textual.events import Click

    from sot_tui.screens.window_state import MachineState

_KEY_CELLS = 14
_MAX_WIDTH = 84
_FRAME_CELLS = 6
"""The dialog's maximum width, as in the style sheet, and the part of it used by border, padding and scrollbar."""
_MAX_LINES = 4
_BORDER = Spacing.all(1)
_DASHBOARD_GROUP = "Keys for the dashboard"
"""The last group. The keys that work everywhere are added to it."""
_GROUPS = {
    KeyContext.AGENTS: {
        "Keys to watch agents": "switch_view scroll_back to_terminal tool_calls zoom wall details",
        "Keys to review work": "undo merge_queue finished_work history shell",
        "Keys to manage agents": "queue run_again continue_agents account away",
        "Keys to organize the list": "snooze pin rename move_up move_down mark back",
        "Keys for messages": "compose broadcast drafts copy",
        "Keys for setup and troubleshooting": (
            "machines set_up_project set_up_terminals set_up_phone events locks clear_lock"
        ),
    },
    KeyContext.CHANGES: {
        "Keys to move around": "next_change previous_change to_files to_diff fold open_editor reload",
        "Keys to manage comments": "review range delete copy",
        _DASHBOARD_GROUP: "clear_lock",
    },
    KeyContext.MESSAGES: {
        "Keys to find messages": "search threads sent drafts pane_left pane_right reload",
        "Keys to share messages": "broadcast copy open_editor",
        _DASHBOARD_GROUP: "clear_lock",
    },
}
"""Action names by task, for the screens with many keys. The common actions are in no group, and are listed first."""
_STATE_DESCRIPTIONS = {
    State.BLOCKED: "It is waiting for your answer.",
    State.ERROR: "Its turn failed, or it crashed.",
    State.LIMITED: "Your plan's limit has stopped it.",
    State.INTERRUPTED: "A reboot or a kill cut its turn off. {key} continues it.",
    State.DONE: "It is done, and you have not looked yet.",
    State.WORKING: 'It is busy. "Working?" means that this is not certain.',
    State.WAITING: "It is waiting for something other than you.",
    State.IDLE: "It has nothing to do.",
    State.SHELL: "A shell or another program, not an agent.",
    State.ELSEWHERE: "It runs in a container or on another machine.",
    State.SILENT: "No status reported yet.",
    State.YOU: "Your own messages.",
    State.ENDED: "It is no longer running.",
    State.STALE: "Not seen for ten minutes; it cannot get messages.",
}


class HelpScreen(Dialog[None]):
    """Lists the keys and symbols of the screen that it was opened from. For the list, it starts with a few."""

    KEY_CONTEXT = KeyContext.HELP
    AUTO_FOCUS = "#help"

    def __init__(
        self,
        machine_state: MachineState,
        below: KeyContext,
        signs: tuple[tuple[str, str], ...] = (),
        *,
        states: bool = True,
        listed: Sequence[actions.UserAction] = (),
        context_words: str = "",
    ) -> None:
        """Create the help for the screen `below`.

        `signs` lists that screen's symbols and their meanings. If `states` is true, the agent status symbols are
        explained too. `listed` and `context_words` replace the actions and the description of `below`.
        """
        super().__init__(machine_state)
        self._below = below
        self._listed = listed or actions.actions_for_context(below)
        self._heading = f"Keys {context_words or below.value}"
        self._signs = signs
        self._states = states
        self._is_brief = below is KeyContext.AGENTS
        self._click_actions: dict[str, str] = {}
        """The action to run on a click, keyed by the first line of its help entry."""

    def compose(self) -> ComposeResult:
        with VerticalScroll(id="help"):
            yield show.SanitizedTextWidget(id="help-text")

    def on_mount(self) -> None:
        frame = self.query_one("#help", VerticalScroll)
        frame.border_title = Content("Help · click a key to use it")
        more = f"{actions.key_label_for('next_view', self.KEY_CONTEXT)} all keys" if self._is_brief else "↑↓ scroll"
        frame.border_subtitle = Content(
            f"{more} · ^ is Ctrl · {actions.key_label_for('back', self.KEY_CONTEXT)} closes"
        )
        self.on_resize()

    def on_resize(self) -> None:
        self.set_widget_text("help-text", self._build_everyday_text() if self._is_brief else self._build_help_text())

    redraw_after_keymap_change = on_mount

    def action_next_view(self) -> None:
        self._is_brief = self._below is KeyContext.AGENTS and not self._is_brief
        self.query_one("#help", VerticalScroll).scroll_home(animate=False, immediate=True)
        self.on_mount()

    def on_mouse_scroll_down(self) -> None:
        """Scrolling past the everyday keys shows the rest."""
        if self._is_brief and self.query_one("#help", VerticalScroll).is_vertical_scroll_end:
            self.action_next_view()

    key_down = key_pagedown = key_end = on_mouse_scroll_down

    def scroll_text(self, lines: int) -> None:
        if lines > 0:
            self.on_mouse_scroll_down()
        super().scroll_text(lines)

    def on_click(self, event: Click) -> None:
        """Run the action of the clicked key. A click on or outside the border closes the dialog."""
        text = self.get_cached_child("help-text", show.SanitizedTextWidget)
        x, y = event.screen_offset - text.content_region.offset
        lines = str(text.content).split("\n")
        line = "".join(lines[y : y + 1])
        if not self.query_one("#help", VerticalScroll).region.shrink(_BORDER).contains_point(event.screen_offset):
            self.dismiss()
        elif self._is_brief and y == len(lines) - 1:  # the last entry shows all keys
            self.action_next_view()
        elif x < _KEY_CELLS + 2 and line in self._click_actions:
            self.dismiss()
            self.app.call_later(self.app.run_action, self._click_actions[line])

    def _build_everyday_text(self) -> Content:
        descriptions = dict(EVERYDAY_ACTIONS)
        leave_keys = self.dashboard.keys.leave_terminal_keys
        if leave_keys:
            descriptions["open"] += f" {' or '.join(map(format_key, leave_keys))} comes back."
        shown = [actions.find_action(self._below, name)._replace(help=text) for name, text in descriptions.items()]
        shown += [
            actions.find_action(KeyContext.EVERYWHERE, "command_palette"),
            actions.find_action(KeyContext.EVERYWHERE, "quit"),
            actions.find_action(self.KEY_CONTEXT, "next_view")._replace(help="Show all keys."),
        ]
        heading = Content.styled(self._heading, "b")
        return Content("\n").join([heading, *map(self._format_action_entry, shown)])

    def _build_help_text(self) -> Content:
        lines = [Content.styled(self._heading, "b")]
        unlisted = {action.name: action for action in self._listed}
        if self._below is KeyContext.AGENTS:
            lines += [self._format_action_entry(unlisted.pop(name)) for name in EVERYDAY_ACTIONS]
        groups = {
            heading: [self._format_action_entry(unlisted.pop(name)) for name in names.split() if name in unlisted]
            for heading, names in _GROUPS.get(self._below, {}).items()
        }
        groups = {heading: entries for heading, entries in groups.items() if entries}
        lines += map(self._format_action_entry, unlisted.values())
        keys = self.dashboard.keys
        if keys.leave_terminal_keys and self._states:
            leave = "Stop typing in a terminal. Press twice to type this key there."
            lines.append(self._format_entry(" ".join(map(format_key, keys.leave_terminal_keys)), leave, "b $accent"))
        if keys.next_need_key:
            next_need = "Go to the next agent who needs you, from anywhere."
            lines.append(
                self._format_entry(" ".join(map(format_key, keys.next_waiting_agent_keys)), next_need, "b $accent")
            )
        if groups:
            groups.setdefault(_DASHBOARD_GROUP, [])
        for heading, entries in groups.items():
            lines += [Content(""), Content.styled(heading, "b"), *entries]
        if self._below in actions.DIALOGS:
            lines.append(self._format_action_entry(actions.find_action(KeyContext.EVERYWHERE, "command_palette")))
        else:
            lines += [
                self._format_action_entry(action) for action in actions.actions_for_context(KeyContext.EVERYWHERE)
            ]
            lines += [Content(""), Content.styled("Keys in a list", "b")]
            lines += [self._format_action_entry(action) for action in actions.actions_for_context(KeyContext.LISTS)]
        if self._signs:
            lines += [Content(""), Content.styled("Signs here", "b")]
            lines += [self._format_entry(sign, meaning, "b $foreground") for sign, meaning in self._signs]
        if self._states:
            lines += [Content(""), Content.styled("Shapes of agents", "b")]
            lines += [self._format_state_entry(state, meaning) for state, meaning in _STATE_DESCRIPTIONS.items()]
        return Content("\n").join(lines)

    def _format_state_entry(self, state: State, meaning: str) -> Content:
        return self._format_entry(
            f"{show.STATE_SYMBOLS[state]} {STATE_LABELS[state]}",
            meaning.format(key=actions.key_label_for("continue_agents")),
            f"$state-{show.STATE_STYLES[state]}",
        )

    def _format_action_entry(self, action: actions.UserAction) -> Content:
        keys, other_keys = actions.format_main_and_other_keys(action, _KEY_CELLS - 2)
        description = f"{action.help} Also {other_keys}." if other_keys else action.help
        entry = self._format_entry(keys or "no key", description, "b $accent")
        if not action.takes_key and action.where is not KeyContext.LISTS:
            self._click_actions[entry.plain.partition("\n")[0]] = actions.to_namespaced_action_string(action)
        return entry

    def _format_entry(self, label: str, text: str, style: str) -> Content:
        width = min(_MAX_WIDTH, self.app.size.width * 9 // 10) - _FRAME_CELLS
        return show.format_with_hanging_indent(f"  {label}", text, width, _KEY_CELLS + 2, _MAX_LINES, style)
