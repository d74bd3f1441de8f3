"""What a sender is told when a scripted daemon files, refuses or stays silent."""

import json
import os
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from sot_tui.base.clock import SystemClock, format_timestamp
from sot_tui.cli import dispatch
from sot_tui.client import routes
from sot_tui.client.routes import NO_DAEMON, NO_LOCK_HERE, SendFailure, SendSuccess
from sot_tui.client.rpc import NOT_LISTENING
from sot_tui.comm.home import CommHome
from tests.support.mailbox import MACHINE_WITHOUT_ID, mail_home
from tests.support.scripted_daemon import EVENT, MISMATCH, TWO_ACCOUNTS, ScriptedDaemon, line

OK = {"ok": True}


class Late(SystemClock):
    """A clock by which all that is waited for comes `at` seconds after the first look."""

    def __init__(self, at: float) -> None:
        self.at = at
        self.looked = False

    def monotonic(self) -> float:
        if self.looked:
            return self.at
        self.looked = True
        return 0.0


@pytest.fixture
def hub(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedDaemon]:
    """Let a hub answer at the relay endpoint."""
    with ScriptedDaemon(comm_home.parent / "hub.sock", {"comm.file": OK}) as found:
        monkeypatch.setenv("SOT_RELAY_ENDPOINT", found.endpoint)
        yield found


@pytest.fixture
def own(comm_home: Path) -> Iterator[ScriptedDaemon]:
    """Let this box's own daemon answer, where daemons listen."""
    del comm_home
    with ScriptedDaemon(Path(os.environ["XDG_RUNTIME_DIR"], "sot", "sessions", "sot.sock"), {"comm.file": OK}) as found:
        yield found


def home_with(path: Path, *, appends: bool = True, **agents: object) -> CommHome:
    """Return a comm home with these entries, whose lock manager is this box's own if it `appends`."""
    home = mail_home(path, procs=None if appends else MACHINE_WITHOUT_ID)
    (path / "registry.json").write_text(json.dumps({"protocol_version": 1, "agents": agents}))
    return home


def live() -> dict[str, object]:
    return {"host": "box", "last_seen": format_timestamp(SystemClock().now() - 60)}


def send(home: CommHome, to: str = "h", msg: str = "hi", *, broadcast: bool = False) -> SendSuccess | SendFailure:
    return routes.send_message(home, "me", "repo", to, msg, broadcast=broadcast)


def told(peer: ScriptedDaemon, home: CommHome, answer: object) -> str:
    """Return the one result when the peer answers so."""
    peer.answers["comm.file"] = answer
    return send(home).message


# -- the routes -------------------------------------------------------------------------------------------------------


def test_send_to_a_handle_not_in_the_folder_makes_one_request_to_the_hub(
    comm_home: Path, hub: ScriptedDaemon, own: ScriptedDaemon
) -> None:
    """DEL-11, RT2-01: mail for a handle that is not registered here takes a single `comm.file` round trip to the
    hub."""
    home = home_with(comm_home)
    assert send(home) == SendSuccess("filed -> @h", by_daemon=True)
    assert hub.requests == [("comm.file", {"from": "me", "to": "h", "text": "hi", "broadcast": False})]
    assert not own.requests
    assert not list(Path(home.inbox_folder).iterdir())


def test_send_asks_no_daemon_if_the_folder_lists_the_handle_and_it_may_append(
    comm_home: Path, hub: ScriptedDaemon, own: ScriptedDaemon
) -> None:
    """DEL-11: the route depends on whether the receiver is in the local registry."""
    home = home_with(comm_home, h=live())
    assert send(home) == SendSuccess("filed -> @h")
    assert Path(home.inbox_path("h")).exists()
    assert not hub.requests + own.requests


def test_send_hands_the_line_to_its_own_daemon_if_the_lock_manager_differs(
    comm_home: Path, hub: ScriptedDaemon, own: ScriptedDaemon
) -> None:
    """RT1-20: a sender that may not append asks the local daemon, or the hub if there is none."""
    home = home_with(comm_home, appends=False, h=live())
    assert send(home, broadcast=True) == SendSuccess("filed -> @h", by_daemon=True)
    assert own.requests == [("comm.file", {"from": "me", "to": "h", "text": "hi", "broadcast": True})]
    assert not hub.requests
    assert not Path(home.inbox_path("h")).exists()


def test_send_asks_the_hub_if_the_lock_manager_differs_and_no_own_daemon_runs(
    comm_home: Path, hub: ScriptedDaemon
) -> None:
    home = home_with(comm_home, appends=False, h=live())
    assert send(home) == SendSuccess("filed -> @h", by_daemon=True)
    assert hub.ops() == ["comm.file"]


