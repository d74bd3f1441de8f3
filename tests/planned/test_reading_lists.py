"""Task lists as people and agents write them."""

import pytest

from sot_tui.base.errors import SotError, UsageError
from sot_tui.engine.planned.lists.reading import EarlierTask, ListReading
from sot_tui.engine.planned.lists.vocabulary import make_title
from sot_tui.fleet.planned import task_list
from sot_tui.fleet.planned.task_list import TaskList

PHASED = """\
---
feature: vouchers
---
# Vouchers

Keep the public API stable.

## Phase 1: Storage ✅
- [x] T001 Drop the old table

## Phase 2: Model
**Goal**: vouchers have a value.

- [x] T002 Name the fields
- [ ] T003 [P] [US1] Add the model
- [ ]* T004 Fuzz the model
- [ ] T005 Add the migration

**Exit criteria:**
- [ ] The migration is reversible

## Phase 3: Pages
- [ ] T006 List the vouchers
- [ ] T007 Deploy to staging

## Future work
- [ ] Gift cards

## Notes
- Never touch the invoices
"""


def read(text, earlier=None, **choices):
    return ListReading(TaskList(text, **choices), (earlier or {}).get)


def outline(text, **choices):
    """Return the titles, each with `<N` if it follows the task N."""
    tasks = read(text, **choices).tasks
    return " | ".join(task.title + ("" if task.parent is None else f" <{task.parent}") for task in tasks)


@pytest.mark.parametrize(
    "text",
    [
        "- a\n  - b\n- c",
        "\ufeff* a\r\n\t+ b\r\n\r\n* c  \r\n",
        "* a\r\t+ b\r* c",
        "# Tonight\n\n1. a\n   1) b\n\n---\n## Shop\n2. c\n-\n",
        "1. a\n  - b\n2. c",
        "- a\n\x1b[32m  - b\x1b[0m\n- c",
        "Tonight:\n  - [ ] a\n      - [x] old\n          - [ ] b\n  - [X] done\n    - [ ] c",
        " 9. a\n    - b\n10. c",
        "•\ta\n\xa0\xa0◦\xa0b\n– c",
        "    - a\n            - b\n    - c",
        "```markdown\n- a\n  - b\n-c\n```",
    ],
)
def test_nested_item_in_a_bare_list_follows_its_parent(text):
    assert outline(text) == "a | b <0 | c"
    assert not read(text).warnings


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("Add coupons\nFix tax", "Add coupons | Fix tax"),
        ("TODO: coupons\nTODO: tax", "coupons | tax"),
        ("| Task | Status |\n|-|-|\n| Coupons | done |\n| Tax | open |", "Tax - open"),
        ("Jobs for May.\n\n-[ ] Coupons\n☐ Tax\n- a note", "Coupons | Tax"),
        ("- Add coupons\n- [x] Fix tax\n- Search", "Add coupons | Search"),
        ("1. **Add coupons**: soon\n   - Files: a.py\n2. **Bug**: tax", "Add coupons | Bug: tax"),
        ("1. Add coupons\n   - [ ] Model\n2. Search", "Add coupons | Search"),
        ("## Open\n- Show ✅ marks\n- Mark as DONE\n## Done\n- [x] Tax", "Show ✅ marks | Mark as DONE"),
        ("# Page\nAdd a page.\n## Requirements\n- It is blue", ""),
        ("- Backend\n  - Add coupons\n  - Fix tax", "Add coupons | Fix tax"),
        ("## Add coupons\n- for a month\n## Fix tax\n- per line", "Add coupons | Fix tax"),
        ("# Bugs\n## Coupons\nThey last.\n## Tax\nIt is off.\n## Notes\nBe brief.", "Coupons | Tax"),
        ("## Design\n- a core\n### Task 1: Model\n- [ ] Test\n### Task 2: Page", "Task 1: Model | Task 2: Page <0"),
        ("## Design\n- a core\n## Stage 1\n- model\n## Stage 2\n- page", "Stage 1 | Stage 2 <0"),
        ("## Stage 1\n**Status**: Complete\n- model\n## Stage 2\n- page", "Stage 2"),
        ("- [-] 1. Model\n- [ ] 1.1 Test\n- [ ] 2. Checkpoint - all pass\n- [ ] 3. Page", "Model | Page <0"),
        ("## 1. Model\n- [ ] 1.1 Fields\n## 2. Page\n- [ ] 2.1 List", "Model | Page <0"),
        ("## High priority\n### 1. Tax\n- [ ] Round\n## Low priority\n### 2. Page\n- [ ] List", "Tax | Page"),
        ("Work through these in order.\n\n- Model\n- Page", "Model | Page <0"),
        ("## Phase 1\n- [ ] Model\n  - [ ] Fields\n## Phase 2\n- [ ] Page", "Phase 1 | Phase 2 <0"),
        ("## Phase 1\nA model.\n### Exit criteria\n- [ ] It saves\n## Phase 2\nA page.", "Phase 1 | Phase 2 <0"),
        ("## Tax\n- [x] Round\n  - [ ] Add a test\n## Cart\n- [ ] Save it", "Add a test | Save it"),
        ("## Open\n- Coupons\n- [x] Tax\n## Other\n- Search", "Coupons | Search"),
        (
            "## Milestones\n| Name | Status |\n|-|-|\n| Cart | Done |\n## Next\n### Step 1: Model\nA table.",
            "Step 1: Model",
        ),
        ("## Legend\n- [ ] open\n- [x] closed\n## Now\n- [ ] Tax\n## Next\n- [ ] _None yet_\n- [ ] ...", "Tax"),
        ("Add coupons\nFix tax\n\n---\n*Last updated: May*", "Add coupons | Fix tax"),
        ("- A\n- ~~B~~\n- ✅ C\n- D (done)\n- [-] E\n- F (optional)\n<!--\n- G\n-->\n## Later\n- H\n## Done\n- I", "A"),
        ("# Ideas\n- Fix future dates\n## Release notes\n- Write them", "Fix future dates | Write them"),
        ("- [x] Move orders\n  - Drop the old table\n  - [ ]* Fuzz it\n  - [ ] Count the rows", "Count the rows"),
        ("## Tax\n- **File**: a.py\n## Cart\n- **File**: b.py\n- **Size**: S", "Tax | Cart"),
        ("# Instructions\n- Never delete a task\n## Now\n- [ ] Tax", "Tax"),
        ("## 1. Model\n- [ ] Fields\n## 2. Page\n- [ ] List\n## Order\n- First the model", "Model | Page <0"),
        (PHASED, "Phase 2: Model | Phase 3: Pages <0"),
    ],
)
def test_tasks_and_their_order_are_proposed_from_the_shape(text, expected):
    assert outline(text) == expected


