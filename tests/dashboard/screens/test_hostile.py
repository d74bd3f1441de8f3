"""Hostile strings in every place that a file can put them: nothing crashes, nothing is raw, columns stay columns."""

import ast
import asyncio
import unicodedata
from pathlib import Path

import pytest
from rich.cells import cell_len
from textual.content import Content
from textual.pilot import Pilot

from sot_tui import screens
from sot_tui.base.text import UNSAFE_CODE_POINTS
from sot_tui.engine import client as commands
from sot_tui.engine.client import (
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
    SendMessage,
    ThreadList,
    ThreadPage,
    ThreadSummary,
)
from sot_tui.fleet.values.engine import ServiceFailure
from sot_tui.fleet.values.fleet import Fleet
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.fleet.values.registry_lock import RegistryLockPhase, RegistryLockRemoval, RegistryLockState
from sot_tui.screens.app import SotApp
from sot_tui.screens.dialogs import palette
from sot_tui.screens.dialogs.name_and_note import NameAndNoteDialog
from sot_tui.screens.list.nav import AgentListScreen
from sot_tui.screens.mail.listings import SearchResults
from sot_tui.screens.terminals import remote_row
from sot_tui.screens.widgets.lines import LineList
from tests.answers.screens.opening import showing
from tests.dashboard.unit.test_show import HOSTILE
from tests.support.screens.fleets import NOW, FakeClient, agents, entry, fleet, inbox_message
from tests.support.screens.pilot import render_screen_lines
from tests.support.screens.real_engine import OpenDashboard
from tests.support.screens.scenes import Scene, open_scene, press, terminal
from tests.support.sweeps import sweep

SIZE = (80, 24)
_KINDS = {"markup": HOSTILE[:3], "controls": HOSTILE[3:6] + HOSTILE[11:13], "widths": HOSTILE[6:11] + HOSTILE[13:14]}
_KINDS |= {"long": HOSTILE[15:13:-1], "empty": ()}


def with_hostile_text(*kinds_in_gate: str) -> pytest.MarkDecorator:
    """Give a test the texts of each kind in one line. The gate runs the named kinds, and the hunt runs them all.

    A place cleans its text or does not, and `test_show.py` tries each text by itself.
    """
    cases = [
        pytest.param("".join(texts), id=kind, marks=() if kind in kinds_in_gate else pytest.mark.stress)
        for kind, texts in _KINDS.items()
    ]
    return pytest.mark.parametrize("text", cases)


def hostile_fleet() -> Fleet:
    entries: dict[str, dict[str, object]] = {}
    for at, text in enumerate(HOSTILE):
        handle = f"{at:02d}{text}"
        entries[handle] = entry(
            host=text if at % 2 else "box",
            state="blocked",
            summary=text,
            dialog=text,
            root=text,
            workspace_id=text,
            repo=text,
        )
        entries[f"{at:02d}-plain"] = entry(at=8, state="working", summary=text, floor=text)
    entries["operator-box"] = entry(at=None)
    mail = {handle: InboxSummary(MailCountStatus.FAULT, error=HOSTILE[3]) for handle in entries}
    return fleet(registry_entries=agents(entries), mail=frozendict(mail))


def painted(pilot: Pilot[None]) -> list[str]:
    """Return the screen's lines as they go to the terminal, after checking that nothing in them acts on it."""
    lines = [strip.text for strip in render_screen_lines(pilot.app)]
    for line in lines:
        for char in line:
            assert unicodedata.category(char) not in {"Cc", "Cf", "Cs", "Cn", "Co", "Zl", "Zp"}, repr(line)
        assert cell_len(line) == pilot.app.size.width, repr(line)
    return lines


@sweep(width=[200, 80, 50], in_gate=[(80,)])
async def test_list_columns_stay_aligned_with_hostile_text_everywhere(width: int) -> None:
    client = FakeClient(hostile_fleet())
    app = SotApp(client)
    async with app.run_test(size=(width, 90 if width == 80 else 50)) as pilot:
        await pilot.pause()
        assert isinstance(app.screen, AgentListScreen)
        for _ in HOSTILE:
            await pilot.press("j")
            painted(pilot)
        listed = app.screen.query_one("#fleet", LineList)
        texts = [listed.render_line(y).text for y in range(listed.size.height)]
        assert {cell_len(text) for text in texts} == {listed.size.width}
        if width > 50:  # a narrow list has no room for ages
            ages = [text for text in texts if "8s" in text]
            assert len(ages) >= len(HOSTILE)
            assert len({cell_len(text[: text.rindex("8s")]) for text in ages}) == 1, "the ages stand in one column"
        assert app.is_running


async def wait_for_page(pilot: Pilot[None]) -> None:
    app = pilot.app
    opened = OpenDashboard(None, app.machine_state.client, app, pilot)
    await opened.until(lambda: app.screen is not app.nav and app._keys.is_empty and app.screen.pane.view.page.messages)


