"""What `sot-tui accept` and `sot-tui reject` share: their arguments, the check of the caller, and `--undo`."""

import os
from collections.abc import Callable

from sot_tui.base import options
from sot_tui.base.errors import ExitCode, RefusedError
from sot_tui.base.records import Record
from sot_tui.base.text import sanitize_line
from sot_tui.cli.commands.machines.remote_agents import explain_why_caller_is_not_user
from sot_tui.cli.shared import agent_lookup, lost_folder, work_status
from sot_tui.cli.shared.console import print_result, print_stderr, report_failure
from sot_tui.cli.shared.engine_start import start_service_for_person
from sot_tui.client.local_engine import LocalEngineClient
from sot_tui.comm.home import get_current_comm_home
from sot_tui.fleet.status.attention import find_proposal
lazy from sot_tui.command_types.lifecycle import AcceptTask, RejectTask, ReopenTask
lazy from sot_tui.fleet.lifecycle.phases import Phase
lazy from sot_tui.fleet.overview import AgentListEntry
lazy from sot_tui.fleet.values.fleet import Fleet


class DecisionCommand(Record):
    """One of the two commands."""

    command: str
    usage: str
    phase: Phase
    """The phase that it leads to."""
    decide: Callable[[LocalEngineClient, Fleet, AgentListEntry], str]
    """Decides about one task, and returns what to print. Raises RefusedError."""
    next_step: str = ""
    """Printed once at the end, if any task was decided."""

    def run(self, argv: list[str]) -> int:
        """Decide about each named task. Exit codes: 0, 1 (one or more were refused), 2 (usage)."""
        args = options.parse_args(argv, self.usage)
        if not args.positionals:
            raise options.CommandLineError("name a task")
        home = get_current_comm_home()
        reason = explain_why_caller_is_not_user(home)
        if reason:
            return report_failure(f"sot-tui {self.command}: only a person may do this, and not this process: {reason}")
        code = agent_lookup.run_on_agents_machine(home, [self.command, *argv], args.positionals)
        if code is not None:
            return code
        start_service_for_person(home)
        engine = LocalEngineClient(home, os.environ)
        act = self._take_back if args.has_option("--undo") else self.decide
        code = ExitCode.OK
        # All are looked up first, so that a mistyped name decides nothing.
        tasks = [work_status.find_list_entry(home, name) for name in args.positionals]
        has_acted = False
        for fleet, line in tasks:
            try:
                if not (args.has_option("--undo") or find_proposal(fleet, line.agent)):
                    lost_folder.refuse_agent(line.agent)
                print_result(sanitize_line(act(engine, fleet, line)))
                has_acted = True
            except RefusedError as refused:
                code = report_failure(f"sot-tui {self.command}: {sanitize_line(refused.message)}")
        if self.next_step and has_acted and not args.has_option("--undo"):
            print_stderr(self.next_step)
        return code

    def _take_back(self, engine: LocalEngineClient, _fleet: Fleet, line: AgentListEntry) -> str:
        # An accepted task may be in another phase, as when it has a conflict.
        decision = line.agent.decision
        is_rejected = decision is not None and bool(decision.rejected_version)
        if decision is None or is_rejected != (self.command == "reject"):
            raise RefusedError(f"{line.name} is not {self.phase.label}")
        send_decision(engine, ReopenTask(line.agent.id), line)
        return f"{line.name} is no longer {self.phase.label}"


def send_decision(
    engine: LocalEngineClient, command: AcceptTask | RejectTask | ReopenTask, line: AgentListEntry
) -> None:
    """Raises RefusedError, with the task's name before the engine's reason."""
    try:
        engine.run(command)
    except RefusedError as refused:
        raise RefusedError(f"{line.name}: {refused.message}") from refused
