"""Pictures of the mail: reading, searching, writing, and what is not sent, at three sizes."""

import asyncio
from copy import replace

from sot_tui.base.clock import format_timestamp
from sot_tui.engine.client import (
    BroadcastResult,
    CommandOutcome,
    InboxMessage,
    ListThreads,
    LoadDrafts,
    MailSearchResult,
    MessageBody,
    MessageKind,
    ReadMessage,
    ReadThread,
    SavedDraft,
    SavedDraftList,
    SearchMail,
    SendBroadcast,
    SendMessage,
    ThreadList,
    ThreadPage,
    ThreadSummary,
)
from sot_tui.fleet.values.engine import EngineRole
from sot_tui.screens.mail.listings import SearchResults
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, fleet, inbox_message
from tests.support.screens.pictures import assert_snapshot_when, open_fleet, parametrize_states

ME = "operator-box"
SCHEMA = (
    "schema v3 is on main\n\nPlease look at the migration before noon: it drops the column `legacy_id`, and two "
    "readers still use it.\n\n> which readers?\n\n- Analysis, in `fit/load.py`\n- Paper, in the figures\n\nI can keep "
    "the column for one more release if you say so."
)
TO_ME = (
    inbox_message(1, "Docs-box", "numbers please", 86_000, read=True, opened=True),
    inbox_message(2, "Analysis-wt-rot-box", "the rotation fit converges, chi² = 1.03", 8000, read=True, opened=True),
    inbox_message(3, "Backend-box", "going down for CI", 900, kind=MessageKind.BROADCAST, read=True, opened=True),
    inbox_message(4, "Backend-box", SCHEMA, 240, read=True),
    inbox_message(5, "Paper-laptop", "漢字 und 👍🏽: figures are in\x1b]2;pwned\x07", 320, read=True),
    inbox_message(6, "", "{not json", None, kind=MessageKind.UNPARSED, read=True),
)
TO_OTHERS = (
    inbox_message(3, ME, "please fit again with the new schema", 7000, inbox="Analysis-wt-rot-box", read=True),
    inbox_message(9, ME, "keep it for one release", 200, inbox="Backend-box"),
    inbox_message(4, ME, "freeze at noon: only fixes to the schema", 90, inbox="Docs-box", kind=MessageKind.BROADCAST),
    inbox_message(2, "Docs-box", "which schema do the docs describe?", 3000, inbox="Backend-box", read=True),
    inbox_message(5, "Backend-box", "v3:\n\n```python\nload_schema(version=3)\n```", 2900, inbox="Docs-box"),
)
REFUSED = "FAILED -> @Old-laptop: no live session holds @Old-laptop"


def draft(slot: str, to: str, text: str, age: float, **more: object) -> SavedDraft:
    return replace(SavedDraft(slot, to, text, at=format_timestamp(NOW - age)), **more)  # type: ignore[arg-type]


UNSENT = SavedDraftList(
    (
        draft("to:Docs-box", "Docs-box", "Can you also", 4000),
        draft("to:Old-laptop", "Old-laptop", "Are you still there?\n\nThe figures are due.", 300, refused=REFUSED),
        draft(
            "all",
            "",
            "The build is green again.",
            60,
            to_all=True,
            left=("Old-laptop",),
            refused=f"Delivered to 8 of 9 agents.\n{REFUSED}",
        ),
    )
)


async def found(command: SearchMail) -> MailSearchResult:
    """Search as the engine does, in the few letters there are."""

    def wanted(one: InboxMessage) -> bool:
        text = f"{one.sender} {one.inbox} {one.text}".lower()
        if command.sender:
            return one.sender == command.sender
        if command.owner:
            return command.owner in {one.inbox, one.sender}
        return all(word in text for word in command.words)

    return MailSearchResult(tuple(filter(wanted, (*TO_ME, *TO_OTHERS))))


