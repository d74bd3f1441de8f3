"""Install the real agents in .venv, print their versions, and run the live tests with them.

`python tools/live.py` installs the newest version of each agent. `--pinned` installs the known versions of the two
whose hooks we install, and runs only the tests marked `quick`. `--install-only` runs no tests. Other arguments go to
pytest. Without npm, the agents on PATH are used. The ntfy server comes from conda-forge, if micromamba is installed.
"""

import os
import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from sot_tui.agents import catalog
from sot_tui.agents.definition import AgentDefinition
from sot_tui.agents.releases.versions import TESTED

AGENTS = catalog.BUILT_IN | {"qwen": AgentDefinition("qwen", "Qwen Code", "qwen", package="@qwen-code/qwen-code")}
MIN_NODE_VERSION = 26
NTFY_PACKAGE = "ntfy>=2.16"
"""The first version with sequence ids."""


def main(arguments: list[str]) -> int:
    """Return pytest's exit code, or 1 if a pinned agent is unavailable."""
    pinned = "--pinned" in arguments
    folder = Path(sys.prefix, "agents-pinned" if pinned else "agents-newest")
    agents = [AGENTS[key] for key in TESTED if not pinned or AGENTS[key] in catalog.PROTOCOL_AGENTS]
    if shutil.which("npm"):
        _remove_older_packages(folder, agents)
        packages = [f"{agent.package}@{TESTED[agent.key] if pinned else 'latest'}" for agent in agents]
        subprocess.run(
            ["npm", "install", "--loglevel=error", "--no-audit", "--no-fund", "--prefix", folder, *packages],
            check=False,
        )
    else:
        print("npm was not found, so no agent was installed")
    if "--install-only" in arguments:
        return 0
    _install_ntfy()
    os.environ["PATH"] = f"{folder}/node_modules/.bin:{os.environ['PATH']}"
    for agent in agents:
        version = _read_version(agent.program)
        known = TESTED[agent.key]
        remark = "" if version == known else f": NOT KNOWN, the tests last passed with {known}"
        print(
            f"{agent.name} {version}{remark}" if version else f"{agent.name}: NOT INSTALLED, so not tested", flush=True
        )
        if pinned and version != known:
            return 1
    if not pinned and int(re.split(r"\D", _read_version("node"))[0] or 0) < MIN_NODE_VERSION:
        print(f"The live tests need Node.js {MIN_NODE_VERSION} or newer on the PATH, so some may fail", flush=True)
    pytest_arguments = [argument for argument in arguments if argument != "--pinned"]
    command = [
        sys.executable,
        "-m",
        "pytest",
        "-n",
        "2",
        "-m",
        "quick" if pinned else "live",
        "tests/system/live",
        "tests/machines/ssh_hosts",
        *pytest_arguments,
    ]
    return subprocess.run(command, check=False).returncode


def _install_ntfy() -> None:
    """Put the ntfy server on PATH, installing it from conda-forge if necessary."""
    folder = Path(sys.prefix, "ntfy")
    if not shutil.which("ntfy") and not (folder / "bin/ntfy").exists() and shutil.which("micromamba"):
        command = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(folder), "--override-channels"]
        subprocess.run([*command, "--channel", "conda-forge", NTFY_PACKAGE], check=False)
    os.environ["PATH"] += f":{folder}/bin"
    if not shutil.which("ntfy"):
        print("ntfy: NOT INSTALLED, so not tested; with micromamba it comes from conda-forge", flush=True)


def _remove_older_packages(folder: Path, agents: list[AgentDefinition]) -> None:
    """Remove what an earlier run installed under a former name: it provides the same command."""
    older = [name for agent in agents for name in agent.older_packages if (folder / "node_modules" / name).exists()]
    if older:
        subprocess.run(["npm", "uninstall", "--loglevel=error", "--prefix", folder, *older], check=False)


def _read_version(program: str) -> str:
    if not shutil.which(program):
        return ""
    with tempfile.TemporaryDirectory() as home:
        environ = {"PATH": os.environ["PATH"], "HOME": home}
        result = subprocess.run([program, "--version"], env=environ, capture_output=True, text=True, check=False)
    match = re.search(r"\d+\.\d+\.\d+", result.stdout + result.stderr)
    return match[0] if match else "(unknown version)"


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
