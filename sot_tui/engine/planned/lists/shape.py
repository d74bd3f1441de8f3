"""Decides which blocks of an outline are tasks, which are left out and which are context."""

from __future__ import annotations

import re
from functools import cache
from typing import TYPE_CHECKING

from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import HEADING, ITEM, LABEL, TEXT, Block, parse_outline, split_lines
from sot_tui.fleet.planned.task_list import DETAILS, FOLLOWERS, IN_ORDER, PHASES, SIDE_BY_SIDE

if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Iterator

_TICKS, _CANCELLED = frozenset("xX✓✔✅☑"), frozenset("-☒")
_MANY_TASKS = 40
_WRAPPED_CHARS = 60


def _says(pattern: re.Pattern[str], block: Block) -> bool:
    return pattern.match(words.to_plain(block.words)) is not None


def _mostly(pattern: re.Pattern[str], blocks: Iterable[Block], *, is_raw: bool = False) -> bool:
    matches = [bool(pattern.match(block.words)) if is_raw else _says(pattern, block) for block in blocks]
    return 2 * sum(matches) > len(matches)


def _is_section(block: Block) -> bool:
    return block.kind in {HEADING, LABEL}


def is_phase(block: Block) -> bool:
    return _says(words.PHASE, block) and block.kind != TEXT


def _is_numbered_section(block: Block) -> bool:
    return is_phase(block) or _says(words.TASK_HEADING, block)


def _is_open_box(block: Block) -> bool:
    """Kiro marks a numbered task that is under way with `[-]`. Others mean "cancelled" by it."""
    return bool(block.box) and block.box not in _TICKS and (block.box not in _CANCELLED or bool(_read_number(block)))


def _read_number(block: Block) -> str:
    number = words.NUMBER.match(words.strip_markup(block.words))
    return number["id"] or number["whole"] if number else ""


def read_shape(text: str) -> ListShape:
    """Read a list. One that is written as `TODO:` lines, a table or plain lines is first given bullets."""
    lines = split_lines(text)
    shape = ListShape(parse_outline(lines))
    if shape.has_boxes or any(task.kind == HEADING and _reads_like_task(task) for task in shape.tasks):
        return shape
    prose = [block for block in shape.root.walk() if block.kind in {TEXT, LABEL}]
    plain = {number: line for block in prose if block.words[:1] not in "`~<>|-" for number, line in block.lines.items()}
    if sum(line.startswith("TODO:") for line in lines) > 1:
        lines = [re.sub(r"^(?=[-*] )", "  ", line).replace("TODO:", "- ", line.startswith("TODO:")) for line in lines]
    elif tables := [block for block in prose if words.TASK_TABLE.match(block.words)]:
        for table in tables:
            for number in list(table.lines)[2:]:
                lines[number - 1] = "- " + " - ".join(filter(None, map(str.strip, lines[number - 1].split("|"))))
    elif not shape.has_items and (not shape.tasks or 2 * len([*filter(words.VERB.match, plain.values())]) > len(plain)):
        for number, line in plain.items():
            is_wrapped = len(plain.get(number - 1, "")) > _WRAPPED_CHARS and line[:1].islower()
            if not (line.startswith(" ") or line.endswith(":") or (is_wrapped and not words.VERB.match(line))):
                lines[number - 1] = f"- {line}"
    return ListShape(parse_outline(lines), had_no_items=not shape.has_items)


def _reads_like_task(block: Block) -> bool:
    return (
        _is_numbered_section(block) or _says(words.VERB, block) or (block.kind == HEADING and bool(_read_number(block)))
    )