@pytest.mark.parametrize("answer", [None, {"error": "unknown op: comm.file"}])
def test_send_tries_no_second_route_if_its_own_daemon_does_not_file(
    comm_home: Path, hub: ScriptedDaemon, own: ScriptedDaemon, monkeypatch: pytest.MonkeyPatch, answer: object
) -> None:
    """RT1-21: if the chosen daemon is silent or too old for `comm.file`, the send fails with no fallback."""
    monkeypatch.setenv("SOT_INBOX_LOCK_WAIT_SECS", "0")
    home = home_with(comm_home, appends=False, h=live()).replace(clock=SystemClock() if answer else Late(2.9))
    why = "unknown op: comm.file" if answer else f"the daemon did not answer at {own.endpoint}"
    assert told(own, home, answer) == f"FAILED -> @h: {why}"
    assert not hub.requests
    assert not Path(home.inbox_path("h")).exists()


def test_send_asks_no_daemon_if_the_receiver_is_not_live(
    comm_home: Path, hub: ScriptedDaemon, own: ScriptedDaemon
) -> None:
    """LVC-01: a stale receiver is refused before any daemon is contacted."""
    home = home_with(comm_home, appends=False, h={"host": "box", "last_seen": "2020-01-01T00:00:00Z"})
    assert send(home) == SendFailure("FAILED -> @h: no live session holds @h")
    assert not hub.requests + own.requests


def test_each_route_of_a_send_says_when_nobody_can_be_asked(comm_home: Path) -> None:
    """RES-09: without a daemon, both routes fail, each with its own message."""
    home = home_with(comm_home, appends=False, h=live())
    assert send(home) == SendFailure(f"FAILED -> @h: {NO_LOCK_HERE}")
    assert send(home, "x").message.startswith("FAILED -> @x: no sotd daemon found; ")
    assert send(home, "x") == SendFailure(f"FAILED -> @x: {NO_DAEMON}")


def test_send_uses_no_fallback_if_the_given_endpoint_cannot_be_dialled(
    comm_home: Path, own: ScriptedDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOT_SPAWN_ENDPOINT", "tcp:1:2")
    home = home_with(comm_home, appends=False, h=live())
    note = "comm-lib: discarding an endpoint this version cannot dial: tcp:1:2"
    assert send(home) == SendFailure(f"FAILED -> @h: {NO_LOCK_HERE}", note)
    assert not own.requests


# -- the one result ---------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "sentence",
    [
        "no box knows that handle: h",
        "no live session holds @h",
        'not a handle: "h"',
        "the append failed: No space left on device",
        "the inbox lock for @h was held for 2s — nothing was appended",
        "unknown op: comm.file",
        "no linked box knows that handle: h; not linked: desk",
        "the daemon on desk did not answer within 3s; @h may still be filed",
        "the hub did not answer at ssh:atlas: Permission denied",
    ],
)
def test_result_gives_the_daemons_sentence_as_the_reason(comm_home: Path, hub: ScriptedDaemon, sentence: str) -> None:
    """RES-03: the daemon's reason for a refusal reaches the sender unchanged."""
    home = home_with(comm_home)
    assert told(hub, home, {"error": sentence, "code": "file_failed"}) == f"FAILED -> @h: {sentence}"
    assert told(hub, home, {"ok": True, "error": sentence}) == f"FAILED -> @h: {sentence}"


def test_result_is_not_filed_if_the_daemon_says_neither_ok_nor_error(comm_home: Path, hub: ScriptedDaemon) -> None:
    home = home_with(comm_home)
    for answer in ({}, {"ok": False}, {"ok": 1}, {"ok": "true"}):
        said = json.dumps(answer, separators=(",", ":"))
        assert told(hub, home, answer) == f"FAILED -> @h: the daemon answered neither ok nor a refusal: {said}"


def test_result_of_a_refused_hello_has_the_daemons_own_words(comm_home: Path, hub: ScriptedDaemon) -> None:
    """RES-03: if the only reply is a refused hello, the sender sees `hello refused:` and the daemon's reason."""
    home = home_with(comm_home)
    hub.closes_at_hello = True
    hub.hello = TWO_ACCOUNTS
    assert send(home) == SendFailure("FAILED -> @h: hello refused: this host has said hello as two OS accounts")
    hub.hello = MISMATCH
    assert send(home) == SendFailure(
        "FAILED -> @h: hello refused: protocol mismatch: backend 0.6.1 (protocol 2) vs frontend comm (protocol 3) — "
        "update the older side"
    )


def test_answer_counts_if_an_older_daemon_refuses_the_protocol_but_still_answers(
    comm_home: Path, hub: ScriptedDaemon
) -> None:
    """RES-03: an old daemon may reject the protocol version yet serve the request; its reply then counts."""
    home = home_with(comm_home)
    hub.hello = MISMATCH
    assert send(home) == SendSuccess("filed -> @h", by_daemon=True)
    assert told(hub, home, {"error": "unknown op: comm.file"}) == "FAILED -> @h: unknown op: comm.file"


