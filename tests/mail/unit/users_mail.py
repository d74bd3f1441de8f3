"""The engine's mail objects for one user, on inboxes that a test writes directly."""

import os
from pathlib import Path

from sot_tui.base import paths
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox, questions
from sot_tui.comm.threads import identify_thread
from sot_tui.engine.client import ListThreads, ReadThread
from sot_tui.engine.mail import operator
from sot_tui.engine.mail.mail_service import MailService
from sot_tui.engine.mail.threads import ThreadReader
from sot_tui.engine.mail.user_store import UserMailStore
from sot_tui.fleet import unopened_mail
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.registry import RegistryEntry
from tests.support.fake_system import EPOCH

ME = "operator-box"


class UsersMail:
    def __init__(self, mail):
        self.home = mail.home
        self.inbox = mail.inbox
        self.state = paths.tui_state_folder(os.environ)
        self.user = operator.get_user_identity(mail.home, os.environ, "")
        assert operator.register_user_address(mail.home, os.environ, self.user) == ME
        entries = {handle: RegistryEntry(handle, "box") for handle in (ME, "api")}
        self.fleet = Fleet(self.home.path, "box").replace(operator=ME, registry_entries=entries, role=EngineRole.HOST)
        self.restart()

    def restart(self):
        self.store = UserMailStore(self.home, self.state)
        self.service = MailService(self.home, os.environ, self.store)
        self.service.user = self.user
        self.reader = ThreadReader(self.home, self.store)
        self._counts = {}

    def append(self, handle, data):
        with self.inbox(handle).open("ab") as file:
            file.write(data)

    def send(self, sender, handle, text="hello", second=0, *, to=None):
        recipient = handle if to is None else to
        self.append(handle, frames.encode_frame(sender, recipient, "r", text, format_timestamp(EPOCH + second)))

    def answer(self, question_id):
        log = Path(questions.reply_log_path(self.home, ME))
        log.parent.mkdir(exist_ok=True)
        with log.open("a") as file:
            file.write(f"answer {question_id}\n")

    def poll(self, *, saves_cursor=True):
        batch = inbox.read_unread_batch(self.home, ME)
        unopened_mail.record_messages_as_unopened(self.home, self.state, ME, batch)
        if saves_cursor:
            inbox.save_read_position(self.home, ME, batch)

    def list_threads(self, **fields):
        return self.reader.list_threads(self.fleet, ListThreads(**fields))

    def read(self, thread, **fields):
        return self.reader.read_thread(self.fleet, ReadThread(thread, **fields))

    def read_pair(self, one, other=ME, **fields):
        return self.read(identify_thread(one, other), **fields)

    def show(self, sender):
        return self.service.mark_shown(ME, self.read_pair(sender).messages)

    def count(self):
        self._counts |= self.service.count_mail_in_changed_inboxes(self.fleet.registry_entries, (), ME)
        return self._counts[ME]

    def count_both_ways(self):
        """Return the unread messages of the screen, and those of the top bar."""
        return sum(summary.unread for summary in self.list_threads().threads), self.count().unseen_count

    def read_cursor(self):
        return inbox.read_unread_batch(self.home, ME, manager="").start
