"""Fills an engine with the demo's projects, agents and night, through the commands that a dashboard would send."""

import asyncio
import json
import os
import shutil
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import demo_code
import demo_conversations
import demo_day
import demo_night
import demo_review
from demo_agent import STEP_SECS

from sot_tui.base.errors import RefusedError, SotError
from sot_tui.client import endpoints
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import CreateRow, LocalEngine, PlanTasks
from sot_tui.fleet.planned.task_list import ListedTask
from sot_tui.git import new_worktree, repos, runner
from sot_tui.git.working_copy import approval
from sot_tui.screens.list import layout

type DemoCommand = CreateRow | PlanTasks
type CommandSender = Callable[[DemoCommand], Awaitable[None]]
"""Runs a command, and raises RefusedError if it fails."""

POLL_SECS = 0.05
COMMAND_TIMEOUT_SECS = 86_400.0
"""Without a limit, the client would report a slow engine on the terminal, over the dashboard."""
REVIEW_LIMIT_SECS = 60.0
"""When the other agents come even though the review is not over. The user may have ended one of its agents."""
RESULT_SECS = 3 * STEP_SECS
"""How long the finished review has the list to itself."""


async def send_to_dashboard(home: CommHome, command: DemoCommand) -> None:
    """Run a command in the dashboard's engine, as soon as that listens."""
    while not endpoints.is_engine_listening(home, os.environ):  # noqa: ASYNC110  (it is in another process)
        await asyncio.sleep(POLL_SECS)
    client = LocalEngineClient(home, os.environ, COMMAND_TIMEOUT_SECS)
    await asyncio.to_thread(client.run, command)


async def send_to_own_engine(engine: LocalEngine, command: DemoCommand) -> None:
    outcome = await engine.run_command(command)
    if not outcome.succeeded:
        raise RefusedError(outcome.message)


async def fill(user_home: Path, send: CommandSender) -> None:
    """Play the review, then plan the night and start the day's agents. Raises SotError if the engine refuses."""
    source = user_home / "src"
    _trust_projects(user_home)
    await _play_review(source, send)
    size = _choose_terminal_size()
    if shutil.which("git"):  # the day also works without git
        project = await asyncio.to_thread(_create_night_project, source)
        tasks = tuple(ListedTask(task.text) for task in demo_night.TASKS)
        await send(PlanTasks(root=str(project), tasks=tasks, size=size))
    for name, role in demo_day.ROLES.items():
        await asyncio.to_thread(_create_project, source / name, {role.edit.file: role.edit.source})
        await send(CreateRow("", str(source / name), size=size, title=role.title))
    demo_conversations.write_past_conversations(user_home)
    await asyncio.to_thread(_create_project, source / "api", demo_conversations.BACKGROUND_FILES)
    demo_conversations.simulate_background_session(user_home, source / "api")


async def _play_review(source: Path, send: CommandSender) -> None:
    """Start Claude Code and Codex, and wait until they are done. They are alone, so that any window shows them."""
    size = _choose_terminal_size()
    authors_folder = await asyncio.to_thread(_create_review_project, source)
    await send(CreateRow("", authors_folder, size=size, title=demo_review.TITLE))  # the first line is selected
    await send(CreateRow("", str(source / demo_review.PROJECT), "codex", size=size, is_remembered=False))
    marker = source.parents[1] / demo_review.END_MARKER
    with suppress(TimeoutError):
        async with asyncio.timeout(REVIEW_LIMIT_SECS):
            while not marker.exists():  # noqa: ASYNC110  (another process creates it)
                await asyncio.sleep(POLL_SECS)
    await asyncio.sleep(RESULT_SECS)


def _trust_projects(user_home: Path) -> None:
    """Record that the agents trust the projects. A plan would warn of a question that no simulated agent asks."""
    names = (*demo_day.ROLES, demo_review.PROJECT, demo_night.PROJECT, "api")
    folders = [str(user_home / "src" / name) for name in names]
    projects = {folder: {"hasTrustDialogAccepted": True} for folder in folders}
    (user_home / ".claude.json").write_text(json.dumps({"projects": projects}), encoding="utf-8")
    tables = (f'[projects.{json.dumps(folder)}]\ntrust_level = "trusted"\n' for folder in folders)
    (user_home / ".codex/config.toml").write_text("".join(tables), encoding="utf-8")


def _choose_terminal_size() -> tuple[int, int]:
    columns, lines = os.get_terminal_size() if os.isatty(1) else (120, 40)
    split = layout.choose_window_split(columns, lines)
    return split.get_terminal_size(columns, lines)


def _create_night_project(source: Path) -> Path:
    """Create the night's project, with a check that the user has approved."""
    project = source / demo_night.PROJECT
    _create_project(project, demo_night.FILES)
    runner.run_git(str(project), "config", "sot-tui.check", demo_night.CHECK)
    approval.approve(repos.find_common_git_folder(str(project)), demo_night.CHECK)
    return project


def _create_review_project(source: Path) -> str:
    """Create the review's project, and return Claude Code's worktree of it. Without git, that is a plain folder."""
    files = {demo_review.FILE: demo_review.SOURCE}
    _create_project(source / demo_review.PROJECT, files)
    with suppress(SotError):
        return new_worktree.create_worktree(str(source / demo_review.PROJECT), demo_review.WORKTREE).path
    folder = source / f"{demo_review.PROJECT}-wt-{demo_review.WORKTREE}"
    _create_project(folder, files)
    return str(folder)


def _create_project(path: Path, files: dict[str, str]) -> None:
    demo_code.create_repository(path, {"TODO.md": demo_day.TODO_LIST, **files})
