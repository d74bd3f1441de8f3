"""Gives today's git the defaults of git 3: reftable, SHA-256, and no bare repository that was not named."""

import atexit
import os
import re
import shlex
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

SWITCH = "SOT_TEST_GIT_3"
OLDEST_VERSION = (2, 47)
"""The first release with settings for the formats of a new repository."""
_CONFIG = """\
[init]
defaultRefFormat = reftable
defaultObjectFormat = sha256
[safe]
bareRepository = explicit
"""

needs_ref_files = pytest.mark.skipif(SWITCH in os.environ, reason="relies on refs and reflogs that are files")


def can_act_as_git_3():
    output = subprocess.check_output(["git", "--version"], text=True)
    return tuple(map(int, re.findall(r"\d+", output)[:2])) >= OLDEST_VERSION


def use_or_skip(monkeypatch):
    """Give one test those defaults. The gate's quick tests have a git that is new enough."""
    if not can_act_as_git_3():
        pytest.skip("this git is too old to have the defaults of git 3")
    monkeypatch.setenv("PATH", build_path_with_git_3())


def build_path_with_git_3():
    """Return a PATH whose git has those defaults. Unlike a variable, it reaches tests that build their environment."""
    folder = Path(tempfile.mkdtemp(prefix="sot-git-", dir="/tmp"))
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    folder.chmod(0o755)  # some tests act as another account
    (folder / "config").write_text(_CONFIG)
    variables = f"GIT_CONFIG_NOSYSTEM=0 GIT_CONFIG_SYSTEM={folder}/config"
    (folder / "git").write_text(f'#!/bin/sh\nexport {variables}\nexec {shlex.quote(shutil.which("git"))} "$@"\n')
    (folder / "git").chmod(0o755)
    return f"{folder}{os.pathsep}{os.environ['PATH']}"
