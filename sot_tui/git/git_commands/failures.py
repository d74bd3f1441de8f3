"""Picks the line of a failed git command's output that names the cause."""

import re
from collections.abc import Iterable, Sequence
from itertools import takewhile

from sot_tui.git import worktrees

_ERROR_PREFIXES = ("fatal: ", "error: ")
_NOISE = r"\s*$|(remote|hint|warning):\s*$|hint: |[Ww]arning: |(To|From) \S+$|The most similar command"
_HOOK_REFUSAL = r"(fatal|error): .*(aborted by .*hook|hook refused)| ! \[remote rejected\] .*hook declined"
_CONSEQUENCE = (
    r"fatal: (Could not read from remote repository|[Tt]he remote end hung up)"
    r"|error: (failed to push some refs|remote unpack failed)|Not committing merge|Automatic merge failed"
)
"""Lines that say only that git gave up. ssh, a hook or the remote has said why before them."""
_MAX_LISTED_ITEMS = 3


def has_error_line(output: Iterable[str]) -> bool:
    return any(line.startswith(_ERROR_PREFIXES) for line in output)


def describe_failure(output: Iterable[str], fallback: str) -> str:
    """Return `find_cause` without git's `fatal: ` or `error: `, or `fallback` if git has given no reason."""
    cause = find_cause(output)
    if cause.startswith(_ERROR_PREFIXES):
        return cause.partition(" ")[2]
    return cause or fallback


def find_cause(output: Iterable[str]) -> str:
    """Return git's first error, or else the last line before git gave up. Return "" if there is none."""
    lines = [line.rstrip() for line in output if not re.match(_NOISE, line)]
    for index, line in enumerate(lines):
        if re.match(_HOOK_REFUSAL, line):
            reason = _find_last_statement(lines[:index])
            refusal = _tidy(line)
            return f"{refusal}: {reason}" if reason else refusal
        if re.match(_CONSEQUENCE, line):
            return _find_last_statement(lines[:index]) or line
        if line.startswith(_ERROR_PREFIXES):
            return _add_listed_items(line, lines[index + 1 :])
    return _find_last_statement(lines)


def _find_last_statement(lines: Sequence[str]) -> str:
    """An indented line only continues another, except for the `!` of a ref that was not updated."""
    statements = [line for line in lines if not line[0].isspace() or line.startswith(" ! ")] or lines
    return _tidy(statements[-1]) if statements else ""


def _tidy(line: str) -> str:
    """Remove the mark and the padding of a row in git's table of refs."""
    return " ".join(line.removeprefix(" ! ").split())


def _add_listed_items(error: str, following: Sequence[str]) -> str:
    """Complete an error such as "these files would be overwritten:" with the indented lines below it."""
    items = [line.strip() for line in takewhile(lambda line: line.startswith("\t"), following)]
    if not (items and error.endswith(":")):
        return error
    return f"{error} {worktrees.join_names_with_limit(items, _MAX_LISTED_ITEMS)}"
