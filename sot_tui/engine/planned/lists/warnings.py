"""Finds the lines of a list that the user should look at before it runs unattended."""

from collections.abc import Container, Iterator, Mapping

from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import ITEM, TEXT, Block, Box
from sot_tui.engine.planned.lists.shape import ListShape, is_majority, is_table_with_boxes, reads_like_task
from sot_tui.fleet.planned.warnings import lists as warnings
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning


def _quote(block: Block, text: str = "") -> warnings.QuotedListLine:
    return warnings.QuotedListLine(block.line, words.to_plain(text or block.words))


def warn_of_nesting(item: Block) -> PlanWarning:
    return warnings.warn_of_nesting(_quote(item))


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
        yield warnings.warn_of_note(_quote(unlike[0]))


def warn_of_tables(shape: ListShape) -> Iterator[PlanWarning]:
    """Warn of the first table outside the tasks whose rows may be meant as tasks."""
    tasks = set(shape.tasks)
    for block in shape.root.walk():
        is_outside = block.is_table and tasks.isdisjoint(block.ancestors)
        if is_outside and (words.TASK_COLUMN.search(block.words) or is_table_with_boxes(block)):
            yield warnings.warn_of_table(_quote(block))
            return


def warn_of_dependencies(texts: Mapping[Block, str]) -> Iterator[PlanWarning]:
    """Warn of a task that says that it needs other work. `texts` has the text of each task that waits for none."""
    dependent = [task for task, text in texts.items() if words.DEPENDENCY.search(words.strip_markup(text))]
    if dependent:
        yield warnings.warn_of_dependency(_quote(dependent[0]), [task.line for task in dependent[1:]])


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
        yield warnings.warn_of_outward_step(_quote(step, line))


def warn_of_failing_test(task: Block) -> Iterator[PlanWarning]:
    if words.MUST_FAIL.search(task.words):
        yield warnings.warn_of_failing_test(_quote(task))
