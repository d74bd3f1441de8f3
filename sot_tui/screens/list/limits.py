"""Agents that a usage limit or an interruption has stopped: `C` continues them, `U` changes the account."""

from __future__ import annotations

from typing import TYPE_CHECKING

from textual import work

from sot_tui.agents import catalog
from sot_tui.engine.client import ChangeAccount, ContinueLimited, ListFolders
from sot_tui.fleet import state as rules, usage
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.list import wording
from sot_tui.screens.list.entering import OPENING, Entering

if TYPE_CHECKING:
    from sot_tui.fleet.glance import Line


class Limits(Entering):
    """The part of the first screen that deals with limits."""

    def why_not(self, name: str) -> str:
        """Return why an action can do nothing now."""
        if (why := super().why_not(name)) or name not in {"go_on", "account", "aside"}:
            return why
        fleet, now, line = self.desk.fleet, self.desk.now(), self.selected
        if name == "go_on":
            stopped = rules.limited_here(fleet, now) or rules.interrupted_here(fleet, now)
            return "" if stopped else "No agent on this machine is interrupted or stopped by a limit"
        if name == "aside":
            is_over = line and rules.verdict(fleet, line.one, now).has_reset(now)
            return "Its limit has reset. Press C to continue" if is_over else ""
        row = rules.row_of(fleet, line.one) if line else None
        return "" if row and catalog.table_of(row.agent).accounts else "Select a Claude Code that was started here"

    def offers(self, name: str) -> bool:
        """Tell whether the key line shows an action: each of ours when it is the thing to do."""
        fleet, now = self.desk.fleet, self.desk.now()
        if name == "go_on" and not self._selects_interrupted():
            return any(found.until <= now for _, found in rules.limited_here(fleet, now)) and super().offers(name)
        is_limited = self.selected is not None and self.selected.state is State.LIMITED
        return (name != "account" or is_limited) and super().offers(name)

    def _selects_interrupted(self) -> bool:
        return self.selected is not None and wording.is_interrupted(self.desk.fleet, self.selected, self.desk.now())

    def action_go_on(self) -> None:
        """Continue the selected agent if it is interrupted, else all that can go on."""
        if self._selects_interrupted():
            self._continue_one(self.selection.identity, self.selection.require().name)
        else:
            self._continue_all()

    @work(group="continue", exit_on_error=False)
    async def _continue_one(self, key: str, name: str) -> None:
        self.desk.report(await self.desk.client.do(ContinueLimited(only=key)), f"Told {name} to continue")

    @work(group="continue", exit_on_error=False)
    async def _continue_all(self) -> None:
        """Ask first if this would start agents that the user has not selected, or if no limit has reset."""
        now = self.desk.now()
        if interrupted := rules.interrupted_here(self.desk.fleet, now):
            ready = [agent for agent, found in rules.limited_here(self.desk.fleet, now) if found.until <= now]
            groups = (("Interrupted", [agent for agent, _ in interrupted]), ("Limit reset", ready))
            names = tuple((label, self.desk.names(one.handle for one in group)) for label, group in groups if group)
            question = f"Continue {show.counted(len(interrupted) + len(ready), 'agent')}?"
            if await self.ask("confirm", question, names, "Continue"):
                self.desk.say(await self.desk.client.do(ContinueLimited()))
            return
        stopped = rules.limited_here(self.desk.fleet, now)
        reset = min((found.until for _, found in stopped), default=0.0)
        lines = (("Resets", usage.when(reset, now)), ("Stopped", show.counted(len(stopped), "agent")))
        if reset <= now or await self.ask("confirm", "The limit has not reset yet. Try anyway?", lines, "Continue"):
            self.desk.say(await self.desk.client.do(ContinueLimited(early=reset > now)))

    @work(group=OPENING, exit_on_error=False)
    async def action_account(self) -> None:
        """Move the selected agent to another account, or all that the same limit has stopped."""
        line, identity = self.selection.require(), self.selection.identity
        found = await self.desk.client.do(ListFolders(""))
        if found.accounts[1:]:
            self._move(line, identity, found.accounts)
        else:
            self.desk.refuse(f"No other account. Add one: CLAUDE_CONFIG_DIR={catalog.DEFAULT.accounts}/NAME claude")

    @work(group="account", exit_on_error=False)
    async def _move(self, line: Line, identity: str, accounts: tuple[str, ...]) -> None:
        desk = self.desk
        if not (account := await self.ask("account", line, accounts)):
            return
        line = desk.line(identity) or line  # a session may have joined in its row meanwhile
        everyone = (line.one, *rules.limited_with(desk.fleet, line.one, desk.now()))
        rows = [row.id for one in everyone if (row := rules.row_of(desk.fleet, one))]
        lines = (
            ("Restart", "Stops the agent and all it started, and runs it again. Text in its prompt is not kept."),
            ("Kept", f"Its conversation, which is copied to {account}."),
        )
        others = f"Move all {len(rows)}" if rows[1:] else ""
        if said := await self.ask("confirm", f"Move {line.name} to {account}?", lines, "Move", others):
            # Each is looked at when its turn comes: one that has gone on meanwhile must not be stopped.
            due = (key for key in rows if key == rows[0] or (said != 1 and self._is_limited(key)))
            for count, key in enumerate(due, 1):
                done = await desk.client.do(ChangeAccount(key, account))
                desk.report(done, f"Moved {f'{count} agents' if count > 1 else line.name} to the account {account}")
                if not done.good:
                    break

    def _is_limited(self, row: str) -> bool:
        one = rules.line_of(self.desk.fleet, rules.row_key(row))
        return one is not None and rules.state_of(self.desk.fleet, one, self.desk.now()) is State.LIMITED
