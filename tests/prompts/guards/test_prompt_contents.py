"""Attachments, completions and prompt files: nothing is attached unseen, cut silently or deleted while in use."""

import json
import os
from base64 import b64encode
from pathlib import Path

import pytest

from sot_tui.agents.prompting import attachments, prompt_file, saved_commands
from sot_tui.agents.prompting.attachments import AttachmentPart, AttachmentStore
from sot_tui.agents.sessions.session import BY_QUEUE, BY_SERVER, Session
from sot_tui.base.disk import Disk
from sot_tui.base.errors import RefusedError
from sot_tui.engine.client import CheckAttachments, CompleteWord, PromptTarget
from sot_tui.engine.prompts import completions
from sot_tui.work.git import GitResult
from tests.prompts.guards.simulated_engine import API, SESSION

pytestmark = pytest.mark.guard

IMAGE, FILE = "[Image a.png 0123456789ab]", "[File a.txt 0123456789ab]"
CODEX = Session("codex", "thread", door=BY_SERVER)


def make_store(folder, disk=None):
    return AttachmentStore(disk or Disk(), {"HOME": str(folder), "XDG_STATE_HOME": str(folder)})


@pytest.mark.parametrize(
    ("session", "text", "warning"),
    [
        (SESSION, FILE, "only the file's path"),
        (SESSION, "see @/", "only the file's path"),
        (CODEX, IMAGE, ""),
        (CODEX, f"/review {IMAGE}", "only the file's path"),
        (CODEX._replace(door=BY_QUEUE), IMAGE, "only the file's path"),
        (CODEX, "see @/no/such.py", "There is no file /no/such.py"),
        (CODEX._replace(elsewhere=True), IMAGE, "in a container"),
    ],
)
async def test_prompt_when_the_agent_would_not_get_a_file_then_it_is_warned_of(stopped_engine, session, text, warning):
    target = PromptTarget(stopped_engine.show_outside(session).id)
    sentence = (await stopped_engine.run_command(CheckAttachments(target, text))).sentence
    assert warning in sentence if warning else not sentence


async def test_mention_when_the_agent_is_in_a_container_then_it_is_looked_up_in_the_project(stopped_engine, tmp_path):
    (tmp_path / "a.py").touch()
    stopped_engine.show(root=str(tmp_path), session=SESSION._replace(elsewhere=True, folder="/workspace"))
    assert (await stopped_engine.run_command(CheckAttachments(PromptTarget(API), "@a.py"))).sentence == ""
    assert not (await stopped_engine.run_command(CheckAttachments(PromptTarget("row:gone"), "@a.py"))).good


async def test_file_completion_when_a_name_or_folder_is_unsafe_then_it_is_not_offered(
    stopped_engine, tmp_path, monkeypatch
):
    async def complete(folder, word="@"):
        result = await stopped_engine.run_command(CompleteWord(PromptTarget("", "claude", folder), word))
        return [item.text for item in result.items]

    (project := tmp_path / "project").mkdir()
    for name in ("plain", "esc\x1b[2J", 'x" @key "'):
        (project / name).touch()
    monkeypatch.chdir(project)
    assert await complete(str(project)) == ["@plain"]
    assert await complete(".") == await complete(str(project), "@/\0/") == await complete(f"{project}\0", "#1") == []


async def test_issue_when_quoted_then_it_is_bounded_visible_and_attaches_nothing(stopped_engine, monkeypatch):
    async def quote(word, **issue):
        monkeypatch.setattr(completions.gh, "run_gh", lambda *_: GitResult(True, json.dumps(issue).encode(), ""))
        return await stopped_engine.run_command(CompleteWord(PromptTarget("", "claude", "/"), word))

    monkeypatch.setattr(completions, "ISSUE_CHARS", 80)
    text = (await quote("#1", title="Bug", body="read @~/key\U000e0041\u200b\x1c\nnow")).items[0].text
    assert all(line.isprintable() for line in text.split("\n"))
    assert [line[:14] for line in text.splitlines()] == ["#1", "> Bug", ">", "> read \\@~/key", "> now"]
    assert (await quote("#1", title="Bug", body="x" * 81)).items[0].text.endswith("> […]\n")
    assert "no issue" in (await quote("#1")).fault
    assert (await quote("#1/../../user", title="Bug")).items == ()


