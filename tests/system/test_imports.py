"""What each package may load, seen in a fresh interpreter: what really happens, beside what the import contracts say.

Every hook of every session starts a command, so one careless import on the way doubles what a turn pays. Modules are
found by looking, so a new one is checked from its first day.
"""

import ast
import json
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

import sot_tui
from sot_tui.agents import catalog
from sot_tui.cli import dispatch
from tests.support.forking.server import HEAVY_COMMANDS

PACKAGE = Path(sot_tui.__file__).parent

SCREEN = frozenset({"textual", "rich", "sot_tui.screens"})
"""What only the screens may load."""
HEAVY = SCREEN | {"asyncio", "logging", "urllib.request", "dataclasses", "sot_tui.engine", "sot_tui.wake"}
"""What no command may load, not even while it works."""
DEAR = frozenset({"pathlib", "subprocess", "tomllib"})
"""What costs a command more than it gives. A module that cannot do without one imports it lazily."""
BACKPORTS = frozenset({"typing_extensions", "inspect"})
"""msgspec loads these, unless `base/records.py` is the first to import it."""
LIGHT_LIBRARIES = sys.stdlib_module_names | {"sot_tui", "msgspec"}

LIGHT_PACKAGES = (
    *("base", "comm", "keys", "client", "agents", "git", "identity", "fleet", "command_types", "hooks", "history"),
    *("spawn", "setup", "servers", "migrations", "cli/commands", "cli/shared"),
)
FORBIDDEN_IN_OTHER_PACKAGES = {"wake": SCREEN | {"asyncio", "socket"}, "notify": SCREEN, "engine": SCREEN}
FORBIDDEN_IN_SMALL_PROCESSES = SCREEN | BACKPORTS | {"asyncio", "watchfiles", "logging", "dataclasses", "hashlib"}
FORBIDDEN_IN_SMALL_PROCESSES |= {"sot_tui.comm", "sot_tui.fleet", "sot_tui.git", "sot_tui.notify"}
"""Every agent has these processes, so each of sixty pays for what they load."""
ON_DEMAND = (
    "sot_tui.base.process_backends.psutil_backend",
    "sot_tui.setup.self_test.",
    "sot_tui.cli.commands.recordings.",
    "sot_tui.cli.commands.tasks.show",
)
"""Heavy modules in light packages. They load only on macOS or for their own command, never with another module."""


def list_modules(package):
    paths = (path.relative_to(PACKAGE.parent).with_suffix("") for path in sorted((PACKAGE / package).rglob("*.py")))
    names = (".".join(path.parts).removesuffix(".__init__") for path in paths)
    return [name for name in names if not name.startswith(ON_DEMAND)]


def load_modules(*names):
    """Import modules in a fresh interpreter, and return all that they have loaded."""
    code = (
        "import sys; before = set(sys.modules); sys.path.insert(0, sys.argv[1]); "
        "list(map(__import__, sys.argv[2:])); print(*sorted(set(sys.modules) - before))"
    )
    return subprocess.check_output([sys.executable, "-I", "-c", code, PACKAGE.parent, *names], text=True).split()


def load_command(*args, folder, stdin=""):
    """Run a command through the entry point, and return the modules that it has loaded by its end."""
    code = """
import os, sys
before = set(sys.modules)
sys.path.insert(0, sys.argv.pop(1))
def report(code, exit=os._exit):
    os.write(2, " ".join(["\\nloaded:", *set(sys.modules) - before]).encode())
    exit(code)
os._exit = report
from sot_tui.cli import main
main()
"""
    command = [sys.executable, "-I", "-c", code, PACKAGE.parent, *args]
    ran = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False, cwd=folder)
    assert "Traceback" not in ran.stderr
    assert "Error:" not in ran.stderr
    return ran.stderr.split("\nloaded:")[1].split()


def select(loaded, forbidden):
    return [name for name in loaded if any(f"{name}.".startswith(f"{prefix}.") for prefix in forbidden)]


def select_libraries(loaded):
    return {name.partition(".")[0] for name in loaded} - LIGHT_LIBRARIES


@pytest.mark.parametrize("package", LIGHT_PACKAGES)
def test_light_package_loads_nothing_slow(package: str) -> None:
    modules = list_modules(package)
    assert modules
    loaded = load_modules("sot_tui.base.records", *modules)
    assert not select(loaded, HEAVY | DEAR | BACKPORTS)
    assert not select_libraries(loaded)


@pytest.mark.parametrize("package", FORBIDDEN_IN_OTHER_PACKAGES)
def test_modules_of_a_layer_import_nothing_forbidden(package: str) -> None:
    assert not select(load_modules(*list_modules(package)), FORBIDDEN_IN_OTHER_PACKAGES[package])


@pytest.mark.parametrize("module", ["engine.rows.capsule", "agents.doors.server_companion", "tool_server.loop"])
def test_process_that_every_agent_has_stays_small(module: str) -> None:
    assert not select(load_modules(f"sot_tui.{module}"), FORBIDDEN_IN_SMALL_PROCESSES)


@pytest.mark.parametrize("name", sorted(dispatch.SUBCOMMANDS.keys() - HEAVY_COMMANDS))
def test_verb_run_through_the_entry_point_loads_no_heavy_modules(name: str, comm_home: Path) -> None:
    """Without arguments, which is how most are called."""
    loaded = load_command(name, folder=comm_home.parent)
    assert f"sot_tui.{dispatch.SUBCOMMANDS[name].module}" in loaded
    assert not select(loaded, HEAVY)
    assert not select_libraries(loaded)


@pytest.mark.parametrize("event", ["prompt", "subagent", "after-tool", "stop"])
def test_hook_of_every_turn_loads_only_what_it_uses(event: str, comm_home: Path) -> None:
    load_command("join", folder=comm_home.parent)
    event_input = json.dumps({"prompt": "go", "tool_name": "Bash", "tool_input": {"command": "ls"}})
    loaded = load_command("hook", event, folder=comm_home.parent, stdin=event_input)
    assert not select(loaded, HEAVY | DEAR | BACKPORTS | {"msgspec.inspect"})


def test_package_files_hold_only_a_docstring() -> None:
    """Importing any module runs the `__init__` files above it, so they may cost nothing."""
    # The top one also checks the version of Python, and `cli` names the entry point.
    for path in set(PACKAGE.glob("*/**/__init__.py")) - {PACKAGE / "cli/__init__.py"}:
        body = ast.parse(path.read_text(encoding="utf-8")).body
        assert len(body) == 1, path
        assert isinstance(body[0], ast.Expr), path
        assert isinstance(body[0].value, ast.Constant), path


def test_import_contract_protects_each_module_named_after_an_agent():
    root = Path(__file__).parents[2]
    contracts = tomllib.loads((root / "pyproject.toml").read_text(encoding="utf-8"))["tool"]["importlinter"][
        "contracts"
    ]
    protected = {module for contract in contracts for module in contract.get("protected_modules", ())}
    files = [path for path in (root / "sot_tui/agents").rglob("*.py") if path.stem.split("_")[0] in catalog.BUILT_IN]
    assert files
    assert {".".join(path.relative_to(root).with_suffix("").parts) for path in files} <= protected
