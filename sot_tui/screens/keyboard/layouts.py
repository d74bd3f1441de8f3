"""Decides which key of a US keyboard a character of another layout stands for in a shortcut. Pure functions."""

_US_SHIFTED_SIGNS = dict(zip("`1234567890-=[]\\;',./", '~!@#$%^&*()_+{}|:"<>?', strict=True))
_STANDARD_POSITIONS = {
    **dict(zip("йцукенгшщзхъфывапролджэячсмитьбюії", "qwertyuiop[]asdfghjkl;'zxcvbnm,.s]", strict=True)),
    **dict(zip("ςερτυθιοπασδφγηξκλζχψωβνμ", "wertyuiopasdfghjklzxcvbnm", strict=True)),
}
"""The US key in the place of each letter of the standard Russian, Ukrainian and Greek layouts."""
_SIGNS_OF_NON_LATIN_LAYOUTS = frozenset({(";", "q"), (".", "/")})
"""Greek has `;` on the Q key, and Russian has `.` on the slash key. Neither layout has the US character near it."""
_LATIN_RANGES = (range(0x370), range(0x1E00, 0x1F00), range(0x2000, 0x2C00))
"""Latin letters with their accents, and signs such as `€` that belong to no script."""


def is_latin(character: str) -> bool:
    return any(ord(character) in codes for codes in _LATIN_RANGES)


def find_us_key(key: str, position: str) -> str:
    """Return the US key that a key stands for, or "" if it means only itself.

    `key` is what the key types without modifiers, and `position` the US key in its place, as the terminal reports it.
    An ASCII key means itself, so that the A of a French or Dvorak keyboard is `a` wherever it lies.
    """
    if not key.isascii() or (key, position) in _SIGNS_OF_NON_LATIN_LAYOUTS:
        return position
    return ""


def guess_position(key: str) -> str:
    """Return the US key in the place where a letter usually lies, or "" if that is unknown."""
    return _STANDARD_POSITIONS.get(key.lower(), "")


def shift_us_key(key: str) -> str:
    """Return what a US key types with Shift."""
    return _US_SHIFTED_SIGNS.get(key, key.upper())
