"""Lets a worktree use the packages of the user's Python environment without being able to change it."""

import os
import re
import shlex
from contextlib import suppress
lazy import glob
lazy import subprocess

from sot_tui.git.working_copy.python_startup import sitecustomize

STARTUP_FOLDER = os.path.dirname(sitecustomize.__file__)
"""Running agents and overlays keep this path. Release 0.8 had it below `work/`, where a link to the file remains."""
_VENV_TIMEOUT_S = 60
_MAX_SCRIPT_BYTES = 1 << 20
_NAMES_ITS_LOCATION = re.compile(
    r"(.*)/(?:bin/[^/]+|lib/[^/]+/site-packages/(?:[^/]+(?:\.pth|\.egg-link|_finder\.py)|[^/]+/direct_url\.json))"
)
"""A file of a virtual environment that may hold an absolute path, such as `.venv/bin/pytest`."""


def is_python_environment(folder: str) -> bool:
    return os.path.isfile(f"{folder}/pyvenv.cfg") or os.path.isdir(f"{folder}/conda-meta")


def list_site_folders(prefix: str) -> list[str]:
    return sorted(set(map(os.path.realpath, glob.glob(f"{glob.escape(prefix)}/lib/py*/*-packages"))))


def create_overlay(environment: str, overlay: str) -> bool:
    """Create a venv that reads the packages of `environment`, and installs into itself. Return whether it works."""
    try:
        if not os.path.exists(f"{overlay}/bin/activate"):
            argv = [f"{environment}/bin/python", "-I", "-m", "venv", "--without-pip", overlay]
            subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=_VENV_TIMEOUT_S, check=True)
        # The start-up folder is named here too, for commands that replace PYTHONPATH.
        lines = [f"import sys; sys.path.insert(0, {STARTUP_FOLDER!a})"]
        lines += [f"import site; site.addsitedir({site!a})" for site in list_site_folders(environment)]
        for site in list_site_folders(overlay):
            with open(f"{site}/~sot-tui.pth", "w", encoding="ascii") as file:  # read last, after its own installs
                file.write("\n".join(lines))
        for name in set(os.listdir(f"{environment}/bin")) - set(os.listdir(f"{overlay}/bin")):
            with suppress(FileNotFoundError, FileExistsError, IsADirectoryError):
                _add_program(f"{environment}/bin/{name}", overlay)
    except OSError, subprocess.SubprocessError:
        return False
    return True


def _add_program(program: str, overlay: str) -> None:
    """Make a program available in the overlay. A Python script, such as pip, runs with the overlay's Python."""
    with open(program, "rb") as file:
        is_python_script = re.match(rb"#!(?:/bin/sh\n'''exec' )?[^\n]*python", file.read(1024))
    argv = [f"{overlay}/bin/python", program] if is_python_script else [program]
    # Not a link, through which an installer could overwrite the original.
    path = f"{overlay}/bin/{os.path.basename(program)}"
    with open(path, "xb") as script:
        script.write(os.fsencode(f'#!/bin/sh\nexec {shlex.join(argv)} "$@"\n'))
    os.chmod(path, 0o700)


def relocate_copied_file(source: str, top: str, name: str) -> None:
    """Point a file of a copied venv at the worktree `top`. Its scripts would otherwise run and change the original."""
    path = f"{top}/{name}"
    match = _NAMES_ITS_LOCATION.fullmatch(name)
    if not match or not is_python_environment(f"{source}/{match[1]}") or os.path.islink(path):
        return
    with open(path, "rb") as file:
        content = file.read(_MAX_SCRIPT_BYTES)
    relocated = re.sub(re.escape(os.fsencode(source)) + rb"(?![\w.-])", lambda _: os.fsencode(top), content)
    if relocated != content and len(content) < _MAX_SCRIPT_BYTES and b"\0" not in content:
        with open(path, "wb") as copy:
            copy.write(relocated)
