"""Says whether an agent's input box may be typed into or submitted. `agents/input_boxes.py` has the patterns.

Typing is refused unless the box is clearly empty, and Enter unless it clearly holds just our own text.
"""

import re

from sot_tui.agents import input_boxes
from sot_tui.agents.input_boxes import OPEN, SHELL_MODE, InputBoxStyle
from sot_tui.wake import dialog, own_text
from sot_tui.wake.box_contents import BoxContents
from sot_tui.wake.box_position import (
    InputBox as InputBox,  # noqa: PLC0414  (part of this module's interface)
    find_input_box as find_input_box,  # noqa: PLC0414
)
from sot_tui.wake.cells import join_cell_text
from sot_tui.wake.screen_lines import read_screen_lines
lazy from sot_tui.wake.terminal import ScreenSnapshot

DIALOG = "it is waiting for an answer"
NO_BOX = "its input box is not on the screen"
DRAFT = "there is a draft in its input box"
STARTING = "it is still starting"
WORKING = "it is working"

_DIALOG_KEYS = re.compile(r"(?i)\benter(?:/esc)? (?:to )?(?:submit|confirm|select)|\besc\S* (?:to )?(?:cancel|go back)")
"""A key hint that belongs to a dialog, such as `Enter to select` or `Esc to cancel`."""
_STATUS_LINES = 6
"""How many lines above the box may show that the agent is working."""
_QUOTED_WORDS = 30
_DISTINCTIVE_CHARS = 20
"""How much of a text must be in the box for that to be no coincidence."""


def why_not_ready_for_prompt(screen: ScreenSnapshot, style: InputBoxStyle) -> str:
    """Return why a prompt must not be typed on this screen, or "" if it shows an idle agent's empty input box."""
    box = find_input_box(screen, style)
    if box is None:
        if dialog.detect_dialog(screen):
            return DIALOG
        text = "\n".join(read_screen_lines(screen))
        return next((reason for reason, pattern in style.other_screens if re.search(pattern, text)), NO_BOX)
    mode = _detect_non_prompt_mode(screen, style, box)
    if mode:
        return mode
    if is_agent_working(screen, style, box):
        return WORKING
    if not BoxContents(screen, style, box).is_empty():
        return DRAFT
    return STARTING if box.is_loading else ""


def quote_screen(screen: ScreenSnapshot) -> str:
    """Return the last words on a screen as one line, without borders and logos."""
    words = re.findall(r"\S*\w\S*", " ".join(read_screen_lines(screen)))
    return " ".join(words[-_QUOTED_WORDS:])


def is_agent_working(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox) -> bool:
    """Return whether the lines around the input box show that the agent is working."""
    lines = read_screen_lines(screen)
    above = lines[: box.first][-_STATUS_LINES:]
    below = lines[box.last + 1 :]
    return bool(
        re.search(style.busy, "\n".join((*above[-1:], *below))) or re.search(style.busy_above, "\n".join(above))
    )


def input_box_contains_only(screen: ScreenSnapshot, style: InputBoxStyle, text: str, images: int | None = None) -> bool:
    """Return whether the visible part of the input box contains only `text`, with the cursor at its end.

    Long text also matches if it has scrolled so that only its end is visible, or if the agent shows a placeholder
    that fits it. `images` is the number of images that were pasted with it, if that is known.
    """
    box = find_input_box(screen, style)
    if box is None or _detect_non_prompt_mode(screen, style, box, with_hint=False):
        return False
    return own_text.shows_only(BoxContents(screen, style, box), text, images)


def holds_exactly(screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, line: str) -> bool:
    """Return whether the whole box shows one line of text and nothing else, with the cursor right behind it."""
    contents = BoxContents(screen, style, box)
    shown = "".join(contents.read_lines_to_cursor())
    is_whole = own_text.normalize(shown) == own_text.normalize(line)
    return is_whole and shown.endswith(line[-1]) and own_text.shows_only(contents, line, images=0)


def read_image_before_cursor(screen: ScreenSnapshot, style: InputBoxStyle) -> str:
    """Return the label of the attached image with which the input box ends, or ""."""
    box = find_input_box(screen, style)
    if box is None:
        return ""
    shown = "".join("".join(BoxContents(screen, style, box).read_lines_to_cursor()).split())
    image = re.search(rf"{style.pasted_image}\Z", shown)
    return image[0] if image else ""


def is_text_gone_from_input_box(screen: ScreenSnapshot, style: InputBoxStyle, text: str) -> bool:
    """Return whether `text` has left the agent's input box, even if the box now holds something else."""
    box = find_input_box(screen, style)
    if box is None:
        return True
    contents = BoxContents(screen, style, box)
    if contents.is_empty():
        return True
    shown = "".join("".join(contents.read_lines()).split())
    expected = own_text.normalize(text)
    visible = own_text.normalize(shown)
    start = visible[:_DISTINCTIVE_CHARS]
    has_part = len(start) >= min(_DISTINCTIVE_CHARS, len(expected)) and start in expected
    has_end = bool(visible) and expected.endswith(visible)
    follows_other_text = len(expected) >= _DISTINCTIVE_CHARS and expected in visible
    if has_part or has_end or follows_other_text or re.search(style.collapsed, shown):
        return False
    return not own_text.shows_only(contents, text, images=None)


def read_selected_menu_entry(screen: ScreenSnapshot, style: InputBoxStyle, before: ScreenSnapshot) -> str:
    """Return the command that Enter would select in a newly opened menu, or "" if there is none.

    `before` is an earlier snapshot of the screen. Lines that it already showed do not count as menu entries.
    """
    box = find_input_box(screen, style)
    old = set(read_screen_lines(before))
    if box is None:
        return ""
    new = (
        line
        for row, line in enumerate(read_screen_lines(screen))
        if line not in old and not box.first <= row <= box.last
    )
    entries = (re.match(style.menu_entry, line) for line in new)
    return next((entry[1] for entry in entries if entry), "")


def detect_why_turn_stopped(screen: ScreenSnapshot, agent: str) -> str:
    """Return "esc" or "error" if the screen shows that the last turn was interrupted or failed, otherwise ""."""
    style = input_boxes.STYLES.get(agent)
    box = find_input_box(screen, style) if style else None
    if style is None or box is None or is_agent_working(screen, style, box):
        return ""
    box_top = box.first if style.shape == OPEN else box.first - 1  # a box with a frame starts one row above its text
    lines = (join_cell_text(row[: box.right]).rstrip() for row in screen.rows[: max(box_top, 0)])
    above = "\n".join(line for line in lines if line)
    return next((cause for cause, pattern in style.stops if re.search(pattern, above)), "")


def _detect_non_prompt_mode(
    screen: ScreenSnapshot, style: InputBoxStyle, box: InputBox, *, with_hint: bool = True
) -> str:
    """Return why text in this box would not be a prompt, such as shell mode or a dialog, or "" if it would.

    With `with_hint` false, neither the box's first line nor the key hints of a dialog are checked.
    """
    if box.in_shell_mode:
        return SHELL_MODE
    below = "\n".join(join_cell_text(row[: box.right]) for row in screen.rows[box.last + 1 :])
    if style.shape == OPEN:  # only the last line has hints; those above quote the user's first prompt
        below = below.rstrip().rpartition("\n")[2]
    if with_hint and _DIALOG_KEYS.search(below):
        return DIALOG
    hint = join_cell_text(screen.rows[box.first][box.left : box.right]).strip() if with_hint else ""
    return next((reason for reason, pattern in style.modes if re.search(pattern, f"{hint}\n{below}")), "")
