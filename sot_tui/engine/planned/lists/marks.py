"""Reads the marks by which a list itself leaves something out: ticks, remarks and the names of sections."""

from sot_tui.engine.planned.lists import vocabulary as words
from sot_tui.engine.planned.lists.outline import HEADING, ITEM, TEXT, Block, Box


def read_mark(block: Block) -> str:
    """Return why a block is left out, or ""."""
    if block.kind == TEXT or block.is_title:
        return ""
    if block.kind == ITEM and _is_placeholder(block):
        return words.PLACEHOLDER
    if block.box is Box.TICKED:
        return words.DONE
    if block.box is Box.CANCELLED:
        return words.STRUCK
    if block.is_starred:
        return words.OPTIONAL
    if reason := _read_section_name(block) or _read_remark(block):
        # An open box outweighs any word that calls the work done.
        is_contradicted = reason == words.DONE and any(inner.box is Box.OPEN for inner in (block, *block.walk()))
        return "" if is_contradicted else reason
    return ""


def read_mark_of_steps(task: Block) -> str:
    """Return why an unmarked task or phase is left out because none of its boxes is left to do, or ""."""
    boxes = [block for block in task.walk() if block.box]
    if not boxes or list_open_boxes(task, is_wanted_only=True):
        return ""
    unwanted = [block for block in boxes if block.box is Box.OPEN]
    if not unwanted:
        return words.DONE
    # Some boxes are open but marked, for example as optional. The mark nearest to the first gives the reason.
    reasons = map(read_mark, (unwanted[0], *reversed(unwanted[0].ancestors)))
    return next(reason for reason in reasons if reason not in {"", words.DONE})


def list_open_boxes(block: Block, *, is_wanted_only: bool = False) -> list[Block]:
    """Return the outermost open boxes below a block. A ticked parent does not hide them."""
    boxes = []
    for child in block.children:
        is_left_out = read_mark(child) not in {"", words.DONE}
        if is_left_out and is_wanted_only:
            continue
        if child.box is Box.OPEN or (is_left_out and list_open_boxes(child)):
            boxes.append(child)
        else:
            boxes += list_open_boxes(child, is_wanted_only=is_wanted_only)
    return boxes


def _is_placeholder(item: Block) -> bool:
    if item.children:
        return False
    return bool(words.EMPTY_ITEM.fullmatch(words.strip_markup(item.words).strip("*_()`. ")))


def _read_section_name(block: Block) -> str:
    if not block.is_section:
        return ""
    return next((reason for reason, name in words.SECTIONS.items() if block.begins_with(name)), "")


def _read_remark(block: Block) -> str:
    """Return why a remark such as "(optional)" or "Status: done" leaves a block out, or ""."""
    if block.box and block.begins_with(words.GATE):
        return words.CHECKPOINT
    line = block.words.replace("**", "")
    for reason, remark in words.REMARKS.items():
        if remark.search(line):
            return reason
    own = [block, *(child for child in block.children if child.kind != HEADING)]
    has_done_status = any(words.DONE_STATUS.match(line) for part in own for line in part.lines.values())
    return words.DONE if has_done_status or (block.kind == HEADING and "✅" in line) else ""
