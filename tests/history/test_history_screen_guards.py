"""Past conversations are shown harmlessly and from the right machine, and are resumed once and only as agreed."""

import asyncio
from types import SimpleNamespace

import pytest
from rich.style import Style
from textual.geometry import Size

from sot_tui.agents.sessions.session import Session
from sot_tui.agents.transcripts.reading.entries import ANSWER, CALL, NOTE, RAN, TranscriptEntry
from sot_tui.engine import client as commands
from sot_tui.fleet.checks.morning import TaskOutcome, TaskResult
from sot_tui.screens.conversation import document, remote_log, rendering, values, view
from sot_tui.screens.history import finished, resuming
from sot_tui.screens.history.conversations import ConversationHistoryScreen
from sot_tui.screens.widgets.lines import LineList
from tests.dashboard.unit.list_window import Window, change, ignore, make_read_only
from tests.support.screens.fleets import NOW
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

pytestmark = pytest.mark.guard

HOSTILE = "a\x1b[2Jb"
HIT = commands.ConversationSearchHit("claude", "past", "/logs/past", "", NOW, "/src/api", "Tax", "Tax", 1, NOW)
HOSTILE_HIT = HIT._replace(id=HOSTILE, folder=HOSTILE, title=HOSTILE, agent="unknown")
TURN = commands.FinishedTask(HIT, "Done", NOW, 5, "wt/tax", (HOSTILE,), HOSTILE, False, "", False)
OPTIONS = values.RenderOptions(60, 10, dict.fromkeys(view._ROLES, Style()))
FAILED = commands.CommandOutcome.failure("it did not work")
IN_STATE = commands.StartRowResult(False, "it did not work", code="state_root_inside_project")
REMOVED = commands.AlternativeResumeFolders(repository="/src/api")


async def resume(activity=None, *choices, row=None, **answers):
    """Resume `HIT` where an agent has this activity. Return the starts that were asked for, the key and the message."""
    window = Window({"api": activity} if activity else {})
    if row is not None:
        change(window.scene, sessions={"past": Session("claude", "past", row=row)})
    window.scene.answers |= {
        commands.FindAlternativeResumeFolders: commands.AlternativeResumeFolders(substitute="/new"),
        commands.ListFolders: commands.FolderSuggestions(project="/src/api"),
        **{getattr(commands, name): answer for name, answer in answers.items()},
    }
    window.state.wait_until_terminal_listed = lambda _: asyncio.sleep(0)
    window.screen.choices = list(choices)
    key = await resuming.resume_conversation(window.screen, HIT, (80, 24), fork=False)
    return window.scene.commands_of_type(commands.CreateRow), key, window.message


@pytest.mark.parametrize(
    ("activity", "choices", "options", "message"),
    [
        (None, [], {"row": ""}, ""),
        ("o", [], {"row": "api"}, "open here already"),
        ("o", [], {}, ""),
        (None, [], {"FindAlternativeResumeFolders": REMOVED}, ""),
        (None, [], {"FindAlternativeResumeFolders": commands.AlternativeResumeFolders(fault="lost")}, "lost"),
        (None, [], {"ListFolders": commands.FolderSuggestions()}, "not there"),
    ],
    ids=["open elsewhere", "open here", "folder in use", "worktree removed", "fault", "no folder"],
)
async def test_resume_when_it_is_unsafe_and_not_confirmed_then_nothing_starts(activity, choices, options, message):
    starts, _, shown = await resume(activity, *choices, **options)
    assert (starts, message in shown) == ([], True)


@pytest.mark.parametrize(("activity", "choices", "row"), [("o", [1], None), ("-", [], "api")])
async def test_resume_when_the_agent_there_has_ended_or_may_be_replaced_then_it_takes_its_place(activity, choices, row):
    starts, _, _ = await resume(activity, *choices, row=row)
    assert [start.instead_of for start in starts] == ["api"]


@pytest.mark.parametrize(
    ("choices", "answers", "roots"),
    [([], {}, []), ([1], {"CreateFolderForResume": FAILED}, []), ([1, 1], {}, ["/new"])],
)
async def test_resume_in_a_new_folder_is_tried_once_and_only_if_agreed_and_made(choices, answers, roots):
    starts, key, message = await resume(None, *choices, CreateRow=IN_STATE, **answers)
    assert ([start.root for start in starts[1:]], key, "did not work" in message) == (roots, "", bool(choices))


def open_screen(kind, window):
    """Return a history screen that needs no running app."""

    class Unmounted(kind):
        result_list, app = LineList(ignore), SimpleNamespace(run_worker=lambda job, **_: job.close())
        preview_pane = SimpleNamespace(show_transcript=ignore)
        set_widget_text = _search_after_delay = staticmethod(ignore)

    Unmounted.result_list.set_line_keys = lambda keys, _first="": setattr(Unmounted.result_list, "_keys", keys)
    return Unmounted(window.state, (80, 24), ignore, ignore)


@pytest.mark.parametrize("field", ["fault", "warning"])
@pytest.mark.parametrize(
    ("kind", "command", "result"),
    [
        (ConversationHistoryScreen, commands.SearchConversations, commands.ConversationSearchResults),
        (finished.FinishedWorkScreen, commands.ListFinishedWork, commands.FinishedTasksThisWeek),
    ],
)
async def test_results_when_they_are_incomplete_then_that_is_said(kind, command, result, field):
    window = Window({})
    window.scene.answers[command] = result(**{field: "unreadable"})
    await open_screen(kind, window).load_results()
    assert "unreadable" in window.message


