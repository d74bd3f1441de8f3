"""What sot-tui asks of an agent that runs its conversations in a server."""

import re
from collections.abc import Sequence
from typing import Protocol

from sot_tui.agents.prompts.syntax import begins_with_literal_slash
from sot_tui.base.records import Record
lazy from sot_tui.agents.channels.request_form import ReplyToAgentRequest, RequestForm
lazy from sot_tui.agents.sessions.session import Session


class ServerRequest(Record):
    """A request from an agent's server that awaits the user's answer."""

    number: int | str
    """The request's JSON-RPC id, which the reply must repeat."""
    thread: str
    turn: str
    item: str
    """The id of the item in the turn, such as a command or an edit, that the request is about."""
    since: float
    form: RequestForm
    session: str
    """The main thread, of which `thread` may be a sub-agent."""
    asker: str
    """The name of the sub-agent that asks; empty if the main thread asks."""


class ServerTurn(Record):
    """One turn of a thread, as the agent's server reports it."""

    id: str
    status: str
    """`completed`, `interrupted`, `failed`, `inProgress`, or `starting` until the server notices that it runs."""
    prompt: str
    message_id: str
    """The id that the client gave to the prompt, by which a delivery is recognised later."""
    answer: str


class AgentServer(Protocol):
    """A connection to an agent's server, which `SessionScanner` opens and closes.

    Methods block. They raise OSError if the server is gone or violates its protocol, and RefusedError with the
    server's message if it rejects a call.
    """

    requests: dict[int | str, ServerRequest]

    def has_thread(self, thread_id: str) -> bool: ...

    def answer_request(self, request: ServerRequest, reply: ReplyToAgentRequest) -> bool:
        """Send the reply to a request, and return whether the request was still open."""

    def queue_message(self, thread_id: str, notice: str) -> bool:
        """Queue a message for a thread, and return whether the server accepted it.

        The message never interrupts a turn, and stays queued after the user presses Esc.
        """

    def find_running_turn(self, session: Session) -> str | None:
        """Return the id of the running turn, unless it is one in which the model reads no notice, such as a review."""

    def add_notice_to_turn(self, thread_id: str, notice: str) -> bool:
        """Add a notice to the model's next request in the running turn, and return whether the server accepted it.

        The notice is no prompt, and disturbs neither a reply nor a dialog. It is dropped if the turn is interrupted.
        """

    def fetch_latest_turns(self, thread_id: str) -> list[ServerTurn] | None:
        """Return a thread's latest turns, newest first, or None while a turn is running."""

    def start_turn_if_idle(self, thread_id: str, text: str, message_id: str, images: Sequence[str] = ()) -> bool:
        """Send a slash command, or a prompt with image files. If a turn is running, send nothing and return False."""

    def send_user_message(self, thread_id: str, text: str) -> None:
        """Send a message at once, as the user's Enter does. It starts a turn, or joins the running one."""

    def interrupt_turn(self, thread_id: str) -> bool:
        """Stop the running turn as Esc does, and return whether there was one."""

    def stop_background_commands(self, thread_id: str) -> None: ...

    def was_message_delivered(self, thread_id: str, message_id: str) -> bool | None:
        """Return whether the message started a recent turn; None if a running turn may still be followed by it."""


def parse_slash_command(text: str) -> tuple[str, str] | None:
    """Split a slash command into its name and arguments. Returns None for other text, such as the path `/etc/hosts`."""
    match = re.fullmatch(r"/(?P<name>[\w:-]+)(?:\s+(?P<arguments>.*))?", text.strip(), re.DOTALL)
    if not match or begins_with_literal_slash(text):
        return None
    return match["name"], match["arguments"] or ""
