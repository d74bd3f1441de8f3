"""Ends or removes the selected agent, or all marked ones, after one confirmation that says what stays on disk.

The same dialog offers to discard one agent's worktree, if the engine finds nothing that would keep it.
"""

from __future__ import annotations

import asyncio
import os
from typing import TYPE_CHECKING

from sot_tui.base import paths
from sot_tui.base.light_typing import NamedTuple
from sot_tui.engine.client import (
    CommandOutcome,
    DiscardPreview,
    DiscardWorktree,
    PlanDiscard,
    RemoveStaleAddress,
    StopAgentTerminal,
)
from sot_tui.fleet.labels import spell_agent_kind
from sot_tui.fleet.terminals import describe_how_program_ended, get_terminal_program_name
from sot_tui.screens import show
from sot_tui.screens.actions import key_label_for
from sot_tui.screens.changes import status_text
from sot_tui.screens.dialogs.confirm import DISCARD, ConfirmDialog, Dangerous
from sot_tui.screens.list import wording

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from sot_tui.base.git.status import GitStatus
    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.fleet.values import RowSnapshot
    from sot_tui.screens.base_screen import BaseScreen
    from sot_tui.screens.window_state import WindowState


class _AgentToEnd(NamedTuple):
    """An agent that the user has asked to end, captured when the confirmation dialog opened."""

    machine: WindowState
    entry: AgentListEntry
    terminal: RowSnapshot | None

    @property
    def is_running(self) -> bool:
        return self.terminal is not None and not describe_how_program_ended(self.terminal)

    def describe_state(self, *, short: bool = False) -> str:
        return wording.format_agent_state_and_summary(self.machine.fleet, self.entry, self.machine.now(), short=short)

    @property
    def own_worktree(self) -> GitStatus | None:
        """The status of its worktree, if sot-tui created that. Claude Code's own worktrees are never removed."""
        git = status_text.find_git_status(self.machine.fleet, self.entry)
        is_side_shell = self.terminal is not None and self.terminal.beside
        is_ours = git and not is_side_shell and "-wt-" in os.path.basename(paths.split_worktree_path(git.top)[0])
        return git if is_ours else None

    @property
    def has_shell_open_beside_agent(self) -> bool:
        terminal = self.terminal
        return terminal is not None and any(other.beside == terminal.id for other in self.machine.fleet.rows.values())

    @property
    def has_nothing_to_lose(self) -> bool:
        """Whether it is an ended agent that leaves only its conversation, which stays in the history."""
        agent = self.entry.agent
        has_more = self.own_worktree or self.has_shell_open_beside_agent or agent.queue.prompts or agent.mail.unread
        return bool(self.terminal and self.terminal.is_agent) and not (self.is_running or self.entry.why or has_more)


def _build_agent_to_end(window_state: WindowState, entry: AgentListEntry) -> _AgentToEnd:
    machine = window_state.machine_state_for_entry(entry)
    return _AgentToEnd(machine, entry, entry.agent.row)


async def end_agents(
    screen: BaseScreen[None], entries: Sequence[AgentListEntry], why_not: Callable[[AgentListEntry], str]
) -> None:
    """Ask for one confirmation, then end or remove the agents.

    An agent for which `why_not` returns a reason is left alone, and the dialog lists it as skipped.
    """
    window_state = screen.window_state
    agents = [_build_agent_to_end(window_state, entry) for entry in entries if not why_not(entry)]
    skipped = [("Skipped", reason) for reason in map(why_not, entries) if reason]
    if not agents:
        return
    is_running = any(agent.is_running for agent in agents)
    verbs: tuple[str, ...] = (Dangerous("End"), Dangerous("End and remove")) if is_running else ("Remove",)
    worktree = None if agents[1:] else agents[0].own_worktree
    discard = await _plan_discard(agents[0], worktree) if worktree else None
    can_discard = discard is not None and not discard.blocker
    if can_discard:
        verbs = (
            *verbs[:-1],
            Dangerous("Remove") if is_running else "Remove",
        )  # four buttons must fit in a narrow window
    if agents[1:]:
        subject, facts = f"{len(agents)} marked agents", _describe_ending_several_agents(agents)
    else:
        subject, facts = agents[0].entry.caption, _describe_ending_one_agent(agents[0], discard)
    dialog = ConfirmDialog(
        window_state,
        f"{verbs[0]} {subject}?",
        (*facts, *skipped),
        *verbs,
        offers_discard=can_discard,
    )
    choice = (
        1 if len(entries) == 1 and agents[0].has_nothing_to_lose else await screen.push_screen_and_await_result(dialog)
    )
    if worktree and discard and choice == DISCARD:
        await _discard_work(window_state, agents[0], DiscardWorktree(worktree.top, discard.ignored))
    elif choice:
        remove = choice == len(verbs)
        await _end_agents_and_show_result(
            window_state, [agent for agent in agents if remove or agent.is_running], remove=remove
        )
    screen.refresh_from_agent_snapshot()


