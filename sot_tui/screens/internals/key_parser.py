"""Textual's input parser, changed so that each key and paste can be forwarded to an agent as the user made it."""

import re
from collections.abc import Iterable

from textual import events
from textual._time import get_time
from textual._xterm_parser import XTermParser
from textual.keys import Keys
lazy from textual.message import Message

from sot_tui.screens.internals.outer_colours import OSC, OuterColours
from sot_tui.screens.keyboard import reports
from sot_tui.screens.terminals import key_values
lazy from sot_tui.engine.client import KeyPress

_IDLE_S = 0.1
"""Seconds after which a lone ESC counts as the Escape key and not as the start of a sequence."""
_ESCAPE_S = 0.02
"""The same timeout while keys go to an agent, which should get Escape at once. Terminals send sequences in one piece.
"""
_PASTE_START = "\x1b[200~"
_PASTE_END = "\x1b[201~"
_COLOUR_CODE = re.compile(r"\x1b\[[0-9;:]*m")
"""An SGR sequence, such as `ESC [1;31m` for bold red."""
SIDE_MARGINS_QUERY = "\x1b[?69$p"
_SIDE_MARGINS_REPLIES = frozenset({"\x1b[?69;1$y", "\x1b[?69;2$y"})
"""The replies of a terminal that supports left and right margins (DECLRMM): they are on, or off."""


class _RemappedKeyEvent(events.Key):
    """A key event that also carries the key really pressed, for keys that Textual misreports.

    Textual reports Alt+Enter as Enter, for example. The real key is the one forwarded to an agent.
    """

    def __init__(self, named: events.Key, pressed: KeyPress) -> None:
        super().__init__(named.key, named.character)
        self.pressed = pressed


class _LayoutKeyEvent(events.Key):
    """The event for a typed character, which also carries that of the US key that it stands for as a shortcut."""

    def __init__(self, typed: events.Key, us_event: events.Key) -> None:
        super().__init__(typed.key, typed.character)
        self.us_event = us_event


# Textual names a message's handler after its class, so without these lines no `on_key` method would get the events.
_RemappedKeyEvent.handler_name = events.Key.handler_name
_LayoutKeyEvent.handler_name = events.Key.handler_name


def get_us_key_event(event: events.Key) -> events.Key | None:
    """Return the event of the US key that a key stands for as a shortcut, or None if it means only itself."""
    return event.us_event if isinstance(event, _LayoutKeyEvent) else None


def get_original_key_press(event: events.Key) -> KeyPress | None:
    """Return the key that the user physically pressed, which Textual may have reported as another key.

    Return None for a key that cannot be forwarded to an agent.
    """
    if isinstance(event, _RemappedKeyEvent):
        return event.pressed
    return key_values.parse_key_name(event.key, event.character)


def _make_key_event(key: KeyPress) -> events.Key:
    return events.Key(key_values.format_textual_key_name(key), None)


def _neutralize_escapes(pasted: str) -> str:
    """Drop colour codes and make any other ESC visible, so that pasted text cannot act as keys."""
    return _COLOUR_CODE.sub("", pasted).replace("\x1b", "␛")


