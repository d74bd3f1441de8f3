"""Marks for a task that is done by keys and by mouse: the gate takes one way, and the hunt takes both."""

from tests.support.sweeps import sweep

WAYS = ["keys", "mouse"]
by_keys_in_gate = sweep(way=WAYS, in_gate=[("keys",)])
by_mouse_in_gate = sweep(way=WAYS, in_gate=[("mouse",)])
