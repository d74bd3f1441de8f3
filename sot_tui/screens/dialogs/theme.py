"""The theme picker. It previews the highlighted theme and remembers the chosen one."""

from textual import on
from textual.containers import Vertical
from textual.content import Content
lazy from textual.app import ComposeResult

from sot_tui.fleet.user_marks import SCREEN
from sot_tui.screens import show
from sot_tui.screens.actions import KeyContext
from sot_tui.screens.base_screen import Dialog
from sot_tui.screens.widgets.lines import LineList, StyledTextSpan
from sot_tui.screens.widgets.status_lines import KeyHintLine


class ThemePicker(Dialog[None]):
    """Lists the available themes, with sot-tui's own first."""

    KEY_CONTEXT = KeyContext.THEME
    DEFAULT_CSS = """
    ThemePicker { background: transparent; }
    ThemePicker > Vertical.frame { max-width: 32; height: 16; }
    ThemePicker #themes { height: 1fr; }
    """

    def compose(self) -> ComposeResult:
        with Vertical(classes="frame"):
            yield show.SanitizedTextWidget(Content.styled("Theme", "b"))
            yield LineList(
                lambda name, _, chosen: (StyledTextSpan("▌ " if chosen else "  ", "bar"), StyledTextSpan(name)),
                id="themes",
            )
            yield KeyHintLine(KeyContext.THEME)

    def on_mount(self) -> None:
        self._original_theme = self.app.theme
        names = sorted(self.app.available_themes, key=lambda name: (not name.startswith("sot-"), name))
        self.get_cached_child("themes", LineList).set_line_keys(names, first=self._original_theme)

    @on(LineList.Moved)
    def _preview_theme(self, event: LineList.Moved) -> None:
        if self.is_open:
            self.app.theme = event.key

    @on(LineList.Opened)
    def action_accept(self) -> None:
        """Save the previewed theme and close. It overrides the `theme` setting until that setting is next changed."""
        self.machine_state.update_agent_marks(SCREEN, theme=self.app.theme, instead_of=self.dashboard.configured_theme)
        self.dismiss()

    def action_back(self) -> None:
        """Restore the previous theme and close."""
        self.app.theme = self._original_theme
        self.dismiss()
