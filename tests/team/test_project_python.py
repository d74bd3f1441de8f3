"""A project's modules on PYTHONPATH do not get into our hooks, scripts and commands."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

from sot_tui.agents import catalog
from sot_tui.hooks import hook_entries
from sot_tui.setup import scripts
from tests.support.e2e.cli_sandbox import COMMAND

pytestmark = [pytest.mark.guard, pytest.mark.usefixtures("comm_home")]

LOADED_BY_PYTHON = ("sitecustomize", "encodings", "sot_tui")
"""These are imported before any line of ours runs."""
LOADED_BY_US = ("json", "types", "__future__")


@pytest.fixture
def run_beside(tmp_path):
    """Return a function that runs a command with these modules on PYTHONPATH, and fails if one of them is loaded."""
    (tmp_path / "src").mkdir()

    def run(modules, *command, **variables):
        for name in modules:
            (tmp_path / f"src/{name}.py").write_text(f"import posix; posix.mkdir('loaded-{name}')")
        environ = os.environ | {"PYTHONPATH": "src", "SOT_TUI_BIN": COMMAND, **variables}
        result = subprocess.run(
            command, cwd=tmp_path, env=environ, input="{}", capture_output=True, text=True, check=False
        )
        assert not list(tmp_path.glob("loaded-*"))
        assert result.returncode == 0, result.stderr
        return result.stdout

    return run


@pytest.mark.parametrize("agent", catalog.WITH_HOOKS)
def test_hook_loads_no_module_of_the_project(run_beside, agent):
    command = hook_entries.build_hook_command(catalog.WITH_HOOKS[agent].hooks[0], shlex.quote(COMMAND))
    run_beside(LOADED_BY_PYTHON + LOADED_BY_US, "sh", "-c", command)


def test_message_script_loads_no_module_of_the_project(run_beside):
    script = scripts.render_script("comm-poll.sh").decode()
    assert "Usage" in run_beside(LOADED_BY_PYTHON + LOADED_BY_US, "sh", "-c", script, "comm-poll.sh", "--help")


@pytest.mark.parametrize("name", ["sot-tui", "sotd"])
def test_command_prefers_pythons_modules_to_the_projects(run_beside, name):
    assert "Usage" in run_beside(LOADED_BY_US, Path(COMMAND).with_name(name), "--help")


@pytest.mark.parametrize("name", ["comm-spawn.sh", "comm-worktree-new.sh"])
def test_script_that_starts_an_agent_passes_pythonpath_on(run_beside, tmp_path, name):
    stand_in = tmp_path / "sot-tui"
    stand_in.write_text('#!/bin/sh\necho "$PYTHONPATH"')
    stand_in.chmod(0o700)
    assert run_beside((), "sh", "-c", scripts.render_script(name).decode(), SOT_TUI_BIN=str(stand_in)) == "src\n"
