"""Finds the tests that stand in a source file, as Rust's unit tests do.

By convention they are the file's last item, so they run from `#[cfg(test)] mod tests {` to its end. If work changes
both `add` and that module, the base's tests are tried on a file with the new `add` and the old module.
"""

import os
import re

from sot_tui.git import runner
from sot_tui.git.checks import hunks
lazy from sot_tui.git.merges.inspection import ChangedPath

_TEST_MODULE = re.compile(r"(?m)^#\[cfg\((?:all\()?test\b[^]\n]*]\s*(?:#\[[^]\n]*]\s*){0,9}(?:pub\S* )?mod \w+\s*\{")
"""The start of a module of tests, such as `#[cfg(test)] mod tests {`, with any further attributes."""


def restore_base_tests(top: str, change: ChangedPath) -> str | None:
    """Return the id of a blob with the file's new code and its old tests, or None if no existing test has changed.

    Raises RefusedError.
    """
    if not change.name.endswith(".rs"):
        return None
    edit = hunks.read_edit(top, change)
    _, old_tests = _split_off_tests("".join(edit.old))
    new_code, new_tests = _split_off_tests("".join(edit.new))
    if not (old_tests and edit.new) or old_tests == new_tests:
        return None
    return runner.read_git(top, "hash-object", "-w", "--stdin", stdin_data=os.fsencode(f"{new_code}\n{old_tests}"))


def _split_off_tests(source: str) -> tuple[str, str]:
    match = _TEST_MODULE.search(source)
    start = match.start() if match else len(source)
    return source[:start], source[start:]
