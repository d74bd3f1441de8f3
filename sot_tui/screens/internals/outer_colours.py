"""Reads the replies of the user's terminal to a query for its default colours. Textual would take them for keys."""

import re

from sot_tui.wake.default_colours import DARK, LIGHT, DefaultColours

COLOURS_QUERY = "\x1b]10;?\x07\x1b]11;?\x07"
OSC = "\x1b]"

_TERMINATORS = frozenset({"\x07", "\x1b\\"})
_PARTIAL_REPLY = re.compile(r"1[01](?:;[rgba]{0,4}(?::[0-9a-fA-F/]{0,19})?)?")
_REPLY = re.compile(r"(1[01]);rgba?:(\w+)/(\w+)/(\w+)(?:/\w+)?")


class OuterColours:
    """The colours of the user's terminal. The input thread writes them, and the screens read them."""

    def __init__(self, colorfgbg: str = "") -> None:
        self.was_asked = False
        self.known: DefaultColours | None = None
        """Until the terminal replies, this goes by the variable COLORFGBG, which some terminals set."""
        background = colorfgbg.rpartition(";")[2]
        if background.isdecimal():
            self.known = LIGHT if background in {"7", "15"} else DARK
        self._text: str | None = None
        self._reply = ""
        """What has arrived of a reply, after its OSC. It never times out, since its rest would then act as keys."""

    def take_input(self, sequence: str) -> bool:
        """Take one character or escape sequence, and return whether it is part of a reply."""
        if self.was_asked and sequence == f"{OSC}1":
            self._reply = "1"
            return True
        if not self._reply:
            return False
        if _PARTIAL_REPLY.fullmatch(self._reply + sequence):
            self._reply += sequence
            return True
        is_complete = sequence in _TERMINATORS
        if is_complete:
            self._record_reply()
        self._reply = ""
        return is_complete

    def _record_reply(self) -> None:
        match = _REPLY.fullmatch(self._reply)
        if match is None:
            return
        number, *levels = match.groups()
        colour = "".join((level * 2)[:2] for level in levels).lower()  # a level has one to four digits
        if number == "10":
            self._text = colour
        else:
            usual = LIGHT if DARK.replace(background=colour).is_light else DARK
            self.known = DefaultColours(self._text or usual.text, colour)
