"""Reads a list as the user chose to, and writes the text that each agent gets.

For example:

    - [x] Add a cart
    - [ ] Add search
      - Matches titles only
    - [ ] Fix the login page

gives two tasks that run side by side. The ticked item is left out, and the nested one is a detail in the text of "Add
search". With `run=IN_ORDER`, the second task waits for the first. With `keep=(1,)`, the ticked item is planned too.
"""

from collections import Counter
from collections.abc import Callable, Iterator
from functools import cached_property

from sot_tui.base.errors import UsageError
from sot_tui.base.records import Record
from sot_tui.base.task_text import CONTEXT_START
from sot_tui.base.text import sanitize_line, short_hash
from sot_tui.engine.planned.lists import marks, order, vocabulary as words, warnings
from sot_tui.engine.planned.lists.outline import HEADING, ITEM, TEXT, Block, Box, join_lines
from sot_tui.engine.planned.lists.shape import read_shape
from sot_tui.fleet.planned.task_list import (
    BY_USER,
    DETAILS,
    FOLLOWERS,
    IN_ORDER,
    PHASES,
    SIDE_BY_SIDE,
    ListLine,
    TaskList,
    describe_earlier_task,
    fingerprint,
)
from sot_tui.fleet.planned.values import MAX_TASKS, TITLE_CHARS
lazy from sot_tui.fleet.planned.warnings.values import PlanWarning

_PARTS_OF_PHASE = frozenset({words.NOTES, words.CRITERION})
"""Blocks that are left out for these reasons are not tasks, but the agent of their phase still gets their text."""


class EarlierTask(Record):
    """A task that is already planned, running or merged."""

    state: str
    name: str
    folder: str = ""
    """Empty once nothing needs to wait for it."""


class ReadTask(Record):
    """One agent's task, as it was read from a list."""

    text: str
    parent: int | EarlierTask | None = None
    """What the task waits for: the index of a task from the same list, a task that was planned before, or nothing."""
    title: str = ""
    line: int = 0
    keys: tuple[str, ...] = ()
    """The fingerprints by which a later plan recognises this task."""


