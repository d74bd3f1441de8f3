"""Fuzz targets: each parser of untrusted bytes, with the invariants that must hold for any input.

Both Hypothesis (`test_targets.py`) and the coverage-guided fuzzer (`python -m tests.system.fuzz`) use `TARGETS`. Seeds
are complete, realistic inputs, and inputs that once exposed a bug.
"""

import errno
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import NamedTuple

from sot_tui.base import config, jsonline
from sot_tui.base.disk import Disk
from sot_tui.base.text import MAX_LINE_CHARS, UNSAFE_CODE_POINTS
from sot_tui.client import rpc, topology
from sot_tui.comm import cursor, frames, names, registry_json
from sot_tui.comm.home import CommHome
from sot_tui.engine.control_socket.ops import admission
from sot_tui.engine.terminals import store
from sot_tui.engine.terminals.row import Row
from sot_tui.hooks import hook_input
from sot_tui.identity import self_files
from sot_tui.notify import event as events, hook, socket_lines as requests
from sot_tui.wake.terminal import ScreenSnapshot, TerminalEmulator
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, STOP, fields, line
from tests.support.control_client import hello, request
from tests.support.fake_system import JumpingClock

DATA = Path(__file__).parents[2] / "data"


class Target(NamedTuple):
    """One parser's invariant check and its seed inputs."""

    check: Callable[[bytes], None]
    """Raises if the input violates an invariant."""
    seeds: tuple[bytes, ...]


class FixedContentDisk(Disk):
    """A disk on which every file has the same contents."""

    def __init__(self, data: bytes) -> None:
        self.data = data

    def read_with_size_limit(self, path: str, limit: int) -> bytes:
        if len(self.data) > limit:
            raise OSError(errno.EFBIG, "File too large", path)
        return self.data


def assert_safe_to_show(*messages: str) -> None:
    """Assert that each message is one non-empty line of bounded length without control characters."""
    for message in messages:
        assert message
        assert len(message) <= MAX_LINE_CHARS
        assert UNSAFE_CODE_POINTS.isdisjoint(map(ord, message)), message


# -- sockets and pipes -------------------------------------------------------------------------------------------------


class ChunkedTransport:
    """A fake connection that delivers the given chunks in order, and then EOF."""

    def __init__(self, parts: list[bytes]) -> None:
        self.parts: Iterator[bytes] = iter([part for part in parts if part])

    def send(self, data: bytes, seconds: float) -> None:
        raise NotImplementedError

    def receive(self, seconds: float) -> bytes:
        assert seconds > 0
        return next(self.parts, b"")

    def close(self) -> str:
        return ""


def read_frames(*parts: bytes) -> list[rpc.DaemonFrame]:
    """Return the frames that the client parses from a connection that delivers these chunks."""
    return list(rpc._read_frames(JumpingClock(), ChunkedTransport(list(parts)), 2000.0))


PING = rpc.DaemonFrame("res", "ping", {"ok": True}, 1)


def check_control_frames(data: bytes) -> None:
    """Parsing is independent of chunking, frames survive re-encoding, and a frame after garbage is read."""
    data += b"\n" + rpc.encode_frame(1, "res", "ping", {"ok": True})
    parsed = read_frames(data)
    assert parsed[-1:] == [PING] or any(frame.blob_size for frame in parsed)
    assert read_frames(*(data[start : start + 7] for start in range(0, len(data), 7))) == parsed
    for frame in parsed:
        if frame.number >= 0:
            assert rpc.decode_frame(rpc.encode_frame(frame.number, frame.kind, frame.op, frame.payload)[:-1]) == frame
        verdict = admission.parse_hello(frame)
        if isinstance(verdict, admission.HandshakeRejection):
            assert_safe_to_show(verdict.message)


def check_notify_request(data: bytes) -> None:
    """A line is either rejected, or decodes to a request that survives re-encoding."""
    try:
        parsed = requests.decode_request_frame(data)
    except requests.InvalidNotifyRequest:
        return
    assert requests.decode_request_frame(requests.encode_request_frame(parsed)) == parsed


def check_hook_input(data: bytes) -> None:
    """A hook's input is either rejected with a short message, or yields an event that can be sent to a daemon."""
    parsed = hook_input.parse_hook_input(data)
    if isinstance(parsed, hook_input.InvalidHookInput):
        assert_safe_to_show(parsed.reason)
    try:
        payload = hook.parse_notify_hook_payload(data)
        event = hook.build_event_from_hook_payload(CommHome("/nowhere"), payload.replace(transcript_path=""))
    except (hook.InvalidHookPayload, events.InvalidNotifyEvent) as error:
        assert_safe_to_show(error.message)
        return
    check_notify_request(requests.encode_request_frame(requests.NotifyRequestFrame(event, "")))


# -- the comm home -----------------------------------------------------------------------------------------------------


