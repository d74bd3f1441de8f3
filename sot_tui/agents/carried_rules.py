"""Extends the user's rules about a checkout's files to the copies of those files, for one start of an agent.

A rule that names the main checkout by its path is repeated for the agent's own worktree. In all other checkouts, it is
repeated for the ignored files that we copy. A rule for the whole checkout is repeated only for those, or no task could
work. No settings file is changed.

With `Read(~/src/shop/secrets/**)`, an agent in `~/src/worktrees/shop-wt-tax` also gets
`Read(//home/ann/src/worktrees/shop-wt-tax/secrets/**)`.
"""

import json
import os
import re
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from sot_tui.agents import codex, project_rules
from sot_tui.agents.project_rules import AgentInProject, DeniedFiles, PathRule, ReadRule, compile_glob, escape_glob
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
lazy from sot_tui.agents.definition import Argv

_MAX_NAMES = 20
"""A rule that matches more copied files is repeated as a pattern, since a command line has a size limit."""


class ProjectCopies(Record):
    """The ignored files that a project's checkouts get, and where those checkouts are."""

    names: tuple[str, ...] = ()
    checkouts: tuple[str, ...] = ()
    """Globs for the main checkout and the scratch worktree."""
    worktrees: tuple[str, ...] = ()
    """Globs for the linked worktrees that exist."""
    any_worktree: tuple[str, ...] = ()
    """Globs that also match the worktrees that we will create."""


