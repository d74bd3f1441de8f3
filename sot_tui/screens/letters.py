"""Decides which marks a letter keeps when it is drawn, for terminals' cells and for all other text.

A *letter* here is one character and what is drawn in its columns: accents, vowel points, a joiner. Ordinary spelling is
kept as it was written. Marks that only pile up are dropped, since they would cover the neighbouring lines.

A spacing mark, such as the vowel sign in `कि`, has a column of its own and is not limited.
"""

import unicodedata

from sot_tui.base.text import JOINERS, ZERO_WIDTH_JOINER, is_spelling_joiner
from sot_tui.screens.internals.text_widths import correct_rich_widths

# Every module that prepares text for drawing imports this one, so nothing is measured by Rich's own widths.
correct_rich_widths()

FILLERS = frozenset("\u115f\u1160\u3164\uffa0")
"""Hangul letters that show nothing."""

_MAX_MARKS = 2
_MAX_SCRIPT_MARKS = 5
"""Pointed Hebrew, Tibetan and Myanmar put more marks of their own on one letter."""
_FIRST_SCRIPT_MARK = "\u0591"
"""The marks before this one are accents, which fit any letter."""
_SCRIPT_BLOCK_SIZE = 0x100
_MAX_JAMO = 3
_SPACING_VOWELS = frozenset("\u0e33\u0eb3")
"""SARA AM in Thai and Lao. Unicode calls them letters, but they behave as spacing marks."""


def is_attached(char: str) -> bool:
    """Return whether a character is drawn in the columns of the one before it."""
    return unicodedata.category(char) in {"Mn", "Me"} or char in JOINERS or is_trailing_jamo(char)


def is_spacing_mark(char: str) -> bool:
    """Return whether a character has a column of its own, but cannot be read without the letter before it."""
    return unicodedata.category(char) == "Mc" or char in _SPACING_VOWELS


def is_inside_letter(text: str, index: int) -> bool:
    """Return whether a cut or a cursor at `index` would part a letter from its marks."""
    return 0 < index < len(text) and (is_attached(text[index]) or is_spacing_mark(text[index]))


def find_cut(text: str, index: int) -> int:
    """Return the last place up to `index` that does not part a letter from its marks, or `index` if there is none."""
    cut = index
    while is_inside_letter(text, cut):
        cut -= 1
    return cut or index


def is_trailing_jamo(char: str) -> bool:
    """Return whether a character is the vowel or the final consonant of a decomposed Hangul syllable."""
    return "\u1161" <= char <= "\u11ff" or "\ud7b0" <= char <= "\ud7ff"


def can_take_jamo(letter: str) -> bool:
    is_hangul = "\u1100" <= letter[0] <= "\u115e" or "\uac00" <= letter[0] <= "\ud7a3"
    return is_hangul and len(letter) < _MAX_JAMO


def attach(letter: str, char: str, following: str = "") -> str:
    """Return `letter` with an attached character added, or unchanged if that is not safe to draw.

    `following` is the next character of the text, if it is known.
    """
    if "\ufe00" <= char <= "\ufe0f":  # a variation selector can change the letter's width
        return letter
    if is_trailing_jamo(char):
        # Some terminals give each part of a decomposed syllable its own columns.
        return unicodedata.normalize("NFC", letter + char) if can_take_jamo(letter) else letter
    if char in JOINERS:
        return letter + char if _can_take_joiner(letter, char, following) else letter
    if len(letter) <= _MAX_MARKS or _can_take_script_mark(letter, char):
        return letter + char
    # Decomposed Greek has up to three accents, which fit once they are composed.
    composed = unicodedata.normalize("NFC", letter + char)
    return composed if len(composed) <= len(letter) else letter


def _can_take_joiner(letter: str, joiner: str, following: str) -> bool:
    if len(letter) > _MAX_SCRIPT_MARKS:
        return False
    if joiner == ZERO_WIDTH_JOINER:
        following = ""  # after an emoji, it would pull the next letter into the emoji's columns
    return is_spelling_joiner(letter + joiner + following, len(letter))


def _can_take_script_mark(letter: str, mark: str) -> bool:
    is_same_script = mark >= _FIRST_SCRIPT_MARK and abs(ord(mark) - ord(letter[0])) < _SCRIPT_BLOCK_SIZE
    return is_same_script and mark not in letter and len(letter) <= _MAX_SCRIPT_MARKS
