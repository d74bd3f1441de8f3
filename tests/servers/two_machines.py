"""A laptop with the project `shop`, and the server `atlas`, whose agent runs each task as a shell command."""

import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from tests.planned.night import CHECK, Night, git
from tests.support.forking import preloaded
from tests.support.polling import until

CUTS = [
    pytest.param("reply", 1, 4, marks=pytest.mark.stress),
    pytest.param("request", 3, 4, marks=pytest.mark.stress),
    pytest.param("request", 1, 1, marks=[pytest.mark.torture, pytest.mark.daemon]),
    pytest.param("reply", 1, 1, marks=[pytest.mark.torture, pytest.mark.daemon]),
]
"""The side that a cut loses, the first step that is cut, and the distance to the next. All steps take ten minutes."""


def run_in_project(night, project, *args):
    command = [night.machine.commands / "sot-tui", *args]
    return preloaded.run(command, cwd=project, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)


class TwoMachines:
    def __init__(self, night, atlas):
        self.night = night
        self.atlas = atlas
        self.project = night.project
        self.copy = atlas.home / "shop"
        agent = atlas.home / ".local/bin/claude"
        agent.parent.mkdir(parents=True)
        agent.write_text((night.machine.home / ".local/bin/claude").read_text())
        agent.chmod(0o755)
        (atlas.home / "heard").touch()
        (atlas.home / ".profile").write_text(f"PATH={agent.parent}:{atlas.env['PATH']}\n")
        atlas.set_login(PATH=f"{agent.parent}:{atlas.env['PATH']}")
        atlas.start()
        self.there = Night.__new__(Night)
        """Watches the server's tasks."""
        self.there.machine = atlas

    def run(self, *args, code=0):
        """Run `sot-tui` in the laptop's project, and return all that it prints. With `code=None`, any code is fine."""
        result = run_in_project(self.night, self.project, *args)
        assert code in {None, result.returncode}, result
        assert "internal error" not in result.stderr, result
        return result.stdout + result.stderr

    def ask(self, command, **fields):
        """Run a dashboard's command about the project and atlas."""
        return self.night.machine.run_engine_command(command, root=str(self.project), machine="atlas", **fields)

    def commit(self, name, text="text\n", at=None):
        folder = at or self.project
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_text(text)
        git(folder, "add", name)
        git(folder, "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-qm", f"Add {name}")

    def send_project(self):
        """Create the copy, and approve a check there."""
        assert self.ask("send_project", folder="~/shop")["good"]
        answer = {"check": CHECK}
        assert self.atlas.run_engine_command("save_project_settings", folder=str(self.copy), answer=answer)["good"]

    def delete_copy(self):
        # The server's daemon may still be writing git objects. A rename takes the whole copy away in one step.
        doomed = self.copy.rename(self.atlas.folder / "deleted")
        shutil.rmtree(doomed, ignore_errors=True)

    def write_list(self, *names):
        (self.project / "TODO.md").write_text("".join(f"- [ ] touch {name}\n" for name in names))

    def plan(self, *options, code=0):
        return self.run("--on", "atlas", "spawn", "--tasks", "TODO.md", *options, code=code)

    def finish_night(self, *names):
        """Plan a list whose tasks each create one file, and wait until they have passed."""
        if not self.copy.exists():
            self.send_project()
        self.write_list(*names)
        source = {"text": (self.project / "TODO.md").read_text(), "path": str(self.project / "TODO.md")}
        planned = self.ask("plan_tasks", tasks=[], source=source)  # the command's preview costs two more connections
        assert planned["good"], planned
        self.there.wait_for(**{f"touch-{name}": "passed" for name in names})

    def offer(self):
        """Land the passed tasks on the server alone."""
        self.atlas.project = self.copy
        return self.atlas.run("merge", "--passed")

    def merge(self, *options, code=0):
        return self.run("--on", "atlas", "merge", *options, code=code)

    def wait_for_phases(self, *phases):
        def list_phases():
            return [line["phase"] for name, line in self.there.lines().items() if "/" in name]

        until(lambda: list_phases() == list(phases), list_phases)

    def list_worktrees(self):
        return sorted(path.name.removeprefix("shop-wt-") for path in self.atlas.home.glob("worktrees/*"))

    def list_files(self, branch="main", at=None):
        return set(git(at or self.project, "ls-tree", "--name-only", branch).split()) - {".gitignore"}

    def get_tip(self, branch="main", at=None):
        return git(at or self.project, "rev-parse", branch).strip()

    def cut_link_at(self, step, side, containing=""):
        """Break one connection at the `step`th request or transfer from now, and lose its `request` or its `reply`.

        Only those that have the text `containing` are counted.
        """
        (self.atlas.folder / "cut").write_text(f"{step} {side} {containing}")
        script = Path(__file__).with_name("cutting_link.py")
        self.atlas.set_login(f'{sys.executable} -IS {script} {self.atlas.folder} "$1"')

    @property
    def was_link_cut(self):
        return not (self.atlas.folder / "cut").exists()
