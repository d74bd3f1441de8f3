"""Twenty tasks in the list: telling them apart, their results, and what stays in sight."""

import re

import pytest
from hypothesis import given, strategies as st
from msgspec.structs import astuple

from sot_tui.agents.report import IDLE, REPORT, StatusReport
from sot_tui.agents.transcripts.reading.entries import ANSWER, MAIL, PROMPT, TranscriptEntry
from sot_tui.engine.client import ConversationPage, ReadConversationPage, ResumeRow, StopAgentTerminal
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.status.reviews import FAILED, AgentReview
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.git.status import GitStatus
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.list.titles import LineTitle, _split_where_they_differ
from sot_tui.screens.results.exchanges import read_first_and_last_exchange
from tests.support.screens.fleets import NOW, unread_summary
from tests.support.screens.merging import accept_tasks
from tests.support.screens.night import TASKS, Night, open_night
from tests.support.screens.scenes import Scene, open_scene, press

COUPONS = "row:shop-wt-let-coupons"
CONFLICT = "Your branch wt/let-coupons conflicts with main:\n- CHANGES"


def rows_of(opened):
    return [opened.lines.render_line(y).text for y in range(opened.lines.size.height)]


def headings_of(rows):
    return [row.strip(" ─") for row in rows if row[1].isalnum()]


def pane_text(opened):
    return " ".join(opened.widget_text("#result").split()) if opened.nav.pane.shows_result else ""


@pytest.mark.parametrize("spread", [False, True], ids=["one project", "three on two machines"])
@pytest.mark.slow
async def test_each_line_has_30_distinguishing_characters_in_the_narrowest_table(spread):
    async with open_night((160, 40), spread=spread) as opened:
        rows = rows_of(opened)
        lines = [row[3:] for row in rows if row[1] in "◆✓✗●◌■"]
        if spread:
            projects, lines = zip(*(line.split(maxsplit=1) for line in lines), strict=True)
            assert set(projects) == {"shop", "web", "api@atlas"}
        titles = [re.split(r"  | passed", line)[0] for line in lines]
        whole = [text for _, text, *_ in TASKS]
        assert len(set(titles)) == 20
        # A space before the ellipsis is dropped, and from the middle of a title only whole words are.
        shortened = [title for title in titles if title not in whole]
        assert [title for title in shortened if len(title) < (25 if "…" in title[:-1] else 29)] == []
        assert {"refund.py", "stock.py", "1482", "1519"} <= set(re.findall(r"[\w.]+", " ".join(titles)))
        assert "└ E-mail" in next(below for above, below in zip(rows, rows[1:]) if "Let coupons" in above)  # noqa: B905, RUF007
        assert not re.search("Claude|wt/|shop/(?!cart.py|issues|…)", "\n".join(rows))
        assert headings_of(rows) == ["Needs you", "To review", "Working", "Planned"]


async def test_vendor_distinguishes_two_lines_with_the_same_title():
    night = Night([(name, "Round tax", "+ Done", "") for name in ("a", "b")])
    sessions = night.fleet.sessions
    night.show(
        night.fleet.replace(sessions={**sessions, "row:shop-wt-b": sessions["row:shop-wt-b"].replace(agent="codex")})
    )
    async with open_scene(night) as opened:
        assert {"(Claude Code)", "(Codex)"} == set(re.findall(r"\(.*\)", "\n".join(rows_of(opened))))


@given(st.lists(st.text("ab 世/", min_size=1, max_size=60), min_size=1, max_size=5), st.integers(0, 70))
@pytest.mark.slow
def test_shortened_title_fits_and_stays_whole_where_possible(titles, cells):
    for title, parts in _split_where_they_differ(frozenset(titles)).items():
        shown = LineTitle(parts).fit_title(cells)
        assert show.cell_width(shown) <= cells
        assert shown == title.rstrip() or show.cell_width(title) > cells


