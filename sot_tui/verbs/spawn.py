"""`sot-tui spawn`: ask the daemon to start an agent in a project (NAM-13 to NAM-17, docs/reference/socket.md)."""

from __future__ import annotations

import os

from sot_tui.agents import catalog
from sot_tui.base import options, typed_values
from sot_tui.base.errors import Exit
from sot_tui.comm import names
from sot_tui.comm.home import home_here
from sot_tui.session import spawning
from sot_tui.verbs.shared.console import answer, failed, misused, tell, who_am_i

USAGE = """\
Examples:
  sot-tui spawn                            start Claude Code in the current project
  sot-tui spawn ~/src/Docs --agent codex   start Codex in another project
  sot-tui spawn --task 'fix the tests'     give it a first prompt
  sot-tui spawn -- --model opus            pass arguments to the agent

Usage: sot-tui spawn [FOLDER] [--agent AGENT] [--task TEXT] [--label LABEL] [--name HANDLE]
                     [--account NAME] [--endpoint ENDPOINT] [-- ARGS...]

AGENT is claude, codex, gemini, copilot, opencode, pi, none (a shell), or one of your own (docs/guide/agents.md).
The agent works in FOLDER, which may be a package in a monorepo, and gets this terminal's environment.
It is named after its project. To run a second agent in the same project, use `sot-tui worktree-new`.
An agent that has ended in FOLDER is replaced. The task is your first prompt; from an agent, it is sent as a message.
Your ARGS are remembered for this project and agent, and used when you give none. A bare -- clears them.
The command waits up to 90 seconds for the agent to start; set $SOT_COMM_SPAWN_CAPSULE_WAIT to change that.
"""


def main(argv: list[str]) -> int:
    """Start the agent and print its row. Exit codes: 0, 1 (failed), 2 (usage)."""
    args = options.read(argv, USAGE)
    values, error = args.values, args.wrong
    operands, agent_args = split_arguments(argv, args)
    fields = {option.removeprefix("--"): value for option, value in values.items()}
    if error or len(operands) > 1:
        return misused(USAGE, f"comm-spawn.sh: {error or 'one folder only'}")
    if not catalog.is_known(fields.get("agent", catalog.DEFAULT.key), os.environ):
        return misused(USAGE, f"comm-spawn.sh: no such agent: {fields['agent']}")
    if "name" in fields and not names.is_file_safe(typed_values.handle(fields["name"])):
        return misused(USAGE, f"comm-spawn.sh: {names.not_a_handle(fields['name'])}")
    if agent_args and fields.get("agent") == catalog.SHELL.key:
        return misused(USAGE, "comm-spawn.sh: a shell takes no arguments")
    fields["name"] = typed_values.handle(fields.get("name", ""))
    home = home_here()
    request = spawning.Wish(
        typed_values.path(operands[0], os.environ) if operands else "", arguments=agent_args, **fields
    )
    return told(spawning.spawn(home, os.environ, who_am_i(home), request))


def split_arguments(argv: list[str], args: options.Given) -> tuple[list[str], tuple[str, ...] | None]:
    """Return this command's positional arguments, and the agent's arguments after `--` (None without `--`).

    For compatibility, a lone `-- WORD` names the folder, unless WORD is an option.
    """
    if "--" not in argv or args.values.get("--task") == "--":
        return args.words, None
    agent_args = argv[argv.index("--") + 1 :]
    own_args = args.words[: len(args.words) - len(agent_args)]
    if not own_args and len(agent_args) == 1 and (not agent_args[0].startswith("-") or os.path.isdir(agent_args[0])):
        return args.words, None
    return own_args, tuple(agent_args)


def told(outcome: spawning.Done | spawning.Failed) -> Exit:
    """Print the result to stdout and any errors to stderr, and return the exit code."""
    tell(*outcome.notes)
    if isinstance(outcome, spawning.Failed):
        if outcome.started:
            answer(outcome.started)
        code = failed(outcome.sentence)
        print_lost_task(outcome.lost_task)
        return code
    answer(outcome.sentence)
    return Exit.OK


def print_lost_task(task: str) -> None:
    """Print a task that was not delivered, so that its text is not lost."""
    if task.strip():
        tell("The task was:", *task.split("\n"))
