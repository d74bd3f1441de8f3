"""Ends or removes the selected agent, or all marked ones, after one confirmation that says what stays on disk.

The same dialog offers to discard one agent's worktree, if the engine finds nothing that would keep it.
"""

import asyncio
import os
from collections.abc import Callable, Sequence

from sot_tui.base import paths
from sot_tui.base.plurals import pluralize
from sot_tui.base.records import Record
from sot_tui.engine.client import (
    CommandOutcome,
    DiscardPreview,
    DiscardWorktree,
    PlanDiscard,
    RemoveStaleAddress,
    StopAgentTerminal,
)
from sot_tui.fleet.labels import spell_agent_kind
from sot_tui.fleet.overview import AgentListEntry, quote_title
from sot_tui.fleet.terminals import describe_how_program_ended, get_terminal_program_name
from sot_tui.git.status import GitStatus
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.dialogs.confirm import DISCARD, ConfirmDialog, Dangerous
from sot_tui.screens.list import wording
from sot_tui.screens.reviews import status_text
lazy from sot_tui.fleet.values.terminals import RowSnapshot
lazy from sot_tui.screens.base_screen import BaseScreen
lazy from sot_tui.screens.window_state import DashboardState, MachineState


class _AgentToEnd(Record):
    """An agent that the user has asked to end, captured when the confirmation dialog opened."""

    machine: MachineState
    entry: AgentListEntry
    terminal: RowSnapshot | None
    shells: tuple[RowSnapshot, ...]

    @property
    def is_running(self) -> bool:
        return self.terminal is not None and not describe_how_program_ended(self.terminal)

    def describe_state(self, *, short: bool = False) -> str:
        return wording.format_agent_state_and_summary(self.machine.fleet, self.entry, self.machine.now(), short=short)

    @property
    def own_worktree(self) -> GitStatus | None:
        """The status of the agent's worktree, if sot-tui made it. Claude Code's own worktrees are never removed."""
        git = status_text.find_git_status(self.machine.fleet, self.entry)
        missing = self.machine.fleet.missing_folders.get(self.entry.agent.work_folder)
        if missing and missing.can_be_restored:
            git = GitStatus(top=self.entry.agent.work_folder)
        if git is None or (self.terminal is not None and self.terminal.beside):  # a side shell owns no worktree
            return None
        is_ours = "-wt-" in os.path.basename(paths.split_worktree_path(git.top)[0])
        return git if is_ours else None

    @property
    def busy_shells(self) -> list[RowSnapshot]:
        """The shells that outlive the agent."""
        return [shell for shell in self.shells if shell.shell_command]

    @property
    def closing_shells(self) -> str:
        """Names the shells that close with the agent, such as "its shell"; empty if none does."""
        count = len(self.shells) - len(self.busy_shells)
        if not count:
            return ""
        noun = "shells" if count > 1 else "shell"
        programs = [shell.foreground_program for shell in self.shells if not shell.shell_command]
        if any(programs):
            return f"its {noun} with {', '.join(filter(None, programs))}"
        return f"its idle {noun}" if self.busy_shells else f"its {noun}"

    @property
    def has_nothing_to_lose(self) -> bool:
        """Whether the agent has ended and leaves only its conversation, so that removing it needs no confirmation."""
        agent = self.entry.agent
        has_more = self.own_worktree or self.shells or agent.queue.prompts or agent.mail.unread
        return bool(self.terminal and self.terminal.is_agent) and not (self.is_running or self.entry.why or has_more)


def _build_agent_to_end(dashboard: DashboardState, entry: AgentListEntry) -> _AgentToEnd:
    machine = dashboard.get_machine(entry)
    terminal = entry.agent.row
    shells = tuple(row for row in machine.fleet.rows.values() if terminal and row.beside == terminal.id)
    return _AgentToEnd(machine, entry, terminal, shells)