async def _plan_discard(agent: _AgentToEnd, git: GitStatus) -> DiscardPreview:
    """Ask what discarding would do. An older engine cannot tell, but still refuses to lose anything."""
    terminal, rows = agent.terminal, agent.machine.fleet.rows.values()
    ending = tuple(row.id for row in rows if terminal and terminal.id in {row.id, row.beside})
    return await agent.machine.client.run_command(PlanDiscard(git.top, agent.entry.agent.address, ending))


def _describe_discarding(discard: DiscardPreview) -> list[tuple[str, str]]:
    if discard.blocker:
        return [("Discard", f"Not possible: {discard.blocker}.")]
    saved = "Also deletes its worktree and branch. The work is saved in git, and can be restored."
    if not discard.ignored:
        return [("Discard", saved)]
    count = show.pluralize(len(discard.ignored), "ignored path")
    return [("Discard", f"Deletes {count} for good: {', '.join(discard.ignored)}."), ("", saved)]


async def _discard_work(window_state: WindowState, agent: _AgentToEnd, command: DiscardWorktree) -> None:
    """Remove an agent, and then its worktree and branch."""
    name = agent.entry.caption
    outcome = await _end_agent(agent, remove=True)
    if outcome.good:
        window_state.marked.discard(agent.entry.identity)
        outcome = await agent.machine.client.run_command(command)
        if not outcome.good:
            outcome = CommandOutcome.failure(f"Removed {name}, but its worktree stays: {outcome.sentence}")
        if agent.entry.machine:  # the message names a command to run there
            outcome = CommandOutcome(outcome.good, f"On {agent.entry.machine}: {outcome.sentence}")
    window_state.show_command_result(outcome)


async def _end_agents_and_show_result(
    window_state: WindowState, agents: Sequence[_AgentToEnd], *, remove: bool
) -> None:
    """End the agents, unmark them in the list and report the result. One failure does not stop the rest."""
    ended, errors = [], []
    shells = [agent for agent in agents if agent.terminal and agent.terminal.beside]
    # Side shells go first, because ending their agent would remove them.
    for group in (shells, [agent for agent in agents if agent not in shells]):
        outcomes = await asyncio.gather(*(_end_agent(agent, remove=remove) for agent in group))
        for agent, outcome in zip(group, outcomes, strict=True):
            if outcome.good:
                ended.append(agent.entry.caption)
                window_state.marked.discard(agent.entry.identity)
            else:
                errors.append(f"{agent.entry.caption}: {outcome.sentence}" if agents[1:] else outcome.sentence)
    done = f"{'Removed' if remove else 'Ended'} {f'{len(ended)} agents' if ended[1:] else ''.join(ended)}"
    if errors:
        window_state.show_error(". ".join([done] * bool(ended) + errors))
    elif remove:
        window_state.show_success(done)
    else:
        window_state.show_success(
            f"{done}. Press {key_label_for('run_again')} to run {'one' if ended[1:] else 'it'} again"
        )


