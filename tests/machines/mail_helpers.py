"""Writes messages with chosen times, and reads the messages screen of a dashboard over several machines."""

import time

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames
from sot_tui.screens.mail.screen import MessagesScreen
from tests.support.screens.mail_fixtures import body

START = int(time.time()) - 86_400
QUESTION = '[question 0123abcd 1="main" 2="next"] Which branch?'


def deliver(folder, sender, inbox, texts, *, to=None):
    """`texts` maps each text to its seconds after `START`, or to a literal timestamp."""
    lines = []
    for text, at in texts.items():
        stamp = at if isinstance(at, str) else format_timestamp(START + at)
        lines.append(frames.encode_frame(sender, inbox if to is None else to, "r", text, stamp))
    with (folder / f"inbox/{inbox}.jsonl").open("ab") as file:
        file.write(b"".join(lines))


async def wait_for_machine(opened, name="atlas"):
    machines = opened.app.dashboard.machines
    await opened.until(lambda: name in machines and machines[name].fleet.operator in machines[name].fleet.mail, name)
    return machines[name]


async def open_messages(opened):
    await opened.pilot.press("m")
    await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen), "the messages")
    screen = opened.app.screen
    await opened.until(lambda: not screen.listing.pending and screen.pane.is_settled.is_set(), "the conversations")
    return screen


async def select(opened, preview):
    screen = opened.app.screen
    await opened.until(lambda: preview in list_previews(opened), preview)
    (entry,) = (entry for entry in screen.listing.entries if entry.message.preview == preview)
    await opened.click_list_line(screen.thread_list, entry.key)
    await opened.until(lambda: preview in body(opened), preview)


async def reply(opened, text):
    await opened.pilot.press("r")
    await opened.until(lambda: opened.app.screen.pane.reply.field.has_focus, "the reply box")
    await opened.pilot.press(*text, "ctrl+s")


def list_previews(opened):
    return sorted(entry.message.preview for entry in opened.app.screen.listing.entries)


def list_page(opened):
    return [message.text for message in opened.app.screen.pane.view.page.messages]


async def wait_for_unread(opened, count):
    """Wait until both the list and the top bar have this count."""

    def count_both():
        in_list = sum(entry.unread for entry in opened.app.screen.listing.entries)
        return in_list, sum(machine.unopened_message_count for machine in opened.app.dashboard.machines.values())

    await opened.until(lambda: count_both() == (count, count), f"{count} unread")
