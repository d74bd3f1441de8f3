"""A dialog for choosing an account. It shows each account's plan usage, as reported by its running agents."""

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
    """Returns the chosen account's name, or an empty string if cancelled. The first account is the default."""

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
        with Vertical(classes="frame"):
            yield show.Words(show.words(f"Account for {self._line.name}", "b"))
            yield Lines(self._drawn, id="accounts")
            yield KeyLine(Where.ACCOUNT)

    def _drawn(self, name: str, width: int, selected: bool) -> tuple[Piece, ...]:
        usage_text = usage.window_words(self._left[name], self.desk.now()) if name in self._left else "usage not known"
        label = show.fit(show.plain(name) + " (now)" * (name == self._current), 16)
        return (
            Piece("▌ " if selected else "  ", "bar"),
            Piece(label),
            Piece(show.fit(f" {usage_text}", width - 18), "dim"),
        )

    def on_mount(self) -> None:
        """Preselect the first account other than the current one, which is assumed to be the default if unknown."""
        other = next(name for name in self._accounts if name != (self._current or self._accounts[0]))
        self.piece("accounts", Lines).show(self._accounts, first=other)

    @on(Lines.Opened)
    def action_keep(self) -> None:
        self.dismiss(self.piece("accounts", Lines).selected)

    def action_back(self) -> None:
        self.dismiss("")
