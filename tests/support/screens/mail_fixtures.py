"""Helpers for the mail screens' tests: deliver real messages, open an inbox, and read the screen and the files."""

from pathlib import Path

from textual.events import Key
from textual.widgets import TextArea

from sot_tui.base.clock import format_timestamp
from sot_tui.comm import frames, inbox
from sot_tui.comm.home import CommHome
from sot_tui.screens.mail.compose import ComposeScreen
from sot_tui.screens.mail.screen import MessagesScreen
from sot_tui.screens.widgets.lines import LineList
from sot_tui.screens.widgets.reader import TextViewer
from tests.support.polling import read_json_lines
from tests.support.screens.real_engine import OpenDashboard

IDLE: dict[str, object] = {"state": "idle"}
STALE: dict[str, object] = {"state": "idle", "last_seen": "2001-01-01T00:00:00Z"}
ME = "operator-box"


def mail_to(
    home: CommHome, handle: str, *texts: str, sender: str = "anna", to: str | None = None, age: float = 0.0
) -> None:
    for text in texts:
        line = frames.encode_frame(
            sender, handle if to is None else to, "r", text, format_timestamp(home.clock.now() - age)
        )
        assert isinstance(inbox.append_lines(home, handle, line), inbox.MessagesAppended)


def mark_all_read(home: CommHome, handle: str) -> None:
    """Advance a handle's inbox cursor to the end, as its agent's poll does."""
    batch = inbox.read_unread_batch(home, handle)
    assert isinstance(batch, inbox.UnreadMessageBatch)
    assert isinstance(inbox.save_read_position(home, handle, batch), inbox.ReadPositionSaved)


def read_inbox(path: Path, handle: str) -> list[dict[str, object]]:
    return read_json_lines(path / "inbox" / f"{handle}.jsonl")


async def open_mail(opened: OpenDashboard, handle: str) -> MessagesScreen:
    opened.nav.select(handle)
    await opened.pilot.press("enter")
    await opened.until(lambda: isinstance(opened.app.screen, MessagesScreen), "the mail")
    screen = opened.app.screen
    assert isinstance(screen, MessagesScreen)
    await opened.until(lambda: not screen.listing.pending and screen.pane.is_settled.is_set(), "the conversations")
    return screen


def index(opened: OpenDashboard) -> LineList:
    return opened.app.screen.query_one("#index, #threads", LineList)


def visible_index_lines(opened: OpenDashboard) -> list[str]:
    """Return the rendered text of the message list's visible lines."""
    lines = index(opened)
    rows = (lines.render_line(y).text.rstrip() for y in range(lines.size.height))
    return [row for row in rows if row]


def body(opened: OpenDashboard) -> str:
    """Return what is in sight of the conversation, or the preview on the drafts screen."""
    screen = opened.app.screen
    if isinstance(screen, MessagesScreen):
        return screen.pane.view.visible_text
    return screen.query_one("#letter-text", TextViewer).text_wrapped_so_far


def flat_body(opened):
    return " ".join(body(opened).split())


def page_texts(opened):
    """Return the texts of the messages in sight."""
    view = opened.app.screen.pane.view
    return [view.page.messages[position].text for position in view.visible_range]


def listed_names(opened):
    """Return the first row of each listed conversation, without the cursor."""
    return [" ".join(row[1:].split()) for row in visible_index_lines(opened)[::2]]


def cursor_of(home, handle):
    """Return how many lines the cursor of a handle has passed."""
    return inbox.read_unread_batch(home, handle, manager="").start


def type_ahead(opened, *keys):
    """Send keys at once, without waiting for the screen in between."""
    for key in keys:
        opened.app.post_message(Key(key, key if len(key) == 1 else None))


def compose_area(opened: OpenDashboard) -> TextArea:
    return opened.app.screen.query_one("#compose-text, #reply-text", TextArea)


async def wait_for_screen(opened: OpenDashboard, kind: type[object]) -> None:
    await opened.until(lambda: isinstance(opened.app.screen, kind), f"the {kind.__name__}")


__all__ = [
    "IDLE",
    "ME",
    "STALE",
    "ComposeScreen",
    "MessagesScreen",
    "body",
    "compose_area",
    "index",
    "mail_to",
    "mark_all_read",
    "open_mail",
    "read_inbox",
    "visible_index_lines",
    "wait_for_screen",
]
