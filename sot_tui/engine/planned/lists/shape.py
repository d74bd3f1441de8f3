"""Decides which blocks of an outline are tasks. docs/reference/input.md has the same rules as a table."""

import re
from collections.abc import Collection, Iterable, Iterator
from functools import cache, cached_property

from sot_tui.base.errors import UsageError
from sot_tui.engine.planned.lists import marks, vocabulary as words
from sot_tui.engine.planned.lists.outline import HEADING, ITEM, LABEL, TEXT, Block, Box, parse_outline, split_lines

_WRAPPED_CHARS = 60
_JSON = re.compile(r'\s*(?:```\w*\s*)?(?:\{\s*["}]|\[\s*[{"])')
_NOT_A_LINE = re.compile(r"[`~<>|-]")
"""How code, HTML, a quotation, a table and front matter begin."""


def is_majority(answers: Iterable[object]) -> bool:
    answers = list(answers)
    return 2 * sum(1 for answer in answers if answer) > len(answers)


def begins_with_verb(block: Block) -> bool:
    return block.begins_with(words.VERB)


def is_phase(block: Block) -> bool:
    return block.kind != TEXT and block.begins_with(words.PHASE)


def is_named_task(block: Block) -> bool:
    """Return whether a heading or label says that it is a task, as `Task 3` and `SHOP-12` do."""
    return block.is_section and block.begins_with(words.TASK_HEADING)


def read_shape(text: str) -> ListShape:
    """Read a list. A table of tasks, or plain lines, are first given bullets. Raises UsageError."""
    if _JSON.match(text.removeprefix("\ufeff")):
        raise UsageError("this is JSON; write the tasks as a Markdown list, or one on each line")
    lines = split_lines(text)
    if sum(line.startswith("TODO:") for line in lines) > 1:
        lines = [_turn_todo_into_item(line) for line in lines]
    shape = ListShape(parse_outline(lines))
    has_items = any(block.kind == ITEM or block.box for block in shape.root.walk())
    if has_items or any(map(reads_like_task, shape.tasks)):
        return shape
    items = _read_task_tables(shape.root)
    was_plain_text = not items
    if was_plain_text:
        items = _find_plain_tasks(shape)
    lines = [f"- {items[number]}" if number in items else line for number, line in enumerate(lines, 1)]
    for table in shape.root.walk():
        if table.is_table and table.line + 2 in items:
            lines[table.line - 1 : table.line + 1] = ["", ""]  # its head
    return ListShape(parse_outline(lines), was_plain_text=was_plain_text)


def _read_task_tables(root: Block) -> dict[int, str]:
    """Return the rows of the tables that say that they list tasks, by their lines."""
    rows = {}
    for table in root.walk():
        if table.is_table and words.TASK_TABLE.match(table.words):
            for number, line in list(table.lines.items())[2:]:
                rows[number] = " - ".join(cell.strip() for cell in line.split("|") if cell.strip())
    return rows


def _turn_todo_into_item(line: str) -> str:
    if line.startswith("TODO:"):
        return f"- {line.removeprefix('TODO:')}"
    return f"  {line}" if line.startswith(("- ", "* ")) else line


def _find_plain_tasks(shape: ListShape) -> dict[int, str]:
    """Return, by line number, the lines of a text without bullets that each begin a task."""
    prose = [block for block in shape.root.walk() if block.kind in {TEXT, LABEL} and not block.is_table]
    lines = {
        number: line for block in prose if not _NOT_A_LINE.match(block.words) for number, line in block.lines.items()
    }
    has_task_headings = any(map(shape.is_task, shape.tasks))
    if has_task_headings and not is_majority(map(words.VERB.match, lines.values())):
        return {}
    return {number: line for number, line in lines.items() if _begins_task(line, lines.get(number - 1, ""))}


def _begins_task(line: str, previous: str) -> bool:
    """Return whether a plain line begins a task, and neither continues the previous line nor introduces others."""
    is_wrapped = len(previous) > _WRAPPED_CHARS and line[:1].islower() and not words.VERB.match(line)
    return not (is_wrapped or line.startswith(" ") or line.endswith(":"))


def reads_like_task(block: Block) -> bool:
    is_numbered_heading = block.kind == HEADING and bool(block.number)
    return is_numbered_heading or is_phase(block) or is_named_task(block) or begins_with_verb(block)


def _holds_box(block: Block) -> bool:
    return any(inner.box for inner in block.walk())


def _is_list_with_boxes(parent: Block) -> bool:
    return any(item.box or _holds_box(item) for item in parent.items)


def _is_notes_section(block: Block) -> bool:
    return block.is_section and not block.is_title and block.begins_with(words.NOTES_SECTION)


