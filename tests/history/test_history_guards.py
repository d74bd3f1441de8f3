"""History reports what it could not read, keeps its index private and current, and calls only merged work merged."""

import fcntl
import json
import os
import shutil
import sqlite3
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from bench.shared.transcripts import write_transcript
from sot_tui.base.errors import RefusedError
from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import agent_task, files, finished, index, search
from sot_tui.history.merge_status import MERGED, NOT_COMMITTED, NOT_MERGED, UNKNOWN, BranchMergeHistory
from sot_tui.history.substitute_folder import create_substitute_folder
from sot_tui.work.branches import landed
from tests.unattended.stand_ins import commit, git, make_repository

pytestmark = pytest.mark.guard


def open_archive():
    return files.TranscriptArchive(get_current_comm_home(), os.environ)


def find(word, **options):
    return [hit.title for hit in search.search_conversations(open_archive(), (word,), **options)]


def write_prompts(home, name, *texts):
    path = home / f".claude/projects/p/{name}.jsonl"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("".join(json.dumps({"type": "user", "message": {"content": text}}) + "\n" for text in texts))
    return path


@pytest.mark.parametrize("folder", ["elsewhere/a", "conversations/..", "conversations/a\x1b"])
def test_folder_for_a_conversation_when_it_is_not_one_of_ours_then_it_is_not_made(tmp_path, folder):
    with pytest.raises(RefusedError):
        create_substitute_folder({"HOME": str(tmp_path)}, f"{tmp_path}/{folder}")
    assert not os.listdir(tmp_path)


@pytest.mark.shorten(files, MAX_LINE_BYTES=100, _CHUNK_BYTES=100)
def test_search_when_something_cannot_be_read_then_it_is_reported(home):
    long, broken = write_prompts(home, "long", "a" * 500), write_prompts(home, "broken", "tax")
    packed, loop = long.with_name("old.jsonl.zst"), long.parent.with_name("loop")
    packed.touch()
    loop.symlink_to(loop)
    archive = open_archive()
    listed = archive.list_files()
    broken.unlink()
    broken.symlink_to(broken)
    for file in listed:
        assert archive.file_may_contain_bytes(file, b"a")
        assert not any(line for _, line in archive.read_lines(file))
    assert set(archive.skipped) == set(map(str, (long, broken, packed, loop)))


@pytest.mark.shorten(index, _MAX_WORD_CHARS=20)
def test_index_is_private_and_holds_nothing_of_deleted_or_huge_conversations(home):
    write_prompts(home, "huge", "secret " + "a" * 20)
    deleted, path = write_prompts(home, "deleted", "secret"), index.index_path(os.environ)
    index.update_index(open_archive())
    deleted.rename(home / "gone")
    index.update_index(open_archive())
    with closing(sqlite3.connect(path)) as db:
        assert "secret" not in str([*db.execute("select * from files"), *db.execute("select * from said")])
    assert os.stat(path).st_mode & 0o077 == 0
    with open(f"{path}.lock", "rb") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with pytest.raises(BlockingIOError):
            index.update_index(open_archive(), wait=False)


def test_search_when_a_file_was_indexed_only_in_part_then_it_is_still_read(home, monkeypatch):
    write_prompts(home, "long", "tax", "refund " + "a" * 500)
    with monkeypatch.context() as patch:
        patch.setattr(files, "MAX_LINE_BYTES", 100)
        patch.setattr(files, "_CHUNK_BYTES", 100)
        index.update_index(open_archive())
    assert find("refund") == ["tax"]


def test_search_when_it_is_stopped_then_it_yields_nothing_more(home):
    write_prompts(home, "a", "tax")
    index.update_index(open_archive())
    with open_archive() as archive:
        hits = search.search_conversations(archive, ("tax",))
    assert not list(hits)


def test_index_when_it_is_damaged_then_it_is_rebuilt(home):
    write_prompts(home, "a", "tax")
    index.update_index(open_archive())
    with closing(sqlite3.connect(index.index_path(os.environ))) as db:
        db.executescript(
            "pragma writable_schema = on; insert into files values (null, null, null);"
            "update sqlite_master set sql = replace(sql, 'version integer', 'version integer not null');"
        )
    index.update_index(open_archive())
    with closing(sqlite3.connect(index.index_path(os.environ))) as db:
        assert "not null" not in str(db.execute("select sql from sqlite_master").fetchall())


def test_search_when_it_may_not_write_then_it_starts_no_indexing(home, monkeypatch):
    write_prompts(home, "a", "tax")
    started = []
    monkeypatch.setattr(index, "update_index_in_background", lambda *_: started.append(True))
    assert (find("tax"), started) == (["tax"], [])
    assert (find("tax", may_index=True), started) == (["tax"], [True])


def test_finished_work_when_its_id_could_pass_for_an_option_then_it_is_not_listed(home):
    for name in ("--yolo", "abc"):
        write_transcript(home, "claude", home, name, session=name)
    groups = finished.list_finished_turns(open_archive(), period_starts=(0, 0))
    assert {turn.hit.file.id for group in groups for turn in group.turns} == {"abc"}


@pytest.mark.parametrize(("first", "task"), [("Round tax\nper line", "Round tax\nper line"), ("Go on", "Round tax")])
def test_task_when_the_conversation_begins_with_something_else_then_that_is_not_taken_for_it(home, first, task):
    session = SimpleNamespace(agent="claude", id="a", transcript=str(write_prompts(home, "a", first)))
    agent = SimpleNamespace(session=session, row=SimpleNamespace(task="Round tax"))
    assert agent_task.read_task(get_current_comm_home(), os.environ, agent) == task


def test_turn_is_called_merged_only_when_its_files_are(tmp_path):
    def read_states(folder, *names):
        history = BranchMergeHistory(str(folder), "wt/tax", 1e9)
        # The turn ends before any commit, so it has no file but the one named.
        return [history.get_turn_files_and_merge_status((name,), 1, 2)[1] for name in names]

    main, tree = make_repository(tmp_path / "shop"), tmp_path / "worktrees/shop-wt-tax"
    git(main, "worktree", "add", "-qb", "wt/tax", str(tree))
    commit(tree, {"tax.py": "1\n"})
    tip = git(tree, "rev-parse", "HEAD")
    (tree / "new.py").touch()
    assert read_states(tree, "tax.py", "new.py", "other.py") == [NOT_MERGED, NOT_COMMITTED, NOT_MERGED]
    shutil.rmtree(tree)
    Path(main, ".git/refs/heads/wt/tax").unlink()
    git(main, "update-ref", f"{landed.DISCARDED_REFS}/wt/tax/1", tip)
    assert read_states(tree, "tax.py") == [NOT_MERGED]
    git(main, "update-ref", "-m", "merge wt/tax: Fast-forward", "refs/heads/main", tip)
    assert read_states(tree, "tax.py", "other.py") == [MERGED, UNKNOWN]
    git(main, "reset", "-q", "--hard", "HEAD~")
    assert read_states(tree, "other.py") == [NOT_MERGED]
    (main / ".git/index").write_text("damaged")
    assert BranchMergeHistory(str(main), "main", 1e9).get_turn_files_and_merge_status((), 1, 2) == ((), UNKNOWN)
