"""Plans and applies the setup of agents in the user's other terminals, for `sot-tui setup` and the `H` key.

Planning only reads. A problem with one agent's files does not stop the others, and nothing is written next to a
settings file that cannot be read. `tui/setup.json` records the paths that setup created, so that removal is exact.
"""

from __future__ import annotations

import os
from contextlib import suppress
from enum import Enum

from sot_tui.agents.sessions.claude_files import usage_folder
from sot_tui.base import about, paths, program
from sot_tui.base.errors import Refused, SotError, told_by
from sot_tui.base.json_file import JsonFile, expect
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple
from sot_tui.hooks import disabled_hooks, hook_entries, install_targets, plugin, settings, skills, status_line
from sot_tui.hooks.skills import Skill
from sot_tui.setup import scripts

if TYPE_CHECKING:
    from collections.abc import Mapping
    from typing import Any

    from sot_tui.comm.home import Home
    from sot_tui.hooks.install_targets import Target


class Part(Enum):
    """A component that setup installs for an agent. Its value describes its purpose to the user."""

    HOOKS = "report its state, take your answers, announce messages"
    STATUS_LINE = "shows context and plan usage; your own status line still runs"
    SKILLS = "teach it to send and read messages"
    PLUGIN = "takes your prompts; each session gets an address and reads its messages without asking"
    EXTENSION = "announces messages while it is idle"
    SANDBOX_RULES = "sot-tui join, send, poll, status, ask and answer run outside its sandbox"

    @property
    def label(self) -> str:
        return self.name.lower().replace("_", " ")


class Change(NamedTuple):
    """The components to add to, or remove from, one account of an agent."""

    target: Target
    parts: tuple[Part, ...]

    @property
    def title(self) -> str:
        return self.target.title


class Plan(NamedTuple):
    """The changes that setup or removal would make, and the problems found while planning."""

    removes: bool
    changes: tuple[Change, ...]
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


class Result(NamedTuple):
    done: tuple[Change, ...]
    backups: tuple[str, ...]
    problems: tuple[str, ...]
    next_steps: tuple[str, ...]


def plan(home: Home, environ: Mapping[str, str], *, remove: bool = False, notify: bool = False) -> Plan:
    """Plan the setup, or its removal, for every agent that has a config folder on this machine.

    `notify` adds the hooks that send push notifications.
    """
    changes, problems, notes = [], [], []
    targets = install_targets.present(environ)
    for target in targets:
        try:
            parts = _parts_to_remove(home, target) if remove else _parts_to_add(home, target, notify=notify)
            notes += _left_alone(home, target, remove=remove)
        except SotError as error:
            problems.append(f"{target.title}: {error.sentence}")
        else:
            changes += [Change(target, parts)] if parts else []
    script_status = scripts.standing(home, about.RELEASE)
    if remove:
        changes_scripts = (
            script_status.folder in _created(home, environ) and script_status.stand is not scripts.Stand.MISSING
        )
    else:
        changes_scripts = bool(targets) and script_status.stand not in {scripts.Stand.INSTALLED, scripts.Stand.FOREIGN}
    return Plan(
        remove, tuple(changes), script_status.folder if changes_scripts else "", tuple(problems), tuple(notes), notify
    )


def is_outdated(home: Home, environ: Mapping[str, str]) -> bool:
    """Return whether any account's installed plugin is incomplete or from another version."""
    with suppress(SotError):
        return any(
            skills.standing(home, path, name) in {Skill.MISSING, Skill.OTHER}
            for target in install_targets.present(environ)
            for name, path in target.files().items()
            if name in plugin.INSTALLED_FILES
        )
    return False


def apply(home: Home, environ: Mapping[str, str], planned: Plan) -> Result:
    """Carry out a plan. Raises Refused, with nothing written, if this program runs from a cache."""
    if not planned.removes:
        program.refuse_cache(environ)
    done, backups, problems = [], [], []
    for change in planned.changes:
        try:
            backup = _remove(home, change.target) if planned.removes else _add(home, change, notify=planned.notify)
        except (SotError, OSError) as error:
            problems.append(f"{change.title}: {_sentence(error)}")
        else:
            done.append(change)
            backups += [backup] if backup else []
    try:
        _apply_scripts(home, environ, planned)
    except (SotError, OSError) as error:
        problems.append(f"Scripts: {_sentence(error)}")
    steps = () if planned.removes else _next_steps(home, environ, done)
    return Result(tuple(done), tuple(backups), tuple(problems), steps)


def _sentence(error: SotError | OSError) -> str:
    return error.sentence if isinstance(error, SotError) else told_by(error)


def _part_of(target: Target, name: str) -> Part:
    named = {target.table.extension: Part.EXTENSION, target.table.sandbox_rules: Part.SANDBOX_RULES}
    return Part.SKILLS if name in skills.SKILLS else named.get(name, Part.PLUGIN)


def _all_files(target: Target) -> dict[str, str]:
    return target.files(sandbox=True, with_plugin=True)


def _parts_with_files(home: Home, target: Target, states: set[Skill]) -> set[Part]:
    files = _all_files(target).items()
    return {_part_of(target, name) for name, path in files if skills.standing(home, path, name) in states}


def _parts_to_add(home: Home, target: Target, *, notify: bool) -> tuple[Part, ...]:
    current = settings.read(home, target.path).settings
    parts = _parts_with_files(home, target, {Skill.MISSING, Skill.OTHER})
    if _with_hooks(target, current, notify=notify) != current:
        parts.add(Part.HOOKS)
    with suppress(Refused):  # `_list_kept_files` reports this
        if target.table.status_line and status_line.installed(current, target.environ) != current:
            parts.add(Part.STATUS_LINE)
    return tuple(part for part in Part if part in parts)