def test_result_without_an_answer_names_the_endpoint_and_the_transport_error(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RES-03: when no reply comes, the failure names the endpoint and adds any stderr from the transport."""
    home = home_with(comm_home)
    path = comm_home.parent / "gone.sock"
    monkeypatch.setenv("SOT_RELAY_ENDPOINT", f"unix:{path}")
    why = f"the daemon did not answer at unix:{path}: {path}: {NOT_LISTENING}"
    assert send(home) == SendFailure(f"FAILED -> @h: {why}")


def test_answer_counts_even_if_the_transport_ends_with_an_error(
    comm_home: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """RES-06: once a reply has arrived, the transport's exit code and stderr are ignored."""
    folder = comm_home.parent / "bin"
    folder.mkdir()
    program = folder / "ssh"
    answer = line("res", "comm.file", OK).decode().strip()
    program.write_text(f"#!/bin/sh\necho 'a fault' >&2\nhead -n 2 >/dev/null\necho '{answer}'\nexit 255\n")
    program.chmod(0o700)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")
    monkeypatch.setenv("SOT_RELAY_ENDPOINT", "ssh:atlas")
    assert send(home_with(comm_home)) == SendSuccess("filed -> @h", by_daemon=True)
    program.write_text("#!/bin/sh\n[ \"$2\" = -o ] && echo 'a fault' >&2\nexit 255\n")
    assert send(home_with(comm_home)) == SendFailure("FAILED -> @h: the daemon did not answer at ssh:atlas: a fault")


@pytest.mark.parametrize(
    ("said", "after", "filed"),
    [({}, 4.0, True), ({}, 5.0, False), ({"SOT_INBOX_LOCK_WAIT_SECS": "60"}, 33.0, True),
     ({"SOT_INBOX_LOCK_WAIT_SECS": "60"}, 63.0, False), ({"SOT_SEND_TIMEOUT": "60"}, 5.0, False)],
)  # fmt: skip
def test_send_waits_at_most_five_seconds_for_the_answer(
    comm_home: Path,
    hub: ScriptedDaemon,
    monkeypatch: pytest.MonkeyPatch,
    said: dict[str, str],
    after: float,
    filed: bool,
) -> None:
    """RES-07: a sender waits 3 s longer than the lock wait, which makes 5 s by default."""
    for name, value in said.items():
        monkeypatch.setenv(name, value)
    home = home_with(comm_home).replace(clock=Late(after))
    failed = SendFailure(f"FAILED -> @h: the daemon did not answer at {hub.endpoint}")
    assert send(home) == (SendSuccess("filed -> @h", by_daemon=True) if filed else failed)


def test_answer_is_found_after_earlier_events(comm_home: Path, hub: ScriptedDaemon) -> None:
    hub.between_replies = line("evt", "workspace.changed", EVENT, number=0) * 50
    assert send(home_with(comm_home)) == SendSuccess("filed -> @h", by_daemon=True)


def test_partial_answer_counts_as_none(comm_home: Path, hub: ScriptedDaemon) -> None:
    hub.reply_byte_limit = 40
    assert send(home_with(comm_home)) == SendFailure(f"FAILED -> @h: the daemon did not answer at {hub.endpoint}")


def test_message_longer_than_a_frame_is_never_sent(comm_home: Path, hub: ScriptedDaemon) -> None:
    found = send(home_with(comm_home), msg="x" * (1 << 20))
    assert found.message.startswith("FAILED -> @h: frame envelope is ")
    assert found.message.endswith(" bytes; cap is 1048576")
    assert not hub.received_bytes


# -- the verbs --------------------------------------------------------------------------------------------------------


@pytest.fixture
def session(comm_home: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Join as @me, outside any row; return the project."""
    project = comm_home.parent / "alpha"
    project.mkdir()
    monkeypatch.chdir(project)
    assert dispatch.main(["join", "--name", "me"]) == 0
    return project


@pytest.mark.parametrize("verb", [["send"], ["relay", "send"]])
@pytest.mark.usefixtures("session")
def test_both_verbs_reach_the_hub_and_print_the_same_result(
    hub: ScriptedDaemon, verb: list[str], capfd: pytest.CaptureFixture[str]
) -> None:
    """VRB-09: both verbs reach any receiver. The result is indented only after a direct append."""
    capfd.readouterr()
    assert dispatch.main([*verb, "@far", "numbers", "please"]) == 0
    assert capfd.readouterr() == ("filed -> @far\n", "")
    assert hub.requests[-1][1]["text"] == "numbers please"
    hub.answers["comm.file"] = {"error": "no box knows that handle: far", "code": "not_here"}
    assert dispatch.main([*verb, "@far", "x"]) == 1
    assert capfd.readouterr() == ("", "FAILED -> @far: no box knows that handle: far\n")


def hello_of(peer: ScriptedDaemon) -> dict[str, Any]:
    found: dict[str, Any] = json.loads(peer.received_bytes[-1].splitlines()[0])["payload"]
    return found


@pytest.mark.usefixtures("session")
def test_hello_of_a_sending_session_names_the_handle_and_the_machine(
    hub: ScriptedDaemon, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SOT_SELF_HOST", "Atlas")
    monkeypatch.setenv("SOT_COMM_SELF_FILE", f"{os.environ['HOME']}/self.txt")
    assert dispatch.main(["join", "--name", "me2"]) == 0
    assert dispatch.main(["send", "@far", "x"]) == 0
    said = hello_of(hub)
    assert (said["name"], said["host"], said["role"]) == ("me2", "Atlas", "cli")
