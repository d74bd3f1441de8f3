"""The checks of `sot-tui doctor`. `check…` functions gather facts, and `assess_…` functions turn them into findings.

Checks change nothing. Anything that could not be read gets its own finding, and is never reported as "ok".
"""
