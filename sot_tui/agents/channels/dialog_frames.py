"""Fits the rules and boxes of a dialog that was read from a screen to a narrower place. No I/O.

The text in them keeps its indentation, and a `│` is dropped only where it closes a box.
"""

from collections.abc import Iterable

_FRAME = "─╌╭╮╰╯"


def fit_dialog_frames(lines: Iterable[str], rule_cells: int) -> tuple[str, ...]:
    """Shorten each rule to `rule_cells`, and drop the right border of each box with the padding before it."""
    fitted = []
    is_in_box = False
    for line in lines:
        text = line.strip(" ")
        if text and not text.strip(_FRAME):
            is_in_box = text.endswith("╮") or (is_in_box and not text.endswith("╯"))
            fitted.append(text[:rule_cells])
        elif is_in_box:
            fitted.append(line.removesuffix("│").rstrip(" "))
        else:
            fitted.append(line)
    return tuple(fitted)
