"""Builds a Python environment whose `python`, `sot-tui` and `sotd` run under the macOS simulation.

python -m tests.system.macos.installation FOLDER [--framework]     # then put FOLDER/bin first on PATH
"""

import os
import shutil
import sys
import sysconfig
import venv
from pathlib import Path

import sot_tui
from sot_tui.base import processes

ENTRY_POINTS = {"sot-tui": "sot_tui.cli", "sotd": "sot_tui.sotd"}


def add_simulation(environment, *, framework=False):
    """Make every Python process of a virtual environment see macOS. With `framework`, it acts as Homebrew's does."""
    (site,) = Path(environment).glob("lib/python*/site-packages")
    shutil.copy(Path(__file__).with_name("simulated_macos.py"), site)
    adopters = list(processes.iter_ancestors(os.getpid()))
    (site / "simulated_macos.pth").write_text(
        f"import simulated_macos; simulated_macos.activate(framework={framework}, adopters={adopters})\n"
    )
    return site


def install_simulated_macos(folder, *, framework=False):
    """Create an environment that runs this checkout under the simulation. Return the folder of its commands."""
    venv.create(folder, symlinks=True)
    site = add_simulation(folder, framework=framework)
    commands = Path(folder, "bin")
    (site / "checkout.pth").write_text(f"{Path(sot_tui.__file__).parents[1]}\n{sysconfig.get_path('purelib')}\n")
    for name, module in ENTRY_POINTS.items():
        (commands / name).write_text(f"#!{commands}/python\nfrom {module} import main\nraise SystemExit(main())\n")
        (commands / name).chmod(0o755)
    return commands


if __name__ == "__main__":
    print(install_simulated_macos(os.path.abspath(sys.argv[1]), framework="--framework" in sys.argv))  # noqa: T201
