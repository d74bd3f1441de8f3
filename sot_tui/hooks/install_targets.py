"""Lists where hooks and skills are installed: one target per agent, plus one per additional account.

An account's folder completely replaces the agent's default folder, so it needs its own copy of both.
"""

from __future__ import annotations

import os
from contextlib import suppress

from sot_tui.agents import catalog
from sot_tui.base.errors import SotError
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.base.program import refuse_cache
from sot_tui.hooks import hook_entries, plugin, settings, skills

if TYPE_CHECKING:
    from collections.abc import Mapping

    from sot_tui.agents.table import Table
    from sot_tui.comm.home import Home


class Target(NamedTuple):
    """An agent and one of its accounts, with the environment that selects that account's folder."""

    table: Table
    environ: Mapping[str, str]
    account: str = ""

    @property
    def name(self) -> str:
        """The display name, for reports."""
        return f"{self.table.key} (account {self.account})" if self.account else self.table.key

    @property
    def folder(self) -> str:
        return self.table.folder_in(self.environ)

    @property
    def path(self) -> str:
        """The settings file that holds the hooks."""
        return settings.place(self.environ, self.table.key)

    @property
    def title(self) -> str:
        """The agent's display name, with the account unless it is the main one."""
        return f"{self.table.name} (account {self.account})" if self.account else self.table.name

    def files(self, *, sandbox: bool = False, with_plugin: bool = False) -> dict[str, str]:
        """Return the files to install besides the hooks, as a mapping from name to path.

        The sandbox rules and the plugin are included only if they are requested or already installed.
        """
        rules = self.table.sandbox_rules
        with_rules = sandbox or os.path.isfile(f"{self.folder}/{rules}")
        names = (
            *skills.SKILLS,
            self.table.extension,
            rules if with_rules else "",
            *self._plugin_files(asked=with_plugin),
        )
        return {name: skills.place(self.environ, self.table.key, name) for name in names if name}

    def _plugin_files(self, *, asked: bool) -> tuple[str, ...]:
        wanted = plugin.is_installed(self.folder) or (asked and not plugin.is_name_taken(self.folder))
        return plugin.INSTALLED_FILES if plugin.is_for(self.table) and wanted else ()


def of(table: Table, environ: Mapping[str, str]) -> list[Target]:
    """Return an agent's default target and one per account. If the environment selects an account, only that one."""
    default, accounts = Target(table, environ), catalog.accounts(table, environ)
    if os.path.normpath(default.folder) in accounts.values():
        return [default]
    return [
        default,
        *(Target(table, {**environ, table.folder_variable: path}, name) for name, path in accounts.items()),
    ]


def equip(home: Home, table: Table, environ: Mapping[str, str], account: str) -> None:
    """Copy the main account's install to an account added since `hooks install`. `doctor` reports any failure."""
    main, *others = of(table, environ)
    for target in (candidate for candidate in others if candidate.account == account):
        with suppress(SotError, OSError):
            _equip(home, main, target)


def _equip(home: Home, main: Target, target: Target) -> None:
    main_settings, target_settings = (settings.read(home, each.path).settings for each in (main, target))
    # A backup means that the user may have uninstalled, which must not be undone.
    was_changed = any(name.endswith("Z.bak") for name in home.disk.listdir(target.folder))
    if (
        was_changed
        or hook_entries.uninstalled(target_settings) != target_settings
        or hook_entries.uninstalled(main_settings) == main_settings
    ):
        return
    install(home, target, notify=hook_entries.uninstalled(main_settings, only_notify=True) != main_settings)


def present(environ: Mapping[str, str]) -> list[Target]:
    """Return the targets of all agents whose config folder exists."""
    return [
        candidate
        for table in catalog.HOOKED.values()
        for candidate in of(table, environ)
        if os.path.isdir(candidate.folder)
    ]


def lacks_hooks(home: Home, target: Target, *, notify: bool) -> bool:
    """Return whether any hook is missing, or the settings cannot be read."""
    try:
        current = settings.read(home, target.path).settings
        return bool(hook_entries.missing(current, target.table.key, settings.program(target.environ), notify=notify))
    except SotError:
        return True


def install(home: Home, target: Target, *, notify: bool) -> None:
    """Install the skills and hooks. Raises SotError, and writes nothing if the settings cannot be read."""
    refuse_cache(target.environ)
    settings.read(home, target.path)
    agent, program = target.table.key, settings.program(target.environ)
    for name, path in target.files().items():
        skills.install(home, path, name)
    settings.change(home, target.path, lambda current: hook_entries.installed(current, agent, program, notify=notify))
