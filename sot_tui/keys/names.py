"""Parses key names as people write them, and formats them for display.

A key's standard name is its character or a word such as `enter`, after any of `alt+`, `ctrl+` and `shift+` in that
order. Shift with a letter is the capital letter.
"""

import re

_ALIASES = {
    "esc": "escape", "return": "enter", "ret": "enter", "cr": "enter", "del": "delete", "ins": "insert",
    "bs": "backspace", "pgup": "pageup", "pgdn": "pagedown", "pgdown": "pagedown", "spacebar": "space",
    "↑": "up", "↓": "down", "←": "left", "→": "right", " ": "space", "equalssign": "=", "asterisk": "*",
    "questionmark": "?", "at": "@", "slash": "/", "plus": "+", "minus": "-", "fullstop": ".", "comma": ",",
    "leftsquarebracket": "[", "rightsquarebracket": "]", "exclamationmark": "!", "backslash": "\\", "percentsign": "%",
    "lessthansign": "<", "greaterthansign": ">",
}  # fmt: skip
_EDITING_KEYS = frozenset({"space", "backspace", "delete", "left", "right", "home", "end"})
_NAMED_KEYS = _EDITING_KEYS | {"enter", "escape", "tab", "up", "down", "pageup", "pagedown", "insert"}
_NAMED_KEYS |= {f"f{number}" for number in range(1, 21)}
_MODIFIER = re.compile(r"(?:(ctrl|control|alt|option|meta|shift) *[-+] *|([cmas])-|(\^))(?=.)", re.IGNORECASE)
"""The modifier at the start of a key's name, as in `ctrl+x`, `C-x` or `^x`."""
_MODIFIERS = {"c": "ctrl", "^": "ctrl", "a": "alt", "o": "alt", "m": "alt", "s": "shift"}
"""Each modifier by the first character of its spellings."""
# A terminal sends the same byte for both keys of each pair.
_SENT_AS = {"ctrl+i": "tab", "ctrl+m": "enter", "ctrl+h": "backspace", "ctrl+[": "escape"}
_LABELS = {
    "escape": "esc", "up": "↑", "down": "↓", "left": "←", "right": "→", "pageup": "pgup", "pagedown": "pgdn",
    "delete": "del",
}  # fmt: skip


class UnknownKeyError(ValueError):
    """The key name is not one that a terminal can send.

    The error message omits the key name, so print the name in front of it.
    """


def parse_key(text: str) -> str:
    """Return the standard name for a spelling such as `Ctrl+S`, `^s`, `C-s` or `<c-s>`. Raises UnknownKeyError."""
    rest = re.sub(r"^<(.+)>$", r"\1", text.strip() or text)
    modifiers = set()
    while match := _MODIFIER.match(rest):
        modifiers.add(_MODIFIERS[match[0][0].lower()])
        rest = rest[match.end() :]
    # Separators are dropped, so that `page_up`, `Page Up` and `page-up` are one name.
    name = rest if len(rest) == 1 else re.sub(r"[ _-](?=\w\w)", "", rest.lower())
    name = _ALIASES.get(name, name)
    if len(name) == 1 and name.isprintable():
        if "shift" in modifiers and not name.isalpha():
            raise UnknownKeyError("depends on the keyboard layout; write the character that it types")
        if "shift" in modifiers:
            name = name.upper()
        elif modifiers:
            name = name.lower()  # `Ctrl+S` is a common spelling of `ctrl+s`, and does not mean shift
        modifiers.discard("shift")
    elif name not in _NAMED_KEYS:
        raise UnknownKeyError('is not a key; write one like "x", "X", "ctrl+x" or "f2", or a list like ["x", "f2"]')
    key = "+".join([*sorted(modifiers), name])
    if key in _SENT_AS:
        raise UnknownKeyError(f"cannot be told from {_SENT_AS[key]} in a terminal")
    return key


def format_key(key: str) -> str:
    """Return the display name of a key, such as `^p` for `ctrl+p`."""
    key = parse_key(key)
    return _LABELS.get(key) or re.sub(r"f(?=\d)", "F", key).replace("ctrl+", "^")


def is_text_editing_key(key: str) -> bool:
    """Return whether a text field needs this key to type or to move its cursor."""
    return len(key) == 1 or key in _EDITING_KEYS
