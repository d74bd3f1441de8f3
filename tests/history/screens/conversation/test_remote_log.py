"""A conversation on another machine: the frames are those of a local one, after few round trips."""

import asyncio
import json
import sqlite3
from collections import defaultdict
from contextlib import asynccontextmanager, closing
from copy import replace

import pytest
from rich.style import Style

from sot_tui.agents.transcripts.reading import logs
from sot_tui.agents.transcripts.reading.entries import TranscriptEntry
from sot_tui.base import json_values
from sot_tui.engine.client import ConversationPage, ReadConversationPage
from sot_tui.engine.history import service
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.screens.conversation import remote_log, rendering, values, view
from sot_tui.screens.conversation.document import ConversationDocument
from sot_tui.screens.conversation.remote_log import RemoteTranscriptReader
from sot_tui.screens.conversation.values import RenderOptions, Transcript
from tests.dashboard.unit.list_window import Window, change, ignore
from tests.history.screens.conversation.logs import answer, append, prompt, turns
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

OPTIONS = RenderOptions(60, 12, defaultdict(Style, dict.fromkeys(view._ROLES, Style())))


class Link:
    """Reads a log under another path, as another machine would, and counts the round trips that are waited for."""

    def __init__(self, path, agent="claude", **position):
        self.path = path
        self.fleet = Fleet()
        self.requests = []
        self.reply = None
        transcript = Transcript(agent, "/not/here", "s", remote_client=self, **position)
        self.reader = RemoteTranscriptReader(self, transcript, lambda: None)
        self.remote = ConversationDocument(transcript, OPTIONS, self.reader)
        self.local = ConversationDocument(Transcript(agent, str(path), "s", **position), OPTIONS)

    async def run_command(self, command):
        self.requests.append(command)
        page = self.reply or service.read_conversation_page(replace(command, path=str(self.path)))
        return json_values.decode_value(ConversationPage, json.loads(json.dumps(json_values.encode_value(page))))

    async def do(self, action=lambda _: None):
        """Act on both documents, and return how many round trips passed until the remote one matched the local one."""
        action(self.local)
        action(self.remote)
        expected = whole_frame(self.local)
        for round_trips in range(20):
            frame = whole_frame(self.remote)
            await self.deliver()
            if frame == expected:
                self.text = text_of(frame)
                return round_trips
        raise AssertionError((text_of(frame), text_of(expected)))

    async def deliver(self):
        await asyncio.sleep(0)
        await asyncio.gather(*self.reader._tasks)


def whole_frame(document):
    while (frame := document.render_frame()).is_partial:
        pass
    return frame


def text_of(frame):
    return "\n".join(line.text for line in frame.lines)


@asynccontextmanager
async def linked(*arguments, **position):
    link = Link(*arguments, **position)
    try:
        yield link
    finally:
        link.reader.close()
        await asyncio.gather(*link.reader._tasks, return_exceptions=True)


@pytest.fixture
def log(tmp_path, monkeypatch):
    monkeypatch.setattr(logs, "PAGE_BYTES", 2048)
    monkeypatch.setattr(service, "READ_SECS", 3600)
    monkeypatch.setattr(service, "SEARCH_SECS", 3600)
    monkeypatch.setattr(rendering, "MARKDOWN_CHARS", 0)  # plain text is much quicker to draw
    (tmp_path / "log").write_bytes(prompt("a needle") + turns(300, padding=200) + answer("the end"))
    return tmp_path / "log"


async def test_scrolling_a_remote_log_never_waits_for_the_network(log):
    async with linked(log) as link:
        assert text_of(link.remote.render_frame()).strip() == "Loading …"
        await link.do()
        await link.do()
        assert {await link.do(lambda document: document.scroll(-30)) for _ in range(65)} == {0}
        assert "a needle" in link.text
        assert {await link.do(lambda document: document.scroll(30)) for _ in range(65)} == {0}
        assert "the end" in link.text
        assert len(link.requests) <= 10


async def test_other_machine_skips_ahead_to_a_distant_search_match(log):
    async with linked(log) as link:
        await link.do()
        assert await link.do(lambda document: document.search("NEEDLE")) <= 2
        assert "a needle" in link.text
        assert await link.do(lambda document: document.go_to_next_match(1)) <= 1
        assert link.remote.render_frame().search_state == "No more matches"
        await link.do(lambda document: document.search("reply 29"))
        assert {await link.do(lambda document: document.go_to_next_match(-1)) for _ in range(9)} == {0}
        assert "reply 290." in link.text


