"""The arrow and page keys that lists, readers, terminals and conversations share."""

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from textual.widget import Widget as _Base
else:
    _Base = object  # Textual inherits styles from the first base that is a widget, which must stay the subclass's own


class ScrollKeysMixin(_Base):
    """Implements up, down, page up and page down (`KeyContext.LISTS`) for a widget that defines `move_by_lines`."""

    def move_by_lines(self, lines: int) -> None:
        """Move down, or up for a negative number."""
        raise NotImplementedError

    def action_up(self) -> None:
        self.move_by_lines(-1)

    def action_down(self) -> None:
        self.move_by_lines(1)

    def action_page_up(self) -> None:
        """Move up one page, less one line of overlap."""
        self.move_by_lines(-max(1, self.size.height - 1))

    def action_page_down(self) -> None:
        """Move down one page, less one line of overlap."""
        self.move_by_lines(max(1, self.size.height - 1))