async def _end_agent(agent: _AgentToEnd, *, remove: bool) -> CommandOutcome:
    if agent.terminal is None:
        return await agent.machine.client.run_command(RemoveStaleAddress(agent.entry.agent.address))
    current = agent.machine.fleet.rows.get(agent.terminal.id)
    if not agent.is_running and agent._replace(terminal=current).is_running:
        return CommandOutcome.failure("It is running again, so it was not removed")
    return await agent.machine.client.run_command(StopAgentTerminal(agent.terminal.id, remove))


def _describe_ending_one_agent(agent: _AgentToEnd, discard: DiscardPreview | None) -> list[tuple[str, str]]:
    facts = [("Now", agent.describe_state())]
    if agent.terminal and agent.is_running:
        program = spell_agent_kind(get_terminal_program_name(agent.terminal))
        shell = ", including its shell" * agent.has_shell_open_beside_agent
        facts.append(
            (
                "End",
                (f"Stops {program} and all it started{shell}. You can run it again."),
            )
        )
    shell = ", and closes its shell" * (agent.has_shell_open_beside_agent and not agent.is_running)
    takes = "Ends it and takes" if discard and agent.is_running else "Takes"
    kept = "Unless you discard," if discard and not discard.blocker else "Nothing is deleted:"
    facts += [
        (
            "Remove",
            f"{takes} it off the list{shell if agent.terminal else ' until it joins again'}.",
        ),
        *(_describe_discarding(discard) if discard else ()),
        (
            "On disk",
            f"{kept} {_describe_files_kept_on_disk(agent)}.",
        ),
    ]
    if records := _describe_data_kept_after_ending(agent):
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
    shells = ", and closes the shells beside them" * any(agent.has_shell_open_beside_agent for agent in agents)
    facts += [
        ("Remove", f"Takes them off the list{shells}."),
        ("On disk", "Nothing is deleted: worktrees, branches, uncommitted files, conversations and messages stay."),
        *_describe_queued_prompts(agents),
    ]
    for number, agent in enumerate(agents):
        git = status_text.find_git_status(agent.machine.fleet, agent.entry)
        branch = [git.branch, "uncommitted files" * (git.clean is False)] if git else []
        state = agent.describe_state(short=True)
        facts.append(
            (
                "" if number else "Agents",
                f"{agent.entry.caption} ({', '.join(filter(None, (state, *branch)))})",
            )
        )
    return facts


def _describe_files_kept_on_disk(agent: _AgentToEnd) -> str:
    """Describe the branch and files that stay on disk after the agent ends, and name their folder.

    The text never claims that everything is committed, because the git status may be out of date.
    """
    fleet, entry = agent.machine.fleet, agent.entry
    git = status_text.find_git_status(fleet, entry)
    folder = (git and git.top) or status_text.find_agent_folder(entry)
    if not folder:
        return "its files stay"
    folder = paths.abbreviate_home(folder, fleet.user_home or ("" if entry.machine else os.path.expanduser("~")))
    if git is None or not git.top:
        return f"its files stay in {folder}"
    is_worktree = os.path.dirname(git.common) != git.top and "submodule" not in git.notes
    branch = f"branch {git.branch} and " * bool(git.branch)
    files = f"{'its' if git.clean is False else 'any'} uncommitted files"
    return f"{branch}{files} stay in {'the worktree ' * is_worktree}{folder}"


def _describe_data_kept_after_ending(agent: _AgentToEnd) -> str:
    listed = agent.entry.agent
    session, unread = listed.session, listed.mail.unread
    has_ended = agent.terminal is not None and agent.terminal.is_agent and not agent.is_running  # and has no session
    *others, last = [
        *["conversation"] * bool(has_ended or (session and session.transcript)),
        *["terminal output"] * bool(agent.terminal),
        *[f"messages ({unread} unread)" if unread else "messages"] * (not listed.label),
    ] or [""]
    return f"{', '.join(others)} and {last}" if others else last


def _describe_queued_prompts(agents: Sequence[_AgentToEnd]) -> list[tuple[str, str]]:
    queued = sum(len(agent.entry.agent.queue.prompts) for agent in agents)
    them = "them" if agents[1:] else "it"
    return [("Queue", f"Removing {them} moves {show.pluralize(queued, 'queued prompt')} to the drafts.")] * bool(queued)
