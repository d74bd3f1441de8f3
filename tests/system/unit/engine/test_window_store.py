"""What is kept for the person: private, bounded, no stranger's mark, never half a draft, nothing in the comm home."""

import errno
import json
import os
import stat
from copy import replace
from pathlib import Path

import pytest

from sot_tui.base import json_file
from sot_tui.base.disk import Disk
from sot_tui.comm.home import CommHome
from sot_tui.engine.client import EditorTempFile, InboxMessage, MessageBody, MessageKind, SavedDraft, SavedDraftList
from sot_tui.engine.mail import user_store
from sot_tui.engine.mail.user_store import UserMailStore
from tests.prompts.prompt_scene import FillingDisk
from tests.protocol.faults.disks import Crash, CrashingDisk, FailingDisk, record_steps
from tests.support.fake_system import EPOCH, FakeMachine, JumpingClock
from tests.support.screens.fleets import inbox_message

LETTER = InboxMessage(3, MessageKind.DIRECTED, "anna", "me", "r", "hello", "", read=True, inbox="me", mark="7-5")
DRAFT = SavedDraft("to:anna", "anna", "half a\nmessage \u2028\x1b", "hello", "FAILED -> @anna: no", left=("a", "b"))
PLAIN_DRAFT = SavedDraft("to:api", "api", "my words")
MESSAGE = inbox_message(1, "anna", "hello", 0)


def store(folder: Path, home: CommHome | None = None) -> UserMailStore:
    return UserMailStore(home or CommHome(str(folder / "comm")), str(folder / "state" / "sot" / "tui"))


def entries(folder: Path) -> list[Path]:
    return sorted(folder.rglob("*"))


# -- marks


def test_mark_applies_now_and_after_a_restart(tmp_path: Path) -> None:
    here = store(tmp_path)
    assert not here.is_message_opened("me", 3, "7-5")
    assert here.mark_message_opened(LETTER) == ""
    assert here.mark_message_opened(LETTER) == ""
    for seen in (here, store(tmp_path)):
        assert seen.is_message_opened("me", 3, "7-5")
    assert len(next((tmp_path / "state/sot/tui").glob("*/opened")).read_text().splitlines()) == 1


@pytest.mark.parametrize("stranger", [("me", 3, "8-5"), ("me", 4, "7-5"), ("you", 3, "7-5")])
def test_mark_does_not_apply_to_another_line_in_the_same_place(tmp_path: Path, stranger: tuple[str, int, str]) -> None:
    """A cut-back or a new inbox has other lines under the same numbers."""
    store(tmp_path).mark_message_opened(LETTER)
    assert not store(tmp_path).is_message_opened(*stranger)


def test_mark_from_another_comm_home_does_not_apply(tmp_path: Path) -> None:
    store(tmp_path).mark_message_opened(LETTER)
    assert not store(tmp_path, CommHome(str(tmp_path / "other"))).is_message_opened("me", 3, "7-5")
    os.symlink(tmp_path / "comm", tmp_path / "link")
    assert store(tmp_path, CommHome(str(tmp_path / "link"))).is_message_opened("me", 3, "7-5")


