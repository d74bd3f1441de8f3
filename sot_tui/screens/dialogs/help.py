"""The help dialog. It can be searched, and clicking a key runs it, so every action works with a mouse."""

from textual import on
from textual.containers import VerticalScroll
from textual.content import Content
from textual.geometry import Spacing
lazy from textual.app import ComposeResult
lazy from textual.events import Click

from sot_tui.screens import actions, show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import MEDIUM_FROM, BaseScreen, Dialog
from sot_tui.screens.dialogs.help_content import KEY_CELLS, HelpContent, HelpEntry, HelpSection
from sot_tui.screens.widgets.filter import FilterLine

_MAX_WIDTH = 84
_FRAME_CELLS = 6
"""The dialog's maximum width, as in the style sheet, and the part of it used by border, padding and scrollbar."""
_MAX_LINES = 4
_BORDER = Spacing.all(1)
_NO_MATCH = "No key here does that. `sot-tui --help` lists the commands for a shell."


class HelpScreen(Dialog[None]):
    """Lists the keys and symbols of the screen that it was opened from. For the list, it starts with a few."""

    KEY_CONTEXT = KeyContext.HELP
    AUTO_FOCUS = "#help"

    def __init__(self, below: BaseScreen[object]) -> None:
        super().__init__(below.machine_state)
        self._content = HelpContent(below)
        self._is_brief = self._content.has_first_page
        self._search = FilterLine("help", "Search")
        """Mounted only when it is first opened, because that takes as long as the rest of the help."""
        self._search.display = False
        self._click_actions: dict[int, actions.UserAction] = {}
        """The action to run on a click, by the number of its entry's first line."""

    def compose(self) -> ComposeResult:
        with VerticalScroll(id="help"):
            yield show.SanitizedTextWidget(id="help-text")

    def on_mount(self) -> None:
        frame = self.query_one("#help", VerticalScroll)
        frame.border_title = Content("Help · click a key to use it")
        search, all_keys, back = (
            actions.key_label_for(name, self.KEY_CONTEXT) for name in ("search", "next_view", "back")
        )
        more = f"{all_keys} all keys" if self._is_brief else "↑↓ scroll"
        hints = [f"{search} search", more, "^ is Ctrl", f"{back} closes"]
        if self.app.size.width < MEDIUM_FROM:
            hints.remove(more)
        frame.border_subtitle = Content(" · ".join(hints))
        self.on_resize()

    def on_resize(self) -> None:
        query = self._search.text.strip()
        if query:
            matches = self._content.search(query)
            sections = [HelpSection("" if matches else _NO_MATCH, matches)]
        else:
            sections = self._content.build_first_page() if self._is_brief else self._content.build_all()
        self._show_sections(sections)

    redraw_after_keymap_change = on_mount

    async def action_search(self) -> None:
        if not self._search.is_attached:
            await self.query_one("#help", VerticalScroll).mount(self._search, before=0)
        self._is_brief = False
        self._search.open()
        self._show_from_top()

    @on(FilterLine.Changed)
    def _show_from_top(self) -> None:
        frame = self.query_one("#help", VerticalScroll)
        # The frame keeps its height during a search, so that the field does not move while the user types.
        frame.set_class(self._search.display, "-searching")
        frame.scroll_home(animate=False, immediate=True)
        self.on_mount()

    def action_next_view(self) -> None:
        if self._search.display:
            self._search.clear()
        else:
            self._is_brief = self._content.has_first_page and not self._is_brief
            self._show_from_top()

    def on_mouse_scroll_down(self) -> None:
        """Scrolling past the everyday keys shows the rest."""
        if self._is_brief and self.query_one("#help", VerticalScroll).is_vertical_scroll_end:
            self.action_next_view()

    key_down = key_pagedown = key_end = on_mouse_scroll_down

    def scroll_text(self, lines: int) -> None:
        if lines > 0:
            self.on_mouse_scroll_down()
        super().scroll_text(lines)

    def on_click(self, event: Click) -> None:
        """Run the action of the clicked key. A click on or outside the border closes the dialog."""
        if not self.query_one("#help", VerticalScroll).region.shrink(_BORDER).contains_point(event.screen_offset):
            self.dismiss()
            return
        text = self.get_cached_child("help-text", show.SanitizedTextWidget)
        x, y = event.screen_offset - text.content_region.offset
        action = self._click_actions.get(y)
        # The search field stays in place, so it can cover an entry.
        if action is None or self._search in self.get_widget_at(*event.screen_offset)[0].ancestors_with_self:
            return
        if action.where is self.KEY_CONTEXT:
            self.action_next_view()
        elif x < KEY_CELLS + 2:
            self.dismiss()
            self.app.call_later(self.app.run_action, actions.to_namespaced_action_string(action))

    def _show_sections(self, sections: list[HelpSection]) -> None:
        lines: list[Content] = []
        self._click_actions = {}
        for heading, entries in sections:
            if lines:
                lines.append(Content(""))
            if heading:
                lines.append(Content.styled(heading, "b"))
            for entry in entries:
                if entry.action:
                    self._click_actions[len(lines)] = entry.action
                lines += self._format_entry(entry).split("\n")
        self.set_widget_text("help-text", Content("\n").join(lines))

    def _format_entry(self, entry: HelpEntry) -> Content:
        width = min(_MAX_WIDTH, self.app.size.width * 9 // 10) - _FRAME_CELLS
        label = f"  {entry.label}"
        return show.format_with_hanging_indent(label, entry.text, width, KEY_CELLS + 2, _MAX_LINES, entry.style)
