"""Lists where hooks and skills are installed: one target per agent, plus one per additional account.

An account's folder completely replaces the agent's default folder, so it needs its own copy of both.
"""

import os
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base.errors import SotError
from sot_tui.base.program import require_permanent_install
from sot_tui.base.records import Record
from sot_tui.hooks import hook_entries, plugin, settings, skills
lazy from sot_tui.agents.definition import AgentDefinition
lazy from sot_tui.comm.home import CommHome


class InstallTarget(Record):
    """One place to install hooks: an agent's config folder for one account.

    It includes the environment variables that make the agent use that folder.
    """

    definition: AgentDefinition
    environ: Mapping[str, str]
    account: str = ""

    @property
    def agent_key_and_account(self) -> str:
        """The agent's key for use in reports, plus its account if it has one: `claude (account work)`."""
        return f"{self.definition.key} (account {self.account})" if self.account else self.definition.key

    @property
    def folder(self) -> str:
        return self.definition.config_folder(self.environ)

    @property
    def hook_settings_path(self) -> str:
        """The settings file that holds the hooks."""
        return settings.user_settings_path(self.environ, self.definition.key)

    @property
    def agent_and_account_title(self) -> str:
        """The agent's display name, with the account unless it is the main one."""
        return f"{self.definition.name} (account {self.account})" if self.account else self.definition.name

    def get_extra_files_to_install(self, *, with_plugin: bool = False) -> dict[str, str]:
        """Return the files to install besides the hooks, as a mapping from name to path.

        The plugin is included only if it is requested or already installed.
        """
        names = (*skills.SKILLS, self.definition.extension, *self._list_plugin_files_to_install(asked=with_plugin))
        return {name: skills.get_skill_install_path(self.environ, self.definition.key, name) for name in names if name}

    def _list_plugin_files_to_install(self, *, asked: bool) -> tuple[str, ...]:
        wanted = plugin.is_plugin_installed(self.folder) or (asked and not plugin.is_plugin_name_taken(self.folder))
        return plugin.INSTALLED_FILES if plugin.is_plugin_supported_by_agent(self.definition) and wanted else ()


def list_targets_for_agent(definition: AgentDefinition, environ: Mapping[str, str]) -> list[InstallTarget]:
    """Return where to install an agent's hooks: its default config folder, and each extra account's folder.

    If an environment variable selects an account, only that account's folder is returned.
    """
    default = InstallTarget(definition, environ)
    accounts = catalog.list_account_folders(definition, environ)
    if os.path.normpath(default.folder) in accounts.values():
        return [default]
    return [
        default,
        *(
            InstallTarget(definition, {**environ, definition.folder_variable: path}, name)
            for name, path in accounts.items()
        ),
    ]


def install_hooks_for_new_account(
    home: CommHome, definition: AgentDefinition, environ: Mapping[str, str], account: str
) -> None:
    """Copy the main account's hooks and skills to an account that was added after `hooks install`.

    Errors are ignored here. `sot-tui doctor` reports missing hooks later.
    """
    main, *others = list_targets_for_agent(definition, environ)
    for target in (candidate for candidate in others if candidate.account == account):
        with suppress(SotError, OSError):
            _copy_hooks_and_skills(home, main, target)


def _copy_hooks_and_skills(home: CommHome, main: InstallTarget, target: InstallTarget) -> None:
    main_settings = settings.read_settings(home, main.hook_settings_path).settings
    target_settings = settings.read_settings(home, target.hook_settings_path).settings
    # A backup means that the user may have uninstalled, which must not be undone.
    was_changed = any(name.endswith("Z.bak") for name in home.disk.listdir(target.folder))
    if was_changed or _has_our_hooks(target_settings) or not _has_our_hooks(main_settings):
        return
    install_hooks_and_skills(home, target, notify=_has_our_hooks(main_settings, only_notify=True))


def _has_our_hooks(current: dict[str, object], *, only_notify: bool = False) -> bool:
    return hook_entries.with_hooks_removed(current, only_notify=only_notify) != current


def list_existing_targets(environ: Mapping[str, str]) -> list[InstallTarget]:
    """Return where hooks can be installed, for every agent whose config folder exists."""
    return [
        candidate
        for definition in catalog.WITH_HOOKS.values()
        for candidate in list_targets_for_agent(definition, environ)
        if os.path.isdir(candidate.folder)
    ]


def lacks_hooks(home: CommHome, target: InstallTarget, *, notify: bool) -> bool:
    """Return whether any hook is missing, or the settings cannot be read."""
    try:
        current = settings.read_settings(home, target.hook_settings_path).settings
        program = settings.get_shell_quoted_executable_path(target.environ)
        return bool(hook_entries.find_missing_hook_entries(current, target.definition.key, program, notify=notify))
    except SotError:
        return True


def install_hooks_and_skills(home: CommHome, target: InstallTarget, *, notify: bool) -> None:
    """Install the skills and hooks. Raises SotError, and writes nothing if the settings cannot be read."""
    require_permanent_install(target.environ)
    settings.read_settings(home, target.hook_settings_path)  # raises before any skill is written
    agent = target.definition.key
    program = settings.get_shell_quoted_executable_path(target.environ)
    for name, path in target.get_extra_files_to_install().items():
        skills.install_skill(home, path, name)
    settings.edit_settings(
        home,
        target.hook_settings_path,
        lambda current: hook_entries.with_hooks_installed(current, agent, program, notify=notify),
    )


def list_steps_after_install(target: InstallTarget, *, has_new_hooks: bool = True) -> list[str]:
    """Return what the user must do before an agent uses what was just installed, starting with any restart."""
    agent = target.definition
    restart = agent.restart_advice or f"Restart {agent.name} if it is running."
    return [restart, agent.after_install] if has_new_hooks and agent.after_install else [restart]
