"""Twenty branches landed by one `sot-tui merge`, from the command to the removal of the last worktree.

Each branch adds a file and an entry at the top of the changelog. The check takes 30 seconds. The count of checks is the
worst over three positions of one branch that fails it. The last row counts every run of the check from planning twenty
tasks to landing them in two halves. The least is one for the plan's base, one for each task and one for each half.
"""

import subprocess
import time
from collections.abc import Iterator
from functools import cache, partial
from itertools import count
from pathlib import Path

from bench.night import open_night
from bench.shared.fleets import COMMAND, IDLE, SimulatedAgents
from bench.shared.measure import Figure
from sot_tui.git.working_copy import question
from sot_tui.git.working_copy.values import ProjectRecipe

_BRANCHES = 20
_CHECK_SECS = 30
_SETTLE_SECS = 30
"""Time for the engine to notice that main has moved, and to check the other tasks again if it would."""
_OFFLINE = {"last_seen": "2001-01-01T00:00:00Z"}
_numbers = count()


def figures(folder: Path) -> Iterator[Figure]:
    """Yield the time of a landing beside its check, and the number of checks that one bad branch costs."""
    project = _Project(folder)
    name = f"landing {_BRANCHES} branches"
    yield Figure(name, project.time_landing, lambda: _CHECK_SECS, 1, "<= 1.5", rounds=2, peer="one check")
    # A count needs no warm-up, which would take as long again.
    yield Figure(f"{name}, one bad", cache(project.count_checks), None, 1, "<= 10 checks", rounds=1)
    after_chance = cache(project.count_checks_after_chance)
    yield Figure(f"{name}, one chance failure", after_chance, None, 1, "<= 2 checks", rounds=1)
    night = cache(partial(_count_checks_of_night, folder / "night"))
    yield Figure(f"{_BRANCHES} tasks, landed in two halves", night, None, 1, "<= 23 checks", rounds=1)


def _count_checks_of_night(folder: Path) -> float:
    with open_night(folder) as night:
        runs = night.machine.write("runs", "")
        question.save_answer(str(night.project), ProjectRecipe(check=f"echo >>{runs}"))
        night.plan_list("".join(f"- touch f{number}\n" for number in range(_BRANCHES)))
        while [*night.states().values()].count("passed") < _BRANCHES:
            time.sleep(3)
        names = [name for name in night.lines() if "/" in name]
        assert len(names) == _BRANCHES, names
        night.machine.run("merge", "--yes", "--commit", *names[: _BRANCHES // 2])
        time.sleep(_SETTLE_SECS)
        night.machine.run("merge", "--yes", "--commit", *names[_BRANCHES // 2 :])
        assert len(list(night.project.glob("f[0-9]*"))) == _BRANCHES, night.describe()
        return len(runs.read_text())


class _Project:
    def __init__(self, folder: Path) -> None:
        self._fleet = SimulatedAgents(folder, _BRANCHES)
        self._main = folder / "shop"
        self._runs = folder / "runs"
        self._environ = self._fleet.environ | {
            f"GIT_{role}_{field}": "bench" for role in ("AUTHOR", "COMMITTER") for field in ("NAME", "EMAIL")
        }
        self._run(folder, "git", "init", "-b", "main", "shop")
        (self._main / "CHANGELOG.md").write_text("# Changelog\n\n## Unreleased\n\n- Start\n")
        self._commit(self._main, "start")

    def time_landing(self) -> float:
        return self._land(f"sleep {_CHECK_SECS}", bad=None)

    def count_checks(self) -> float:
        counts = []
        for bad in (0, 9, 18):
            self._runs.write_text("")
            self._land(f"echo >>{self._runs}; test ! -e bad", bad)
            counts.append(len(self._runs.read_text()))
        return max(counts)

    def count_checks_after_chance(self) -> float:
        self._runs.write_text("")
        self._land(f"echo >>{self._runs}; test $(wc -l <{self._runs}) -gt 1", bad=None)
        return len(self._runs.read_text())

    def _land(self, check: str, bad: int | None) -> float:
        self._run(self._main, "git", "config", "sot-tui.check", check)
        for position, handle in enumerate(self._fleet.handles):
            self._run(self._main, COMMAND, "worktree-new", name := f"t{next(_numbers)}", "--no-row")
            tree = self._main.parent / f"worktrees/shop-wt-{name}"
            changelog = tree / "CHANGELOG.md"
            changelog.write_text(changelog.read_text().replace("\n\n- ", f"\n\n- Add {name}\n- "))
            self._commit(tree, "bad" if position == bad else name)
            self._fleet.update_entries({handle: IDLE | _OFFLINE | {"root": str(tree)}})
        command = [COMMAND, "merge", "--yes", *(f"@{item}" for item in self._fleet.handles)]
        began = time.perf_counter()
        result = subprocess.run(command, env=self._environ, check=False, capture_output=True, text=True)
        assert result.stdout.count("Removed its worktree") == _BRANCHES - (bad is not None), result
        return time.perf_counter() - began

    def _commit(self, tree: Path, name: str) -> None:
        (tree / name).write_text(f"{name}\n")
        self._run(tree, "git", "add", "-A")
        self._run(tree, "git", "commit", "-m", f"Add {name}")

    def _run(self, cwd: Path, *command: str) -> None:
        subprocess.run(command, cwd=cwd, env=self._environ, check=True, capture_output=True)
