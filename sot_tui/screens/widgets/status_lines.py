"""Status widgets shared by screens: the message line, the key hints and the lock banner."""

from collections.abc import Iterable

from textual.content import Content
from textual.screen import Screen

from sot_tui.base.records import Record
from sot_tui.keys.everyday import KEY_LINE_ORDER
from sot_tui.screens import actions, show
from sot_tui.screens.widgets.status_message import choose_status_message
lazy from sot_tui.screens.window_state import MachineState

LOCK_CLEARED_NOTICE_SECS = 10.0
"""How long the banner shows who cleared a dead process's lock."""


class StatusMessageLine(show.SanitizedTextWidget):
    """Shows the result of the last action or, without one, the error of a failing engine service."""

    DEFAULT_CSS = """
    StatusMessageLine { height: auto; max-height: 6; padding: 0 1; color: $foreground; }
    StatusMessageLine.bad { color: $error; text-style: bold; }
    """

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(id="message")
        self._machine_state = machine_state

    def on_mount(self) -> None:
        self.update_text()

    def update_text(self) -> None:
        status = choose_status_message(
            self._machine_state,
            in_list=getattr(self.screen, "active_context", None) is actions.KeyContext.AGENTS,
            ignored=getattr(self.screen, "earlier_outcome", None),
        )
        self.set_class(status is not None and not status.succeeded, "bad")
        self.set_content(show.make_sanitized_content(" " if status is None else self._shorten_to_fit(status.message)))

    on_resize = update_text

    def _shorten_to_fit(self, message: str) -> str:
        """Return the message, cut short with an ellipsis if it needs more lines than this widget may take."""
        width = self.content_size.width
        lines = 3 if self.screen.has_class("-low") else 6
        return show.shorten_to_lines(show.sanitize(message), width, lines) if width else message


class StuckLockBanner(show.SanitizedTextWidget):
    """A one-line banner shown while the registry lock is held too long. A click opens the recovery dialog."""

    DEFAULT_CSS = "StuckLockBanner { text-wrap: nowrap; text-overflow: ellipsis; }"

    def __init__(self, machine_state: MachineState) -> None:
        super().__init__(id="lock-banner", classes="banner")
        self._machine_state = machine_state

    def on_mount(self) -> None:
        self.update_text()

    def update_text(self) -> None:
        """Show the banner if the lock is stuck or was just cleared; otherwise hide it."""
        lock = self._machine_state.fleet.lock
        cleared = self._machine_state.fleet.last_lock_removal
        self.display = lock.is_stuck or (
            cleared is not None and 0 <= self._machine_state.now() - cleared.at < LOCK_CLEARED_NOTICE_SECS
        )
        if lock.is_stuck:
            long, short = self._format_stuck_lock()
        elif cleared is not None:
            long = show.make_sanitized_content(f"The lock was cleared by {cleared.by}. Nothing was lost.")
            short = show.make_sanitized_content(f"Lock cleared by {cleared.by}")
        else:
            return
        self.set_content(long if long.cell_length <= self._available_width else short)

    on_resize = on_mount

    @property
    def _available_width(self) -> int:
        return self.app.size.width - self.gutter.width

    def _format_stuck_lock(self) -> tuple[Content, Content]:
        """Return a long and a short text for the banner about a registry lock that has been held too long.

        If even the short text is too wide, the machine name in it is truncated, so that the key hint stays visible.
        """
        fleet = self._machine_state.fleet
        lock = fleet.lock
        host = show.sanitize(fleet.lock.holder.partition(" pid ")[0])
        key = show.fill_markup_template(
            "[b]$key[/] $does",
            key=actions.key_label_for("clear_lock"),
            does="clears it" if lock.dead and fleet.is_host else "details",
        )
        if lock.dead:
            lock_description = "a dead process's lock"
        elif host:
            lock_description = f"a lock held on {host}"
        else:
            lock_description = "a lock"
        short = "Lock delays updates" if lock.dead or not host else f"Locked on {host}"
        end = Content(". Nothing lost. ") + key
        return (
            show.make_sanitized_content(f"Status updates wait for {lock_description}. Nothing is lost. ") + key,
            Content(show.fit_to_width(short, self._available_width - end.cell_length).rstrip()) + end,
        )

    async def on_click(self) -> None:
        """Open the lock recovery dialog."""
        await self.screen.run_action("act('clear_lock')")