def offer_threads(*messages):
    """Return the engine's answers for these messages."""
    threads = {}
    for message in sorted(messages, key=lambda message: message.sent_at):
        threads.setdefault(message.thread, []).append(replace(message, opened=message.opened or message.inbox != ME))

    async def list_threads(command):
        summaries = []
        for thread, page in threads.items():
            unread = sum(not message.opened and message.kind is MessageKind.DIRECTED for message in page)
            if command.party in {"", *thread.parties}:
                summaries.append(ThreadSummary(thread, page[-1], unread, bool(unread)))
        return ThreadList(tuple(summaries))

    async def read_thread(command):
        return ThreadPage(tuple(threads[command.thread]))

    return {ListThreads: list_threads, ReadThread: read_thread}


async def never(_):
    await asyncio.Event().wait()


NIGHT = "The log of the night, line by line. " * 30
LONG = {
    **offer_threads(replace(inbox_message(1, "Docs-box", NIGHT[:400], 60), chars=10_000_000)),
    ReadMessage: MessageBody(NIGHT, 10_000_000),
}
BROKEN = ThreadList(error=f"the inbox of @{ME} could not be read: Input/output error")
SOME = BroadcastResult(False, "Broadcast to 8 of 9 agent(s).", failed=(REFUSED,), left=("Old-laptop",), reached=8)
READ_ONLY = fleet(role=EngineRole.READ_ONLY, read_only_reason="this dashboard was opened read-only (--readonly)")

STATES = {
    "inbox": ("SL", "m", ME, "Please look", {}),
    "inbox-light": ("M", "m", ME, "Please look", {}),
    "inbox-ascii": ("S", "m", ME, "Please look", {}),
    "dead-lock": ("M", "m", ME, "Please look", {"fleet": fleet(lock=DEAD_HOLDER_LOCK)}),
    "read-only": ("M", "m r", ME, "opened read-only", {"fleet": READ_ONLY}),
    "reading": ("S", "m enter", ME, "Please look", {}),
    "of-an-agent": ("SM", "m m G", "Backend-box", "load_schema", {}),
    "long": ("L", "m", ME, "9,998,920", LONG),
    "empty": ("S", "m", ME, "No messages", offer_threads()),
    "unreadable": ("S", "m", ME, "Input/output", {ListThreads: BROKEN}),
    "search": ("SL", "m slash s c h e m a enter", ME, "5 found", {}),
    "search-begun": ("S", "m slash", ME, "Type words", {}),
    "search-in-vain": ("S", "m slash q", ME, "Nothing found", {}),
    "sent": ("M", "m s", ME, "2 not read yet", {}),
    "compose": ("SM", "c b o down", ME, "Press tab", {}),
    "reply": ("SL", "m r", ME, "^s send", {}),
    "refused": (
        "SM",
        "r h i ctrl+s",
        "Old-laptop",
        "FAILED",
        {SendMessage: CommandOutcome(succeeded=False, message=REFUSED)},
    ),
    "sending": ("S", "r h i ctrl+s", "Docs-box", "Sending …", {SendMessage: never}),
    "to-all": ("S", "b h i ctrl+s", ME, "Send this to 9", {}),
    "to-all-refused": ("M", "b h i ctrl+s right enter", ME, "8 of 9", {SendBroadcast: SOME}),
    "drafts": ("SL", "u", ME, "2 failed", {LoadDrafts: UNSENT}),
    "drafts-none": ("S", "u", ME, "No drafts", {}),
    "drafts-delete": ("M", "u delete", ME, "Delete this", {LoadDrafts: UNSENT}),
    "help": ("L", "m question_mark", ME, "Keys in messages", {}),
}
"""Sizes, keys, who is selected before them, the words to wait for, and what the engine answers."""


@parametrize_states(STATES)
async def test_picture(size, look, keys, state, svg, txt, monkeypatch):
    monkeypatch.setattr(SearchResults, "TYPING_SECS", 0)  # else a part of the word may be what is marked
    who, words, answers = state

    def laid_out(client):
        client.answers |= offer_threads(*TO_ME, *TO_OTHERS) | {SearchMail: found} | answers

    async with open_fleet(size, answers.get("fleet", fleet()), prepare_client=laid_out, **look) as pilot:
        app = pilot.app
        app.nav.select(who)
        await pilot.pause()
        await pilot.press(*keys)
        await assert_snapshot_when(lambda text: words in text, pilot, svg, txt)
