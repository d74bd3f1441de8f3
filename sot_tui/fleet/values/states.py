"""An agent's states, and how long one is believed."""

from enum import Enum

DOUBT_SECS = 300
"""The default age at which a `working` state becomes uncertain. A running turn sends a heartbeat about once a minute.
"""


class State(Enum):
    """An agent's state. The value is the word that is displayed."""

    BLOCKED = "blocked"
    """A dialog or question is waiting for the user."""
    ERROR = "error"
    """The last turn failed."""
    LIMITED = "limited"
    """The plan's usage limit stopped the turn."""
    INTERRUPTED = "interrupted"
    """A reboot or a killed terminal interrupted the turn. The agent was restarted but has not continued."""
    DONE = "done"
    """A turn that the user started has finished and has not been viewed."""
    WORKING = "working"
    WAITING = "waiting"
    """The session is waiting for something other than the user."""
    IDLE = "idle"
    """The session or its registry facts report no activity."""
    SHELL = "shell"
    """No agent: a shell at its prompt, or a program that reports nothing."""
    ELSEWHERE = "elsewhere"
    """A session in a container or on another machine, known only from its file."""
    SILENT = "no signal"
    """There is no evidence of any state."""
    YOU = "you"
    """The user's own handle, which has no session or work state."""
    ENDED = "ended"
    """The process has exited. Its row, if any, remains."""
    STALE = "stale"
    """No heartbeat for ten minutes, so messages to this handle are refused."""

    __hash__ = object.__hash__  # Enum.__hash__ is slow Python code, and this is called several times per agent


BETWEEN_TURNS = frozenset({State.DONE, State.IDLE, State.WAITING, State.ENDED, State.SILENT})