async def end_agents(
    screen: BaseScreen[None], entries: Sequence[AgentListEntry], why_not: Callable[[AgentListEntry], str]
) -> None:
    """Ask for one confirmation, then end or remove the agents.

    An agent for which `why_not` returns a reason is left alone, and the dialog lists it as skipped.
    """
    machine_state = screen.machine_state
    agents = [_build_agent_to_end(machine_state.dashboard, entry) for entry in entries if not why_not(entry)]
    skipped = [("Skipped", reason) for reason in map(why_not, entries) if reason]
    if not agents:
        return
    is_running = any(agent.is_running for agent in agents)
    verbs: tuple[str, ...] = (Dangerous("End"), Dangerous("End and remove")) if is_running else ("Remove",)
    worktree = agents[0].own_worktree if len(agents) == 1 else None
    discard = await _plan_discard(agents[0], worktree) if worktree else None
    can_discard = discard is not None and not discard.blocker
    if can_discard:
        # "End and remove" is shortened, because four buttons must fit in a narrow window.
        verbs = (*verbs[:-1], Dangerous("Remove") if is_running else "Remove")
    if len(agents) > 1:
        subject = f"{len(agents)} marked agents"
        facts = _describe_ending_several_agents(agents)
    else:
        subject = agents[0].entry.caption
        facts = _describe_ending_one_agent(agents[0], discard)
    dialog = ConfirmDialog(
        machine_state,
        f"{verbs[0]} {subject}?",
        (*facts, *skipped),
        *verbs,
        offers_discard=can_discard,
    )
    if len(entries) == 1 and agents[0].has_nothing_to_lose:
        choice = 1
    else:
        choice = await screen.push_screen_and_await_result(dialog)
    if worktree and discard and choice == DISCARD:
        await _discard_work(machine_state, agents[0], DiscardWorktree(worktree.top, discard.ignored))
    elif choice:
        remove = choice == len(verbs)  # buttons count from 1, and the last one removes
        await _end_agents_and_show_result(
            machine_state, [agent for agent in agents if remove or agent.is_running], remove=remove
        )
    screen.refresh_from_agent_snapshot()


async def _plan_discard(agent: _AgentToEnd, git: GitStatus) -> DiscardPreview:
    ending = tuple(row.id for row in (agent.terminal, *agent.shells) if row)
    return await agent.machine.client.run_command(PlanDiscard(git.top, agent.entry.agent.address, ending))


def _describe_discarding(discard: DiscardPreview) -> list[tuple[str, str]]:
    if discard.blocker:
        return [("Discard", f"Not possible: {discard.blocker}.")]
    saved = "Also deletes its worktree and branch. The work is saved in git, and can be restored."
    if not discard.ignored:
        return [("Discard", saved)]
    count = pluralize(len(discard.ignored), "ignored path")
    return [("Discard", f"Deletes {count} for good: {', '.join(discard.ignored)}."), ("", saved)]


async def _discard_work(machine_state: MachineState, agent: _AgentToEnd, command: DiscardWorktree) -> None:
    """Remove an agent, and then its worktree and branch."""
    name = agent.entry.caption
    outcome = await _end_agent(agent, remove=True)
    if outcome.succeeded:
        machine_state.dashboard.marked.discard(agent.entry.identity)
        await _end_confirmed_shells(agent)
        outcome = await agent.machine.client.run_command(command)
        if not outcome.succeeded:
            outcome = CommandOutcome.failure(f"Removed {name}, but its worktree stays: {outcome.message}")
        if agent.entry.machine:  # the message names a command to run there
            outcome = CommandOutcome(outcome.succeeded, f"On {agent.entry.machine}: {outcome.message}")
    machine_state.show_command_result(outcome)


async def _end_confirmed_shells(agent: _AgentToEnd) -> None:
    """End the busy shells that the dialog named. One that runs something else by now stays, and keeps the worktree."""
    for named in agent.busy_shells:
        current = agent.machine.fleet.rows.get(named.id)
        if current and current.shell_command in {"", named.shell_command}:
            await agent.machine.client.run_command(StopAgentTerminal(named.id, remove=True))


