"""Both sides of a proposal in `sot-tui plan`, and the steps that a proposed review shares with it."""

import os

from sot_tui.agents.prompts.prompt_file import read_prompt_file
from sot_tui.base import user_input
from sot_tui.base.errors import ExitCode, RefusedError, UsageError
from sot_tui.base.text import sanitize_line, sanitize_lines
from sot_tui.cli.commands.machines import remote_agents
from sot_tui.cli.shared import work_status
from sot_tui.cli.shared.caller import identify_caller
from sot_tui.cli.shared.console import print_result, print_stderr
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.cli.shared.planned import command
from sot_tui.client import endpoints
from sot_tui.fleet.agent_keys import make_terminal_agent_id
from sot_tui.fleet.planned import proposal_file, task_file
from sot_tui.fleet.planned.proposals import Proposal, check_proposed_text
from sot_tui.fleet.planned.task_list import RUNS
from sot_tui.fleet.reading.current import update_engine
from sot_tui.fleet.status.attention import find_proposal
from sot_tui.identity import session_identity
lazy from sot_tui.base.options import ParsedArgs
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome
lazy from sot_tui.spawn.spawning import SpawnRequest

_AGENTS_OPTIONS = frozenset({"--agent", "--run"})
"""What an agent may suggest. Neither gives a task more rights, and the user sees both."""


def build_refusal(why_not_user: str) -> RefusedError:
    return RefusedError(
        f"only a person may do this, and not this process: {why_not_user}. "
        "An agent can only propose a list: sot-tui plan FILE [--agent AGENT] [--run WAY]"
    )


def identify_proposer(home: CommHome) -> session_identity.SessionIdentity:
    """Return the calling agent. Raises RefusedError if it may not propose anything."""
    caller = identify_caller(home)
    if make_terminal_agent_id(caller.row) in task_file.TASK_FILE.load(home.disk, os.environ).started:
        raise RefusedError("a planned task cannot propose tasks or a review; say what is needed in your answer instead")
    cannot_send = session_identity.explain_why_cannot_send(caller)
    if cannot_send:
        raise RefusedError(
            f"nothing was proposed, since the outcome needs an address to go to: {cannot_send}. "
            "If you are the user, use a shell that sot-tui did not start"
        )
    return caller


def submit_proposal(home: CommHome, proposal: Proposal) -> bool:
    """Put a proposal before the user, and return whether it replaces an open one. Raises SotError."""
    has_replaced = proposal_file.add_proposal(home, os.environ, proposal)
    update_engine(home, os.environ)
    if not endpoints.find_running_engine(home, os.environ):
        print_stderr("note: your user sees it once they open sot-tui, so tell them")
    return has_replaced


def propose(home: CommHome, args: ParsedArgs, why_not_user: str) -> ExitCode:
    """Store the calling agent's proposal, in place of its open one. Nothing is run. Raises SotError."""
    values = args.values_by_option_name
    if not values.keys() <= _AGENTS_OPTIONS:
        raise build_refusal(why_not_user)
    if values.get("--run", RUNS[0]) not in RUNS:
        raise UsageError(f"--run takes {' or '.join(RUNS)}")
    caller = identify_proposer(home)
    text = read_prompt_file(args.positionals[0]).replace("\r\n", "\n")
    if not text.strip():
        raise RefusedError("the list is empty")
    check_proposed_text(text)
    proposal = Proposal(
        id=os.urandom(12).hex(),
        address=caller.name,
        row=caller.row,
        root=caller.project.folder if caller.is_outside_project else session_identity.get_working_folder(),
        text=text,
        proposed_at=home.clock.now(),
        agent=values.get("--agent"),
        run=values.get("--run", ""),
    )
    has_replaced = submit_proposal(home, proposal)
    print_result(
        f"Proposed to your user{', in place of your earlier list' if has_replaced else ''}. Nothing has started. "
        "They find it on your line in sot-tui. "
        "You get one message, when they decline or when all the tasks have stopped. "
        "End your turn with the line `SITREP-WAITING: for the proposed tasks`."
    )
    if caller.is_outside_project:
        print_stderr(sanitize_line(f"note: the tasks are for your project, {proposal.root}, and not for this folder"))
    return ExitCode.OK


def decide_about_proposal(
    home: CommHome, args: ParsedArgs, request: SpawnRequest, on: RemoteMachine | None
) -> ExitCode:
    """Print an agent's open proposal and its plan, and ask. Raises SotError."""
    name, machine = remote_agents.split_name_and_machine(home, user_input.parse_handle(args.positionals[0]), on)
    if machine:
        raise RefusedError(
            f"to decide on a list that is proposed on {machine.name}, press Enter on it in the dashboard"
        )
    if args.has_option("--yes") or not (os.isatty(0) or args.has_option("--dry-run", "--show")):
        raise UsageError("a proposed list must be read before it is planned, so this needs a terminal and no --yes")
    start_service_for_person(home)
    fleet, line = work_status.find_list_entry(home, name)
    proposal = find_proposal(fleet, line.agent)
    if proposal is None:
        raise RefusedError(f"{line.name} has no open proposal")
    print_result(sanitize_line(f"{line.program} ({line.name}) wrote this list:"))
    for row in sanitize_lines(proposal.text.rstrip(), len(proposal.text) * 4).split("\n"):
        print_result(f"  > {row}")
    agent = args.values_by_option_name.get("--agent") or proposal.agent or request.agent
    try:
        return command.plan_tasks(home, args, request.replace(folder=proposal.root, agent=agent), None, proposal)
    except command.NotAgreedError as error:
        raise RefusedError(
            f"{error.message}. To tell its agent that you decline: sot-tui reject {line.name}"
        ) from error
