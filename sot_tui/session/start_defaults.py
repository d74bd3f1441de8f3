"""Remembers, for each project, the agent that the user last started and the extra arguments for each agent.

Stored in `tui/start-defaults.json`. A worktree shares the entry of its main checkout. Only the user's own choices are
stored: an agent must not be able to change how the user's next agent starts.
"""

from __future__ import annotations

import os
from _thread import allocate_lock
from contextlib import suppress

from sot_tui.agents import arguments, catalog
from sot_tui.base import jsonline, paths
from sot_tui.base.errors import SotError
from sot_tui.base.json_file import DamagedFileError, JsonFile, expect_type
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

    from sot_tui.comm.home import CommHome

MAX_PROJECTS = 200
_WRITE_LOCK = allocate_lock()


class LastUsedAgentAndArguments(NamedTuple):
    """The agent last started in a project, and the extra arguments last used for each agent."""

    agent: str
    arguments: dict[str, tuple[str, ...]]
    """Keyed by agent."""
    worktree: bool = False
    """Whether the start form last made a new worktree."""


def read_start_defaults(home: CommHome, environ: Mapping[str, str], root: str) -> LastUsedAgentAndArguments:
    """Return the agent and arguments that the user last started in the project at `root`.

    Raises SotError if the file that stores them cannot be read.
    """
    return _parse_project_defaults(_read_all_project_defaults(home, environ).get(_find_main_checkout(home, root)))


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
    with _WRITE_LOCK:
        projects, key = _read_all_project_defaults(home, environ), _find_main_checkout(home, root)
        _, by_agent, had_worktree = _parse_project_defaults(projects.pop(key, None))
        if argv is not None:
            by_agent[agent] = arguments.select_arguments_for_restart(catalog.get_agent_definition(agent), argv)
        projects[key] = {"agent": agent, "arguments": {name: list(args) for name, args in by_agent.items()}}
        if had_worktree if worktree is None else worktree:
            projects[key]["worktree"] = True
        JsonFile(home.disk, _start_defaults_file_path(environ)).write_or_raise_user_error(
            {"projects": dict(list(projects.items())[-MAX_PROJECTS:])}
        )


def _read_all_project_defaults(home: CommHome, environ: Mapping[str, str]) -> dict[str, Any]:
    path = _start_defaults_file_path(environ)
    try:
        return JsonFile(home.disk, path).read(lambda fields: expect_type(dict, fields["projects"]))
    except FileNotFoundError:
        return {}
    except DamagedFileError as error:
        raise SotError(f"{path} is damaged; delete it to remember arguments again") from error
    except OSError as error:
        raise SotError(f"{path} could not be read: {error.strerror}") from error


def _parse_project_defaults(entry: object) -> LastUsedAgentAndArguments:
    fields = entry if isinstance(entry, dict) else {}
    stored = fields.get("arguments")
    by_agent = {
        agent: tuple(args)
        for agent, args in (stored.items() if isinstance(stored, dict) else ())
        if isinstance(args, list) and all(isinstance(arg, str) for arg in args)
    }
    return LastUsedAgentAndArguments(jsonline.get_str(fields, "agent"), by_agent, fields.get("worktree") is True)


def _find_main_checkout(home: CommHome, root: str) -> str:
    """Return the main checkout if `root` is a worktree, otherwise `root` itself. Does not run git."""
    with suppress(OSError):
        link = os.fsdecode(home.disk.read_with_size_limit(f"{root}/.git", 8192)).strip().removeprefix("gitdir: ")
        repository, is_worktree, _ = link.rpartition("/worktrees/")
        if is_worktree:
            return os.path.realpath(os.path.join(root, repository)).removesuffix("/.git")
    return os.path.realpath(root)


def _start_defaults_file_path(environ: Mapping[str, str]) -> str:
    return f"{paths.tui_state_folder(environ)}/start-defaults.json"
