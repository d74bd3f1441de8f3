"""What the list's lines and the pane say: they hide no need, admit what is unknown, and draw no escape."""

import pytest

from sot_tui.agents.report import StatusReport
from sot_tui.cli.commands.needs import _format_pending_request
from sot_tui.fleet.needs import list_items_needing_user
from sot_tui.fleet.overview import quote_title
from sot_tui.fleet.queue_file import StoredPrompt, StoredPromptQueue
from sot_tui.fleet.status.attention import AttentionReason
from sot_tui.fleet.terminals import ENDED_BY_USER
from sot_tui.fleet.turns.last_turn import get_turn
from sot_tui.fleet.values.mail import InboxSummary, MailCountStatus
from sot_tui.fleet.values.registry import RegistryReadResult, RegistryReadStatus
from sot_tui.git.checks.results import CheckState, TurnEnd, WorkCheck, WorkDoubts
from sot_tui.git.status import GitStatus
from sot_tui.screens import show
from sot_tui.screens.list import arranging, entry_rows, entry_text, titles, wording
from sot_tui.screens.list.empty_list import format_empty_list_text
from sot_tui.screens.list.rows import parts
from sot_tui.screens.machines.outage import describe_machines_with_stale_data, format_no_waiting_agents_text
from sot_tui.screens.prompts.bar import format_queued_prompt_count
from sot_tui.screens.terminals import heading, wall
from sot_tui.screens.terminals.heading import format_pane_header
from sot_tui.screens.widgets.lines import fit_span
from sot_tui.screens.widgets.top_bar import TopBar
from sot_tui.screens.window_state import DashboardState
from tests.dashboard.unit.list_window import OUTAGE, Window, change, change_row, clock, draw, make_read_only
from tests.support.screens.fleets import DEAD_HOLDER_LOCK, NOW, agents, entry, fleet
from tests.support.screens.night import Night
from tests.support.screens.scenes import Scene

__all__ = ["clock"]

pytestmark = pytest.mark.guard


HOSTILE = "a\x1b[2Jb"
SHOWN = "a␛[2Jb"
TAX = "shop-wt-tax"
UNREADABLE = RegistryReadResult(RegistryReadStatus.UNREADABLE, NOW)


async def test_heading_of_a_task_that_removed_tests_says_so():
    state = DashboardState(Scene({"api": "+ Done"})).local
    line = state.find_agent_list_entry("api-box")
    check = WorkCheck(
        CheckState.PASSED, turn_stamp=get_turn(line.agent, NOW).mark.stamp, doubts=WorkDoubts(lost_tests=("t",))
    )
    state.client.show(state.fleet.replace(checks={line.agent.id: check}))
    assert (
        "Removed tests" in format_pane_header(state.fleet, state.find_agent_list_entry("api-box"), NOW, "", 200).plain
    )


async def test_task_that_ends_with_a_question_does_not_look_finished():
    window = Window(Night([("tax", "Round tax", "+ Which rate?", "")]))
    checks = window.scene.fleet.checks
    change(window.scene, checks={key: one.replace(turn_end=TurnEnd(has_question=True)) for key, one in checks.items()})
    assert "1 asks" in draw(TopBar, window.state, lambda: True)
    assert wording.get_state_symbol_and_colour(window.entry(TAX))[1] == "blocked"


def format_empty_list(registry):
    window = Window({})
    change(window.scene, registry=registry)
    return format_empty_list_text(window.state).plain


async def test_list_is_not_called_empty_before_it_has_been_read():
    assert not format_empty_list(RegistryReadResult(RegistryReadStatus.NOT_YET))


async def test_list_is_not_presented_as_complete_if_the_address_book_is_unreadable_or_newer():
    assert "cannot be listed" in format_empty_list(UNREADABLE)
    newer = RegistryReadResult(RegistryReadStatus.PRESENT, NOW, version=2)
    assert "version 2" in wording.format_registry_problem_banner(fleet(registry=newer), NOW).plain


