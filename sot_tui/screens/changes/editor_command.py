"""The command that opens a changed file at a line, in the person's editor or viewer. No shell sees a file name."""

from __future__ import annotations

import os
import re
import shlex

from sot_tui.screens.messages.editor import words_of

_PLACEHOLDER = re.compile(r"\{(file|line|base|folder)\}")
_AT_LINE = {
    **dict.fromkeys(("code", "code-insiders", "codium", "cursor", "windsurf"), ("--goto", "{file}:{line}")),
    **dict.fromkeys(("subl", "zed", "hx", "helix"), ("{file}:{line}",)),
    **dict.fromkeys(("idea", "pycharm", "kate", "mate"), ("--line", "{line}", "{file}")),
}
"""The editors that do not know `+LINE FILE`."""
_PAGERS = ("delta", "diff-so-fancy")
"""Viewers that want a diff on their input."""


def command(editor: str, viewer: str, **values: str) -> list[str] | str:
    """Return the words to run in the checkout's top folder, or why there are none."""
    words = words_of(viewer or editor)
    if isinstance(words, str):
        return words
    program, is_bare = os.path.basename(words[0]), not any(map(_PLACEHOLDER.search, words))
    if is_bare and not viewer:
        if not os.path.lexists(values["file"]):
            return "That file no longer exists"
        words += _AT_LINE.get(program, ("+{line}", "{file}"))
    elif is_bare and program in _PAGERS:
        pager = f"{shlex.join(words)} {'--paging=always' if program == 'delta' else '| less'}"
        words = ["env", f"GIT_PAGER={pager}", "LESS=R", "git", "-p", "diff-index", "-p", "-M", "{base}", "--"]
    return [_PLACEHOLDER.sub(lambda found: values[found[1]], word) for word in words]
