"""A long-running process loads its code when it starts, so an upgrade may replace the files under it."""

import os
import shutil
import subprocess
import sys

import grimp
import pytest

import sot_tui
from tests.support.polling import until

PRELOADING = ["engine.daemon.foreground", "screens.launch", "verbs.notifyd", "verbs.prompt_channel"]
MACOS_BACKEND = "sot_tui.base.process_backends.psutil_backend"
"""Linux never loads it. On macOS the first question about a process does, at startup."""
NOT_NEEDED_LATER = {
    "agents.doors.server_companion": {
        "base.process_backends.lock_table": "only for finding who holds a lock",
        "base.darwin": "only on macOS, for flushing a file or proving a process dead",
    },
    "engine.rows.capsule": {
        "base.config": "read at the start, in a child process",
        "base.darwin": "loaded at the start on macOS",
        "base.process_backends.psutil_backend": "loaded at the start on macOS",
        "base.process_backends.lock_table": "only for finding who holds a lock",
        "base.process_backends.posix_lock": "only on macOS, for a detached caller, which is refused without it",
        "base.text": "only for jsonline.encode, which a capsule does not call",
        "comm.names": "only for listing accounts",
        "agents.sessions.session": "only for reading an agent's log",
    },
}
"""Processes that exist once per agent, and save the memory: the modules that they name but leave out, and why."""


@pytest.fixture(scope="module")
def graph():
    return grimp.build_graph("sot_tui", exclude_type_checking_imports=True, cache_dir=None)


def loaded_by(code):
    output = subprocess.check_output([sys.executable, "-c", f"{code}; import sys; print(*sys.modules)"], text=True)
    return {name for name in output.split() if name.startswith("sot_tui.")}


@pytest.mark.parametrize("root", PRELOADING)
def test_preload_leaves_no_module_to_import(graph, root):
    loaded = loaded_by(f"from sot_tui.base import preload; preload.import_reachable_modules('sot_tui.{root}')")
    assert graph.find_upstream_modules(f"sot_tui.{root}") - loaded <= {MACOS_BACKEND}


@pytest.mark.parametrize("root", NOT_NEEDED_LATER)
def test_every_late_import_of_a_small_process_has_a_reason(graph, root):
    loaded = loaded_by(f"import sot_tui.{root}")
    late = {name for module in loaded for name in graph.find_modules_directly_imported_by(module)} - loaded
    assert {name.removeprefix("sot_tui.") for name in late} <= NOT_NEEDED_LATER[root].keys()


def test_daemon_lists_starts_and_prompts_after_its_files_are_gone(machine):
    site = machine.folder / "site"
    shutil.copytree(sot_tui.__path__[0], site / "sot_tui")
    machine.write(".local/bin/claude", "#!/bin/sh\necho started; exec cat\n").chmod(0o700)
    machine.daemon = subprocess.Popen(["sotd", "run"], env=os.environ | {"PYTHONPATH": str(site)})
    until(lambda: machine.ask("ping"))
    (site / "sot_tui").rename(site / "replaced")
    row = machine.start_row("claude")
    row.wait_for_text("started")
    assert list(machine.folder.glob("state/**/SKILL.md"))
    assert machine.run("needs")
    machine.run("prompt", f"@{until(row.line)['handle']}", "hello")
    assert "Error" not in (machine.folder / "state/sot/sotd.log").read_text()