async def _end_agents_and_show_result(
    machine_state: MachineState, agents: Sequence[_AgentToEnd], *, remove: bool
) -> None:
    """End the agents, unmark them in the list and report the result. One failure does not stop the rest."""
    ended = []
    errors = []
    shells = [agent for agent in agents if agent.terminal and agent.terminal.beside]
    # Side shells go first, because ending their agent would remove them.
    for group in (shells, [agent for agent in agents if agent not in shells]):
        outcomes = await asyncio.gather(*(_end_agent(agent, remove=remove) for agent in group))
        for agent, outcome in zip(group, outcomes, strict=True):
            if outcome.succeeded:
                ended.append(agent.entry.caption)
                machine_state.dashboard.marked.discard(agent.entry.identity)
            else:
                errors.append(f"{agent.entry.caption}: {outcome.message}" if len(agents) > 1 else outcome.message)
    subject = f"{len(ended)} agents" if len(ended) > 1 else "".join(ended)
    done = f"Removed {subject}" if remove else f"Ended {subject}"
    if errors:
        machine_state.show_error(". ".join([done, *errors] if ended else errors))
    elif remove or len(shells) == len(agents):  # a side shell leaves the list when it ends
        machine_state.show_success(done)
    else:
        which = "one" if len(ended) > 1 else "it"
        machine_state.show_success(f"{done}. Press {key_label_for('run_again')} to run {which} again")


async def _end_agent(agent: _AgentToEnd, *, remove: bool) -> CommandOutcome:
    """Stop the agent's terminal and, with `remove`, unlist it. An agent without a terminal loses its address."""
    if agent.terminal is None:
        return await agent.machine.client.run_command(RemoveStaleAddress(agent.entry.agent.address))
    current = agent.machine.fleet.rows.get(agent.terminal.id)
    # The user agreed to remove an ended agent, but it may have been restarted while the dialog was open.
    if not agent.is_running and agent.replace(terminal=current).is_running:
        return CommandOutcome.failure("It is running again, so it was not removed")
    return await agent.machine.client.run_command(StopAgentTerminal(agent.terminal.id, remove))


def _describe_ending_one_agent(agent: _AgentToEnd, discard: DiscardPreview | None) -> list[tuple[str, str]]:
    """Return the confirmation's (label, text) lines for one agent: what each button does, and what is kept.

    `discard` is None if the agent has no worktree of its own to discard.
    """
    facts = [("Now", agent.describe_state())]
    if agent.terminal and agent.is_running:
        program = agent.terminal.shell_command or spell_agent_kind(get_terminal_program_name(agent.terminal))
        shell = f", including {agent.closing_shells}" if agent.closing_shells else ""
        afterwards = "The shell closes." if agent.terminal.beside else "You can run it again."
        facts.append(("End", f"Stops {program} and all it started{shell}. {afterwards}"))
    if not agent.terminal:
        detail = " until it joins again"
    elif agent.closing_shells and not agent.is_running:
        detail = f", and closes {agent.closing_shells}"
    else:
        detail = ""
    takes = "Ends it and takes" if discard and agent.is_running else "Takes"
    kept = "Unless you discard," if discard and not discard.blocker else "No work is deleted:"
    recording = " Its terminal output is deleted." if agent.terminal else ""
    facts.append(("Remove", f"{takes} it off the list{detail}.{recording}"))
    facts += _describe_busy_shells([agent], can_discard=discard is not None and not discard.blocker)
    if discard:
        facts += _describe_discarding(discard)
    facts.append(("On disk", f"{kept} {_describe_files_kept_on_disk(agent)}."))
    records = _describe_data_kept_after_ending(agent)
    if records:
        facts.append(("Also kept", f"Its {records}."))
    return facts + _describe_queued_prompts([agent])


