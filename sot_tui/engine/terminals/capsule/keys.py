"""Encodes keys, mouse events and pastes as terminal input bytes. Pure functions.

The encoding follows xterm (ctlseqs) and the modes that the program has set. The emulator offers no newer keyboard
protocol, so Shift+Enter is sent as Alt+Enter, which the agents treat as a line break. Pasted text is sanitized so that
it can neither end the bracketed paste nor inject key presses.
"""

import re

lazy from sot_tui.engine.terminals.terminal_values import KeyPress, MouseInput, TerminalInputModes

_LETTERED = {"up": "A", "down": "B", "right": "C", "left": "D", "end": "F", "home": "H"}
"""Keys that are `CSI letter`, and `SS3 letter` in application cursor mode."""
_FUNCTION = {"f1": "P", "f2": "Q", "f3": "R", "f4": "S"}
"""Keys that are `SS3 letter`."""
_NUMBERED = {
    "insert": 2, "delete": 3, "pageup": 5, "pagedown": 6,
    "f5": 15, "f6": 17, "f7": 18, "f8": 19, "f9": 20, "f10": 21, "f11": 23, "f12": 24,
    "f13": 25, "f14": 26, "f15": 28, "f16": 29, "f17": 31, "f18": 32, "f19": 33, "f20": 34,
}  # fmt: skip
"""Keys that are `CSI number ~`."""
_PLAIN = {"enter": "\r", "tab": "\t", "escape": "\x1b", "backspace": "\x7f", "space": " "}
"""Keys that are one character."""

NAMED_KEYS = frozenset({*_LETTERED, *_FUNCTION, *_NUMBERED, *_PLAIN})
"""All named keys. Any other key is identified by the text that it produces."""

TEXT_LIMIT = 64
"""Maximum length of a key's text: one character with its combining characters."""

_CONTROLS = {chr(code + 0x40): chr(code) for code in range(0x20)}
_CONTROLS |= dict(zip("2345678/ ", "\x00\x1b\x1c\x1d\x1e\x1f\x7f\x1f\x00", strict=True)) | {"?": "\x7f"}
"""The control code for Ctrl plus an upper-case character. Ctrl has no effect on other characters."""

_BUTTONS = {
    "left": 0, "middle": 1, "right": 2, "none": 3, "up": 64, "down": 65, "wheel-left": 66, "wheel-right": 67,
}  # fmt: skip
BUTTONS = frozenset(_BUTTONS)
MOUSE_ACTIONS = frozenset({"press", "release", "move"})

_RELEASED = 3
_MOTION = 32
_WHEEL = 64
_SHIFT = 4
_ALT = 8
_CTRL = 16
_LEGACY_LAST = 222
_UTF8_LAST = 2014
"""The highest 0-based coordinate that the one-byte and the UTF-8 mouse encodings can represent."""
WHEEL_LINES = 3
"""Arrow keys sent per wheel step on the alternate screen, as in most terminals."""

_PASTE_BEGIN = "\x1b[200~"
_PASTE_END = "\x1b[201~"
_PASTE_END_PATTERN = re.compile("(?:\x1b\\[|\x9b)201~")
"""The sequence that ends a bracketed paste, ESC [ 201 ~, in its 7-bit and 8-bit forms."""
_STRIPPED_CONTROLS = {code: None for code in (*range(0x20), *range(0x7F, 0xA0)) if chr(code) not in "\t\r"}
"""Control characters that are removed from a paste, because they would act as key presses."""


def encode_key(key: KeyPress, modes: TerminalInputModes) -> bytes | None:
    """Encode a key press, or return None if the key is invalid."""
    if key.name in _LETTERED or key.name in _FUNCTION:
        return _encode_cursor_or_function_key(key, modes).encode()
    if key.name in _NUMBERED:
        modifiers = _compute_xterm_modifier_code(key)
        parameter = f";{modifiers}" if modifiers > 1 else ""
        return f"\x1b[{_NUMBERED[key.name]}{parameter}~".encode()
    if key.name not in _PLAIN and (not key.name.isprintable() or not 0 < len(key.name) <= TEXT_LIMIT):
        return None
    text = _PLAIN.get(key.name, key.name)
    if key.name == "enter":
        text = "\r\n" if modes.newline else text
    elif key.name == "tab" and key.shift:
        text = "\x1b[Z"
    elif key.name == "backspace" and key.ctrl:
        text = "\b"
    elif key.ctrl:
        text = _CONTROLS.get(text.upper(), text)
    if key.alt or (key.name == "enter" and key.shift):
        text = "\x1b" + text
    return text.encode("utf-8", "replace")