async def test_result_still_answers_the_task_after_the_agent_has_resolved_a_conflict():
    night = Night()
    night.conversations["let-coupons"] += [CONFLICT, "I merged main."]
    async with open_scene(night) as opened:
        opened.nav.select(COUPONS)
        await opened.until(lambda: "Claude Code Coupons now expire" in pane_text(opened))
        assert pane_text(opened).startswith("You asked Let coupons expire after thirty days")
        assert all(words in pane_text(opened) for words in ("Check passed", "tests/test_let.py"))
        assert "merged main" not in opened.screen_text()
        await press(opened, "t")
        await opened.until(lambda: "214 passed" in opened.screen_text())


async def test_task_and_last_request_are_found_in_a_log_of_many_pages():
    kinds = {"P": PROMPT, "A": ANSWER, "M": MAIL}
    log = ["P/model", "Ptask", "Astep", "Adone", "Pmore", "Aok", "Plast", "Afine", f"P{CONFLICT}", "Ano", "Mhi", "Ano"]
    entries = [TranscriptEntry(kinds[text[0]], text[1:], key=(at, 0)) for at, text in enumerate(log)]

    async def read_one(command):
        at = command.position if command.forward else (len(log) if command.position is None else command.position) - 1
        return ConversationPage((entries[at],), at, at + 1, at + 1 < len(log) if command.forward else at > 0)

    scene = Scene({})
    scene.answers[ReadConversationPage] = read_one
    exchanges = await read_first_and_last_exchange(scene, Transcript("claude"))
    assert [astuple(exchange)[:2] for exchange in exchanges] == [("task", "done"), ("last", "fine")]


@pytest.mark.slow
async def test_seen_but_unmerged_work_stays_above_the_working_agents():
    night = Night(TASKS[4:5] + TASKS[16:17])
    agents = {key: one.replace(is_done=False, state=None) for key, one in night.fleet.registry_entries.items()}
    night.show(night.fleet.replace(registry_entries=agents))
    async with open_scene(night) as opened:
        assert [row.split()[0] for row in rows_of(opened)[:4]] == ["To", "▌✓", "▌", "Working"]
        git = {folder: one.replace(can_merge=False, is_merged=True) for folder, one in night.fleet.git.items()}
        night.show(night.fleet.replace(git=git))
        opened.lines.allow_immediate_reordering()
        await opened.until(lambda: "Inactive ─" in opened.screen_text())


@pytest.mark.slow
async def test_merge_key_says_so_if_it_would_only_commit():
    scene = Scene({"shop": "o"})
    git = GitStatus(NOW, "/src/shop", "/src/shop/.git", "main", base="origin/main", can_merge=True)
    scene.show(scene.fleet.replace(git={git.top: git}))
    async with open_scene(scene) as opened:
        assert "M commit" in opened.widget_text("#keys")


async def test_list_is_the_phases_and_neither_a_look_nor_the_cursor_moves_anything():
    night = Night(TASKS[:4] + TASKS[15:17])
    key = "row:shop-wt-raise-vat"
    check = night.fleet.checks[key].replace(changed_tests=("test_vat.py",))
    night.show(night.fleet.replace(checks={**night.fleet.checks, key: check}))
    async with open_scene(night, (200, 40)) as opened:
        rows = rows_of(opened)
        assert opened.widget_text("#top").strip() == "shop · main   2 need you   3 to review   1 working"
        assert opened.app.title.endswith("2 need you, 3 to review, 1 working")
        assert headings_of(rows) == ["Needs you", "To review", "Working"]
        states = [re.search("failed|passed|tests changed", row) for row in rows if row[1] in "✓✗"]
        assert (len({state.start() for state in states}), states[-1][0]) == (1, "tests changed")
        assert len({row.rindex("+") for row in rows if re.search(" (passed|failed) ", row)}) == 1
        width = opened.lines.size.width
        await opened.click_line("row:shop-wt-cart-py")
        await opened.until(lambda: not opened.nav.selected_entry.why)
        await press(opened, "G")
        assert ([row[3:58] for row in rows_of(opened)][3:9], opened.lines.size.width) == (
            [row[3:58] for row in rows][3:9],
            width,
        )
        opened.nav.select("row:shop-wt-cart-py")
        await accept_tasks(opened, "row:shop-wt-cart-py")
        await press(opened, "j")
        opened.lines.allow_immediate_reordering()
        await opened.until(lambda: " Accepted" in opened.screen_text())
        assert "2 to review   1 accepted" in opened.widget_text("#top")


