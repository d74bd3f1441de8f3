"""Names the lines of a list that the user should look at before it runs unattended."""

from __future__ import annotations

from typing import TYPE_CHECKING

from sot_tui.base.text import sanitize_line
from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import ITEM, TEXT, Box
from sot_tui.engine.planned.lists.shape import is_majority, is_table_with_boxes, reads_like_task
from sot_tui.fleet.planned.values import DEPENDENCY, NESTING, OUTWARD, PROSE, RED_TEST, TABLE, PlanWarning

if TYPE_CHECKING:
    from collections.abc import Container, Iterator, Mapping

    from sot_tui.engine.planned.lists.outline import Block
    from sot_tui.engine.planned.lists.shape import ListShape

_QUOTE_CHARS = 40


def _make_warning(topic: str, block: Block, problem: str, *, quote: str = "", remedy: str = "") -> PlanWarning:
    quote = sanitize_line(words.to_plain(quote or block.words), _QUOTE_CHARS)
    return PlanWarning(topic, f"Line {block.line} ('{quote}') {problem}", remedy, block.line)


def warn_of_nesting(item: Block) -> PlanWarning:
    return _make_warning(NESTING, item, "may be a detail, or a task of its own")


def warn_of_notes(shape: ListShape, tasks: list[Block]) -> Iterator[PlanWarning]:
    """Warn of the first task that may be a mere note: it has no box beside open ones, or is part of a document."""
    unlike = [task for task in tasks if not task.box and not reads_like_task(task)]
    if shape.is_checklist:
        is_doubtful = any(task.box is Box.OPEN for task in tasks)
    else:
        prose = [block for block in shape.root.walk() if block.kind == TEXT and block.ancestors[-1].kind != ITEM]
        if shape.was_plain_text:
            prose += [task for task in tasks if task.words.endswith(".")]
        is_document = len(prose) > 2 or len({block.parent for block in prose}) > 1
        is_doubtful = is_document and is_majority(task in unlike for task in tasks)
    if unlike and is_doubtful:
        yield _make_warning(PROSE, unlike[0], "may be a note and not a task, like others in this text")


def warn_of_tables(shape: ListShape) -> Iterator[PlanWarning]:
    """Warn of the first table outside the tasks whose rows may be meant as tasks."""
    tasks = set(shape.tasks)
    for block in shape.root.walk():
        is_outside = block.is_table and tasks.isdisjoint(block.ancestors)
        if is_outside and (words.TASK_COLUMN.search(block.words) or is_table_with_boxes(block)):
            remedy = "To plan them, write them as list items"
            yield _make_warning(TABLE, block, "begins a table, whose rows are not planned", remedy=remedy)
            return


def warn_of_dependencies(texts: Mapping[Block, str]) -> Iterator[PlanWarning]:
    """Warn of a task that says that it needs other work. `texts` has the text of each task that waits for none."""
    dependent = [task for task, text in texts.items() if words.DEPENDENCY.search(words.strip_markup(text))]
    if dependent:
        problem = "says that it depends on other work, but waits for none"
        if len(dependent) > 1:
            lines = sanitize_line(", ".join(str(task.line) for task in dependent[1:]), _QUOTE_CHARS)
            problem += f" (also: {lines})"
        remedy = "Run the list in order, or indent it below the task that it needs"
        yield _make_warning(DEPENDENCY, dependent[0], problem, remedy=remedy)


def warn_of_outward_steps(task: Block, sent_lines: Container[int]) -> Iterator[PlanWarning]:
    """Warn of each step that pushes, publishes or deploys, among the lines that the agent will be sent."""
    steps = {}
    for block in (task, *task.walk()):
        if block.line not in sent_lines:
            continue
        for line in (block.words, *list(block.lines.values())[1:]):
            if words.OUTWARD.search(words.to_plain(line)):
                # Text cannot be left out by itself, so the warning names the item that has it.
                steps[block.ancestors[-1] if block.kind == TEXT else block] = line
    for step, line in steps.items():
        yield _make_warning(OUTWARD, step, "pushes or deploys, with nobody watching", quote=line)


def warn_of_failing_test(task: Block) -> Iterator[PlanWarning]:
    if words.MUST_FAIL.search(task.words):
        yield _make_warning(RED_TEST, task, "may leave a test failing, which would hold the tasks after it")