def add_claude_rules(setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
    """Return the arguments that we add to Claude Code's, with the rules for the copies."""
    try:
        rules = [rule for rule in project_rules.list_claude_path_rules(agent) if rule.kind != "allow"]
        own_rules = list(project_rules.list_claude_path_rules(_without_main_checkout(agent)))
        permissions = _build_claude_permissions(rules, own_rules, agent, find_copies()) if rules else {}
    except RefusedError:  # any of the copies may be denied
        everything = [PathRule("deny", tool, ("/**",)) for tool in ("Read", "Edit")]
        permissions = _build_claude_permissions(everything, (), agent, find_copies())
    if not permissions:
        return setup
    if "--settings" not in setup:
        # Only one `--settings` counts, and that is the user's. It takes two options to replace it, since the first
        # does not reach Claude Code's sandbox, and an administrator's settings can switch off the second.
        denials = (f"--disallowedTools={rule}" for rule in permissions.get("deny", ()))
        return (*setup, *denials, "--managed-settings", json.dumps({"permissions": permissions}))
    index = setup.index("--settings") + 1
    settings = {**json.loads(setup[index]), "permissions": permissions}
    return (*setup[:index], json.dumps(settings), *setup[index + 1 :])


def _build_claude_permissions(
    rules: Iterable[PathRule], own_rules: Sequence[PathRule], agent: AgentInProject, copies: ProjectCopies
) -> dict[str, list[str]]:
    """`own_rules` are those that the agent has in its checkout without us."""
    permissions: dict[str, set[str]] = {}
    for rule in rules:
        in_force = [
            pattern for own in own_rules if (own.kind, own.tool) == (rule.kind, rule.tool) for pattern in own.globs
        ]
        names = set(_select_names(rule.globs, agent, copies.names))
        names -= set(_select_names(rule.exceptions, agent, copies.names))
        globs = _list_copy_globs(rule.globs, agent, names, (*copies.checkouts, *copies.any_worktree))
        if not rule.exceptions:  # an absolute pattern cannot have any
            globs |= _list_own_globs(rule.globs, in_force, agent)
        for pattern in globs - set(rule.globs):
            permissions.setdefault(rule.kind, set()).add(f"{rule.tool}(/{pattern})")
    return {kind: sorted(entries) for kind, entries in permissions.items()}


def add_codex_rules(setup: Argv, agent: AgentInProject, find_copies: Callable[[], ProjectCopies]) -> Argv:
    """Return the arguments that we add to Codex's, with the copies denied in the user's own permission profiles."""
    try:
        rules = _list_carriable_codex_rules(agent)
        if not rules:
            return setup
        copies = find_copies()
        denied = _list_denied_originals(agent, copies.names)
    except RefusedError:  # Codex does not start with settings that it cannot read
        return setup
    added: dict[str, Any] = {}
    for rule in rules:
        names = set(_select_names((rule.pattern,), agent, denied))
        # Codex searches all below a wildcard before each command, so it is given the worktrees one by one.
        globs = _list_copy_globs((rule.pattern,), agent, names, (*copies.checkouts, *copies.worktrees))
        for pattern in sorted(globs | _list_own_globs((rule.pattern,), (rule.pattern,), agent)):
            added.setdefault(rule.profile, {"filesystem": {}})["filesystem"][pattern] = "deny"
    if not added:
        return setup
    # This replaces the user's own `-c permissions…`, so it repeats them. Those in files are merged by Codex.
    for override in project_rules.list_codex_overrides(agent):
        added = _merge_tables(override.get("permissions", {}), added)
    return (*setup, "-c", f"permissions={_format_toml(added)}")


def list_unprotected_names(agent: AgentInProject, names: Sequence[str]) -> list[str]:
    """Return the files that Codex may not read in the main checkout, by a rule that cannot follow them to a worktree.

    Such a rule is the administrator's, or is in a profile that only the main checkout has. Raises RefusedError.
    """
    agent = agent.replace(key=codex.TABLE.key)
    carried = set(_select_names([rule.pattern for rule in _list_carriable_codex_rules(agent)], agent, names))
    denied_there = DeniedFiles(_without_main_checkout(agent), only_own=True)
    return [name for name in _list_denied_originals(agent, names) if name not in carried and name not in denied_there]


def _without_main_checkout(agent: AgentInProject) -> AgentInProject:
    return agent.replace(originals=agent.folders)


def _list_carriable_codex_rules(agent: AgentInProject) -> list[ReadRule]:
    """Return the denials in the profiles that Codex also uses in the agent's own checkout."""
    profiles = {rule.profile for rule in project_rules.list_codex_rules(_without_main_checkout(agent))} - {""}
    return [rule for rule in project_rules.list_codex_rules(agent) if rule.denies and rule.profile in profiles]


def _list_denied_originals(agent: AgentInProject, names: Sequence[str]) -> list[str]:
    denied = DeniedFiles(agent.replace(folders=agent.originals), only_own=True)
    return [name for name in names if name in denied]


def _select_names(globs: Iterable[str], agent: AgentInProject, names: Sequence[str]) -> list[str]:
    """Return the names whose originals in the main checkout match one of the absolute globs."""
    patterns = [compile_glob(pattern) for pattern in globs]
    return [name for name in names if any(pattern.fullmatch(f"{agent.originals[0]}/{name}") for pattern in patterns)]


def _list_relative_globs(globs: Iterable[str], top: str) -> set[str]:
    """Return the globs that match only a part of a checkout, relative to its top."""
    return {relative for pattern in globs for relative in project_rules.list_globs_within(pattern, top)} - {"**"}


def _list_own_globs(globs: Sequence[str], in_force: Sequence[str], agent: AgentInProject) -> set[str]:
    """Return globs for the agent's checkout, for what `globs` cover in the main one and `in_force` leave out."""
    top = agent.folders[0]
    lacking = _list_relative_globs(globs, agent.originals[0]) - _list_relative_globs(in_force, top)
    # For a plain path that is missing, a sandbox would create an empty file.
    present = (name for name in lacking if re.search(r"[*?[{\\]", name) or os.path.lexists(f"{top}/{name}"))
    return {f"{escape_glob(top)}/{name}" for name in present}


def _list_copy_globs(globs: Sequence[str], agent: AgentInProject, names: set[str], others: Iterable[str]) -> set[str]:
    """Return globs for the copied files `names`, which a rule matches, in the agent's checkout and in `others`."""
    relative = {escape_glob(name) for name in names}
    if len(relative) > _MAX_NAMES:
        relative = _list_relative_globs(globs, agent.originals[0]) or relative
    return {f"{top}/{name}" for top in (escape_glob(agent.folders[0]), *others) for name in relative}


def _merge_tables(first: object, second: dict[str, Any]) -> dict[str, Any]:
    merged = dict(first) if isinstance(first, dict) else {}
    for key, value in second.items():
        merged[key] = _merge_tables(merged.get(key), value) if isinstance(value, dict) else value
    return merged


def _format_toml(value: object) -> str:
    """Format a value on one line. Tables are inline, because Codex splits a key at every dot, even inside quotes."""
    if isinstance(value, dict):
        return "{" + ",".join(f"{_format_toml(key)}={_format_toml(inner)}" for key, inner in value.items()) + "}"
    return json.dumps(value, ensure_ascii=False)
