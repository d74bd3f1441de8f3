"""A list of tasks or a review that an agent has proposed. It has no effect until the user agrees. No I/O."""

from sot_tui.agents import catalog
from sot_tui.base.errors import RefusedError
from sot_tui.base.records import Record
from sot_tui.base.text import is_spelling_joiner

MAX_CHARS = 20_000
"""The user has to read all of it."""


class ProposedTask(Record):
    """A task that the user has planned from a proposal."""

    id: str
    name: str


class Proposal(Record):
    """It is open until the user agrees or declines, and is kept until its agent has been told the outcome."""

    id: str
    address: str
    root: str
    text: str
    """The list, or what the reviewer should look at."""
    proposed_at: float
    row: str = ""
    """The proposer's terminal, if it is one of ours. A later agent with the same address has another."""
    agent: str | None = None
    """The agent that is suggested for the tasks."""
    run: str = ""
    """As in `TaskList`."""
    tasks: tuple[ProposedTask, ...] = ()
    is_declined: bool = False
    reviewer: str = ""
    """The agent that would review the changes in `root`; empty for a list."""
    has_review_started: bool = False

    @property
    def is_open(self) -> bool:
        return not (self.tasks or self.is_declined or self.has_review_started)

    @property
    def first_line(self) -> str:
        return self.text.strip().partition("\n")[0].lstrip("#-* ")

    @property
    def review_title(self) -> str:
        return f"the review by {catalog.get_agent_definition(self.reviewer).name}"

    def is_from(self, address: str, row: str) -> bool:
        return (self.address, self.row) == (address, row)


def check_proposed_text(text: str) -> None:
    """Raise RefusedError unless the user can be shown every character that the tasks or the reviewer would get."""
    if len(text) > MAX_CHARS:
        raise RefusedError(f"a proposal has at most {MAX_CHARS:,} characters, since your user reads all of it")
    invisible = (index for index, char in enumerate(text) if _is_invisible(char))
    hidden = next((text[index] for index in invisible if not is_spelling_joiner(text, index)), None)
    if hidden:
        raise RefusedError(f"the text has the invisible character U+{ord(hidden):04X}, which your user could not read")


def _is_invisible(char: str) -> bool:
    # Variation selectors count as printable, and a run of them can carry hidden text. U+FE0F alone makes an emoji.
    is_selector = "\ufe00" <= char <= "\ufe0e" or "\U000e0100" <= char <= "\U000e01ef"
    return is_selector or not (char.isprintable() or char in "\n\t\u00a0")