class ListReading:
    """One reading of a task list: which blocks become tasks, in what order, and with what text.

    The constructor does all the work, and raises UsageError. It selects the open tasks, settles how they nest and run,
    groups them by agent, and writes `tasks` and `warnings`. The user's choices in `source` override the list's own
    marks and our proposals. `find_earlier` looks up another task of the project by one of its keys.
    """

    def __init__(self, source: TaskList, find_earlier: Callable[[str], EarlierTask | None]) -> None:
        self._source = source
        self._find_earlier = find_earlier
        shape = read_shape(source.text)
        self._shape = shape
        unknown = {*source.skip, *source.keep} - {block.line for block in shape.root.walk() if block.kind != TEXT}
        if unknown:
            raise UsageError(f"no task begins on line {min(unknown)}")
        self._repeats = Counter(block.words for block in shape.root.walk())
        self._omitted: dict[Block, str] = {}
        """The blocks that are left out, each with the reason."""
        self._contexts: dict[Block | None, list[Block]] = {}
        """What the tasks directly below each block get as context."""
        self._awaited: dict[Block, EarlierTask] = {}
        """The tasks that are left out because they were planned before. Their followers wait for the earlier task."""
        self._parents: dict[Block, Block | None] = {}
        """The open tasks, each with the one that it is nested in."""
        outermost = [task for block in shape.parts for task in self._select(block)]
        nesting = order.guess_nesting(shape, outermost)
        guessed_run = order.guess_run(shape, outermost)
        if guessed_run == PHASES:
            nesting = order.NestingGuess(DETAILS)  # a phase's agent gets them either way
        elif nesting.meaning == FOLLOWERS:
            guessed_run = SIDE_BY_SIDE  # the nesting is the order
        self.nested = source.nested or nesting.meaning
        self.run = source.run or guessed_run
        self.first_nested = next((step.line for task in outermost for step in shape.list_steps(task)), 0)
        for task in outermost:
            self._add_task(task, None)
        self._agents: dict[Block, list[Block]] = {}
        """The block that each agent gets, with the tasks in it."""
        for task in self._parents:
            block = order.find_phase(shape, task) if self.run == PHASES else task
            self._agents.setdefault(block, []).append(task)
        if len(self._agents) > MAX_TASKS:
            raise UsageError(f"the list has more than {MAX_TASKS} tasks; split it")
        self.warnings: list[PlanWarning] = []
        if nesting.doubtful and not source.nested:
            self.warnings.append(warnings.warn_of_nesting(nesting.doubtful))
        if not source.run:
            chosen = [task for task in outermost if {*source.keep}.isdisjoint(_list_path_lines(task))]
            self.warnings += warnings.warn_of_notes(shape, chosen)
        tables = list(warnings.warn_of_tables(shape))
        if tables and not shape.tasks:
            raise UsageError(f"the table on line {tables[0].line} is not read; write its rows as list items")
        self.warnings += tables
        self.tasks = self._write_tasks()

    # -- what is left out ----------------------------------------------------------------------------------------------

    def _omit_if_due(self, block: Block, reason: str) -> bool:
        """Leave a block out if the user or the list says so, and return whether it is left out.

        `reason` is the list's own reason, or "". The user overrules it by keeping the block's line.
        """
        if block.line in self._source.skip:
            self._omitted[block] = BY_USER
        elif reason and block.line not in self._source.keep:
            self._omitted[block] = reason
        return block in self._omitted

    def _select(self, block: Block, *, is_step: bool = False) -> Iterator[Block]:
        """Yield a task if it is open, or else the tasks that are still open in it."""
        if any(self._omit_if_due(outer, "") for outer in block.ancestors if outer.line in self._source.skip):
            return
        reason = marks.read_mark(block) if is_step else self._shape.explain_omission(block)
        if self._omit_if_due(block, reason):
            if block.box is Box.TICKED:
                for box in marks.list_open_boxes(block):
                    yield from self._select(box)
        elif is_step or self._shape.is_task(block):
            yield block
        elif reason == words.NOTES:  # the user says that these notes are tasks
            items = [] if block.kind == ITEM else self._shape.list_steps(block)
            for item in items or [block]:
                yield from self._select(item, is_step=True)
        else:  # the user has put a section back
            for part in self._shape.split(block):
                is_plain_item = part.kind == ITEM and self._shape.explain_omission(part) == words.NOTES
                yield from self._select(part, is_step=is_plain_item)

    def _add_task(self, task: Block, parent: Block | None) -> None:
        """Record an open task and, if nested items are followers, the tasks below it.

        A task that was planned before is recorded too, although it is left out, so that its followers can wait for it.
        """
        steps = self._shape.list_steps(task) if self.nested == FOLLOWERS else []
        if task.kind != ITEM and steps:  # a heading only groups its followers, so no agent gets its criteria
            for section in task.walk():
                if self._shape.explain_omission(section) == words.CRITERION:
                    self._omitted[section] = words.CRITERION
        else:
            self._parents[task] = parent
            parent = task
            earlier = next(filter(None, map(self._find_earlier, self._list_keys(task))), None)
            if earlier and task.line not in self._source.keep:
                self._omitted[task] = describe_earlier_task(earlier.state, earlier.name)
                self._awaited[task] = earlier
            elif not steps:
                self._omit_steps(task)
        for step in steps:
            for follower in self._select(step, is_step=True):
                self._add_task(follower, parent)

    def _omit_steps(self, task: Block) -> None:
        """Leave out the steps below a task that are done, struck out or otherwise unwanted."""
        for step in task.children:
            # In a detail or a criterion, a tick or "(optional)" describes the work.
            is_step = step.box or step.words.startswith("~~") or step.kind == HEADING
            is_criterion = task.begins_with(words.CRITERIA)
            reason = marks.read_mark(step) if is_step and not is_criterion else ""
            if reason == words.DONE and marks.list_open_boxes(step):
                reason = ""
            if not self._omit_if_due(step, reason):
                self._omit_steps(step)

    def _list_keys(self, task: Block) -> list[str]:
        """Return what identifies a task: its words and, in case those are edited, its place in its file."""
        place = " ".join(words.to_plain(block.words) for block in (*task.ancestors, task))
        text = task.format(self._shape.list_steps(task) if self.nested == FOLLOWERS else ())
        keys = [fingerprint(text if self._repeats[task.words] == 1 else f"{place} {text}")]
        if self._source.path:
            keys.append(short_hash(f"{self._source.path} {place}"))
        return keys

    # -- what each agent gets ------------------------------------------------------------------------------------------

    def _write_tasks(self) -> list[ReadTask]:
        """Write the task of each agent, link it to what it waits for, and collect the warnings about it.

        If an agent's tasks were all planned before, nothing is written. Its followers then wait for the earlier task
        or, once that is merged, for whatever the agent itself would have waited for.
        """
        written: list[ReadTask] = []
        follows: dict[Block | None, int | EarlierTask | None] = {}
        """What a follower of each block waits for."""
        independent: dict[Block, str] = {}
        previous = None
        # The blocks that are cut out of a task's text: those of other agents, and those that are left out.
        others = {*self._agents, *(block for block, reason in self._omitted.items() if reason not in _PARTS_OF_PHASE)}
        for block, tasks in self._agents.items():
            predecessor = self._parents[block] if self.run == SIDE_BY_SIDE else previous
            parent = follows.get(predecessor)
            follows[block] = parent
            previous = block
            open_tasks = [task for task in tasks if task not in self._omitted]
            if not open_tasks:
                earlier = self._awaited[tasks[-1]]
                if earlier.folder:
                    follows[block] = earlier
                continue
            without = others.difference(*(task.ancestors for task in open_tasks))
            text = block.format(without)
            self.warnings += warnings.warn_of_outward_steps(block, block.collect_lines(without))
            if self.run == IN_ORDER:
                self.warnings += warnings.warn_of_failing_test(block)
            elif self.run == SIDE_BY_SIDE and predecessor is None:
                independent[block] = text
            keys = tuple(key for task in open_tasks for key in self._list_keys(task))
            follows[block] = len(written)
            written.append(ReadTask(text + self._write_context(block), parent, _make_title(block), block.line, keys))
        if len(self._agents) > 1:
            self.warnings += warnings.warn_of_dependencies(independent)
        return written

    def _list_sections(self, task: Block) -> list[Block]:
        return [outer for outer in task.ancestors if outer not in self._omitted and outer not in self._parents]

    def _list_context(self, task: Block) -> list[Block]:
        if task.parent not in self._contexts:
            self._contexts[task.parent] = self._shape.list_context(self._list_sections(task), self._not_context)
        return self._contexts[task.parent]

    @cached_property
    def _not_context(self) -> set[Block]:
        """The notes that the user has left out, or has made tasks."""
        blocks = {block for block, reason in self._omitted.items() if reason == BY_USER}
        for task in self._parents:
            blocks.update((task, *task.ancestors))
        return blocks

    def _write_context(self, task: Block) -> str:
        """Return the text to append to a task: where it comes from, and what the list says around it. May be ""."""
        lines: dict[int, str] = {}
        for block in self._list_context(task):
            lines |= block.collect_lines()
        headings = " > ".join(words.strip_markup(outer.words).rstrip(":") for outer in self._list_sections(task)[1:])
        path = self._source.path
        is_in_project = path and not path.startswith("/")
        if not (lines or headings or is_in_project):
            return ""
        text = f"{CONTEXT_START}{path or 'a list'}"
        if headings:
            text += f", under “{headings}”"
        text += ". Do only this task."
        # If each agent ticked its task, they would all conflict.
        if is_in_project:
            # A worktree has only what is committed when its task starts, which may be hours from now.
            text += " Your folder may not have that file. If it does, leave it unchanged, even where it says otherwise."
        elif path:
            text += " Leave that file unchanged, even where it says otherwise."
        if lines:
            text += f" The list also says:\n\n{join_lines(lines)}"
        return text

    # -- for the plan --------------------------------------------------------------------------------------------------

    def list_lines(self) -> tuple[ListLine, ...]:
        """Return the tasks, the steps of phases, and what is left out. What is ticked off is only counted."""
        heads = {task.line for task in self.tasks}
        blocks = {*self._parents, *(block for block in self._omitted if not self._count_ticks(block))}
        blocks.update(block for block in self._agents if block.line in heads)
        lines = []
        for block in sorted(blocks, key=lambda block: block.line):
            if block.line in heads:
                lines.append(ListLine(block.line, _make_title(block)))
                continue
            reason = self._omitted.get(block, "")
            is_step = any(outer.line in heads for outer in block.ancestors)
            if not (is_step and reason in _PARTS_OF_PHASE):
                lines.append(ListLine(block.line, _make_title(block), reason, is_step))
        return tuple(lines)

    def _count_ticks(self, block: Block) -> int:
        if self._omitted[block] != words.DONE:
            return 0
        if block.box:
            return 1
        return sum(inner.box is Box.TICKED for inner in block.walk())

    def describe(self) -> str:
        """Say what the lines of the plan do not show: what is done, and what became context."""
        sentences = []
        if ticks := sum(map(self._count_ticks, self._omitted)):
            sentences.append(f"Left out: {ticks} done.")
        context = {block for task in self._agents for block in self._list_context(task)}
        names = dict.fromkeys(map(_name_context, sorted(context, key=lambda block: block.line)))
        if names:
            sentences.append(f"Passed on as context: {sanitize_line(', '.join(names), 200)}.")
        return " ".join(sentences)


def _list_path_lines(block: Block) -> list[int]:
    return [outer.line for outer in (*block.ancestors, block)]


def _name_context(block: Block) -> str:
    return "the prose" if block.kind == TEXT else f"'{sanitize_line(_make_title(block), 30)}'"


def _make_title(block: Block) -> str:
    return sanitize_line(words.make_title(block.words), TITLE_CHARS)
