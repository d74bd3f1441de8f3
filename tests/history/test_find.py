"""`sot-tui find` and its index, on recorded conversations and on everything else that lies beside them."""

import fcntl
import json
import os
import re
import sqlite3
from contextlib import closing
from pathlib import Path

import pytest

from bench.shared import transcripts
from bench.shared.transcripts import write_transcript
from sot_tui.agents.adapters.lookup import get_adapter
from sot_tui.agents.transcripts.events import SEARCHABLE_KINDS
from sot_tui.comm.home import get_current_comm_home
from sot_tui.history import files, index, search
from sot_tui.history.files import MAX_LINE_BYTES, TranscriptArchive
from tests.history.transcripts import open_archive, write_prompts
from tests.support.polling import until
from tests.support.process_resources import measure_peak_memory

both = pytest.mark.parametrize("agent", ["claude", "codex"])


@pytest.fixture
def find(run):
    """Return the hits of a search, which must be the same before and after the index is updated."""

    def found(*words):
        before = run("find", "--json", "--", *words)
        run("find", "--index")
        assert run("find", "--json", "--", *words) == before
        os.unlink(index.index_path(os.environ))
        return before["hits"]

    return found


def append(path, data):
    with path.open("ab") as file:
        file.write(data)


def prompt(text, **more):
    return json.dumps({"type": "user", "message": {"content": text}, "cwd": "/p", **more}).encode() + b"\n"


@both
def test_find_names_the_conversation_speaker_and_line_of_a_match(home, find, agent):
    path = write_transcript(
        home, agent, "/p", "Round the Invoices", answered="Use cents", mailed="first task", session="abcdef12-3"
    )
    write_transcript(home, agent, "/p", "Round trip", second="invoices")
    for words, role in (("invoice ROUND", "user"), ("cents", "assistant"), ('"first task"', "message")):
        (hit,) = find(words)
        assert (hit["session_id"], hit["agent"], hit["cwd"], hit["role"]) == ("abcdef12-3", agent, "/p", role)
        assert hit["title"] == "Round the Invoices"
        assert hit["text"] in path.read_text().splitlines()[hit["line"] - 1]
    assert len(find("abcdef12")) == 1
    page = (transcripts.RECORDINGS_FOLDER.parents[2] / "docs/reference/json.md").read_text()
    assert [key for key in hit if f"`{key}`" not in page] == []
    assert not any(map(find, ('"task first"', "toolword", "nobody said", "timestamp", "environment_context")))


@pytest.mark.parametrize("escaped", [False, True])
def test_find_matches_unusual_words_as_typed(home, find, escaped):
    text = 'ÜBER Привет 数据库迁移 a\\b say("x") NEAR(y* 100% -rf 🙂'
    path = write_transcript(home, "claude", "/p", "" if escaped else text)
    append(path, prompt(text) if escaped else b"")
    write_transcript(home, "codex", "/p", "other")
    for word in ("über", "привет", "库迁移", "a\\b", 'say("x")', "near(y*", "%", "-rf", "🙂", '"'):
        assert [hit["file"] for hit in find(word)] == [str(path)], word


@pytest.mark.guard
def test_find_lists_each_match_once_and_newest_first_across_accounts_and_copies(home, find, monkeypatch):
    write_transcript(home, "claude", "/p", "idea", 1000, session="a")
    write_transcript(home, "codex", "/p", "idea", 3000, session="b")
    write_transcript(home / "work", "claude", "/p", "idea", 2000, session="c")
    write_transcript(home / "work", "claude", "/p", "idea", 4000, session="a")
    monkeypatch.setenv("CLAUDE_CONFIG_DIR", f"{home}/work/.claude")
    assert [hit["session_id"] for hit in find("idea")] == ["a", "b", "c"]


def test_find_matches_the_name_of_a_conversation(home, find):
    write_transcript(home, "claude", "/p", "x", named="parser work")
    write_transcript(home, "codex", "/p", "x", session="b")
    (home / ".codex/session_index.jsonl").write_text('{"id":"b","thread_name":"Parser"}\n')
    assert [hit["role"] for hit in find("parser")] == ["name", "name"]