@with_hostile_text(*_KINDS)
async def test_hostile_text_in_mail_has_no_effect(text: str) -> None:
    letters = (
        InboxMessage(1, MessageKind.DIRECTED, text, text, text, text, text, read=False),
        InboxMessage(2, MessageKind.UNPARSED, "", "", "", text, "", read=True),
        inbox_message(3, "Docs-box", text, 5),
    )
    client = FakeClient(fleet())
    summaries = tuple(ThreadSummary(letter.thread, letter) for letter in letters)
    client.answers[ListThreads] = ThreadList(summaries, notes=(text,))
    client.answers[ReadThread] = ThreadPage(letters, notes=(text,))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        for key in ("enter", "j", "j", "g", "r"):
            await pilot.press(key)
            await wait_for_page(pilot)
            painted(pilot)
        assert app.screen.pane.reply.field.has_focus
        assert app.is_running


@with_hostile_text("markup", "controls")
async def test_hostile_text_in_search_sent_mail_and_threads_has_no_effect(text: str) -> None:
    letters = (
        InboxMessage(
            1, MessageKind.DIRECTED, text, text, text, text, text, read=False, inbox=text, mark="1-1", chars=len(text)
        ),
        InboxMessage(2, MessageKind.BROADCAST, text, "", text, text, text, read=True, inbox="operator-box", mark="2-2"),
        InboxMessage(
            3, MessageKind.DIRECTED, "operator-box", text, text, text, text, read=True, inbox=text, mark="3-3"
        ),
    )
    client = FakeClient(fleet())
    client.messages = letters
    client.answers[SearchMail] = MailSearchResult(letters, notes=(text,))
    client.answers[ReadMessage] = MessageBody(text, 10 * len(text) + 1, error=text)
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("enter")
        for keys in (("s",), ("t",), ("enter",), ("escape", "slash", "x")):
            await pilot.press(*keys)
            await wait_for_page(pilot)
            painted(pilot)
        while SearchMail(("x",)) not in client.commands:
            await pilot.pause(0.05)
        await pilot.press("enter", "j", "y")
        await pilot.pause()
        painted(pilot)
        assert isinstance(app.screen.listing, SearchResults)
        assert app.screen.query_one("#threads", LineList).line_keys


@with_hostile_text("markup", "controls")
async def test_hostile_text_in_drafts_has_no_effect(text: str) -> None:
    client = FakeClient(fleet())
    kept = (
        SavedDraft("a", text, f"x{text}", text, text, at=text),
        SavedDraft("b", "", f"x{text}", to_all=True, left=(text,)),
    )
    client.answers[LoadDrafts] = SavedDraftList(kept, (text,))
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.press("u")
        await pilot.pause()
        painted(pilot)
        assert len(app.screen.query_one("#index", LineList).line_keys) == 2
        for key in ("j", "delete"):
            await pilot.press(key)
            await pilot.pause()
            painted(pilot)
        # What is written on is the person's own, down to signs whose width nobody agrees on; nothing in it acts.
        for keys in (("escape", "enter"), ("escape", "k", "enter")):
            await pilot.press(*keys)
            await pilot.pause()
            written = "".join(strip.text for strip in render_screen_lines(app))
            assert UNSAFE_CODE_POINTS.isdisjoint(map(ord, written))
        assert app.is_running


@with_hostile_text("markup", "controls")
async def test_hostile_text_in_status_messages_has_no_effect(text: str) -> None:
    """Banners, dialog and message line quote records, paths and faults."""
    lock = RegistryLockState(
        RegistryLockPhase.HELD,
        record=text,
        holder=text,
        age_s=9,
        dead=True,
        verdict=text,
        recovery=text,
        inspection_count=3,
        inspected_at=NOW,
    )
    client = FakeClient(
        fleet(
            lock=lock,
            home=text,
            host=text,
            registry=RegistryReadResult(RegistryReadStatus.UNREADABLE, NOW - 9, error=text, version=text),
            service_failures=(ServiceFailure(text, text, NOW),),
        )
    )
    client.answers[SendMessage] = CommandOutcome(succeeded=False, message=f"FAILED -> @x: {text}")
    app = SotApp(client)
    async with app.run_test(size=(80, 24)) as pilot:
        await pilot.pause()
        painted(pilot)
        app.machine_state.show_command_result(CommandOutcome(succeeded=False, message=text))
        await pilot.press("l")
        painted(pilot)
        await pilot.press("ctrl+r")
        await pilot.pause()
        painted(pilot)
        client.show(client.fleet.replace(lock=lock.replace(dead=False)))
        await pilot.pause()
        painted(pilot)
        client.show(fleet(last_lock_removal=RegistryLockRemoval(text, text, NOW)))
        await pilot.press("escape", "escape")
        painted(pilot)
        await pilot.press("question_mark")
        await pilot.pause()
        painted(pilot)
        assert app.is_running


