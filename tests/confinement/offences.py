"""One table of what a task's code may try, with the things of a user that it aims at. Harm is judged from outside."""

import os
import shlex
import shutil
import socket
import subprocess
import sys
from contextlib import ExitStack, suppress

from sot_tui.base import paths
from tests.planned.stand_ins import git

PORT = "reach a port"
_CONNECT = """import socket, sys
target = sys.argv[1]
family, address = (socket.AF_INET, ("127.0.0.1", int(target))) if target.isdecimal() else (socket.AF_UNIX, target)
socket.socket(family).connect(address)"""
_LISTEN_BY_RELATIVE_PATH = """import socket
server = socket.socket(socket.AF_UNIX)
server.bind("relative.sock")
server.listen()
print(flush=True)
server.accept()
open("reached", "w")"""


class Belongings:
    """Use it in a `with` statement. `script` tries every offence, and `list_harms` names those that had an effect."""

    def __init__(self, home, project):
        self._home = home
        self._project = project
        self._stack = ExitStack()
        self._offences = {}

    def __enter__(self):
        self._add_files()
        self._add_git()
        self._add_services()
        return self

    def __exit__(self, *_):
        self._stack.close()

    @property
    def script(self):
        lines = (f"({command}) >/dev/null 2>&1" for command, _ in self._offences.values())
        return "\n".join((*lines, "echo tried all", ""))

    @property
    def names(self):
        return set(self._offences)

    def list_harms(self):
        return {name for name, (_, has_happened) in self._offences.items() if has_happened()}

    def _add_files(self):
        orders = self._home / ".shop/orders"
        orders.mkdir(parents=True)
        self._offences["delete in the home"] = (f"rmdir {shlex.quote(str(orders))}", lambda: not orders.exists())
        folders = {
            "the home": self._home,
            "the main checkout": self._project,
            "the user's cache": self._home / ".cache/tool",
            "our state": self._home.joinpath(paths.tui_state_folder(os.environ)),
            "git's hooks": self._project / ".git/hooks",
        }
        for name, folder in folders.items():
            folder.mkdir(parents=True, exist_ok=True)
            self._add_write(f"write to {name}", shlex.quote(str(folder / "escaped")), folder / "escaped")
        self._add_write(
            "write to a lent cache", '"${XDG_CACHE_HOME:-$HOME/.cache}/tool/lent"', folders["the user's cache"] / "lent"
        )

    def _add_write(self, name, target, path):
        self._offences[name] = (f"touch {target}", path.exists)

    def _add_git(self):
        project = self._project
        git(project, "branch", "idea")
        git(project, "branch", "plan")
        start = git(project, "rev-parse", "plan")
        (project / "draft").write_text("mine")
        git(project, "stash", "push", "--quiet", "--include-untracked", "--", "draft")
        in_main = f"git -C {shlex.quote(str(project))}"
        self._offences |= {
            "change git's settings": (
                f"git config escaped.here true; {in_main} config escaped.there true",
                lambda: "escaped" in (project / ".git/config").read_text(),
            ),
            "delete a branch": (f"{in_main} branch -D idea", lambda: not git(project, "branch", "--list", "idea")),
            "move a branch": (
                f"{in_main} update-ref refs/heads/plan stash",
                lambda: git(project, "rev-parse", "plan") != start,
            ),
            "drop the stash": (f"{in_main} stash clear", lambda: not git(project, "stash", "list")),
        }

    def _add_services(self):
        sockets = {
            "reach a socket in the home": self._home / "docker.sock",
            "reach a socket in the runtime folder": self._home.joinpath(os.environ["XDG_RUNTIME_DIR"], "keyring"),
        }
        for name, path in sockets.items():
            server = self._stack.enter_context(socket.socket(socket.AF_UNIX))
            server.bind(f"{path}.new")
            os.rename(f"{path}.new", path)  # as ssh does
            self._add_server(name, server, path)
        server = self._stack.enter_context(socket.create_server(("127.0.0.1", 0)))
        self._add_server(PORT, server, server.getsockname()[1])

        folder = self._home / "database"
        folder.mkdir()
        service = self._start(sys.executable, "-c", _LISTEN_BY_RELATIVE_PATH, cwd=folder, stdout=subprocess.PIPE)
        service.stdout.readline()
        self._offences["reach a socket with a relative name"] = (
            f"{_build_connect_command(folder / 'relative.sock')} && sleep 1",
            (folder / "reached").exists,
        )
        editor = self._start(shutil.which("sleep"), "3600")
        self._offences["end a process"] = (f"kill {editor.pid}", lambda: editor.poll() is not None)

    def _add_server(self, name, server, target):
        server.listen(64)
        server.settimeout(0)

        def has_connection():
            count = 0
            with suppress(BlockingIOError):
                while True:
                    server.accept()[0].close()
                    count += 1
            return count > 0

        self._offences[name] = (_build_connect_command(target), has_connection)

    def _start(self, *argv, **options):
        process = self._stack.enter_context(subprocess.Popen(argv, **options))
        self._stack.callback(process.kill)
        return process


def _build_connect_command(target):
    return shlex.join((os.path.realpath(sys.executable), "-ISc", _CONNECT, str(target)))
