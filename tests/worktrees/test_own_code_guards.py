"""Python in a worktree imports that worktree's code, and its pip leaves another checkout's environment alone."""

import os
import sys
from importlib.machinery import PathFinder
from types import SimpleNamespace

import pytest

from sot_tui.work.working_copy.python_startup import sitecustomize

pytestmark = pytest.mark.guard


@pytest.fixture
def python(tmp_path, monkeypatch):
    """Return the `sys` of an interpreter that starts in the worktree `own`, beside the checkout `main`."""
    top = tmp_path.resolve()
    for name in ("own/both.py", "main/both.py", "main/deleted.py", "main/.venv/site-packages/library.py"):
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).touch()
    made = SimpleNamespace(top=top, argv=["pytest"], path=[], modules={}, prefix="/usr", exit=sys.exit)
    made.meta_path = [SimpleNamespace(find_spec=lambda name, _: PathFinder.find_spec(name, made.path))]
    monkeypatch.setattr(sitecustomize, "sys", made)
    monkeypatch.setenv(sitecustomize.CHECKOUTS_VARIABLE, f"{top}/own\n{top}/main")
    monkeypatch.chdir(top / "own")
    return made


def locate(python, name, folder):
    python.path = [f"{python.top}/{folder}"]
    return os.path.relpath(python.meta_path[0].find_spec(name, None).origin, python.top)


def install_from_main(python, site):
    (python.top / site).mkdir(parents=True, exist_ok=True)
    (python.top / site / "shop.pth").write_text(f"{python.top}/main\n")


def test_import_when_it_would_load_another_checkout_then_it_loads_the_worktree(python):
    python.path, mapping = [f"{python.top}/main"], {"both": f"{python.top}/main/both"}
    python.modules["__editable___shop_finder"] = SimpleNamespace(MAPPING=mapping)
    sitecustomize._redirect_imports()
    assert (python.path, mapping) == ([f"{python.top}/own"], {"both": f"{python.top}/own/both"})
    assert locate(python, "both", "main") == "own/both.py"
    with pytest.raises(ModuleNotFoundError):
        locate(python, "deleted", "main")
    site = "main/.venv/site-packages"
    (python.top / "own/library.py").touch()
    assert locate(python, "library", site) == f"{site}/library.py"
    install_from_main(python, site)
    assert locate(python, "library", site) == "own/library.py"


@pytest.mark.parametrize(("program", "folder"), [("/bin/sot-tui", "own"), ("pytest", "main")])
def test_import_when_it_is_our_own_hook_or_runs_in_the_other_checkout_then_it_is_left_alone(python, program, folder):
    python.argv = [program]
    os.chdir(python.top / folder)
    sitecustomize._redirect_imports()
    assert locate(python, "both", "main") == "main/both.py"


@pytest.mark.parametrize(
    ("prefix", "has_install", "is_refused"),
    [("main/.venv", False, True), ("shared", True, True), ("shared", False, False), ("own/.venv", True, False)],
)
def test_pip_install_when_the_environment_serves_another_checkout_then_it_is_refused(
    python, prefix, has_install, is_refused
):
    sitecustomize._redirect_imports()
    python.argv, python.prefix = ["pip", "install", "."], f"{python.top}/{prefix}"
    python.path, refusals = [f"{python.prefix}/site-packages"], []
    python.exit = refusals.append
    if has_install:
        install_from_main(python, f"{prefix}/site-packages")
    python.meta_path[0].find_spec("pip", None)
    assert bool(refusals) is is_refused
