"""The syntax of a prompt, and the copies of its attachments."""

import os
import time
from base64 import b64encode
from pathlib import Path

import pytest

from sot_tui.agents.prompts import attachments, syntax
from sot_tui.agents.prompts.attachments import AttachmentPart, AttachmentStore, ExpandedPrompt
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.base.task_text import make_commit_subject, make_worktree_name
from sot_tui.screens.text_box.attaching import parse_dropped_paths
from tests.prompts.images import write_png

TAG = "[Image shot.png 0123456789ab]"
IMAGE = "[Image a.png 0123456789ab]"
FILE = "[File a.txt 0123456789ab]"


@pytest.fixture
def here(tmp_path):
    return AttachmentStore(Disk(), {"XDG_STATE_HOME": str(tmp_path / "here")})


@pytest.fixture
def there(tmp_path):
    return AttachmentStore(Disk(), {"XDG_STATE_HOME": str(tmp_path / "there")})


def test_paths_are_told_from_commands():
    literal = ["/etc/hosts is wrong", " /tmp is full", "/a.txt", "// comment", "/ 2", "/* x */"]
    others = ["/compact", "/tmpl x", "/git:commit /etc/hosts", "see /etc/hosts"]
    assert list(filter(syntax.begins_with_literal_slash, literal + others)) == literal


def test_mentions_are_found_and_none_survives_escaping():
    text = f'@a.py, me@b.org @"c d.md"\n@e.py#L1-3。\u00a0@~/.ssh/key {TAG}'
    assert syntax.list_mentions(text) == ["a.py", "c d.md", "e.py", "~/.ssh/key"]
    assert not syntax.find_references(syntax.escape_references(text))
    assert "me@b.org" in syntax.escape_references(text)


def test_tag_is_no_part_of_a_branch_or_a_subject():
    assert (make_worktree_name(f"{TAG} fix cart"), make_commit_subject(f"{TAG} fix cart")) == ("fix-cart", "Fix cart")


@pytest.mark.parametrize(
    ("pasted", "paths"),
    [
        ("/a/my\\ shot.png ", ["/a/my shot.png"]),
        ("'/a/my shot.png' \"/b.jpg\"", ["/a/my shot.png", "/b.jpg"]),
        ("file:///a/my%20shot.png\r\n", ["/a/my shot.png"]),
        (f"file://{os.uname().nodename}/a.png\nfile://localhost/b.png", ["/a.png", "/b.png"]),
        ("file://elsewhere/a.png", []),
        ("", []),
        ("/a.png is it", []),
        ("/it's.png", []),
        ("file:///a%00.png", []),
    ],
)
def test_dropped_paths_are_read_as_terminals_write_them(pasted, paths):
    assert parse_dropped_paths(pasted) == paths


def test_bare_paths_with_spaces_are_read_line_by_line(tmp_path):
    files = [tmp_path / "my shot.png", tmp_path / "it's mine.png"]
    for file in files:
        file.touch()
    assert parse_dropped_paths("\r".join(map(str, files))) == list(map(str, files))


@pytest.mark.parametrize("name", ["-$(x) [b].txt", "..", ".env", "界" * 80 + "." + "x" * 30, "a\x1b\udcff.log"])
def test_any_name_gives_a_tag_that_finds_a_private_copy(here, name):
    (found,) = syntax.list_attachments(here.add(name, b"data").tag)
    copy = Path(here.get_path(found))
    assert (copy.read_bytes(), copy.stat().st_mode & 0o777) == (b"data", 0o600)


def test_unusable_files_are_refused_with_the_reason(here, tmp_path):
    (tmp_path / "text.png").write_text("words")
    (tmp_path / "big.log").write_bytes(bytes(attachments.ATTACHMENT_BYTES + 1))
    os.mkfifo(tmp_path / "pipe")
    reasons = {"text.png": "not a PNG", "big.log": "larger than 10 MiB", "gone": "No such", "pipe": "could not be read"}
    for name, reason in reasons.items():
        with pytest.raises(RefusedError, match=reason):
            here.add_file(str(tmp_path / name))


def test_tags_become_images_mentions_or_paths(here, tmp_path):
    image = here.add_file(str(write_png(tmp_path / "a.png")))
    log = here.add("b.log", b"")
    text = f"see {image.tag} and({log.tag})"
    image_path = here.get_path(image)
    log_path = here.get_path(log)
    assert here.expand(text, images=True, mentions=True) == ExpandedPrompt(
        ("see ", f" and( @{log_path} )"), (image_path,)
    )
    assert here.expand(text) == ExpandedPrompt((f"see {image_path} and( {log_path} )",), ())


def test_upload_appears_only_when_it_is_whole(here, there, tmp_path):
    image = here.add_file(str(write_png(tmp_path / "a.png", 700)))
    secret = here.add("secret", b"x")
    first, second, last = here.split_for_upload(image.tag, [image.tag, secret.tag])
    there.receive(first)
    with pytest.raises(RefusedError, match="damaged"):
        there.receive(last)
    for part in (first, second, first, last):
        assert there.list_missing(image.tag) == [image]
        there.receive(part)
    assert Path(there.get_path(image)).read_bytes() == (tmp_path / "a.png").read_bytes()


