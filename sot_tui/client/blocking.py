"""How a subcommand or a worker runs a command in an engine, on this machine or another."""

from abc import ABC, abstractmethod
from collections.abc import Mapping
from typing import Any

from sot_tui.base.errors import RefusedError
lazy from sot_tui.base.json_values import JsonDecodingError, decode_value, encode_command
lazy from sot_tui.client.command import Command


class BlockingClient(ABC):
    """Sends the commands that dashboards send, and waits for their results. Every failure raises RefusedError."""

    name: str
    """What an error message calls the engine."""

    @abstractmethod
    def send_request(self, op: str, **payload: object) -> Mapping[str, Any]:
        """Send a request and return the response's payload."""

    @abstractmethod
    def _send_command(self, name: str, fields: dict[str, Any]) -> object:
        """Send a command at most once, and return its outcome as JSON data if that is a success."""

    def run[T](self, command: Command[T]) -> T:
        """Run a command whose result has `succeeded` and `message`, and raise the message if it failed."""
        return self._decode_result(command, self._send_command(command.spec.name, encode_command(command)))

    def ask[T](self, command: Command[T]) -> T:
        """Run a command that changes nothing, and so can be repeated. The result may report an error."""
        reply = self.send_request("tui.do", command=command.spec.name, fields=encode_command(command))
        return self._decode_result(command, reply.get("outcome"))

    def _decode_result[T](self, command: Command[T], outcome: object) -> T:
        try:
            result: T = decode_value(command.spec.result, outcome, lenient=True)
        except JsonDecodingError as error:
            raise RefusedError(f"what {self.name} sent is not understood: {error}") from error
        return result