class KeyHintLine(show.ClickableButtonLine):
    """Clickable hints for the keys of the current screen, as many as fit on one line."""

    DEFAULT_CSS = (
        "KeyHintLine { height: 1; padding: 0 1; background: $panel; text-wrap: nowrap; text-overflow: ellipsis; }"
    )

    def __init__(self, where: actions.KeyContext) -> None:
        super().__init__(id="keys")
        self._shown = list_actions_for_key_hints(where)
        self._lead: list[tuple[Content, str]] = []

    def show_hints(self, shown_actions: Iterable[actions.UserAction], lead: Iterable[tuple[Content, str]] = ()) -> None:
        """Show the key hints for `shown_actions`. `lead` holds (text, click action) pairs to show before them."""
        new_state = list(shown_actions), list(lead)
        if new_state != (self._shown, self._lead):
            self._shown, self._lead = new_state
            self.on_resize()

    def on_resize(self) -> None:
        # Fall back to the window's width before the first layout, so that the first frame has key hints.
        width = self.content_size.width
        if not width and isinstance(self.parent, Screen):
            width = self.app.size.width - self.gutter.width
        room = width + _GAP  # the last hint needs no gap after it
        hints = [
            _KeyHint(action, format_key_hint(key, action.label))
            for action in self._shown
            if (key := actions.format_primary_key(action))
        ]
        help_width = sum(hint.width_with_gap for hint in hints if hint.action.name == "help")
        parts = _keep_hint_groups_that_fit(self._lead, room - help_width)
        chosen = _choose_hints_that_fit(hints, room - sum(text.cell_length for text, _ in parts))
        for hint in sorted(chosen, key=_rank_in_order_of_day):
            parts += [(hint.text, actions.to_namespaced_action_string(hint.action)), GAP]
        if parts:
            last_text, last_action = parts[-1]
            parts[-1] = (last_text.rstrip(), last_action)
        self.set_buttons(parts)

    on_mount = on_resize


class _KeyHint(Record):
    action: actions.UserAction
    text: Content

    @property
    def width_with_gap(self) -> int:
        return self.text.cell_length + _GAP


def _rank_in_order_of_day(hint: _KeyHint) -> int:
    """Return a hint's position in `KEY_LINE_ORDER`. Hints that are not in it, or not of the list, come last."""
    is_ranked = hint.action.where is actions.KeyContext.AGENTS and hint.action.name in KEY_LINE_ORDER
    return KEY_LINE_ORDER.index(hint.action.name) if is_ranked else len(KEY_LINE_ORDER)


def _keep_hint_groups_that_fit(lead: list[tuple[Content, str]], room: int) -> list[tuple[Content, str]]:
    """Return the longest prefix of the key hints `lead` that fits in `room` cells.

    `lead` holds (text, action) pairs: some keys, then their label, which has no action. The result always ends with a
    label, so that no key is shown without one.
    """
    width = 0
    kept = 0
    for count, (text, action) in enumerate(lead, 1):
        width += text.cell_length
        if width <= room and not action:
            kept = count
    return lead[:kept]


def _choose_hints_that_fit(hints: list[_KeyHint], room: int) -> list[_KeyHint]:
    """Return the key hints that fit in `room` cells, in their original order.

    If not all fit, the priority is: help, back, the first two hints, quit, then the rest.
    """
    names = ["help", "back", *(hint.action.name for hint in hints[:2]), "quit", *(hint.action.name for hint in hints)]
    chosen = []
    for hint in sorted(hints, key=lambda hint: names.index(hint.action.name)):
        if hint.width_with_gap > room:
            break  # never show a less useful hint in place of a more useful one
        room -= hint.width_with_gap
        chosen.append(hint.action)
    return [hint for hint in hints if hint.action in chosen]


_GAP = 2


GAP = (Content(" " * _GAP), "")


def format_key_hint(key: str, label: str) -> Content:
    return Content.assemble((key, "b"), (f" {label}", "$second"))


def list_actions_for_key_hints(where: actions.KeyContext) -> list[actions.UserAction]:
    """Return the actions that have a label and so can appear in a screen's key hints."""
    everywhere = (
        () if where in actions.DIALOGS | actions.TYPING else actions.actions_for_context(actions.KeyContext.EVERYWHERE)
    )
    return [action for action in (*actions.actions_for_context(where), *everywhere) if action.label]
