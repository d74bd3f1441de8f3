"""Reads the escape sequences in which a terminal reports a key with its modifiers. Pure functions.

Besides plain characters, terminals have two encodings:

* kitty's protocol: `ESC [ key:shifted:position ; modifiers:event ; text u`, where all but the key is optional.
  tmux can send its shortest form.
* xterm's modifyOtherKeys: `ESC [ 27 ; modifiers ; character ~`, where Shift has already changed the character.

Terminals leave out different fields, so what was typed must often be worked out from the others.
"""

import re
import sys
import unicodedata
from enum import IntFlag

from sot_tui.base.records import Record
from sot_tui.screens.keyboard import layouts

_KITTY_REPORT = re.compile(
    r"\x1b\[(?P<key>\d+)(?::(?P<shifted>\d*)(?::(?P<position>\d*))?)?"
    r"(?:;(?P<modifiers>\d*)(?::(?P<event>\d*))?(?:;(?P<text>[\d:]*))?)?u",
    re.ASCII,
)
_XTERM_REPORT = re.compile(r"\x1b\[27;(?P<modifiers>\d+);(?P<key>\d+)~", re.ASCII)
_REPORT_OF_SEVERAL_CHARACTERS = re.compile(r"\x1b\[[\d:]+;[\d:]*;(\d{1,7}(?::\d{1,7})+)u", re.ASCII)
_RELEASE_EVENT = "3"
_SPECIAL_KEYS = range(57344, 57455)
"""The codes of keys that have no character, which kitty takes from a private area of Unicode."""
_KEYPAD_CHARACTERS = dict(zip(range(57399, 57417), "0123456789./*-+\r=,", strict=True))
_SILENT_KEYS = frozenset({*range(57358, 57361), *range(57441, 57455)})
"""The locks and the modifiers. Pressed alone, they do nothing in any program."""
_MICRO_SIGN = "µ"


class Modifiers(IntFlag):
    """The bits of a report's modifier field, which holds their sum plus one."""

    SHIFT = 1
    ALT = 2
    CTRL = 4
    SUPER = 8
    HYPER = 16
    META = 32
    CAPS_LOCK = 64
    NUM_LOCK = 128


_LOCKS = Modifiers.CAPS_LOCK | Modifiers.NUM_LOCK


class TypedText(Record):
    """A key that typed text. The text is empty for a report that means nothing, such as that of Shift alone."""

    text: str
    us_character: str = ""
    """What the key stands for as a shortcut, if not for its own text."""


class Chord(Record):
    """A key that types nothing, such as Enter, or one that was pressed with Ctrl, Alt or a similar modifier."""

    key: str
    modifiers: Modifiers

    @property
    def sequence(self) -> str:
        """The shortest form of kitty's report, which Textual understands."""
        modifiers = f";{self.modifiers + 1}" if self.modifiers else ""
        return f"\x1b[{ord(self.key)}{modifiers}u"


class _Report(Record):
    key: str
    modifiers: Modifiers
    shifted: str = ""
    position: str = ""
    """The US key in the same place. Terminals leave it out if it equals `key`, and some always do."""
    text: str = ""


def read_key_report(sequence: str) -> TypedText | Chord | None:
    """Return what the user did, or None if the sequence is not a complete report of a key."""
    if match := _XTERM_REPORT.fullmatch(sequence):
        character = _decode_character(match["key"])
        return _interpret(_Report(character, _decode_modifiers(match["modifiers"]), shifted=character))
    match = _KITTY_REPORT.fullmatch(sequence)
    if match is None:
        return None
    code = int(match["key"])
    if code in _SILENT_KEYS or match["event"] == _RELEASE_EVENT:
        return TypedText("")
    report = _Report(
        key=_KEYPAD_CHARACTERS.get(code) or _decode_character(match["key"]),
        modifiers=_decode_modifiers(match["modifiers"]),
        shifted=_decode_character(match["shifted"]),
        position=_decode_character(match["position"]),
        text=_decode_text(match["text"] or ""),
    )
    return _interpret(report)


def unwrap_long_texts(data: str) -> str:
    """Replace each report of several characters with those characters.

    An input method can commit a whole sentence in one report, which is longer than any sequence that Textual parses.
    """
    return _REPORT_OF_SEVERAL_CHARACTERS.sub(lambda match: _decode_text(match[1]), data)