def _with_hooks(target: Target, current: dict[str, Any], *, notify: bool) -> dict[str, Any]:
    try:
        return hook_entries.installed(current, target.table.key, settings.program(target.environ), notify=notify)
    except Refused as error:
        raise Refused(f"{target.path} is left alone: {error.sentence}") from error


def _parts_to_remove(home: Home, target: Target) -> tuple[Part, ...]:
    current = settings.read(home, target.path).settings
    parts = _parts_with_files(home, target, {Skill.OURS, Skill.OTHER})
    if hook_entries.uninstalled(current) != current:
        parts.add(Part.HOOKS)
    if status_line.uninstalled(current) != current:
        parts.add(Part.STATUS_LINE)
    return tuple(part for part in Part if part in parts)


def _left_alone(home: Home, target: Target, *, remove: bool) -> list[str]:
    user_files = [
        path for name, path in _all_files(target).items() if skills.standing(home, path, name) is Skill.FOREIGN
    ]
    if not remove and plugin.is_for(target.table) and plugin.is_name_taken(target.folder):
        user_files.append(f"{target.folder}/{plugin.INSTALL_FOLDER}")
    notes = [f"{path} is your own or was edited, and stays as it is" for path in user_files]
    current = settings.read(home, target.path).settings
    if status_line.is_installed(status_line.uninstalled(current)):
        notes.append(f"the status line in {target.path} was edited, and stays as it is")
    elif target.table.status_line and not remove:
        try:
            status_line.installed(current, target.environ)
        except Refused as error:
            notes.append(f"{target.path} gets no status line: {error.sentence}")
    return notes


def _add(home: Home, change: Change, *, notify: bool) -> str:
    """Install the planned components. Return the path of the settings backup, or "" if none was made."""
    target, parts = change

    def edit(current: dict[str, Any]) -> dict[str, Any]:
        current = _with_hooks(target, current, notify=notify) if Part.HOOKS in parts else current
        return status_line.installed(current, target.environ) if Part.STATUS_LINE in parts else current

    if Part.STATUS_LINE in parts:
        paths.make_folder(home.disk, usage_folder(target.environ))
    if not os.path.lexists(target.path):
        _record(home, target.environ, target.path, created=True)
    outcome = settings.change(home, target.path, edit)
    for name, path in _all_files(target).items():
        if _part_of(target, name) in parts:
            skills.install(home, path, name)
    return outcome.backup if isinstance(outcome, settings.Changed) else ""


def _remove(home: Home, target: Target) -> str:
    """Remove everything that sot-tui installed. Return the path of the settings backup, or "" if none was made."""

    def edit(current: dict[str, Any]) -> dict[str, Any]:
        return hook_entries.uninstalled(status_line.uninstalled(current))

    current, backup = settings.read(home, target.path).settings, ""
    if (
        target.path in _created(home, target.environ)
        and current
        and not edit(current)
        and not os.path.islink(target.path)
    ):
        home.disk.unlink(target.path)
        if "/" in target.table.hooks_file:
            with suppress(OSError):  # the folder has the user's files in it
                home.disk.rmdir(os.path.dirname(target.path))
    elif isinstance(outcome := settings.change(home, target.path, edit, make=False), settings.Changed):
        backup = outcome.backup
    for name, path in target.files().items():
        skills.uninstall(home, path, name)
    _record(home, target.environ, target.path, created=False)
    return backup


def _apply_scripts(home: Home, environ: Mapping[str, str], planned: Plan) -> None:
    """Install or remove the scripts. Those that predate setup are kept, since other machines may share them."""
    if planned.scripts and planned.removes:
        scripts.uninstall(home)
        _record(home, environ, planned.scripts, created=False)
    elif planned.scripts:
        if scripts.standing(home, about.RELEASE).stand is scripts.Stand.MISSING:
            _record(home, environ, planned.scripts, created=True)
        scripts.install(home, about.RELEASE)


def _next_steps(home: Home, environ: Mapping[str, str], done: list[Change]) -> tuple[str, ...]:
    """Return the manual steps left for the user, such as trusting the new hooks."""
    steps = [change.target.table.after_install for change in done if Part.HOOKS in change.parts]
    for target, _ in done:
        switches = disabled_hooks.off(home, target.environ, target.table)
        steps += [f"{off.why}; next: {off.step}" for off in switches]
    if done and not program.on_path(program.NAME, environ):
        steps.append(f"Agents need sot-tui on their PATH: {program.to_link(environ)}")
    return tuple(dict.fromkeys(filter(None, steps)))


def _record_file(environ: Mapping[str, str]) -> str:
    return f"{paths.own_state(environ)}/setup.json"


def _created(home: Home, environ: Mapping[str, str]) -> set[str]:
    """Return the paths that `setup` created; without a readable record, none is removed."""
    file = JsonFile(home.disk, _record_file(environ))
    return file.read_or(lambda fields: {expect(str, path) for path in expect(list, fields["created"])}, set())


def _record(home: Home, environ: Mapping[str, str], path: str, *, created: bool) -> None:
    before = _created(home, environ)
    after = before | {path} if created else before - {path}
    if after != before:
        JsonFile(home.disk, _record_file(environ)).save({"created": sorted(after)})
