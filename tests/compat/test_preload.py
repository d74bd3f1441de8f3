"""A long-running process loads its code when it starts, so an upgrade may replace the files under it."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

import grimp
import pytest

import sot_tui
from bench.shared.pane import Pane
from tests.support.polling import until

PRELOADING = ["engine.daemon.foreground", "screens.launch", "cli.commands.notifyd", "cli.commands.prompt_channel"]
MACOS_BACKEND = "sot_tui.base.process_backends.psutil_backend"
"""Linux never loads it. On macOS the first question about a process does, at startup."""
NOT_NEEDED_LATER = {
    "tool_server.loop": {},
    "agents.doors.server_companion": {
        "base.process_backends.lock_table": "only for finding who holds a lock",
    },
    "engine.rows.capsule": {
        "base.darwin": "loaded at the start on macOS",
        "base.process_backends.lock_table": "only for finding who holds a lock",
        "base.process_backends.posix_lock": "only on macOS, for a detached caller, which is refused without it",
        "comm.names": "only for listing accounts",
        "agents.sessions.session": "only for reading an agent's log",
    },
}
"""Processes that exist once per agent, and save the memory: the modules that they name but leave out, and why."""

PRINT_LATE_IMPORTS = """
import sys, types

def find_names(code):
    inner = [value for value in code.co_consts if isinstance(value, types.CodeType) and value.co_name != "__annotate__"]
    return {name for function in inner for name in (*function.co_names, *find_names(function))}

for name, module in sys.modules.copy().items():
    if name.startswith("sot_tui."):
        for used in find_names(module.__loader__.get_code(name)):
            if type(vars(module).get(used)) is types.LazyImportType:
                print(repr(vars(module)[used]).split("'")[1])
"""
"""Prints the targets of the lazy imports that are unresolved, and that a function uses outside its annotations."""


@pytest.fixture(scope="module")
def graph():
    return grimp.build_graph("sot_tui", cache_dir=None)


def run_python(code):
    return set(subprocess.check_output([sys.executable, "-c", code], text=True).split())


def loaded_by(code):
    return run_python(f"{code}\nimport sys; print(*sys.modules)")


def preloaded_by(root):
    return loaded_by(f"from sot_tui.base import preload; preload.import_reachable_modules('sot_tui.{root}')")


@pytest.mark.parametrize("root", PRELOADING)
def test_preload_leaves_no_module_to_import(graph, root):
    assert graph.find_upstream_modules(f"sot_tui.{root}") - preloaded_by(root) <= {MACOS_BACKEND}


def test_preload_leaves_out_the_unused_standard_library():
    assert not preloaded_by("cli.commands.prompt_channel") & {"hashlib", "subprocess", "ctypes", "importlib.metadata"}


def test_dashboard_preloads_what_its_libraries_have_deferred():
    unresolved = run_python("""
import sys, types
sys.set_lazy_imports("all")
from sot_tui.base import preload
from sot_tui.screens.launch import SotApp
SotApp
deferred = preload.stop_deferring_imports()
list(preload.import_modules_one_by_one("sot_tui.screens.launch", deferred))
values = [value for name in deferred for value in vars(sys.modules[name]).values()]
print(*[repr(value).split("'")[1].partition(".")[0] for value in values if type(value) is types.LazyImportType])
""")
    assert unresolved <= sys.stdlib_module_names


@pytest.mark.parametrize("root", NOT_NEEDED_LATER)
def test_every_late_import_of_a_small_process_has_a_reason(graph, root):
    targets = run_python(f"import sot_tui.{root}\n{PRINT_LATE_IMPORTS}")
    modules = {name if name in graph.modules else name.rpartition(".")[0] or name for name in targets}
    late = {name for name in modules if name.partition(".")[0] not in sys.stdlib_module_names}
    late -= loaded_by(f"import sot_tui.{root}")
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


@pytest.mark.slow
@pytest.mark.parametrize("module", ["engine/service.py", "screens/mail/screen.py"])
def test_dashboard_moves_to_a_build_that_is_installed_while_it_loads(machine, module):
    package = machine.folder / "site/sot_tui"
    shutil.copytree(sot_tui.__path__[0], package)
    (package / "COMMIT").write_text("aaaaaaa")
    path = package / module
    shutil.copy(path, f"{path}.new")
    # Importing the module acts as the installer, and fails as it would in a mixture of two builds.
    path.write_text(
        f"import os; os.replace('{path}.new', '{path}')\n"
        f"with open('{package}/COMMIT', 'w') as file: file.write('bbbbbbb')\n"
        "raise ImportError\n"
    )
    environ = os.environ | {"PYTHONPATH": str(package.parent)}
    with Pane([shutil.which("sot-tui"), "--readonly"], environ, str(machine.folder)) as pane:
        pane.wait_for("quit")
        while not (package / "COMMIT").read_text().startswith("b"):
            pane.drain(0.1)
        pane.drain(1.0)
        pane.discard_output()
        pane.wait_for("quit")


def test_startup_folder_of_release_0_8_still_redirects_imports(tmp_path):
    own, other = tmp_path.resolve() / "own", tmp_path.resolve() / "other"
    for checkout in (own, other):
        checkout.mkdir()
        (checkout / "project.py").write_text(f"print({checkout.name!r})")
    startup_folder = Path(sot_tui.__path__[0], "work/working_copy/python_startup")
    environ = {"PYTHONPATH": f"{startup_folder}:{other}", "SOT_CHECKOUTS": f"{own}\n{other}"}
    command = [sys.executable, "-B", "-P", "-c", "import project"]
    assert subprocess.check_output(command, env=environ, cwd=own, text=True) == "own\n"


def test_engine_of_release_0_8_can_still_start_an_alias_and_a_set_up(tmp_path):
    python = [sys.executable, "-E", "-P", "-m"]
    environ = os.environ | {"SHELL": shutil.which("bash")}
    alias = [*python, "sot_tui.work.shell.running", "echo", "started"]
    assert "started" in subprocess.check_output(alias, env=environ, cwd=tmp_path, text=True)
    subprocess.run(["git", "init", "--quiet", tmp_path], check=True)
    subprocess.run([*python, "sot_tui.work.working_copy.setup_command", tmp_path], cwd=tmp_path, check=True)
