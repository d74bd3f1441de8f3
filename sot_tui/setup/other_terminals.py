"""Plans and applies the setup of agents that run outside the dashboard, for `sot-tui setup` and the `H` key.

Planning only reads. A problem with one agent's files does not stop the others, and nothing is written next to a
settings file that cannot be read. `tui/setup.json` records the paths that setup created, so that removal is exact.
"""

import os
from collections.abc import Mapping
from contextlib import suppress
from enum import Enum
from typing import Any, NamedTuple

from sot_tui.base import about, paths, program
from sot_tui.base.errors import RefusedError, SotError, describe_error
from sot_tui.base.json_file import StateFile
from sot_tui.base.records import Record
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings, skills, status_line
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.hooks.skills import SkillFileState
from sot_tui.setup import scripts
lazy from sot_tui.comm.home import CommHome


class SetupComponent(Enum):
    """A component that setup installs for an agent. The value tells the user what the agent ("It") gains."""

    HOOKS = "It reports its state, takes your answers and hears of new messages."
    STATUS_LINE = "It shows its context and plan usage. Your own status line still runs."
    SKILLS = "It learns how to send and read messages."
    PLUGIN = "It takes your prompts, gets an address and reads its messages without asking."
    EXTENSION = "It hears of new messages while it is idle."

    @property
    def label(self) -> str:
        return self.name.lower().replace("_", " ")


class AccountSetupChange(NamedTuple):
    """What setup will install in, or remove from, the config folder of one agent account."""

    target: InstallTarget
    parts: tuple[SetupComponent, ...]

    @property
    def account_display_name(self) -> str:
        return self.target.agent_and_account_title


class AgentSetupPlan(Record):
    """The changes that `sot-tui setup` would make to install or uninstall, and the problems found while planning."""

    removes: bool
    changes: tuple[AccountSetupChange, ...]
    scripts: str
    """The folder of the `comm-*.sh` scripts; empty if they do not change."""
    problems: tuple[str, ...]
    """One message for each agent whose files cannot be read or changed."""
    notes: tuple[str, ...]
    """One message for each of the user's files that is in the way and is kept."""
    notify: bool = False

    @property
    def is_empty(self) -> bool:
        return not self.changes and not self.scripts


class SetupResult(Record):
    """What a setup has changed, the settings backups that it made, its failures, and what the user must still do."""

    done: tuple[AccountSetupChange, ...]
    backups: tuple[str, ...]
    problems: tuple[str, ...]
    next_steps: tuple[str, ...]


def plan_setup(
    home: CommHome, environ: Mapping[str, str], *, remove: bool = False, notify: bool = False
) -> AgentSetupPlan:
    """Plan the setup, or its removal, for every agent that has a config folder on this machine.

    `notify` adds the hooks that send push notifications.
    """
    changes = []
    problems = []
    notes = []
    targets = install_targets.list_existing_targets(environ)
    for target in targets:
        try:
            parts = (
                _list_components_to_remove(home, target)
                if remove
                else _list_setup_components_to_install(home, target, notify=notify)
            )
            notes += _list_user_files_to_keep(home, target, remove=remove)
        except SotError as error:
            problems.append(f"{target.agent_and_account_title}: {error.message}")
        else:
            if parts:
                changes.append(AccountSetupChange(target, parts))
    script_status = scripts.inspect_scripts(home, about.RELEASE)
    # Scripts are removed only if setup created them, and are never installed over another program's.
    if remove:
        changes_scripts = (
            script_status.folder in _read_paths_created_by_setup(home, environ)
            and script_status.state is not scripts.ScriptsInstallState.MISSING
        )
    else:
        changes_scripts = bool(targets) and script_status.state not in {
            scripts.ScriptsInstallState.INSTALLED,
            scripts.ScriptsInstallState.FOREIGN,
        }
    return AgentSetupPlan(
        remove, tuple(changes), script_status.folder if changes_scripts else "", tuple(problems), tuple(notes), notify
    )


def is_setup_outdated(home: CommHome, environ: Mapping[str, str]) -> bool:
    """Return whether any account's installed hooks or plugin are from another version, or the plugin is incomplete."""
    with suppress(SotError):
        return any(_is_account_outdated(home, target) for target in install_targets.list_existing_targets(environ))
    return False


def _is_account_outdated(home: CommHome, target: InstallTarget) -> bool:
    for name, path in target.get_extra_files_to_install().items():
        if name not in plugin.INSTALLED_FILES:
            continue
        if skills.check_skill_file_state(home, path, name) in {SkillFileState.MISSING, SkillFileState.OTHER}:
            return True
    current = settings.read_settings(home, target.hook_settings_path).settings
    executable = settings.get_shell_quoted_executable_path(target.environ)
    return hook_entries.are_hooks_outdated(current, target.definition.key, executable)


