"""Commands for agents that a plan's limit has stopped."""

from __future__ import annotations

from sot_tui.engine.asks.command import Command, Outcome
from sot_tui.engine.asks.frozen_dataclass import frozen
from sot_tui.engine.asks.rows import FromProcess


@frozen
class ContinueLimited(Command[Outcome]):
    """Tell every limited agent of this box to continue, unless its reset is known to lie ahead."""

    early: bool = False
    """Those too."""


@frozen
class ChangeAccount(FromProcess, Command[Outcome]):
    """Run a row again under another account, in the conversation it had."""

    row: str
    account: str