def _describe_ending_several_agents(agents: Sequence[_AgentToEnd]) -> list[tuple[str, str]]:
    """Return the confirmation's (label, text) lines for several agents.

    The effects of ending and removing come before the agents, so that a long list cannot push them out of view.
    """
    running = sum(agent.is_running for agent in agents)
    facts = []
    if running:
        which = "them and all they" if running == len(agents) else f"the {running} still running and all they"
        facts.append(("End", f"Stops {which} started. You can run them again."))
    has_shells = any(agent.closing_shells for agent in agents)
    kept_shells = _describe_busy_shells(agents)
    shells = f", and closes the {'idle ' if kept_shells else ''}shells beside them" if has_shells else ""
    facts += [
        ("Remove", f"Takes them off the list{shells}. Their terminal output is deleted."),
        *kept_shells,
        ("On disk", "No work is deleted: worktrees, branches, uncommitted files, conversations and messages stay."),
        *_describe_queued_prompts(agents),
    ]
    for number, agent in enumerate(agents):
        git = status_text.find_git_status(agent.machine.fleet, agent.entry)
        details = [agent.describe_state(short=True)]
        if git:
            details.append(git.branch)
            if git.clean is False:  # None means that it is not known
                details.append("uncommitted files")
        label = "Agents" if number == 0 else ""
        facts.append((label, f"{agent.entry.caption} ({', '.join(filter(None, details))})"))
    return facts


def _describe_busy_shells(agents: Sequence[_AgentToEnd], *, can_discard: bool = False) -> list[tuple[str, str]]:
    """Return a line for each busy shell beside these agents, unless the user has marked that shell too."""
    marked = {(agent.entry.machine, agent.terminal.id) for agent in agents if agent.terminal}
    fate = "keeps running, but Discard ends it" if can_discard else "keeps running"
    return [
        ("Shell", f"{quote_title(shell.shell_command)} {fate}.")
        for agent in agents
        for shell in agent.busy_shells
        if (agent.entry.machine, shell.id) not in marked
    ]


def _describe_files_kept_on_disk(agent: _AgentToEnd) -> str:
    """Describe the branch and files that stay on disk after the agent ends, and name their folder.

    The text never claims that everything is committed, because the git status may be out of date.
    """
    fleet = agent.machine.fleet
    entry = agent.entry
    git = status_text.find_git_status(fleet, entry)
    folder = git.top if git and git.top else status_text.find_agent_folder(entry)
    if missing := fleet.missing_folders.get(entry.agent.work_folder):
        return (
            "the work of its deleted folder stays in git" if missing.can_be_restored else "its folder is gone already"
        )
    if not folder:
        return "its files stay"
    local_home = "" if entry.machine else os.path.expanduser("~")  # this machine's home says nothing about another's
    folder = paths.abbreviate_home(folder, fleet.user_home or local_home)
    if git is None or not git.top:
        return f"its files stay in {folder}"
    is_worktree = os.path.dirname(git.common) != git.top and "submodule" not in git.notes
    branch = f"branch {git.branch} and " if git.branch else ""
    files = f"{'its' if git.clean is False else 'any'} uncommitted files"
    place = f"the worktree {folder}" if is_worktree else folder
    return f"{branch}{files} stay in {place}"


def _describe_data_kept_after_ending(agent: _AgentToEnd) -> str:
    """Return a phrase such as "conversation and messages", or "" if nothing is kept."""
    listed = agent.entry.agent
    session = listed.session
    unread = listed.mail.unread
    # An agent that has ended has no session any more, but its conversation is kept.
    has_ended = agent.terminal is not None and agent.terminal.is_agent and not agent.is_running
    kept = []
    if has_ended or (session and session.transcript):
        kept.append("conversation")
    if not listed.label:
        kept.append(f"messages ({unread} unread)" if unread else "messages")
    if len(kept) > 1:
        return f"{', '.join(kept[:-1])} and {kept[-1]}"
    return "".join(kept)


def _describe_queued_prompts(agents: Sequence[_AgentToEnd]) -> list[tuple[str, str]]:
    queued = sum(len(agent.entry.agent.queue.prompts) for agent in agents)
    if not queued:
        return []
    them = "them" if len(agents) > 1 else "it"
    return [("Queue", f"Removing {them} moves {pluralize(queued, 'queued prompt')} to the drafts.")]
