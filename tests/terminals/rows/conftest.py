"""Fixtures for the tests of agents' terminals. They are defined in `real_rows.py`, which other folders also use."""

from tests.support.forking.preloaded import forked_subprocesses
from tests.terminals.rows.real_rows import start_row_manager

__all__ = ["forked_subprocesses", "start_row_manager"]