class ListShape:
    def __init__(self, root: Block, *, had_no_items: bool = False) -> None:
        self.root, self._had_no_items = root, had_no_items
        self._title, self._list_sections = self._find_title(), cache(self._find_sections)
        blocks = list(root.walk())
        self.is_bare = not any(block.kind == TEXT and block.parent and block.parent.kind != ITEM for block in blocks)
        """It has only headings and items, like the lists that release 0.3 read."""
        candidates = list(self._walk_outside_rules(root))
        self._has_open_boxes = any(map(_is_open_box, candidates))
        self._box_holders = holders = {one.ancestors[-1] for one in candidates if one.box}
        plain_tasks = (one for one in holders if one.kind == ITEM and not one.box and _says(words.VERB, one))
        self._lists_with_steps = {one.parent for one in plain_tasks}
        """Where the items are the tasks, and the boxes in them their steps."""
        is_ticked_off = any(one.kind != ITEM and not _says(words.SECTIONS[words.DONE], one) for one in holders)
        self.has_boxes = self._has_open_boxes or is_ticked_off
        self.has_items = any(block.kind == ITEM for block in candidates)
        for block in (root, *blocks):
            self._regroup(block)
        headings = () if self.has_boxes else (block for block in candidates if block.kind == HEADING)
        self._phases: set[Block] = set(filter(_is_numbered_section, headings))
        self.tasks = list(self.find_tasks(root))
        """The outermost blocks that are tasks, open or not, and the sections that are left out whole."""

    def _find_title(self) -> Block | None:
        """Return the heading that spans the whole list. It may be called anything, such as "Ideas" or "Notes"."""
        holders = [block for block in self.root.children if block.kind != TEXT]
        return holders[0] if len(holders) == 1 and _is_section(holders[0]) else None

    def is_rules(self, block: Block) -> bool:
        is_named = _is_section(block) and block is not self._title and _says(words.RULES, block)
        return is_named and not _says(words.VERB, block)

    def _walk_outside_rules(self, block: Block) -> Iterator[Block]:
        for child in block.children:
            if not self.is_rules(child):
                yield child
                yield from self._walk_outside_rules(child)

    def _regroup(self, section: Block) -> None:
        """Put `2.1` below `2`, and a paragraph between two items below the first."""
        has_prose_between = re.search("it+i", "".join(child.kind[0] for child in section.children))
        owner: Block | None = None
        for child in list(section.children):
            is_part = owner and child.kind == ITEM and _read_number(child).startswith(f"{_read_number(owner)}.")
            if owner and (is_part or (child.kind == TEXT and has_prose_between)):
                owner.adopt(child)
            else:
                owner = child if child.kind == ITEM else None

    # -- finding tasks -------------------------------------------------------------------------------------------------

    def find_tasks(self, parent: Block) -> Iterator[Block]:
        for block in parent.children:
            if block.kind == TEXT or self._is_background(block) or not (block.words or block.children):
                continue
            if self.is_task(block) or (self.explain_omission(block) and (block.kind == ITEM or block.children)):
                yield block
            else:
                yield from self.find_tasks(block)

    def _is_background(self, block: Block) -> bool:
        if self.is_rules(block):
            return True
        # Beside phases or numbered tasks, all else only describes them.
        if len(self._phases) > 1 and self._phases.isdisjoint((*block.ancestors, block, *block.walk())):
            return not self.explain_omission(block)
        if not _is_section(block) or block is self._title or is_phase(block) or _says(words.VERB, block):
            return False
        has_work = any(inner.box for inner in self._walk_outside_rules(block)) or _mostly(words.VERB, block.items)
        return _says(words.BACKGROUND, block) and not has_work and not _says(words.TASK_HEADING, block)

    def is_task(self, block: Block) -> bool:
        boxes = [inner for inner in self._walk_outside_rules(block) if inner.box]
        if block.box:
            return not (_is_section(block) and is_phase(block) and boxes)
        if block.kind != ITEM:
            return block is not self._title and self._is_task_heading(block, boxes)
        if self.has_boxes:
            if block.parent in self._lists_with_steps:
                return True
            is_beside_ticks = not self._has_open_boxes and block.parent in self._box_holders
            return not boxes and ((self.is_bare and _says(words.VERB, block)) or is_beside_ticks)
        is_category = len(block.words.split()) <= 2 and not _says(words.VERB, block) and len(block.items) > 1
        return not (is_category and _mostly(words.VERB, block.items))

    def _find_sections(self, parent: Block, kind: str) -> list[Block]:
        return [one for one in parent.children if one.kind == kind and not self._is_background(one)]

    def _is_task_heading(self, block: Block, boxes: list[Block]) -> bool:
        if _says(words.TASK_HEADING, block):
            return True
        inner = [one for one in block.walk() if one.kind == HEADING]
        siblings = self._list_sections(block.ancestors[-1], block.kind)
        if any(map(_is_numbered_section, inner)):
            return False
        if is_phase(block):
            others = (one for sibling in filter(is_phase, siblings) for one in sibling.walk())
            return not boxes and (not self.has_boxes or any(one.box for one in others))
        if block.kind == LABEL or any(map(_read_number, (*inner, *boxes))):
            return False
        if self.has_boxes:  # a numbered feature, whose boxes are its steps
            return bool(boxes and _read_number(block)) and not any(map(is_phase, block.ancestors))
        if _mostly(words.VERB, inner):
            return False
        if _mostly(words.VERB, siblings) or (_read_number(block) and not self.is_bare):
            return True
        prose = [one for one in siblings if one.children and one.children[0].kind == TEXT]
        is_prose = 2 * len(prose) > len(siblings) and not _mostly(
            words.VERB, [item for one in prose for item in one.items]
        )
        is_described = not self.has_items or (is_prose and not all(one.items for one in prose))
        return is_described and len(siblings) > 1 and all(map(self._is_background, inner))

    def list_context(self, sections: list[Block], tasks: Collection[Block]) -> list[Block]:
        """Return what holds no task, in these sections and at the end of the file."""
        last, work = self.tasks[-1], {*self.tasks, *tasks}
        work.update(*(block.ancestors for block in self.tasks))
        blocks = [block for section in sections for block in section.children]
        if not any(map(is_phase, last.ancestors)):
            blocks += [block for outer in last.ancestors for block in outer.children if block.line > last.line]
        return [one for one in blocks if one not in work and (one.children or (one.words and one.kind != HEADING))]

    # -- leaving out ---------------------------------------------------------------------------------------------------

    def explain_omission(self, block: Block) -> str:
        """Return why the file itself leaves a block out, or ""."""
        if block.kind == TEXT or block is self._title:
            return ""
        if block.box and not _is_open_box(block):
            return words.DONE if block.box in _TICKS else words.STRUCK
        if block.is_starred:
            return words.OPTIONAL
        if block.box and _says(words.GATE, block):
            return words.CHECKPOINT
        if _is_section(block) and (named := [why for why, name in words.SECTIONS.items() if _says(name, block)]):
            return named[0]
        line = block.words.replace("**", "")
        remark = next((why for why, pattern in words.REMARKS.items() if pattern.search(line)), "")
        if remark not in {"", words.DONE}:
            return remark
        if block.kind == HEADING and block.children and all(reasons := [*map(self.explain_omission, block.children)]):
            return "" if any(map(self.list_open_boxes_in_done, block.children)) else min(reasons, key=words.DONE.__eq__)
        # An open checkbox outweighs any other sign that the work is done.
        boxes = [one for one in (block, *self._walk_outside_rules(block)) if one.box]
        own = [block, *(child for child in block.children if child.kind != HEADING)]
        has_status = any(words.DONE_STATUS.match(line) for one in own for line in one.lines.values())
        is_done = remark or (block.kind == HEADING and (boxes or has_status or "✅" in line))
        return words.DONE if is_done and not any(map(_is_open_box, boxes)) else ""

    def list_open_boxes_in_done(self, block: Block) -> list[Block]:
        """Return the open checkboxes below a ticked one. They are still to do, unless they are optional."""
        if block.box not in _TICKS:
            return []
        return [
            box
            for item in block.items
            for box in ([item] if _is_open_box(item) else self.list_open_boxes_in_done(item))
        ]

    def list_steps(self, task: Block) -> list[Block]:
        """Return the nested items that could be tasks of their own."""
        inner = [one for one in task.children if not self._is_background(one)]
        steps = [step for one in inner for step in ([one] if one.kind == ITEM else self.list_steps(one))]
        return [step for step in steps if step.box] or steps

    # -- proposing -----------------------------------------------------------------------------------------------------

    def propose_nesting(self, tasks: list[Block]) -> tuple[str, Block | None]:
        """Return what nested items are, and the first of them if the shape does not decide."""
        parents = [task for task in tasks if self.list_steps(task)]
        if not parents or not self.is_bare or any(map(self._has_details, parents)):
            return DETAILS, None
        groups = [self.list_steps(one) for parent in parents for one in (parent, *parent.walk())]
        first = groups[0][0]
        if parents[0].kind != ITEM:
            return DETAILS, first if all(_mostly(words.VERB, steps) for steps in groups if steps) else None
        pairs = [(parent, step) for parent in parents for step in self.list_steps(parent)]
        is_unlike = any(
            parent.words[:1].isupper() and step.words[:1].islower() and not _says(words.SEQUEL, step)
            for parent, step in pairs
        )
        is_clear = all(len(steps) <= 2 or (not first.box and _mostly(words.VERB, steps)) for steps in groups)
        return (FOLLOWERS, None) if is_clear and not is_unlike else (DETAILS, first)

    def _has_details(self, task: Block) -> bool:
        steps = self.list_steps(task)
        if _is_numbered_section(task) or _read_number(task):
            return True
        if task.words.endswith((":", "**")) or bool(task.box) != any(step.box for step in steps):
            return True
        return any(_says(words.DETAIL, step) or re.match(r"[*_]+[^*_]+(?::[*_]|[*_]+:)", step.words) for step in steps)

    def find_phase(self, task: Block) -> Block:
        """Return the block that holds a task when each phase gets one agent."""
        path = [*task.ancestors[1:], task]
        parts = (
            block for block in path if block not in self.tasks[0].ancestors or block not in self.tasks[-1].ancestors
        )
        return next(filter(is_phase, path), None) or next(parts, task)

    def propose_run(self, tasks: list[Block]) -> str:
        if not tasks:
            return SIDE_BY_SIDE
        phases = {self.find_phase(task) for task in self.tasks}
        groups, is_numbered = phases - set(self.tasks), _mostly(words.STEP_NUMBER, tasks, is_raw=True)
        if len(phases) > 1 and any(is_phase(group) or (is_numbered and _read_number(group)) for group in groups):
            return PHASES
        texts, titles = [task.format() for task in tasks], " ".join(task.words for task in tasks)
        if _mostly(words.PRIORITY, groups) or all("priority:" in text.lower().replace("*", "") for text in texts):
            return SIDE_BY_SIDE
        is_ordered = (
            is_numbered
            or _mostly(words.PHASE, tasks)
            or words.ORDER.search(" ".join(self.root.collect_lines(set(self.tasks)).values()))
            or (tasks[-1].box and _says(words.LAST_STEP, tasks[-1]))
            or any(name in words.DEPENDENCY.sub("", titles) for name in words.DEPENDENCY.findall(" ".join(texts)))
        )
        if is_ordered:
            return PHASES if len(tasks) > _MANY_TASKS and len(groups) > 1 else IN_ORDER
        return SIDE_BY_SIDE

    def find_doubtful_task(self, tasks: list[Block]) -> Block | None:
        """Return the first task that may be a mere note, if the file is more of a document than a list."""
        prose = [block for block in self.root.walk() if block.kind == TEXT and block.ancestors[-1].kind != ITEM]
        prose += [task for task in tasks if self._had_no_items and task.words.endswith(".")]
        unlike = [task for task in tasks if not _reads_like_task(task)]
        is_document = len(prose) > 2 or len({block.parent for block in prose}) > 1
        return unlike[0] if is_document and not self.has_boxes and 2 * len(unlike) > len(tasks) else None
