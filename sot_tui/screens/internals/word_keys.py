r"""Makes the keys that move or delete by word treat marks and joiners as parts of a word.

Textual goes by `\w`, which matches neither. It would stop at every vowel sign of a Hindi word.
"""

import re
import unicodedata
from functools import cache

lazy from textual.widgets import Input, TextArea

_COMMON_MARKS = range(0x300, 0x1E00)
"""The code points that hold the marks of nearly all living scripts. Scanning all of Unicode would delay a dialog."""


def keep_words_whole_in_area(area: TextArea) -> None:
    inside, outside = _build_character_classes()
    area._word_pattern = re.compile(f"(?<={outside})(?={inside})|(?<={inside})(?={outside})")


def keep_words_whole_in_field(field: Input) -> None:
    inside, outside = _build_character_classes()
    field._WORD_START = re.compile(f"(?<={outside}){inside}")


@cache
def _build_character_classes() -> tuple[str, str]:
    """Return the patterns for a character inside a word, and for any other."""
    marks = "".join(char for char in map(chr, _COMMON_MARKS) if unicodedata.category(char).startswith("M"))
    members = rf"\w{marks}\u200c\u200d"
    return f"[{members}]", f"[^{members}]"
