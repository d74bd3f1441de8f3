"""A dialog for choosing an account or a successor. It shows each plan's usage, as reported by its running agents."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from textual import on
from textual.containers import Vertical

from sot_tui.agents import catalog
from sot_tui.fleet import usage
from sot_tui.fleet.values import State
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.status_lines import KeyHintLine

if TYPE_CHECKING:
    from textual.app import ComposeResult

    from sot_tui.fleet.overview import AgentListEntry
    from sot_tui.screens.window_state import WindowState

SUCCESSOR = "/"
"""Precedes an agent's key. No account's name has a slash."""


class AccountPicker(Dialog[str]):
    """Returns the chosen account's name or successor's key, or "" if cancelled. The first account is the default."""

    WHERE = KeyContext.ACCOUNT
    DEFAULT_CSS = """
    AccountPicker > Vertical.frame { max-width: 72; height: 12; }
    AccountPicker #accounts { height: 1fr; margin-top: 1; }
    """

    def __init__(
        self, window_state: WindowState, line: AgentListEntry, accounts: tuple[str, ...], successors: tuple[str, ...]
    ) -> None:
        super().__init__(window_state)
        self._line, self._accounts = line, accounts
        self._successors = tuple(SUCCESSOR + key for key in sorted(successors, key=lambda key: key == line.agent.kind))
        session, plans = (
            line.agent.session,
            usage.find_highest_usage_window_per_plan(window_state.fleet, window_state.now()),
        )
        self._current = self._account_name(session.account) if session else ""
        self._usage_by_account = {
            self._account_name(plan.account): plans[plan] for plan in plans if plan.agent == catalog.DEFAULT.key
        } | {SUCCESSOR + plan.agent: plans[plan] for plan in plans if not plan.account}

    def _account_name(self, folder: str) -> str:
        return os.path.basename(folder) or "".join(self._accounts[:1])

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(show.make_sanitized_content(f"Hand {self._line.name} over to", "b"))
            yield LineList(self._paint_entry, id="accounts")
            yield KeyHintLine(KeyContext.ACCOUNT)

    def _paint_entry(self, name: str, width: int, selected: bool) -> tuple[StyledTextSpan, ...]:
        usage_text = (
            usage.format_rate_limit_usage(self._usage_by_account[name], self.window_state.now())
            if name in self._usage_by_account
            else "usage not known"
        )
        label = f"Account {name}" + " (now)" * (name == self._current)
        if name.startswith(SUCCESSOR):
            label = catalog.get_agent_definition(name.removeprefix(SUCCESSOR)).name
        if name == SUCCESSOR + self._line.agent.kind:
            usage_text = "a fresh conversation" + ", same limit" * (self._line.state is State.LIMITED)
        return (
            StyledTextSpan("▌ " if selected else "  ", "bar"),
            StyledTextSpan(show.fit_to_width(show.sanitize(label), 22)),
            StyledTextSpan(show.fit_to_width(f" {usage_text}", width - 24), "dim"),
        )

    def on_mount(self) -> None:
        """Preselect the first account that is not the current one. An unknown current account counts as the default."""
        others = [name for name in self._accounts if name != (self._current or self._accounts[0])]
        self.get_cached_child("accounts", LineList).set_line_keys(
            (*self._accounts, *self._successors), first=(others or self._successors)[0]
        )

    @on(LineList.Opened)
    def action_accept(self) -> None:
        self.dismiss(self.get_cached_child("accounts", LineList).selected_key)

    def action_back(self) -> None:
        self.dismiss("")
