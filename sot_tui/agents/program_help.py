"""Asks an agent's program which options it has, where versions differ."""

from __future__ import annotations

import os
from functools import lru_cache

from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

HELP_SECS = 15.0


def lists_option(program: str, option: str, environ: Mapping[str, str]) -> bool:
    """Tell whether `program --help` mentions an option. A program that does not answer is assumed to lack it."""
    import subprocess  # noqa: PLC0415  (slow to import)

    try:
        return option.encode() in _help(program, os.stat(program).st_ctime_ns, tuple(environ.items())).split()
    except (OSError, subprocess.SubprocessError):
        return False


@lru_cache(maxsize=4)
def _help(program: str, _changed_at: int, environ: tuple[tuple[str, str], ...]) -> bytes:
    import subprocess  # noqa: PLC0415  (as above)

    words = [program, "--help"]
    done = subprocess.run(
        words, env=dict(environ), cwd="/", input=b"", capture_output=True, timeout=HELP_SECS, check=False
    )
    return done.stdout + done.stderr
