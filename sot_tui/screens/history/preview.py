"""A conversation to read: each message under its speaker, opened at the place that was found."""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar

from sot_tui.screens import show
from sot_tui.screens.widgets.reader import Reader

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence


class Preview(Reader):
    """Sections of foreign text, each with a heading of ours."""

    COMPONENT_CLASSES: ClassVar[set[str]] = {"reader--heading"}
    DEFAULT_CSS = "Preview > .reader--heading { color: $primary; text-style: bold; }"

    _sections: Sequence[tuple[str, str]] = ()
    _found = 0

    def open_at(self, sections: Sequence[tuple[str, str]], found: int = 0, words: tuple[str, ...] = ()) -> None:
        """Show them, and scroll to the first word in the section with this number."""
        self._sections, self._found, self._words = sections, found, words
        self._wrap()

    def _wrap(self) -> None:
        self._turn += 1
        self._lines, self._left = [], self._parts() if self.room else iter(())
        self._go_on(self._turn)

    def _parts(self) -> Iterator[list[tuple[str, str]]]:
        top = None
        for number, (heading, text) in enumerate(self._sections):
            lines = [(show.plain(heading), "heading")] if heading else []
            for paragraph in text.replace("\r\n", "\n").split("\n"):
                lines += [
                    (line, "" if heading else "note") for line in show.folded(show.paragraph(paragraph), self.room)
                ]
            if number == self._found:
                word = "".join(" ".join(self._words).split()[:1])
                down = next((y for y, (line, part) in enumerate(lines) if not part and word in line.lower()), 0)
                top = len(self._lines) + max(0, down - self.size.height // 2)
            yield [*lines, ("", "")]
            if top is not None and (len(self._lines) >= top + self.size.height or number == len(self._sections) - 1):
                self.scroll_to(y=top, animate=False, immediate=True, force=True)
                top = None
