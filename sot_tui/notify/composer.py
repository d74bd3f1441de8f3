"""Runs an external program (the composer) that summarises a finished turn in one sentence for its push.

Only the daemon runs it, once for each accepted finished turn that has a reliable id. The summary never affects whether
or how urgently a push is sent (NFA-07). On failure the push uses the assistant's own text (NFA-08). The program's time
and output are limited, its whole process group is killed, and the push secrets are removed from its environment.
Failures are reported as fixed messages; the program's own error text is never logged.
"""

import json
import os
import select
import signal
import subprocess
from collections.abc import Callable, Mapping
from contextlib import suppress

from sot_tui.base.records import Record
from sot_tui.notify import event as events, socket_lines as frames, text
from sot_tui.notify.decide import BAD_CONFIGURATION, NO_HELPER, GeneratedPushText
from sot_tui.notify.event import NotifyEvent
from sot_tui.notify.labels import (
    SessionLabelStore,
    SessionLabelStoreError,
    SessionLabelUpdatePlan,
    is_valid_push_body,
    is_valid_session_label,
)
lazy from sot_tui.base.clock import Clock

COMPOSE_SECS = 15.0
"""The timeout for one run of the helper."""
OUTPUT_BYTES = 4096
"""The helper is killed if it prints more than this."""
MAX_CURRENT_LABEL_BYTES = 120
"""The maximum size of the current session label that is sent to the helper."""

THINKING_LEVELS = ("minimal", "low", "medium", "high", "xhigh", "max")
INVALID_REQUEST = "invalid compose request"
FAILED = "helper execution failed"
TIMED_OUT = "helper timed out"
CANCELED = "helper canceled"
INVALID_PROTOCOL = "invalid helper protocol"
INVALID_RESULT = "invalid compose result"

_HELPER_ERRORS = {
    "invalid_request": "helper rejected request",
    "unavailable_model": "helper model unavailable",
    "generation_failed": "helper generation failed",
    "timeout": "helper reported timeout",
    "invalid_output": "helper output invalid",
}
_KEYS = frozenset({"version", "ok", "body"})
_SECRET_PREFIXES = ("STEWARD_NTFY_", "LISTEN_")


class SummaryCommandConfig(Record):
    """Which external program summarises finished turns, and which language model it should use."""

    program: str
    provider: str
    id: str
    thinking: str


class GeneratedPushSummary(Record):
    """The push body that the summary program generated, or an error."""

    body: str = ""
    label: str = ""
    """A new label for the session; empty if the helper returned none."""
    error: str = ""


def read_summary_command_config(environ: Mapping[str, str]) -> SummaryCommandConfig | None:
    """Read the summary program's settings from the environment, with defaults. Return None if any is invalid."""
    program = environ.get("STEWARD_HELPER_BIN", "steward-pi-helper")
    provider = environ.get("STEWARD_MODEL_PROVIDER", "openai-codex")
    name = environ.get("STEWARD_MODEL_ID", "gpt-5.6-luna")
    thinking = environ.get("STEWARD_MODEL_THINKING", "low")
    is_valid_program = bool(program) and events.is_valid_metadata_string(program, events.CWD_BYTES)
    if not (
        is_valid_program
        and events.is_valid_event_id(provider)
        and events.is_valid_event_id(name)
        and thinking in THINKING_LEVELS
    ):
        return None
    return SummaryCommandConfig(program, provider, name, thinking)


