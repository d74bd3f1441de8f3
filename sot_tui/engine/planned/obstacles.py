"""Finds what would stop planned tasks while nobody watches. It reads the disk and runs git, so call it in a thread."""

import os
from collections.abc import Iterator, Mapping
from contextlib import suppress

from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.permission_modes import SANDBOX
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.fleet.planned.warnings import (
    agents as agent_warnings,
    machine as machine_warnings,
    project as project_warnings,
    servers as server_warnings,
)
from sot_tui.fleet.terminals import ACTIVE_PHASES
from sot_tui.fleet.values.registry import RegistryReadStatus
from sot_tui.git import copies
from sot_tui.git.working_copy import question
from sot_tui.setup import services
lazy from sot_tui.engine.core import EngineCore
lazy from sot_tui.fleet.planned.agents import TaskAgent
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning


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
        yield machine_warnings.FOLDER_IN_USE
    if os.path.realpath(paths.tui_state_folder(core.environ)).startswith(f"{task.folder}/"):
        yield machine_warnings.FOLDER_HAS_OUR_FILES
    if fleet.registry.status is RegistryReadStatus.UNREADABLE:
        yield machine_warnings.REGISTRY_UNREADABLE
    for fault in fleet.service_failures:
        if fault.service in {"rows", "prompts", "checks", "continuing"}:
            yield machine_warnings.warn_of_failed_service(fault.message)


def list_questions(agent: TaskAgent, environ: Mapping[str, str], project: str) -> Iterator[PlanWarning]:
    """Yield what an agent would ask in each of the project's worktrees."""
    adapter = get_adapter(agent.key)
    # Users know the logins of a machine on which they work. On a server, a plan may be the agent's first use.
    if adapter.lacks_login(environ, project) and copies.is_copy(project):
        yield server_warnings.warn_of_login(agent.key)
    if adapter.trusts_folder(environ, project) is False:
        yield agent_warnings.warn_of_trust(agent.key, project)
    elif first := adapter.find_first_question(environ, project):
        yield agent_warnings.warn_of_first_question(agent.key, project, first)
    stops = "" if agent.mode == SANDBOX else adapter.describe_stops(environ, project, agent.arguments)
    has_sandbox = adapter.load_sandbox() is not None
    if stops is None and has_sandbox:
        stops = "may stop to ask you"
    if stops:
        yield agent_warnings.warn_of_stops(agent.key, stops, has_sandbox=has_sandbox)


def _examine_project(task: PlannedTask) -> Iterator[PlanWarning]:
    if not task.has_worktree:
        yield project_warnings.NO_WORKTREE
        return
    asked = question.read_question(task.root, only_if_due=True)
    if not asked.is_setup_approved:
        yield project_warnings.SETUP_NOT_APPROVED
    elif asked.proposed.setup != asked.current.setup or asked.proposed.copy != asked.current.copy:
        yield project_warnings.NO_SETUP
    if not asked.is_check_approved:
        yield project_warnings.CHECK_NOT_APPROVED
    elif asked.current.check and not asked.is_teardown_approved:
        yield project_warnings.TEARDOWN_NOT_APPROVED
    elif not asked.current.check:
        yield project_warnings.NO_CHECK


def _examine_machine(core: EngineCore) -> Iterator[PlanWarning]:
    if core.options.has_window and core.settings.config.get_str("on_leave") == "never":
        yield machine_warnings.NEEDS_OPEN_DASHBOARD
    with suppress(SotError):  # this system has no service manager
        file = services.build_service_file(core.environ, "sotd")
        status = services.inspect_service_file(core.home.disk, file)
        if status.state is services.ServiceFileState.MISSING:
            yield machine_warnings.NO_SERVICE
        elif file.manager is services.ServiceManager.SYSTEMD and not status.enabled:
            yield machine_warnings.warn_of_disabled_service(services.format_start_command(file))
