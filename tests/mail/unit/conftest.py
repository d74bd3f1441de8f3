import json
from pathlib import Path

import pytest

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames
from tests.mail.unit.users_mail import UsersMail
from tests.prompts.prompt_scene import stopped_engine
from tests.support.fake_system import EPOCH, JumpingClock
from tests.support.mailbox import mail_home
from tests.support.simulated_engine import simulation

__all__ = ["simulation", "stopped_engine"]


class Mailroom:
    """A comm home whose files are written directly. The agent `api` is online."""

    def __init__(self, path):
        self.home = mail_home(path, clock=JumpingClock())
        self.registry = Path(self.home.registry_path)
        self.registry.write_text('{"protocol_version": 1, "agents": {}}')
        self.register("api")

    def register(self, handle, **facts):
        contents = json.loads(self.registry.read_text())
        contents["agents"][handle] = {"host": "box", "last_seen": format_timestamp(EPOCH)} | facts
        self.registry.write_text(json.dumps(contents))

    def inbox(self, handle):
        return Path(self.home.inbox_path(handle))

    def deliver(self, handle, text="hello", *, sender="anna", to=None):
        with self.inbox(handle).open("ab") as inbox:
            inbox.write(frames.encode_frame(sender, handle if to is None else to, "r", text, format_timestamp(EPOCH)))

    def read(self, handle):
        lines = self.inbox(handle).read_text().splitlines() if self.inbox(handle).exists() else ()
        return [json.loads(line)["msg"] for line in lines]


@pytest.fixture
def mail(tmp_path, monkeypatch):
    monkeypatch.setenv("SOT_SELF_HOST", "box")
    return Mailroom(tmp_path / "comm")


@pytest.fixture
def desk(mail):
    return UsersMail(mail)