@pytest.mark.parametrize(
    ("prepare", "words"),
    [
        (lambda _: None, "Crashed"),
        (lambda scene: change_row(scene, "api", start_error="no such program"), "Could not run"),
        (lambda scene: scene.interrupt("api"), "in the middle of a turn"),
    ],
)
async def test_line_says_how_its_agent_ended_badly(prepare, words):
    window = Window({"api": "x"})
    prepare(window.scene)
    assert words in wording.format_agent_summary(window.scene.fleet, window.entry("api"), NOW)


async def test_held_agent_needs_the_user_and_its_line_says_why():
    window = Window({"api": "-"})
    change_row(window.scene, "api", is_held=True, start_error="held: it was started with KEY")
    line = window.entry("api")
    assert line.why is AttentionReason.HELD
    assert wording.format_agent_summary(window.scene.fleet, line, NOW) == "Held: it was started with KEY"


async def test_held_agents_pane_says_how_to_go_on():
    window = Window({"api": "-"})
    change_row(window.scene, "api", phase="terminal", is_held=True, start_error="held: it was started with KEY")
    text = wording.format_text_for_unavailable_terminal(window.scene.fleet, window.entry("api"), NOW, "it is gone")
    assert "it is gone" not in text.plain
    assert "stores no secrets" in text.plain
    assert "open sot-tui in that shell, and press a" in text.plain


async def test_needs_says_how_to_go_on_with_a_held_agent():
    window = Window({"api": "-"})
    change_row(window.scene, "api", phase="terminal", is_held=True, start_error="held: it was started with KEY")
    (need,) = list_items_needing_user(window.scene.fleet, {}, NOW)
    assert "open sot-tui in that shell" in "".join(_format_pending_request(need))
    planned_task = need | {"row": None}
    assert "open sot-tui" not in "".join(_format_pending_request(planned_task))


async def test_line_says_that_a_prompt_did_not_reach_its_ended_agent():
    window = Window({"api": "-"})
    line = window.entry("api").replace(why=AttentionReason.UNDELIVERED)
    assert "not delivered" in wording.format_agent_summary(window.scene.fleet, line, NOW)


@pytest.mark.parametrize(
    "prepare", [lambda w: setattr(w.state, "outage", OUTAGE), lambda w: change(w.scene, registry=UNREADABLE)]
)
async def test_line_is_dim_if_its_state_is_only_the_last_known_one(prepare):
    window = Window({"api": "? make"})
    lines = window.selection.lines
    lines._slots = lines._ordered[:1]
    prepare(window)
    _, spans = lines._get_line_key_and_spans_at_row(0, 80)
    assert {span.part for span in spans} == {"dim"}


async def test_line_of_an_offline_machine_shows_the_age_of_its_state_and_its_clock_stops():
    window = Window({"api": "* Working"})
    window.state.outage = OUTAGE
    assert "as of 4m ago" in str(entry_text.collect_entry_text(window.state, window.entry("api")))
    assert window.state.now() == OUTAGE.since_there


async def test_line_of_a_long_silent_working_agent_is_shown_as_doubtful():
    window = Window({})
    change(window.scene, registry_entries=agents({"slow": entry(at=840, state="working", floor="user")}))
    assert wording.format_agent_summary(window.scene.fleet, window.entry("slow"), NOW).startswith("Working?")


async def test_no_escape_in_a_title_project_branch_or_summary_is_drawn():
    window = Window({"api": "o", "web": "o", "zoo": "o"})
    change(window.scene, git={"/src/api": GitStatus(NOW, "/src/api", base=HOSTILE, is_merged=True)})
    change_row(window.scene, "web", phase="ended_no_respawn", start_error=HOSTILE)
    for name in ("api", "web"):
        assert "␛" in entry_text.collect_entry_text(window.state, window.entry(name)).summary
    change_row(window.scene, "api", label=HOSTILE, root=f"/src/{HOSTILE}", handle="")
    line = next(line for line in window.state.dashboard.all_agents.entries.values() if HOSTILE in line.name)
    titled = line.replace(label=line.label.replace(title=HOSTILE, place=HOSTILE))
    twin = titled.replace(identity="twin", label=titled.label.replace(place="tmux"))
    projects = titles.name_projects([line, window.entry("zoo")])
    untitled = line.replace(label=line.label.replace(name=f"{HOSTILE}/branch", title=""))
    for lines in ([untitled], [titled, twin]):
        drawn = repr(titles.build_titles([(one.sort_key.section, one) for one in lines], projects))
        assert "␛" in drawn
        assert "x1b" not in drawn