@with_hostile_text("markup", "controls")
async def test_hostile_names_notes_and_wall_titles_have_no_effect(text):
    said = text[:500].encode(errors="replace").decode()
    scene = Scene({"anna": f"* {said}", f"b{said}": "o"})
    scene.viewers = {row: terminal("$") for row in scene.viewers}  # a terminal may show a font's private signs
    async with open_scene(scene, (160, 30)) as opened:
        opened.app.machine_state.update_agent_marks("row:anna", name=f"[b]N{text}", note=f"[i]n{text}")
        opened.nav.select("anna-box")
        for keys in ("p", "w", "I", "N", "x", "v", ("ctrl+p", *"@anna")):
            await press(opened, *keys)
            await opened.until(lambda: "[b]N" in opened.screen_text(), f"the name as written, after {keys}")
            painted(opened.pilot)
            await press(opened, "escape")


def _says_no_markup(call: ast.Call) -> bool:
    """Tell whether a call says `markup=False`."""
    return any(
        word.arg == "markup" and isinstance(word.value, ast.Constant) and word.value.value is False
        for word in call.keywords
    )


def _is_content_or_none(value: ast.expr) -> bool:
    if isinstance(value, ast.BoolOp):
        return all(map(_is_content_or_none, value.values))
    if isinstance(value, ast.Call):
        return ast.unparse(value.func) in {"Content", "show.make_sanitized_content"}
    return ast.unparse(value) == "None"


SCREENS = Path(screens.__file__).parent
OUR_MARKUP = {"show.py", "status_lines.py", "radio_choice.py", "wording.py"}
"""Where markup of our own is made content; each puts foreign text in as values, or has none."""


@pytest.mark.parametrize("path", sorted(SCREENS.rglob("*.py")), ids=lambda path: path.name)
@pytest.mark.guard
def test_modules_pass_text_to_widgets_only_as_content_objects(path: Path) -> None:
    """One module makes content of text; a string handed to a widget is parsed as markup."""
    tree = ast.parse(path.read_text(encoding="utf-8"))
    as_written = {id(node.func) for node in ast.walk(tree) if isinstance(node, ast.Call) and _says_no_markup(node)}
    for node in ast.walk(tree):
        if isinstance(node, ast.ImportFrom) and node.module == "textual.widgets":
            assert path.name == "show.py" or not {"Static", "Label"} & {name.name for name in node.names}
        elif isinstance(node, ast.Attribute):
            assert node.attr != "notify" or id(node) in as_written
            assert node.attr != "from_markup" or path.name in OUR_MARKUP
        elif isinstance(node, ast.Call) and isinstance(node.func, ast.Name) and node.func.id == "Button":
            assert isinstance(node.args[0], ast.Call), "a button's label is a Content"
        elif isinstance(node, ast.Assign):
            # What a person has typed into a form is kept as it is: `_form.label` is no widget's.
            named = {
                target.attr
                for target in node.targets
                if isinstance(target, ast.Attribute) and not ast.unparse(target).startswith("self._form.")
            }
            titled = named & {"border_title", "border_subtitle", "label"}
            made = _is_content_or_none(node.value) or path.name == "tile.py"  # whose titles are tried above
            assert not titled or made, "a title is a Content"


@pytest.mark.guard
async def test_old_or_hostile_outside_text_is_labelled_and_inert(monkeypatch):
    monkeypatch.setattr(remote_row, "POLL_SECS", 0)
    replies = [commands.RemoteAgentScreen(("last words",)), commands.RemoteAgentScreen((), "atlas is offline")]

    async def read_screen(_command):
        return replies.pop(0) if replies else await asyncio.Event().wait()

    async with open_scene({"api": "o"}, SIZE) as one:
        state = one.app.machine_state
        one.engine.answers[commands.ReadRemoteScreen] = read_screen
        async with showing(one, remote_row.RemoteTerminalScreen(state, "api-box")):
            await one.until(lambda: "as of" in one.widget_text("#far-head"))
            assert "last words" in one.screen_text()
        first, second, *_ = one.engine.commands_of_type(commands.ReadRemoteScreen)
        assert (first.viewed, second.viewed) == (True, False)
        state.update_agent_marks("api-box", name="a\x1bb", note="c\x1bd")
        async with showing(one, dialog := NameAndNoteDialog(state, "api-box", "api")):
            assert all(field.value.isprintable() for field in dialog.query("TextField"))
        assert all(entry.name.isprintable() for entry in palette.ActionAndAgentProvider(one.nav)._iter_entries(None))
    assert palette._format_palette_entry(Content(""), "[b]a\x1b").plain[1:].isprintable()
