"""Twenty tasks in the list: telling them apart, their results, and what stays in sight."""

import re

import pytest
from hypothesis import given, strategies as st

from sot_tui.agents.report import IDLE, REPORT, StatusReport
from sot_tui.agents.transcripts.reading.entries import ANSWER, MAIL, PROMPT, TranscriptEntry
from sot_tui.base.git.status import GitStatus
from sot_tui.engine.client import ConversationPage, ReadConversationPage, ResumeRow, StopAgentTerminal
from sot_tui.fleet.overview import build_agent_list_snapshot
from sot_tui.fleet.status.reviews import FAILED, AgentReview
from sot_tui.fleet.user_marks import UserMarks
from sot_tui.screens import show
from sot_tui.screens.conversation.values import Transcript
from sot_tui.screens.list import headings
from sot_tui.screens.results.exchanges import read_first_and_last_exchange
from tests.support.screens.fleets import NOW
from tests.support.screens.night import TASKS, Night, open_night
from tests.support.screens.scenes import Scene, open_scene, press

COUPONS = "row:shop-wt-let-coupons"
CONFLICT = "Your branch wt/let-coupons conflicts with main:\n- CHANGES"


def rows_of(opened):
    return [opened.lines.render_line(y).text for y in range(opened.lines.size.height)]


def pane_text(opened):
    return " ".join(opened.widget_text("#result").split()) if opened.nav.pane.shows_result else ""


@pytest.mark.parametrize("spread", [False, True], ids=["one project", "three on two machines"])
@pytest.mark.slow
async def test_lines_when_the_window_has_120_columns_then_each_has_30_characters_that_tell_it_apart(spread):
    async with open_night((120, 40), spread=spread) as opened:
        rows = rows_of(opened)
        titles = [re.split(r"  | passed", row[3:])[0].rpartition(" · ")[2] for row in rows if row[1] in "◆✓✗●◌"]
        whole = [text for _, text, *_ in TASKS]
        assert len(set(titles)) == 20
        assert [title for title in titles if len(title) < 30 and title not in whole] == []
        assert {"refund.py", "stock.py", "1482", "1519"} <= set(re.findall(r"[\w.]+", " ".join(titles)))
        assert "✓ └ E-mail" in next(below for above, below in zip(rows, rows[1:]) if "Let coupons" in above)  # noqa: B905, RUF007
        assert not re.search("Claude|wt/|shop/(?!cart.py|issues|…)", "\n".join(rows))
        assert ("api on atlas" in map(str.strip, rows), "shop" in map(str.strip, rows)) == (spread, spread)


async def test_lines_when_two_have_one_title_then_their_vendors_tell_them_apart():
    night = Night([(name, "Round tax", "+ Done", "") for name in ("a", "b")])
    sessions = night.fleet.sessions
    night.show(
        night.fleet._replace(sessions={**sessions, "row:shop-wt-b": sessions["row:shop-wt-b"]._replace(agent="codex")})
    )
    async with open_scene(night) as opened:
        assert {"(Claude Code)", "(Codex)"} == set(re.findall(r"\(.*\)", "\n".join(rows_of(opened))))


@given(st.lists(st.text("ab 世/", min_size=1, max_size=60), min_size=1, max_size=5), st.integers(0, 70))
@pytest.mark.slow
def test_title_when_it_is_shortened_then_it_fits_and_is_whole_if_it_can_be(titles, cells):
    for title, parts in headings._split_where_they_differ(set(titles)).items():
        shown = headings.Heading(parts).fit_title(cells)
        assert show.cell_width(shown) <= cells
        assert shown == title.rstrip() or show.cell_width(title) > cells


async def test_result_when_the_agent_has_since_resolved_a_conflict_then_it_still_answers_the_task():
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


async def test_exchanges_when_the_log_has_many_pages_then_the_task_and_the_last_request_are_found():
    kinds = {"P": PROMPT, "A": ANSWER, "M": MAIL}
    log = ["P/model", "Ptask", "Astep", "Adone", "Pmore", "Aok", "Plast", "Afine", f"P{CONFLICT}", "Ano", "Mhi", "Ano"]
    entries = [TranscriptEntry(kinds[text[0]], text[1:], key=(at, 0)) for at, text in enumerate(log)]

    async def read_one(command):
        at = command.position if command.forward else (len(log) if command.position is None else command.position) - 1
        return ConversationPage((entries[at],), at, at + 1, at + 1 < len(log) if command.forward else at > 0)

    scene = Scene({})
    scene.answers[ReadConversationPage] = read_one
    exchanges = await read_first_and_last_exchange(scene, Transcript("claude"))
    assert [exchange[:2] for exchange in exchanges] == [("task", "done"), ("last", "fine")]


@pytest.mark.slow
async def test_work_when_it_was_seen_but_not_merged_then_it_stays_above_the_working_agents():
    night = Night(TASKS[4:5] + TASKS[16:17])
    agents = {key: one._replace(done=False, state=None) for key, one in night.fleet.agents.items()}
    night.show(night.fleet._replace(agents=agents))
    async with open_scene(night) as opened:
        assert [row.split()[:2] for row in rows_of(opened) if row.strip()][:3] == [
            ["1", "unmerged"],
            ["▌✓", "Let"],
            ["1", "working"],
        ]
        git = {folder: one._replace(can_merge=False) for folder, one in night.fleet.git.items()}
        night.show(night.fleet._replace(git=git))
        opened.lines.allow_immediate_reordering()
        await opened.until(lambda: "1 inactive" in opened.screen_text())


@pytest.mark.slow
async def test_merge_key_when_it_would_only_commit_then_it_says_so():
    scene = Scene({"shop": "o"})
    git = GitStatus(NOW, "/src/shop", "/src/shop/.git", "main", base="origin/main", can_merge=True)
    scene.show(scene.fleet._replace(git={git.top: git}))
    async with open_scene(scene) as opened:
        assert "M commit" in opened.widget_text("#keys")


@pytest.mark.slow
async def test_top_bar_when_a_check_has_failed_then_it_is_not_counted_as_passed():
    async with open_night((80, 24)) as opened:
        assert opened.widget_text("#top").strip() == "1 asks, 1 failed, 14 to review"


def test_agent_when_its_task_has_not_reached_it_then_it_is_starting_and_not_idle():
    scene = Scene({"shop": "o"})
    row = scene.fleet.rows["shop"]._replace(
        task="Round tax", started=NOW - 1, report=StatusReport(IDLE, "", REPORT, NOW)
    )
    fleet = scene.fleet._replace(rows={"shop": row})
    lines = [build_agent_list_snapshot(fleet, UserMarks(), now).entries["row:shop"] for now in (NOW, NOW + 300)]
    assert [(line.state_label, line.sort_key[0].label) for line in lines] == [
        ("Starting", "working"),
        ("Idle", "inactive"),
    ]


def test_review_when_it_could_not_finish_then_that_is_no_verdict_and_ends_with_the_next_turn():
    review, session = AgentReview(state=FAILED, error="no login", failed_at=NOW), Night().fleet.sessions[COUPONS]
    assert review.format_badge(None, session) == "not reviewed"
    assert review.format_badge(None, session._replace(turn_started=NOW + 1)) == ""


@pytest.mark.parametrize(("key", "command"), [("a", ResumeRow), ("x", StopAgentTerminal)])
async def test_ended_agent_when_nothing_can_be_lost_then_no_dialog_asks(key, command):
    async with open_scene({"api": "-"}) as opened:
        await press(opened, key)
        await opened.until(lambda: opened.engine.commands_of_type(command))
