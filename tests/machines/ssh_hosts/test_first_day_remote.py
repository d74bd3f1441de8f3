"""A first day, through to a merge, with a real agent on a server and a link that is cut at random moments.

Neither machine sees the other's files. The user repeats a step only when the dashboard says that it did not arrive, so
whatever the model or the repository gets twice, or never, is the product's doing. `SEED=N` repeats a run's choices.
"""

import ctypes
import json
import os
import random
import re
import shlex
import time
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace

import pytest

from tests.support.e2e.terminal import READ_SECS, Terminal
from tests.support.programs import require_program
from tests.system.live import agent_setup
from tests.system.live.fake_api import REPLY, FakeModelApi, ToolCall
from tests.system.live.first_day import NewUser

pytestmark = [pytest.mark.live, pytest.mark.timeout(1200)]
TASK = "please make one"
_CLONE_NEWNET = 0x40000000


class LaptopShell(Terminal):
    def __init__(self, laptop):
        self._socket = str(laptop.network.folder / "tmux")
        self._tmux = require_program("tmux")
        variables = [f"{name}={value}" for name, value in laptop.env.items()]
        shell = laptop.nsenter_command("env", "-i", *variables, "TERM=tmux-256color", "PS1=shell> ", "bash", "--norc")
        self.tmux("-f", "/dev/null", "new-session", "-d", "-x", "120", "-y", "40", shlex.join(shell))


class FlakyLink:
    """The link between laptop and server. A cut loses either everything, or only what the server sends."""

    def __init__(self, laptop, server, screen, seed):
        self._rig = laptop.network
        self._laptop = laptop
        self._server = server
        self._screen = screen
        self._random = random.Random(seed)
        self._command = ""
        self.fates = []

    def cut_and_mend(self):
        """Cut the link now, and return once the dashboard has noticed and reconnected."""
        self._cut()
        self._notice_and_mend()

    def send_despite_cuts(self, command, prepare, key, retry=None):
        """Prepare a step and press its last key while the link is cut, until the user is not told that it was lost.

        `command` is the step's name in the event log. The same cut can hit others, such as a form's own requests.
        """
        self._command = command
        for attempt in range(3):
            (retry if attempt and retry else prepare)()
            logged = len(self._read_log())
            if attempt == 2:
                self._screen.press(key)
                return
            if self._random.random() < 0.7:
                self._cut()
                self._screen.press(key)
            else:
                self._screen.press(key)
                time.sleep(self._random.uniform(0, 0.1))
                self._cut()
            self._screen.until(lambda: self._read_log()[logged:] or self._is_offline(), "it is sent")  # noqa: B023
            self._notice_and_mend()
            if self._has_arrived(logged):
                return

    def _cut(self):
        if self._random.random() < 0.5:
            self._rig.disconnect(self._server)
        else:
            assert self._server.run("ip", "route", "add", "blackhole", self._laptop.address)[0] == 0

    def _has_arrived(self, logged):
        """Return what the user was told, which the laptop's event log records."""
        self._screen.until(lambda: not self._read_log()[logged:].endswith(": sent\n"), "its fate")
        self.fates.append(fate := self._read_log()[logged:].rpartition("): ")[2].strip() or "never sent")
        assert "unknown" not in fate
        return fate not in {"cut off; it did not run", "never sent", "not sent after all"}

    def _notice_and_mend(self):
        if self._random.random() < 0.8:  # else the dashboard has to notice the silence
            for pid in self._laptop.run("pgrep", "-x", "ssh")[1].split():  # only this machine's processes are visible
                self._laptop.run("kill", "-KILL", pid)
        self._screen.until(self._is_offline, "the top bar names the server")
        assert not self._screen.has_text("Nobody needs you")
        time.sleep(self._random.choice([0, 0, 6]))
        self._rig.reconnect(self._server)
        self._server.run("ip", "route", "del", "blackhole", self._laptop.address)
        self._screen.until(lambda: not self._is_offline(), "it reconnects by itself")

    def _is_offline(self):
        return "atlas offline" in self._screen.text().partition("\n")[0]

    def _read_log(self):
        log = self._laptop.path(self._laptop.folder / "state/sot/tui/events.log")
        lines = log.read_text().splitlines(keepends=True)
        return "".join(line for line in lines if f" {self._command} for atlas " in line)


def listen_inside(box, make_server):
    """Call `make_server` in a thread that has entered a machine's network, so that its socket belongs there."""

    def enter_and_make():
        with open(f"/proc/{box.pid}/ns/net", "rb") as namespace:
            assert ctypes.CDLL(None).setns(namespace.fileno(), _CLONE_NEWNET) == 0
        return make_server()

    with ThreadPoolExecutor(1) as thread:
        return thread.submit(enter_and_make).result()


def git(server, *words):
    code, out, err = server.run("git", *words)
    assert code == 0, err
    return out


