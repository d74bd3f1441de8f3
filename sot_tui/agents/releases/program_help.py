"""Detects version-dependent options of an agent's program from its `--help` output."""

import os
from collections.abc import Mapping
from functools import lru_cache

from sot_tui.base import runner

HELP_SECS = 15.0


def program_supports_option(program: str, option: str, environ: Mapping[str, str]) -> bool:
    """Return whether `program --help` mentions an option. Returns False if the program does not respond."""
    try:
        # The change time is part of the cache key, so an upgraded program is asked again.
        changed_at = os.stat(program).st_ctime_ns
        return option.encode() in _read_help_output(program, changed_at, tuple(environ.items())).split()
    except OSError:
        return False


@lru_cache(maxsize=4)
def _read_help_output(program: str, _changed_at: int, environ: tuple[tuple[str, str], ...]) -> bytes:
    result = runner.run_program([program, "--help"], HELP_SECS, env=dict(environ), cwd="/")
    return result.stdout + result.stderr