def encode_summary_request(
    model: SummaryCommandConfig, event: NotifyEvent, label: str = "", *, refresh: bool = False
) -> bytes | None:
    """Encode the JSON line for the summary program's stdin. Return None if the text is invalid or too long.

    `label` is the session's current label.
    """
    # Encoding fails for a lone surrogate, which JSON input can contain.
    try:
        event.user.encode("utf-8")
        event.assistant.encode("utf-8")
        if len(label.encode("utf-8")) > MAX_CURRENT_LABEL_BYTES:
            return None
    except UnicodeEncodeError:
        return None
    user, assistant = text.trim_user_and_assistant_text_to_fit(event.user, event.assistant)
    fields = {
        "version": 1,
        "operation": "compose",
        "model": {"provider": model.provider, "id": model.id, "thinking": model.thinking},
        "input": {"user": user, "assistant": assistant},
        "label": {"current": label, "refresh": refresh},
    }
    line = json.dumps(fields, ensure_ascii=False, separators=(",", ":")).encode("utf-8") + b"\n"
    return line if len(line) <= 65536 else None


def parse_summary_response(data: bytes, status: int, label: str = "", *, refresh: bool = False) -> GeneratedPushSummary:
    """Parse the summary program's output and exit status. Anything unexpected becomes an error result.

    The output may contain a new session label only if `refresh` is true. It must contain one if `refresh` is true and
    the current `label` is empty.
    """
    fields = frames.parse_json_line(data, len(data))
    # `isinstance` would accept True, which equals 1.
    if fields is None or type(fields.get("version")) is not int or fields["version"] != 1:
        return GeneratedPushSummary(error=INVALID_PROTOCOL)
    if fields.get("ok") is False and fields.keys() == {"version", "ok", "error"} and status != 0:
        error = fields["error"]
        return GeneratedPushSummary(
            error=_HELPER_ERRORS.get(error, INVALID_PROTOCOL) if isinstance(error, str) else INVALID_PROTOCOL
        )
    allowed_key_sets = [_KEYS | {"label"}] if refresh else []
    if not refresh or label:
        allowed_key_sets.append(_KEYS)
    if fields.get("ok") is not True or fields.keys() not in allowed_key_sets or status != 0:
        return GeneratedPushSummary(error=INVALID_PROTOCOL)
    body = fields["body"]
    new_label = fields.get("label", "")
    if not isinstance(body, str) or not isinstance(new_label, str):
        return GeneratedPushSummary(error=INVALID_PROTOCOL)
    if not is_valid_push_body(body) or ("label" in fields and not is_valid_session_label(new_label)):
        return GeneratedPushSummary(error=INVALID_RESULT)
    return GeneratedPushSummary(body, new_label)


def make_push_text_generator(
    composer: SummaryCommandRunner | None, labels: SessionLabelStore
) -> Callable[[NotifyEvent], GeneratedPushText]:
    """Return a function that gives an event's push its title (the session label) and a generated summary.

    `composer` runs the summary program, and is None if that program's settings are invalid. Stored labels change only
    when a finished turn is summarised.
    """

    def generate_text(event: NotifyEvent) -> GeneratedPushText:
        if event.kind != events.COMPLETION or composer is None:
            error = BAD_CONFIGURATION if event.kind == events.COMPLETION else ""
            try:
                return GeneratedPushText(labels.get_label(event), error=error)
            except SessionLabelStoreError:
                return GeneratedPushText(error=error, labels_failed=True)
        failed = False
        try:
            plan = labels.count_turn_and_plan_label_update(event)
        except SessionLabelStoreError:
            plan = SessionLabelUpdatePlan()
            failed = True
        result = composer.compose(event, plan.label, refresh=plan.refresh)
        label = plan.label
        if plan.refresh and not result.error:
            try:
                label = labels.save_generated_label(plan, result.label)
            except SessionLabelStoreError:
                failed = True  # the push keeps the previous label
        return GeneratedPushText(label, result.body, result.error, failed)

    return generate_text