class KeyParser(XTermParser):
    """Textual's input parser, changed to preserve the exact key pressed so that it can be forwarded to an agent."""

    exact = False
    """Whether keys currently go to an agent's terminal."""
    side_margins_reported = False
    """Whether the terminal has replied that it supports left and right margins. Textual discards that reply."""
    _pasted: list[str] | None = None
    """The parts of the paste that is arriving, or None outside a paste."""
    _recent = ""
    """The last characters that were fed, because a paste's bracket may be split between two reads."""

    def __init__(self, debug: bool = False, colours: OuterColours | None = None) -> None:
        super().__init__(debug)
        self._colours = colours or OuterColours()

    def feed(self, data: str) -> Iterable[Message]:
        """Parse input, but hold back a paste until its end: Textual would turn an escape sequence in it into keys."""
        if not data:  # the end of the input
            yield from super().feed(data)
        while data:
            # Each round takes the input up to and including the next bracket of a paste, or else all of it.
            bracket = _PASTE_START if self._pasted is None else _PASTE_END
            before, found_bracket, rest = (self._recent + data).partition(bracket)
            part = data[: len(data) - len(rest)]
            data = rest
            self._recent = "" if found_bracket else before[-len(bracket) :]
            if self._pasted is None:
                yield from super().feed(reports.unwrap_long_texts(part))
                self._pasted = [] if found_bracket else None
                continue
            self._pasted.append(part)
            if found_bracket:
                text = "".join(self._pasted).removesuffix(bracket)
                self._pasted = None
                yield from super().feed(_neutralize_escapes(text) + bracket)

    def _sequence_to_key_events(self, sequence: str, alt: bool = False) -> Iterable[events.Key]:
        """Return the key event for one input sequence, unless it is a reply of the terminal's."""
        if sequence == OSC and self._colours.was_asked:
            return []  # the next character tells a reply from Alt+]
        if self._colours.take_input(sequence):
            return [events.Key(Keys.Ignore, sequence)]
        if sequence in _SIDE_MARGINS_REPLIES:
            self.side_margins_reported = True
        report = reports.read_key_report(sequence)
        if report is None:
            return self._parse_key(sequence, alt)
        if isinstance(report, reports.Chord):
            return self._parse_key(report.sequence, alt)
        return self._make_text_events(report) or [events.Key(Keys.Ignore, sequence)]

    def _make_text_events(self, typed: reports.TypedText) -> list[events.Key]:
        """Return the events that the same text would have made as plain characters."""
        key_events = [self._make_character_event(character) for character in typed.text]
        if len(key_events) == 1 and typed.us_character:
            return [_LayoutKeyEvent(key_events[0], self._make_character_event(typed.us_character))]
        return key_events

    def _make_character_event(self, character: str) -> events.Key:
        return next(iter(super()._sequence_to_key_events(character)))

    def _parse_key(self, sequence: str, alt: bool) -> Iterable[events.Key]:
        """Return the key event for one input sequence.

        In `exact` mode, while keys go to an agent, the event names the key that was pressed. Otherwise Textual's own
        event is kept for the bindings, and carries the real key if that differs.
        """
        textual_events = super()._sequence_to_key_events(sequence, alt)
        is_plain_character = not alt and len(sequence) <= 1
        if is_plain_character:
            return textual_events
        # Textual has already removed the ESC that stands for Alt.
        full_sequence = f"\x1b{sequence}" if alt else sequence
        key = key_values.parse_key_sequence(full_sequence, complete=alt)
        if key is None:
            return textual_events
        if self.exact:
            return [_make_key_event(key)]
        if len(sequence) == 2:
            # ESC and one character stand for Alt and a key. If Textual has no event for the pair, it waits for more
            # input and may turn the ESC into `^`. So ask it for the character with Alt instead.
            textual_events = [*textual_events] or super()._sequence_to_key_events(sequence[1], alt=True)
        event = next(iter(textual_events), None)
        if event is None:
            return [_make_key_event(key)]
        if get_original_key_press(event) == key:
            return [event]
        return [_RemappedKeyEvent(event, key)]

    def shorten_escape_timeout(self) -> None:
        """After an ESC byte, wait only briefly for the rest of a sequence, so that the Escape key is not delayed."""
        if self._timeout_time is not None:
            self._timeout_time = min(self._timeout_time, get_time() + _ESCAPE_S)

    @property
    def escape_sequence_timeout_seconds(self) -> float | None:
        """How many seconds to wait for the rest of an unfinished escape sequence; None if there is none."""
        if self._timeout_time is None:
            return None
        if not self.exact:
            return _IDLE_S
        return min(_IDLE_S, max(0.0, self._timeout_time - get_time()))


def reinterpret_cursor_report_as_f3_key(message: Message) -> Message:
    """Return the F3 key press (such as Shift+F3) that Textual mistook for a cursor position report.

    A terminal sends the same bytes for both. Any other message is returned unchanged.
    """
    if not isinstance(message, events.CursorPosition):
        return message
    # Shift+F3 is `ESC [1;2R`, which also reports a cursor in row 1, column 2. Textual counts both from 0.
    if message.y != 0 or message.x <= 0:
        return message
    key = key_values.parse_key_sequence(f"\x1b[1;{message.x + 1}R")
    return message if key is None else _make_key_event(key)
