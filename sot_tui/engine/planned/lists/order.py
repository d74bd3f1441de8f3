"""Proposes how a list's tasks run: side by side or in order, and whether nested items are tasks of their own."""

from sot_tui.base.records import Record
from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import ITEM, Block, Box
from sot_tui.engine.planned.lists.shape import ListShape, begins_with_verb, is_majority, is_named_task, is_phase
from sot_tui.fleet.planned.task_list import DETAILS, FOLLOWERS, IN_ORDER, PHASES, SIDE_BY_SIDE

_MAX_CLEAR_FOLLOWERS = 2


class NestingGuess(Record):
    meaning: str
    """`DETAILS` if nested items describe their parent, or `FOLLOWERS` if they are tasks that start after it."""
    doubtful: Block | None = None
    """The first nested item, if the user has to decide."""


def guess_run(shape: ListShape, tasks: list[Block]) -> str:
    """Return how the list seems meant to run: `PHASES`, `IN_ORDER` or `SIDE_BY_SIDE`.

    `tasks` are the outermost open tasks. They run side by side unless phases, step numbers or the list's introduction
    suggest an order.
    """
    if not tasks:
        return SIDE_BY_SIDE
    phases = {find_phase(shape, task) for task in shape.tasks}
    groups = phases - set(shape.tasks)
    is_numbered = is_majority(words.STEP_NUMBER.match(task.words) for task in tasks)
    if len(phases) > 1 and any(is_phase(group) or (is_numbered and group.number) for group in groups):
        return PHASES
    if is_majority(map(is_phase, tasks)):
        return IN_ORDER
    if is_majority(group.begins_with(words.PRIORITY) for group in groups):
        return SIDE_BY_SIDE  # its numbers are ranks
    introduction = " ".join(shape.root.collect_lines(set(shape.tasks)).values())
    return IN_ORDER if is_numbered or words.ORDER.search(introduction) else SIDE_BY_SIDE


def find_phase(shape: ListShape, task: Block) -> Block:
    """Return the block that holds a task when each phase gets one agent: its phase, or else its top section."""
    path = [*task.ancestors[1:], task]
    for block in path:
        if is_phase(block) and not block.is_title:
            return block
    parts = shape.tasks or [task]
    around_all = set(parts[0].ancestors) & set(parts[-1].ancestors)
    return next(block for block in path if block not in around_all or block is task)


def guess_nesting(shape: ListShape, tasks: list[Block]) -> NestingGuess:
    """Propose whether the items nested in `tasks` are their details, or tasks that follow them.

    They are followers only in a bare list (one with nothing but headings and items), and only if they look like tasks.
    Where they could be either, they count as details, and the proposal names one for the user to decide.
    """
    parents = [task for task in tasks if shape.list_steps(task)]
    if not parents or not shape.is_bare or any(_has_details(parent, shape.list_steps(parent)) for parent in parents):
        return NestingGuess(DETAILS)
    steps = [step for parent in parents for step in shape.list_steps(parent)]
    first = next((step for step in steps if step.box is not Box.TICKED), steps[0])
    if parents[0].kind != ITEM:
        are_all_tasks = all(is_majority(map(begins_with_verb, shape.list_steps(parent))) for parent in parents)
        return NestingGuess(DETAILS, first if are_all_tasks else None)
    families = [(block, shape.list_steps(block)) for parent in parents for block in (parent, *parent.walk())]
    if all(_look_like_followers(parent, steps) for parent, steps in families):
        return NestingGuess(FOLLOWERS)
    return NestingGuess(DETAILS, first)


def _has_details(task: Block, steps: list[Block]) -> bool:
    """Return whether a task's nested items clearly describe it.

    The signs are a task that introduces them, checkboxes on only one of the two levels, and items such as "Files:".
    """
    if task.number or is_phase(task) or is_named_task(task) or task.words.endswith((":", "**")):
        return True
    if bool(task.box) != any(step.box for step in steps):
        return True
    return any(step.begins_with(words.DETAIL) or words.FIELD.match(step.words) for step in steps)


def _look_like_followers(parent: Block, steps: list[Block]) -> bool:
    """Return whether nested items read as tasks, and not as the rest of their parent's sentence or a checklist."""
    continues_sentence = any(step.words[:1].islower() and not step.begins_with(words.SEQUEL) for step in steps)
    if parent.words[:1].isupper() and continues_sentence:
        return False
    if len(steps) <= _MAX_CLEAR_FOLLOWERS:
        return True
    return not steps[0].box and is_majority(map(begins_with_verb, steps))