def test_sentence_that_ends_in_done_is_no_remark():
    lines = ListReading(
        TaskList("- Run: make, then say: Done.\n- Tax: done.\n- T3: Cart: done\n"), lambda *_: None
    ).list_lines()
    assert [line.left_out for line in lines] == ["", "done", "done"]


@pytest.mark.parametrize("heading", ["History", "Done", "Archive & export", "Pricing rules", "Notes", "Cart ✅"])
def test_open_box_is_a_task_of_its_own_under_any_heading(heading):
    search, orders = read(f"## Search\n- [ ] Rank by stock\n## {heading}\n- [ ] Show orders").tasks
    assert orders.title == "Show orders"
    assert "Show orders" not in search.text


@pytest.mark.parametrize(
    ("section", "reason"),
    [
        ("## Later\n- [ ] Show orders", "postponed"),
        ("## Optional\n- [ ] Show orders", "optional"),
        ("## Definition of done\n- [ ] Show orders", "criteria"),
        ("## History\n- Show orders", "done"),
        ("## Requirements\n- Show orders", "notes"),
    ],
)
def test_section_that_stays_out_is_listed_and_can_be_put_back(section, reason):
    text = f"## Search\n- [ ] Rank by stock\n{section}"
    reading = read(text)
    assert [(line.line, line.left_out) for line in reading.list_lines()] == [(2, ""), (3, reason)]
    assert ("Show orders" in reading.tasks[0].text) == (reason == "notes")
    search, orders = read(text, keep=(3,)).tasks
    assert orders.title == "Show orders"
    assert "Show orders" not in search.text


@pytest.mark.parametrize(
    ("remark", "warns"),
    [
        ("(depends on having vouchers first)", True),
        ("\n  **Blocked by:** #1", True),
        ("once the vouchers are done", True),
        ("\n  Depends on: none", False),
        ("that expire after 30 days", False),
    ],
)
def test_task_that_says_it_depends_on_another_is_named_until_it_waits(remark, warns):
    text = f"- [ ] Vouchers\n- [ ] Gift cards {remark}"
    assert [(warning.topic, warning.line) for warning in read(text).warnings] == [("dependency", 2)] * warns
    assert not read(text, run="in-order").warnings


