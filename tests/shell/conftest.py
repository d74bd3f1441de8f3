import os
import subprocess
from pathlib import Path

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.engine.terminals import launch
from sot_tui.engine.terminals.environment import agent_environment, agent_shell
from sot_tui.engine.terminals.row import Row
from sot_tui.git.shell import running, variables
from tests.reviews.repos import repository
from tests.support.isolation import SYSTEM_PATH
from tests.support.programs import require_program


class User:
    """A home with a real shell, a project, and a `claude` that prints its arguments and variables."""

    def __init__(self, shell, folder):
        self.shell = shell
        self.home = Path(os.environ["HOME"])
        self.project = repository(folder / "shop")
        names = ("HOME", "XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR")
        self.environ = {name: os.environ[name] for name in names} | {"PWD": str(self.home)}
        self.environ |= {"SHELL": require_program(shell)}
        self.environ |= {"PATH": f"{self.home}/bin:{SYSTEM_PATH}:{os.path.dirname(self.environ['SHELL'])}"}
        self.write_program("bin/claude", 'echo "args: $*"; env')
        self.set_start_up("")
        # Or fish would begin to read every man page.
        (self.home / ".local/share/fish/generated_completions").mkdir(parents=True)
        (self.home / ".cache/fish/generated_completions").mkdir(parents=True)

    def write_program(self, name, text):
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"#!/bin/sh\n{text}\n")
        path.chmod(0o755)

    def set_start_up(self, text, fish=None):
        name = "../config/fish/config.fish" if self.shell == "fish" else f".{self.shell}rc"
        (self.home / name).parent.mkdir(exist_ok=True)
        (self.home / name).write_text(f"{fish if self.shell == 'fish' and fish else text}\n")

    def use_direnv(self, text, *, allowed=True):
        program = require_program("direnv")
        self.environ["PATH"] += f":{os.path.dirname(program)}"
        self.set_start_up(f'eval "$(direnv hook {self.shell})"', "direnv hook fish | source")
        (self.project / ".envrc").write_text(text)
        if allowed:
            subprocess.run([program, "allow"], cwd=self.project, env=self.environ, check=True)

    def ask(self, folder=None, **variables):
        folder = str(folder or self.project)
        return agent_shell.read_agent_shell(get_current_comm_home(), self.environ | variables, folder, "claude")

    def start(self, folder=None, variables=(), **fields):
        """Run the agent as its terminal would, and return its arguments and variables."""
        row = Row("ws-a", "a", "a", str(folder or self.project), 0, "claude", **fields)
        home = get_current_comm_home()
        shell = self.ask(folder, **dict(variables))
        plan = launch.prepare_launch(
            home, row, shell, agent_environment.make_engine_paths(home.path, "box", ""), resumes=False
        )
        result = subprocess.run(plan.argv, env=plan.environ, cwd=row.cwd, capture_output=True, text=True, check=True)
        first, *lines = result.stdout.splitlines()
        return first.removeprefix("args: "), dict(line.partition("=")[::2] for line in lines)


@pytest.fixture(params=["bash", "zsh", "fish"])
def user(request, tmp_path, monkeypatch):
    monkeypatch.setattr(running, "TIME_LIMIT_SECS", 60)
    return User(request.param, tmp_path)


@pytest.fixture
def engine_environ():
    return {name: os.environ[name] for name in variables.LOCATION_VARIABLES} | {"PATH": SYSTEM_PATH, "WHO": "engine"}


@pytest.fixture
def environ():
    """Return the variables of a user whose shell is bash."""
    own = {name: os.environ[name] for name in variables.LOCATION_VARIABLES}
    return own | {
        "PATH": SYSTEM_PATH,
        "PWD": own["HOME"],
        running.SHELL_VARIABLE: require_program("bash"),
    }
