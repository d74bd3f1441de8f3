"""Commands for agents that a plan's limit, a reboot or a kill has stopped."""

from __future__ import annotations

from sot_tui.engine.asks.command import USER_ONLY, Command, Outcome
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.engine.asks.rows import FromProcess


@frozen
class ContinueLimited(
    FromProcess, Command[Outcome], name="continue_limited", access=USER_ONLY, if_refused="nothing was changed"
):
    """Prompt every interrupted or limited agent of this machine to continue, unless its limit still holds."""

    early: bool = False
    """Also prompt those whose limit still holds."""
    only: str = ""
    """The key of the one line to continue; empty for all."""


@frozen
class ChangeAccount(
    FromProcess, Command[Outcome], name="change_account", access=USER_ONLY, if_refused="nothing was changed"
):
    """Restart a row under another account, in the same conversation."""

    row: str
    account: str
