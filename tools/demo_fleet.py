"""Fills an engine with the demo's projects, agents and night, through the commands that a dashboard would send."""

from __future__ import annotations

import asyncio
import json
import os
import shutil
from contextlib import suppress
from typing import TYPE_CHECKING

import demo_code
import demo_conversations
import demo_day
import demo_night

from sot_tui.base import json_values
from sot_tui.base.errors import RefusedError, SotError
from sot_tui.engine.client import CreateRow, PlanTasks
from sot_tui.fleet.planned.task_list import ListedTask
from sot_tui.screens.list import layout
from sot_tui.wire import endpoints
from sot_tui.wire.local_engine import LocalEngineClient
from sot_tui.work import git, new_worktree
from sot_tui.work.working_copy import approval

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable
    from pathlib import Path
    from typing import TypeAlias

    from sot_tui.comm.home import CommHome
    from sot_tui.engine.client import LocalEngine

    DemoCommand: TypeAlias = CreateRow | PlanTasks
    CommandSender: TypeAlias = Callable[[DemoCommand], Awaitable[None]]
    """Runs a command, and raises RefusedError if it fails."""

POLL_SECS = 0.05
COMMAND_TIMEOUT_SECS = 86_400.0
"""Without a limit, the client would report a slow engine on the terminal, over the dashboard."""
AGENTS_BEFORE_NIGHT = 2
"""The night takes longest, so it starts early. These agents come first, to give the user something to do at once."""


async def send_to_dashboard(home: CommHome, command: DemoCommand) -> None:
    """Run a command in the dashboard's engine, as soon as that listens."""
    while not endpoints.is_engine_listening(home, os.environ):  # noqa: ASYNC110  (it is in another process)
        await asyncio.sleep(POLL_SECS)
    fields = json_values.encode_command(command)
    client = LocalEngineClient(home, os.environ, COMMAND_TIMEOUT_SECS)
    await asyncio.to_thread(client.run_command, command.spec.name, **fields)


async def send_to_own_engine(engine: LocalEngine, command: DemoCommand) -> None:
    outcome = await engine.run_command(command)
    if not outcome.succeeded:
        raise RefusedError(outcome.message)


async def fill(user_home: Path, send: CommandSender) -> None:
    """Create the projects, start their agents and plan the night. Raises SotError if the engine refuses."""
    source = user_home / "src"
    size = _choose_terminal_size()
    _trust_projects(user_home)
    for number, (name, role) in enumerate(demo_day.ROLES.items()):
        if number == AGENTS_BEFORE_NIGHT and shutil.which("git"):  # the day also works without git
            project = await asyncio.to_thread(_create_night_project, source)
            tasks = tuple(ListedTask(task.text) for task in demo_night.TASKS)
            await send(PlanTasks(root=str(project), tasks=tasks, size=size))
        folder = await asyncio.to_thread(_create_agent_folder, source, name)
        await send(CreateRow("", folder, size=size, title=role.title))
    demo_conversations.write_past_conversations(user_home)
    await asyncio.to_thread(_create_project, source / "api", demo_conversations.BACKGROUND_FILES)
    demo_conversations.simulate_background_session(user_home, source / "api")


def _trust_projects(user_home: Path) -> None:
    """Record that Claude Code trusts the projects. A plan would warn of a question that no simulated agent asks."""
    names = (*demo_day.ROLES, demo_night.PROJECT, "api")
    projects = {str(user_home / "src" / name): {"hasTrustDialogAccepted": True} for name in names}
    (user_home / ".claude.json").write_text(json.dumps({"projects": projects}), encoding="utf-8")


def _choose_terminal_size() -> tuple[int, int]:
    columns, lines = os.get_terminal_size() if os.isatty(1) else (120, 40)
    split = layout.choose_window_split(columns, lines)
    return split.get_terminal_size(columns, lines)


def _create_night_project(source: Path) -> Path:
    """Create the night's project, with a check that the user has approved."""
    project = source / demo_night.PROJECT
    _create_project(project, demo_night.FILES)
    git.run(str(project), "config", "sot-tui.check", demo_night.CHECK)
    approval.approve(git.find_common_git_folder(str(project)), demo_night.CHECK)
    return project


def _create_agent_folder(source: Path, name: str) -> str:
    """Create a repository, or a worktree of an earlier one. Without git, create a plain folder."""
    project, _, branch = name.partition("-wt-")
    if branch:
        with suppress(SotError):
            return new_worktree.create_worktree(str(source / project), branch).path
    _create_project(source / name, demo_day.list_files(project))
    return str(source / name)


def _create_project(path: Path, files: dict[str, str]) -> None:
    demo_code.create_repository(path, {"TODO.md": demo_day.TODO_LIST, **files})