def test_newest_marks_are_kept_if_there_are_too_many(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(user_store, "MARKS_LIMIT", 10)
    here = store(tmp_path)
    for line in range(1, 30):
        assert here.mark_message_opened(replace(LETTER, line=line)) == ""
    path = next((tmp_path / "state").rglob("opened"))
    assert len(path.read_text().splitlines()) < 21
    again = store(tmp_path)
    assert [line for line in range(1, 30) if again.is_message_opened("me", line, "7-5")] == list(range(20, 30))
    assert len(path.read_text().splitlines()) == 10


@pytest.mark.parametrize(
    "garbage", [b"me 3\n", b"me x 7-5\n", b"\xff\xfe\0\n\n", b"me 9" * 10, b"me " + b"9" * 5000 + b" 1-1\n"]
)
def test_garbage_in_the_marks_file_spoils_neither_good_lines_nor_new_ones(tmp_path: Path, garbage: bytes) -> None:
    store(tmp_path).mark_message_opened(LETTER)
    path = next((tmp_path / "state").rglob("opened"))
    path.write_bytes(path.read_bytes() + garbage)
    here = store(tmp_path)
    assert here.is_message_opened("me", 3, "7-5")
    here.mark_message_opened(replace(LETTER, line=9))
    assert store(tmp_path).is_message_opened("me", 9, "7-5")


@pytest.fixture
def open_store(tmp_path):
    machine = FakeMachine()
    return lambda home="comm": UserMailStore(
        CommHome(f"{tmp_path}/{home}", FillingDisk(), procs=machine.start()), f"{tmp_path}/tui"
    )


@pytest.mark.guard
def test_read_only_window_does_not_repair_the_marks_file(open_store):
    store = open_store()
    store.mark_message_opened(MESSAGE)
    marks = Path(store.folder, "opened")
    marks.write_text("cut off")
    store = open_store()
    store.read_only = True
    assert (store.is_message_opened("me", 1, "mark"), marks.read_text()) == (False, "cut off")


def test_mark_that_cannot_be_saved_is_reported_and_applies_for_now(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("no folder")
    here = store(tmp_path)
    assert here.mark_message_opened(LETTER) == "that this message was opened could not be kept: Not a directory"
    assert here.is_message_opened("me", 3, "7-5")


# -- drafts


def test_saved_draft_is_private_and_comes_back_whole(tmp_path: Path) -> None:
    os.umask(0o022)
    home = CommHome(str(tmp_path / "comm"), clock=JumpingClock())
    here = store(tmp_path, home)
    assert here.load_drafts() == SavedDraftList()
    assert here.save_draft(DRAFT) == ""
    assert here.save_draft(replace(DRAFT, slot="", text="second", to_all=True)) == ""
    assert here.save_draft(replace(DRAFT, text="changed")) == ""
    kept = store(tmp_path, home).load_drafts()
    assert kept.errors == ()
    assert [(draft.slot, draft.text, draft.to_all) for draft in kept.drafts] == [
        ("", "second", True),
        ("to:anna", "changed", False),
    ]
    assert {draft.at for draft in kept.drafts} == {"2026-05-28T20:26:40Z"}
    assert home.clock.now() == EPOCH
    for path in entries(tmp_path / "state"):
        assert stat.S_IMODE(path.stat().st_mode) == (0o700 if path.is_dir() else 0o600), path
    assert not (tmp_path / "comm").exists()
    assert next((tmp_path / "state").rglob("comm-home")).read_text() == f"{tmp_path / 'comm'}\n"


def test_deleted_draft_is_gone(tmp_path: Path) -> None:
    here = store(tmp_path)
    assert here.delete_draft("to:anna") == ""
    here.save_draft(DRAFT)
    assert here.delete_draft("to:anna") == ""
    assert here.load_drafts() == SavedDraftList()


def test_draft_with_odd_values_in_every_field_comes_back_unchanged(tmp_path: Path) -> None:
    odd = SavedDraft("../x\0/", "", "\ud800 \x00 漢\n" * 9, "\x1b[2J", "[/]", to_all=True, left=("", "b"), at="")
    here = store(tmp_path, CommHome(str(tmp_path / "comm"), clock=JumpingClock()))
    here.save_draft(replace(odd, text=odd.text.replace("\ud800", "?")))
    (back,) = here.load_drafts().drafts
    assert replace(back, at="") == replace(odd, text=odd.text.replace("\ud800", "?"))
    assert {path.parent.name for path in (tmp_path / "state").rglob("*.json")} == {"drafts"}


@pytest.mark.parametrize("garbage", [b"", b"{", b"[]", b'{"slot":"x"}', b'{"slot":1}', b"\xff"])
def test_corrupt_draft_file_is_named_and_left_alone(tmp_path: Path, garbage: bytes) -> None:
    here = store(tmp_path)
    here.save_draft(DRAFT)
    path = next((tmp_path / "state").rglob("*.json")).with_name("bad.json")
    path.write_bytes(garbage)
    kept = here.load_drafts()
    assert [draft.slot for draft in kept.drafts] == ["to:anna"]
    assert kept.errors == (f"{path} holds no draft that could be read; it is left alone",)
    assert path.read_bytes() == garbage


@pytest.mark.guard
def test_too_long_a_draft_or_too_many_drafts_are_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(user_store, "DRAFTS_LIMIT", 2)
    here = store(tmp_path)
    assert here.save_draft(replace(DRAFT, text="x" * 1_000_001)) == (
        "this draft is not kept: it is longer than 1000000 characters"
    )
    for slot in "abc":
        here.save_draft(replace(DRAFT, slot=slot))
    kept = here.load_drafts()
    assert len(kept.drafts) == 2
    assert "3 drafts; 2 of them are shown" in kept.errors[0]


def test_old_or_new_draft_survives_a_disk_failure_or_death_at_any_step(
    tmp_path: Path,
) -> None:
    """Never half a draft, and a draft is not lost by changing it."""
    new = replace(DRAFT, text="changed")

    def change(folder: Path, disk: Disk) -> str:
        here = store(folder)
        here._disk = disk
        return here.save_draft(new)

    def kept_after(disk: Disk, name: str) -> tuple[str, str]:
        folder = tmp_path / name
        folder.mkdir()
        store(folder).save_draft(DRAFT)
        try:
            said = change(folder, disk)
        except Crash:
            said = "died"
        (back,) = store(folder).load_drafts().drafts
        return said, back.text

    (tmp_path / "count").mkdir()
    store(tmp_path / "count").save_draft(DRAFT)
    steps = record_steps(lambda disk: change(tmp_path / "count", disk))
    assert any(step.name == "rename" for step in steps)
    texts = set()
    for at in range(1, len(steps) + 1):
        said, text = kept_after(FailingDisk(at, errno.ENOSPC), f"fails{at}")
        # Whatever is told, the truth: a change that was not kept is said, an old draft is never torn.
        assert text == ("changed" if not said else DRAFT.text), steps[at - 1]
        texts.add(kept_after(CrashingDisk(at), f"dies{at}")[1])
        texts.add(kept_after(CrashingDisk(at, part=9), f"torn{at}")[1])
    assert texts == {DRAFT.text, "changed"}


@pytest.mark.guard
@pytest.mark.parametrize("change", [{json_file.KEY: 99}, {"at": None}], ids=["newer", "not a draft"])
def test_unparsable_draft_file_is_reported_and_left_alone(open_store, change):
    store = open_store()
    store.save_draft(PLAIN_DRAFT)
    (file,) = Path(store.folder, "drafts").iterdir()
    stored = json.dumps(
        {key: value for key, value in (json.loads(file.read_text()) | change).items() if value is not None}
    )
    file.write_text(stored)
    assert "left alone" in store.load_drafts().errors[0]
    if json_file.KEY in change:
        assert all((store.save_draft(PLAIN_DRAFT), store.delete_draft(PLAIN_DRAFT.slot)))
    assert file.read_text() == stored


# -- sheets


def test_editor_file_is_private_and_comes_back_as_the_editor_left_it(tmp_path: Path) -> None:
    here = store(tmp_path)
    sheet = here.create_editor_file(b"as it was\n")
    path = tmp_path / "state" / os.path.relpath(sheet.path, tmp_path / "state")
    assert stat.S_IMODE(path.stat().st_mode) == 0o600
    assert stat.S_IMODE(path.parent.stat().st_mode) == 0o700
    path.with_name("message.txt~").write_text("what an editor leaves beside it")
    path.write_bytes("né\r\nw\n\n".encode())
    assert here.read_and_remove_editor_file(sheet).text == "né\nw\n"
    assert not path.parent.exists()


def test_removed_or_huge_editor_file_is_reported_and_nothing_is_lost(tmp_path: Path) -> None:
    here = store(tmp_path)
    sheet = here.create_editor_file(b"x")
    with open(sheet.path, "wb") as file:
        file.truncate(user_store.EDITOR_FILE_BYTES + 1)
    assert here.read_and_remove_editor_file(sheet).error.endswith(
        f"longer than 4194304 bytes; it stays in {sheet.path}"
    )
    assert os.path.exists(sheet.path)
    os.unlink(sheet.path)
    assert (
        here.read_and_remove_editor_file(sheet).error
        == f"what the editor wrote could not be read (No such file or directory): {sheet.path}"
    )


@pytest.mark.parametrize(
    "place", ["message.txt", "sheets/message.txt", "sheets/../message.txt", "sheets/1/../message.txt"]
)
def test_editor_file_from_outside_this_store_is_not_read_or_removed(tmp_path: Path, place: str) -> None:
    here = store(tmp_path)
    here.create_editor_file(b"x")
    path = f"{here.folder}/{place}"
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, "w") as file:
        file.write("mine")
    assert here.read_and_remove_editor_file(EditorTempFile(path)) == MessageBody(
        error=f"this is no sheet of this engine: {path}"
    )
    assert os.path.exists(path)


def test_editor_file_is_cleaned_up_only_once_its_dashboard_is_gone(tmp_path: Path) -> None:
    here = store(tmp_path)
    living = here.create_editor_file(b"mine")
    sheets = os.path.dirname(os.path.dirname(living.path))
    os.mkdir(f"{sheets}/999999999-1")
    with open(f"{sheets}/999999999-1/message.txt", "w") as file:
        file.write("a dead one's")
    store(tmp_path).create_editor_file(b"another")
    assert not os.path.exists(f"{sheets}/999999999-1")
    assert os.path.exists(living.path)


def test_lack_of_room_for_an_editor_file_is_reported(tmp_path: Path) -> None:
    (tmp_path / "state").write_text("no folder")
    assert store(tmp_path).create_editor_file(b"x") == EditorTempFile(
        error="there is no file to open an editor with: Not a directory"
    )


def list_texts(store):
    return sorted(draft.text for draft in store.load_drafts().drafts)


@pytest.mark.guard
def test_store_reports_each_failure_if_its_folder_is_unusable(open_store, tmp_path):
    (tmp_path / "tui").touch()
    store = open_store()
    assert "could not be kept" in store.save_draft(PLAIN_DRAFT)
    assert "could not be removed" in store.delete_draft(PLAIN_DRAFT.slot)
    assert "could not be read" in store.load_drafts().errors[0]
    assert "could not be kept" in store.add_unopened_messages("me", [MESSAGE])
    assert "could not be kept" in store.mark_message_opened(MESSAGE)
    assert store.create_editor_file(b"").error


@pytest.mark.guard
def test_only_its_own_drafts_follow_a_moved_mail_folder(open_store, tmp_path):
    old, other, new = map(open_store, ("old", "other", "comm"))
    for store, text in ((old, "old"), (other, "other"), (new, "new")):
        store.save_draft(SavedDraft(PLAIN_DRAFT.slot, "api", text))
    old.mark_message_opened(MESSAGE)
    Path(old.folder, "drafts/broken.json").write_text("{")
    (tmp_path / "comm").mkdir()
    (tmp_path / "old").symlink_to("comm")
    flushed = []
    new._disk.flush_folder = lambda _: flushed.append(list_texts(old))
    new.migrate_from_old_paths()
    assert [list_texts(store) for store in (old, other, new)] == [[], ["other"], ["new", "old"]]
    assert {draft.text: draft.slot for draft in new.load_drafts().drafts}["new"] == PLAIN_DRAFT.slot
    assert flushed[-1:] == [["old"]]
    assert open_store().is_message_opened(MESSAGE.inbox, MESSAGE.line, MESSAGE.mark)


@pytest.mark.guard
def test_unopened_messages_follow_the_changes_of_another_window(open_store):
    first = open_store()
    second = open_store()
    assert second.get_unopened_messages("me") == ()
    first.add_unopened_messages("me", [MESSAGE])
    assert len(second.get_unopened_messages("me")) == 1


@pytest.mark.guard
def test_editor_file_stays_if_it_is_not_ours_or_was_not_read_in_full(open_store, tmp_path, monkeypatch):
    monkeypatch.setattr(user_store, "EDITOR_FILE_BYTES", 8)
    store = open_store()
    long, short = map(store.create_editor_file, (b"far too long", b"short"))
    outside = tmp_path / "project/notes.txt"
    outside.parent.mkdir()
    outside.write_text("notes")
    for path in (str(outside), short.path.replace("/sheets/", "/sheets/../sheets/")):
        assert "no sheet" in store.read_and_remove_editor_file(EditorTempFile(path)).error
    assert "it stays" in store.read_and_remove_editor_file(long).error
    open_store().create_editor_file(b"")  # clears the files of windows that have ended
    assert store.read_and_remove_editor_file(short).text == "short"
    assert [os.path.exists(path) for path in (outside, long.path, short.path)] == [True, True, False]
    assert "could not be read" in store.read_and_remove_editor_file(short).error
