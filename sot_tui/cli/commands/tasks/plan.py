"""`sot-tui plan`: run a list of tasks. Run by an agent, it only proposes the list to the user."""

import os

from sot_tui.agents import catalog
from sot_tui.base import options, user_input
from sot_tui.base.errors import RefusedError, UsageError
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines import remote_agents, remote_spawn
from sot_tui.cli.commands.tasks import proposing
from sot_tui.cli.shared.planned import command
from sot_tui.comm.home import get_current_comm_home
from sot_tui.spawn.spawning import SpawnRequest
lazy from sot_tui.client.machines.stored import RemoteMachine

USAGE = """\
Examples:
  sot-tui plan tasks.md                              show the plan for the list's open tasks, and ask
  sot-tui plan tasks.md --agent codex                give them to Codex
  sot-tui plan tasks.md --mode sandbox               let them work without asking, in the agent's sandbox
  sot-tui plan tasks.md --tries 2 --time-limit 1h    send a failed check back once, and stop a task after an hour
  sot-tui --on atlas plan tasks.md                   send this project to the machine atlas, and run them there
  sot-tui plan @shop                                 read the list that this agent proposes, and decide

Usage: sot-tui plan FILE [FOLDER] [--agent AGENT] [--share-with AGENT] [--account NAME] [--mode sandbox|usual]
                    [--when WHEN] [--tries N] [--time-limit TIME] [--review]
                    [--run side-by-side|in-order|phases] [--nested details|followers]
                    [--skip LINES] [--keep LINES] [--show LINE] [--commands] [--dry-run] [--yes] [-- ARGS...]
       sot-tui plan @AGENT

FILE is a Markdown list, with a line such as "- Add refunds" for each task; - is standard input.
Each task gets an agent and a new worktree of the project in FOLDER, or of the current one. Nothing is merged.
Follow them with `sot-tui list`, read each with `show`, then `accept` or `reject` it, and `merge` what you accepted.

  --mode         the project's next plans keep the sandbox until --mode usual
  --share-with   a task goes to whichever of the two agents is not at its limit
  --when         at 02:00, after @NAME, after @NAME is merged, or when the limit resets
  --review       have the other agent review each task that passes its check
  --run          how the tasks are run; --nested says what an item below another is
  --skip         leave out the tasks on these lines; --keep plans those that would be left out
  --show         print the whole text of the task on this line
  --commands     send a task that begins with / as a command
  --yes          do not ask first (it asks only if its input is a terminal)
  -- ARGS        arguments for the agent, as in `sot-tui spawn`

An agent's plan is only a proposal, which starts nothing until you agree. It may choose only --agent and --run.
More: docs/guide/unattended.md
"""


def main(argv: list[str], on: RemoteMachine | None = None) -> int:
    """Run `sot-tui plan`. Exit codes: 0, 1 (nothing was planned), 2 (usage)."""
    own, agent_args = _split_at_dashes(argv)
    args = options.parse_args(own, USAGE)
    if len(args.positionals) not in {1, 2}:
        raise options.CommandLineError("name one file with a list of tasks")
    home = get_current_comm_home()
    path, *rest = args.positionals
    values = args.values_by_option_name
    folder, machine = remote_spawn.split_folder_and_machine(home, rest[0] if rest else "", on)
    request = SpawnRequest(
        folder if machine or not folder else user_input.resolve_typed_path(folder, os.environ),
        agent=values.get("--agent", catalog.DEFAULT.key),
        account=values.get("--account", ""),
        arguments=agent_args,
    )
    if not machine and not catalog.is_known_agent(request.agent, os.environ):
        raise options.CommandLineError(f"no such agent: {request.agent}")
    names_agent = path.startswith("@") and not os.path.lexists(path)
    why_not_user = remote_agents.explain_why_caller_is_not_user(home)
    if why_not_user:
        if names_agent or machine or rest or agent_args is not None:
            raise proposing.build_refusal(why_not_user)
        return proposing.propose(home, args, why_not_user)
    if names_agent:
        if rest:
            raise UsageError("a proposed list runs in its agent's project, so it takes no folder")
        return proposing.decide_about_proposal(home, args, request, on)
    if " " in path and not os.path.lexists(path):
        raise RefusedError(f"there is no file {sanitize_line(path, 80)}; for one task, use: sot-tui spawn --task TEXT")
    return command.plan_tasks(home, args._replace(options=[*args.options, ("--tasks", path)]), request, machine)


def _split_at_dashes(argv: list[str]) -> tuple[list[str], tuple[str, ...] | None]:
    """Return our own arguments, and those for the agent. The latter are None if there is no `--`."""
    if "--" not in argv:
        return argv, None
    dashes = argv.index("--")
    return argv[:dashes], tuple(argv[dashes + 1 :])