def test_table_with_open_boxes_beside_a_list_is_named_and_reaches_no_agent():
    reading = read("| | What |\n|-|-|\n| [ ] | Gift cards |\n\n- [ ] Vouchers")
    assert [(warning.topic, warning.line) for warning in reading.warnings] == [("table", 1)]
    assert [task.text for task in reading.tasks] == ["Vouchers"]


def test_boxes_in_a_task_whose_items_become_tasks_are_planned_or_listed():
    reading = read(
        "## Task 1\n- [ ] Model\n### Notes\n- [ ] Page\n### Done when\n- [ ] It saves\n## Task 2", nested="followers"
    )
    lines = [(line.title, line.left_out) for line in reading.list_lines()]
    assert lines == [("Model", ""), ("Page", ""), ("Done when", "criteria"), ("Task 2", "")]


def test_details_and_code_stay_with_their_task():
    text = "- fix it\nlike this:\n  - ✅ it works\n\n  ```\n  - old\n    # new\n  ```\n- --force $(id) [b]"
    assert [task.text for task in read(text).tasks] == [
        "fix it\nlike this:\n- ✅ it works\n\n```\n- old\n  # new\n```",
        "--force $(id) [b]",
    ]


@pytest.mark.parametrize("run", task_list.RUNS)
def test_task_gets_its_context_and_nothing_that_is_left_out(run):
    reading = read(PHASED, path="specs/tasks.md", run=run)
    first = reading.tasks[0].text
    last = reading.tasks[-1].text
    for shared in ("feature: vouchers", "public API", "Never touch the invoices", "specs/tasks.md", "Vouchers"):
        assert shared in first
        assert shared in last
    for own in ("Add the model", "have a value", "Phase 2"):
        assert own in first
        assert own not in last
    assert ("is reversible" in first) == (run == "phases")
    assert not any(words in first + last for words in ("old table", "Name the fields", "Fuzz", "Gift cards"))
    left_out = {line.title: line.left_out for line in reading.list_lines() if line.left_out}
    criteria = {} if run == "phases" else {"Exit criteria": "criteria"}
    assert left_out == {"Fuzz the model": "optional", "Future work": "postponed", "Notes": "notes", **criteria}
    assert reading.describe().startswith("Left out: 2 done.")
    assert [(warning.topic, warning.line) for warning in reading.warnings] == [("outward", 24)]


def test_choices_correct_the_reading():
    expected = "Fuzz the model | Add the migration <0 | List the vouchers <1 | Gift cards <2"
    assert outline(PHASED, run="in-order", skip=(15, 24), keep=(16, 26)) == expected
    assert outline(PHASED, skip=(11,)) == "Phase 3: Pages"
    assert outline("- a\n  - b\n    - c", skip=(2,)) == "a"
    assert outline("- a\n  - b\n- c", nested="details") == "a | c"
    assert outline("## Add a\n- b\n- c\n## Add d", nested="followers") == "b | c | Add d"
    assert outline("## Shop\n- a\n- b\n## Blog\n- c", run="phases") == "Shop | Blog <0"


@pytest.mark.guard
def test_titles_and_warnings_of_a_list_have_no_control_characters():
    reading = ListReading(TaskList("- Then git push\x07"), lambda _: None)
    assert "\x07" not in reading.tasks[0].title + reading.warnings[0].problem


@pytest.mark.parametrize(
    "text",
    [
        "- [ ] Round tax\n- [ ] Add coupons (later)",
        "- Round tax\n\n<!-- Add coupons -->",
        "- [ ] Round tax\n  - [x] Add coupons\n  - [ ] Round up",
    ],
)
@pytest.mark.guard
def test_work_that_the_list_leaves_out_reaches_no_agent(text):
    (task,) = ListReading(TaskList(text, nested="details"), lambda _: None).tasks
    assert "coupons" not in task.text


@pytest.mark.guard
def test_choices_name_lines_that_exist_and_can_repeat_a_task_and_a_red_test_is_warned_of():
    with pytest.raises(SotError, match="line 9"):
        ListReading(TaskList("- Round tax", skip=(9,)), lambda _: None)
    again = ListReading(
        TaskList("- Add failing tests", run="in-order", keep=(1,)), lambda _: EarlierTask("merged", "a")
    )
    assert (len(again.tasks), [warning.topic for warning in again.warnings]) == (1, ["red test"])