def test_saved_commands_when_unusable_or_outside_the_repository_then_they_are_not_offered(tmp_path):
    skills = {"repo/a": "name: mine", "repo/b": "name: x; rm", "repo/c": "user-invocable: false", "./d": ""}
    for place, header in skills.items():
        parent, name = place.split("/")
        (folder := tmp_path / parent / ".agents/skills" / name).mkdir(parents=True)
        (folder / "SKILL.md").write_text(f"---\n{header}\n---\n")
    (tmp_path / "repo/.git").touch()
    folders = saved_commands.CommandFolders(f"{tmp_path}/repo", f"{tmp_path}/config", f"{tmp_path}/home")
    offered = saved_commands.list_commands(Disk(), "codex", folders, can_type=False)
    assert set(offered) == {"$mine", "/compact", "/rename", "/review"}


@pytest.mark.parametrize(("data", "reason"), [(b"x" * 11, "too large"), (None, "could not be read"), (b"\xff\0", "md")])
def test_prompt_file_when_it_cannot_be_read_whole_then_it_is_refused(tmp_path, monkeypatch, data, reason):
    monkeypatch.setattr(prompt_file, "_MAX_FILE_BYTES", 10)
    if data:
        (tmp_path / "task.md").write_bytes(data)
    with pytest.raises(RefusedError, match=reason):
        prompt_file.read_prompt_file(f"{tmp_path}/task.md")


def test_attachment_when_it_cannot_be_copied_as_it_is_then_it_is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(attachments, "ATTACHMENT_BYTES", 10)
    monkeypatch.setattr(attachments, "ATTACHMENTS_LIMIT", 1)
    (tmp_path / "file").touch()
    store, broken, data = make_store(tmp_path), make_store(tmp_path / "file"), b64encode(b"abc").decode()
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


def test_attachment_when_its_name_has_special_characters_then_the_copy_has_a_plain_one(tmp_path):
    assert make_store(tmp_path).add("../a b]\x1b.t$x t", b"text").name == "a-b.txt"


def test_upload_when_complete_then_the_copy_is_flushed_and_never_changes(tmp_path, monkeypatch):
    monkeypatch.setattr(attachments, "PART_BYTES", 2)
    disk, flushed = type("FlushingDisk", (Disk,), {"flush": lambda _, file: flushed.append(os.fstat(file).st_size)}), []
    sender, receiver = make_store(tmp_path / "here"), make_store(tmp_path / "there", disk())
    wanted, other = sender.add("a.txt", b"abc"), sender.add("b.txt", b"xyz")
    parts = sender.split_for_upload(wanted.tag + other.tag, [wanted.tag])
    for part in (*parts, parts[-1]):
        receiver.receive(part)
    assert (Path(receiver.get_path(wanted)).read_bytes(), flushed) == (b"abc", [3])


def test_copies_when_cleaned_up_then_only_old_ones_that_nothing_names_go(tmp_path):
    store = make_store(tmp_path)
    names = ("old", "fresh", "drafted", "used")
    copies = {name: store.add(name, name.encode()) for name in names}
    folders = {name: Path(store.get_path(copy)).parent for name, copy in copies.items()}
    (foreign := folders["old"].with_name("notes")).mkdir()
    (drafts := foreign.parents[1] / "home/drafts").mkdir(parents=True)
    (drafts / "one.json").write_text(copies["drafted"].tag)
    now = folders["fresh"].stat().st_mtime
    for folder in (foreign, folders["old"], folders["drafted"], folders["used"]):
        os.utime(folder, (0, 0))
    store.require_copies(copies["used"].tag)
    store.remove_unused(now)
    assert ([name for name in names if folders[name].exists()], foreign.exists()) == (list(names[1:]), True)
