"""Shortens the product's waits. Every Python process of a night's installation imports this as it starts.

A wait that only bounds a failure keeps its length, so that a busy machine causes none. A name that the installation
does not have is skipped.
"""

import sys
from importlib.machinery import PathFinder

SECONDS = {
    "sot_tui.engine.planned.judge": {"POLL_SECS": 0.5},
    "sot_tui.engine.limits.auto_continue": {"FIRST_RETRY_SECS": 1.0},
    "sot_tui.engine.lifecycle.task_mail": {"POLL_SECS": 0.5, "RETRY_SECS": 5.0},
    "sot_tui.engine.planned.recovery": {"SETTLE_SECS": 4.0},
    "sot_tui.engine.planned.resting": {"POLL_SECS": 0.5, "GRACE_SECS": 1.0, "RETRY_SECS": 2.0},
    "sot_tui.engine.planned.time_limits": {"POLL_SECS": 0.5},
    "sot_tui.engine.prompts.routes": {"CONNECT_SECS": 0.5},
    "sot_tui.engine.prompts.worker": {"RESET_MARGIN_SECS": 0.5, "TICK_SECS": 1.0},
    "sot_tui.engine.service_supervisor": {"MAX_BACKOFF_SECS": 2.0},
    "sot_tui.engine.wake.typed_notices": {"TICK_SECS": 0.5, "FIRST_CHECK_SECS": 2.0},
    "sot_tui.fleet.lifecycle.status": {"QUIET_SECS": 3.0},
    "sot_tui.wake.policy": {"STILL_SECS": 0.5},
}


class _ShorteningFinder:
    def find_spec(self, name, path, _target=None):
        spec = PathFinder.find_spec(name, path) if name in SECONDS else None
        if spec:
            load = spec.loader.exec_module

            def load_and_shorten(module):
                load(module)
                vars(module).update({key: secs for key, secs in SECONDS[name].items() if hasattr(module, key)})

            spec.loader.exec_module = load_and_shorten
        return spec


def install():
    sys.meta_path.insert(0, _ShorteningFinder())