def apply_setup_plan(home: CommHome, environ: Mapping[str, str], planned: AgentSetupPlan) -> SetupResult:
    """Carry out a setup plan. Raises RefusedError, with nothing written, if sot-tui runs from a cache folder.

    Any later failure is listed in the result's `problems`, and the remaining accounts are still changed.
    """
    if not planned.removes:
        program.require_permanent_install(environ)
    done = []
    backups = []
    problems = []
    for change in planned.changes:
        try:
            backup = (
                _uninstall_from_account(home, change.target)
                if planned.removes
                else _install_into_account(home, change, notify=planned.notify)
            )
        except (SotError, OSError) as error:
            problems.append(f"{change.account_display_name}: {_describe_error(error)}")
        else:
            done.append(change)
            if backup:
                backups.append(backup)
    try:
        _install_or_remove_comm_scripts(home, environ, planned)
    except (SotError, OSError) as error:
        problems.append(f"Scripts: {_describe_error(error)}")
    steps = () if planned.removes else _list_manual_steps(home, environ, done)
    return SetupResult(tuple(done), tuple(backups), tuple(problems), steps)


def _describe_error(error: SotError | OSError) -> str:
    return error.message if isinstance(error, SotError) else describe_error(error)


def _get_setup_component_of_file(target: InstallTarget, name: str) -> SetupComponent:
    if name in skills.SKILLS:
        return SetupComponent.SKILLS
    return SetupComponent.EXTENSION if name == target.definition.extension else SetupComponent.PLUGIN


def _list_installable_files(target: InstallTarget) -> dict[str, str]:
    return target.get_extra_files_to_install(with_plugin=True)


def _find_components_by_file_state(
    home: CommHome, target: InstallTarget, states: set[SkillFileState]
) -> set[SetupComponent]:
    files = _list_installable_files(target).items()
    return {
        _get_setup_component_of_file(target, name)
        for name, path in files
        if skills.check_skill_file_state(home, path, name) in states
    }


def _list_setup_components_to_install(
    home: CommHome, target: InstallTarget, *, notify: bool
) -> tuple[SetupComponent, ...]:
    current = settings.read_settings(home, target.hook_settings_path).settings
    parts = _find_components_by_file_state(home, target, {SkillFileState.MISSING, SkillFileState.OTHER})
    if _add_hook_entries(target, current, notify=notify) != current:
        parts.add(SetupComponent.HOOKS)
    with suppress(RefusedError):  # `_list_user_files_to_keep` reports this
        if target.definition.status_line and status_line.with_status_line_installed(current, target.environ) != current:
            parts.add(SetupComponent.STATUS_LINE)
    return tuple(part for part in SetupComponent if part in parts)


def _add_hook_entries(target: InstallTarget, current: dict[str, Any], *, notify: bool) -> dict[str, Any]:
    try:
        return hook_entries.with_hooks_installed(
            current, target.definition.key, settings.get_shell_quoted_executable_path(target.environ), notify=notify
        )
    except RefusedError as error:
        raise RefusedError(f"{target.hook_settings_path} is left alone: {error.message}") from error


def _list_components_to_remove(home: CommHome, target: InstallTarget) -> tuple[SetupComponent, ...]:
    current = settings.read_settings(home, target.hook_settings_path).settings
    parts = _find_components_by_file_state(home, target, {SkillFileState.OURS, SkillFileState.OTHER})
    if hook_entries.with_hooks_removed(current) != current:
        parts.add(SetupComponent.HOOKS)
    if status_line.with_status_line_uninstalled(current) != current:
        parts.add(SetupComponent.STATUS_LINE)
    return tuple(part for part in SetupComponent if part in parts)


def _list_user_files_to_keep(home: CommHome, target: InstallTarget, *, remove: bool) -> list[str]:
    """Return a note for each file or setting that setup leaves alone because the user wrote or edited it."""
    user_files = [
        path
        for name, path in _list_installable_files(target).items()
        if skills.check_skill_file_state(home, path, name) is SkillFileState.FOREIGN
    ]
    if (
        not remove
        and plugin.is_plugin_supported_by_agent(target.definition)
        and plugin.is_plugin_name_taken(target.folder)
    ):
        user_files.append(f"{target.folder}/{plugin.INSTALL_FOLDER}")
    notes = [f"{path} is your own or was edited, and stays as it is" for path in user_files]
    current = settings.read_settings(home, target.hook_settings_path).settings
    # Uninstalling leaves an edited status line in place, so one that survives it has been edited.
    if status_line.is_status_line_installed(status_line.with_status_line_uninstalled(current)):
        notes.append(f"the status line in {target.hook_settings_path} was edited, and stays as it is")
    elif target.definition.status_line and not remove:
        try:
            status_line.with_status_line_installed(current, target.environ)
        except RefusedError as error:
            notes.append(f"{target.hook_settings_path} gets no status line: {error.message}")
    return notes


