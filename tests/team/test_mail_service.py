"""How long a task's mail waits for a place, and when an exchange is ended, on the simulated engine."""

import asyncio
import os

import pytest

from sot_tui.agents.report import IDLE, WORKING
from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames
from sot_tui.engine.client import ResumeRow
from sot_tui.engine.lifecycle import exchanges, task_mail
from sot_tui.engine.planned.places import RESERVATION_SECS, Places
from sot_tui.engine.wake.admission import admit_mail
from sot_tui.fleet.lifecycle.phases import Cause, Phase
from sot_tui.fleet.lifecycle.waits import NO_PLACE
from sot_tui.fleet.planned.task_file import RUNNING, StoredTask
from sot_tui.fleet.roster import get_roster
from sot_tui.fleet.values.mail import MAIL_SECS, InboxSummary, MailNoticeFailure
from tests.lifecycle.test_waits import add_sibling, make_night, read
from tests.planned.stand_ins import NOW, ROW, engine, make_task
from tests.team.test_mail_phases import RESTING, unread

__all__ = ["engine"]
pytestmark = pytest.mark.guard

ROUND_SECS = 2 * task_mail.POLL_SECS


@pytest.fixture
async def core(engine):
    """Run the mail service, with one place."""
    engine.core.configure(max_working=1)
    engine.core.start_service(task_mail.TaskMailService(engine.core))
    return engine.core


def show(core, sibling, **changes):
    """List the task `tax` with these changes, and the task `b` in the state `sibling`."""
    fleet = add_sibling(make_night(**changes), state=sibling)
    fields = ("registry_entries", "rows", "sessions", "checks", "started_tasks", "mail", "mail_notice_failures")
    core.update_fleet(**{name: getattr(fleet, name) for name in fields})


def read_status(core):
    return read(core.fleet, core.home.clock.now())[1]


async def test_resting_task_is_resumed_for_its_mail_only_once_it_has_a_place(engine, core):
    show(core, WORKING, row=RESTING, mail=unread(NOW))
    await asyncio.sleep(2 * MAIL_SECS)
    assert engine.commands == []

    show(core, IDLE, row=RESTING, mail=unread(NOW))
    await asyncio.sleep(ROUND_SECS)
    assert engine.commands == [ResumeRow(ROW)]


async def test_mail_for_a_running_task_does_not_lapse_while_it_waits_for_a_place(core):
    held = {"tax": MailNoticeFailure(NO_PLACE, NOW)}
    show(core, WORKING, mail=unread(NOW), mail_notice_failures=held)
    await asyncio.sleep(2 * MAIL_SECS)
    assert read_status(core).cause is Cause.MAIL
    assert admit_mail(core, "tax") == NO_PLACE

    show(core, IDLE, mail=unread(NOW), mail_notice_failures=held)
    await asyncio.sleep(2 * RESERVATION_SECS)
    assert core.get(Places).count_free_places() == 0, "the place is kept for the wake"
    assert admit_mail(core, "tax") == ""


class Exchange:
    """Two tasks that take turns to thank each other, and read each message at once."""

    def __init__(self, core):
        self.core = core
        self.version = "v1"
        self._pair = ["tax", "b"]

    async def read_version(self, _core, _folder):
        return self.version

    async def send(self, count):
        for _ in range(count):
            sender, recipient = self._pair
            self._file_message(sender, recipient)
            self._pair.reverse()
            await asyncio.sleep(ROUND_SECS)

    def _file_message(self, sender, recipient):
        home = self.core.home
        os.makedirs(home.inbox_folder, exist_ok=True)
        with open(home.inbox_path(recipient), "ab") as inbox:
            inbox.write(frames.encode_frame(sender, recipient, "shop", "thanks", format_timestamp(home.clock.now())))
        mail = self.core.fleet.mail
        self.core.update_fleet(mail={**mail, recipient: InboxSummary(total=mail[recipient].total + 1)})


@pytest.fixture
async def exchange(engine, core, monkeypatch):
    exchange = Exchange(core)
    monkeypatch.setattr(exchanges, "read_version", exchange.read_version)
    await engine.plan(*(StoredTask(make_task(name), RUNNING, row=name) for name in ("tax", "b")))
    await engine.plan(removed=["task:tax", "task:b"])  # both have finished
    show(core, IDLE, mail={"tax": InboxSummary(), "b": InboxSummary()})
    await asyncio.sleep(ROUND_SECS)
    return exchange


def read_ended_exchanges(engine):
    return {stored.row: stored.ended_exchanges for stored in engine.on_disk.finished if stored.ended_exchanges}


async def test_exchange_without_work_is_ended(engine, core, exchange):
    await exchange.send(exchanges.MAX_IDLE_MESSAGES - 1)
    assert read_ended_exchanges(engine) == {}
    await exchange.send(1)
    assert read_ended_exchanges(engine) == {"tax": ("b",), "b": ("tax",)}
    assert read_status(core).phase is Phase.TO_REVIEW


async def test_idle_exchange_is_published_until_a_file_changes(core, exchange):
    await exchange.send(exchanges.MAX_IDLE_MESSAGES - 1)
    assert core.fleet.idle_exchanges == ()
    await exchange.send(2)
    folders = [agent.work_folder for agent in get_roster(core.fleet)]
    await core.get(exchanges.ExchangeWatch).examine(folders)
    assert core.fleet.idle_exchanges == (("b", "tax"),)
    exchange.version = "v2"
    await core.get(exchanges.ExchangeWatch).examine(folders)
    assert core.fleet.idle_exchanges == ()


async def test_prompt_starts_the_count_of_an_exchange_again(core, exchange):
    await exchange.send(exchanges.MAX_IDLE_MESSAGES)
    sessions = {key: session.replace(prompted_at=NOW + 60) for key, session in core.fleet.sessions.items()}
    core.update_fleet(sessions=sessions)
    await exchange.send(1)
    assert core.fleet.idle_exchanges == ()


async def test_exchange_goes_on_if_a_file_has_changed(engine, exchange):
    await exchange.send(exchanges.MAX_IDLE_MESSAGES - 1)
    exchange.version = "v2"
    await exchange.send(exchanges.MAX_IDLE_MESSAGES - 1)
    assert read_ended_exchanges(engine) == {}
