"""Commands for agents that were stopped by a usage limit, a reboot or a kill."""

from __future__ import annotations

from sot_tui.engine.command_types.command import USER_ONLY, Command, CommandOutcome
from sot_tui.engine.command_types.frozen_dataclass import frozen
from sot_tui.engine.command_types.rows import UsesCallerEnvironment


@frozen
class ContinueStoppedAgents(
    UsesCallerEnvironment,
    Command[CommandOutcome],
    name="continue_limited",
    access=USER_ONLY,
    if_refused="nothing was changed",
):
    """Tell this machine's stopped agents to continue after an interruption or a usage limit.

    Agents whose limit has not reset yet are skipped, unless `early` or `at_reset` is set.
    """

    early: bool = False
    """Also prompt agents whose limit still applies."""
    only: str = ""
    """The key of the only list entry to continue; empty for all."""
    at_reset: bool = False
    """Continue agents whose limit still applies when it resets."""


@frozen
class ChangeAccount(
    UsesCallerEnvironment,
    Command[CommandOutcome],
    name="change_account",
    access=USER_ONLY,
    if_refused="nothing was changed",
):
    """Restart an agent under another account, in the same conversation."""

    row: str
    account: str
