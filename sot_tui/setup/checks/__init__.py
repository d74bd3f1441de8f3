"""The checks of `sot-tui doctor`. A `check…` function gathers its own facts, and its `of_…` functions judge them.

Checks change nothing. What could not be read is a finding of its own, and never "ok".
"""
