"""Reads a list as the user chose to, and writes the text that each agent gets."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING, NamedTuple

from sot_tui.base.errors import UsageError
from sot_tui.base.task_text import CONTEXT_START
from sot_tui.base.text import sanitize_line, short_hash
from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import HEADING, ITEM, TEXT, Block, join_lines
from sot_tui.engine.planned.lists.shape import read_shape
from sot_tui.fleet.planned.task_list import BY_USER, FOLLOWERS, IN_ORDER, PHASES, SIDE_BY_SIDE, ListLine, fingerprint
from sot_tui.fleet.planned.values import MAX_TASKS, NESTING, OUTWARD, PROSE, RED_TEST, TITLE_CHARS, PlanWarning

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

    from sot_tui.fleet.planned.task_list import TaskList


class EarlierTask(NamedTuple):
    """A task that is already planned, running or merged."""

    state: str
    name: str
    folder: str = ""
    """Empty once nothing needs to wait for it."""


class ReadTask(NamedTuple):
    text: str
    parent: int | EarlierTask | None = None
    title: str = ""
    line: int = 0
    keys: tuple[str, ...] = ()


class ListReading:
    """`find_earlier` looks up another task of the project by one of its keys. Raises UsageError."""

    def __init__(self, source: TaskList, find_earlier: Callable[[str], EarlierTask | None]) -> None:
        self._source, self._find_earlier = source, find_earlier
        self._shape = shape = read_shape(source.text)
        if unknown := {*source.skip, *source.keep} - {block.line for block in shape.root.walk() if block.kind != TEXT}:
            raise UsageError(f"no task begins on line {min(unknown)}")
        self._repeats = Counter(block.words for block in shape.root.walk())
        self._omitted: dict[Block, str] = {}
        self._awaited: dict[Block, EarlierTask] = {}
        self._parents: dict[Block, Block | None] = {}
        """The open tasks, each with the one that it is nested in."""
        outermost = [task for block in shape.tasks for task in self._select(block)]
        proposed, doubt = shape.propose_nesting(outermost)
        self.nested = source.nested or proposed
        self.first_nested = next((step.line for task in outermost for step in shape.list_steps(task)), 0)
        self.run = source.run or (SIDE_BY_SIDE if proposed == FOLLOWERS else shape.propose_run(outermost))
        for task in outermost:
            self._add_task(task, None)
        self._agents: dict[Block, list[Block]] = {}
        """The block that each agent gets, with the tasks in it."""
        for task in self._parents:
            self._agents.setdefault(shape.find_phase(task) if self.run == PHASES else task, []).append(task)
        if len(self._agents) > MAX_TASKS:
            raise UsageError(f"the list has more than {MAX_TASKS} tasks; split it")
        self.warnings: list[PlanWarning] = []
        if doubt and not source.nested:
            self._warn(NESTING, doubt, "may be a detail, or a task of its own", doubt.words)
        if not source.run and (doubt := shape.find_doubtful_task(outermost)):
            self._warn(PROSE, doubt, "may be a note and not a task, like others in this text", doubt.words)
        self.tasks = list(self._write_tasks())

    # -- what is left out ----------------------------------------------------------------------------------------------

    def _omit_if_due(self, block: Block) -> bool:
        if block.line in self._source.skip:
            self._omitted[block] = BY_USER
        elif block.line not in self._source.keep and (reason := self._shape.explain_omission(block)):
            self._omitted[block] = reason
        return block in self._omitted

    def _select(self, block: Block, *, is_step: bool = False) -> Iterator[Block]:
        """Yield a task if it is open, or else the tasks that are still open in it."""
        if any(outer.line in self._source.skip and self._omit_if_due(outer) for outer in block.ancestors):
            return
        if self._omit_if_due(block):
            for box in self._shape.list_open_boxes_in_done(block):
                yield from self._select(box)
        elif is_step or self._shape.is_task(block):
            yield block
        else:
            for task in self._shape.find_tasks(block):
                yield from self._select(task)

    def _add_task(self, task: Block, parent: Block | None) -> None:
        steps = self._shape.list_steps(task) if self.nested == FOLLOWERS else []
        if task.kind == ITEM or not steps:  # a heading only groups its followers
            self._parents[task], parent = parent, task
            earlier = next(filter(None, map(self._find_earlier, self._list_keys(task))), None)
            if earlier and task.line not in self._source.keep:
                self._omitted[task], self._awaited[task] = f"already {earlier.state} as {earlier.name}", earlier
            elif not steps:
                self._omit_steps(task)
        for step in steps:
            for follower in self._select(step, is_step=True):
                self._add_task(follower, parent)

    def _omit_steps(self, task: Block) -> None:
        for step in task.children:
            # In a detail or a criterion, a tick or "(optional)" describes the work.
            is_step = (step.box or step.words.startswith("~~") or step.kind == HEADING) and not self._shape.is_rules(
                task
            )
            may_omit = step.line in self._source.skip or (is_step and not self._shape.list_open_boxes_in_done(step))
            if not (may_omit and self._omit_if_due(step)):
                self._omit_steps(step)

    def _list_keys(self, task: Block) -> list[str]:
        """Return what identifies a task: its words and, in case those are edited, its place in its file."""
        place = " ".join(words.to_plain(block.words) for block in (*task.ancestors, task))
        text = task.format(self._shape.list_steps(task) if self.nested == FOLLOWERS else ())
        keys = [fingerprint(text if self._repeats[task.words] == 1 else f"{place} {text}")]
        return keys + [short_hash(f"{self._source.path} {place}")] * bool(self._source.path)

    # -- what each agent gets ------------------------------------------------------------------------------------------

    def _write_tasks(self) -> Iterator[ReadTask]:
        follows: dict[Block | None, int | EarlierTask | None] = {}
        """What a follower of each block waits for."""
        previous, count, others = None, 0, {*self._omitted, *self._agents}
        for block, tasks in self._agents.items():
            parent = follows[block] = follows.get(self._parents[block] if self.run == SIDE_BY_SIDE else previous)
            if open_tasks := [task for task in tasks if task not in self._omitted]:
                without = others.difference(*(task.ancestors for task in open_tasks))
                self._warn_of_steps(block, block.collect_lines(without))
                text = block.format(without) + self._write_context(block)
                keys = tuple(key for task in open_tasks for key in self._list_keys(task))
                yield ReadTask(text, parent, _make_title(block), block.line, keys)
                follows[block], count = count, count + 1
            elif (earlier := self._awaited[tasks[-1]]).folder:
                follows[block] = earlier
            previous = block

    def _warn_of_steps(self, task: Block, lines: Mapping[int, str]) -> None:
        outward = {
            block.ancestors[-1] if block.kind == TEXT else block: line
            for block in (task, *task.walk())
            for line in (block.words, *list(block.lines.values())[1:])
            if block.line in lines and words.OUTWARD.search(words.to_plain(line))
        }
        for step, line in outward.items():
            self._warn(OUTWARD, step, "pushes or deploys, with nobody watching", line)
        if self.run == IN_ORDER and words.MUST_FAIL.search(task.words):
            self._warn(RED_TEST, task, "may leave a test failing, which would hold the tasks after it", task.words)

    def _warn(self, topic: str, block: Block, problem: str, quote: str) -> None:
        problem = f"Line {block.line} ('{sanitize_line(words.to_plain(quote), 40)}') {problem}"
        self.warnings.append(PlanWarning(topic, problem, line=block.line))

    def _list_sections(self, task: Block) -> list[Block]:
        return [outer for outer in task.ancestors if outer not in self._omitted and outer not in self._parents]

    def _list_context(self, task: Block) -> list[Block]:
        return self._shape.list_context(self._list_sections(task), {*self._omitted, *self._parents})

    def _write_context(self, task: Block) -> str:
        lines = {number: line for block in self._list_context(task) for number, line in block.collect_lines().items()}
        headings = " > ".join(words.strip_markup(outer.words).rstrip(":") for outer in self._list_sections(task)[1:])
        path = self._source.path
        if not (lines or headings or (path and not path.startswith("/"))):
            return ""
        origin = f"{CONTEXT_START}{path or 'a list'}{headings and f', under “{headings}”'}. Do only this task."
        # If each agent ticked its task, they would all conflict.
        rule = " Leave that file unchanged, even where it says otherwise." * bool(path)
        return f"{origin}{rule}" + f" The list also says:\n\n{join_lines(lines)}" * bool(lines)

    # -- for the plan --------------------------------------------------------------------------------------------------

    def list_lines(self) -> tuple[ListLine, ...]:
        """Return the tasks, the steps of phases, and what is left out. What is ticked off is only counted."""
        heads = {task.line for task in self.tasks}
        blocks = {
            *self._parents,
            *(
                block
                for block, reason in self._omitted.items()
                if not (reason == words.DONE and (block.box or block.kind != ITEM))
            ),
        }
        blocks.update(block for block in self._agents if block.line in heads)
        return tuple(
            ListLine(
                block.line,
                _make_title(block),
                self._omitted.get(block, "") * (block.line not in heads),
                is_step=block.line not in heads and any(outer.line in heads for outer in block.ancestors),
            )
            for block in sorted(blocks, key=lambda block: block.line)
        )

    def describe(self) -> str:
        """Say what the lines of the plan do not show: what is done, and what became context."""
        ticks = (
            sum(bool(inner.box) for inner in block.walk()) for block, why in self._omitted.items() if why == words.DONE
        )
        context = sorted(
            {block for task in self._agents for block in self._list_context(task)}, key=lambda one: one.line
        )
        names = dict.fromkeys(
            "the prose" if one.kind == TEXT else f"'{sanitize_line(_make_title(one), 30)}'" for one in context
        )
        notes = [f"Left out: {count} done." for count in [sum(max(1, count) for count in ticks)] if count]
        return " ".join(notes + [f"Passed on as context: {sanitize_line(', '.join(names), 200)}."] * bool(names))


def _make_title(block: Block) -> str:
    return sanitize_line(words.make_title(block.words), TITLE_CHARS)
