"""The permission requests and questions that wait for the user, and the channels that answer them."""

from msgspec import field

from sot_tui.base.records import Record

HOOK = "hook"
SERVER = "server"
KEYS = "keys"
"""The answer channels: a waiting hook, the agent's server, or keys pressed in its terminal."""
MAIL = "mail"
"""The answer channel, and the evidence source, of a question sent with `sot-tui ask`."""
PROMPT = "prompt"
"""The same for a question that an agent's own tool has asked without waiting. Its answer is a message from the user."""
NON_BLOCKING = frozenset({MAIL, PROMPT})
"""The agent can work on while such a question is open, and its input box is free."""


class PendingAgentRequest(Record):
    """A permission request or question that awaits the user's answer. All strings except the id are untrusted."""

    id: str
    session: str
    """The session id; the row id for an on-screen dialog; the sender's handle for mail."""
    channel: str = field(name="door")
    """The channel through which the request is answered."""
    since: float
    kind: str
    title: str
    lines: tuple[str, ...]
    """The full text."""
    options: tuple[str, ...]
    free_text_meaning: str = field(default="", name="words")
    """The meaning of a free-text answer; empty if free text is not accepted."""
    is_multi_select: bool = field(default=False, name="several")
    """More than one option may be chosen."""
    asker: str = ""
    """The sub-agent that asks; empty for the session itself."""
    effects: tuple[str, ...] = ()
    """The effect of each option (`agents/channels/effects.py`); empty where only the labels are known."""
    body_format: str = ""
    """`diff` or `markdown` if the lines from `body_start` on are in that format."""
    body_start: int = 0
    action: str = ""
    """The action to permit: `command`, `edit` or `read`; empty for anything else."""
    command: str = ""
    """The shell command of the action `command`, exactly as it would run."""
    paths: tuple[str, ...] = ()
    """Every file that the action `edit` or `read` touches."""
    folder: str = ""
    """The working directory of the action; empty if unknown."""
    escalates: bool = False
    """The request also asks for extra privileges, such as running outside the agent's sandbox."""
    pid: int = 0
    """The agent's pid, to distinguish two terminals with the same conversation; 0 if either may show the request."""