def check_registry(data: bytes) -> None:
    """Each of a series of registries parses as it does with a strict JSON parser, and survives being written."""
    for text in data.split(b"\xff"):
        parsed = registry_json.parse_registry(text)
        expected = _parse_strictly(text)
        assert (parsed is None) == (expected is None)
        if parsed is not None and expected is not None:
            assert {**parsed.document, "agents": dict(parsed.entries_by_handle)} == expected
            again = registry_json.parse_registry(registry_json.serialize_registry(parsed))
            assert again is not None
            assert {**again.document, "agents": dict(again.entries_by_handle)} == expected


def _parse_strictly(data: bytes) -> dict[str, object] | None:
    def refuse(literal: str) -> None:
        raise ValueError(literal)

    def number(literal: str) -> float:
        return int(literal) if len(literal) < 4300 else float(literal)

    try:
        parsed = json.loads(data.decode(), parse_constant=refuse, parse_int=number)
    except ValueError, RecursionError:
        return None
    is_registry = isinstance(parsed, dict) and isinstance(parsed.get("agents"), dict)
    return parsed if is_registry and not jsonline.exceeds_nesting_depth(parsed, jsonline.MAX_DEPTH) else None


def check_inbox(data: bytes) -> None:
    """An inbox line is either skipped or shown as valid text, and every line that counts as mail is shown."""
    for text in data.split(b"\n"):
        shown = frames.format_message_for_poll(text)
        assert shown is None or (shown.endswith(b"\n") and shown.decode("utf-8"))
        assert shown is not None or not frames.is_message_addressed_to(text, "a")


def check_cursor(data: bytes) -> None:
    """A cursor (the first line) selects whole lines of the inbox (the rest), and that position survives saving."""
    cursor_text, _, mail = data.partition(b"\n")
    position = cursor.compute_read_position(cursor_text, mail)
    lines = mail.split(b"\n")[:-1]
    assert 0 <= position.lines <= position.total == len(lines)
    written = cursor.format_cursor(position.lines, lines[position.lines - 1]) if position.lines else "0"
    assert cursor.compute_read_position(written.encode(), mail) == cursor.ReadPosition(position.lines, position.total)
    assert mail[: cursor.find_line_start(mail, position.lines, position.total)] == b"".join(
        [text + b"\n" for text in lines[: position.lines]]
    )


def check_self_file(data: bytes) -> None:
    """A session's identity file parses to three fields, which survive being written and parsed again."""
    claim = self_files.parse_self_file(data)
    assert self_files.parse_self_file("{}\nrepo={}\nroot={}\n".format(*claim).encode()) == claim
    self_files._compare_self_file_name_with_repo("box__ws-api-9f31.txt", data)


# -- the user's files --------------------------------------------------------------------------------------------------


def check_settings(data: bytes) -> None:
    """Every setting has a valid value, whatever the file contains."""
    parsed = config.load_config({"XDG_CONFIG_HOME": "/nowhere"}, FixedContentDisk(data))
    assert_safe_to_show(*parsed.warnings)
    assert len(parsed.warnings) <= 2 * len(config.KEYS)
    for key in config.KEYS:
        assert config._coerce_setting_value(key, parsed.values[key.name]) == parsed.values[key.name]


def check_hosts_file(data: bytes) -> None:
    """The file yields hosts whose routes can be printed, or a one-line error."""
    parsed = topology.read_topology({"XDG_CONFIG_HOME": "/nowhere"}, FixedContentDisk(data))
    assert parsed is not None
    if isinstance(parsed, topology.NoRouteToMachine):
        assert_safe_to_show(parsed.reason)
        return
    assert_safe_to_show(*parsed.warnings)
    for box in parsed.machines:
        assert_safe_to_show(*topology.format_routes(parsed, box, "/run/user/1", "unix:/run/user/1/sotd.sock"))


def check_row_file(data: bytes) -> None:
    """A terminal's stored file is either rejected, or survives rewriting, including other programs' TOML tables."""
    try:
        text = data.decode()
        row = store.parse_terminal_record(text, "api")
    except ValueError:
        return
    assert names.is_file_safe_handle(row.id)
    foreign = store.extract_third_party_toml_tables(text)
    written = store.format_terminal_record(row, foreign)
    assert store.parse_terminal_record(written, "api") == row
    assert store.extract_third_party_toml_tables(written) == foreign


# -- the screen --------------------------------------------------------------------------------------------------------


def check_screen(screen: ScreenSnapshot) -> None:
    """Assert that a screen has the right size, a cursor inside it, and no control characters in its cells."""
    assert len(screen.rows) == screen.lines
    assert 0 <= screen.cursor_x < screen.columns
    assert 0 <= screen.cursor_y < screen.lines
    for row in screen.rows:
        assert len(row) == screen.columns
        assert row[0].data
        before = ""
        for cell in row:
            assert not any(char < " " or "\x7f" <= char <= "\x9f" for char in cell.data)
            assert cell.data or before
            before = cell.data


def check_terminal(data: bytes) -> None:
    """The emulator's screen is valid, and is the same when the input arrives one byte at a time."""
    at_once = TerminalEmulator(20, 6)
    slowly = TerminalEmulator(20, 6)
    at_once.feed(data, now=0.0)
    for byte in data:
        slowly.feed(bytes([byte]), now=0.0)
    screen = at_once.snapshot(now=9.0)
    check_screen(screen)
    assert slowly.snapshot(now=9.0)._replace(revision=0) == screen._replace(revision=0)
    replies = at_once.take_replies()
    assert len(replies) <= 4096
    assert slowly.take_replies() == replies