@pytest.mark.guard
def test_find_skips_broken_or_foreign_files_and_changes_nothing(home, find, run):
    good = write_transcript(home, "claude", "/p", "x")
    append(good, b'idea\0\xff\n["idea",' + b"[" * 100_000 + b"\n" + prompt("idea ~ \ud800").replace(b"~", b"\xff"))
    append(write_transcript(home, "claude", "/p", "x"), prompt("idea", isSidechain=True) + prompt("idea")[:-9])
    part = write_transcript(home, "codex", "/p", "idea")
    part.write_text(re.sub(r'"source":"\w+"', '"source":{"subagent":"review"}', part.read_text(), count=1))
    for name, data in {"--help": prompt("idea"), "empty": b"", "other": b'{"idea":1}\n'}.items():
        good.with_stem(name).write_bytes(data)
    os.mkfifo(good.with_stem("pipe"))
    good.with_stem("folder").mkdir()
    good.with_stem("gone").symlink_to("nowhere")
    good.with_stem("loop").symlink_to("loop.jsonl")
    before = {path: path.lstat().st_ctime_ns for path in home.rglob("*")}
    assert [hit["file"] for hit in find("idea")] == [str(good)]
    assert re.search("Not read in full: .*loop.jsonl", run("find", "idea"))
    assert {path: path.lstat().st_ctime_ns for path in home.rglob("*")} == before
    assert sorted(path.name for path in home.parent.iterdir() if any(path.iterdir())) == ["home", "state"]


def test_find_reports_a_huge_line_and_continues_in_bounded_memory(home, find, run):
    path = write_transcript(home, "claude", "/p", "x")
    lines = path.read_bytes().count(b"\n")
    os.truncate(path, 8 * MAX_LINE_BYTES)
    append(path, b"\n" + prompt("long " * 60_000 + "idea").rstrip())
    hits, peak = measure_peak_memory(lambda: find("idea"))
    assert [(hit["line"], hit["text"][-9:]) for hit in hits] == [(lines + 2, "long idea")]
    assert peak < 3 * MAX_LINE_BYTES
    assert not find("absent")
    assert "more than 4 MB" in run("find", "absent")


def _spoiled(value, depth=4):
    yield from (None, 1, "x", [[]], {})
    if depth and isinstance(value, dict):
        yield from ({**value, key: bad} for key in value for bad in _spoiled(value[key], depth - 1))
    if depth and isinstance(value, list) and value:
        yield from ([bad] for bad in _spoiled(value[0], depth - 1))


@both
def test_records_with_wrong_field_types_yield_only_text_and_noise_hides_nothing(home, agent):
    kind = get_adapter(agent).load_transcript_format()
    for line in write_transcript(home, agent, "/p", "x").read_bytes().splitlines():
        assert not (
            re.match(kind.noise, line) and any(what in SEARCHABLE_KINDS for what, _ in kind.events(json.loads(line)))
        )
        for record in list(_spoiled(json.loads(line)))[4:]:
            assert all(isinstance(text, str) for _, text in kind.events(record))


@pytest.mark.guard
def test_find_prints_hostile_text_as_inert(home, run):
    write_transcript(home, "claude", "/p\n\x1b[2J", "idea \x1b]0;x\x07\u202e\nforged")
    said = run("find", "idea")
    assert said.count("\n") == 2
    assert said.replace("\n", "").isprintable()


@pytest.mark.parametrize("words", [(), (" ",), ("x", "--jsno"), ("x", "--limit", "0"), ("x", "--index")])
def test_find_explains_wrong_usage(run, words):
    assert run("find", *words, code=2).startswith("sot-tui find: ")


def test_search_is_still_right_with_an_old_busy_or_broken_index(home, run):
    changed = write_transcript(home, "claude", "/p", "x")
    gone = write_transcript(home, "codex", "/p", "idea")
    run("find", "--index")
    path = Path(index.index_path(os.environ))
    assert path.stat().st_mode & 0o077 == 0
    append(changed, prompt("idea"))
    gone.unlink()
    right = run("find", "idea", "--json")
    assert [hit["file"] for hit in right["hits"]] == [str(changed)]
    with closing(sqlite3.connect(path)) as db:
        db.execute("begin exclusive")
        assert run("find", "idea", "--json") == right
    path.write_bytes(path.read_bytes()[:5000])
    assert run("find", "idea", "--json") == right
    assert run("find", "--index").startswith("1 files")


def test_index_is_built_in_the_background_after_a_search_had_to_read_a_lot(home, run):
    write_transcript(home, "claude", "/p", "x")
    archive = TranscriptArchive(get_current_comm_home(), os.environ)
    run("find", "idea")
    assert not any((home.parent / "state").iterdir())
    index.update_index_after_search(archive, [], index.UPDATE_THRESHOLD_BYTES + 1)

    def rules_out():
        with closing(index.SearchIndexReader(archive, ("idea",))) as reader:
            return reader.ruled_out

    until(rules_out)


def test_index_is_also_built_after_a_long_search_ends_at_its_limit(home, run):
    path = write_transcript(home, "claude", "/p", "idea")
    append(path, prompt("x" * (2 << 20)))  # where the indexer stops reading
    os.truncate(path, index.UPDATE_THRESHOLD_BYTES + 1)
    run("find", "idea", "--limit", "1")

    def known():
        with closing(index.SearchIndexReader(TranscriptArchive(get_current_comm_home(), os.environ), ())) as reader:
            return reader.row_ids

    until(known)


