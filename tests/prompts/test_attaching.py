"""Attachments, special-looking text and completions, through a real daemon."""

import shutil
import subprocess
from pathlib import Path

import pytest

from sot_tui.screens.text_box.attaching import open_local_store
from tests.prompts.conftest import read_stored_prompts
from tests.prompts.images import write_png
from tests.prompts.test_queue import command, restart
from tests.support.polling import until

pytestmark = pytest.mark.e2e


def test_queued_image_survives_its_file_and_a_kill_and_a_lost_copy_holds_the_queue(machine, busy):
    store = open_local_store()
    shot = write_png(machine.home / "shot.png")
    data = shot.read_bytes()
    image = store.add_file(str(shot))
    lost = store.add("lost.log", b"x")
    assert busy.prompt(f"see {image.tag}", attach=True)["good"]
    assert machine.run_engine_command("edit_prompt", id=busy.prompt("plain")["id"], text=lost.tag)["good"]
    shot.unlink()
    shutil.rmtree(Path(store.get_path(lost)).parent)
    assert "lost.log is missing" in busy.prompt(lost.tag, attach=True)["sentence"]
    restart(machine)
    busy.finish_turn()
    assert Path(busy.accept_prompt().removeprefix("see ")).read_bytes() == data
    busy.finish_turn()
    assert "lost.log is missing; attach it again" in busy.wait_until_paused()
    assert busy.queue()["count"] == 1


def test_command_says_what_cannot_be_attached_and_only_the_users_mentions_count(machine, busy):
    shot = write_png(machine.project / "shot.png")
    until(lambda: busy.queue()["count"] == 0)
    for words, code, message in [
        ((f"--attach={shot}", "see"), 1, "gets only the file's path, and has to read it itself. Nothing was sent"),
        (("--attach=gone.png", "see"), 1, "gone.png could not be read: No such file"),
        ((f"--attach={shot}", "--resume"), 2, "--attach needs a text"),
        (("see @shot.png",), 0, "note: Claude Code in another terminal gets only"),
        (("see @shto.png",), 0, "note: There is no file shto.png"),
    ]:
        result, output = command(busy.id, *words)
        assert (result, message in output) == (code, True), output
    assert "note" not in command(busy.id, "use @property and @types/node")[1]
    assert busy.prompt("a reviewer wrote: @shot.png [File x 0123456789ab]")["good"]
    (queue,) = read_stored_prompts(machine)["queues"].values()
    assert [prompt["attach"] for prompt in queue["prompts"]] == [True, True, True, False]


def test_leading_folder_is_text_unless_a_skill_has_its_name_and_no_api_error_is_shown(busy):
    for text, expected in [("/tmp is full", "\u2060/tmp is full"), ("/dev now", "/dev now")]:
        busy.prompt(text)
        busy.finish_turn()
        request = busy.receive()
        busy.send(type="commands", commands=[{"name": "dev"}])
        busy.send(type="result", id=request["id"], result="delivered")
        assert busy.accept_prompt() == expected
    busy.prompt("odd")
    busy.finish_turn()
    busy.send(type="result", id=busy.receive()["id"], result="failed", reason="sot-tui: $.prompt.submit takes { text }")
    assert busy.wait_until_paused().endswith(": Claude Code takes this prompt only in its own terminal")


def test_files_and_saved_commands_are_completed(machine):
    files = {
        "src/cart.py": "",
        "docs/my chart.md": "",
        "build/cart.o": "",
        "cart\x1b[2J": "",
        ".gitignore": "build\n.claude\n.agents",
        ".claude/commands/git/ship.md": "Ship it",
        ".claude/skills/shy/SKILL.md": "---\nuser-invocable: false\n---",
        ".agents/skills/x/SKILL.md": "---\nname: shine\n---",
    }
    for name, text in files.items():
        machine.write(machine.project / name, text)
    machine.write(".claude/skills/shave/SKILL.md", "---\ndescription: >\n  Yaks\n---\nBody")
    subprocess.run(["git", "init", "-q"], cwd=machine.project, check=True)
    machine.start()

    def complete(word, agent="claude"):
        target = {"agent": agent, "folder": str(machine.project)}
        items = machine.run_engine_command("complete_word", target=target, word=word)["items"]
        return [f"{item['text']} {item['detail']}".strip() for item in items]

    assert complete("@cart") == ["@src/cart.py", '@"docs/my chart.md"']
    assert complete("@") == ["@build/", "@docs/", "@src/"]
    assert complete("@build/") == ["@build/cart.o"]
    assert complete("/sh") == ["/shave Yaks", "/git:ship Ship it"]
    assert complete("/sh", "codex") == ["$shine"]
    assert complete("/sh", "none") == complete("@[\\^") == complete("@\0") == complete("#1;x") == []
