"""An image that is dropped or pasted in the terminal of an agent on another machine is uploaded first."""

import asyncio
from contextlib import asynccontextmanager

import pytest
from textual.events import Paste

from sot_tui.agents.prompts.syntax import list_attachments
from sot_tui.engine.client import AttachmentReport, CheckAttachments, CommandOutcome, KeyPress, UploadAttachment
from sot_tui.screens import clipboard
from sot_tui.screens.machines import image_paste
from tests.prompts.images import write_png
from tests.support.screens.scenes import Scene, open_scene, permission_dialog, press

CTRL_V = KeyPress("v", ctrl=True)


class Server(Scene):
    """A machine with the agents `api` and `web`, which takes uploads while `link_is_free` is set."""

    def __init__(self):
        super().__init__({"api": "o", "web": "o"})
        self.link_is_free = asyncio.Event()
        self.link_is_free.set()
        self.upload_outcome = CommandOutcome(succeeded=True)
        self.answers[CheckAttachments] = self._check
        self.answers[UploadAttachment] = self._receive
        self.typed = self.viewers["api"].typed

    @property
    def uploads(self):
        return self.commands_of_type(UploadAttachment)

    async def _check(self, command):
        files = list_attachments(command.text)
        paths = tuple(f"/far away/{file.name}" for file in files)
        return AttachmentReport(succeeded=True, missing=tuple(file.tag for file in files), paths=paths)

    async def _receive(self, _):
        await self.link_is_free.wait()
        return self.upload_outcome


@pytest.fixture
def server(monkeypatch):
    monkeypatch.setattr(image_paste, "ATTACH_SECS", 0)
    return Server()


@pytest.fixture
def shot(tmp_path):
    return write_png(tmp_path / "shot.png")


@asynccontextmanager
async def typing_on(server, *keys):
    async with open_scene({}) as one:
        one.app.dashboard.add_machine("atlas", server)
        one.app.on_fleet_changed()
        await one.until(lambda: "web" in one.screen_text())
        await type_to(one, server, "api", *keys)
        yield one


async def type_to(one, server, name, *keys):
    for step in ("home", "down", "down", "down"):
        await press(one, step)
        if one.nav.pane.view.row and one.nav.pane.view.row.id == name:
            break
    await press(one, *(keys or ["enter"]))
    await one.until(lambda: server.viewers[name].has_focus)


async def paste(one, text):
    one.app.post_message(Paste(str(text)))
    await press(one)


async def says(one, words):
    await one.until(lambda: one.app.dashboard.last_outcome and words in one.app.dashboard.last_outcome.message, words)


@pytest.mark.parametrize("keys", [["enter"], ["Z"], ["w", "enter"]], ids=["pane", "full-screen", "tile"])
async def test_keys_wait_behind_the_upload_and_the_image_is_named(server, shot, keys):
    server.link_is_free.clear()
    async with typing_on(server, *keys) as one:
        await press(one, "a")
        await paste(one, f"file://{shot}")
        await press(one, "b", "enter")
        await says(one, "Sending shot.png to atlas")
        assert server.typed == [KeyPress("a")]
        server.link_is_free.set()
        await one.until(lambda: KeyPress("enter") in server.typed)
        assert server.typed == [KeyPress("a"), "'/far away/shot.png' ", KeyPress("b"), KeyPress("enter")]
        await says(one, "Sent shot.png to atlas")


@pytest.mark.guard
async def test_of_several_dropped_files_only_the_images_are_sent(server, shot, tmp_path):
    other = write_png(tmp_path / "my shot.png", 9)
    key = tmp_path / "id_rsa"
    key.write_text("secret")
    async with typing_on(server) as one:
        await paste(one, f"{shot} {key} '{other}'")
        await says(one, "Sent shot.png, my-shot.png to atlas")
        assert server.typed == ["'/far away/shot.png' ", f"{key} ", "'/far away/my-shot.png' "]
        assert len(server.uploads) == 2


