"""An agent that runs a hook, and settings that have our hooks installed."""

import pytest

from sot_tui.hooks import hook_entries


def with_hooks(executable="/old/sot-tui", **options):
    return hook_entries.with_hooks_installed({}, "claude", executable, **options)


@pytest.fixture
def agent(scene):
    """Run the hook below a Claude Code with pid 500."""
    scene.processes.add(500, "claude")
    scene.processes.run_below(500)
