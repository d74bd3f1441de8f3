"""Finds the files that tasks refer to but their worktrees would lack. It runs git, so call it in a thread."""

import os
import re
from collections.abc import Iterator, Mapping, Sequence

from sot_tui.agents.project_rules import AgentInProject, DeniedFiles
from sot_tui.fleet.planned.warnings import project as warnings
from sot_tui.git import ignored_files, runner
from sot_tui.git.working_copy import disposable
from sot_tui.git.working_copy.instruction_files import list_untracked_instructions
lazy from sot_tui.agents.prompts.attachments import AttachmentStore
lazy from sot_tui.fleet.planned.values import PlannedTask
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning

_PATH = re.compile(r"[\w./~-]+")
_REQUIREMENT = re.compile(r"Requirements:? \d")
"""Kiro cites by number from the `requirements.md` beside its list."""


class LackingFiles:
    """The files that tasks mention, and the user's instructions to agents, that a new worktree would not have.

    They are not committed, or edited since their last commit, or ignored by git and not copied by the project's
    settings. `top` is the checkout in which the user plans, and `list_path` is the list's own file.
    """

    def __init__(self, top: str, list_path: str, tasks: Sequence[PlannedTask], environ: Mapping[str, str]) -> None:
        self._top = top
        self._environ = environ
        first = tasks[0]
        # A name may be relative to the list's folder, to the checkout, or to the folder in which the task starts.
        folders = {os.path.dirname(os.path.join(top, list_path)), top, first.root.replace(first.project, top, 1)}
        self._by_task = {task.id: self._find_references(task.text, folders) - {list_path} for task in tasks}
        self._instructions = set(list_untracked_instructions(top) if first.has_worktree else ())
        names = sorted(self._instructions.union(*self._by_task.values())) if first.has_worktree else []

        def list_names(*command: str) -> set[str]:
            return set(runner.read_git_entries(top, *command, "-z", "--", *names)) if names else set()

        others = ("ls-files", "--others")
        self._uncommitted = list_names(*others, "--exclude-standard")
        self._ignored = list_names(*others) - self._uncommitted
        if self._ignored and (patterns := ignored_files.list_copy_patterns(first.project)):
            self._ignored &= list_names(*others, *(f"--exclude={pattern}" for pattern in patterns))
        # The set-up installs what lies in a folder such as `.venv`.
        self._ignored = {name for name in self._ignored if not disposable.is_cache(top, name.partition("/")[0])}
        # Files that are tracked here but missing from the base are lacking too.
        self._uncommitted |= list_names("diff", "--name-only", "--no-renames", "--diff-filter=A", first.base)
        modified = ("diff", "--name-only", "--no-renames", "--diff-filter=M")
        self._edited = list_names(*modified, "HEAD") & list_names(*modified, first.base)

    def _find_references(self, text: str, folders: set[str]) -> set[str]:
        """Return the existing files that a text names, relative to the checkout."""
        names = {word.rstrip(".") for word in _PATH.findall(text) if {".", "/"} & set(word[:-1])}
        names.update(["requirements.md", "design.md"] if _REQUIREMENT.search(text) else [])
        paths = {os.path.normpath(f"{folder}/{name}") for name in names for folder in folders}
        return {
            os.path.relpath(path, self._top)
            for path in paths
            if path.startswith(f"{self._top}/") and os.path.isfile(path)
        }

    def list_warnings(self, *, are_attached: bool) -> Iterator[PlanWarning]:
        for lacking, are_ignored in ((self._uncommitted, False), (self._ignored, True)):
            if instructions := lacking & self._instructions:
                yield warnings.warn_of_lacking_instructions(instructions, are_ignored=are_ignored)
            names = lacking - self._instructions
            if names and (are_ignored or not are_attached):  # an ignored file is never attached
                yield warnings.warn_of_lacking_files(names, are_ignored=are_ignored)
        if self._edited and not are_attached:
            yield warnings.warn_of_uncommitted_edits(self._edited)

    def attach(self, task: PlannedTask, store: AttachmentStore) -> str:
        """Copy the files that a task refers to and that are not committed as they are. Return what to add to it.

        A file that the user's settings deny to agents is left out, since the rule would not cover its copy.
        """
        denied = DeniedFiles(AgentInProject(task.agent, self._environ, task.arguments, (self._top,), (self._top,)))
        text = ""
        for name in sorted(self._by_task[task.id] & (self._uncommitted | self._edited)):
            if name in denied:
                continue
            lack = f"my latest edits of {name}" if name in self._edited else name
            text += f"\n\nYour worktree lacks {lack}. A copy: {store.add_file(f'{self._top}/{name}').tag}"
        store.require_copies(task.text + text)
        return text
