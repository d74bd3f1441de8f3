"""Reads what the mouse has selected in a widget that uses Textual's own selection."""

lazy from textual.widget import Widget


def read_selection(widget: Widget) -> str:
    """Return the selected text, or "" if there is none."""
    selected = widget.get_selection(widget.text_selection) if widget.text_selection else None
    return selected[0] if selected else ""
