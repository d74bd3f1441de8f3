"""What the tests of rows share; the rows themselves are in `supervised`, which other rooms use too."""

from __future__ import annotations

from tests.preloaded import forked_subprocesses
from tests.rows.real_rows import supervised

__all__ = ["forked_subprocesses", "supervised"]