@pytest.mark.guard
@pytest.mark.parametrize("case", ["shell", "not-here", "sentence", "disguised", "copied-by-the-agent"])
async def test_other_pastes_stay_text_and_nothing_is_sent(server, shot, case):
    text = {"not-here": "/srv/shot.png", "sentence": f"{shot} is wrong"}.get(case, str(shot))
    if case == "shell":
        server.make_peers("api")
    if case == "disguised":
        shot.write_text("secret")
    async with typing_on(server) as one:
        if case == "copied-by-the-agent":
            server.viewers["api"].copy(text)
            await says(one, "Copied")
        await paste(one, text)
        await one.until(lambda: server.typed)
        assert (server.typed, server.commands_of_type(CheckAttachments)) == ([text], [])


async def test_agent_on_this_machine_gets_the_path_and_the_key_themselves(shot):
    async with open_scene({"api": "o"}) as one:
        await press(one, "enter")
        await paste(one, shot)
        await press(one, "ctrl+v")
        await one.until(lambda: one.engine.viewers["api"].typed == [str(shot), CTRL_V])
        assert not one.engine.commands_of_type(CheckAttachments)


@pytest.mark.parametrize(("has_image", "sent"), [(True, "'/far away/clipboard.png' "), (False, CTRL_V)])
async def test_ctrl_v_sends_the_clipboards_image_or_else_the_key(server, shot, monkeypatch, has_image, sent):
    monkeypatch.setattr(clipboard, "read_image", lambda: shot.read_bytes() if has_image else b"")
    async with typing_on(server) as one:
        await press(one, "ctrl+v", "a")
        await one.until(lambda: KeyPress("a") in server.typed)
        assert server.typed == [sent, KeyPress("a")]


@pytest.mark.parametrize("reason", ["the disk is full", "the reply is not understood"])
async def test_failed_upload_is_reported_and_loses_no_input(server, shot, reason):
    server.upload_outcome = CommandOutcome(succeeded=False, message=reason)
    if "reply" in reason:
        server.answers[CheckAttachments] = AttachmentReport(succeeded=True)
    async with typing_on(server) as one:
        await paste(one, shot)
        await press(one, "a")
        await says(one, f"Image not sent: {reason}")
        await one.until(lambda: server.typed == [str(shot), KeyPress("a")])


@pytest.mark.guard
async def test_keys_typed_during_the_upload_do_not_answer_a_new_dialog(server, shot):
    server.link_is_free.clear()
    async with typing_on(server) as one:
        await paste(one, shot)
        await press(one, "1", "enter")
        await one.until(lambda: server.uploads)
        server.viewers["api"].terminal.feed(f"\n{permission_dialog('make clean')}".replace("\n", "\r\n").encode(), 0.0)
        server.link_is_free.set()
        await says(one, "were not typed")
        await press(one, "2")
        await one.until(lambda: server.typed)
        assert server.typed == [KeyPress("2")]


async def test_upload_holds_up_neither_the_list_nor_another_terminal(server, shot):
    server.link_is_free.clear()
    async with typing_on(server) as one:
        await paste(one, shot)
        await press(one, "a", "f12")
        await one.until(lambda: server.uploads)
        assert not one.nav.router.get_tasks_blocking_next_key()
        await type_to(one, server, "web")
        await press(one, "b")
        await one.until(lambda: server.viewers["web"].typed == [KeyPress("b")])
        server.link_is_free.set()
        await one.until(lambda: server.typed == ["'/far away/shot.png' ", KeyPress("a")])


async def test_keys_wait_until_the_agent_shows_the_image(server, shot, monkeypatch):
    monkeypatch.setattr(image_paste, "ATTACH_SECS", 60)
    terminal = server.viewers["api"].terminal
    async with typing_on(server) as one:
        rule = "─" * 80
        terminal.feed(f"\x1b[H\x1b[2J{rule}\r\n\r\n{rule}\x1b[2;1H❯\u00a0".encode(), 0.0)
        await paste(one, shot)
        await one.until(lambda: server.typed)
        await press(one, "a")
        assert KeyPress("a") not in server.typed
        terminal.feed(b"[Image #1] ", 0.0)
        await one.until(lambda: KeyPress("a") in server.typed)