def is_text_character(character: str) -> bool:
    return unicodedata.category(character) not in {"Cc", "Cs"}


def _decode_character(code: str | None) -> str:
    """Return the character for a field of a report, or "" if the field is missing or holds none."""
    number = int(code or 0)
    return chr(number) if 0 < number <= sys.maxunicode else ""


def _decode_text(codes: str) -> str:
    text = "".join(map(_decode_character, codes.split(":")))
    return "".join(filter(is_text_character, text))


def _decode_modifiers(field: str | None) -> Modifiers:
    return Modifiers(max(0, int(field or 1) - 1))


def _interpret(report: _Report) -> TypedText | Chord:
    if not report.key:  # text that no key made, as from an input method
        return TypedText(report.text)
    held = report.modifiers & ~_LOCKS
    is_shift_only = held == Modifiers.SHIFT
    if report.key == "\x7f" and is_shift_only:
        return Chord(report.key, Modifiers(0))  # Shift is often still held for Backspace, which must work all the same
    if not is_text_character(report.key) or ord(report.key) in _SPECIAL_KEYS:
        return Chord(report.key, held)
    if not held or is_shift_only:
        return TypedText(report.text or _work_out_text(report), _find_us_character(report))
    if _is_composed_with_alt(report):
        return TypedText(report.text)
    return _make_chord(report, held)


def _work_out_text(report: _Report) -> str:
    """Return what a key typed, for a terminal that does not say. kitty 0.26 says so only for ASCII."""
    has_shift = Modifiers.SHIFT in report.modifiers
    character = report.key
    # After a dead key, the key is the composed capital, and the shifted character lacks the accent.
    if has_shift and not character.isupper():
        character = report.shifted or _capitalize(character)
    if Modifiers.CAPS_LOCK not in report.modifiers:
        return character
    return _lower(character) if has_shift else _capitalize(character)


def _capitalize(character: str) -> str:
    # No keyboard turns `ß` into `SS`, or the micro sign into a Greek capital.
    capital = character.upper()
    return capital if len(capital) == 1 and character != _MICRO_SIGN else character


def _lower(character: str) -> str:
    return character.lower()[0]  # Python turns the Turkish `İ` into two characters


def _find_us_character(report: _Report) -> str:
    """Return what a key that typed text would have typed on a US keyboard, or "" if it means only itself."""
    # A Latin layout has every key of ours under its own name. The French `é` lies on the 2, but must answer nothing.
    if not report.key.isascii() and layouts.is_latin(report.key):
        return ""
    has_shift = Modifiers.SHIFT in report.modifiers
    us_key = layouts.find_us_key(report.key, report.position)
    if us_key.isalpha() and Modifiers.CAPS_LOCK in report.modifiers:
        has_shift = not has_shift
    return layouts.shift_us_key(us_key) if has_shift else us_key


def _is_composed_with_alt(report: _Report) -> bool:
    """Return whether Alt typed a character, as Option does on a Mac and AltGr on Windows."""
    if Modifiers.ALT not in report.modifiers or not report.text:
        return False
    if report.text.lower() != _work_out_text(report).lower():
        return True
    # WezTerm reports text with every chord, and names a composed character as the key. Only its place tells them apart.
    is_ascii_letter = report.text.isascii() and report.text.isalpha()
    return bool(report.position) and not is_ascii_letter and not layouts.guess_position(report.text)


def _make_chord(report: _Report, held: Modifiers) -> Chord:
    # Without our request for reports, the terminal would have sent Ctrl+C on any layout. So a chord must not be lost
    # where the place of its key is not reported, as in WezTerm and in iTerm2 up to 3.6.
    position = report.position or layouts.guess_position(report.key)
    key = layouts.find_us_key(report.key, position)
    if Modifiers.SHIFT not in held:
        key = key or report.key
        return Chord(_lower(key) if Modifiers.CTRL in held else key, held)  # Ctrl+S is the same with Caps Lock
    shifted = layouts.shift_us_key(key) if key else report.shifted
    if shifted and not shifted.isalpha() and shifted != " ":
        return Chord(shifted, held & ~Modifiers.SHIFT)  # Alt+Shift+. is Alt+>
    return Chord(_lower(key or report.key), held)
