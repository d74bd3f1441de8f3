"""The syntax of a prompt, and the copies of its attachments."""

import os
import time
from pathlib import Path

import pytest

from sot_tui.agents.prompting import attachments, syntax
from sot_tui.agents.prompting.attachments import AttachmentStore
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.base.task_text import make_commit_subject, make_worktree_name
from sot_tui.screens.text_box.attaching import parse_dropped_paths
from tests.prompts.images import write_png

TAG = "[Image shot.png 0123456789ab]"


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
        ("/a.png is it", []),
        ("/it's.png", []),
        ("file:///a%00.png", []),
    ],
)
def test_dropped_paths_are_read_as_terminals_write_them(pasted, paths):
    assert parse_dropped_paths(pasted) == paths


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
    image, log = here.add_file(str(write_png(tmp_path / "a.png"))), here.add("b.log", b"")
    text, image_path, log_path = f"see {image.tag} and({log.tag})", here.get_path(image), here.get_path(log)
    assert here.expand(text, images=True, mentions=True) == (("see ", f" and( @{log_path} )"), (image_path,))
    assert here.expand(text) == ((f"see {image_path} and( {log_path} )",), ())


def test_upload_appears_only_when_it_is_whole(here, there, tmp_path):
    image, secret = here.add_file(str(write_png(tmp_path / "a.png", 700))), here.add("secret", b"x")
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
        there.receive(attachments.AttachmentPart(TAG, 0, "eA==", 1)._replace(**change))
    assert not (tmp_path / "there").exists()


def test_copy_is_removed_only_when_it_is_old_and_known_to_be_unused(here, tmp_path):
    drafted, unused = here.add("a", b"a"), here.add("b", b"b")
    both, later = drafted.tag + unused.tag, time.time() + 2 * attachments.KEEP_SECS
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
