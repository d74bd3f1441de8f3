"""The private names that `screens/internals/` uses still exist, and no other package uses any."""

import ast
import re
import tomllib
from importlib import import_module
from pathlib import Path
from pkgutil import resolve_name
from types import FunctionType

import pytest

import sot_tui

PACKAGE = Path(sot_tui.__file__).parent
INTERNALS = PACKAGE / "screens/internals"
LIBRARIES = ("textual", "rich", "watchfiles")
PRIVATE_NAMES = {
    "asyncio:Event": "_waiters",
    "rich.segment:Segment": "_split_cells",
    "rich.console:Console": "_color_system",
    "rich.style:Style": "_ansi",
    "textual._compositor:Compositor": "_get_renders",
    "textual._styles_cache:StylesCache": "_cache _dirty_lines",
    "textual._xterm_parser:XTermParser": "_sequence_to_key_events _timeout_time",
    "textual.app:App": (
        "_batch_count _closed _display _driver _exit _exit_renderables _fatal_error _filters _handle_exception "
        "_refresh_truecolor_filter _running _sync_available"
    ),
    "textual.drivers._writer_thread:WriterThread": "_queue",
    "textual.drivers.linux_driver:LinuxDriver": (
        "_app _auto_restart _debug _file _key_thread _loop _request_terminal_sync_mode_support _run_input_thread "
        "_enable_mouse_support _sigcont_application _sigtstp_application _writer_thread"
    ),
    "textual.message_pump:MessagePump": "_message_queue _task",
    "textual.screen:Screen": (
        "_compositor _dirty_widgets _extend_compose _get_breakpoint_classes _on_timer_update _screen_resized"
    ),
    "textual.timer:Timer": "_skip",
    "textual.widget:Widget": "_box_model_cache _repaint_required _styles_cache",
    "textual.widgets:TextArea": "_on_paste _word_pattern",
}
"""Python reports nothing if a method that we override, or an attribute that we set, is gone from its base class."""
NAMED_TUPLE_API = {"_asdict", "_field_defaults", "_fields", "_make", "_replace"}


def members_of(*classes):
    """Return the names that these classes define, or that their `__init__` uses."""
    constructors = [cls.__init__ for cls in classes if isinstance(vars(cls).get("__init__"), FunctionType)]
    return set().union(*map(vars, classes), *(function.__code__.co_names for function in constructors))


def find_private_names(path):
    """Return the private names that a module inherits from a library and uses, or uses on foreign objects."""
    module = import_module(".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts))
    names = set()
    own = set(re.findall(r"(?:def |self\.)(\w+)", path.read_text()))
    for node in nodes_of(path):
        if isinstance(node, ast.ClassDef) and hasattr(module, node.name):
            bases = [base for base in getattr(module, node.name).__mro__ if base.__module__.startswith(LIBRARIES)]
            used = {getattr(part, "attr", None) or getattr(part, "name", None) for part in ast.walk(node)}
            names |= used & members_of(*bases)
        elif isinstance(node, ast.Attribute) and ast.unparse(node.value) not in {"self", "cls", "super()", "os"}:
            names |= {node.attr} - own
    return {name for name in names if re.match("_[a-z]", name)} - NAMED_TUPLE_API


def find_private_imports(path):
    imports = (node for node in nodes_of(path) if isinstance(node, ast.Import | ast.ImportFrom))
    names = (f"{getattr(node, 'module', '')}.{alias.name}".lstrip(".") for node in imports for alias in node.names)
    return {name for name in names if name.startswith(LIBRARIES) and re.search(r"\._[^_]", name)}


def nodes_of(path):
    return ast.walk(ast.parse(path.read_bytes()))


@pytest.mark.parametrize("owner", PRIVATE_NAMES)
def test_library_has_every_name_that_we_use_or_override(owner):
    assert set(PRIVATE_NAMES[owner].split()) - members_of(*resolve_name(owner).__mro__) == set()


def test_library_has_every_undocumented_method_that_the_driver_overrides():
    modes = {f"{step}_application_mode" for step in ("start", "stop", "resume")}
    base = resolve_name("textual.drivers.linux_driver:LinuxDriver")
    assert {"close", "disable_input", "run_input_thread", "write", *modes} - set(dir(base)) == set()


def test_library_has_every_function_and_constant_that_we_replace():
    assert {"_cell_len", "load_cell_table", "split_graphemes"} <= set(vars(import_module("rich.cells")))
    assert "_WORD_START" in vars(resolve_name("textual.widgets:Input"))


def test_table_lists_exactly_the_private_names_that_the_package_uses():
    used = set().union(*map(find_private_names, INTERNALS.glob("[a-z]*.py")))
    assert used == {"_cell_len", *" ".join(PRIVATE_NAMES.values()).split()}


def test_modules_outside_the_package_use_nothing_private():
    imports_library = re.compile(rf"(?m)^ *(from|import) ({'|'.join(LIBRARIES)}|sot_tui\.screens)\b")
    paths = [path for path in PACKAGE.rglob("[a-z]*.py") if imports_library.search(path.read_text())]
    used = {path: find_private_names(path) | find_private_imports(path) for path in paths if path.parent != INTERNALS}
    assert {path: names for path, names in used.items() if names} == {}


def test_libraries_whose_internals_we_use_are_pinned_exactly():
    required = tomllib.loads((PACKAGE.parent / "pyproject.toml").read_text())["project"]["dependencies"]
    assert set(LIBRARIES) <= {requirement.partition("==")[0] for requirement in required}


def test_rules_with_focus_within_end_in_an_id_or_a_class():
    """Textual restyles everything in a widget that such a rule may match, on any screen, whenever the focus moves."""
    sheets = [*PACKAGE.glob("screens/**/*.tcss"), *PACKAGE.glob("screens/**/*.py")]
    rules = [
        rule for sheet in sheets for rule in re.findall(r"^(.*:focus-within.*?) *\{", sheet.read_text(), re.MULTILINE)
    ]
    last_parts = [selector.split()[-1] for rule in rules for selector in rule.split(",")]
    assert last_parts
    assert [part for part in last_parts if not part.startswith(("#", "."))] == []
