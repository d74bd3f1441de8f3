"""The part of `sotd moved` that takes a project's tasks, decisions, reviews and approvals to its new place.

Each step changes only what still has the old path, so an interrupted run can be repeated. No prompt's text is changed.
"""

import json
import os
from collections.abc import Collection, Mapping
from contextlib import suppress
from typing import Any

from sot_tui.base import paths
from sot_tui.base.errors import SotError
from sot_tui.base.json_file import JsonFile
from sot_tui.base.text import short_hash
from sot_tui.fleet.agent_keys import make_unplanned_task_id
from sot_tui.fleet.planned.task_file import TASK_FILE
from sot_tui.git import project, runner, side_folders, worktrees
from sot_tui.git.decisions import decision_file, recording
from sot_tui.git.outcomes import known_repositories
from sot_tui.git.outcomes.folder_ids import read_folder_id
from sot_tui.git.outcomes.task_records import edit_task_records, read_task_records
from sot_tui.git.working_copy import approval
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.git.decisions.values import DecidedWork

_FILES_WITH_PATHS = (
    "checks.json",
    "hand-overs.json",
    "merges.json",
    "offers.json",
    "prompts.json",
    "pull-requests.json",
    "reviewers.json",
    "servers.json",
    "start-defaults.json",
    "tasks.json",
    "unrecorded-tasks.json",
)
_PATH_KEYS = frozenset(
    {
        "agent_folder",
        "common",
        "folder",
        "followers",
        "git_dir",
        "marker",
        "project",
        "repository",
        "root",
        "top",
        "watched",
    }
)
_FILES_NAMED_AFTER_FOLDERS = ("reviews/{}", "left-out/{}.json", "earlier-changes/{}", "sandboxed/{}")
_MAX_FILE_BYTES = 1 << 26


class FolderMove:
    """The new place of each path under a folder that has moved, and of the worktrees that have gone along."""

    def __init__(self, old: str, new: str) -> None:
        self.old = old
        self.new = new
        self._places = {old: new}

    def add(self, old: str, new: str) -> None:
        self._places[old] = new

    def translate(self, path: str) -> str | None:
        """Return a path's new location, or None if it has not moved."""
        for old in sorted(self._places, key=len, reverse=True):
            if f"{path}/".startswith(f"{old}/"):
                return self._places[old] + path.removeprefix(old)
        return None

    def apply(self, path: str) -> str:
        return self.translate(path) or path


