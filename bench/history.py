"""`W` and the plan of a list of 100 old lines, in a project with 2,000 past tasks and in one with 200.

Both have had 20 tasks this week, each with its conversation. The others are older, as after months of use.
"""

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from pathlib import Path
from typing import Any

from bench.shared.daemon import PrivateDaemon
from bench.shared.measure import Figure
from bench.shared.transcripts import write_transcript
from sot_tui.fleet.planned.task_list import fingerprint
from sot_tui.git.outcomes.folder_ids import make_id
from sot_tui.git.outcomes.known_repositories import remember_repository
from sot_tui.git.outcomes.task_records import Outcome, TaskRecord, edit_task_records
from sot_tui.git.runner import PLACEHOLDER_IDENTITY

_LINES = 100
_THIS_WEEK = 20
_DAY_SECS = 86400


def figures(folder: Path) -> Iterator[Figure]:
    with ExitStack() as stack:
        many, few = (stack.enter_context(closing(_Project(folder / str(count), count))) for count in (2000, 200))
        peer = "200 past tasks"
        yield Figure("W with 2,000 past tasks", many.list_week, few.list_week, 1, "<= 2", peer=peer)
        yield Figure("plan of 100 old lines with 2,000 past tasks", many.plan, few.plan, 1, "<= 2", peer=peer)
        yield Figure("git calls of W for its settled tasks", many.count_git_calls_of_week, None, 1, "<= 0 forks")
        yield Figure("git calls of a plan for 100 old lines", many.count_git_calls_of_lines, None, 1, "<= 0 forks")


class _Project:
    """A repository whose tasks have all landed, and a daemon that logs each git that it starts."""

    def __init__(self, folder: Path, count: int) -> None:
        self._top = folder / "shop"
        self._git_log = folder / "git.log"
        self._titles = [f"Round the price of article {number}" for number in range(count)]
        programs = folder / "bin"
        programs.mkdir(parents=True)
        (programs / "git").write_text(f'#!/bin/sh\necho >> "{self._git_log}"\nexec "{shutil.which("git")}" "$@"\n')
        (programs / "git").chmod(0o755)
        self._git_log.touch()
        self._run_git("init", "-qb", "main", str(self._top))
        self._run_git("-C", str(self._top), "commit", "-qm", "Start", "--allow-empty")
        self._daemon = PrivateDaemon(folder, path=str(programs))
        self._record_tasks(folder)

    def _run_git(self, *arguments: str) -> None:
        subprocess.run(["git", *arguments], check=True, env={**os.environ, **PLACEHOLDER_IDENTITY})

    def _record_tasks(self, folder: Path) -> None:
        common = os.path.realpath(self._top / ".git")
        remember_repository(self._daemon.environ, common)
        records = []
        for age, title in enumerate(reversed(self._titles)):
            at = time.time() - (3600 if age < _THIS_WEEK else (8 + age // 10) * _DAY_SECS)
            name = f"article-{age}"
            if age < _THIS_WEEK:
                worktree = folder / f"worktrees/shop-wt-{name}"
                write_transcript(folder / "home", "claude", worktree, title, at - 600, branch=f"wt/{name}")
            record = TaskRecord(make_id(), Outcome.LANDED, at, f"../../worktrees/shop-wt-{name}", title)
            files = {f"src/articles/{name}/{part}.py": (at,) for part in range(8)}
            records.append(record.replace(keys=(fingerprint(title),), name=name, target="main", files=files))
        with edit_task_records(common) as editor:
            editor.save(*reversed(records))

    def _run_command(self, name: str, **fields: object) -> dict[str, Any]:
        outcome: dict[str, Any] = self._daemon.send_request("tui.do", {"command": name, "fields": fields})["outcome"]
        return outcome

    def list_week(self) -> None:
        now = time.time()
        week = self._run_command("list_finished_work", today_start=now - _DAY_SECS, week_start=now - 7 * _DAY_SECS)
        assert len(week["past_tasks"]) == _THIS_WEEK, week
        assert sum(len(group["tasks"]) for group in week["groups"]) >= _THIS_WEEK, week

    def plan(self, lines: int = _LINES) -> None:
        text = "".join(f"- [ ] {title}\n" for title in self._titles[-lines:])
        plan = self._run_command("plan_tasks", root=str(self._top), tasks=[], source={"text": text}, preview=True)
        assert str(plan["reading"]).count("already merged") == lines, plan

    def _count_git_calls(self, action: Callable[[], None]) -> int:
        before = self._git_log.stat().st_size
        action()
        return self._git_log.stat().st_size - before

    def count_git_calls_of_week(self) -> float:
        return self._count_git_calls(self.list_week)

    def count_git_calls_of_lines(self) -> float:
        """A plan asks git about its project, so this is the difference to a list of two lines."""
        return self._count_git_calls(self.plan) - self._count_git_calls(lambda: self.plan(2))

    def close(self) -> None:
        self._daemon.close()
