"""Computers on which sot-tui is installed with uv. Nothing of the development environment is on their PATH."""

import json
import os
import shlex
import subprocess
import sys
import zipfile
from functools import partial
from importlib import metadata
from pathlib import Path

from packaging.requirements import Requirement

from sot_tui.base import crash_log, machine_name, paths
from sot_tui.command_types.events import EventTopic
from tests.support.e2e.terminal import Terminal
from tests.support.polling import DEADLINE_SECS, until
from tests.support.programs import require_program
from tests.support.second_machine import OtherMachine
from tests.system.live import agent_setup

PATIENCE_SECS = 3 * DEADLINE_SECS
"""One step may have to wait for several real agents to start."""
_UV_SETTINGS = """\
offline = true
no-index = true
find-links = ["{libraries}"]
cache-dir = "{libraries}/cache"
"""


def pack_libraries(folder, package="sot-tui", extras=()):
    """Make wheels of the installed libraries that a package needs, so that uv needs no index."""
    for requirement in map(Requirement, metadata.requires(package) or ()):
        marker = requirement.marker
        if marker and not any(marker.evaluate({"extra": extra}) for extra in ("", *extras)):
            continue
        library = metadata.distribution(requirement.name)
        tag = library.read_text("WHEEL").rpartition("Tag: ")[2].split()[0]
        name = library.name.lower().replace("-", "_")
        with zipfile.ZipFile(folder / f"{name}-{library.version}-{tag}.whl", "w", strict_timestamps=False) as wheel:
            for file in library.files:
                if file.parts[0] != ".." and file.suffix != ".pyc":
                    wheel.write(file.locate(), file)
        pack_libraries(folder, requirement.name, requirement.extras)


class Computer(OtherMachine):
    """An account with uv, Claude Code and Codex, whose user works on the project `~/shop`."""

    def __init__(self, folder, name, libraries):
        super().__init__(folder, name)
        self.project = self.home / "shop"
        self.commands = self.home / ".local/bin"
        self.commands.mkdir(parents=True)
        (self.commands / "uv").symlink_to(require_program("uv"))
        (self.commands / "python3").symlink_to(os.path.realpath(sys.executable))
        folders = [path for path in os.environ["PATH"].split(":") if path != os.path.dirname(sys.executable)]
        self.set_login(PATH=":".join([str(self.commands), *folders]), SHELL="/bin/bash", GIT_CONFIG_NOSYSTEM="1")
        self.write(".profile", f"PATH={shlex.quote(self.env['PATH'])}\n")
        self.write(".gitconfig", "[user]\nname = Test\nemail = test@example.org\n")
        self.write("../config/uv/uv.toml", _UV_SETTINGS.format(libraries=libraries))

    def write(self, name, text):
        path = self.home / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text if isinstance(text, str) else json.dumps(text))
        return path

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.switch_off()

    def set_up_agents(self, apis):
        for agent, api in apis.items():
            self.set_login(**getattr(agent_setup, agent)(self, api.url, trusted=True))

    def add_project_for_codex(self, name):
        folder = self.home / name
        self.git("init", folder)
        with (self.home / ".codex/config.toml").open("a") as settings:
            settings.write(f'[projects."{folder}"]\ntrust_level = "trusted"\n')
        return folder

    def install(self, wheel):
        """Install or upgrade sot-tui as the guide says."""
        self._run_program("uv", "tool", "install", "--reinstall", wheel)

    def run(self, *args):
        """Run `sot-tui`, and return all that it prints."""
        result = self._run_program("sot-tui", *args)
        return result.stdout + result.stderr

    def git(self, *args):
        return self._run_program("git", *args).stdout

    def do(self, command, **fields):
        outcome = self.run_engine_command(command, **fields)
        assert outcome["good"], outcome

    def read_engine_version(self):
        return self.ask("version.query").get("daemon", {}).get("app_version", "")

    def list_logged_errors(self):
        """Return the crashes, and the failures of the engine's services, which are retried and so easily missed."""
        events = Path(paths.events_log_path(self.env)).read_text().splitlines()
        failures = [line for line in events if line.split()[1] == EventTopic.DUTY.value]
        crashes = Path(crash_log.crash_log_path(self.env))
        return failures + (crashes.read_text().splitlines() if crashes.exists() else [])

    def read_stored_format(self):
        return json.loads(Path(machine_name.machine_name_file_path(self.env)).read_text())["format"]

    def read_lines(self):
        """Return the list's lines by name. This asks the socket, since a command could replace the engine."""
        fleet = self.ask("tui.fleet")
        lines = (*fleet.get("agents", ()), *fleet.get("planned", ()))
        return {line["listed_as"].removeprefix("shop/"): line for line in lines}

    def read_sessions(self, *names):
        """Return the process and the conversation of each of these agents."""

        def read_session(name):
            session = self.read_lines().get(name, {}).get("session")
            return session and session["pid"] and (session["pid"], session["session_id"])

        return {name: self.until(partial(read_session, name)) for name in names}

    def until(self, condition):
        return until(condition, self._describe, PATIENCE_SECS)

    def wait_for(self, name, **values):
        """Wait until a line of the list has these values, and return it."""

        def find_line():
            line = self.read_lines().get(name, {})
            return line.items() >= values.items() and line

        return until(find_line, lambda: f"{name} never had {values}\n{self._describe()}", PATIENCE_SECS)

    def _describe(self):
        parts = []
        for name, line in self.read_lines().items():
            facts = {key: line.get(key) for key in ("state", "phase", "phase_reason", "summary", "mail", "queue")}
            screen = self.ask("pty.screen", workspace_id=line.get("row") or "").get("lines", ())
            parts += [f"\n{name}: {facts}", *filter(str.strip, screen)]
        return "\n".join(parts)

    def _run_program(self, *command):
        folder = self.project if self.project.exists() else self.home
        result = subprocess.run(
            command, cwd=folder, env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False
        )
        assert result.returncode == 0, result
        return result


class Shell(Terminal):
    """A terminal with a shell in a computer's project."""

    def __init__(self, computer, name):
        self._socket = str(computer.folder / name)
        self._tmux = require_program("tmux")
        variables = [f"{name}={value}" for name, value in computer.env.items()]
        shell = shlex.join(["env", "-i", *variables, "TERM=xterm-256color", "PS1=shell> ", "bash", "--norc"])
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", "160", "-y", "50", "-c", str(computer.project), shell)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.tmux("kill-server")

    def enter(self, command):
        self.wait_for_text("shell>")
        self.press(f"clear; {command}", "Enter")

    def until(self, condition, description, secs=PATIENCE_SECS):
        super().until(condition, description, secs)