async def test_pane_shows_a_question_that_is_not_in_the_terminal_and_draws_no_escape():
    window = Window({"api": "o", "docs": "x"})
    asking = entry(workspace_id="api", state="blocked", question=HOSTILE, summary=HOSTILE)
    change(window.scene, registry_entries={**window.scene.fleet.registry_entries, **agents({"api-box": asking})})
    change_row(window.scene, "api", title=HOSTILE, report=StatusReport())
    change_row(window.scene, "docs", start_error=HOSTILE)
    shown = window.scene.fleet
    asks = window.entry("api")
    failed = window.entry("docs")
    noted = asks.replace(mark=asks.mark.replace(note=HOSTILE))
    for content in (
        wording.format_note_below_terminal(shown, asks, NOW),
        wording.format_note_below_terminal(shown, failed, NOW),
        wording.format_text_for_unavailable_terminal(shown, failed, NOW, ""),
        wording.format_last_known_agent_state(shown, failed, NOW, HOSTILE),
        heading.format_pane_header(shown, noted, NOW, "", 200, [HOSTILE]),
    ):
        assert SHOWN in content.plain
        assert "\x1b" not in content.plain


def test_selected_need_is_shown_and_the_others_are_counted_if_they_do_not_fit():
    rows = [
        arranging.AgentListRow(arranging.ListRowKind.LINE, arranging.AgentListSection.NEEDS, str(at)) for at in range(9)
    ]
    shown = arranging.AgentListRowArranger().arrange_rows(rows, 4, "8")
    assert [row.text or row.key for row in shown] == ["6 more need you ↑", "6", "7", "8"]


@pytest.mark.parametrize(
    ("prepare", "problem"),
    [
        (lambda atlas: setattr(atlas, "outage", OUTAGE), "atlas offline for 4m"),
        (lambda atlas: setattr(atlas.dashboard, "machine_list_error", "damaged"), "list of machines unreadable"),
        (lambda atlas: change(atlas.client, registry=UNREADABLE), "atlas: address book unreadable"),
        (lambda atlas: change(atlas.client, lock=DEAD_HOLDER_LOCK), "atlas: locked"),
        (lambda atlas: make_read_only(atlas.client), "atlas: read-only"),
    ],
)
async def test_needs_of_a_machine_that_cannot_be_seen_are_shown_as_unknown(prepare, problem):
    state = Window({}, atlas=Scene({})).state
    assert not describe_machines_with_stale_data(state.dashboard)
    prepare(state.dashboard.machines["atlas"])
    assert describe_machines_with_stale_data(state.dashboard) == [problem]
    assert format_no_waiting_agents_text(state) == "No known needs"
    assert problem in format_empty_list_text(state).plain


async def test_grid_has_no_tiles_for_the_terminals_of_an_offline_machine():
    state = Window({"api": "* Working"}, atlas=Scene({"far": "* Working"})).state
    assert len(wall.choose_agents_for_tiles(state.dashboard, (), 9, "")) == 2
    state.dashboard.machines["atlas"].outage = OUTAGE
    assert len(wall.choose_agents_for_tiles(state.dashboard, (), 9, "")) == 1


async def test_line_with_an_unreadable_inbox_is_listed_and_says_so():
    window = Window({"api": "o"})
    change(window.scene, mail={"operator-box": InboxSummary(MailCountStatus.FAULT)})
    window.refresh()
    assert "operator-box" in window.selection.lines.line_keys
    assert "inbox unreadable" in str(entry_text.collect_entry_text(window.state, window.entry("operator-box")))


@pytest.mark.parametrize(
    "render",
    [
        show.sanitize,
        lambda text: show.sanitize(text * 100),
        show.sanitize_long_line,
        show.sanitize_for_editing,
        lambda text: fit_span(text, 40).text,
        lambda text: show.format_with_hanging_indent("Task", text, 60, 6).plain,
        lambda text: show.fill_markup_template("[b]$name[/]", name=text).plain,
    ],
)
def test_escape_in_text_is_shown_as_a_symbol(render):
    show._sanitize_cached.cache_clear()
    assert "␛" in render(HOSTILE)
    assert "\x1b" not in render(HOSTILE)


