"""Asks an agent's program which options it has, where versions differ."""

from __future__ import annotations

import os
from functools import lru_cache

from sot_tui.base import runner
from sot_tui.base.light_typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Mapping

HELP_SECS = 15.0


def lists_option(program: str, option: str, environ: Mapping[str, str]) -> bool:
    """Tell whether `program --help` mentions an option. A program that does not answer is assumed to lack it."""
    try:
        return option.encode() in _help(program, os.stat(program).st_ctime_ns, tuple(environ.items())).split()
    except OSError:
        return False


@lru_cache(maxsize=4)
def _help(program: str, _changed_at: int, environ: tuple[tuple[str, str], ...]) -> bytes:
    done = runner.run([program, "--help"], HELP_SECS, env=dict(environ), cwd="/")
    return done.stdout + done.stderr
