"""Install the agents below .venv, say which versions they are, and run the live tests with them.

`python tools/live.py` takes the newest of each agent; `--pinned` takes the known versions of the two whose hooks we
install, and runs the quick half. `--install-only` runs no tests. Other words go to pytest. Without npm, the agents on
the search path are used. The ntfy server comes from conda-forge, where micromamba is installed.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING

from sot_tui.agents import catalog

if TYPE_CHECKING:
    from sot_tui.agents.definition import AgentDefinition

KNOWN = {
    "claude": "2.1.358",
    "codex": "0.177.3",
    "gemini": "0.72.0",
    "copilot": "1.0.102",
    "opencode": "2.2.5",
    "pi": "1.10.0",
}
"""The versions with which the tests last passed."""
NODE = 22
NTFY_PACKAGE = "ntfy>=2.16"
"""The first version with sequence ids."""


def main(words: list[str]) -> int:
    """Return pytest's exit code; 1 when a pinned agent is not to be had."""
    pinned = "--pinned" in words
    folder = Path(sys.prefix, "agents-pinned" if pinned else "agents-newest")
    tables = [catalog.BUILT_IN[key] for key in KNOWN if not pinned or catalog.BUILT_IN[key] in catalog.PROTOCOL_AGENTS]
    if shutil.which("npm"):
        _remove_older_packages(folder, tables)
        packages = [f"{table.package}@{KNOWN[table.key] if pinned else 'latest'}" for table in tables]
        subprocess.run(
            ["npm", "install", "--loglevel=error", "--no-audit", "--no-fund", "--prefix", folder, *packages],
            check=False,
        )
    else:
        print("npm is not here, so no agent was installed")
    if "--install-only" in words:
        return 0
    _install_ntfy()
    os.environ["PATH"] = f"{folder}/node_modules/.bin:{os.environ['PATH']}"
    for table in tables:
        version, known = _version(table.program), KNOWN[table.key]
        remark = "" if version == known else f": NOT KNOWN, the tests last passed with {known}"
        print(
            f"{table.name} {version}{remark}" if version else f"{table.name}: NOT INSTALLED, so not tested", flush=True
        )
        if pinned and version != known:
            return 1
    if not pinned and int(re.split(r"\D", _version("node"))[0] or 0) < NODE:
        print(f"pi needs Node.js {NODE} or newer on the PATH, so its tests will fail", flush=True)
    more = [word for word in words if word != "--pinned"]
    command = [sys.executable, "-m", "pytest", "-n", "2", "-m", "quick" if pinned else "live", "tests/live", *more]
    return subprocess.run(command, check=False).returncode


def _install_ntfy() -> None:
    """Put ntfy's server on the search path, from conda-forge if it is not there yet."""
    folder = Path(sys.prefix, "ntfy")
    if not shutil.which("ntfy") and not (folder / "bin/ntfy").exists() and shutil.which("micromamba"):
        command = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(folder), "--override-channels"]
        subprocess.run([*command, "--channel", "conda-forge", NTFY_PACKAGE], check=False)
    os.environ["PATH"] += f":{folder}/bin"
    if not shutil.which("ntfy"):
        print("ntfy: NOT INSTALLED, so not tested; with micromamba it comes from conda-forge", flush=True)


def _remove_older_packages(folder: Path, tables: list[AgentDefinition]) -> None:
    """Remove what an earlier run installed under a former name: it provides the same command."""
    older = [name for table in tables for name in table.older_packages if (folder / "node_modules" / name).exists()]
    if older:
        subprocess.run(["npm", "uninstall", "--loglevel=error", "--prefix", folder, *older], check=False)


def _version(program: str) -> str:
    if not shutil.which(program):
        return ""
    with tempfile.TemporaryDirectory() as home:
        environ = {"PATH": os.environ["PATH"], "HOME": home}
        said = subprocess.run([program, "--version"], env=environ, capture_output=True, text=True, check=False)
    found = re.search(r"\d+\.\d+\.\d+", said.stdout + said.stderr)
    return found[0] if found else "of no version"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