def _install_into_account(home: CommHome, change: AccountSetupChange, *, notify: bool) -> str:
    """Install sot-tui's hooks and other planned files into an agent account's config folder.

    Returns the path of the settings backup, or "" if none was made.
    """
    target, parts = change

    def add_hooks_and_status_line(current: dict[str, Any]) -> dict[str, Any]:
        if SetupComponent.HOOKS in parts:
            current = _add_hook_entries(target, current, notify=notify)
        if SetupComponent.STATUS_LINE in parts:
            return status_line.with_status_line_installed(current, target.environ)
        return current

    if SetupComponent.STATUS_LINE in parts:
        paths.make_folder(home.disk, paths.usage_data_folder(target.environ))
    if not os.path.lexists(target.hook_settings_path):
        _update_paths_created_by_setup(home, target.environ, target.hook_settings_path, created=True)
    outcome = settings.edit_settings(home, target.hook_settings_path, add_hooks_and_status_line)
    for name, path in _list_installable_files(target).items():
        if _get_setup_component_of_file(target, name) in parts:
            skills.install_skill(home, path, name)
    return outcome.backup if isinstance(outcome, settings.SettingsFileRewritten) else ""


def _uninstall_from_account(home: CommHome, target: InstallTarget) -> str:
    """Remove everything that sot-tui installed. Return the path of the settings backup, or "" if none was made."""

    def remove_hooks_and_status_line(current: dict[str, Any]) -> dict[str, Any]:
        return hook_entries.with_hooks_removed(status_line.with_status_line_uninstalled(current))

    current = settings.read_settings(home, target.hook_settings_path).settings
    backup = ""
    # A file that setup created is deleted if nothing else has been added to it.
    if (
        target.hook_settings_path in _read_paths_created_by_setup(home, target.environ)
        and current
        and not remove_hooks_and_status_line(current)
        and not os.path.islink(target.hook_settings_path)
    ):
        home.disk.unlink(target.hook_settings_path)
        if "/" in target.definition.hooks_file:
            with suppress(OSError):  # the folder has the user's files in it
                home.disk.rmdir(os.path.dirname(target.hook_settings_path))
    else:
        outcome = settings.edit_settings(home, target.hook_settings_path, remove_hooks_and_status_line, create=False)
        if isinstance(outcome, settings.SettingsFileRewritten):
            backup = outcome.backup
    for name, path in target.get_extra_files_to_install().items():
        skills.uninstall_skill(home, path, name)
    _update_paths_created_by_setup(home, target.environ, target.hook_settings_path, created=False)
    return backup


def _install_or_remove_comm_scripts(home: CommHome, environ: Mapping[str, str], planned: AgentSetupPlan) -> None:
    """Install or remove the `comm-*.sh` scripts.

    Scripts that existed before `setup` ran are never removed, since other machines may use them.
    """
    if planned.scripts and planned.removes:
        scripts.uninstall_scripts(home)
        _update_paths_created_by_setup(home, environ, planned.scripts, created=False)
    elif planned.scripts:
        if scripts.inspect_scripts(home, about.RELEASE).state is scripts.ScriptsInstallState.MISSING:
            _update_paths_created_by_setup(home, environ, planned.scripts, created=True)
        scripts.install_scripts(home, about.RELEASE)


def _list_manual_steps(home: CommHome, environ: Mapping[str, str], done: list[AccountSetupChange]) -> tuple[str, ...]:
    """Return the manual steps left for the user, such as trusting the new hooks."""
    steps = []
    for target, parts in done:
        steps += install_targets.list_steps_after_install(target, has_new_hooks=SetupComponent.HOOKS in parts)
        switches = disabled_hooks.find_settings_that_disable_hooks(home, target.environ, target.definition)
        steps += [f"{off.reason}; next: {off.fix}" for off in switches]
    if done and not program.find_on_path(program.NAME, environ):
        steps.append(f"Agents need sot-tui on their PATH: {program.build_add_to_path_command(environ)}")
    return tuple(dict.fromkeys(filter(None, steps)))


_SETUP_FILE = StateFile("setup.json", tuple[str, ...], "created")


def _read_paths_created_by_setup(home: CommHome, environ: Mapping[str, str]) -> set[str]:
    """Return the paths that `setup` created. Empty if its record cannot be read, so that nothing is removed."""
    return set(_SETUP_FILE.load_or_empty(home.disk, environ))


def _update_paths_created_by_setup(home: CommHome, environ: Mapping[str, str], path: str, *, created: bool) -> None:
    before = _read_paths_created_by_setup(home, environ)
    after = before | {path} if created else before - {path}
    if after != before:
        _SETUP_FILE.save(home.disk, environ, tuple(sorted(after)))
