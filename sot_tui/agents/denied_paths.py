"""Lists the files and folders that the user's settings forbid Claude Code or Codex to read, so they can be hidden.

It searches only the two checkouts, and not the installed packages in them. Elsewhere, `**` is at most one folder deep.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from glob import glob

from sot_tui.agents import project_rules
from sot_tui.agents.project_rules import AgentInProject, PathRule, compile_glob, list_globs_within

_UNSEARCHED_FOLDERS = frozenset({".git", "node_modules", ".venv", "venv"})


def list_denied_paths(environ: Mapping[str, str], main_checkout: str, copy_top: str) -> list[str]:
    """Return the real paths that are denied anywhere, and their counterparts in the checkout `copy_top`.

    No result holds `copy_top`, the repository's git folder, or a path that the settings allow again. A denied folder
    that does is replaced by its other contents. Raises RefusedError if the settings cannot be read.
    """
    main = os.path.realpath(main_checkout)
    copy = os.path.realpath(copy_top)
    agent = AgentInProject("", environ, (), (copy,), (main,))
    tops = (main, copy)
    rules = [rule for rule in project_rules.list_claude_path_rules(agent) if rule.tool == "Read"]
    # A profile that shuts out the whole project goes on to list what it allows, which is too little for a check.
    rules += (
        PathRule("deny", "Read", (rule.pattern,))
        for rule in project_rules.list_codex_rules(agent)
        if rule.denies and not any("**" in list_globs_within(rule.pattern, top) for top in tops)
    )
    names = {name for top in tops for name in _list_names(top)} if rules else set()
    denied: set[str] = set()
    allowed = {copy, f"{main}/.git"}
    for rule in rules:
        matches = _find_matches(rule.globs, tops, names) - _find_matches(rule.exceptions, tops, names)
        if rule.kind == "deny":
            denied |= matches
        elif rule.kind == "allow":
            allowed |= matches
    outermost: list[str] = []
    for path in sorted({part for path in denied for part in _leave_out(path, allowed)}, key=lambda path: f"{path}/"):
        if not (outermost and path.startswith(f"{outermost[-1]}/")):
            outermost.append(path)
    return outermost


def _list_names(top: str) -> Iterator[str]:
    """Yield the relative paths of a checkout's files and folders."""
    for folder, subfolders, files in os.walk(top):
        prefix = f"{folder}/".removeprefix(f"{top}/")
        yield from (prefix + name for name in (*subfolders, *files))
        subfolders[:] = set(subfolders) - _UNSEARCHED_FOLDERS


def _find_matches(globs: Iterable[str], tops: tuple[str, str], names: Collection[str]) -> set[str]:
    """Return the real paths that absolute globs match. A match in either checkout counts for both."""
    paths = []
    for pattern in globs:
        whole = pattern.removesuffix("/**")
        for shallow in {whole.replace("/**/", "/"), whole}:
            paths += glob(re.sub(r"\\(.)", r"[\1]", shallow), include_hidden=True)
        for relative in {relative for top in tops for relative in list_globs_within(whole, top)} - {"**"}:
            matches = filter(compile_glob(relative).fullmatch, names)
            paths += (f"{top}/{name}" for name in matches for top in tops)
            for top in tops:  # also among installed packages
                paths += (f"{top}/{name}" for name in glob(relative, root_dir=top, include_hidden=True))
    return {os.path.realpath(path) for path in paths if os.path.exists(path)}


def _leave_out(path: str, allowed: Collection[str]) -> Iterator[str]:
    """Yield the largest parts of a denied path that hold no allowed one."""
    if path in allowed or os.path.islink(path):
        return
    if not any(other.startswith(f"{path.rstrip('/')}/") for other in allowed):
        yield path
        return
    with suppress(OSError):
        for name in os.listdir(path):
            yield from _leave_out(os.path.join(path, name), allowed)
