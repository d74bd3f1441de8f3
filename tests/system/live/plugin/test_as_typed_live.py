"""Each prompt is typed in a real agent's terminal, then sent with `sot-tui prompt`, and the two requests are compared.

The expected results are the table in docs/internals/prompts.md.
"""

import hashlib
import os
import re
import subprocess
import time
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.prompts.images import write_png
from tests.support.e2e.cli_sandbox import COMMAND
from tests.support.machine import AgentInRow, Machine
from tests.support.polling import until
from tests.support.second_machine import other_machines
from tests.system.live import agent_setup
from tests.system.live.prompted_agent import PromptedAgent

__all__ = ["other_machines"]
pytestmark = [pytest.mark.live, pytest.mark.timeout(1500)]

PAGE = Path(__file__).parents[4] / "docs/internals/prompts.md"
COLUMNS = [(agent, place) for agent in ("claude", "codex") for place in ("row", "terminal", "machine")]
PROMPTS = {
    "Two lines, not ASCII": ("two lines,\nthe second with ünïcode and 日本語",),
    "Mention of a file": ("look at @WAY/notes.txt please",),
    "Mention with a space": ('read @"WAY/my plan.md" first',),
    "Mention of an image": ("what is in @WAY/logo.png there",),
    "Attached image": ("why is this red", "shot.png"),
    "Two images, one of 2 MB": ("compare them", "large.png", "shot.png"),
    "Leading path": ("/etc/hosts has a typo",),
    "Leading folder": ("/tmp is full",),
    "Leading dash": ("--force is what broke it",),
    "Leading `!`": ("!important is used too often",),
    "Skill with arguments": ("SKILL the cart",),
    "20,000 characters": ("\n".join("of a long plan " * 6 + f"line {number:03}." for number in range(200)),),
}
"""A text and its images. Each way mentions files of its own, as Claude Code attaches a file only once."""
_VARYING = r"""(?<=Image #)\d+|(?<=source: )[^\]]+|(?<=path=")[^"]+|\b(?:typed|sent)(?=/)"""


class Comparison:
    def __init__(self, machine, set_up, other_machines, agent, place):
        self.agent = agent
        self.images = machine.folder / "desktop"
        write_png(self.images / "shot.png")
        write_png(self.images / "large.png", 1420)
        self.host = other_machines.add("atlas") if place == "machine" else machine
        write_project(self.host.project)
        if place == "machine":
            self.api = set_up(agent)
            self.name = "api@atlas"
            self.terminal = start_on_other_machine(self.host, agent, self.api)
        else:
            prompted = PromptedAgent(machine, set_up, agent, place)
            self.api = prompted.api
            self.name = prompted.name
            self.terminal = prompted.terminal
        self.send("hello")  # the first request also describes the project
        self.read_turn(0)

    def compare(self, text, *images):
        text = text.replace("SKILL", "/tidy" if self.agent == "claude" else "$tidy")
        paths = [self.images / name for name in images]
        count = len(self.turns())
        done = self.send(text.replace("WAY", "sent"), *paths)
        if "only the file's path" in done.stderr:
            if not done.returncode:
                assert text.replace("WAY", "") in self.read_turn(count)
            return "refused" if done.returncode else "told"
        assert (done.returncode, done.stderr) == (0, ""), self.terminal.text()
        sent = self.read_turn(count)
        self.type(text.replace("WAY", "typed"), paths)
        typed = self.read_turn(count + 1)
        assert sum(part.startswith("image ") for part in sent) >= len(images)
        assert any("TIDY RULES" in part for part in sent) == ("tidy" in text)
        if sent != typed and [part for part in sent if not re.fullmatch("</?image.*>", part)] == typed:
            return "framed"
        assert [part.removeprefix("\u2060") for part in sent] == typed
        return "same" if sent == typed else "joiner"

    def send(self, text, *paths):
        command = [COMMAND, "prompt", self.name, *(f"--attach={path}" for path in paths), text]
        return subprocess.run(command, capture_output=True, text=True, check=False)

    def type(self, text, paths):
        """Enter it as a user would, who puts a space before what the agent would otherwise run."""
        is_special = text.startswith("!") or (self.agent == "codex" and text.startswith("/tmp"))
        for line in f"{' ' * is_special}{text} ".splitlines(keepends=True):
            self.terminal.type(f"\x1b[200~{line}\x1b[201~")
        ending = re.escape("".join(text.split())[-12:])
        for path in [None, *paths]:
            if path:
                self.terminal.type(f"\x1b[200~{path}\x1b[201~")
                ending += r"\[Image#\d+\]"
            until(partial(self.box_ends_with, ending), self.terminal.text)
        time.sleep(0.5)  # agents treat an Enter right after text as part of a paste
        self.terminal.type("\r")

    def box_ends_with(self, pattern):
        return re.search(f"{pattern}(?:─|GPT-|$)", "".join(self.terminal.text().split()))

    def turns(self):
        return [body.get("messages") or body["input"] for body in list(self.api.requests) if body.get("tools")]

    def read_turn(self, index):
        """Wait until a turn is over, and return what it added to the conversation."""
        items = until(lambda: self.turns()[index:], self.terminal.text)[0]
        until(self.is_idle, self.terminal.text)
        start = max((at for at, item in enumerate(items) if item.get("role") == "assistant"), default=0)
        contents = (item["content"] for item in items[start:] if item.get("role") == "user")
        parts = (
            part for content in contents for part in ([{"text": content}] if isinstance(content, str) else content)
        )
        return list(map(describe_part, parts))

    def is_idle(self):
        listed = self.host.ask("tui.fleet")
        lines = [line for line in (*listed["agents"], *listed["sessions"]) if line["session"]]
        is_busy = any(line["state"] == "working" or line["queue"]["count"] for line in lines)
        return lines and not is_busy and "esc to interrupt" not in self.terminal.text()


