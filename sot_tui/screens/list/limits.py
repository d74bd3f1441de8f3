"""Continues agents that a usage limit or an interruption has stopped, or moves them to another account."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.agents import catalog
from sot_tui.engine.client import ChangeAccount, ContinueLimited, ListFolders
from sot_tui.fleet import state as rules, usage
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.dialogs.account import AccountPicker
from sot_tui.screens.dialogs.confirm import Confirm
from sot_tui.screens.list import wording

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line
    from sot_tui.screens.base_screen import Place
    from sot_tui.screens.desk import Desk


async def continue_agents(screen: Place[None], line: Line | None, identity: str) -> None:
    """Continue the selected agent if it is interrupted, else all that can go on.

    Asks first if that would start agents that the user has not selected, or if no limit has reset.
    """
    desk, now = screen.desk, screen.desk.now()
    limited = rules.limited_here(desk.fleet, now)
    if line and wording.is_interrupted(desk.fleet, line, now):
        desk.report(await desk.client.do(ContinueLimited(only=identity)), f"Told {line.name} to continue")
    elif interrupted := rules.interrupted_here(desk.fleet, now):
        ready = [agent for agent, limit in limited if limit.until <= now]
        groups = (("Interrupted", [agent for agent, _ in interrupted]), ("Limit reset", ready))
        names = tuple((label, desk.names(agent.handle for agent in group)) for label, group in groups if group)
        question = f"Continue {show.counted(len(interrupted) + len(ready), 'agent')}?"
        if await screen.wait_for(Confirm(desk, question, names, "Continue")):
            desk.say(await desk.client.do(ContinueLimited()))
    else:
        reset = min((limit.until for _, limit in limited), default=0.0)
        facts = (("Resets", usage.when(reset, now)), ("Stopped", show.counted(len(limited), "agent")))
        question = "The limit has not reset yet. Try anyway?"
        if reset > now and not await screen.wait_for(Confirm(desk, question, facts, "Continue")):
            return
        desk.say(await desk.client.do(ContinueLimited(early=reset > now)))


async def change_account(screen: Place[None], line: Line, identity: str) -> None:
    """Move an agent to another account, alone or with all that the same limit has stopped."""
    accounts = (await screen.desk.client.do(ListFolders(""))).accounts
    if len(accounts) > 1:  # use a second worker, because keys wait for this one and a move is slow
        screen.start_worker(lambda: _move(screen, line, identity, accounts))
    else:
        screen.desk.refuse(f"No other account. Add one: CLAUDE_CONFIG_DIR={catalog.DEFAULT.accounts}/NAME claude")


async def _move(screen: Place[None], line: Line, identity: str, accounts: tuple[str, ...]) -> None:
    desk = screen.desk
    if not (account := await screen.wait_for(AccountPicker(desk, line, accounts))):
        return
    line = desk.line(identity) or line  # a session may have joined in its terminal meanwhile
    agents = (line.one, *rules.limited_with(desk.fleet, line.one, desk.now()))
    rows = [row.id for agent in agents if (row := rules.row_of(desk.fleet, agent))]
    facts = (
        ("Restart", "Stops the agent and all it started, and runs it again. Text in its prompt is not kept."),
        ("Kept", f"Its conversation, which is copied to {account}."),
    )
    move_all = f"Move all {len(rows)}" if rows[1:] else ""
    if choice := await screen.wait_for(Confirm(desk, f"Move {line.name} to {account}?", facts, "Move", move_all)):
        # Each is checked when its turn comes: one that has continued meanwhile must not be stopped.
        due = (key for key in rows if key == rows[0] or (choice != 1 and _is_limited(desk, key)))
        for count, key in enumerate(due, 1):
            outcome = await desk.client.do(ChangeAccount(key, account))
            desk.report(outcome, f"Moved {f'{count} agents' if count > 1 else line.name} to the account {account}")
            if not outcome.good:
                break


def _is_limited(desk: Desk, row: str) -> bool:
    agent = rules.line_of(desk.fleet, rules.row_key(row))
    return agent is not None and rules.state_of(desk.fleet, agent, desk.now()) is State.LIMITED
