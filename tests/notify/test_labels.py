"""Session labels, with real files and real programs."""

import errno
import json
import os
import stat
import subprocess
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import astuple

from sot_tui.base.clock import SystemClock
from sot_tui.comm.home import CommHome, get_current_comm_home
from sot_tui.notify import delivery, labels
from sot_tui.notify.composer import SummaryCommandRunner, make_push_text_generator
from sot_tui.notify.decide import GeneratedPushText, PushNotification
from sot_tui.notify.decision_log import PushSendResult
from sot_tui.notify.delivery import PushDeliveryContext
from sot_tui.notify.event import NotifyEvent
from sot_tui.notify.labels import SessionLabelStore, SessionLabelStoreError, SessionLabelUpdatePlan, hash_string_pair
from sot_tui.notify.socket_lines import NotifyRequestFrame
from tests.notify.sample_events import IDLE, PERMISSION_REQUEST, PI_TURN, SESSION_END, STOP, write_summary_program
from tests.notify.stand_ins import home
from tests.protocol.faults.disks import FailingDisk, record_steps
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.forking import preloaded

__all__ = ["home"]

SESSION = "f3d5320affd09a091f10bbc85136562744735bca7b9fd988fd7ccc1d86d38004.json"
MATERIAL = "37e89435e7ee0cd6b5c61248eece6af72d8f847cd536ed653f0ac75f2463f819"
LABEL = "Fix the parser"


@pytest.fixture
def base(tmp_path: Path) -> Path:
    return tmp_path / "state" / "base"


@pytest.fixture
def store(base: Path) -> SessionLabelStore:
    return SessionLabelStore(get_current_comm_home(), str(base))


def turn(number: int, event: NotifyEvent = PI_TURN) -> NotifyEvent:
    """Return the completion of an exchange, with words of its own."""
    return event.replace(completion_id=f"c{number}", user=f"question {number}")


def file_of(base: Path) -> Path:
    return base / labels.FOLDER / SESSION


def kept(base: Path) -> dict[str, Any]:
    said: dict[str, Any] = json.loads(file_of(base).read_text(encoding="utf-8"))
    return said


def named(store: SessionLabelStore, event: NotifyEvent = PI_TURN) -> None:
    """Give the event's session its name, as its first exchange."""
    plan = store.count_turn_and_plan_label_update(event)
    assert plan.refresh
    assert store.save_generated_label(plan, LABEL) == LABEL


def seen(folder: Path) -> dict[str, tuple[object, ...]]:
    """Return everything below a folder, as it would show any touch."""
    found: dict[str, tuple[object, ...]] = {}
    for path in sorted(folder.rglob("*")):
        how = path.lstat()
        data = path.read_bytes() if stat.S_ISREG(how.st_mode) else b""
        found[str(path)] = (how.st_ino, how.st_mode, how.st_mtime_ns, data)
    return found


# -- what is kept -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("pair", "name"),
    [
        (("pi", "session-1"), SESSION.removesuffix(".json")),
        (("claude-code", "session-1"), "1e7c3acecf2820696d309018a342a85a59c9398f9204e33b849d352026b967f9"),
        (("user", "assistant"), MATERIAL),
        (("", ""), "374708fff7719dd5979ec875d56cd2286f6d3cf7ec317a3b25632aab28ec37bb"),
        (("ab", ""), "5275cd81a7ab85c7219cbe049231f08aab0913631cfd098890af6791862ef41e"),
    ],
)
def test_hash_of_a_pair_matches_the_reference(pair: tuple[str, str], name: str) -> None:
    assert hash_string_pair(*pair) == name


def test_first_completion_writes_a_private_record_with_nine_keys(base: Path, store: SessionLabelStore) -> None:
    plan = store.count_turn_and_plan_label_update(PI_TURN)
    assert (plan.label, plan.refresh) == ("", True)
    planned = {
        "version": 1,
        "harness": "pi",
        "session": "session-1",
        "label": "",
        "source_generation": 1,
        "latest_completion_id": "completion-1",
        "exchange_count": 1,
        "last_successful_refresh_exchange": 0,
        "last_attempted_material_fingerprint": MATERIAL,
    }
    assert kept(base) == planned
    assert list(kept(base)) == list(planned)
    assert store.save_generated_label(plan, LABEL) == LABEL
    assert kept(base) == {**planned, "label": LABEL, "last_successful_refresh_exchange": 1}
    assert stat.S_IMODE(file_of(base).stat().st_mode) == 0o600
    assert {stat.S_IMODE(path.stat().st_mode) for path in (base, base / labels.FOLDER)} == {0o700}
    assert os.listdir(base / labels.FOLDER) == [SESSION]


