"""The choice of an account, each with what its running agents say is left of it."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical

from sot_tui.agents import catalog
from sot_tui.fleet import state as rules, usage
from sot_tui.screens import show
from sot_tui.screens.actions import Where
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.lines import Lines, Piece
from sot_tui.screens.widgets.status_lines import KeyLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.glance import Line
    from sot_tui.screens.desk import Desk


class AccountPicker(Dialog[str]):
    """Is dismissed with the name of an account, or with none; the default account is the first."""

    WHERE = Where.ACCOUNT
    DEFAULT_CSS = """
    AccountPicker > Vertical.frame { max-width: 72; height: 12; }
    AccountPicker #accounts { height: 1fr; margin-top: 1; }
    """

    def __init__(self, desk: Desk, line: Line, accounts: tuple[str, ...]) -> None:
        super().__init__(desk)
        self._line, self._accounts = line, accounts
        session, plans = rules.session_of(desk.fleet, line.one), usage.fullest(desk.fleet, desk.now())
        self._current = self._called(session.account) if session else ""
        self._left = {self._called(plan.account): plans[plan] for plan in plans if plan.agent == catalog.DEFAULT.key}

    def _called(self, folder: str) -> str:
        return os.path.basename(folder) or self._accounts[0]

    def compose(self) -> ComposeResult:
        """Lay out the list."""
        with Vertical(classes="frame"):
            yield show.Words(show.words(f"Account for {self._line.name}", "b"))
            yield Lines(self._drawn, id="accounts")
            yield KeyLine(Where.ACCOUNT)

    def _drawn(self, name: str, width: int, chosen: bool) -> tuple[Piece, ...]:
        left = usage.window_words(self._left[name], self.desk.now()) if name in self._left else "usage not known"
        label = show.fit(show.plain(name) + " (now)" * (name == self._current), 16)
        return Piece("▌ " if chosen else "  ", "bar"), Piece(label), Piece(show.fit(f" {left}", width - 18), "dim")

    def on_mount(self) -> None:
        """Begin at the first other account; one that is not known is most likely the default."""
        other = next(name for name in self._accounts if name != (self._current or self._accounts[0]))
        self.piece("accounts", Lines).show(self._accounts, first=other)

    @on(Lines.Opened)
    def action_keep(self) -> None:
        """Take the selected one."""
        self.dismiss(self.piece("accounts", Lines).selected)

    def action_back(self) -> None:
        """Take none."""
        self.dismiss("")