@pytest.mark.parametrize(
    "change", [{"tag": "[File ../x 0123456789ab]"}, {"offset": -1}, {"offset": 9}, {"size": 1 << 40}, {"data": "é"}]
)
def test_malformed_piece_writes_nothing(there, tmp_path, change):
    with pytest.raises(RefusedError):
        there.receive(AttachmentPart(TAG, 0, "eA==", 1).replace(**change))
    assert not (tmp_path / "there").exists()


def test_copy_goes_with_the_last_agent_that_got_it_unless_a_draft_names_it(here, tmp_path):
    own, shared, drafted, attached_again = (here.add(name, name.encode()) for name in "abcd")
    tags = own.tag + shared.tag + drafted.tag + attached_again.tag
    here.record_user(tags, "ws-removed")
    here.record_user(shared.tag, "ws-listed")
    (tmp_path / "here/sot/tui/recent-prompts.json").write_text(tags)
    (tmp_path / "here/sot/tui/draft.json").write_text(drafted.tag)
    here.release("ws-removed")
    here.add("d", b"d")
    here.remove_unused(time.time())
    assert here.list_missing(tags) == [own]


def test_copy_is_removed_only_when_it_is_old_and_known_to_be_unused(here, tmp_path):
    drafted = here.add("a", b"a")
    unused = here.add("b", b"b")
    both = drafted.tag + unused.tag
    later = time.time() + 2 * attachments.KEEP_SECS
    drafts = tmp_path / "here/sot/tui/abc/drafts"
    drafts.mkdir(parents=True)
    (drafts / "1.json").write_text(drafted.tag)
    here.remove_unused(time.time())
    os.mkfifo(drafts / "unreadable.json")
    here.remove_unused(later)
    assert here.list_missing(both) == []
    (drafts / "unreadable.json").unlink()
    here.remove_unused(later)
    assert here.list_missing(both) == [unused]


def make_store(folder, disk=None):
    return AttachmentStore(disk or Disk(), {"HOME": str(folder), "XDG_STATE_HOME": str(folder)})


@pytest.mark.guard
def test_attachment_that_cannot_be_copied_unchanged_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(attachments, "ATTACHMENT_BYTES", 10)
    monkeypatch.setattr(attachments, "ATTACHMENTS_LIMIT", 1)
    (tmp_path / "file").touch()
    store = make_store(tmp_path)
    broken = make_store(tmp_path / "file")
    data = b64encode(b"abc").decode()
    for reason, action in (
        ("larger", lambda: store.add("a.txt", b"x" * 11)),
        ("not a PNG", lambda: store.add("a.png", b"text")),
        ("could not be read", lambda: store.add_file(f"{tmp_path}/missing")),
        ("could not be copied", lambda: broken.add("a.txt", b"text")),
        ("up to 1", lambda: store.list_missing(IMAGE + FILE)),
        ("attach it again", lambda: store.split_for_upload(FILE, [FILE])),
        ("base64", lambda: store.receive(AttachmentPart(FILE, 0, "*", 3))),
        ("no piece", lambda: store.receive(AttachmentPart("[File ../a 0123456789ab]", 0, data, 3))),
        ("no piece", lambda: store.receive(AttachmentPart(FILE, 5, data, 3))),
        ("larger", lambda: store.receive(AttachmentPart(FILE, 0, data, 11))),
        ("could not be copied", lambda: broken.receive(AttachmentPart(FILE, 0, data, 3))),
        ("damaged", lambda: store.receive(AttachmentPart(FILE, 0, data, 3))),
    ):
        with pytest.raises(RefusedError, match=reason):
            action()
    assert list(tmp_path.rglob("a.*")) == []


@pytest.mark.guard
def test_copy_of_an_attachment_with_special_characters_gets_a_plain_name(tmp_path):
    assert make_store(tmp_path).add("../a b]\x1b.t$x t", b"text").name == "a-b.txt"


@pytest.mark.guard
def test_completed_upload_is_flushed_and_never_changes(tmp_path, monkeypatch):
    monkeypatch.setattr(attachments, "PART_BYTES", 2)
    disk = type("FlushingDisk", (Disk,), {"flush": lambda _, file: flushed.append(os.fstat(file).st_size)})
    flushed = []
    sender = make_store(tmp_path / "here")
    receiver = make_store(tmp_path / "there", disk())
    wanted = sender.add("a.txt", b"abc")
    other = sender.add("b.txt", b"xyz")
    parts = sender.split_for_upload(wanted.tag + other.tag, [wanted.tag])
    for part in (*parts, parts[-1]):
        receiver.receive(part)
    assert (Path(receiver.get_path(wanted)).read_bytes(), flushed) == (b"abc", [3])


@pytest.mark.guard
def test_clean_up_removes_only_old_copies_that_nothing_refers_to(tmp_path):
    store = make_store(tmp_path)
    names = ("old", "fresh", "drafted", "used")
    copies = {name: store.add(name, name.encode()) for name in names}
    folders = {name: Path(store.get_path(copy)).parent for name, copy in copies.items()}
    foreign = folders["old"].with_name("notes")
    foreign.mkdir()
    drafts = foreign.parents[1] / "home/drafts"
    drafts.mkdir(parents=True)
    (drafts / "one.json").write_text(copies["drafted"].tag)
    now = folders["fresh"].stat().st_mtime
    for folder in (foreign, folders["old"], folders["drafted"], folders["used"]):
        os.utime(folder, (0, 0))
    store.require_copies(copies["used"].tag)
    store.remove_unused(now)
    assert ([name for name in names if folders[name].exists()], foreign.exists()) == (list(names[1:]), True)
