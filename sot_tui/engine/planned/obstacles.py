"""Finds what would stop planned tasks while nobody watches. It reads the disk and runs git, so call it in a thread."""

from __future__ import annotations

import os
from contextlib import suppress
from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.fleet.planned.agents import name_agent
from sot_tui.fleet.planned.values import (
    CHECK,
    MACHINE,
    MODE,
    NEEDS_OPEN_DASHBOARD,
    REFUSAL,
    SERVER_LACKS,
    SETUP,
    TRUST,
    PlanWarning,
)
from sot_tui.fleet.terminals import ACTIVE_PHASES
from sot_tui.fleet.values import RegistryReadStatus
from sot_tui.setup import services
from sot_tui.work import copies
from sot_tui.work.working_copy import question

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping

    from sot_tui.engine.core import EngineCore
    from sot_tui.fleet.planned.agents import TaskAgent
    from sot_tui.fleet.planned.values import PlannedTask


def list_obstacles(core: EngineCore, task: PlannedTask) -> tuple[PlanWarning, ...]:
    """List what would stop a task whatever its agent."""
    return (
        *_examine_project(task),
        *_examine_machine(core),
        *_list_refusals(core, task),
    )


def _list_refusals(core: EngineCore, task: PlannedTask) -> Iterator[PlanWarning]:
    """Yield what would refuse the task if it started now."""
    fleet = core.fleet
    if any(row.root == task.folder and row.phase in ACTIVE_PHASES and not row.beside for row in fleet.rows.values()):
        yield PlanWarning(
            REFUSAL, "Its folder is in use, so it cannot start there", "End that agent, or use a worktree"
        )
    if os.path.realpath(paths.tui_state_folder(core.environ)).startswith(f"{task.folder}/"):
        yield PlanWarning(REFUSAL, "Its folder holds sot-tui's own files, so it cannot start there", "Choose another")
    if fleet.registry.status is RegistryReadStatus.UNREADABLE:
        yield PlanWarning(REFUSAL, "The address book is unreadable, so no agent can start", "Run sot-tui doctor")
    for fault in fleet.service_failures:
        if fault.service in {"rows", "prompts", "checks", "continuing"}:
            yield PlanWarning(
                REFUSAL, f"Tasks may fail to start or to be checked: {fault.message}", "Run sot-tui doctor"
            )


def list_questions(agent: TaskAgent, environ: Mapping[str, str], project: str) -> Iterator[PlanWarning]:
    """Yield what an agent would ask in each of the project's worktrees."""
    table = catalog.get_agent_definition(agent.key)
    adapter = get_adapter(agent.key)
    name = name_agent(agent.key)
    remedy = f"Run {table.program} in {project} once, and answer"
    # Users know the logins of a machine on which they work. On a server, a plan may be the agent's first use.
    if adapter.lacks_login(environ, project) and copies.is_copy(project):
        advice = f"Start {table.program} on that machine once, and log in"
        yield PlanWarning(SERVER_LACKS, f"{name} seems not to be logged in", advice, agent=agent.key)
    if adapter.trusts_folder(environ, project) is False:
        problem = f"{name} will ask whether you trust {os.path.basename(project)}"
        yield PlanWarning(TRUST, problem, remedy, agent=agent.key)
    elif first := adapter.find_first_question(environ, project):
        yield PlanWarning(TRUST, f"{name} may first ask {first}", remedy, agent=agent.key)
    stops = "" if agent.mode == SANDBOX else adapter.describe_stops(environ, project, agent.arguments)
    has_sandbox = adapter.load_sandbox() is not None
    if stops is None and has_sandbox:
        stops = "may stop to ask you"
    if stops:
        # Without a remedy, the dashboard and the command each offer the sandbox.
        remedy = "" if has_sandbox else "Allow the commands in its own settings, or choose an agent that has a sandbox"
        yield PlanWarning(MODE, f"{name} {stops}", remedy, agent=agent.key)


def _examine_project(task: PlannedTask) -> Iterator[PlanWarning]:
    if not task.has_worktree:
        remedy = "Check it yourself. Watch its start too, since no trial shows whether its agent will ask"
        yield PlanWarning(CHECK, "Work outside a worktree is not checked", remedy)
        return
    asked = question.read_question(task.root, only_if_due=True)
    if not asked.is_setup_approved:
        yield PlanWarning(SETUP, "The set-up command is not approved, so every task will ask")
    elif asked.proposed.setup != asked.current.setup or asked.proposed.copy != asked.current.copy:
        yield PlanWarning(SETUP, "The worktrees will lack the project's dependencies or ignored files")
    if not asked.is_check_approved:
        yield PlanWarning(
            CHECK, "The check is not approved, so nothing is tested, and no task that waits for another starts"
        )
    elif asked.current.check and not asked.is_teardown_approved:
        yield PlanWarning(CHECK, "The teardown command is not approved, so every check is refused")
    elif not asked.current.check:
        yield PlanWarning(
            CHECK, "The project has no check, so nothing is tested, even before another task builds on it"
        )


def _examine_machine(core: EngineCore) -> Iterator[PlanWarning]:
    if core.options.has_window and core.settings.config.get_str("on_leave") == "never":
        yield PlanWarning(MACHINE, NEEDS_OPEN_DASHBOARD, "Keep the dashboard open")
    with suppress(SotError):  # this system has no service manager
        file = services.build_service_file(core.environ, "sotd")
        status = services.inspect_service_file(core.home.disk, file)
        problem = "After a reboot, the tasks wait until you open sot-tui"
        if status.state is services.ServiceFileState.MISSING:
            yield PlanWarning(MACHINE, problem, "To avoid that: sot-tui service install")
        elif file.manager is services.ServiceManager.SYSTEMD and not status.enabled:
            yield PlanWarning(MACHINE, problem, f"To avoid that: {services.format_start_command(file)}")
        elif file.manager is not services.ServiceManager.SYSTEMD or not services.is_linger_enabled(core.home.disk):
            yield PlanWarning(MACHINE, "After a reboot, the tasks may wait until you log in", "Postpone any updates")
