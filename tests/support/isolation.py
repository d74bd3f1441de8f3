"""Keeps the settings and agents of whoever runs the tests out of them."""

import atexit
import functools
import os
import shutil
import sys
import tempfile
from fnmatch import fnmatchcase
from pathlib import Path

from sot_tui.agents import catalog

_AGENT_PROGRAMS = {agent.program for agent in catalog.BUILT_IN.values() if agent.program} | catalog.SHIPPED_FILES.keys()
_PERSONAL_VARIABLES = {
    "sot-tui": "SOT_* SOTD_* COMM_* STEWARD_*",
    "agents": "CLAUDE* ANTHROPIC_* CODEX* OPENAI_* GEMINI_* GOOGLE_* COPILOT_* OPENCODE* PI_* QWEN_*",
    "git and forges": "GIT_* EMAIL GH_* GITHUB_* GNUPGHOME",
    "the desktop": "XDG_* DISPLAY WAYLAND_DISPLAY DBUS_* SSH_* WSL_* INVOCATION_ID",
    "the terminal": "TMUX* STY ZELLIJ* TERM_* KITTY_* WEZTERM_* VTE_* *COLOR* COLUMNS LINES TEXTUAL* ESCDELAY",
    "the shell": "ENV BASH_ENV ZDOTDIR CDPATH PS1 PROMPT_COMMAND DIRENV_* VIRTUAL_ENV CONDA_*",
    "preferences": "EDITOR VISUAL *PAGER LESS* BROWSER LANGUAGE LC_*",
    "the make that started the tests": "MAKE* MFLAGS PYTHON",
}
_TEST_OPTION_PREFIX = "SOT_TEST_"
_LOOPBACK = "localhost,127.0.0.1,::1"


def build_neutral_environ(environ):
    """Return the environment without personal settings. Proxies and package indexes stay, for the tests of installs."""
    patterns = " ".join(_PERSONAL_VARIABLES.values()).split()
    neutral = {
        name: value
        for name, value in environ.items()
        if name.startswith(_TEST_OPTION_PREFIX) or not any(fnmatchcase(name, pattern) for pattern in patterns)
    }
    neutral.update(GIT_CONFIG_NOSYSTEM="1", LANG="C.UTF-8", SHELL="/bin/bash", TERM="xterm-256color")
    if sys.platform == "darwin":
        # A Mac's clipboard needs no variable, so only a user who seems to sit elsewhere keeps the tests off it.
        neutral["SSH_TTY"] = os.devnull
    if any(name.lower().endswith("_proxy") for name in environ):
        # A proxy cannot reach the servers that the tests start.
        exceptions = environ.get("no_proxy") or environ.get("NO_PROXY")
        neutral["no_proxy"] = neutral["NO_PROXY"] = f"{exceptions},{_LOOPBACK}" if exceptions else _LOOPBACK
    return neutral


def hide_agents(path):
    """Return a PATH that finds the same programs, except for the coding agents."""
    # With another account's folder on PATH, as after `su`, a missing program would give "Permission denied".
    folders = [folder for folder in path.split(os.pathsep) if os.access(folder, os.X_OK)]
    return os.pathsep.join(map(_hide_agents_in_folder, folders))


@functools.cache
def _hide_agents_in_folder(folder):
    """Return the folder itself if it has no agent, or else a folder of links to its other programs."""
    if not any(os.path.exists(os.path.join(folder, name)) for name in _AGENT_PROGRAMS):
        return folder
    links = Path(tempfile.mkdtemp(prefix="sot-path-", dir="/tmp"))
    atexit.register(shutil.rmtree, links, ignore_errors=True)
    links.chmod(0o755)  # some tests act as another account
    for program in Path(folder).absolute().iterdir():
        if program.name not in _AGENT_PROGRAMS:
            (links / program.name).symlink_to(program)
    return str(links)


SYSTEM_PATH = hide_agents("/usr/bin:/bin")
"""The PATH for a test that needs the system's programs alone. `npm install -g` may have put agents among them."""