class MovedTasks:
    """Finds the repositories that a move has affected, and updates all that is stored about them."""

    def __init__(self, home: CommHome, environ: Mapping[str, str], move: FolderMove, folders: Collection[str]) -> None:
        """`folders` are where agents work. This adds to `move` the worktrees that have gone along. Raises SotError."""
        self._home = home
        self._environ = environ
        self._move = move
        self._folders = folders
        self._state = paths.tui_state_folder(environ)
        self._tasks = TASK_FILE.load(home.disk, environ)
        self._known = known_repositories.read_known_repositories(environ)
        # The list lacks a repository in which only a plan waits, or only agents of other terminals have worked.
        projects = {move.old, *folders} | {main for _, main in map(paths.split_worktree_path, folders)}
        projects |= {stored.task.project for stored in (*self._tasks.tasks, *self._tasks.finished)}
        candidates = {*self._known, *(f"{folder}/.git" for folder in projects)}
        self.repositories = {
            common: moved for common in candidates if (moved := move.translate(common)) and os.path.isdir(moved)
        }
        """The new git folder of each, by its old one."""
        for old_common, common in self.repositories.items():
            self._follow_worktrees(old_common, common)
        self._rename_future_worktrees()

    def _follow_worktrees(self, old_common: str, common: str) -> None:
        """A worktree that is missing may lie beside the project again, under its old name."""
        beside = os.path.dirname(worktrees.worktree_path(os.path.dirname(common), ""))
        formerly = os.path.dirname(worktrees.worktree_path(os.path.dirname(old_common), ""))
        for listed in worktrees.read_worktree_links(common).values():
            # After `git worktree repair`, git lists the new path already.
            old = f"{formerly}/{os.path.basename(listed)}"
            new = f"{beside}/{os.path.basename(listed)}"
            if listed in {old, new} and not os.path.lexists(old) and os.path.isfile(f"{new}/.git"):
                self._move.add(old, new)

    def _rename_future_worktrees(self) -> None:
        """A task that has not started will get its worktree beside the project, and named after it."""
        for stored in self._tasks.tasks:
            task = stored.task
            moved = self._move.translate(task.project)
            has_started = os.path.lexists(self._move.apply(task.folder)) or stored.row
            if moved and task.has_worktree and not has_started:
                self._move.add(task.folder, os.path.realpath(worktrees.worktree_path(moved, task.short_name)))

    def update(self, *, with_approvals: bool) -> None:
        """Raises SotError or OSError."""
        folders = self._folders
        for old_common, common in self.repositories.items():
            self._repair_worktrees(common)
            self._update_task_records(old_common, common)
            self._rewrite_file(f"{common}/sot-tui/merges.json")
            # Approvals belong to the project that has moved, and not to another that has its place.
            if with_approvals and self._known.get(old_common) in {None, read_folder_id(common)}:
                self._carry_approvals(old_common, common)
        self._update_decisions(folders)
        self._rename_files_of({*folders, *map(os.path.dirname, self.repositories)})
        for name in _FILES_WITH_PATHS:
            self._rewrite_file(f"{self._state}/{name}")
        self._update_port_links()
        for old_common, common in self.repositories.items():  # last, since this ends the advice to run the command
            known_repositories.remember_repository(self._environ, common, moved_from=old_common)

    def _repair_worktrees(self, common: str) -> None:
        """Repair git's links. A copy lists the original's worktrees, and git would take them away from that."""
        folders = [self._move.apply(folder) for folder in worktrees.read_worktree_links(common).values()]
        links = {folder: worktrees.read_gitdir_from_dot_git_file(folder) for folder in folders}
        present = {folder: self._move.apply(link) for folder, link in links.items() if link}
        owners = {os.path.realpath(f"{link}/../..") for link in present.values() if os.path.isdir(link)}
        is_copy = bool(owners - {os.path.realpath(common)})
        if present and not is_copy:
            runner.read_git(common, "worktree", "repair", *present)

    def _update_task_records(self, old_common: str, common: str) -> None:
        if not read_task_records(common).by_id:
            return
        with edit_task_records(common) as editor:
            records = editor.records
            updated = []
            for record in records:
                if not os.path.lexists(records.get_folder(record)):  # otherwise it has kept its relative place
                    old_folder = os.path.normpath(os.path.join(old_common, record.folder))
                    updated.append(record.replace(folder=records.to_stored_folder(self._move.apply(old_folder))))
            editor.save(*updated)

    def _carry_approvals(self, old_common: str, common: str) -> None:
        with suppress(SotError):  # the user is then asked again
            settings = project.read_project_settings(os.path.dirname(common))
            approval.move_approvals(old_common, common, (settings.setup, settings.check, settings.teardown))

    def _update_decisions(self, folders: Collection[str]) -> None:
        disk = self._home.disk
        decisions = decision_file.DECISION_FILE.load(disk, self._environ)
        task_ids = {make_unplanned_task_id(old): make_unplanned_task_id(self._move.apply(old)) for old in folders}
        updated = {
            task_ids.get(task_id, task_id): decision.replace(
                work=self._move_work(decision.work) if decision.work else None,
                followers=tuple(task_ids.get(follower, follower) for follower in decision.followers),
            )
            for task_id, decision in decisions.items()
        }
        if updated != decisions:
            decision_file.DECISION_FILE.save(disk, self._environ, updated)

    def _move_work(self, work: DecidedWork) -> DecidedWork:
        for old_common, common in self.repositories.items():
            if work.repository == recording.identify_repository(old_common):
                work = work.replace(repository=recording.identify_repository(common))
                for git_folder in (common, *worktrees.read_worktree_links(common)):
                    former = old_common + git_folder.removeprefix(common)
                    if work.checkout == recording.identify_checkout(git_folder, former):
                        return work.replace(checkout=recording.identify_checkout(git_folder))
        return work

    def _rename_files_of(self, folders: Collection[str]) -> None:
        for old in folders:
            for pattern in _FILES_NAMED_AFTER_FOLDERS:
                source, target = (
                    f"{self._state}/{pattern.format(short_hash(path))}" for path in (old, self._move.apply(old))
                )
                if os.path.lexists(source) and not os.path.lexists(target):
                    os.rename(source, target)
            side_folders.change_owner(side_folders.REVIEWED, old, self._move.apply(old))
        with suppress(FileNotFoundError):
            for name in os.listdir(f"{self._state}/reviews"):
                self._rewrite_file(f"{self._state}/reviews/{name}/worktree.json")

    def _update_port_links(self) -> None:
        with suppress(FileNotFoundError):
            for name in filter(str.isdecimal, os.listdir(f"{self._state}/ports")):
                link = f"{self._state}/ports/{name}"
                if moved := self._move.translate(os.readlink(link)):
                    os.unlink(link)
                    os.symlink(moved, link)

    def _rewrite_file(self, path: str) -> None:
        """Rewrite the paths in a stored file. It is read untyped, so that unknown keys survive."""
        file = JsonFile(self._home.disk, path, _MAX_FILE_BYTES)
        fields: dict[str, Any] = file.read_or_default_only_if_missing(dict, {}) if os.path.isfile(path) else {}
        rewritten = self._rewrite_value("", fields)
        if rewritten != fields:
            file.write_or_raise_user_error(rewritten)

    def _rewrite_value(self, key: str, value: Any) -> Any:
        if isinstance(value, dict):
            return {self._move.apply(name): self._rewrite_value(name, item) for name, item in value.items()}
        if isinstance(value, list):
            return [self._rewrite_value(key, item) for item in value]
        if isinstance(value, str) and key == "checks":  # `checks.json` keeps its records as one text
            return json.dumps(self._rewrite_value("", json.loads(value)))
        return self._move.apply(value) if isinstance(value, str) and key in _PATH_KEYS else value
