"""What each room may load, seen in a fresh interpreter: what really happens, beside what the import contracts say.

A verb is started by every hook of every session, so one careless import on the way doubles what a turn pays. Modules
are found by looking, so a new one is weighed from its first day.
"""

import ast
import subprocess
import sys
import tomllib
from pathlib import Path
from typing import NamedTuple

import pytest

import sot_tui
from sot_tui.agents import catalog
from sot_tui.cli import dispatch
from tests.support.forking.server import HEAVY_COMMANDS

PACKAGE = Path(sot_tui.__file__).parent

SCREEN = frozenset({"textual", "rich"})
"""What only the screens may load."""
HEAVY = SCREEN | {"asyncio", "watchfiles", "pyte", "pexpect", "ptyprocess", "logging", "urllib.request"}
HEAVY |= {"dataclasses", "tomllib"}
"""What nothing light may load, not even while it works."""
DEAR = frozenset({"inspect", "pathlib", "subprocess"})
"""What costs a verb more than it gives; a function that cannot do without one imports it there."""


class Weight(NamedTuple):
    """What the modules of a room may not load, and which rooms they may reach."""

    never: frozenset[str]
    reaches: frozenset[str]
    standard_library_only: bool = False


LIGHT = frozenset(
    {"base", "comm", "keys", "wire", "agents", "pulls", "caller", "fleet", "work", "hooks", "setup", "history"}
)

ROOMS = {
    **dict.fromkeys(sorted(LIGHT - {"setup"}), Weight(HEAVY | DEAR, LIGHT, standard_library_only=True)),
    "setup": Weight(HEAVY | DEAR, LIGHT | {"notify"}, standard_library_only=True),
    "servers": Weight(HEAVY | DEAR, LIGHT | {"notify", "servers"}, standard_library_only=True),
    "verbs": Weight(HEAVY | DEAR, LIGHT | {"notify", "servers", "verbs"}, standard_library_only=True),
    "wake": Weight(SCREEN | {"asyncio", "socket"}, LIGHT | {"wake"}),
    "notify": Weight(SCREEN, LIGHT | {"notify"}),
    "migrations": Weight(SCREEN | {"asyncio"}, LIGHT | {"migrations"}, standard_library_only=True),
    "engine": Weight(SCREEN, LIGHT | {"wake", "notify", "servers", "migrations", "engine"}),
}
"""The rooms that are held to a weight. The screens are not: they draw."""
CAPSULE = Weight(
    SCREEN | {"asyncio", "watchfiles", "logging", "dataclasses"}, frozenset({"base", "agents", "wake", "engine"})
)
"""The process that every row has: what it loads, each of sixty pays for."""
NOT_IN_A_CAPSULE = frozenset(
    {"sot_tui.engine.service", "sot_tui.engine.client", "sot_tui.engine.terminals.capsule.capsule_client"}
)
"""The engine's own parts, which have no place in a row's process."""
ON_DEMAND = ("sot_tui.base.process_backends.psutil_backend", "sot_tui.setup.self_test.")
"""Heavy modules in light packages. They load only on macOS or for `--self-test`, never with another module."""


def _modules(room: str) -> list[str]:
    paths = (path.relative_to(PACKAGE.parent).with_suffix("") for path in sorted((PACKAGE / room).rglob("*.py")))
    names = (".".join(path.parts).removesuffix(".__init__") for path in paths)
    return [name for name in names if not name.startswith(ON_DEMAND)]


def _verbs() -> list[str]:
    return sorted(dispatch.SUBCOMMANDS.keys() - HEAVY_COMMANDS)


def _check(loaded: list[str], weight: Weight) -> None:
    assert not [name for name in loaded if any((name + ".").startswith(heavy + ".") for heavy in weight.never)]
    assert {name.split(".")[1] for name in loaded if name.startswith("sot_tui.")} - {"cli", "startup"} <= weight.reaches
    if weight.standard_library_only:
        assert {name.partition(".")[0] for name in loaded} <= sys.stdlib_module_names | {"sot_tui"}


@pytest.mark.parametrize("room", ROOMS)
def test_modules_of_a_layer_import_nothing_forbidden(room: str) -> None:
    code = (
        "import sys; before = set(sys.modules); sys.path.insert(0, sys.argv[1]); "
        "list(map(__import__, sys.argv[2:])); print(*sorted(set(sys.modules) - before))"
    )
    ran = subprocess.run(
        [sys.executable, "-I", "-c", code, str(PACKAGE.parent), *_modules(room)],
        capture_output=True,
        text=True,
        check=False,
    )
    assert ran.returncode == 0, ran.stderr
    _check(ran.stdout.split(), ROOMS[room])


def test_capsule_imports_nothing_of_the_engine_or_the_screens() -> None:
    """The capsule loads no textual, rich, watchfiles, asyncio, screens, notify or service."""
    code = "import sys; sys.path.insert(0, sys.argv[1]); import sot_tui.engine.rows.capsule; print(*sys.modules)"
    ran = subprocess.run(
        [sys.executable, "-I", "-c", code, str(PACKAGE.parent)], capture_output=True, text=True, check=True
    )
    _check(ran.stdout.split(), CAPSULE)
    assert not NOT_IN_A_CAPSULE & set(ran.stdout.split())


@pytest.mark.parametrize("verb", _verbs())
def test_verb_run_through_the_entry_point_loads_no_heavy_modules(verb: str, comm_home: Path) -> None:
    """The door, the verb, and what both import while they work; without arguments, which is how most are called."""
    code = "import sys; sys.path.insert(0, sys.argv.pop(1)); from sot_tui.cli import main; sys.exit(main())"
    ran = subprocess.run(
        [sys.executable, "-I", "-X", "importtime", "-c", code, str(PACKAGE.parent), verb],
        capture_output=True,
        text=True,
        check=False,
        stdin=subprocess.DEVNULL,
        cwd=comm_home.parent,
    )
    assert "Traceback" not in ran.stderr
    names = [line.rpartition("|")[2].strip() for line in ran.stderr.splitlines() if line.startswith("import time:")]
    ours = names[names.index("sot_tui") :]  # what stands before it, the interpreter loads for itself
    assert f"sot_tui.{dispatch.SUBCOMMANDS[verb].module}" in ours
    # Without arguments, `review` must find out whether an agent runs it, and so reads the agents' definitions.
    never = HEAVY - {"tomllib"} if verb == "review" else HEAVY
    _check(ours, Weight(never, ROOMS["verbs"].reaches | {"migrations"}, standard_library_only=True))


def test_package_files_hold_only_a_docstring() -> None:
    """Importing any module runs the `__init__` files above it, so they may cost nothing."""
    # The top one also checks the version of Python.
    for path in PACKAGE.glob("*/**/__init__.py"):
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
