"""Real git repositories for the review tests, and a fake `gh`."""

import os
import subprocess
from contextlib import asynccontextmanager
from types import SimpleNamespace

from sot_tui.git import diff
from sot_tui.git.reviews.objects import ReviewDiffReader
from sot_tui.git.reviews.store import ReviewStore
from sot_tui.git.reviews.values import DiffRange, ReviewedVersion
from tests.support.screens.real_engine import joined_dashboard, put_entries

CODE = "".join(f"value_{number} = {number}\n" for number in range(1, 41))
GIT = ["git", "-c", "user.name=T", "-c", "user.email=t@example.com", "-c", "protocol.file.allow=always"]


def git(folder, *args, check=True):
    return subprocess.run([*GIT, *args], cwd=folder, capture_output=True, text=True, check=check).stdout.strip()


def commit(folder, /, **files):
    for name, text in files.items():
        (folder / f"{name}.py").write_text(text)
    git(folder, "add", "-A")
    git(folder, "commit", "-m", "Work")


def repository(folder):
    """Create a repository on the branch `work`, at the same commit as `main`."""
    folder.mkdir()
    git(folder, "init", "-b", "main", "--template=")
    commit(folder, cart=CODE)
    git(folder, "checkout", "-b", "work")
    return folder


def worktree(repo, name):
    """Return a new linked worktree on the branch `name`, and put the main worktree on `main`."""
    git(repo, "checkout", "main")
    git(repo, "worktree", "add", "-B", name, str(repo.parent / name), "main")
    return repo.parent / name


def review_folder(folder, diff_range=DiffRange.SINCE_SEEN, *, writes=True):
    """Review a folder as the changes screen does, and with `writes` record it as seen."""
    reader = ReviewDiffReader(os.environ, writes=writes)
    store = ReviewStore(os.environ, str(folder))
    snapshot = reader.take_snapshot(str(folder))
    review = reader.build_diff(snapshot, diff_range, store.load_last_reviewed_version())
    if writes:
        store.save_last_reviewed_version(ReviewedVersion(snapshot.tree, snapshot.fork, snapshot.work_tree.branch))
    reader.close()
    return SimpleNamespace(
        snapshot=snapshot,
        note=review.note,
        entries={entry.file.path: entry for entry in review.files},
        files=[entry.file for entry in review.files],
        rows={entry.file.path: diff.parse_patches(entry.file, entry.patches) for entry in review.files},
    )


def file_stats(review):
    return {file.path: (file.status, file.note, file.added, file.removed) for file in review.files}


async def wait_for_texts(opened, *texts):
    await opened.until(lambda: all(text in opened.screen_text() for text in texts), str(texts))


@asynccontextmanager
async def open_review(comm_home, repo, size=(120, 40), branch="work"):
    put_entries(comm_home, shop={"root": str(repo), "state": "idle"})
    async with joined_dashboard(comm_home, size) as opened:
        opened.nav.select("shop")
        await opened.pilot.press("f")
        await wait_for_texts(opened, f"{branch} · ")
        yield opened


def files_below(folder):
    """Git's maintenance may still hold its lock in the background after a commit, so that file is left out."""
    files = (path for path in folder.rglob("*") if path.name != "maintenance.lock" and path.is_file())
    return {path: (path.stat().st_ino, path.read_bytes()) for path in files}


class FakeGh:
    def __init__(self, folder, monkeypatch):
        folder.mkdir()
        self.folder = folder
        (folder / "calls").touch()
        (folder / "gh").write_text(f'#!/bin/sh\ncd "{folder}"; echo "$*" >> calls; . ./does\n')
        (folder / "gh").chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
        self.set_script("exit 1")

    def set_script(self, script):
        (self.folder / "does").write_text(script)

    @property
    def calls(self):
        return (self.folder / "calls").read_text().splitlines()
