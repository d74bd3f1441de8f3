"""Tells whether one of the user's deny or ask rules covers a command or a tool of the Claude Code above this process.

Settings that cannot be read raise RefusedError.
"""

import os
import re
import shlex
from collections.abc import Mapping, Sequence
from fnmatch import fnmatchcase

from sot_tui.agents import claude, project_rules
from sot_tui.agents.sessions import handle_links
from sot_tui.base import paths, processes
lazy from sot_tui.agents.definition import Argv


def forbids_command(environ: Mapping[str, str], arguments: Sequence[str], commands: Sequence[Argv]) -> bool:
    """A rule counts as a prefix of the command, whether its words are quoted or not."""
    spellings = [join(command) for command in commands for join in (" ".join, shlex.join)]
    for rule in project_rules.list_claude_restrictions(_describe_agent(environ, arguments), "Bash"):
        prefix = rule.removesuffix(":*").removesuffix(" *").strip()
        pattern = ".*".join(map(re.escape, prefix.split("*")))
        # A rule for `so` is not one for `sot-tui`.
        ending = r"(?![\w-])" if prefix else ""
        if any(re.match(pattern + ending, spelling, re.DOTALL) for spelling in spellings):
            return True
    return False


def forbids_tool(environ: Mapping[str, str], arguments: Sequence[str], tool: str) -> bool:
    """A rule names an MCP tool or its whole server, perhaps with a wildcard."""
    server = tool.rpartition("__")[0]
    names = project_rules.list_claude_restricted_tools(_describe_agent(environ, arguments))
    return any(fnmatchcase(tool, name) or fnmatchcase(server, name) for name in names)


def _describe_agent(environ: Mapping[str, str], arguments: Sequence[str]) -> project_rules.AgentInProject:
    # Its command line also has the rules that an alias or its definition file adds.
    pid, _ = handle_links.find_ancestor_agent(os.getpid())
    command_line = processes.read_arguments_or_process_name(pid)[1:] if pid else []
    folder = environ["SOT_WORKSPACE_ROOT"]
    project = paths.split_worktree_path(folder)[1] or folder
    folders = (folder, environ.get("CLAUDE_PROJECT_DIR") or folder)
    return project_rules.AgentInProject(claude.TABLE.key, environ, (*arguments, *command_line), folders, (project,))
