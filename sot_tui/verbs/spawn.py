"""`sot-tui spawn`: ask the daemon to start a row for a project (NAM-13 to NAM-17, docs/wire.md)."""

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

AGENT is claude, codex, gemini, copilot, opencode, pi, none (a shell), or one of your own (docs/agents.md).
The agent works in FOLDER, which may be a package in a monorepo, and gets this terminal's environment.
It is named after its project. To run a second agent in the same project, use `sot-tui worktree-new`.
An agent that has ended in FOLDER is replaced. The task is your first prompt; from an agent, it is sent as a message.
Your ARGS are remembered for this project and agent, and used when you give none. A bare -- clears them.
The command waits up to 90 seconds for the agent to start; set $SOT_COMM_SPAWN_CAPSULE_WAIT to change that.
"""


def main(argv: list[str]) -> int:
    """Spawn, and say which row came of it; the exit code is 0, 1 (failed) or 2 (usage)."""
    given = options.read(argv, USAGE)
    values, wrong = given.values, given.wrong
    words, extra = split_arguments(argv, given)
    said = {option.removeprefix("--"): value for option, value in values.items()}
    if wrong or len(words) > 1:
        return misused(USAGE, f"comm-spawn.sh: {wrong or 'one folder only'}")
    if not catalog.is_known(said.get("agent", catalog.DEFAULT.key), os.environ):
        return misused(USAGE, f"comm-spawn.sh: no such agent: {said['agent']}")
    if "name" in said and not names.is_file_safe(typed_values.handle(said["name"])):
        return misused(USAGE, f"comm-spawn.sh: {names.not_a_handle(said['name'])}")
    if extra and said.get("agent") == catalog.SHELL.key:
        return misused(USAGE, "comm-spawn.sh: a shell takes no arguments")
    said["name"] = typed_values.handle(said.get("name", ""))
    home = home_here()
    wish = spawning.Wish(typed_values.path(words[0], os.environ) if words else "", arguments=extra, **said)
    return told(spawning.spawn(home, os.environ, who_am_i(home), wish))


def split_arguments(argv: list[str], given: options.Given) -> tuple[list[str], tuple[str, ...] | None]:
    """Return the command's own words, and the agent's arguments: those after `--`, or None without it.

    `-- WORD` alone has always named the folder, and still does unless WORD is an option.
    """
    if "--" not in argv or given.values.get("--task") == "--":
        return given.words, None
    extra = argv[argv.index("--") + 1 :]
    own = given.words[: len(given.words) - len(extra)]
    if not own and len(extra) == 1 and (not extra[0].startswith("-") or os.path.isdir(extra[0])):
        return given.words, None
    return own, tuple(extra)


def told(outcome: spawning.Done | spawning.Failed) -> Exit:
    """Say what came of it; what went wrong is narration, what was done is the answer."""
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
    """Print a task that nobody got, so that its text is not lost."""
    if task.strip():
        tell("The task was:", *task.split("\n"))
