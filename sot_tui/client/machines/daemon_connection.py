"""The blocking client that subcommands use to talk to a remote machine's daemon. Failures raise RefusedError.

It connects on the first request, and reconnects after a lost connection. A command that changes something is never sent
twice: if its reply is lost, the daemon is asked whether it ran. Every reply is validated by the `untrusted` module.
"""

import os
import select
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Self
lazy import subprocess
lazy from subprocess import Popen

from sot_tui.base.errors import RefusedError
from sot_tui.base.text import sanitize_line
from sot_tui.client import rpc
from sot_tui.client.blocking import BlockingClient
from sot_tui.client.machines import command_log, handshake, ssh, untrusted
from sot_tui.client.machines.ssh import read_ssh_timeouts
from sot_tui.client.machines.status import MachineUnreachable
from sot_tui.comm import names
lazy from sot_tui.client.machines.stored import RemoteMachine
lazy from sot_tui.comm.home import CommHome

LOGIN_SECS = 15.0
"""How long ssh may take to log in and start sot-tui, unless it may ask the user."""
RESPONSE_SECS = 60.0
"""How long a response may take. The first may have to wait for the daemon to start."""
FATE_SECS = 30.0
"""How long to keep reconnecting to learn whether a command that was cut off has run."""
_PROMPT_SECS = 600.0
_CHUNK = 1 << 16
_MAX_PAGES = 100
_MAX_WARNING_CHARS = 300


class RequestRefused(RefusedError):
    """The daemon on another machine refused a request."""

    def __init__(self, message: str, code: str = "") -> None:
        super().__init__(message)
        self.code = code


