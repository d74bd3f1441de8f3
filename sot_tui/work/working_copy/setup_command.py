"""An engine that was running before the upgrade starts agents through this path."""

import runpy

runpy.run_module("sot_tui.git.working_copy.setup_command", run_name="__main__")