def _is_criteria_section(block: Block) -> bool:
    """Return whether a section's boxes are no work, but say when the work is done."""
    return block.is_section and not block.is_title and block.begins_with(words.CRITERIA) and _holds_box(block)


def _holds_task_box(block: Block) -> bool:
    return any(child.box or _holds_task_box(child) for child in block.children if not _is_criteria_section(child))


class ListShape:
    """The structure of a list: which of its blocks are tasks, which only group them, and which are notes.

    What a block means depends on the whole document. For example, a plain item is a task in a simple list, but a note
    in a document whose tasks have checkboxes. The constructor gathers those facts. The user's choices are applied
    later, by `ListReading`.
    """

    def __init__(self, root: Block, *, was_plain_text: bool = False) -> None:
        self.root = root
        self.was_plain_text = was_plain_text
        # These are asked again for each sibling or ancestor, which would take quadratic time in a long file.
        self.is_task = cache(self._is_task)
        self._holds_work = cache(self._find_work)
        self._are_headings_tasks = cache(self._judge_headings)
        self._is_list_with_boxes = cache(_is_list_with_boxes)
        blocks = list(root.walk())
        self.is_bare = not any(block.kind == TEXT and block.ancestors[-1].kind != ITEM for block in blocks)
        """Whether the list has only headings and items, like one that is typed into the form."""
        active = list(self._walk_active_sections(root))
        self.is_checklist = any(block.box for block in active)
        """Whether any checkbox stands outside the criteria and the sections that are left out."""
        self._has_open_boxes = any(block.box is Box.OPEN for block in active)
        named = [block for block in blocks if block.kind == HEADING and (is_phase(block) or is_named_task(block))]
        self._has_named_tasks = len(named) > 1
        # This changes the tree, so it must come before anything is classified.
        for block in (root, *blocks):
            _regroup(block)
        self.parts = list(self.split(root))
        """The outermost tasks, open or not, and the blocks that are left out whole."""
        self.tasks = [part for part in self.parts if self._holds_work(part)]
        """The parts without the notes."""

    def _walk_active_sections(self, block: Block) -> Iterator[Block]:
        """Yield the blocks below `block`, skipping criteria and sections that are marked, for example as done."""
        for child in block.children:
            if not (child.is_section and (marks.read_mark(child) or _is_criteria_section(child))):
                yield child
                yield from self._walk_active_sections(child)

    # -- what is a task ------------------------------------------------------------------------------------------------

    def split(self, parent: Block) -> Iterator[Block]:
        """Yield the tasks below a block, and what is left out. Anything else only groups them."""
        for block in parent.children:
            is_empty = not block.children and not (block.words and (block.kind == ITEM or self.is_task(block)))
            if block.kind == TEXT or is_empty:
                continue
            if self.is_task(block) or self.explain_omission(block):
                yield block
            else:
                yield from self.split(block)

    def _is_task(self, block: Block) -> bool:
        """Return whether a block is one task, open or not, as opposed to a group of tasks or a note."""
        if block.kind == TEXT:
            return False
        if block.box:
            # A phase with a box of its own still only groups the boxes below it.
            return not (block.is_section and is_phase(block) and _holds_box(block))
        if block.is_title:
            return False
        if block.kind == ITEM:
            return self._is_plain_item_task(block)
        return self._is_section_task(block)

    def _is_plain_item_task(self, item: Block) -> bool:
        """Return whether a list item without a checkbox is a task.

        It is one unless it only groups other items, stands among notes, or the document marks its tasks in a stronger
        way: with checkboxes, phases or numbered headings.
        """
        if _holds_box(item):
            return begins_with_verb(item)
        if any(map(_is_notes_section, item.ancestors)):
            return False
        if self._has_numbered_tasks and not any(map(is_phase, item.ancestors)):
            return False
        if self.is_checklist and not self.is_bare:
            return False
        if self._has_open_boxes and not self._is_list_with_boxes(item.ancestors[-1]):
            return False
        is_category = len(item.words.split()) == 1 and len(item.items) > 1
        return not is_category

    @cached_property
    def _has_numbered_tasks(self) -> bool:
        """Whether several phases or numbered headings are tasks. Plain items then only describe them."""
        numbered = [block for block in self.root.walk() if block.kind == HEADING and block.number]
        return self._has_named_tasks or len(list(filter(self.is_task, numbered))) > 1

    def _is_section_task(self, section: Block) -> bool:
        """Return whether a heading or label without a checkbox is itself a task, with its content as the details.

        The first rule that applies decides. A section that says it is a task is one. A section that holds phases, named
        tasks or numbered parts only groups them. Without such signs, it is judged together with its siblings.
        """
        is_in_notes = any(map(_is_notes_section, section.ancestors))
        if is_in_notes and self.is_checklist and not _holds_box(section):
            return False
        if is_named_task(section):
            return True
        headings = [inner for inner in section.walk() if inner.kind == HEADING]
        if any(is_phase(inner) or is_named_task(inner) for inner in headings):
            return False
        if is_phase(section):
            return not _holds_task_box(section)
        if section.kind == LABEL or is_in_notes or _is_notes_section(section):
            return False
        if any(inner.number for inner in section.walk() if inner.kind == HEADING or inner.box):
            return False
        if self.is_checklist:
            # A numbered feature, whose boxes are its steps.
            return bool(section.number) and _holds_box(section) and not any(map(is_phase, section.ancestors))
        if self._has_named_tasks or is_majority(map(begins_with_verb, headings)):
            return False
        return self._are_headings_tasks(section.ancestors[-1])

    def _judge_headings(self, parent: Block) -> bool:
        """Return whether the headings directly below a block are tasks, in a file without boxes."""
        headings = [child for child in parent.children if child.kind == HEADING and not _is_notes_section(child)]
        if is_majority(map(begins_with_verb, headings)):
            return True
        if not self.is_bare and is_majority(heading.number for heading in headings):
            return True
        # Headings that share a field, such as "Priority:", are filled-in copies of one task template.
        if len(headings) > 1 and set.intersection(*map(_list_field_names, headings)):
            return True
        # If their items were the tasks, a heading with only text would be lost.
        return len(headings) > 1 and is_majority(map(_has_only_text, headings))

    def list_steps(self, task: Block) -> list[Block]:
        """Return the nested items that could be tasks of their own."""
        steps = []
        for child in task.children:
            if child.kind == ITEM:
                steps.append(child)
            elif not _is_criteria_section(child):
                steps += (step for step in self.list_steps(child) if step.box or not _is_notes_section(child))
        return [step for step in steps if step.box] or steps

    # -- what is not ---------------------------------------------------------------------------------------------------

    def explain_omission(self, block: Block) -> str:
        """Return why the file itself leaves a block out, or ""."""
        if not self._holds_work(block):
            return words.NOTES if not block.is_title else ""
        if _is_criteria_section(block):
            return words.CRITERION
        reason = marks.read_mark(block)
        if reason or not block.is_section or block.box:
            return reason
        return marks.read_mark_of_steps(block) if self.is_task(block) or is_phase(block) else ""

    def _find_work(self, block: Block) -> bool:
        """Return whether a block is or holds a task, including one that is done or postponed."""
        if self.is_task(block) or (block.is_section and marks.read_mark(block)):
            return True
        return any(map(self._holds_work, block.children))

    def list_context(self, sections: list[Block], excluded: Collection[Block]) -> list[Block]:
        """Return the text and notes in these sections, and at the end of the file."""
        blocks = [block for section in sections for block in section.children]
        if self.tasks and not any(map(is_phase, self.tasks[-1].ancestors)):
            last = self.tasks[-1]
            blocks += [block for outer in last.ancestors for block in outer.children if block.line > last.line]
        notes = (block for block in blocks if block not in excluded and not self._holds_work(block))
        filled = (block for block in notes if block.children or (block.words and block.kind != HEADING))
        return [block for block in filled if not any(map(is_table_with_boxes, (block, *block.walk())))]