def find_titles(word, **options):
    return [hit.title for hit in search.search_conversations(open_archive(), (word,), **options)]


@pytest.mark.shorten(files, MAX_LINE_BYTES=100, _CHUNK_BYTES=100)
@pytest.mark.guard
def test_search_reports_what_it_cannot_read(home):
    long = write_prompts(home, "long", "a" * 500)
    broken = write_prompts(home, "broken", "tax")
    packed = long.with_name("old.jsonl.zst")
    loop = long.parent.with_name("loop")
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
@pytest.mark.guard
def test_index_is_private_and_holds_nothing_of_deleted_or_huge_conversations(home):
    write_prompts(home, "huge", "secret " + "a" * 20)
    deleted = write_prompts(home, "deleted", "secret")
    path = index.index_path(os.environ)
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


@pytest.mark.guard
def test_search_still_reads_a_partly_indexed_file(home, monkeypatch):
    write_prompts(home, "long", "tax", "refund " + "a" * 500)
    with monkeypatch.context() as patch:
        patch.setattr(files, "MAX_LINE_BYTES", 100)
        patch.setattr(files, "_CHUNK_BYTES", 100)
        index.update_index(open_archive())
    assert find_titles("refund") == ["tax"]


@pytest.mark.guard
def test_stopped_search_yields_nothing_more(home):
    write_prompts(home, "a", "tax")
    index.update_index(open_archive())
    with open_archive() as archive:
        hits = search.search_conversations(archive, ("tax",))
    assert not list(hits)


@pytest.mark.guard
def test_damaged_index_is_rebuilt(home):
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


@pytest.mark.guard
def test_search_that_may_not_write_starts_no_indexing(home, monkeypatch):
    write_prompts(home, "a", "tax")
    started = []
    monkeypatch.setattr(index, "update_index_after_search", lambda *_: started.append(True))
    assert (find_titles("tax"), started) == (["tax"], [])
    assert (find_titles("tax", may_index=True), started) == (["tax"], [True])


def test_find_matches_a_phrase_across_a_line_break_as_it_is_displayed(home, find):
    write_transcript(home, "codex", "/p", "long " * 90 + "the rate\n  limit")
    assert [hit["text"][-14:] for hit in find('"rate limit"')] == ["the rate limit"]


def read_index_bytes():
    path = Path(index.index_path(os.environ))
    return b"".join(file.read_bytes() for file in path.parent.glob(f"{path.name}*"))


def index_a_secret(home):
    """Return the conversation that has it. Its letters occur nowhere else, so even a trigram of it can be found."""
    for number in range(30):
        write_prompts(home, f"other{number}", f"tax {number}")
    secret = write_prompts(home, "secret", "the key is " + "жщюя" * 2000)
    index.update_index(open_archive())
    assert "жщю".encode() in read_index_bytes()
    return secret


def is_secret_in_index():
    return any(trace in read_index_bytes() for trace in ("щю".encode(), rb"\u0449", b"the key"))


@pytest.mark.guard
@pytest.mark.parametrize("background_bytes", [0, 1 << 30], ids=["large", "small"])
def test_search_leaves_no_byte_of_a_deleted_conversation_in_the_index(home, monkeypatch, background_bytes):
    monkeypatch.setattr(index, "_BACKGROUND_SCRUB_BYTES", background_bytes)
    index_a_secret(home).unlink()
    assert len(find_titles("tax", may_index=True)) == 30
    with open(f"{index.index_path(os.environ)}.lock", "rb") as lock:
        until(lambda: not is_secret_in_index())
        fcntl.flock(lock, fcntl.LOCK_EX)
    with closing(index.SearchIndexReader(open_archive(), ())) as reader:
        assert len(reader.row_ids) == 30


@pytest.mark.guard
def test_remains_of_rows_are_scrubbed_after_an_interrupted_scrub(home):
    index_a_secret(home).unlink()
    with closing(sqlite3.connect(index.index_path(os.environ))) as db:
        db.executescript(
            """pragma user_version = 0; pragma secure_delete = 0;
            delete from said where rowid in (select id from files where messages like '%the key%');
            delete from files where messages like '%the key%'"""
        )
    assert is_secret_in_index()
    index.drop_gone_conversations(open_archive())
    assert not is_secret_in_index()


@pytest.mark.guard
def test_index_that_a_search_is_reading_is_cleaned_the_next_time(home):
    index_a_secret(home).unlink()
    with closing(sqlite3.connect(index.index_path(os.environ))) as db:
        db.executescript("begin; select count(*) from files")
        index.drop_gone_conversations(open_archive())
        assert is_secret_in_index()
    index.drop_gone_conversations(open_archive())
    assert not is_secret_in_index()
