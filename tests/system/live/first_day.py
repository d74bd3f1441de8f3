"""A new user: the built wheel in a fresh environment, an empty home folder, and one terminal.

`NewUser` has a method for each thing that a user does. The methods only press keys and read the screen.
"""

import os
import shlex
import shutil
import subprocess
import sys
import time
from importlib.metadata import version

from sot_tui.agents import catalog
from tests.support.e2e.terminal import Terminal
from tests.support.programs import require_program
from tests.system.live.received_prompts import prompts_received
from tests.system.macos.installation import add_simulation
from tests.system.usability.source_clone import clone, commit

_DEVELOPER_ENVIRONMENT = dict(os.environ)
"""The environment before any test redirects it. pip needs it to find its index and its cache."""
_READY_TEXT = {"claude": "mode on", "codex": "default ·"}
_DEVELOPER_VARIABLE_PREFIXES = (
    "SOT_",
    "PYTHON",
    "PYTEST",
    "VIRTUAL_ENV",
    "XDG_CONFIG_HOME",
    "XDG_STATE_HOME",
    "COLUMNS",
    "LINES",
)


def build_wheel(source):
    subprocess.run([sys.executable, "-m", "hatchling", "build", "--clean", "-t", "wheel"], cwd=source, check=True)
    return next(source.glob("dist/*.whl"))


def pip_install(environment, wheel):
    pip = [sys.executable, "-m", "pip", "--python", environment / "bin/python", "--disable-pip-version-check"]
    subprocess.run([*pip, "install", "--quiet", wheel], env=_DEVELOPER_ENVIRONMENT, check=True)


def install_wheel(folder, *, as_macos=False):
    """Build the wheel and install it as pipx would. Return a folder that holds only its commands."""
    source = clone(folder / "source")
    environment = folder / "environment"
    commands = folder / "bin"
    commit(source)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", environment], check=True)
    pip_install(environment, build_wheel(source))
    if as_macos:
        pip_install(environment, f"psutil=={version('psutil')}")  # pip sees Linux, where it is no dependency
        add_simulation(environment, framework=True)
    shutil.rmtree(source)
    commands.mkdir()
    for name in ("sot-tui", "sotd"):
        (commands / name).symlink_to(environment / "bin" / name)
    return commands


class Shell(Terminal):
    """A terminal with a shell in the project's folder. The development environment is not on its PATH."""

    def __init__(self, machine, commands):
        self._socket = str(machine.folder / "tmux")
        self._tmux = require_program("tmux")
        folders = [path for path in os.environ["PATH"].split(":") if path != os.path.dirname(sys.executable)]
        unset = [
            f"-u{name}" for name in (*os.environ, "COLUMNS", "LINES") if name.startswith(_DEVELOPER_VARIABLE_PREFIXES)
        ]
        shell = shlex.join(["env", *unset, f"PATH={commands}:{':'.join(folders)}", "PS1=shell> ", "bash", "--norc"])
        self.shell = shell
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", "120", "-y", "40", "-c", str(machine.project), shell)


class AttachedShell(Shell):
    """The same shell in tmux, seen through a client, so that the screen shows whichever window is current."""

    def __init__(self, machine, commands):
        super().__init__(machine, commands)
        self._project = machine.project
        inner = self._socket
        self._server = ["tmux", "-S", inner]
        self._socket = str(machine.folder / "client")
        attach = shlex.join(["env", "-uTMUX", *self._server, "set", "status", "off", ";", "attach"])
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", "120", "-y", "40", attach)

    def open_session(self, name):
        """Start another tmux session with a shell, and switch to it."""
        self._tell_server("new-session", "-d", "-s", name, "-c", self._project, self.shell)
        self.switch_to(name)

    def switch_to(self, name):
        self._tell_server("switch-client", "-t", f"{name}:")

    def current_session(self):
        return self._tell_server("list-clients", "-F", "#{session_name}").strip()

    def tmux_messages(self):
        return self._tell_server("show-messages")

    def close(self):
        self.tmux("kill-server")
        self._tell_server("kill-server")

    def _tell_server(self, *args):
        return subprocess.run([*self._server, *args], capture_output=True, text=True, check=True).stdout


class NewUser:
    """Drives one agent through the dashboard, and records the prompts that were typed."""

    def __init__(self, terminal, agent, api):
        self.terminal = terminal
        self.agent = catalog.BUILT_IN[agent]
        self.api = api
        self.prompts = []

    def set_up(self):
        self.terminal.wait_for_text("shell>")
        self.terminal.press("sot-tui setup --yes; echo set up with $?", "Enter")
        self.terminal.wait_for_text("set up with 0")

    def open_dashboard(self):
        self.terminal.wait_for_text("shell>")
        self.terminal.press("sot-tui", "Enter")
        self.terminal.wait_until_joined()

    def quit_dashboard(self):
        self.terminal.press("q")
        self.terminal.wait_for_text("shell>")

    def start_agent(self, task):
        self.terminal.press("n")
        self.terminal.wait_for_text("^s start")
        self.write(task)
        if self.agent is not catalog.DEFAULT:
            self.terminal.press("Tab")
            self.terminal.click(f"○ {self.agent.name}")
            self.terminal.wait_for_text(f"● {self.agent.name}")
        self.terminal.press("C-s")
        self.terminal.wait_for_text_gone("^s start")

    def start_agent_in_tmux(self, session, task):
        """Start the agent by hand in a tmux session of its own, give it a task, and return to the dashboard."""
        home = self.terminal.current_session()
        self.terminal.open_session(session)
        self.terminal.wait_for_text("shell>")
        self.terminal.press(self.agent.program, "Enter")
        self.terminal.wait_for_text(_READY_TEXT[self.agent.key])
        self.write(task)
        time.sleep(0.5)  # an Enter right after the text would count as part of a paste
        self.terminal.press("Enter")
        self.terminal.switch_to(home)

    def answer(self, question, key):
        self.terminal.answer(question, key)

    def prompt(self, text):
        self.terminal.press("r")
        self.terminal.wait_for_text("enter send")
        self.write(text)
        self.terminal.press("Enter")
        self.terminal.wait_for_text_gone("enter send")

    def go_to_agent(self):
        self.terminal.wait_for_text("enter go to pane")
        self.terminal.press("Enter")

    def end_agent(self):
        self.terminal.press("x")
        self.terminal.wait_for_text("Cancel")
        self.terminal.press("Right", "Enter")
        self.terminal.wait_for_text("a run again")

    def resume_agent(self):
        self.terminal.press("a")
        self.terminal.wait_for_text("enter type")

    def expect_prompts(self, *, queued=0):
        """Wait for the prompts that are not queued, and check that the API has received these and no others."""
        expected = self.prompts[: len(self.prompts) - queued]
        self.terminal.until(lambda: len(prompts_received(self.api)) >= len(expected), f"the prompts {expected}")
        assert prompts_received(self.api) == expected, self.terminal.text()

    def write(self, text):
        self.prompts.append(text)
        for number, line in enumerate(text.split("\n")):
            if number:
                self.terminal.press("C-j")
            self.terminal.type(line)
            self.terminal.wait_for_text(line)
