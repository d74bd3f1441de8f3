"""A dashboard on 30 worktrees of a 50,000-file repository: idle cost, git summary, a long diff, and GitHub calls.

To save a minute of setting up, 29 of the worktrees are sparse. The one that is measured has all its files. Four of the
others conflict with each other, so the figures at rest include the conflict forecast.
"""

import os
import subprocess
import time
from collections.abc import Iterator
from functools import partial
from itertools import count
from pathlib import Path

from bench.idle import wait_until_no_child_ends
from bench.shared.fleets import COMMAND, IDLE, SimulatedAgents
from bench.shared.measure import Figure, require_kernel_file
from bench.shared.pane import Pane

_WORKTREES = 30
_FILES = 50_000
_LINES = 10_000
_ROUNDS = 5
_CONFLICTING = 4
_numbers = count(10)
"""Line counts that are small enough for the list and the pane to show them in full."""


def figures(folder: Path) -> Iterator[Figure]:
    require_kernel_file("/proc/self/schedstat")
    fleet = SimulatedAgents(folder, _WORKTREES)
    trees = _create_worktrees(fleet)
    fleet.update_entries({name: IDLE | {"root": str(tree)} for name, tree in zip(fleet.handles, trees, strict=True)})
    (folder / "gh").write_text(f'#!/bin/sh\nprintf x >> "{folder}/gh-calls"; echo []\n')
    (folder / "gh").chmod(0o755)
    (folder / "gh-calls").touch()
    for tree in trees[-_CONFLICTING:]:
        (tree / "src/0/1.py").write_text(f"{tree.name}\n")
    for number, tree in enumerate(trees[:2]):  # unmerged work keeps them side by side at the top of the list
        (tree / f"src/0/{2 + number}.py").write_text("\n")
    environ = fleet.environ | {"PATH": f"{folder}:{fleet.environ['PATH']}"}
    environ["GIT_TRACE"] = str(folder / "git-trace")
    with Pane([COMMAND], environ, str(folder)) as pane:
        pane.wait_for("conflicts")
        wait_until_no_child_ends(pane)
        forks = partial(float, _count_git_processes_at_rest(pane, folder / "git-trace"))
        yield Figure("git started in 10 s at rest, with conflicts predicted", forks, None, 1, "<= 0 forks", rounds=2)
        pane.press(b"g")
        summary = partial(_time_git_summary, pane, trees[0])
        diff = partial(_time_diff, pane, trees[0])
        yield Figure("selection to fresh facts, 50,000 files", summary, None, 1, "<= 300 ms", rounds=_ROUNDS)
        yield Figure("f to a diff of 10,000 lines, 50,000 files", diff, None, 1, "<= 300 ms", rounds=_ROUNDS)
        gh_calls_per_minute = os.path.getsize(folder / "gh-calls") / ((time.perf_counter() - pane.started_at) // 60 + 1)
        yield Figure("gh started meanwhile, each minute", lambda: gh_calls_per_minute, None, 1, "<= 1 forks", rounds=2)


def _create_worktrees(fleet: SimulatedAgents) -> list[Path]:
    def git(cwd: Path, *arguments: str, stdin: str = "") -> None:
        subprocess.run(
            ["git", *arguments], cwd=cwd, input=stdin.encode(), env=fleet.environ, check=True, capture_output=True
        )

    main = fleet.folder / "main"
    trees = [fleet.folder / f"w{number}" for number in range(_WORKTREES)]
    git(fleet.folder, "init", "--bare", "-b", "main", "main")
    start = "blob\nmark :1\ndata 0\ncommit refs/heads/main\ncommitter B <b@example.com> 0 +0000\ndata 0\n"
    git(
        main,
        "fast-import",
        stdin=start + "".join(f"M 644 :1 src/{number // 100}/{number}.py\n" for number in range(_FILES)),
    )
    git(main, "worktree", "add", str(trees[0]))
    for tree in trees[1:]:
        git(main, "worktree", "add", "--no-checkout", str(tree))
        git(tree, "sparse-checkout", "set", "--cone", "--sparse-index", "src/0")
        git(tree, "checkout")
    git(trees[0], "status")
    return trees


def _count_git_processes_at_rest(pane: Pane, trace: Path) -> float:
    before = trace.read_text().count("built-in: git")
    pane.drain(10)
    return trace.read_text().count("built-in: git") - before


def _time_key(pane: Pane, key: bytes, pattern: str) -> float:
    wait_until_no_child_ends(pane, 0.3)
    pane.discard_output()
    began = time.perf_counter()
    pane.press(key)
    return pane.wait_for(pattern) - began


def _time_git_summary(pane: Pane, tree: Path) -> float:
    _time_key(pane, b"j", "▌. (w1 +)?Project-0001")
    (tree / "src/0/0.py").write_text("x\n" * (lines := next(_numbers)))
    return _time_key(pane, b"k", rf"\+{lines + 1}")


def _time_diff(pane: Pane, tree: Path) -> float:
    number = next(_numbers)
    (tree / "src/0/0.py").write_text("".join(f"v{number} = f({line}, 'text')\n" for line in range(_LINES // 2)))
    seconds = _time_key(pane, b"f", rf"\+{_LINES // 2}(?s:.*) - [vx]| \+ v{number}")
    _time_key(pane, b"\x1b", "Inactive")
    return seconds
