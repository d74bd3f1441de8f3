"""Step 58: the rules and hook entries that `setup` and `hooks install` wrote into the agents' folders.

Up to release 0.8, the rules let Codex run the message commands outside its sandbox, and the hooks could load a
project's code through PYTHONPATH. No entry is added here, since the user may have removed it.
"""

import os
import stat
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from sot_tui.agents import catalog
from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.program import CLEAR_PYTHON_VARIABLES
from sot_tui.base.race_points import notify_test_of_race_point
from sot_tui.comm.home import get_current_comm_home
from sot_tui.hooks import hook_entries, install_targets, settings, skills
from sot_tui.hooks.install_targets import InstallTarget
from sot_tui.migrations.files import WRITE_POINT, BackedUpFiles, write_durably
from sot_tui.migrations.home.notes import save_note

_PREFIX = f"{CLEAR_PYTHON_VARIABLES}; "
_RENAMED_HOOKS = {
    "hook heartbeat": "hook after-tool",
    "hook stop": "hook stop-gently",
    "hook stop --notify": "hook stop-gently --notify",
}


def has_old_agent_setup(environ: Mapping[str, str]) -> bool:
    return bool(_list_rule_files(environ) or _list_targets_with_old_hooks(environ))


def convert_agent_setup(files: BackedUpFiles, environ: Mapping[str, str]) -> None:
    warned_marker = f"{paths.tui_state_folder(environ)}/warned-of-rules"
    for path in _list_rule_files(environ):
        _remove_unedited_rules(files, environ, path)
    if (kept := _list_rule_files(environ)) and not os.path.exists(warned_marker):
        note = (
            f"kept {' and '.join(kept)}, which you may have edited. What it allows, Codex runs outside its sandbox "
            "without asking, so `sot-tui send` could pass on any of your files. Agents that you start here do not "
            "need it."
        )
        save_note(files, environ, note)
    for target in _list_targets_with_old_hooks(environ):
        _update_hooks(files, target)
    files.remove(warned_marker)


def _list_rule_files(environ: Mapping[str, str]) -> list[str]:
    codex = catalog.BUILT_IN["codex"]
    folders = {codex.config_folder(environ), codex.config_folder({"HOME": paths.home_folder(environ)})}
    return list(filter(os.path.isfile, (f"{folder}/rules/sot-tui.rules" for folder in sorted(folders))))


def _remove_unedited_rules(files: BackedUpFiles, environ: Mapping[str, str], path: str) -> None:
    with suppress(OSError):  # the user is told if it stays
        if not os.path.islink(path) and skills.is_unedited(files.disk.read(path)):
            if paths.is_inside(path, paths.home_folder(environ)):  # elsewhere, a backup has no place for it
                files.prepare_change(path)
            notify_test_of_race_point(WRITE_POINT)
            files.disk.unlink(path)
            files.disk.rmdir(os.path.dirname(path))  # fails if the user has rules of their own


def _list_targets_with_old_hooks(environ: Mapping[str, str]) -> list[InstallTarget]:
    targets = []
    for target in install_targets.list_existing_targets(environ):
        with suppress(SotError):  # `doctor` reports settings that cannot be read
            current = settings.read_settings(get_current_comm_home(), target.hook_settings_path).settings
            if _with_updated_hooks(current, environ) != current:
                targets.append(target)
    return targets


def _update_hooks(files: BackedUpFiles, target: InstallTarget) -> None:
    """Rewrite an account's entries if that disturbs nothing. Otherwise the dashboard and `doctor` offer `setup`."""
    agent = target.definition.key
    if agent == "codex":  # it would stop at its next start to ask for trust, perhaps in the middle of a night
        return
    # One that we have started has a copy of each entry on its command line, and would run both once they differ.
    if agent == "claude" and _is_any_terminal_running(files, target.environ):
        return
    path = target.hook_settings_path
    if not paths.is_inside(path, paths.home_folder(target.environ)):  # a backup has no place for it
        return
    files.prepare_change(path)
    with suppress(SotError, OSError):  # such as a link into a read-only store
        current = settings.read_settings(get_current_comm_home(), path)
        data = settings.serialize_settings(_with_updated_hooks(current.settings, target.environ), current.data)
        real_path = files.disk.real_path(path)
        write_durably(files.disk, real_path, data, stat.S_IMODE(files.disk.stat(real_path).st_mode))


def _is_any_terminal_running(files: BackedUpFiles, environ: Mapping[str, str]) -> bool:
    for folder in files.list_folder(f"{paths.daemon_state_folder(environ)}/workspaces"):
        with suppress(OSError), files.disk.opened(f"{folder}/supervisor.lock", os.O_RDONLY) as lock:
            if not files.disk.try_lock(lock, shared=True):
                return True
    return False


def _with_updated_hooks(current: dict[str, Any], environ: Mapping[str, str]) -> dict[str, Any]:
    def update_handler(_event: str, _matcher: str, handler: dict[str, Any]) -> dict[str, Any]:
        if handler["command"].startswith(_PREFIX):
            return handler
        unguarded = handler["command"].rpartition(" || exit 0; exec ")[2]
        start = max(unguarded.rfind(" hook "), unguarded.rfind(" notify "))
        program, words = unguarded[:start], unguarded[start + 1 :]
        if "/" not in program:  # `test -x` does not search PATH
            program = settings.get_shell_quoted_executable_path(environ)
        words = _RENAMED_HOOKS.get(words, words)
        return {**handler, "command": f"{_PREFIX}test -x {program} || exit 0; exec {program} {words}"}

    events = hook_entries.replace_our_hook_handlers(current, update_handler)
    return {**current, "hooks": events} if events else current
