"""The checks of `sot-tui doctor`. Each is pure: what was found goes in, and a finding comes out with its next step.

Looking is done by `verbs/doctor.py`. What could not be read is a finding of its own, and never "ok".
"""
