"""Values as people type them: truth values, handles, paths and commands (decision 0043).

Verbs, forms, settings and variables all read through here. A spelling is accepted only if it has one meaning, and an
exact match always wins. Nothing is run: quotes, backslashes, `~` and variables are all the shell syntax there is.
"""

from __future__ import annotations

import os
import re

from sot_tui.base.errors import Misuse
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

_TRUTHS = dict.fromkeys(("true", "yes", "y", "on", "1"), True) | dict.fromkeys(("false", "no", "n", "off", "0"), False)
_VARIABLE = r"\$(?:\{\w+\}|\w+)"
_QUOTED = r"""'[^']*'|"(?:\\.|[^"\\])*"|\\."""
_TILDE = r"^~[\w.-]*(?=/|\Z)"


def bare(text: str) -> str:
    """Return a value without what pasting leaves around it: blanks, a byte-order mark, a pair of quotes."""
    text = text.strip().strip("\ufeff\u200b").strip()
    return text[1:-1].strip() if text[:1] + text[1:][-1:] in {'""', "''", "“”"} else text


def truth(value: object) -> bool | None:
    """Return what true, yes, on, 1 and their opposites mean, in any letter case; None for anything else."""
    if isinstance(value, int):
        return {0: False, 1: True}.get(value)
    return _TRUTHS.get(bare(value).lower()) if isinstance(value, str) else None


def is_on(text: str) -> bool:
    """Tell whether a variable is set to anything but a spelling of false."""
    return bool(bare(text)) and truth(text) is not False


def handle(text: str, known: Iterable[str] = ()) -> str:
    """Return a handle without its `@`, spelled as in `known`; raises Misuse if that has several spellings of it."""
    name = text.strip().removeprefix("@")
    alike = sorted({one for one in known if one.lower() == name.lower()})
    if name in alike or not alike:
        return name
    if len(alike) > 1:
        raise Misuse(f"@{name} could be @{' or @'.join(alike)}; type it with the exact capitals")
    return alike[0]


def command(text: str, environ: Mapping[str, str]) -> list[str]:
    """Split a command into words as a shell would; raises ValueError. A variable that is not set stays as written."""
    words = re.finditer(rf"""(?s)((?:{_QUOTED}|[^ \t\r\n'"\\])+)|['"\\]""", text)
    found = []
    for word in words:
        if not word[1]:
            raise ValueError("No escaped character" if word[0] == "\\" else "No closing quotation")
        found.append(_unquoted(word[0], environ))
    return found


def path(text: str, environ: Mapping[str, str], cwd: str = "") -> str:
    """Return the path that a text names, relative to `cwd` if one is given. Blanks inside it need no quotes.

    A file whose name really contains a quote, a `$` or a backslash is found first.
    """
    said = text.strip()
    if not said:
        return ""
    quote = said[0] if said[0] in "'\"" and said.count(said[0]) == 1 else ""  # still being typed
    readings = (text, _expanded(said, environ), _expanded(bare(said), environ), _unquoted(said + quote, environ))
    paths = list(dict.fromkeys(os.path.join(cwd, one) for one in readings))
    if len(paths) == 1:
        return paths[0]
    found = next(filter(os.path.lexists, paths), "")
    return found or next((one for one in paths[:0:-1] if os.path.isdir(os.path.dirname(one) or ".")), paths[-1])


def _expanded(text: str, environ: Mapping[str, str]) -> str:
    return re.sub(f"{_TILDE}|{_VARIABLE}", lambda found: _meaning(found[0], environ), text)


def _unquoted(text: str, environ: Mapping[str, str]) -> str:
    return re.sub(f"(?s){_TILDE}|{_VARIABLE}|{_QUOTED}", lambda found: _meaning(found[0], environ), text)


def _meaning(piece: str, environ: Mapping[str, str]) -> str:
    match piece[0]:
        case "~":
            return (environ.get("HOME") if piece == "~" else "") or os.path.expanduser(piece)
        case "$":
            return environ.get(piece.strip("${}"), piece)
        case '"':
            return re.sub(rf'\\[$"`\\]|{_VARIABLE}', lambda found: _meaning(found[0], environ), piece[1:-1])
        case "'":
            return piece[1:-1]
    return piece[1:]
