"""A user who decides through a real daemon's socket, and a colleague with a clone of the project's remote."""

import json

from sot_tui.git import changes, new_worktree
from sot_tui.git.branches import stacked
from sot_tui.git.merges import uncommitted
from tests.merges.project import LONG_AGO
from tests.merges.queue_driver import wait_until_listed
from tests.pulls.local_github import git


def start_task(project, name, after=None):
    """Make a task's worktree. A follower starts from all the files of the task before it, as a planned one does."""
    if after is None:
        new_worktree.create_worktree(str(project.work), name)
    else:
        below = str(project.tree(after))
        start = project.tip(f"wt/{after}")
        files = uncommitted.read_uncommitted_files(below).names
        if files:
            start = stacked.create_snapshot(below, start, uncommitted.write_tree(below, files))
        new_worktree.create_worktree(str(project.work), name, f"wt/{after}", stack_on=start)
    project.register_agent(name, last_seen=LONG_AGO)
    return project.tree(name)


def start_chain(project, names, *, commits=True):
    """Start tasks that follow one another. Each writes a file of its name."""
    for after, name in zip((None, *names), names, strict=False):
        write = project.save if commits else project.write
        write(start_task(project, name, after), {name: f"{name}\n"})


def list_files(project, commit="main"):
    return sorted(set(project.git("ls-tree", "-r", "--name-only", commit).split()) - {".gitignore", "one"})


def read_phases(project):
    return {agent["handle"]: agent["phase"] for agent in json.loads(project.run("list", "--json")[0])["agents"]}


class User:
    def __init__(self, project, machine):
        self._project = project
        self._machine = machine
        self.handles = {}
        """The agents' handles by the names of their tasks, where the two differ."""

    def accept(self, *names):
        for name in names:
            status = changes.read_git_snapshot(str(self._project.tree(name))).to_git_status_summary()
            self._decide("accept_task", name, version=status.work_version)

    def reject(self, name):
        self._decide("reject_task", name)

    def reopen(self, name):
        self._decide("reopen_task", name)

    def unblock(self, name):
        return self._machine.run_engine_command("unblock_task", agent=self._get_handle(name))

    def go_on(self, name, *others, without=()):
        agent, *predecessors = map(self._get_handle, (name, *others))
        unwanted = list(map(self._get_handle, without))
        wait_until_listed(self._machine, agent, *predecessors)
        return self._machine.run_engine_command(
            "follow_tasks", agent=agent, predecessors=predecessors, without=unwanted
        )

    def _get_handle(self, name):
        return self.handles.get(name, name)

    def _decide(self, command, name, **fields):
        agent = self._get_handle(name)
        wait_until_listed(self._machine, agent)
        outcome = self._machine.run_engine_command(command, agent=agent, **fields)
        assert outcome["good"], outcome


class Colleague:
    """Gives the project a remote that is only git, and does there what a reviewer and a forge would."""

    def __init__(self, project, folder, target="main"):
        self.remote = folder / "origin.git"
        self.clone = folder / "colleague"
        self._project = project
        self._target = target
        git(folder, "clone", "-q", "--bare", project.work, self.remote)
        git(project.work, "remote", "add", "origin", self.remote)
        git(project.work, "fetch", "-q")
        git(folder, "clone", "-q", self.remote, self.clone)

    @property
    def branch(self):
        """The branch of the one open request, or ""."""
        return git(self.remote, "for-each-ref", "--format=%(refname:short)", "refs/heads/tasks")

    def git(self, *args):
        return git(self.clone, *args)

    def check_out(self, branch):
        self.git("fetch", "-q", "--prune")
        self.git("checkout", "-q", "-B", branch, f"origin/{branch}")

    def push(self):
        self.git("push", "-q", "--force", "origin", "HEAD")

    def commit(self, branch, files):
        self.check_out(branch)
        self._project.save(self.clone, files)
        self.push()

    def update_branch(self, how, by_hand=None):
        """Bring the target into the request's branch by `merge` or `rebase`, with these files edited on the way."""
        self.check_out(self.branch)
        self.git(how, "-Xours", f"origin/{self._target}")
        if by_hand:
            self._project.write(self.clone, by_hand)
            self.git("add", "--all")
            self.git("commit", "-q", "--amend", "--no-edit")
        self.push()

    def take_out(self, path):
        """Revert the request's commit that adds a file."""
        self.check_out(self.branch)
        self.git("revert", "--no-edit", self.git("log", "-1", "--format=%H", "--", path))
        self.push()

    def merge_request(self, how, *, deletes_branch=True):
        branch = self.branch
        self.check_out(branch)
        if how == "rebase":
            self.git("rebase", "--force-rebase", f"origin/{self._target}")
        self.check_out(self._target)
        if how == "squash":
            messages = self.git("log", "--reverse", "--format=%B", f"..{branch}")
            self.git("merge", "--squash", branch)
            self.git("commit", "--allow-empty", "-qm", messages)
        else:
            self.git("merge", "--ff-only" if how == "rebase" else "--no-ff", branch)
        self.push()
        if deletes_branch:
            self.delete_branch()

    def delete_branch(self):
        self.git("push", "-q", "origin", f":{self.branch}")
