"""The agents' proposals on disk: `tui/proposals.json`. An agent's command adds one, and the engine does the rest."""

from collections.abc import Callable, Iterable, Mapping

from sot_tui.base.errors import UnreadableError, describe_error
from sot_tui.base.json_file import StateFile
from sot_tui.fleet.planned.proposals import Proposal
lazy from sot_tui.comm.home import CommHome

PROPOSAL_FILE = StateFile(
    "proposals.json", tuple[Proposal, ...], "proposals", advice="move it away to get proposals again"
)


def update_proposals(
    home: CommHome, environ: Mapping[str, str], change: Callable[[tuple[Proposal, ...]], Iterable[Proposal]]
) -> tuple[Proposal, ...]:
    """Replace the proposals with what `change` makes of them, and return those from before. Raises SotError."""
    try:
        with PROPOSAL_FILE.open(home.disk, environ).hold_lock():
            before = PROPOSAL_FILE.load(home.disk, environ)
            PROPOSAL_FILE.write(home.disk, environ, tuple(change(before)))
    except OSError as error:
        raise UnreadableError(f"the proposals could not be saved: {describe_error(error)}") from error
    return before


def add_proposal(home: CommHome, environ: Mapping[str, str], proposal: Proposal) -> bool:
    """Store a proposal in place of its agent's open one of that kind; return whether there was one. Raises SotError."""

    def is_replaced(other: Proposal) -> bool:
        is_same_kind = bool(other.reviewer) == bool(proposal.reviewer)
        return other.is_open and other.address == proposal.address and is_same_kind

    before = update_proposals(
        home, environ, lambda stored: [*(one for one in stored if not is_replaced(one)), proposal]
    )
    return any(map(is_replaced, before))