@pytest.mark.parametrize(
    "shortened",
    [
        {
            "Add tests for cart and coupons": "Add tests for cart…",
            "Add tests for tax and refunds": "Add tests for tax a…",
        },
        {"Write the missing tests for cart": "Write the…cart", "Write the missing tests for tax": "Write the…tax"},
        {"Write the missing tests": "Write the missing t…", "Write the missing tests again": "Write the…again"},
        {"test_rounding_of_prices_up": "test_rounding_of_…up", "test_rounding_of_prices_down": "test_rounding_…down"},
        {"Short": "Short", "": "", "\x1b[2J": "␛[2J"},
    ],
)
def test_titles_are_cut_at_the_end_unless_that_makes_two_alike(shortened):
    assert titles.shorten_titles({title: title for title in shortened}, 20) == shortened


async def test_shells_of_a_second_agent_in_a_folder_show_no_ids():
    window = Window({"api": "o"})
    owner = window.scene.fleet.rows["api"].replace(label="api~2")
    shells = {key: owner.replace(id=key, agent="none", handle="", beside="api") for key in ("c633.sh", "c6c7.sh")}
    change(window.scene, rows={"api": owner, **shells})
    lines = [window.entry(key) for key in shells]
    assert {(line.title, line.caption) for line in lines} == {("shell", "shell in api")}
    built = titles.build_titles([(line.sort_key.section, line) for line in lines], {})
    assert [title.suffix for title in built.values()] == ["", " (2)"]


async def test_summary_is_not_cut_beside_a_wide_gap():
    text = entry_text.EntryText((), "No new messages", ((), (), ()))
    columns = parts.Columns(title=40, word=9)
    shown = parts.EntryAppearance(Window({"api": "o"}).entry("api"), text, titles.LineTitle(("api",)), columns)
    assert text.summary in "".join(span.text for span in entry_rows.render_entry_row(shown, arranging.EMPTY))


@pytest.mark.parametrize(
    ("title", "quoted"),
    [
        ("Let coupons expire after 30 days", "“Let coupons expire after 30 days”"),
        ("Write down where the signer drops the salt", "“Write down where the…drops the salt”"),
        ("x" * 200, f"“{'x' * 21}…{'x' * 15}”"),
    ],
)
def test_sentence_quotes_a_short_title_but_not_a_whole_task(title, quoted):
    assert quote_title(title) == quoted


async def test_second_agent_in_a_folder_is_named_without_the_tilde():
    window = Window({"api": "o"})
    change_row(window.scene, "api", label="api~3", handle="", title="", task_first_line="")
    assert window.entry("api").caption == "Claude Code (3) in api"


async def test_first_task_is_not_counted_as_a_queued_prompt():
    task = StoredPrompt("1", "Add VAT", first_task=True)
    queues = (StoredPromptQueue((task,)), StoredPromptQueue((task, StoredPrompt("2", "Test it"))))
    counts = [format_queued_prompt_count(queue.to_prompt_queue("", "api"), narrow=False) for queue in queues]
    assert counts == ["task not sent yet", "2 queued"]


async def test_agent_that_the_user_ended_is_not_said_to_have_got_a_signal():
    window = Window({"api": "o"})
    change_row(window.scene, "api", phase="ended_no_respawn", end_reason=f"it was ended by signal 1 ({ENDED_BY_USER})")
    assert window.entry("api").agent.end_reason == "it was ended at the dashboard"


async def test_read_only_dashboard_names_no_key_below_an_ended_terminal():
    def read_note():
        return wording.format_note_below_terminal(window.scene.fleet, window.entry("api"), NOW).plain

    window = Window({"api": "o"})
    change_row(window.scene, "api", phase="ended_no_respawn", end_reason="it exited with 0")
    assert "a runs it again" in read_note()
    make_read_only(window.scene)
    assert "runs it again" not in read_note()


async def test_explanation_of_marks_leaves_out_the_keys_that_would_be_refused():
    window = Window({"api": "o"}, "api")
    window.selection.toggle_mark(lambda name: name != "reply")
    assert window.state.dashboard.last_outcome.message == "1 marked: w shows them, x ends them, esc unmarks"