def set_up_server(server, api):
    """Give the server a project, and a Claude Code that only its login shell finds."""
    home = server.folder / "home"

    def write(name, fields):
        (home / name).parent.mkdir(exist_ok=True)
        (home / name).write_text(json.dumps(fields))

    server.project = home / "shop"
    server.project.mkdir()
    variables = agent_setup.claude(SimpleNamespace(write=write, project=server.project), api.url, trusted=True)
    variables["PATH"] = os.environ["PATH"]
    (home / ".profile").write_text(
        "".join(f"export {name}={shlex.quote(value)}\n" for name, value in variables.items())
    )
    (home / ".gitconfig").write_text("[user]\nname = Me\nemail = me@example.org\n")
    for words in (("init", "-q", "-b", "main"), ("add", "."), ("commit", "-qm", "Begin")):
        git(server, *words)


@pytest.fixture
def world(network, monkeypatch):
    require_program("claude")
    laptop, server = network.make("laptop", "atlas")
    monkeypatch.setenv("SOT_COMM_HOME", str(laptop.comm))  # the terminal looks for the user's address there
    for box, other in ((laptop, server), (server, laptop)):
        assert box.run("mount", "-t", "tmpfs", "none", str(other.folder))[0] == 0
    calls = {
        "make one": ToolCall(
            "Bash",
            {
                "command": "touch one && echo made >> one && git add one && git commit -qm One",
                "description": "Make the file",
            },
        )
    }
    with listen_inside(server, lambda: FakeModelApi(2.0, calls)) as api:
        set_up_server(server, api)
        screen = LaptopShell(laptop)
        seed = int(os.environ.get("SEED") or random.randrange(1 << 16))
        link = FlakyLink(laptop, server, screen, seed)
        yield NewUser(screen, "claude", api), server, link
        print(f"SEED={seed}", link.fates, server.run("cat", f"{server.folder}/state/sot/tui/events.log")[1])  # noqa: T201
        api.replies_allowed.set()
        screen.tmux("kill-server")


def test_first_day_with_the_agent_on_a_server_behind_a_flaky_link(world):
    user, server, link = world
    screen = user.terminal
    api = user.api

    def open_start_form():
        if not screen.has_text("^s start"):
            screen.press("@")
            screen.wait_for_text("connected")
            screen.press("Enter")
        screen.wait_for_text("@atlas")

    def fill_in_start_form():
        open_start_form()
        user.write(TASK)
        screen.press("BTab", "C-e", "C-u")
        screen.type("~/shop")
        screen.wait_for_text("~/shop")
        screen.until(
            lambda: screen.click("a new worktree") or screen.has_text("● a new worktree"), "a worktree is chosen"
        )

    def read_request():
        screen.until(
            lambda: screen.has_text("touch one") and re.search(r"(?m)^ (\d )+answer", screen.text()), "it asks"
        )
        time.sleep(READ_SECS)

    def prompt(text):
        def write():
            screen.press("r")
            screen.wait_for_text("enter send")
            user.write(text)

        def open_draft():
            screen.wait_for_text("1 not sent")
            if not screen.has_text("enter send"):
                screen.press("r")
            screen.wait_for_text("enter send")
            screen.wait_for_text(text)

        link.send_despite_cuts("send_prompt", write, "Enter", open_draft)
        screen.wait_for_text_gone("1 not sent")
        screen.wait_for_text_gone("enter send")

    def choose_merge():
        screen.press("M")
        screen.wait_for_text("1 commit")

    screen.wait_for_text("shell>")
    screen.press("sot-tui machine add atlas", "Enter")
    screen.wait_for_text("Added atlas")
    user.open_dashboard()
    link.send_despite_cuts("create_row", fill_in_start_form, "C-s", retry=open_start_form)
    screen.wait_for_text_gone("^s start")
    screen.wait_for_text("1 asks")
    screen.press("Space")
    link.send_despite_cuts("answer_need", read_request, "1")
    screen.wait_for_text("Finished")
    user.expect_prompts()

    api.replies_allowed.clear()  # the second turn lasts until the user is back
    prompt("now explain it")
    user.expect_prompts()
    prompt("then tidy up")
    screen.wait_for_text("1 queued")
    user.quit_dashboard()
    user.open_dashboard()
    screen.wait_for_text("1 queued")
    user.expect_prompts(queued=1)
    api.replies_allowed.set()
    link.cut_and_mend()
    user.expect_prompts()
    screen.wait_for_text("1 to review")
    screen.press("Space")
    screen.wait_for_text("Finished")

    screen.press("f")
    screen.wait_for_text("+ made")
    screen.press("Escape")
    screen.wait_for_text_gone("+ made")
    screen.wait_for_text(REPLY)
    link.send_despite_cuts("queue_merges", choose_merge, "C-s", retry=lambda: screen.wait_for_text("Yes, merge (y)"))
    # git writes the files before it moves the branch.
    screen.until(lambda: git(server, "log", "--format=%s", "--", "one"), "the work is merged")
    assert (server.project / "one").read_text() == "made\n", "the command was allowed once"
    assert git(server, "log", "--format=%s", "--", "one").splitlines() == ["One"]
    user.expect_prompts()
