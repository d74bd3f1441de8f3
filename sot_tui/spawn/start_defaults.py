"""Remembers, for each project, the agent that the user last started and the extra arguments for each agent.

Stored in `tui/start-defaults.json`. A worktree shares the entry of its main checkout. Only the user's own choices are
stored: an agent must not be able to change how the user's next agent starts.
"""

import os
from _thread import allocate_lock
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress

from sot_tui.agents import arguments, catalog
from sot_tui.base import jsonline
from sot_tui.base.json_file import StateFile, decode_intact_entries
from sot_tui.base.json_values import decode_stored_or_none, encode_value
from sot_tui.base.records import Record
lazy from sot_tui.comm.home import CommHome

_FILE = StateFile("start-defaults.json", dict[str, object], "projects", advice="delete it to remember arguments again")
MAX_PROJECTS = 200
_WRITE_LOCK = allocate_lock()


class LastUsedAgentAndArguments(Record):
    """The agent last started in a project, and the extra arguments last used for each agent."""

    OMITTED_IF_EMPTY = ("worktree", "sandbox", "passed_trials", "machine")

    agent: str
    arguments: dict[str, tuple[str, ...]]
    """Keyed by agent."""
    worktree: bool = False
    """Whether the start form last made a new worktree."""
    sandbox: bool = False
    """Whether the user chose the agents' sandboxes for the last plan. No other start uses this."""
    passed_trials: tuple[str, ...] = ()
    """The agents and modes that have run the project's check in a trial."""
    machine: str = ""
    """The server that got the project's last list, or "" if that ran here."""


def read_start_defaults(home: CommHome, environ: Mapping[str, str], root: str) -> LastUsedAgentAndArguments:
    """Return the agent and arguments that the user last started in the project at `root`.

    Raises SotError if the file that stores them cannot be read.
    """
    return _parse_project_defaults(_FILE.load(home.disk, environ).get(_find_main_checkout(home, root)))


def save_start_defaults(
    home: CommHome,
    environ: Mapping[str, str],
    root: str,
    agent: str,
    argv: Sequence[str] | None,
    *,
    worktree: bool | None = None,
) -> None:
    """Remember `agent` and its arguments as the defaults for the next start in the project at `root`.

    If `argv` or `worktree` is None, the stored value is kept. Raises SotError.
    """
    if agent == catalog.SHELL.key:
        return

    def change(old: LastUsedAgentAndArguments) -> LastUsedAgentAndArguments:
        if argv is not None:
            old.arguments[agent] = arguments.select_arguments_for_restart(catalog.get_agent_definition(agent), argv)
        return old.replace(agent=agent, worktree=old.worktree if worktree is None else worktree)

    _change_project_defaults(home, environ, root, change)


def save_sandbox_choice(home: CommHome, environ: Mapping[str, str], root: str, *, is_chosen: bool) -> None:
    """Raises SotError."""
    if read_start_defaults(home, environ, root).sandbox != is_chosen:
        _change_project_defaults(home, environ, root, lambda old: old.replace(sandbox=is_chosen))


def save_machine_choice(home: CommHome, environ: Mapping[str, str], root: str, machine: str) -> None:
    """Raises SotError."""
    if read_start_defaults(home, environ, root).machine != machine:
        _change_project_defaults(home, environ, root, lambda old: old.replace(machine=machine))


def save_passed_trial(home: CommHome, environ: Mapping[str, str], root: str, trial: str) -> None:
    """Raises SotError."""
    _change_project_defaults(home, environ, root, lambda old: old.replace(passed_trials=(*old.passed_trials, trial)))


def _change_project_defaults(
    home: CommHome,
    environ: Mapping[str, str],
    root: str,
    change: Callable[[LastUsedAgentAndArguments], LastUsedAgentAndArguments],
) -> None:
    with _WRITE_LOCK:
        projects = _FILE.load(home.disk, environ)
        key = _find_main_checkout(home, root)
        # Removed and added again, so that the most recently used projects are last and survive the limit.
        defaults = change(_parse_project_defaults(projects.pop(key, None)))
        projects[key] = encode_value(defaults.replace(passed_trials=tuple(sorted(set(defaults.passed_trials)))))
        recent = dict(list(projects.items())[-MAX_PROJECTS:])
        _FILE.save(home.disk, environ, recent)


def _parse_project_defaults(entry: object) -> LastUsedAgentAndArguments:
    fields = entry if isinstance(entry, dict) else {}
    return LastUsedAgentAndArguments(
        jsonline.get_str(fields, "agent"),
        decode_intact_entries(tuple[str, ...], fields.get("arguments")),
        fields.get("worktree") is True,
        fields.get("sandbox") is True,
        decode_stored_or_none(tuple[str, ...], fields.get("passed_trials")) or (),
        jsonline.get_str(fields, "machine"),
    )


def _find_main_checkout(home: CommHome, root: str) -> str:
    """Return the main checkout if `root` is a worktree, otherwise `root` itself. Does not run git."""
    with suppress(OSError):
        # In a worktree, `.git` is a file with the line `gitdir: REPOSITORY/worktrees/NAME`.
        link = os.fsdecode(home.disk.read_with_size_limit(f"{root}/.git", 8192)).strip().removeprefix("gitdir: ")
        repository, is_worktree, _ = link.rpartition("/worktrees/")
        if is_worktree:
            return os.path.realpath(os.path.join(root, repository)).removesuffix("/.git")
    return os.path.realpath(root)
