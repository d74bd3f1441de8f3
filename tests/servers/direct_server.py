"""A server without a daemon, for quick tests. Its commands run in this process, and git goes through the fake ssh."""

import os
import subprocess

import pytest

from sot_tui.comm.home import get_current_comm_home
from sot_tui.command_types.copy_values import SurveyQuestion
from sot_tui.command_types.servers import CreateCopy, ReceiveBranch
from sot_tui.git.copies import ProjectCopy
from sot_tui.git.merges.context import MergeContext
from sot_tui.servers import creating, first_copy, links, receiving, sending, surveying
from sot_tui.servers.connection import Server
from tests.worktrees.e2e.test_worktrees import PERSON

_SAVE = 'save() { mkdir -p "$(dirname "$1")"; echo "${2:-text}" >"$1"; git add "$1"; git commit -qm "Save $1"; }\n'


class DirectServer(Server):
    """The machine `atlas`, and the project `shop` with one commit."""

    def __init__(self, machine, folder):
        super().__init__(get_current_comm_home(), machine.name)
        self.machine = machine
        self.project = folder / "shop"
        self.copy = machine.home / "shop"
        self.project.mkdir()
        self.sh("git init -qb main; save README")

    def survey(self, question):
        return surveying.survey_folder(self.home, self.machine.env, question, ())

    def run(self, command):
        if isinstance(command, ReceiveBranch):
            context = MergeContext(self.home, lambda: (), None, lambda _: None, "the user")
            return receiving.receive_branch(context, command.update)
        folder = surveying.resolve_folder(command.folder, self.machine.env)
        copy = ProjectCopy(command.home, command.project)
        if isinstance(command, CreateCopy):
            return creating.create_copy(folder, copy, object_format=command.object_format)
        return creating.discard_empty_copy(folder, copy)

    def sh(self, script, at=None):
        """Run a script, by default in the project. `save FILE [TEXT]` commits a file."""
        return subprocess.check_output(["sh", "-ec", _SAVE + script], cwd=at or self.project, text=True).strip()

    def find_branch(self, name="main"):
        return sending.find_branch(str(self.project), name)

    def find_link(self):
        return links.find_link_of_project(os.environ, self.find_branch().project, self.name)

    def locate_copy(self):
        return first_copy.locate_copy(self, self.find_branch())

    def count_unsent(self, name="main"):
        return first_copy.count_unsent_commits(self.find_branch(name), self.survey(SurveyQuestion("~/shop", name)))

    def send(self, name="main", **options):
        """Send a branch as a plan does."""
        proposal = self.locate_copy()
        if proposal.is_ready:
            sending.send_branch(self, self.find_link(), self.find_branch(name), **options)
        else:
            first_copy.create_copy(self, self.find_branch(name), proposal.folder)

    def has_arrived(self, name="main"):
        """Return whether the copy has the branch, with all of its objects and a clean checkout."""
        there = f"git rev-list --objects --quiet {name}; git status --porcelain; git rev-parse {name}"
        return self.sh(there, at=self.copy) == self.find_branch(name).commit

    def put_program(self, name, script):
        """Put a shell script first on the PATH that ssh gives."""
        path = self.machine.home / "bin" / name
        path.parent.mkdir(exist_ok=True)
        path.write_text(f"#!/bin/sh\n{script}\n")
        path.chmod(0o755)
        self.machine.set_login(PATH=f"{path.parent}:{self.machine.env['PATH']}")


@pytest.fixture
def server(other_machines, tmp_path, monkeypatch):
    for name, value in PERSON.items():
        monkeypatch.setenv(name, value)
    return DirectServer(other_machines.add("atlas"), tmp_path)