async def test_result_is_drawn_and_copied_harmlessly_and_resumed_only_once():
    window, copied = Window({}), []
    window.scene.answers[commands.SearchConversations] = commands.ConversationSearchResults((HOSTILE_HIT,))
    screen = open_screen(ConversationHistoryScreen, window)
    await screen.load_results()
    screen.result_list._selected, screen.copy_with_notice = "1", lambda text, _: copied.append(text)
    screen.action_copy()
    assert "\x1b" not in "".join([*copied, *(span.text for span in screen.paint_result("1", 80, False))])
    assert not screen.get_transcript_for_result("1").path
    assert not screen.explain_why_action_unavailable("resume")
    screen.action_resume()
    assert screen.explain_why_action_unavailable("resume") == "Starting …"
    screen.get_transcript_for_result = ignore
    screen.action_reload()
    assert screen.explain_why_action_unavailable("resume") == "Select a conversation first"
    make_read_only(window.scene)
    await screen.load_results()
    assert [search.may_index for search in window.scene.commands_of_type(commands.SearchConversations)] == [True, False]


async def test_finished_work_is_drawn_harmlessly_and_each_task_has_only_its_own_turns():
    window = Window(Night([("tax", HOSTILE, "+ Done.", "")]))
    own = TURN._replace(conversation=HIT._replace(id="tax"))
    screen = open_screen(finished.FinishedWorkScreen, window)
    screen._groups = (commands.FinishedTaskGroup(HOSTILE, True, HOSTILE, (TURN,)),)
    screen._absence = finished.AbsenceSection(window.state, [TURN, own], ())
    ((key, task),) = screen._absence.tasks.items()
    screen._absence.tasks[key] = task._replace(name=HOSTILE)
    assert task.turns == [own]
    assert "\x1b" not in "".join(span.text for at in ("0", "0/0", key) for span in screen.paint_result(at, 80, False))
    assert "\x1b" not in task.list_entries()[-1].text
    assert task._replace(result=TaskResult(None, TaskOutcome.PASSED, NOW, "test_tax.py")).word == "tests changed"


def test_conversation_when_it_holds_escapes_or_links_then_none_reaches_the_terminal():
    renderer, text = rendering.EntryRenderer(OPTIONS, "Claude"), f"{HOSTILE} &#x202e; [a](b)\n\n```\n{HOSTILE}\n```"
    lines = [line for kind in (ANSWER, NOTE) for line in renderer.render_message(TranscriptEntry(kind, text))]
    lines.append(renderer.render_call_summary([TranscriptEntry(CALL, HOSTILE, verb=RAN)], 0, is_open=False))
    assert not {"\x1b", "\u202e"} & set("".join(line.text for line in lines))
    assert not any(segment.style and segment.style.link for line in lines for segment in line)
    frame = values.VisibleConversationLines(answer=HOSTILE)
    assert "\x1b" not in view.ConversationView.text_to_copy.fget(SimpleNamespace(selected_text="", frame=frame))


@pytest.mark.shorten(rendering, MARKDOWN_CHARS=20, MARKDOWN_TOKENS=5)
@pytest.mark.parametrize(("text", "is_rendered"), [("a", True), ("a" * 21, False), ("a\n\nb", False)])
def test_markdown_when_it_is_huge_then_it_is_not_rendered(text, is_rendered):
    assert bool(rendering.EntryRenderer(OPTIONS, "").render_markdown(text)) is is_rendered


async def test_log_when_it_is_on_another_machine_then_its_path_is_never_opened_here():
    window = Window(Scene({}), atlas=Night([("tax", "Tax", "+ Done.", "")]))
    line, atlas = window.entry("shop-wt-tax"), window.state.machines["atlas"].client
    transcript = values.transcript_for_agent(window.state, line)
    assert transcript.remote_client is atlas
    assert "missing" not in str(document.ConversationDocument(transcript, OPTIONS).render_frame())
    change(atlas, sessions={key: one._replace(agent="unknown") for key, one in atlas.fleet.sessions.items()})
    assert values.transcript_for_agent(window.state, window.entry("shop-wt-tax")) is None


@pytest.mark.parametrize(("known", "error"), [("new", remote_log.PageNotReadyError), ("old", OSError)])
async def test_remote_page_when_it_is_of_another_file_then_it_is_not_mixed_in(known, error):
    async def answer(_):
        reader.file_identity = known
        return commands.ConversationPage((), 0, 5, file_identity="new")

    scene = Scene({})
    scene.answers[commands.ReadConversationPage] = answer
    reader = remote_log.RemoteTranscriptReader(scene, values.Transcript("claude", "/log"), ignore)
    reader.file_identity = "old"
    await reader._fetch_page(commands.ReadConversationPage("claude", "/log", ""))
    reader.close()
    with pytest.raises(error):
        reader.read_page_before(5)


@pytest.mark.shorten(document, SLICE_SECS=600)
async def test_view_when_another_conversation_is_chosen_then_nothing_of_the_previous_one_is_shown(monkeypatch):
    class Unmounted(view.ConversationView):
        size = Size(60, 10)
        _apply_queued_commands_and_redraw = staticmethod(ignore)

    async def render_and_switch(function, *args):
        if args[1] is first:
            widget.show_transcript(second)
        else:
            shown.append(widget.visible_text)
        return function(*args)

    widget, shown = Unmounted(), []
    first, second = (values.Transcript("", excerpt=(TranscriptEntry(NOTE, text),)) for text in ("first", "second"))
    widget._role_styles = OPTIONS.styles
    monkeypatch.setattr(view, "asyncio", SimpleNamespace(to_thread=render_and_switch))
    widget.show_transcript(first)
    widget.frame = document.ConversationDocument(first, OPTIONS).render_frame()
    await view.ConversationView._apply_queued_commands_and_redraw.__wrapped__(widget)
    assert (shown, widget.visible_text.strip()) == ([""], "second")
