"""Where hooks and skills go: one target for each agent, and one more for each further account of it.

An account's folder replaces the agent's own as a whole, so it needs its own copy of both.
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
    """An agent, and the environment in which it uses one of its folders."""

    table: Table
    environ: Mapping[str, str]
    account: str = ""

    @property
    def name(self) -> str:
        """Return what a report calls it."""
        return f"{self.table.key} (account {self.account})" if self.account else self.table.key

    @property
    def folder(self) -> str:
        """Return its folder."""
        return self.table.folder_in(self.environ)

    @property
    def path(self) -> str:
        """Return the file that holds its hooks."""
        return settings.place(self.environ, self.table.key)

    def files(self, *, sandbox: bool = False, with_plugin: bool = False) -> dict[str, str]:
        """Return name and path of what goes beside the hooks; rules and plugin only if asked for, now or earlier."""
        rules = self.table.sandbox_rules
        agreed = sandbox or os.path.isfile(f"{self.folder}/{rules}")
        names = (*skills.SKILLS, self.table.extension, rules if agreed else "", *self._plugin_files(asked=with_plugin))
        return {name: skills.place(self.environ, self.table.key, name) for name in names if name}

    def _plugin_files(self, *, asked: bool) -> tuple[str, ...]:
        wanted = plugin.is_installed(self.folder) or (asked and not plugin.is_name_taken(self.folder))
        return plugin.INSTALLED_FILES if plugin.is_for(self.table) and wanted else ()


def of(table: Table, environ: Mapping[str, str]) -> list[Target]:
    """Return an agent's own target and those of its accounts; if the environment selects an account, only that one."""
    own, accounts = Target(table, environ), catalog.accounts(table, environ)
    if os.path.normpath(own.folder) in accounts.values():
        return [own]
    return [own, *(Target(table, {**environ, table.folder_variable: path}, name) for name, path in accounts.items())]


def equip(home: Home, table: Table, environ: Mapping[str, str], account: str) -> None:
    """Give an account that is newer than `hooks install` what the main account has. `doctor` reports a failure."""
    main, *others = of(table, environ)
    for target in (one for one in others if one.account == account):
        with suppress(SotError, OSError):
            _equip(home, main, target)


def _equip(home: Home, main: Target, target: Target) -> None:
    model, own = (settings.read(home, one.path).settings for one in (main, target))
    # An uninstall leaves a backup, and must not be undone.
    was_changed = any(name.endswith("Z.bak") for name in home.disk.listdir(target.folder))
    if was_changed or hook_entries.uninstalled(own) != own or hook_entries.uninstalled(model) == model:
        return
    install(home, target, notify=hook_entries.uninstalled(model, only_notify=True) != model)


def present(environ: Mapping[str, str]) -> list[Target]:
    """Return the targets of all agents that have a folder here."""
    return [one for table in catalog.HOOKED.values() for one in of(table, environ) if os.path.isdir(one.folder)]


def lacks_hooks(home: Home, target: Target, *, notify: bool) -> bool:
    """Tell whether a hook is missing, or cannot be seen to be there."""
    try:
        there = settings.read(home, target.path).settings
        return bool(hook_entries.missing(there, target.table.key, settings.program(target.environ), notify=notify))
    except SotError:
        return True


def install(home: Home, target: Target, *, notify: bool) -> None:
    """Add skills and hooks; raises SotError. Beside settings that cannot be read nothing is written."""
    refuse_cache(target.environ)
    settings.read(home, target.path)
    agent, program = target.table.key, settings.program(target.environ)
    for name, path in target.files().items():
        skills.install(home, path, name)
    settings.change(home, target.path, lambda was: hook_entries.installed(was, agent, program, notify=notify))
