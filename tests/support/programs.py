"""The programs that tests run: ours, whose path may contain spaces, and others, which may be missing."""

import os
import shlex
import shutil
import sys
import tempfile
from collections import Counter
from pathlib import Path

import pytest

QUOTED_PYTHON = shlex.quote(sys.executable)
QUOTED_COMMAND = shlex.quote(str(Path(sys.executable).with_name("sot-tui")))
IS_INSTALLED_IN_TEMPORARY_FOLDER = any(map(Path(sys.prefix).is_relative_to, ("/tmp", tempfile.gettempdir())))
"""If so, an agent could replace our program, and none of our commands may leave its sandbox."""

_MISSING = "missing program: "


def build_shebang(option=""):
    """Return the `#!` line of a script for the tests' Python, without its line break."""
    # The kernel ends an interpreter's path at its first space, but `env -S` understands quotes.
    interpreter = f"/usr/bin/env -S {QUOTED_PYTHON}" if " " in sys.executable else sys.executable
    return f"#!{interpreter} {option}".rstrip()


def require_program(name, *other_names):
    """Return the path of a program that the test cannot do without. `other_names` are its names on other systems."""
    for candidate in (name, *other_names):
        if path := shutil.which(candidate):
            return path
    return skip_for_missing(name)


def skip_for_missing(program):
    """Skip the test. In CI, fail it instead: nobody would notice there that it no longer runs."""
    if os.environ.get("CI"):
        pytest.fail(f"{program} is missing, and CI must install it", pytrace=False)
    pytest.skip(f"{_MISSING}{program}")


def describe_missing_programs(skip_reasons):
    """Return a sentence that names the programs for which tests were skipped, or "" if there were none."""
    counts = Counter(reason.partition(_MISSING)[2] for reason in skip_reasons if _MISSING in reason)
    if not counts:
        return ""
    programs = ", ".join(f"{name} ({count})" for name, count in sorted(counts.items()))
    return f"Tests were skipped because these programs are missing: {programs}."
