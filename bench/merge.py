"""`sot-tui merge` beside plain git, in a repository of 10,000 files (`FILES=50000` takes minutes).

Each round merges one commit into a target that has moved, so git makes a real merge commit. The check is `true`, so the
result is checked out and the check is started, but takes no time. The first merge, which creates the scratch worktree,
is a warm-up. For checked work, a check of two seconds passes beforehand, as it does at a turn's end.
"""

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from itertools import count
from pathlib import Path

from bench.shared.fleets import COMMAND, IDLE, SimulatedAgents
from bench.shared.measure import Figure

_ROUNDS = 3
_RACY_SECS = 1.1
"""Git rereads files that are as new as its index, so new checkouts are left to age for this long."""
_numbers = count()
_SLOW_CHECK = "sleep 2"
_CHECK_TURN = """\
import sys
from sot_tui.comm.home import get_current_comm_home
from sot_tui.git.checks.run import TurnCheck
from sot_tui.git.checks.values import CheckDetails
from sot_tui.git.merges.context import MergeContext
from sot_tui.git.working_copy import question, values
question.save_answer(sys.argv[1], values.ProjectRecipe(check=sys.argv[2]))
context = MergeContext(get_current_comm_home(), list, print, len)
sys.exit(TurnCheck(context, sys.argv[1], CheckDetails(), 600).run(reuse_pass=True).check.summary or 0)
"""


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the time of a merge beside the same steps in plain git, and beside an unchecked `git merge`."""
    files = int(os.environ.get("FILES", "10000"))
    project = _MergeRepository(folder, files)
    name = f"merge, {files:,} files"
    ours = project.merge_with_sot_tui
    yield Figure(name, ours, project.merge_by_hand, 1, "", rounds=_ROUNDS, peer="the same steps in git")
    yield Figure(
        f"{name}, beside an unchecked one", ours, project.merge_unchecked, 1, "", rounds=_ROUNDS, peer="git merge"
    )
    name = f"merge of checked work, {files:,} files"
    checked = project.merge_checked_work
    unchecked = project.merge_without_check
    yield Figure(name, checked, unchecked, 1, "", rounds=_ROUNDS, peer="merge --no-check")
    yield Figure(
        f"{name}: time added", lambda: max(0.0, checked() - unchecked()), None, 1, "<= 1000 ms", rounds=_ROUNDS
    )


class _MergeRepository:
    def __init__(self, folder: Path, files: int) -> None:
        self._fleet = SimulatedAgents(folder, 1)
        self._environ = self._fleet.environ | {
            f"GIT_{role}_{field}": "bench" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")
        }
        self._main = folder / "main"
        self._agent = folder / "agent"
        self._spare = folder / "spare"
        self._git(folder, "init", "-b", "main", "main")
        start = "blob\nmark :1\ndata 2\nx\n\ncommit refs/heads/main\ncommitter B <b@example.com> 0 +0000\ndata 0\n"
        listing = "".join(f"M 644 :1 src/{number // 100}/{number}.py\n" for number in range(files))
        self._git(self._main, "fast-import", stdin=start + listing)
        self._git(self._main, "reset", "--hard")
        self._git(self._main, "config", "sot-tui.check", "true")
        self._git(self._main, "worktree", "add", "-b", "work", str(self._agent), "main")
        self._git(self._main, "worktree", "add", "--detach", str(self._spare))
        self._fleet.update_entries({self._fleet.handles[0]: IDLE | {"root": str(self._agent)}})
        self.merge_with_sot_tui()
        time.sleep(_RACY_SECS)
        self.merge_with_sot_tui()

    def merge_with_sot_tui(self) -> float:
        self._add_commits()
        return self._time_merge()

    def merge_without_check(self) -> float:
        self._add_commits()
        return self._time_merge("--no-check")

    def merge_checked_work(self) -> float:
        self._add_commits()
        subprocess.run([sys.executable, "-c", _CHECK_TURN, self._agent, _SLOW_CHECK], env=self._environ, check=True)
        secs = self._time_merge()
        self._git(self._main, "config", "sot-tui.check", "true")
        return secs

    def _time_merge(self, *options: str) -> float:
        began = time.perf_counter()
        command = [COMMAND, "merge", f"@{self._fleet.handles[0]}", "--keep", "--yes", *options]
        subprocess.run(command, env=self._environ, check=True, capture_output=True)
        return time.perf_counter() - began

    def merge_by_hand(self) -> float:
        """Look for forgotten files, merge in a clean spare worktree, check there, and fast-forward the target."""
        began = self._add_commits()
        self._git(self._agent, "status", "--porcelain")
        self._git(self._spare, "reset", "--hard", "main")
        self._git(self._spare, "clean", "-fdx")
        self._git(self._spare, "merge", "--no-edit", "work")
        subprocess.run(["/bin/sh", "-c", "true"], cwd=self._spare, check=True)
        self._git(self._main, "merge", "--ff-only", self._git(self._spare, "rev-parse", "HEAD"))
        return time.perf_counter() - began

    def merge_unchecked(self) -> float:
        began = self._add_commits()
        self._git(self._main, "merge", "--no-edit", "work")
        return time.perf_counter() - began

    def _add_commits(self) -> float:
        """Commit on the branch and on the target, and return the time at which that was done."""
        for tree in (self._agent, self._main):
            name = f"src/0/new{next(_numbers)}.py"
            (tree / name).write_text(f"{name}\n")
            self._git(tree, "add", name)
            self._git(tree, "commit", "-m", name)
        return time.perf_counter()

    def _git(self, cwd: Path, *arguments: str, stdin: str = "") -> str:
        result = subprocess.run(
            ["git", *arguments], cwd=cwd, input=stdin, env=self._environ, check=True, capture_output=True, text=True
        )
        return result.stdout.strip()