async def test_history_preview_opens_at_its_start_line(log):
    async with linked(log, line=452, search_terms=("question",)) as link:
        assert await link.do() <= 2
        assert "question 150." in link.text


@pytest.mark.guard
async def test_view_follows_a_log_that_grows_is_replaced_or_vanishes(log):
    async with linked(log) as link:
        await link.do()
        asked = len(link.requests)
        link.reader.mark_cache_stale_if_engine_changed()
        await link.do()
        assert not [request for request in link.requests[asked:] if request.forward], "an idle log is not polled"
        for added, last in ((answer("one more"), "one more"), (turns(120), "reply 119.")):
            append(log, added)
            link.reader.mark_cache_stale()
            assert await link.do() <= 2
            assert last in link.text
        log.with_name("new").write_bytes(turns(2000) + answer("another file"))
        for edit, shown in ((lambda: log.with_name("new").rename(log), "another file"), (log.unlink, "is missing")):
            edit()
            link.reader.mark_cache_stale()
            await link.do()
            assert shown in link.text


async def test_opencode_answer_is_updated_while_it_is_being_written(tmp_path):
    def store(number, kind, **data):
        with closing(sqlite3.connect(tmp_path / "db")) as database, database:
            database.execute("CREATE TABLE IF NOT EXISTS session_message (session_id, seq PRIMARY KEY, type, data)")
            database.execute("REPLACE INTO session_message VALUES ('s', ?, ?, ?)", (number, kind, json.dumps(data)))

    store(1, "user", text="hello")
    store(2, "assistant", content=[{"type": "text", "text": "half"}])
    async with linked(tmp_path / "db", "opencode") as link:
        await link.do()
        store(2, "assistant", content=[{"type": "text", "text": "half and whole"}], time={"completed": 1})
        link.reader.mark_cache_stale()
        await link.do()
        assert "half and whole" in link.text


@pytest.mark.parametrize(
    ("reply", "shown"),
    [
        (ConversationPage((), 5, 5, has_more=True), "invalid page"),
        (
            ConversationPage((TranscriptEntry("new kind", "x"), TranscriptEntry("note", "kept", key=(1, 0))), 0, 9),
            "kept",
        ),
        (ConversationPage(error="atlas is not connected"), "atlas is not connected"),
    ],
)
@pytest.mark.guard
async def test_view_reports_an_unusable_page_and_stops_asking(log, reply, shown):
    async with linked(log) as link:
        link.reply = reply
        for _ in range(3):
            frame = whole_frame(link.remote)
            await link.deliver()
        assert shown in " ".join(text_of(frame).split())
        assert len(link.requests) == 1


@pytest.mark.guard
async def test_path_of_a_log_on_another_machine_is_never_opened_here():
    window = Window(Scene({}), atlas=Night([("tax", "Tax", "+ Done.", "")]))
    line = window.entry("shop-wt-tax")
    atlas = window.state.dashboard.machines["atlas"].client
    transcript = values.transcript_for_agent(window.state.dashboard, line)
    assert transcript.remote_client is atlas
    assert "missing" not in str(ConversationDocument(transcript, OPTIONS).render_frame())
    change(atlas, sessions={key: one.replace(agent="unknown") for key, one in atlas.fleet.sessions.items()})
    assert values.transcript_for_agent(window.state.dashboard, window.entry("shop-wt-tax")) is None


@pytest.mark.parametrize(("known", "error"), [("new", remote_log.PageNotReadyError), ("old", OSError)])
@pytest.mark.guard
async def test_remote_page_of_another_file_is_not_mixed_in(known, error):
    async def answer(_):
        reader.file_identity = known
        return ConversationPage((), 0, 5, file_identity="new")

    scene = Scene({})
    scene.answers[ReadConversationPage] = answer
    reader = RemoteTranscriptReader(scene, Transcript("claude", "/log"), ignore)
    reader.file_identity = "old"
    await reader._fetch_page(ReadConversationPage("claude", "/log", ""))
    reader.close()
    with pytest.raises(error):
        reader.read_page_before(5)
