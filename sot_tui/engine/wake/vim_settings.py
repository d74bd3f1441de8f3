"""Reads from an agent's settings files whether vim mode is enabled.

An agent in vim mode is never woken by typing, because it could take the notice for editor commands. Its screen
does not always show the mode, so `engine.wake.typed_notices` asks the settings too.
"""

import re
from collections.abc import Mapping
from contextlib import suppress

from sot_tui.agents import catalog, conversations
from sot_tui.base import paths
from sot_tui.base.records import Record
from sot_tui.engine.terminals.environment import agent_accounts
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.engine.terminals.row import Row

SETTINGS_LIMIT = 1 << 24
"""The most bytes read from an agent's settings file."""
_SETS_VIM = re.compile(rb'"editorMode"\s*:\s*"vim"|"vimMode"\s*:\s*true')
"""A setting that turns on an agent's vim mode, such as `"editorMode": "vim"`."""


class _CachedSetting(Record):
    signature: tuple[int, int, int]
    """The file's modification time, size and inode when it was read."""
    enables_vim: bool


class VimSettingsReader:
    """Looks for vim mode in agents' settings. A file is read again only after it has changed. All methods block."""

    def __init__(self, home: CommHome, environ: Mapping[str, str]) -> None:
        self._home = home
        self._environ = environ
        self._cache: dict[str, _CachedSetting] = {}

    def is_vim_configured(self, row: Row) -> bool:
        """Return whether any settings file that a terminal's agent reads enables vim mode."""
        return any(self._is_vim_enabled_in_file(path) for path in self._list_settings_files(row))

    def _list_settings_files(self, row: Row) -> list[str]:
        home_dir = self._environ.get("HOME", "")
        agent_env = agent_accounts.choose_account(catalog.DEFAULT, self._environ, row.account)
        config_dir = agent_env.get("CLAUDE_CONFIG_DIR", "")
        settings_dir = config_dir or f"{home_dir}/.claude"
        files = [
            f"{config_dir or home_dir}/.claude.json",
            f"{settings_dir}/settings.json",
            f"{row.cwd}/.claude/settings.json",
            f"{row.cwd}/.claude/settings.local.json",
        ]
        # The agent's own environment may name a different config folder from the engine's. Its hooks record which.
        reported_dir = ""
        with suppress(OSError):
            reported_dir = conversations.read_stored_agent_config_folder(
                self._home, paths.row_folder(self._environ, row.id), row.agent
            )
        if reported_dir:
            # The last name is for the default layout, in which `~/.claude.json` lies next to `~/.claude`.
            files += [f"{reported_dir}/.claude.json", f"{reported_dir}/settings.json", f"{reported_dir}.json"]
        return files

    def _is_vim_enabled_in_file(self, path: str) -> bool:
        try:
            file_stat = self._home.disk.stat_following_links(path)
        except OSError:
            return False
        signature = (file_stat.st_mtime_ns, file_stat.st_size, file_stat.st_ino)
        cached = self._cache.get(path)
        if cached is None or cached.signature != signature:
            cached = _CachedSetting(signature, self._search_file(path))
            self._cache[path] = cached
        return cached.enables_vim

    def _search_file(self, path: str) -> bool:
        """Return whether a settings file enables vim mode.

        An unreadable file gives False. That is safe, because the screen is checked after typing and before Enter.
        """
        try:
            return _SETS_VIM.search(self._home.disk.read_with_size_limit(path, SETTINGS_LIMIT)) is not None
        except OSError:
            return False
