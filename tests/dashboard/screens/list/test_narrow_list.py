"""The list beside an 80-column terminal, the straightness of its columns, and which lines it leaves out."""

import re
from itertools import product

import pytest

from sot_tui.fleet.overview import count_busy_agents
from sot_tui.screens import show
from sot_tui.screens.list.titles import LineTitle, shorten_projects
from tests.dashboard.screens.list.test_morning import headings_of, mix_vendors, rows_of
from tests.support.screens.fleets import unread_summary
from tests.support.screens.night import TASKS, Night
from tests.support.screens.scenes import MANY_AGENTS, Scene, open_scene, press

LONG_PROJECT = "customer-portal-frontend"
SIGNS = "◆✓✗●◌■○"


def build_morning():
    """Return nineteen entries of two vendors in three projects."""
    tasks = (*TASKS[:15], *TASKS[16:])
    projects = {
        name: "shop" if at < 8 or at > 16 else ("bakery", LONG_PROJECT)[at % 2] for at, (name, *_) in enumerate(tasks)
    }
    return mix_vendors(Night(tasks, projects.get))


def list_entries(opened):
    """Return the rows of each visible entry, without the cursor and the sign."""
    entries = {}
    for key, row in zip(opened.lines._row_keys, rows_of(opened), strict=False):
        if key:
            entries.setdefault(key, []).append(row[3:].rstrip())
    return entries


async def test_morning_shows_all_nineteen_with_their_projects_and_tells_them_apart():
    async with open_scene(build_morning()) as opened:
        entries = list_entries(opened)
        assert len({rows[0] for rows in entries.values()}) == 19
        for key, rows in entries.items():
            assert opened.app.machine_state.find_agent_list_entry(key).project.name[:6] in " ".join(rows)
        text = "\n".join(rows_of(opened))
        assert all(word in text for word in ("refund.py", "stock.py", "1482", "1519", "save", "sort", "charge"))
        title, facts, question = entries["row:shop-wt-move-invoices"]
        assert (title, question) == ("Move invoices to the new store", "Run psql -f migrate_invoices.sql?")
        assert facts.split() == ["shop", "·", "asks", "Claude", "9h"]
        assert "test_half_cent" in entries["row:shop-wt-round-tax"][-1]


async def test_last_lines_lose_their_second_rows_first_but_a_warning_keeps_its_own():
    night = build_morning()
    key = "row:shop-wt-unit-tests-2"
    check = night.fleet.checks[key].replace(changed_tests=("test_stock.py",))
    night.show(night.fleet.replace(checks={**night.fleet.checks, key: check}))
    async with open_scene(night, (120, 33)) as opened:
        entries = list_entries(opened)
        assert "tests changed" in entries.pop(key)[1]
        heights = [len(rows) for rows in entries.values()]
        assert heights == [3, 3, 2, 2] + [1] * 14


async def test_needs_keep_two_rows_while_other_lines_fold():
    async with open_scene(MANY_AGENTS) as opened:
        await press(opened, "G")
        entries = list(list_entries(opened).values())
        assert [len(rows) for rows in entries[:12]] == [2] * 11 + [1]
        assert (entries[0][0], entries[0][1].split()) == ("ask0 Claude Code", ["asks:", "Run", "make", "step0?", "50m"])


async def test_need_with_one_row_keeps_its_title_question_and_age():
    async with open_scene({f"ask{number}": f"? make {number}" for number in range(20)}, (120, 24)) as opened:
        assert re.fullmatch(r"▌◆ ask0 .* Run make 0\? +50m ", rows_of(opened)[1])


async def test_long_question_gets_more_rows_while_there_is_room():
    command = "psql --host staging.internal --file migrations/0042_drop.sql --echo-all"
    async with open_scene({"api": f"? {command}"}) as opened:
        text = "".join(list_entries(opened)["row:api"][1:])
        assert command.replace(" ", "") in text.replace(" ", "")