def encode_mouse(mouse: MouseInput, modes: TerminalInputModes) -> bytes:
    """Encode a mouse event as terminal input. Empty if mouse reporting is off or the position cannot be encoded."""
    if not modes.mouse:
        return _wheel_to_arrow_keys(mouse, modes)
    if not _is_mouse_event_enabled(mouse, modes.mouse):
        return b""
    code = _BUTTONS[mouse.button]
    # Only the SGR format (1006) says which button was released.
    if mouse.what == "release" and modes.mouse_format != 1006 and code < _WHEEL:
        code = _RELEASED
    if mouse.what == "move":
        code += _MOTION
    if modes.mouse != 9:  # the X10 mode reports no modifiers
        code += _sum_modifiers(mouse, shift=_SHIFT, alt=_ALT, ctrl=_CTRL)
    column = mouse.column + 1
    line = mouse.line + 1
    match modes.mouse_format:
        case 1006:
            return f"\x1b[<{code};{column};{line}{'m' if mouse.what == 'release' else 'M'}".encode()
        case 1015:
            return f"\x1b[{code + 32};{column};{line}M".encode()
        case form:
            if max(mouse.column, mouse.line) > (_UTF8_LAST if form == 1005 else _LEGACY_LAST):
                return b""
            text = f"\x1b[M{chr(code + 32)}{chr(column + 32)}{chr(line + 32)}"
            return text.encode("utf-8" if form == 1005 else "latin-1")


def encode_paste(text: str, modes: TerminalInputModes) -> bytes:
    """Encode a paste, with bracketed-paste markers if the program has enabled them."""
    begin, end = get_bracketed_paste_markers(modes)
    return begin + sanitize_paste(text) + end


def get_bracketed_paste_markers(modes: TerminalInputModes) -> tuple[bytes, bytes]:
    """Return the start and end markers of a paste; both empty unless bracketed paste is enabled."""
    return (_PASTE_BEGIN.encode(), _PASTE_END.encode()) if modes.bracketed_paste else (b"", b"")


def sanitize_paste(text: str) -> bytes:
    """Sanitize and encode pasted text, without the bracketed-paste markers.

    Line breaks become carriage returns. The end marker is removed repeatedly until none is left. All other control
    characters except tabs are removed too, because they would act as key presses.
    """
    while _PASTE_END_PATTERN.search(text):
        text = _PASTE_END_PATTERN.sub("", text)
    return text.replace("\r\n", "\r").replace("\n", "\r").translate(_STRIPPED_CONTROLS).encode("utf-8", "replace")


def _compute_xterm_modifier_code(key: KeyPress) -> int:
    return 1 + _sum_modifiers(key, shift=1, alt=2, ctrl=4)


def _sum_modifiers(event: KeyPress | MouseInput, *, shift: int, alt: int, ctrl: int) -> int:
    """Add up the given values of the modifier keys that are held."""
    values = ((event.shift, shift), (event.alt, alt), (event.ctrl, ctrl))
    return sum(value for is_held, value in values if is_held)


def _encode_cursor_or_function_key(key: KeyPress, modes: TerminalInputModes) -> str:
    letter = _LETTERED.get(key.name) or _FUNCTION[key.name]
    modifiers = _compute_xterm_modifier_code(key)
    if modifiers > 1:
        return f"\x1b[1;{modifiers}{letter}"
    return f"\x1b{'O' if key.name in _FUNCTION or modes.application_cursor else '['}{letter}"


def _is_mouse_event_enabled(mouse: MouseInput, mode: int) -> bool:
    if mouse.what == "press":
        return True
    if mouse.what == "release":
        return mode != 9 and _BUTTONS[mouse.button] < _WHEEL
    return mode == 1003 or (mode == 1002 and mouse.button != "none")


def _wheel_to_arrow_keys(mouse: MouseInput, modes: TerminalInputModes) -> bytes:
    """Translate a wheel event to arrow keys on the alternate screen, where a pager is probably running."""
    if not modes.alternate or mouse.what != "press" or mouse.button not in {"up", "down"}:
        return b""
    introducer = b"\x1bO" if modes.application_cursor else b"\x1b["
    return (introducer + (b"A" if mouse.button == "up" else b"B")) * WHEEL_LINES