@pytest.mark.parametrize(
    ("text", "line", "answer"),
    [
        ("- Add coupons\n  - blue ones", 2, {"nested": "details"}),
        ("- [ ] Add login\n  - [ ] Form\n  - [ ] Token\n  - [ ] Logout", 2, {"nested": "followers"}),
        ("- [ ] Add coupons\n- the blue ones", 2, {"run": "in-order"}),
        ("It is slow.\nWe measured it.\nThe cache is cold.", 1, {"run": "in-order"}),
        ("It is slow.\n\nWe measured it.\n\nThese stand out.\n\n- the cache\n- the index", 7, {"run": "in-order"}),
    ],
)
def test_shape_that_does_not_decide_names_its_line_until_the_user_chooses(text, line, answer):
    assert [warning.line for warning in read(text).warnings] == [line]
    assert not read(text, **answer).warnings


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("- a\n  ```\n- b", "line 2 is not closed"),
        ('{\n  "tasks": [\n    {"title": "Tax"}\n  ]\n}', "this is JSON"),
        ('{"title": "Tax"}\n{"title": "Cart"}', "this is JSON"),
        ("| Milestone | Status |\n|-|-|\n| Cart | open |", "the table on line 1 is not read"),
        ("- a\n" * 501, "more than 500 tasks"),
        ("- [x] a\n" * 3001, "more than 3,000 items"),
        ("\n".join("  " * depth + "- a" for depth in range(99)), "nested too deeply"),
    ],
    ids=["code", "json", "json lines", "table", "tasks", "items", "depth"],
)
def test_list_that_cannot_be_read_whole_is_refused(text, error):
    with pytest.raises(UsageError, match=error):
        read(text)


@pytest.mark.parametrize(
    ("step", "warns"),
    [
        ("Run `git push`", True),
        ("Commit and push to main", True),
        ("Publish to PyPI", True),
        ("Add push notifications", False),
        ("Fix the deploy script", False),
    ],
)
def test_step_that_leaves_the_worktree_is_named(step, warns):
    assert [warning.line for warning in read(f"- Finish:\n  - {step}").warnings] == [2] * warns


def test_task_is_recognised_after_it_is_renumbered_or_edited_and_its_follower_waits_for_it():
    first = read("- [ ] Add orders\n  - [ ] Fields:\n- [ ] Page", path="TODO.md", nested="details").tasks[0]
    running = EarlierTask("running", "shop/model", "/tree")
    earlier = dict.fromkeys(first.keys, running)
    for text, path in (
        ("1. Add orders\n   - [x] Fields:\n2. Page", ""),
        ("- [ ] Add orders\n  Be brief\n- [ ] Page", "TODO.md"),
    ):
        reading = read(text, earlier, path=path, run="in-order", nested="details")
        assert [(task.title, task.parent) for task in reading.tasks] == [("Page", running)]
        assert reading.list_lines()[0].left_out == "already running as shop/model"
    assert read("- Add orders\n  of the blog", earlier, path="blog.md").tasks


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        ("# Backlog\n\nSmall jobs.\n\n- [ ] a\n- [ ] b", "list"),
        ("1. a\n2. b", "list"),
        ("@specs/plan.md ", "file"),
        ("'/tmp/my plan.md'", "file"),
        ("Fix the cart, and mind these points:\n- a\n- b", "either"),
        ("Add coupons\nFix tax", "either"),
        ("## Add coupons\nsoon\n## Fix tax\nlater", "either"),
        ("Look at the login.\n\nIt fails.", "one"),
        ("Implement TODO.md", "one"),
        ("Fix this:\n```\n- a\n- b\n```", "one"),
    ],
)
def test_form_tells_a_list_from_one_task(text, kind):
    tests = {"file": task_list.parse_list_path, "list": task_list.is_clearly_list, "either": task_list.may_be_list}
    assert next((name for name, test in tests.items() if test(text)), "one") == kind


@pytest.mark.parametrize(
    ("item", "title"),
    [
        ("Document `def hashkey(*args, **kwargs)`", "Document `def hashkey(*args, **kwargs)`"),
        ("Document def hashkey(*args, **kwargs)", "Document def hashkey(*args, **kwargs)"),
        ("Accept f(**a, **b), 2**8 and 2**16", "Accept f(**a, **b), 2**8 and 2**16"),
        ("Lint src/**/*.py and lib/**/*.py", "Lint src/**/*.py and lib/**/*.py"),
        ("Fix **all of `f(**a)`** in [the **cart**](cart.md)", "Fix all of `f(**a)` in the cart"),
        ("Fix `handlers[name](event)` ~~now~~", "Fix `handlers[name](event)` now"),
    ],
)
def test_title_loses_its_markup_but_keeps_its_code(item, title):
    assert make_title(item) == title
