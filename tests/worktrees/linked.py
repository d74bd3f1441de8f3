"""A cheap linked worktree for tests that call the worktree code directly."""

import json
import os
import subprocess
from contextlib import contextmanager

import pytest

from sot_tui.comm import registry
from sot_tui.comm.home import CommHome
from sot_tui.git import remove_worktree, repos, runner, worktree_journal
from sot_tui.git.branches import base_branch
from sot_tui.git.worktree_journal import REMOVAL, WorktreeJournalEntry, lock_journal
from sot_tui.git.worktrees import WorktreeOrigin
from tests.support.fake_system import JumpingClock


class LinkedWorktree:
    """The worktree `name` of the repository `shop`, marked as `worktree-new` would mark it."""

    def __init__(self, shop, name="a", base="main"):
        self.shop = shop
        self.main = str(shop.top)
        self.branch = f"wt/{name}"
        self.folder = shop.parent / "worktrees" / f"shop-wt-{name}"
        self.path = str(self.folder)
        self.git_folder = shop.top / ".git/worktrees" / self.folder.name
        self.start = shop.sh(f"git worktree add -qb {self.branch} {self.path} {base}; git rev-parse {base}")
        base_branch.write_worktree_origin(str(self.git_folder), WorktreeOrigin(base, self.start))
        self.home = CommHome(os.environ["SOT_COMM_HOME"], clock=JumpingClock())

    def sh(self, script):
        return self.shop.sh(script, at=self.folder)

    def write(self, files):
        write_files(self.folder, files)

    def configure(self, **settings):
        with (self.shop.top / ".git/config").open("a") as config:
            config.writelines(f'[sot-tui]\n{key} = "{value}"\n' for key, value in settings.items())

    def find(self):
        """Return the repository, and its entry for this worktree."""
        repo = repos.find_repository(self.main)
        return repo, next(tree for tree in repo.linked if tree.path == self.path)

    def read_state(self):
        """Return the repository, and this worktree's state."""
        repo, tree = self.find()
        self.register({})
        sessions = registry.read_registry(self.home)
        return repo, remove_worktree.read_worktree_state_for_removal(repo, tree, sessions, self.home.clock.now())

    def register(self, agents):
        os.makedirs(self.home.path, mode=0o700, exist_ok=True)
        with open(self.home.registry_path, "w") as file:
            json.dump({"protocol_version": 1, "agents": agents}, file)

    def list_saved_commits(self):
        return self.shop.sh("git for-each-ref --format='%(objectname)' refs/sot-tui").split()


def write_files(folder, files):
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


@contextmanager
def process_in(folder, **environ):
    pipe = subprocess.PIPE
    with subprocess.Popen(["cat"], bufsize=0, cwd=folder, stdin=pipe, stdout=pipe, env=os.environ | environ) as process:
        process.stdin.write(b"\n")
        process.stdout.read(1)  # it has finished starting
        yield process.pid


@contextmanager
def typing_in_terminal(text):
    """Make standard input a terminal in which `text` has been typed."""
    outer, inner = os.openpty()
    saved = os.dup(0)
    try:
        os.write(outer, text)
        os.dup2(inner, 0)
        yield
    finally:
        os.dup2(saved, 0)
        for descriptor in (saved, inner, outer):
            os.close(descriptor)


def fail_git(monkeypatch, *words, before=lambda: None):
    """Make each git command that has all of `words` call `before` and fail."""
    run = runner.run_git

    def run_or_fail(folder, *args, **options):
        if not set(words) <= set(args):
            return run(folder, *args, **options)
        before()
        return runner.GitResult(ok=False, out=b"", error="disk error")

    monkeypatch.setattr(runner, "run_git", run_or_fail)


@pytest.fixture
def tree(shop, monkeypatch):
    monkeypatch.setenv("SHELL", "/bin/sh")
    for name in ("VIRTUAL_ENV", "CONDA_PREFIX", "DIRENV_DIR"):
        monkeypatch.delenv(name, raising=False)
    return LinkedWorktree(shop)


@contextmanager
def typing(answer):
    """Give standard input these bytes, and then its end."""
    saved = os.dup(0)
    (reader, writer) = os.pipe()
    os.write(writer, answer)
    os.close(writer)
    os.dup2(reader, 0)
    try:
        yield
    finally:
        os.dup2(saved, 0)
        os.close(saved)
        os.close(reader)


def interrupt(tree, operation=REMOVAL, commit="", disposable=()):
    """Leave the record of an unfinished operation, and return the repository."""
    repo = repos.find_repository(tree.main)
    with lock_journal(repo, "a") as journal:
        journal.begin_operation(WorktreeJournalEntry(operation, "wt/a", commit or tree.start, disposable))
    return repo


def list_unfinished(top):
    return worktree_journal.list_journaled_worktree_names(f"{top}/.git")
