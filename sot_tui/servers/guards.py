"""Reads a repository's guards, at home or in a copy, for the comparison in `fleet/planned/guards.py`.

Its functions raise SotError or OSError.
"""

from __future__ import annotations

import hashlib
import os
import re

from sot_tui.base.disk import Disk
from sot_tui.base.light_typing import TYPE_CHECKING
from sot_tui.fleet.planned.guards import ProjectGuards, RefusingHook
from sot_tui.servers import settings
from sot_tui.work import git, project as projects
from sot_tui.work.merges import hooks
from sot_tui.work.working_copy import approval, question

if TYPE_CHECKING:
    from sot_tui.work.copies import ProjectCopy

_REFUSING_HOOKS = frozenset((*hooks.COMMIT_HOOKS, *hooks.MERGE_HOOKS))
_HOOK_BYTES = 1 << 26
_OWN_INTERPRETER = re.compile(rb"(?m)^INSTALL_PYTHON=.*$")
"""The only line in which two installations of pre-commit's hook differ."""


def read_own_guards(project: str) -> ProjectGuards:
    recipe = question.get_recipe(projects.read_project_settings(project))
    return ProjectGuards(tuple(recipe._asdict().items()), _list_hooks(project))


def read_guards_of_copy(folder: str, copy: ProjectCopy) -> ProjectGuards:
    common = git.find_common_git_folder(folder)
    guards = read_own_guards(folder)
    return guards._replace(
        unapproved=tuple(key for key, value in guards.settings if not approval.is_approved(common, value)),
        chosen_there=tuple(
            key for key, _ in guards.settings if settings.was_edited_in_copy(folder, copy, f"sot-tui.{key}")
        ),
    )


def _list_hooks(project: str) -> tuple[RefusingHook, ...]:
    if not git.run(project, "rev-parse", "-q", "--verify", "HEAD").ok:  # a copy that has no branch yet
        return ()
    config = dict(projects.read_git_config(project))
    present = hooks.find_hooks(project, git.find_common_git_folder(project), config, "HEAD", ())
    return tuple(_describe_hook(hook) for hook in present if hook.name in _REFUSING_HOOKS)


def _describe_hook(hook: hooks.GitHook) -> RefusingHook:
    if hook.command:
        return RefusingHook(hook.name, _digest(os.fsencode(hook.command)), hook.command)
    if hook.path.startswith("./"):  # it is tracked, so a task runs the version of its own branch
        return RefusingHook(hook.name, _digest(os.fsencode(hook.path)), hook.path.removeprefix("./"))
    try:
        script = Disk().read_with_size_limit(hook.path, _HOOK_BYTES)
    except OSError:
        return RefusingHook(hook.name, os.urandom(8).hex())  # it then equals no other hook
    runs_pre_commit = hook.name == "pre-commit" and _OWN_INTERPRETER.search(script)
    command = "pre-commit run" if runs_pre_commit else ""
    return RefusingHook(hook.name, _digest(_OWN_INTERPRETER.sub(b"", script)), command)


def _digest(text: bytes) -> str:
    return hashlib.sha256(text).hexdigest()