def test_label_omitted_from_the_answer_is_kept_and_counts_as_refreshed(base: Path, store: SessionLabelStore) -> None:
    named(store)
    plans = [store.count_turn_and_plan_label_update(turn(number)) for number in range(2, 6)]
    assert [plan.refresh for plan in plans] == [False, False, False, True]
    assert store.save_generated_label(plans[-1], "") == LABEL
    assert (kept(base)["label"], kept(base)["last_successful_refresh_exchange"]) == (LABEL, 5)


@pytest.mark.guard
@pytest.mark.parametrize("owners", [(1,), (0, 1)], ids=["folder", "file"])
def test_label_is_not_read_from_another_users_folder_or_file(home, monkeypatch, owners):
    store = labels.SessionLabelStore(home, home.path)
    uid = os.getuid()
    store.count_turn_and_plan_label_update(STOP)
    offsets = iter(owners)
    monkeypatch.setattr(os, "getuid", lambda: uid + next(offsets, 0))
    with pytest.raises(labels.SessionLabelStoreError):
        store.get_label(STOP)


def test_repeated_completion_requests_and_writes_nothing(base: Path, store: SessionLabelStore) -> None:
    named(store)
    before = seen(base)
    assert astuple(store.count_turn_and_plan_label_update(PI_TURN))[:2] == (LABEL, False)
    assert seen(base) == before


def test_failed_attempt_is_retried_for_a_different_text_but_not_for_the_same(
    base: Path, store: SessionLabelStore
) -> None:
    assert store.count_turn_and_plan_label_update(turn(1)).refresh
    assert not store.count_turn_and_plan_label_update(turn(2).replace(user="question 1")).refresh
    assert store.count_turn_and_plan_label_update(turn(3)).refresh
    assert (kept(base)["exchange_count"], kept(base)["label"]) == (3, "")


def test_text_that_was_never_tried_is_tried_even_if_an_earlier_exchange_had_it(
    store: SessionLabelStore,
) -> None:
    named(store, turn(1))
    for number in (2, 3, 4):
        assert not store.count_turn_and_plan_label_update(turn(number)).refresh
    assert store.count_turn_and_plan_label_update(turn(5).replace(user="question 4")).refresh


def test_full_counter_makes_the_label_unavailable_and_writes_nothing(base: Path, store: SessionLabelStore) -> None:
    named(store)
    full = {**kept(base), "source_generation": labels.MAX_COUNTER, "exchange_count": labels.MAX_COUNTER}
    file_of(base).write_text(json.dumps(full))
    before = seen(base)
    with pytest.raises(SessionLabelStoreError):
        store.count_turn_and_plan_label_update(turn(2))
    assert seen(base) == before
    assert labels.read_label_record(get_current_comm_home(), str(base), "pi", "session-1") is not None


def test_stale_finish_leaves_the_record_alone_but_its_push_gets_the_label(base: Path, store: SessionLabelStore) -> None:
    first = store.count_turn_and_plan_label_update(turn(1))
    store.count_turn_and_plan_label_update(turn(2))
    before = seen(base)
    assert store.save_generated_label(first, LABEL) == LABEL
    assert seen(base) == before


@pytest.mark.parametrize(
    "spoil",
    [
        {"version": 2},
        {"version": True},
        {"harness": "claude-code"},
        {"session": "other"},
        {"label": ""},
        {"label": "Two words"},
        {"label": None},
        {"source_generation": 2},
        {"source_generation": 0, "exchange_count": 0, "label": "", "last_successful_refresh_exchange": 0},
        {"source_generation": 1.0},
        {"source_generation": 2**64, "exchange_count": 2**64},
        {"last_successful_refresh_exchange": 2},
        {"last_successful_refresh_exchange": 0},
        {"last_successful_refresh_exchange": -1},
        {"latest_completion_id": ""},
        {"latest_completion_id": "a\nb"},
        {"last_attempted_material_fingerprint": MATERIAL.upper()},
        {"last_attempted_material_fingerprint": MATERIAL[1:]},
        {"more": 1},
    ],
)
def test_record_in_an_unexpected_format_is_unavailable_and_left_unchanged(
    base: Path, store: SessionLabelStore, spoil: dict[str, object]
) -> None:
    named(store)
    file_of(base).write_text(json.dumps({**kept(base), **spoil}))
    unavailable(base, store)