class SummaryCommandRunner:
    """Runs the helper program that summarises a finished turn. May be called from several threads."""

    def __init__(
        self, model: SummaryCommandConfig, environ: Mapping[str, str], clock: Clock, timeout: float = COMPOSE_SECS
    ) -> None:
        self._model = model
        self._environ = {name: value for name, value in environ.items() if not name.startswith(_SECRET_PREFIXES)}
        self._clock = clock
        self._timeout = timeout
        # Closing the write end of this pipe wakes every current and future run.
        self._canceled, self._cancel = os.pipe()
        self._is_canceled = False

    def cancel(self) -> None:
        """Stop every running summary process, and refuse to start new ones."""
        if not self._is_canceled:
            self._is_canceled = True
            os.close(self._cancel)

    def compose(self, event: NotifyEvent, label: str = "", *, refresh: bool = False) -> GeneratedPushSummary:
        """Generate a push body for a finished turn, and a new session label if `refresh` is set."""
        line = encode_summary_request(self._model, event, label, refresh=refresh)
        if line is None:
            return GeneratedPushSummary(error=INVALID_REQUEST)
        if self._is_canceled:
            return GeneratedPushSummary(error=CANCELED)
        deadline = self._clock.monotonic() + self._timeout
        try:
            process = subprocess.Popen(
                [self._model.program],
                stdin=subprocess.PIPE,
                stdout=subprocess.PIPE,
                stderr=subprocess.DEVNULL,
                env=self._environ,
                start_new_session=True,  # so that the whole process group can be killed
            )
        except FileNotFoundError:
            return GeneratedPushSummary(error=NO_HELPER)
        except OSError, ValueError:
            return GeneratedPushSummary(error=FAILED)
        with process:
            try:
                result = self._send_request_and_read_output(process, line, deadline)
                if isinstance(result, GeneratedPushSummary):
                    return result
                output, status = result
                return parse_summary_response(output, status, label, refresh=refresh)
            except OSError:
                return GeneratedPushSummary(error=FAILED)
            finally:
                with suppress(OSError):  # the group has already exited
                    os.killpg(process.pid, signal.SIGKILL)

    def _send_request_and_read_output(
        self, process: subprocess.Popen[bytes], line: bytes, deadline: float
    ) -> GeneratedPushSummary | tuple[bytes, int]:
        """Send one request to the summary process. Return its output and exit status, or an error result."""
        assert process.stdin is not None  # noqa: S101  (both were opened as pipes)
        assert process.stdout is not None  # noqa: S101
        stdin_fd = process.stdin.fileno()
        stdout_fd = process.stdout.fileno()
        for descriptor in (stdin_fd, stdout_fd):
            os.set_blocking(descriptor, False)
        poll = select.poll()
        poll.register(self._canceled, select.POLLIN)
        poll.register(stdin_fd, select.POLLOUT)
        poll.register(stdout_fd, select.POLLIN)
        unsent = line
        output = b""
        while True:
            remaining = deadline - self._clock.monotonic()
            # Round up, so that the poll does not return just before the deadline.
            ready = dict(poll.poll(max(0, int(remaining * 1000) + 1))) if remaining > 0 else {}
            if self._canceled in ready:
                return GeneratedPushSummary(error=CANCELED)
            if remaining <= 0:
                return GeneratedPushSummary(error=TIMED_OUT)
            if stdin_fd in ready:
                unsent = _write_without_blocking(stdin_fd, unsent)
                if not unsent:
                    poll.unregister(stdin_fd)
                    process.stdin.close()
            if stdout_fd in ready:
                chunk = os.read(stdout_fd, OUTPUT_BYTES + 1)
                output += chunk
                if len(output) > OUTPUT_BYTES:
                    return GeneratedPushSummary(error=INVALID_PROTOCOL)
                if not chunk:
                    break
        try:
            status = process.wait(max(0.0, deadline - self._clock.monotonic()))
        except subprocess.TimeoutExpired:
            return GeneratedPushSummary(error=TIMED_OUT)
        return output, status


def _write_without_blocking(descriptor: int, data: bytes) -> bytes:
    """Write as many bytes as the pipe accepts, and return the rest.

    A closed pipe is not an error, because the summary process may already have answered.
    """
    try:
        return data[os.write(descriptor, data) :]
    except BrokenPipeError:
        return b""
    except BlockingIOError:
        return data