class RemoteDaemonConnection(BlockingClient):
    """A connection to the daemon on one other machine. Use it in a `with` block, or call `close`."""

    def __init__(
        self,
        home: CommHome,
        environ: Mapping[str, str],
        machine: RemoteMachine,
        why_not_user: Callable[[], str] = lambda: "this connection only reads",
        *,
        login_secs: float | None = LOGIN_SECS,
        serve_command: tuple[str, ...] = ssh.SERVE,
        response_secs: float = RESPONSE_SECS,
    ) -> None:
        """Set up the session without connecting. With `login_secs=None`, ssh may ask the user for a password.

        `why_not_user` is a permission check that runs before each command. It returns why this process may not act on
        the user's behalf, or "" if it may.
        """
        self._home = home
        self._environ = environ
        self._why_not_user = why_not_user
        self._login_secs = login_secs
        self._response_secs = response_secs
        self.machine = machine
        self.name = machine.name
        self._serve_command = serve_command
        self.daemon = handshake.RemoteDaemonInfo(version="", host="", session="")
        self.program = ""
        """The path of sot-tui on that machine, as reported when connecting."""
        self._process: Popen[bytes] | None = None
        self._buffer = self._stderr = self._unsent = b""
        self._last_id = 0

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        process = self._process
        self._process = None
        if process is not None:
            with process:
                process.kill()

    def connect(self) -> handshake.RemoteDaemonInfo:
        """Connect unless connected, and return what the daemon says about itself. Raises MachineUnreachable."""
        if self._process is None:
            command = ssh.build_remote_command(self.machine, self._serve_command)
            may_prompt = self._login_secs is None
            timeouts = read_ssh_timeouts(self._environ, self.machine.target)
            login_secs = self._login_secs or _PROMPT_SECS
            if login_secs >= LOGIN_SECS:  # a survey of all machines stays quick
                login_secs += timeouts.extra_login_secs
            self._process = ssh.start_ssh(
                self._home, self._environ, self.machine, command, may_prompt=may_prompt, timeouts=timeouts
            )
            self._buffer = self._stderr = self._unsent = b""
            hello = handshake.build_hello(
                names.get_configured_host_name(self._environ, self._home.procs), is_dashboard=False
            )
            try:
                welcome = self._send_and_read_response("hello", hello, login_secs)
                self.daemon = handshake.parse_hello_response(self.machine, welcome)
            except BaseException:
                self.close()
                raise
        return self.daemon

    @property
    def last_warning(self) -> str:
        """The last message of sot-tui on that machine, such as why it has not replaced its daemon."""
        _, prefix, message = self._stderr.decode("utf-8", "replace").rpartition("sot-tui: ")
        return sanitize_line(message.partition("\n")[0], _MAX_WARNING_CHARS) if prefix else ""

    def send_request(self, op: str, **payload: object) -> dict[str, Any]:
        self.connect()
        response = rpc.DaemonResponse(self._send_and_read_response(op, payload, self._response_secs))
        if response.error_message:
            raise RequestRefused(sanitize_line(response.error_message), response.error_code)
        return response.payload

    def fetch_document(self, op: str) -> Any:
        """Send a request whose reply is JSON text, perhaps in several parts, and return it parsed."""
        reply = self.send_request(op)
        text = str(reply.get("json"))
        for _ in range(_MAX_PAGES):
            if not isinstance(reply.get("more"), int):
                try:
                    return untrusted.parse_untrusted_json(text)
                except ValueError as error:
                    raise MachineUnreachable(f"what it sent is not understood: {error}") from error
            reply = self.send_request("tui.more", ticket=reply["more"])
            text += str(reply.get("json"))
        raise MachineUnreachable("it sent a reply that is too long")

    def fetch_attention_items(self) -> dict[str, Any]:
        """Fetch the remote machine's items that need the user's attention, in the form of `sot-tui needs --json`."""
        needs: list[dict[str, Any]] = []
        for _ in range(_MAX_PAGES):
            page = self.send_request("tui.needs", have=[need["id"] for need in needs])
            needs += untrusted.validate_json_object_list(page.get("needs"), untrusted.NEED_FIELDS)
            if not page.get("more"):
                return {"away": page.get("away") is True, "needs": needs}
        raise MachineUnreachable("its list of requests does not end")

    def _send_command(self, name: str, fields: dict[str, Any]) -> object:
        reason = self._why_not_user()
        if reason:
            command_log.log_command(self._home, self._environ, self.machine, name, f"refused: {reason}")
            raise RefusedError(f"only a person may do this, and not this process: {reason}")
        try:
            session = self.connect().session
        except MachineUnreachable as error:
            raise RefusedError(f"{self.machine.name} cannot be reached: {error.message}; nothing was sent") from error
        command_id = os.urandom(12).hex()
        began = self._home.clock.monotonic()
        command_log.log_command(self._home, self._environ, self.machine, name, "sent")
        try:
            reply = self.send_request("tui.do", command=name, fields=fields, once=command_id)
        except MachineUnreachable:
            reply = self._fetch_lost_command_result(name, command_id, session, began)
        try:
            outcome = untrusted.parse_untrusted_json(str(reply.get("json")))
        except ValueError:
            outcome = None
        (outcome,) = untrusted.validate_json_object_list([outcome], {"good": bool, "sentence": str})
        if not outcome["good"]:
            raise RefusedError(sanitize_line(outcome["sentence"]))
        return outcome

    def _fetch_lost_command_result(self, name: str, command_id: str, session: str, sent_at: float) -> dict[str, Any]:
        """Reconnect and ask the daemon whether a command ran before the connection was lost.

        Returns the command's reply if it ran. Raises RefusedError if it did not, or if that is unknown.
        """
        clock = self._home.clock
        fate = None
        reply = dict[str, object]()
        deadline = clock.monotonic() + FATE_SECS
        while not reply and clock.monotonic() < deadline:
            try:
                self.connect()
                reply = self.send_request("tui.fate", once=command_id, age=clock.monotonic() - sent_at)
                # A daemon that has restarted since cannot know what the earlier one did.
                fate = reply.get("fate") if self.daemon.session == session else None
            except MachineUnreachable:
                clock.sleep(1)
        command_log.log_command(
            self._home, self._environ, self.machine, name, command_log.describe_lost_command_outcome(fate)
        )
        if fate == "ran":
            return reply
        lost = f"the connection to {self.machine.name} was lost"
        noun = command_log.describe_command(name)
        if fate == "not_run":
            raise RefusedError(f"{lost} before your {noun} arrived; nothing was done")
        raise RefusedError(f"{lost}, and whether your {noun} arrived is not known; check before you send it again")

    def _send_and_read_response(self, op: str, payload: Mapping[str, object], seconds: float) -> dict[str, Any]:
        """Send one request and read up to its response. Raises MachineUnreachable after closing the connection."""
        self._last_id += 1
        self._unsent = rpc.encode_frame(self._last_id, "req", op, payload)
        if len(self._unsent) - 1 > rpc.FRAME_LIMIT:
            raise RefusedError(f"the request has {len(self._unsent) - 1} bytes, and the limit is {rpc.FRAME_LIMIT}")
        started = self._home.clock.monotonic()
        try:
            while True:
                line = self._read_line(started, seconds)
                frame = rpc.decode_frame(line)
                if frame is None and line.startswith(ssh.SERVING_BANNER.encode()):
                    self.program = os.fsdecode(line).removeprefix(ssh.SERVING_BANNER)
                    seconds = max(seconds, RESPONSE_SECS)  # the login is over, but the daemon may have to start
                elif frame and (frame.kind, frame.number) == ("res", self._last_id) and isinstance(frame.payload, dict):
                    return dict(untrusted.sanitize_json_value(frame.payload))
        except ValueError as error:
            self.close()
            raise MachineUnreachable(f"what it sent is not understood: {error}") from error
        except MachineUnreachable:
            self.close()
            raise

    def _read_line(self, started: float, seconds: float) -> bytes:
        """Return the next line from the remote daemon.

        While waiting, it also writes any unsent part of the request and collects ssh's error output.
        """
        process = self._process
        assert process and process.stdin and process.stdout and process.stderr  # noqa: S101, PT018  (for mypy)
        while (remaining := started + seconds - self._home.clock.monotonic()) > 0:
            line, newline, rest = self._buffer.partition(b"\n")
            if len(line) > rpc.FRAME_LIMIT:
                raise ValueError("a line is too long")
            if newline:
                self._buffer = rest
                return line
            outputs = [pipe for pipe in (process.stderr, process.stdout) if not pipe.closed]
            readable, writable, _ = select.select(outputs, [process.stdin] if self._unsent else [], [], remaining)
            if writable:
                try:
                    self._unsent = self._unsent[os.write(process.stdin.fileno(), self._unsent[: select.PIPE_BUF]) :]
                except OSError:
                    self._unsent = b""  # ssh has exited, and its output says why
            if process.stderr in readable:
                self._collect_error_output()
            if process.stdout in readable:
                chunk = os.read(process.stdout.fileno(), _CHUNK)
                if not chunk:
                    raise self._build_ssh_exit_error(process)
                self._buffer += chunk
        raise MachineUnreachable(f"no answer within {seconds:g} s")

    def _collect_error_output(self) -> None:
        pipe = self._process.stderr if self._process else None
        if pipe and not pipe.closed and select.select([pipe], [], [], 0)[0]:
            chunk = os.read(pipe.fileno(), _CHUNK)
            if chunk:
                self._stderr = (self._stderr + chunk)[-ssh.STDERR_BYTES :]
            else:
                pipe.close()

    def _build_ssh_exit_error(self, process: Popen[bytes]) -> MachineUnreachable:
        with suppress(subprocess.TimeoutExpired):
            process.wait(5)
        self._collect_error_output()
        return ssh.build_ssh_exit_error(self.machine, process.returncode, self._stderr)