@pytest.mark.parametrize(
    "spoil",
    [
        lambda said: said[:-1],
        lambda said: said + said,
        lambda said: said.replace(b'"label"', b'"label":"x","label"'),
        lambda said: said.replace(LABEL.encode(), b"Fix the \\ud800"),
        lambda said: said.replace(LABEL.encode(), b"Fix the \xff"),
        lambda _: b"",
        lambda said: said.ljust(labels.MAX_FILE_BYTES + 1),
    ],
)
def test_record_with_invalid_bytes_is_unavailable_and_left_unchanged(
    base: Path, store: SessionLabelStore, spoil: Callable[[bytes], bytes]
) -> None:
    named(store)
    file_of(base).write_bytes(spoil(file_of(base).read_bytes()))
    unavailable(base, store)


def unavailable(base: Path, store: SessionLabelStore) -> None:
    """See that nobody reads or writes the labels, and that all stays as it is."""
    before = seen(base.parent)
    for act in (lambda: store.count_turn_and_plan_label_update(turn(2)), lambda: store.get_label(PI_TURN)):
        with pytest.raises(SessionLabelStoreError):
            act()
    assert seen(base.parent) == before


@pytest.mark.parametrize("spoil", ["open folder", "linked folder", "linked file", "open file", "folder", "linked base"])
def test_store_that_is_not_private_is_unavailable_and_left_unchanged(
    base: Path, store: SessionLabelStore, spoil: str
) -> None:
    named(store)
    folder = base / labels.FOLDER
    file = file_of(base)
    aside = base.parent / "aside"
    match spoil:
        case "open folder":
            folder.chmod(0o755)
        case "open file":
            file.chmod(0o644)
        case "folder":
            file.unlink()
            file.mkdir()
        case _:
            place = {"linked folder": folder, "linked file": file, "linked base": base}[spoil]
            place.rename(aside)
            place.symlink_to(aside)
    unavailable(base, store)


def test_any_failed_disk_step_leaves_the_label_unavailable_or_the_record_whole(base: Path) -> None:
    def act(disk: Any) -> None:
        named(SessionLabelStore(CommHome(get_current_comm_home().path, disk=disk), str(base)))

    def clean() -> None:
        subprocess.run(["rm", "-rf", str(base.parent)], check=True)

    steps = record_steps(act)
    clean()
    order = [step.name for step in steps]
    assert order.index("flush") < order.index("rename") < order.index("flush_folder")
    for step in range(1, len(steps) + 1):
        with suppress(SessionLabelStoreError):
            act(FailingDisk(step, errno.EIO))
        if file_of(base).exists():
            assert kept(base)["label"] in {"", LABEL}
            assert (
                not SessionLabelStore(get_current_comm_home(), str(base))
                .count_turn_and_plan_label_update(PI_TURN)
                .refresh
            )  # it stands, and is sound
        clean()


# -- with a program that composes -------------------------------------------------------------------------------------


class Pushes:
    """What a daemon pushes and logs, with a real program that composes."""

    def __init__(self, base: Path, folder: Path, code: str) -> None:
        self.requests = folder / "requests"
        head = f"line = sys.stdin.buffer.read()\nopen({str(self.requests)!r}, 'ab').write(line)\n"
        head += "import json\nasked = json.loads(line)['label']\n"
        self.base = base
        self.sent: list[PushNotification] = []
        composer = SummaryCommandRunner(write_summary_program(folder, head + code), os.environ, SystemClock(), 30)
        words = make_push_text_generator(composer, SessionLabelStore(get_current_comm_home(), str(base)))
        self.channel = PushDeliveryContext(get_current_comm_home(), str(base), "earth", self.send, print, print, words)

    def send(self, notice: PushNotification) -> PushSendResult:
        self.sent.append(notice)
        return PushSendResult(delivered=True)

    def tell(self, event: NotifyEvent) -> tuple[str, str, dict[str, str]]:
        """Return title and body of the push, and what the log says of it."""
        delivery.push_and_log_event(self.channel, NotifyRequestFrame(event, "earth:3"))
        log = (self.base / "notify-decisions.jsonl").read_text(encoding="utf-8").splitlines()
        return self.sent[-1].title, self.sent[-1].body, json.loads(log[-1])

    @property
    def asked(self) -> list[dict[str, object]]:
        return [json.loads(line)["label"] for line in self.requests.read_text(encoding="utf-8").splitlines()]


