"""Tells whether one of the user's rules for Codex may forbid a `sot-tui` command, or ask for it."""

import ast
import os
from collections.abc import Iterator, Mapping, Sequence
from glob import escape, glob

from sot_tui.agents import codex
from sot_tui.base import program
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
lazy from sot_tui.agents.definition import Argv

_MAX_BYTES = 1 << 24


def forbids_command(environ: Mapping[str, str], commands: Sequence[Argv]) -> bool:
    """Raises RefusedError if a file cannot be read, or names this program in anything but plain rules."""
    for path in _iter_rule_files(environ):
        try:
            text = Disk().read_with_size_limit(path, _MAX_BYTES).decode("utf-8-sig")
            patterns = list(_iter_restricted_patterns(text)) if program.NAME in text else []
        except (OSError, SyntaxError, ValueError, TypeError, KeyError) as error:
            raise RefusedError(f"the rules in {path} are not understood") from error
        if any(_matches(pattern, command) for pattern in patterns for command in commands):
            return True
    return False


def _iter_rule_files(environ: Mapping[str, str]) -> Iterator[str]:
    config_folders = [codex.TABLE.config_folder(environ), "/etc/codex"]
    folder = environ["SOT_WORKSPACE_ROOT"]
    while folder != os.path.dirname(folder):
        config_folders.append(f"{folder}/.codex")
        folder = os.path.dirname(folder)
    for config_folder in config_folders:
        yield from glob(f"{escape(config_folder)}/rules/*.rules")
    for pattern in codex.TABLE.managed_settings:
        yield from glob(pattern)


def _iter_restricted_patterns(text: str) -> Iterator[list[str | list[str]]]:
    """Yield the pattern of each rule that does not allow. Rules are Starlark, whose syntax is a part of Python's."""
    for statement in ast.parse(text).body:
        match statement:
            case ast.Expr(ast.Call(ast.Name("prefix_rule"), [], keywords)):
                rule = {keyword.arg: ast.literal_eval(keyword.value) for keyword in keywords}
                if rule.get("decision", "allow") != "allow":
                    yield list(rule["pattern"])
            case ast.Expr(ast.Call(ast.Name("host_executable" | "network_rule"))):
                pass
            case _:
                raise ValueError("it is no plain rule")


def _matches(pattern: list[str | list[str]], command: Argv) -> bool:
    """Each element of a pattern is a word, or a list of alternatives."""
    alternatives = [element if isinstance(element, list) else [element] for element in pattern]
    return len(pattern) <= len(command) and all(
        word in words for word, words in zip(command, alternatives, strict=False)
    )
