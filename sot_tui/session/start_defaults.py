"""Remembers the agent that the user last started in each project, and the extra arguments for each agent there.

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
from sot_tui.base.json_file import Damaged, JsonFile, expect
from sot_tui.base.light_typing import TYPE_CHECKING, NamedTuple

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any

    from sot_tui.comm.home import Home

MAX_PROJECTS = 200
_WRITING = allocate_lock()


class StartDefaults(NamedTuple):
    """What is remembered for one project."""

    agent: str
    arguments: dict[str, tuple[str, ...]]
    """By agent."""


def read(home: Home, environ: Mapping[str, str], root: str) -> StartDefaults:
    """Return what is remembered for the project at `root`; raises SotError if that cannot be known."""
    return _parsed(_projects(home, environ).get(_main_checkout(home, root)))


def remember(home: Home, environ: Mapping[str, str], root: str, agent: str, words: Sequence[str] | None) -> None:
    """Store the agent that the user has started, and its arguments unless they are None; raises SotError."""
    if agent == catalog.SHELL.key:
        return
    with _WRITING:
        projects, key = _projects(home, environ), _main_checkout(home, root)
        by_agent = _parsed(projects.pop(key, None)).arguments
        if words is not None:
            by_agent[agent] = arguments.repeatable(catalog.table_of(agent), words)
        projects[key] = {"agent": agent, "arguments": {name: list(kept) for name, kept in by_agent.items()}}
        JsonFile(home.disk, _path(environ)).save({"projects": dict(list(projects.items())[-MAX_PROJECTS:])})


def _projects(home: Home, environ: Mapping[str, str]) -> dict[str, Any]:
    path = _path(environ)
    try:
        return JsonFile(home.disk, path).read(lambda fields: expect(dict, fields["projects"]))
    except FileNotFoundError:
        return {}
    except Damaged as error:
        raise SotError(f"{path} is damaged; delete it to remember arguments again") from error
    except OSError as error:
        raise SotError(f"{path} could not be read: {error.strerror}") from error


def _parsed(entry: object) -> StartDefaults:
    fields = entry if isinstance(entry, dict) else {}
    stored = fields.get("arguments")
    by_agent = {
        agent: tuple(words)
        for agent, words in (stored.items() if isinstance(stored, dict) else ())
        if isinstance(words, list) and all(isinstance(word, str) for word in words)
    }
    return StartDefaults(jsonline.text_at(fields, "agent"), by_agent)


def _main_checkout(home: Home, root: str) -> str:
    """Return the main checkout of a worktree, and any other project as it is. This runs no git."""
    with suppress(OSError):
        link = os.fsdecode(home.disk.read_up_to(f"{root}/.git", 8192)).strip().removeprefix("gitdir: ")
        repository, is_worktree, _ = link.rpartition("/worktrees/")
        if is_worktree:
            return os.path.realpath(os.path.join(root, repository)).removesuffix("/.git")
    return os.path.realpath(root)


def _path(environ: Mapping[str, str]) -> str:
    return f"{paths.own_state(environ)}/start-defaults.json"
