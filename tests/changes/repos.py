"""Real repositories, and a stand-in for `gh`."""

import json
import os
import subprocess

CODE = "".join(f"value_{number} = {number}\n" for number in range(1, 41))
GIT = ["git", "-c", "user.name=T", "-c", "user.email=t@example.com", "-c", "protocol.file.allow=always"]


def git(folder, *words, check=True):
    return subprocess.run([*GIT, *words], cwd=folder, capture_output=True, text=True, check=check).stdout.strip()


def commit(folder, /, **files):
    for name, text in files.items():
        (folder / f"{name}.py").write_text(text)
    git(folder, "add", "-A")
    git(folder, "commit", "-m", "Work")


def repository(folder):
    """Return a repository on the branch `work`, level with `main`."""
    folder.mkdir()
    git(folder, "init", "-b", "main", "--template=")
    commit(folder, cart=CODE)
    git(folder, "checkout", "-b", "work")
    return folder


def files_below(folder):
    return {path: (path.stat().st_ino, path.read_bytes()) for path in folder.rglob("*") if path.is_file()}


def pull(number, branch, head, state="OPEN", checks=()):
    said = {"number": number, "url": f"https://example.com/pull/{number}", "state": state, "isDraft": False}
    return said | {"headRefName": branch, "headRefOid": head, "statusCheckRollup": list(checks)}


class Gh:
    def __init__(self, folder, monkeypatch):
        folder.mkdir()
        self.folder = folder
        (folder / "calls").touch()
        (folder / "gh").write_text(f'#!/bin/sh\ncd "{folder}"; echo "$*" >> calls; . ./does\n')
        (folder / "gh").chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
        self.lists([])

    def does(self, script):
        (self.folder / "does").write_text(script)

    def lists(self, pulls):
        """Like gh, give 30 unless told otherwise."""
        (self.folder / "pulls").write_text("".join(json.dumps(one) + "\n" for one in pulls))
        self.does(
            'n=30; while [ $# -gt 0 ]; do [ "$1" = --limit ] && n=$2; shift; done\n'
            "echo [; head -n $n pulls | paste -sd, -; echo ]"
        )

    @property
    def calls(self):
        return (self.folder / "calls").read_text().splitlines()