def is_table_with_boxes(block: Block) -> bool:
    return block.is_table and any(map(words.BOX_IN_CELL.search, block.lines.values()))


def _list_field_names(heading: Block) -> set[str]:
    """Return the names of the items below a heading, if all are fields such as `**Priority:** high`."""
    if not all(words.FIELD.match(item.words) for item in heading.items):
        return set()
    return {words.to_plain(item.words).partition(":")[0] for item in heading.items}


def _has_only_text(heading: Block) -> bool:
    has_subsections = any(inner.kind == HEADING and not _is_notes_section(inner) for inner in heading.children)
    has_text = any(child.kind == TEXT and not child.is_table for child in heading.children)
    return has_text and not heading.items and not has_subsections


def _regroup(section: Block) -> None:
    """Put `2.1` below `2`, and a paragraph between two items below the first."""
    # One letter for each child: "i" for an item and "t" for text.
    kinds = "".join(child.kind[0] for child in section.children)
    has_text_between_items = re.search("it+i", kinds)
    owner: Block | None = None
    for child in list(section.children):
        is_part = owner and child.kind == ITEM and child.number.startswith(f"{owner.number}.")
        is_description = child.kind == TEXT and has_text_between_items
        if owner and (is_part or is_description):
            owner.adopt(child)
        else:
            owner = child if child.kind == ITEM else None
