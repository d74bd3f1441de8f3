"""What is filled in to start an agent, and the engine's refusals in plain words, each with the field at fault."""

from __future__ import annotations

import os
import re
import shlex
from contextlib import suppress
from dataclasses import dataclass, field as dataclass_field
from itertools import count
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.agents import arguments, catalog
from sot_tui.base.typed_values import command as command_words, path
from sot_tui.engine.client import CreateRow

if TYPE_CHECKING:
    from sot_tui.engine.client import Folders, RowDone
    from sot_tui.fleet.values import Fleet

HERE, WORKTREE = "here", "worktree"
TAKEN = frozenset({"duplicate_root", "label_in_use", "handle_in_use"})
"""The refusals of a folder that has an agent."""


def full_path(text: str) -> str:
    """Return the full path of a typed folder. The daemon has another working folder, so it cannot do this."""
    try:
        found = path(text, os.environ, os.getcwd())
    except OSError:  # the working folder is gone
        found = path(text, os.environ)
    return os.path.normpath(found) if text.strip() in {".", ".."} else found.replace("/./", "/")


class Missing(NamedTuple):
    """Why nobody can be asked for a row yet."""

    field: str
    """The field that it is about."""
    words: str


@dataclass(slots=True)
class Form:
    """What a person has filled in."""

    folder: str = ""
    agent: str = catalog.DEFAULT.key
    name: str = ""
    account: str = ""
    command: str = ""
    task: str = ""
    where: str = ""
    """Empty until the person chooses: a taken folder then proposes a worktree."""
    branch: str = ""
    prefilled: str = ""
    chose_agent: bool = False
    """Until the user chooses, the form proposes the agent that was last used in the project."""
    typed_arguments: dict[str, str] = dataclass_field(default_factory=dict)
    """By agent. Where the user has typed nothing, the form proposes those that are remembered for the project."""

    @property
    def is_agent(self) -> bool:
        """Tell whether an agent is chosen, and not a shell or a command."""
        return self.agent not in {catalog.SHELL.key, "command"}

    def propose_agent(self, known: Folders) -> None:
        """Take the agent that was last used in the project, if it is still installed and the user has chosen none."""
        if not self.chose_agent and known.last_agent in dict(known.agents):
            self.agent = known.last_agent

    def arguments(self, known: Folders) -> str:
        """Return the extra arguments for the chosen agent, as they are shown."""
        return self.typed_arguments.get(self.agent, shlex.join(dict(known.arguments).get(self.agent, ())))

    def prefill(self, folder: str) -> None:
        """Begin in a folder, else in the dashboard's own; a form that somebody has written in keeps its folder."""
        untouched = self.folder == self.prefilled and not (self.task or self.name or self.command or self.branch)
        if untouched or not self.folder:
            with suppress(OSError):  # the working folder is gone
                folder = folder or os.getcwd()
            self.folder = self.prefilled = folder if folder.isprintable() else ""

    def proposed_branch(self, fleet: Fleet) -> str:
        """Return a short name for a worktree: from the name or the task, else a number that no other has."""
        words = re.findall(r"[a-z0-9]{1,12}", (self.name or self.task)[:200].lower())
        used = {row.root.rpartition("-wt-")[2] for row in fleet.rows.values()}
        return "-".join(words[:3]) or next(name for name in map(str, count(2)) if name not in used)

    def wish(self, known: Folders) -> CreateRow | Missing:
        """Return the row that is asked for, or why nobody can be asked."""
        command: tuple[str, ...] = ()
        if not self.folder.strip():
            return Missing("folder", "Choose a folder first")
        if self.agent == "command":
            try:
                command = tuple(command_words(self.command, os.environ))
            except ValueError as error:
                return Missing("command", f"Check the command: {error}")
            if not command:
                return Missing("command", "Type the command to run")
            if self.task.strip() and not arguments.agent_of_command(command, catalog.SHIPPED):
                return Missing("task", "This command is not a known agent, so it cannot take a task. Leave it empty")
        try:
            extra = tuple(command_words(self.arguments(known), os.environ)) if self.is_agent else ()
        except ValueError as error:
            return Missing("arguments", f"Check the arguments: {error}")
        if self.agent == "none" and self.task.strip():
            return Missing("task", "A shell cannot take a task. Leave it empty, or choose an agent")
        return CreateRow(
            "",
            full_path(self.folder).rstrip("/") or "/",
            "none" if self.agent == "command" else self.agent,
            task=self.task.strip(),
            account=self.account.strip() if catalog.table_of(self.agent).accounts else "",
            command=command,
            arguments=extra,
        )


def refusal(done: RowDone, wish: CreateRow, taken_by: str, *, in_git: bool) -> Missing:
    """Return a refusal for the screen; one that has no words here keeps the engine's."""
    program = "command" if wish.command else "agent"
    missing, searched, _ = done.sentence.partition(" not found (searched")
    not_found = f"{missing} was not found on your PATH. Install it, or choose another {program}"
    field, words = {
        "no_such_path": ("folder", f"There is no folder {wish.root}"),
        "not_a_directory": ("folder", f"{wish.root} is not a folder"),
        "state_root_inside_project": ("folder", "This folder contains sot-tui's own files. Choose a project folder"),
        "registry_unread": ("", "The address book cannot be read. Run sot-tui doctor"),
        "no_worktree": ("branch", f"Could not create the worktree: {done.sentence}"),
        "unknown_account": ("account", f"There is no account named {wish.account}"),
        "bad_arguments": ("command" if wish.command else "arguments", f"Check the arguments: {done.sentence}"),
        "bad_agent": ("agent", f"There is no agent named {wish.agent}"),
        "unsupported_agent_on_this_host": (program, not_found if searched else done.sentence),
    }.get(done.code, ("folder" if done.code in TAKEN else "", f"Not started: {done.sentence}"))
    if done.worktree:
        return Missing(field, f"{words}. The worktree was created; ^s tries again there")
    if done.code in TAKEN and taken_by:
        field, other = ("where", "a new worktree") if in_git else ("folder", "another folder")
        words = f"This folder is in use by {taken_by}. Start in {other}, or remove {taken_by} from the list first (x)"
    return Missing(field, words)
