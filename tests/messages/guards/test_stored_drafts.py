"""Stored drafts and editor files are never lost silently, and no other file is taken for one."""

import json
import os
from pathlib import Path

import pytest

from sot_tui.base import json_file
from sot_tui.comm.home import CommHome
from sot_tui.engine import window_state_store
from sot_tui.engine.client import EditorTempFile, SavedDraft
from sot_tui.engine.window_state_store import WindowStateStore
from tests.prompts.guards.simulated_engine import FillingDisk
from tests.support.fake_system import FakeMachine
from tests.support.screens.fleets import inbox_message

pytestmark = pytest.mark.guard

DRAFT = SavedDraft("to:api", "api", "my words")
MESSAGE = inbox_message(1, "anna", "hello", 0)


@pytest.fixture
def open_store(tmp_path):
    machine = FakeMachine()
    return lambda home="comm": WindowStateStore(
        CommHome(f"{tmp_path}/{home}", FillingDisk(), procs=machine.start()), f"{tmp_path}/tui"
    )


def list_texts(store):
    return sorted(draft.text for draft in store.load_drafts().drafts)


def test_store_when_its_folder_is_unusable_then_each_failure_is_reported(open_store, tmp_path):
    (tmp_path / "tui").touch()
    store = open_store()
    assert "could not be kept" in store.save_draft(DRAFT)
    assert "could not be removed" in store.delete_draft(DRAFT.slot)
    assert "could not be read" in store.load_drafts().faults[0]
    assert "could not be kept" in store.add_unopened_messages("me", [MESSAGE])
    assert "could not be kept" in store.mark_message_opened(MESSAGE)
    assert store.create_editor_file(b"").fault


@pytest.mark.parametrize("change", [{json_file.KEY: 99}, {"at": None}], ids=["newer", "not a draft"])
def test_draft_file_when_it_cannot_be_understood_then_it_is_reported_and_left_alone(open_store, change):
    store = open_store()
    store.save_draft(DRAFT)
    (file,) = Path(store.folder, "drafts").iterdir()
    stored = json.dumps(
        {key: value for key, value in (json.loads(file.read_text()) | change).items() if value is not None}
    )
    file.write_text(stored)
    assert "left alone" in store.load_drafts().faults[0]
    if json_file.KEY in change:
        assert all((store.save_draft(DRAFT), store.delete_draft(DRAFT.slot)))
    assert file.read_text() == stored


def test_drafts_when_too_long_or_too_many_then_that_is_reported(open_store, monkeypatch):
    monkeypatch.setattr(window_state_store, "DRAFT_CHARS", 8)
    monkeypatch.setattr(window_state_store, "DRAFTS_LIMIT", 1)
    store = open_store()
    errors = [store.save_draft(SavedDraft(text, "", text)) for text in ("one", "two", "far too long")]
    assert [bool(error) for error in errors] == [False, False, True]
    assert "holds 2 drafts" in store.load_drafts().faults[0]


def test_drafts_when_the_mail_folder_has_moved_then_they_follow_it_and_no_others_do(open_store, tmp_path):
    old, other, new = map(open_store, ("old", "other", "comm"))
    for store, text in ((old, "old"), (other, "other"), (new, "new")):
        store.save_draft(SavedDraft(DRAFT.slot, "api", text))
    old.mark_message_opened(MESSAGE)
    Path(old.folder, "drafts/broken.json").write_text("{")
    (tmp_path / "comm").mkdir()
    (tmp_path / "old").symlink_to("comm")
    flushed = []
    new._disk.flush_folder = lambda _: flushed.append(list_texts(old))
    new.migrate_from_old_paths()
    assert [list_texts(store) for store in (old, other, new)] == [[], ["other"], ["new", "old"]]
    assert {draft.text: draft.slot for draft in new.load_drafts().drafts}["new"] == DRAFT.slot
    assert flushed[-1:] == [["old"]]
    assert open_store().is_message_opened(MESSAGE.inbox, MESSAGE.line, MESSAGE.mark)


def test_unopened_messages_when_another_window_changes_them_then_this_one_follows(open_store):
    first, second = open_store(), open_store()
    assert second.get_unopened_messages("me") == ()
    first.add_unopened_messages("me", [MESSAGE])
    assert len(second.get_unopened_messages("me")) == 1


def test_marks_when_the_window_is_read_only_then_their_file_is_not_repaired(open_store):
    store = open_store()
    store.mark_message_opened(MESSAGE)
    (marks := Path(store.folder, "opened")).write_text("cut off")
    store = open_store()
    store.read_only = True
    assert (store.is_message_opened("me", 1, "mark"), marks.read_text()) == (False, "cut off")


def test_editor_file_when_it_is_not_ours_or_not_read_whole_then_it_stays(open_store, tmp_path, monkeypatch):
    monkeypatch.setattr(window_state_store, "EDITOR_FILE_BYTES", 8)
    store = open_store()
    long, short = map(store.create_editor_file, (b"far too long", b"short"))
    (outside := tmp_path / "project/notes.txt").parent.mkdir()
    outside.write_text("notes")
    for path in (str(outside), short.path.replace("/sheets/", "/sheets/../sheets/")):
        assert "no sheet" in store.read_and_remove_editor_file(EditorTempFile(path)).fault
    assert "it stays" in store.read_and_remove_editor_file(long).fault
    open_store().create_editor_file(b"")  # clears the files of windows that have ended
    assert store.read_and_remove_editor_file(short).text == "short"
    assert [os.path.exists(path) for path in (outside, long.path, short.path)] == [True, True, False]
    assert "could not be read" in store.read_and_remove_editor_file(short).fault
