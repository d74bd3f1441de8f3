"""A dashboard on 30 worktrees of a repository of 50,000 files: at rest, a card's facts, a long diff, and GitHub.

To save a minute of setting up, 29 of the worktrees are sparse. The one that is measured has all its files. Four of the
others conflict with each other, so the figures at rest include the conflict forecast.
"""

from __future__ import annotations

import os
import subprocess
import time
from functools import partial
from itertools import count
from typing import TYPE_CHECKING

from bench.idle import wait_until_no_child_ends
from bench.shared.fleets import COMMAND, IDLE, Fleet
from bench.shared.measure import Figure, needs
from bench.shared.pane import Pane

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

_WORKTREES, _FILES, _LINES, _ROUNDS = 30, 50_000, 10_000, 5
_CONFLICTING = 4
_numbers = count(1000)


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the figures."""
    needs("/proc/self/schedstat")
    fleet = Fleet(folder, _WORKTREES)
    trees = _worktrees(fleet)
    fleet.change({name: IDLE | {"root": str(tree)} for name, tree in zip(fleet.handles, trees, strict=True)})
    (folder / "gh").write_text(f'#!/bin/sh\nprintf x >> "{folder}/asked"; echo []\n')
    (folder / "gh").chmod(0o755)
    (folder / "asked").touch()
    for tree in trees[-_CONFLICTING:]:
        (tree / "src/0/1.py").write_text(f"{tree.name}\n")
    environ = fleet.environ | {"PATH": f"{folder}:{fleet.environ['PATH']}"}
    environ["GIT_TRACE"] = str(folder / "git-trace")
    with Pane([COMMAND], environ, str(folder)) as pane:
        pane.until("no changes")
        pane.until("conflicts")
        wait_until_no_child_ends(pane)
        forks = partial(float, _count_git_processes_at_rest(pane, folder / "git-trace"))
        yield Figure("git started in 10 s at rest, with conflicts predicted", forks, None, 1, "<= 0 forks", rounds=2)
        card, diff = partial(_card, pane, trees[0]), partial(_diff, pane, trees[0])
        yield Figure("selection to fresh facts, 50,000 files", card, None, 1, "<= 300 ms", rounds=_ROUNDS)
        yield Figure("f to a diff of 10,000 lines, 50,000 files", diff, None, 1, "<= 300 ms", rounds=_ROUNDS)
        asked = os.path.getsize(folder / "asked") / ((time.perf_counter() - pane.began) // 60 + 1)
        yield Figure("gh started meanwhile, each minute", lambda: asked, None, 1, "<= 1 forks", rounds=2)


def _worktrees(fleet: Fleet) -> list[Path]:
    def git(where: Path, *words: str, feed: str = "") -> None:
        subprocess.run(
            ["git", *words], cwd=where, input=feed.encode(), env=fleet.environ, check=True, capture_output=True
        )

    main, trees = fleet.folder / "main", [fleet.folder / f"w{number}" for number in range(_WORKTREES)]
    git(fleet.folder, "init", "--bare", "-b", "main", "main")
    start = "blob\nmark :1\ndata 0\ncommit refs/heads/main\ncommitter B <b@example.com> 0 +0000\ndata 0\n"
    git(main, "fast-import", feed=start + "".join(f"M 644 :1 src/{at // 100}/{at}.py\n" for at in range(_FILES)))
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


def _timed(pane: Pane, key: bytes, pattern: str) -> float:
    wait_until_no_child_ends(pane, 0.3)
    pane.forget()
    began = time.perf_counter()
    pane.press(key)
    return pane.until(pattern) - began


def _card(pane: Pane, tree: Path) -> float:
    _timed(pane, b"j", "w1 ")
    (tree / "src/0/0.py").write_text("x\n" * (lines := next(_numbers)))
    return _timed(pane, b"k", rf"changed \+{lines}")


def _diff(pane: Pane, tree: Path) -> float:
    number = next(_numbers)
    (tree / "src/0/0.py").write_text("".join(f"v{number} = f({at}, 'text')\n" for at in range(_LINES // 2)))
    took = _timed(pane, b"f", rf"\+{_LINES // 2}(?s:.*) - [vx]| \+ v{number}")
    _timed(pane, b"\x1b", "inactive")
    return took