# -- targets and seeds -------------------------------------------------------------------------------------------------


def golden_seeds(path: str) -> tuple[bytes, ...]:
    """Return the contents of the golden cases' files whose paths start with `path`."""
    cases = [json.loads(file.read_text("utf-8")) for file in DATA.glob("golden/client/*.json")]
    contents = [
        content for case in cases for name, content in (case.get("home") or {}).items() if name.startswith(path)
    ]
    return tuple(
        sorted(
            {
                (content if isinstance(content, str) else json.dumps(content.get("json", content))).encode()
                for content in contents
            }
        )
    )


def recording_seeds() -> Iterator[bytes]:
    """Yield the first 500 bytes of each recorded agent's output."""
    for path in sorted(DATA.glob("recordings/*.cast")):
        with path.open(encoding="utf-8") as file:
            yield "".join([content for _, kind, content in list(map(json.loads, file))[1:] if kind == "o"]).encode()[
                :500
            ]


PERMISSION_HOOK = (
    b'{"hook_event_name":"Notification","notification_type":"permission_prompt","session_id":"s","message":"%s"}'
)
MAIL = frames.encode_frame("b", "a", "p", "one", "2026-01-02T03:04:05Z") + frames.encode_frame(
    "a", "b", "p", "2", "2026-01-02T03"
)
ROW = Row("ws-api-9f31", "api", "api", "/home/u/api", 1_780_000_000, "claude", task="go", command=("x", "y"))
TARGETS = {
    "control": Target(
        check_control_frames,
        (hello(), hello("x" * 3000), request("ping", {"blob": {"len": 3}}) + b"abc" + request("a", [1.5, None])),
    ),
    "notify": Target(
        check_notify_request, tuple(line(fields(event)) for event in (PI_TURN, STOP, PERMISSION_REQUEST, IDLE))
    ),
    "hooks": Target(
        check_hook_input,
        (
            b'{"hook_event_name":"Stop","session_id":"s","message":"go","last_assistant_message":"**ok** `x`"}',
            PERMISSION_HOOK % b"[a](b)",
            PERMISSION_HOOK % (b"**'" * 2700),  # once took twenty seconds
            b'{"schema_version":1,"harness":"pi","hook_event_name":"TurnComplete","session_id":"s","completion_id":"c"}',
        ),
    ),
    "registry": Target(check_registry, golden_seeds("registry.json")),
    "inbox": Target(check_inbox, golden_seeds("inbox/")),
    "cursors": Target(
        check_cursor,
        (cursor.format_cursor(1, MAIL.partition(b"\n")[0]).encode() + b"\n" + MAIL, b"2026-01-02\n" + MAIL),
    ),
    "selves": Target(check_self_file, golden_seeds("self/")),
    "settings": Target(
        check_settings,
        (
            b'theme = "nord"\nmouse = false\ndoubt_secs = 12.5\nquiet_hours = "22:00-07:30"\n',
            b'"' + b'\\"' * 40_000,  # once took a minute (quadratic time)
            b"".join(
                b"%s%d = 1\n" % (b"k" * 3000, number) for number in range(30)
            ),  # once produced a warning for each key, quoting it in full
        ),
    ),
    "hosts": Target(
        check_hosts_file,
        (
            b'hub = "a"\n[host.a]\ndaemon = true\n[host.b]\ndaemon = true\nfrontend = true\n[monitor]\ng = ""\n',
            (b"[%s]\n" % (b"a" * 3000)) * 2,
        ),
    ),
    "rows": Target(
        check_row_file,
        (
            store.format_terminal_record(
                ROW, '[kernel]\n  name = "julia"  # mine\n\n[[hooks.list]]\nat = 1\n'
            ).encode(),
            # Tables named like our own keys were once preserved, which made the rewritten file unreadable.
            b'workspace_id="w"\nslug="api"\nproject_root="/x"\n[label]\na=1\n[\'tui\']\ncommand=["x"]\n',
        ),
    ),
    "terminal": Target(check_terminal, (" \u200d".encode() + b"\x80", *recording_seeds())),
}
SPECIAL_TOKENS = (
    b"\xff", b"\x00", b"\\ud800", b"null", b"{}", b"[", b'"', b"\n", b",", b"1e999", b"true", b"\xed\xa0\x80", b" ",
    b'"""', b"'''", b"\\", b"= ", b".", b"[[", b"]]", b"#", b"**", b"\x1b[", b"\x1b]", b"\x1bP", b"\x1b\\", b"\x9b",
    b"99999999999", b"2026", b"1049", "日".encode(), "\u0301".encode(), "\u200d".encode(), "\u2028".encode(), b"\x1bc",
)  # fmt: skip
"""Byte strings that are significant to some parser, for the fuzzer to insert at random positions."""