ANSWERING = """
answer = {"version": 1, "ok": True, "body": "It is done."}
if asked["refresh"]:
    answer["label"] = "Name given " + str(len(open(REQUESTS).readlines()))
print(json.dumps(answer))
"""


@pytest.fixture
def pushes(base: Path, tmp_path: Path) -> Pushes:
    return Pushes(base, tmp_path, ANSWERING.replace("REQUESTS", repr(str(tmp_path / "requests"))))


@pytest.mark.slow
def test_label_is_requested_at_exchanges_one_five_and_nine(pushes: Pushes) -> None:
    """NFA-07: the composer never gets a second try at a completion."""
    titles = [pushes.tell(turn(number))[0] for number in range(1, 10)]
    assert len(pushes.asked) == 9
    assert [number for number, asked in enumerate(pushes.asked, 1) if asked["refresh"]] == [1, 5, 9]
    assert [asked["current"] for asked in pushes.asked] == ["", *["Name given 1"] * 4, *["Name given 5"] * 4]
    assert titles == [f"Name given {number} · earth:3" for number in (1, 1, 1, 1, 5, 5, 5, 5, 9)]


def test_input_event_uses_the_session_label_as_its_title_and_leaves_the_file_alone(base: Path, pushes: Pushes) -> None:
    pushes.tell(STOP)
    before = seen(base / labels.FOLDER)
    title, body, entry = pushes.tell(PERMISSION_REQUEST)
    assert (title, body, entry["reason"]) == ("Name given 1 · earth:3", "Allow it?", "permission prompt")
    assert pushes.tell(PERMISSION_REQUEST.replace(notification_type="agent_needs_input"))[0] == "Name given 1 · earth"
    assert pushes.tell(PERMISSION_REQUEST.replace(session_id="other"))[0] == "project · earth:3"
    assert pushes.tell(PERMISSION_REQUEST.replace(session_id=""))[0] == "project · earth:3"
    assert seen(base / labels.FOLDER) == before
    assert len(pushes.asked) == 1


def test_push_goes_without_a_label_if_the_store_is_not_private_and_the_log_says_so(base: Path, pushes: Pushes) -> None:
    (base / labels.FOLDER).mkdir(parents=True)
    (base / labels.FOLDER).chmod(0o755)
    title, body, entry = pushes.tell(PI_TURN)
    assert (title, body) == ("project · earth:3", "It is done.")
    assert entry["reason"] == "root completion (labels unavailable) (enriched)"
    assert (entry["composition_outcome"], entry["composition_error"]) == ("composed", "labels unavailable")
    assert pushes.asked == [{"current": "", "refresh": False}]
    assert pushes.tell(PERMISSION_REQUEST)[2]["reason"] == "permission prompt (labels unavailable)"
    assert pushes.tell(PERMISSION_REQUEST.replace(session_id=""))[2]["reason"] == "permission prompt"
    assert os.listdir(base / labels.FOLDER) == []


def test_push_uses_the_previous_label_if_the_new_one_cannot_be_saved(base: Path, tmp_path: Path) -> None:
    spoil = f"import shutil\nos.chmod({str(base / labels.FOLDER)!r}, 0o755)\n"
    answer = "print(json.dumps({'version': 1, 'ok': True, 'body': 'b', 'label': 'One two three'}))"
    title, body, entry = Pushes(base, tmp_path, spoil + answer).tell(PI_TURN)
    assert (title, body) == ("project · earth:3", "b")
    assert entry["reason"] == "root completion (labels unavailable) (enriched)"


@pytest.mark.parametrize("code", ["sys.exit(1)", "print(json.dumps({'version': 1, 'ok': True, 'body': 'b'}))"])
def test_project_is_the_title_until_the_program_gives_a_label(base: Path, tmp_path: Path, code: str) -> None:
    title, body, entry = Pushes(base, tmp_path, code).tell(PI_TURN)
    assert (title, body) == ("project · earth:3", "assistant")
    assert entry["reason"] == "root completion (enrichment failed: invalid helper protocol)"
    assert kept(base)["label"] == ""