def describe_part(part):
    if "text" in part:
        return re.sub(_VARYING, "", part["text"]).strip()
    image = {key: value for key, value in part.items() if key != "cache_control"}
    return f"image {hashlib.sha256(repr(image).encode()).hexdigest()}"


def write_project(project):
    for way in ("typed", "sent"):
        write_png(project / way / "logo.png", 16)
        (project / way / "notes.txt").write_text("PELICAN\n")
        (project / way / "my plan.md").write_text("HERON\n")
    for folder in (".claude", ".agents"):
        skill = project / folder / "skills/tidy/SKILL.md"
        skill.parent.mkdir(parents=True)
        skill.write_text("---\nname: tidy\ndescription: Tidy up\n---\nTIDY RULES\n")


def start_on_other_machine(atlas, agent, api):
    files = SimpleNamespace(project=atlas.project, write=partial(Machine.write, atlas))
    atlas.set_login(PATH=os.environ["PATH"], **getattr(agent_setup, agent)(files, api.url, trusted=True))
    atlas.start()
    return AgentInRow(
        atlas, atlas.run_engine_command("create_row", label="", root=str(atlas.project), agent=agent)["row"]
    )


def read_documented_results(agent, place):
    rows = ([cell.strip() for cell in line.strip("|").split("|")] for line in PAGE.read_text().splitlines())
    return {row[0]: row[1 + COLUMNS.index((agent, place))] for row in rows if row[0] in PROMPTS}


@pytest.mark.parametrize(("agent", "place"), COLUMNS)
def test_twelve_prompts_arrive_as_if_typed_or_the_user_is_told(machine, set_up, other_machines, agent, place):
    comparison = Comparison(machine, set_up, other_machines, agent, place)
    results = {name: comparison.compare(*prompt) for name, prompt in PROMPTS.items()}
    assert results == read_documented_results(agent, place)


@pytest.mark.parametrize("agent", ["claude", "codex"])
def test_task_with_a_leading_path_a_mention_and_an_image_arrives_whole(machine, set_up, agent):
    api = set_up(agent)
    text = "/etc/hosts differs from @sent/notes.txt in"
    write_project(machine.project)
    machine.start()
    machine.run("spawn", "--agent", agent, "--task", text, "--attach", str(write_png(machine.folder / "my shot.png")))
    request = until(lambda: [str(body) for body in list(api.requests) if body.get("tools")], machine.list_json)[0]
    assert f"{text} [Image #1]" in request
    assert ("iVBORw0KGgo" in request, "PELICAN" in request) == (True, agent == "claude")
    target = {"to": "Api-box"}
    offered = machine.run_engine_command("complete_word", target=target, word="/tid")["items"][0]
    assert (offered["text"][1:], offered["detail"]) == ("tidy", "Tidy up")
    if agent == "claude":  # only its plugin knows this one
        until(lambda: machine.run_engine_command("complete_word", target=target, word="/permissions")["items"])


def test_codex_without_a_server_gets_images_and_a_long_text_by_typing(machine, set_up):
    api = set_up("codex")
    machine.start()
    images = [f"--attach={write_png(machine.folder / f'{side}.png', side)}" for side in (900, 8)]
    text = "/tmp holds" + " many files" * 7000
    machine.run("spawn", "--agent", "codex", "--task", text, *images, "--", "--no-daemon")
    request = until(lambda: [str(body) for body in list(api.requests) if body.get("tools")], machine.list_json)[0]
    assert (f"'{text} [Image #1] [Image #2]'" in request, request.count("'input_image'")) == (True, 2)