@pytest.mark.parametrize("size", [(30, 20), (50, 20), (80, 24)])
async def test_warning_is_never_shortened_to_ok(size):
    night = Night(TASKS[2:3])
    key = "row:shop-wt-cart-py"
    night.show(night.fleet.replace(checks={key: night.fleet.checks[key].replace(changed_tests=("test_cart.py",))}))
    async with open_scene(night, size) as opened:
        assert "tests changed" in opened.line_of(key)


def test_agent_is_starting_rather_than_idle_until_its_task_reaches_it():
    scene = Scene({"shop": "o"})
    row = scene.fleet.rows["shop"].replace(
        task_first_line="Round tax", started_at=NOW - 1, report=StatusReport(IDLE, "", REPORT, NOW)
    )
    fleet = scene.fleet.replace(rows={"shop": row})
    lines = [build_agent_list_snapshot(fleet, UserMarks(), now).entries["row:shop"] for now in (NOW, NOW + 300)]
    assert [(line.state_label, line.sort_key.section.label) for line in lines] == [
        ("Starting", "working"),
        ("Idle", "inactive"),
    ]


def test_unfinished_review_is_not_a_verdict_and_is_cleared_by_the_next_turn():
    review = AgentReview(state=FAILED, error="no login", failed_at=NOW)
    session = Night().fleet.sessions[COUPONS]
    assert review.format_badge(None, session) == "not reviewed"
    assert review.format_badge(None, session.replace(turn_started=NOW + 1)) == ""


@pytest.mark.parametrize(("key", "command"), [("a", ResumeRow), ("x", StopAgentTerminal)])
async def test_no_dialog_asks_about_an_ended_agent_if_nothing_can_be_lost(key, command):
    async with open_scene({"api": "-"}) as opened:
        await press(opened, key)
        await opened.until(lambda: opened.engine.commands_of_type(command))


def mix_vendors(night):
    sessions = enumerate(night.fleet.sessions.items())
    mixed = {key: session.replace(agent="codex") if at % 2 else session for at, (key, session) in sessions}
    night.show(night.fleet.replace(sessions=mixed))
    return night


@pytest.mark.parametrize("size", [(80, 24), (120, 40), (200, 60)])
async def test_list_has_each_age_vendor_and_size_at_every_width(size):
    async with open_scene(mix_vendors(Night(TASKS[2:6])), size) as opened:
        text = "\n".join(rows_of(opened))
        assert [len(re.findall(fact, text)) for fact in (r" \dh ", r"\+\d+", "Claude", "Codex")] == [4, 4, 2, 2]


async def test_crowded_list_keeps_the_age_and_vendor_of_each_need():
    async with open_scene(mix_vendors(Night()), (180, 24)) as opened:
        rows = rows_of(opened)
        assert re.search(r"Run psql .* 9h $", rows[1])
        assert all(re.search(r"(Claude|Codex ) +\dh $", row) for row in rows if row[1] in "✓✗")


async def test_heading_claims_no_need_while_the_pointer_holds_a_settled_line_in_place():
    async with open_scene({"web": "? make", "api": "* Editing"}) as opened:
        await opened.pilot.hover("#fleet", offset=(5, 1))
        opened.engine.put("web", "o")
        await opened.until(lambda: "Nobody needs you" in opened.widget_text("#top"))
        assert headings_of(rows_of(opened)) == ["No longer needs you", "Working"]
        assert "web" in rows_of(opened)[1]
        opened.engine.put("web", "? make")
        await opened.until(lambda: headings_of(rows_of(opened))[0] == "Needs you")


async def test_top_bar_does_not_say_nobody_above_a_message_that_needs_the_user():
    scene = Scene({"api": "o"})
    scene.show(scene.fleet.replace(mail={"operator-box": unread_summary(1, 240)}))
    async with open_scene(scene) as opened:
        assert headings_of(rows_of(opened))[0] == "Needs you"
        assert "4m" in rows_of(opened)[1]
        assert "1 message" in opened.widget_text("#top")
        assert "Nobody" not in opened.widget_text("#top")