@pytest.mark.parametrize(
    "event",
    [
        SESSION_END,
        IDLE,
        PERMISSION_REQUEST,
        STOP.replace(agent_id="a"),
        STOP.replace(goal_active=True),
        PI_TURN.replace(completion_id=""),
        PI_TURN.replace(session_id=""),
    ],
)
def test_no_label_folder_is_created_if_no_completion_is_composed(
    base: Path, pushes: Pushes, event: NotifyEvent
) -> None:
    delivery.push_and_log_event(pushes.channel, NotifyRequestFrame(event, ""))
    delivery.push_and_log_event(pushes.channel, NotifyRequestFrame(PI_TURN, "", dry_run=True))
    assert not (base / labels.FOLDER).exists()
    assert not pushes.requests.exists()


def test_existing_label_still_shows_if_no_composer_can_run(base: Path, store: SessionLabelStore) -> None:
    named(store)
    before = seen(base)
    assert make_push_text_generator(None, store)(turn(2)) == GeneratedPushText(LABEL, error="invalid configuration")
    assert seen(base) == before
    with pytest.raises(SessionLabelStoreError):
        store.save_generated_label(SessionLabelUpdatePlan(), LABEL)


# -- the command ------------------------------------------------------------------------------------------------------


def metadata(*words: str) -> tuple[int, bytes, bytes]:
    ran = preloaded.run(
        [COMMAND, "session-metadata", *words], capture_output=True, check=False, timeout=60, stdin=subprocess.DEVNULL
    )
    return ran.returncode, ran.stdout, ran.stderr


@pytest.mark.e2e
def test_metadata_of_an_unknown_session_is_missing_and_creates_nothing(short_tmp_path: Path) -> None:
    before = seen(short_tmp_path)
    said = (
        b'{"version":1,"status":"missing","harness":"pi","session_id":"session-1","label":"","completion_id":"",'
        b'"source_generation":"0","label_generation":"0"}\n'
    )
    assert metadata("--harness", "pi", "--session-id=session-1") == (0, said, b"")
    assert metadata("--harness=pi", "--session-id", "session-1", "--state-base", f"{short_tmp_path}/none") == (
        0,
        said,
        b"",
    )
    assert seen(short_tmp_path) == before


@pytest.mark.e2e
@pytest.mark.guard
def test_metadata_with_a_record_is_known_or_unavailable_and_changes_nothing(
    base: Path, store: SessionLabelStore
) -> None:
    named(store)
    store.count_turn_and_plan_label_update(turn(2))
    words = ("--harness", "pi", "--session-id", "session-1", "--state-base", str(base))
    before = seen(base)
    code, out, err = metadata(*words)
    assert (code, err) == (0, b"")
    assert json.loads(out) == {
        "version": 1,
        "status": "known",
        "harness": "pi",
        "session_id": "session-1",
        "label": LABEL,
        "completion_id": "c2",
        "source_generation": "2",
        "label_generation": "1",
    }
    file_of(base).chmod(0o644)
    code, out, err = metadata(*words)
    assert (code, json.loads(out)["status"], json.loads(out)["source_generation"]) == (0, "unavailable", "0")
    file_of(base).chmod(0o600)
    assert {path: how[-2:] for path, how in seen(base).items()} == {path: how[-2:] for path, how in before.items()}


@pytest.mark.e2e
@pytest.mark.parametrize(
    "words",
    [
        [],
        ["--harness", "pi"],
        ["--session-id", "s"],
        ["--harness", "codex", "--session-id", "s"],
        ["--harness", "pi", "--session-id", ""],
        ["--harness", "pi", "--session-id", "s" * 257],
        ["--harness", "pi", "--session-id", "a\nb"],
        ["--harness", "pi", "--harness", "pi", "--session-id", "s"],
        ["--harness", "pi", "--session-id", "s", "more"],
        ["--harness", "pi", "--session-id"],
    ],
)
@pytest.mark.guard
def test_invalid_metadata_request_is_reported_in_one_line(words: list[str]) -> None:
    assert metadata(*words) == (2, b'{"version":1,"status":"invalid_request"}\n', b"")