@pytest.mark.parametrize(
    "size",
    [
        pytest.param((30, 60), marks=pytest.mark.stress),
        pytest.param((60, 60), marks=pytest.mark.stress),
        (80, 24),
        pytest.param((80, 100), marks=pytest.mark.stress),
        (120, 40),
        pytest.param((140, 60), marks=pytest.mark.stress),
        pytest.param((160, 40), marks=pytest.mark.stress),
        (200, 60),
    ],
)
async def test_columns_are_straight_with_a_long_project_name_and_two_vendors(size):
    async with open_scene(build_morning(), size) as opened:
        rows = rows_of(opened)
        starts = ("Move", "Round", "In shop", "Fix", "As a", "bump", "Search", "Translate")
        titles = {row.index(start) for row in rows if row[1] in SIGNS for start in starts if start in row}
        vendors = {match.start() for row in rows for match in re.finditer("Claude|Codex", row)}
        ages = {match.end() for row in rows for match in re.finditer(r" \dh\b", row)}
        assert len(titles) == len(ages) == 1
        assert len(vendors) <= 1


async def test_every_row_is_one_cell_narrower_than_the_list():
    night = build_morning()
    night.put("世界" * 9, "? " + "世界 " * 40)
    async with open_scene(night) as opened:
        lines = opened.lines
        for slot in lines._ordered:
            for width, height in product((8, 26, 33, 38, 53, 54, 64, 78), range(1, 6)):
                lines._slots = [slot.replace(rows=height, part=part) for part in range(height)]
                rendered = (lines._get_line_key_and_spans_at_row(part, width)[1] for part in range(height))
                assert {show.cell_width("".join(span.text for span in row)) for row in rendered} == {width - 1}


def test_projects_that_begin_alike_keep_what_differs():
    names = ("payments-service@atlas", "payments-service@borg", "customer-portal", "shop")
    short = shorten_projects([LineTitle(("",), project=name) for name in names], 9)
    assert [short[name] for name in names] == ["pay…atlas", "pay…@borg", "customer…", "shop"]


async def test_selected_line_has_another_bar_while_the_list_has_no_focus():
    async with open_scene({"api": "* Editing", "web": "* Reading"}) as opened:
        assert [row[0] for row in rows_of(opened)[1:5]] == ["▌", "▌", " ", " "]
        await press(opened, "slash")
        assert [row[0] for row in rows_of(opened)[1:5]] == ["▏", "▏", " ", " "]


async def test_running_server_is_neither_inactive_nor_a_working_agent():
    scene = Scene({"api": "* Editing", "web": "o", "docs": "o"})
    scene.make_peers("web", "docs")
    rows = dict(scene.fleet.rows)
    rows["web"] = rows["web"].replace(handle="", foreground_program="node", shell_command="npm run dev")
    rows["docs"] = rows["docs"].replace(handle="", foreground_program="")
    entries = {key: entry for key, entry in scene.fleet.registry_entries.items() if key in {"api-box", "operator-box"}}
    scene.show(scene.fleet.replace(rows=rows, registry_entries=entries))
    async with open_scene(scene) as opened:
        shown = rows_of(opened)
        assert headings_of(shown) == ["Working", "Running", "Inactive"]
        assert "npm run dev" in shown[4]
        assert count_busy_agents(opened.app.dashboard.all_agents) == ("1 working",)


async def test_users_own_line_goes_with_the_last_new_message_and_after_a_visit():
    scene = Scene({"api": "o"})
    scene.show(scene.fleet.replace(mail={"operator-box": unread_summary(1)}))
    async with open_scene(scene) as opened:
        assert list(opened.lines.line_keys) == ["operator-box", "row:api"]
        scene.show(scene.fleet.replace(mail={"operator-box": unread_summary(0).replace(total=1)}))
        await opened.until(lambda: list(opened.lines.line_keys) == ["row:api"])
        opened.nav.select("operator-box")
        assert opened.lines.selected_key == "operator-box"
        await press(opened, "k")
        assert list(opened.lines.line_keys) == ["row:api"]
