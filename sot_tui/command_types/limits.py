"""Commands for agents that were stopped by a usage limit, a reboot or a kill."""

from sot_tui.client.command import READS, USER_ONLY, Command, CommandOutcome, ResultWithErrorField
from sot_tui.command_types.terminals import UsesCallerEnvironment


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


class HandOverPlan(ResultWithErrorField):
    """Who could take over a terminal's work, and the first prompt that is proposed for them."""

    successors: tuple[str, ...] = ()
    """The keys of the agents that can take over."""
    prompt: str = ""
    notes: str = ""
    """The path of the file that the prompt points to. It is written by `HandOverWork`."""
    error: str = ""


class PlanHandOver(UsesCallerEnvironment, Command[HandOverPlan], name="plan_hand_over", access=READS):
    """Return the agents that can take over a terminal's work, and a first prompt for them."""

    row: str


class HandOverWork(
    UsesCallerEnvironment, Command[CommandOutcome], name="hand_over", access=USER_ONLY, if_refused="nothing was changed"
):
    """Begin to replace a terminal's agent with another, or with a fresh conversation. The event log has the result."""

    row: str
    agent: str
    prompt: str = ""
    """The successor's first prompt. If empty, the one in `HandOverPlan` is used."""
    notes: str = ""
    """`HandOverPlan.notes`. If it is given, the command is refused once the agent has been restarted."""
