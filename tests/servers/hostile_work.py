"""A project here, and commits for it such as a server could make. Whatever runs of theirs leaves a marker file."""

import os

from sot_tui.comm.home import CommHome
from sot_tui.git.merges import records, undo
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.merges.pending.offers import Offer
from sot_tui.servers import arrival, moving
from tests.planned.night import git

HOOKS = ("reference-transaction", "post-index-change", "post-checkout", "post-merge", "pre-push", "pre-auto-gc")


class Link(str):
    """The target of a symlink, in place of a file's text."""

    __slots__ = ()


def write_files(folder, files):
    """A script becomes executable, and None deletes a file."""
    for name, text in files.items():
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.unlink(missing_ok=True)
        if isinstance(text, Link):
            path.symlink_to(text)
        elif text is not None:
            path.write_bytes(os.fsencode(text))
            path.chmod(0o755 if text.startswith("#!") else 0o644)


def commit_files(folder, files):
    write_files(folder, files)
    git(folder, "add", "--force", "--", *files)
    git(folder, "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-qm", "Change files")
    return git(folder, "rev-parse", "HEAD").strip()


class Laptop:
    """Takes the steps that follow a fetch, without a daemon. A plain clone stands for the server."""

    def __init__(self, folder):
        self.project = folder / "shop"
        self.server = folder / "server"
        self.markers = folder / "markers"
        self.markers.mkdir()
        self.context = MergeContext(CommHome(str(folder / "comm")), tuple, lambda _: None, lambda _: None)
        git(folder, "init", "-qb", "main", "shop")
        self.commit({"README.md": "shop\n"})

    def commit(self, files):
        commit_files(self.project, files)

    def configure(self, settings):
        for key, value in settings.items():
            git(self.project, "config", key, value)

    def script(self, marker):
        return f"#!/bin/sh\n: > '{self.markers}/{marker}'\n"

    @property
    def ran(self):
        return sorted(path.name for path in self.markers.iterdir())

    def receive(self, *commits):
        """Fetch a commit for each set of files, and return what the user is shown."""
        git(self.project.parent, "clone", "-q", "shop", "server")
        for files in commits:
            new = commit_files(self.server, files)
        git(self.project, "fetch", "-q", str(self.server), f"main:refs/sot-tui/incoming/{new}")
        self.offer = Offer("/copy", "box", "main", git(self.project, "rev-parse", "main").strip(), new, 0.0, ())
        return arrival.describe_arrival(str(self.project), "Land", self.offer, self.inspect())

    def inspect(self, branch="main"):
        return moving.inspect_checkout(self.context, str(self.project), branch, self.offer, is_new=branch != "main")

    def land(self, branch="main"):
        state = self.inspect(branch)
        assert state.blocker == ""
        new = self.offer.new
        record = records.MergeRecord(
            "id", "", "the user", "merge", "", new, "", branch, self.offer.old, new, machine="atlas"
        )
        records.add_merge_records(self.context.home, str(self.project / ".git"), [record])
        moving.move_branch(str(self.project), record, state.folder, is_new=branch != "main")

    def undo(self):
        return undo.execute_undo(self.context, undo.plan_undo(self.context.home, str(self.project), ()))
