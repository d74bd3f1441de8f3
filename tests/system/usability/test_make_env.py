"""`make env` explains an unsuitable Python, and repairs what an earlier attempt has left."""

import os
import shutil
import subprocess
import sys
import venv

import pytest

from tests.support.programs import QUOTED_PYTHON
from tests.support.suites import ROOT

pytestmark = pytest.mark.needs("make")

ADVICE = "install one, or name it with PYTHON=/path/to/python."
SKIP_INSTALLS = """
import os, sys
if sys.orig_argv[1:4] == ["-m", "pip", "install"]:
    os._exit(int(os.environ.get("INSTALL_EXIT_CODE", "0")))
"""
"""Stands in for the downloads. The environment and its pip are real."""


@pytest.fixture
def checkout(tmp_path):
    folder = tmp_path / "my clone"
    (folder / "tools").mkdir(parents=True)
    for name in ("Makefile", "pyproject.toml", "tools/constraints.txt", "tools/make_env.sh"):
        shutil.copy(ROOT / name, folder / name)
    (tmp_path / "sitecustomize.py").write_text(SKIP_INSTALLS)
    return folder


def make_env(checkout, python=sys.executable, **variables):
    environ = os.environ | {"PYTHONPATH": str(checkout.parent), **variables}
    command = ["make", "env", f"PYTHON={python}"]
    return subprocess.run(command, cwd=checkout, env=environ, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("change", "sentence"),
    [
        ("sys.version_info = (3, 14, 6)", f"sot-tui needs Python 3.15 or newer, but ./python is 3.14; {ADVICE}"),
        ("sys.exit(127)", f"sot-tui needs Python 3.15 or newer, but ./python could not be run; {ADVICE}"),
        (
            "sys.version_info = (3, 15, 1); sys.modules.update(ensurepip=None)",
            "./python has no complete venv module; on Debian and Ubuntu, install the package python3.15-venv.",
        ),
    ],
    ids=["old", "broken", "without-venv"],
)
def test_unsuitable_python_gets_one_sentence_and_leaves_nothing(checkout, change, sentence):
    (checkout / "python").write_text(f'#!/bin/sh\nexec {QUOTED_PYTHON} -c "import sys; {change}; $2"\n')
    (checkout / "python").chmod(0o755)
    result = make_env(checkout, "./python")
    *messages, _exit_code_from_make = result.stderr.splitlines()
    assert result.returncode == 2
    assert messages == [sentence]
    assert not (checkout / ".venv").exists()


def test_clone_whose_environment_has_an_old_python_says_what_to_run():
    program = "import sys; sys.version_info = (3, 14, 6); import sot_tui.cli"
    result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, check=False)
    assert result.returncode == 1
    assert (
        result.stderr == "sot-tui needs Python 3.15 or newer. In a clone, run `make env` to replace its environment.\n"
    )


@pytest.mark.timeout(900)
def test_environment_is_repaired_after_an_interruption_and_a_failed_download(checkout):
    venv.create(checkout / ".venv", symlinks=True, with_pip=False)
    assert make_env(checkout, INSTALL_EXIT_CODE="1").returncode == 2
    assert (checkout / ".venv/bin/pip").exists()

    assert make_env(checkout).stdout == "Installing the dependencies in .venv\n"
    assert "Installing" not in make_env(checkout).stdout


@pytest.mark.stress
@pytest.mark.timeout(900)
def test_environment_is_repaired_after_a_move(checkout):
    assert make_env(checkout).returncode == 0
    moved = checkout.rename(checkout.with_name("moved"))
    assert make_env(moved).returncode == 0
    assert str(moved) in subprocess.check_output([moved / ".venv/bin/pip", "--version"], text=True)
